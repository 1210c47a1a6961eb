//! Default mode of new objects: the one that `mkdir` or a shell with umask 022 would set.

use rustix::fd::AsFd as _;
use rustix::io::Errno;

use super::extended::{DEFAULT_ACCESS_LIST, MAX_BYTES};
use super::proc_link::ProcLink;
use super::resolved_path::ResolvedPath;
use crate::error::HostCallError;

/// Usual umask. The umask of this process is ignored.
const UMASK: u32 = 0o022;

/// Returns the mode of a new object at `resolved`, based on the mode `requested`. The default
/// access list of the directory limits it. Without such a list, the umask does.
pub fn mode_of_new(resolved: &ResolvedPath, requested: u32) -> Result<u32, HostCallError> {
    Ok(requested & default_mode(resolved)?.unwrap_or(!UMASK))
}

fn default_mode(resolved: &ResolvedPath) -> Result<Option<u32>, HostCallError> {
    let link = ProcLink::to(resolved, resolved.parent.as_fd())?;
    let mut list = vec![0; MAX_BYTES];
    match rustix::fs::getxattr(link.path(), DEFAULT_ACCESS_LIST, list.as_mut_slice()) {
        Ok(length) => Ok(access_list_mode(&list[..length])),
        Err(Errno::NODATA | Errno::OPNOTSUPP) => Ok(None),
        Err(errno) => {
            Err(resolved
                .failed("reading the default access list of the parent directory of", errno))
        }
    }
}

/// Returns the mode that an access list represents. In the kernel's format, a version is followed
/// by entries of a tag, permissions and an id. If there is a mask, it replaces the permissions of
/// the group.
fn access_list_mode(list: &[u8]) -> Option<u32> {
    let mut mode = 0;
    let mut group = 0;
    let mut mask = None;
    for entry in list.get(4..)?.as_chunks::<8>().0 {
        let bits = u32::from(entry[2] & 7);
        match u16::from_le_bytes([entry[0], entry[1]]) {
            0x01 => mode |= bits << 6,
            0x04 => group = bits,
            0x10 => mask = Some(bits),
            0x20 => mode |= bits,
            _ => {}
        }
    }
    Some(mode | mask.unwrap_or(group) << 3)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn access_list_mask_replaces_group() {
        let entry = |tag: u8, bits: u8| [tag, 0, bits, 0, 0xff, 0xff, 0xff, 0xff];
        let list = |entries: &[[u8; 8]]| [&[2, 0, 0, 0][..], &entries.concat()].concat();
        let plain = [entry(1, 7), entry(4, 5), entry(0x20, 0)];
        assert_eq!(access_list_mode(&list(&plain)), Some(0o750));
        assert_eq!(
            access_list_mode(&list(&[&plain[..], &[entry(2, 7), entry(0x10, 7)]].concat())),
            Some(0o770)
        );
        assert_eq!(access_list_mode(&[2, 0]), None);
    }
}
