//! Host functions of `archives`.

use host_access::{Attributes, NodePath};
use host_base::error::HostCallError;

use super::{Archive, requests};
use crate::shared::bindings::runtime::unstable::archives;
use crate::shared::context::HostContext;

impl archives::Host for HostContext {
    fn compare(
        &mut self,
        directory: Vec<u8>,
        archive: archives::Archive,
        recorded: Vec<String>,
    ) -> Result<archives::Comparison, HostCallError> {
        let path = NodePath::parse(directory)?;
        let archive = Archive::try_from(archive)?;
        let request = requests::compare(&path, &archive);
        self.authorize(&request)?;
        self.compare_archive(&request, &path, &archive, &recorded)
    }

    fn observe(
        &mut self,
        directory: Vec<u8>,
        members: Vec<String>,
    ) -> Result<archives::Observation, HostCallError> {
        let path = NodePath::parse(directory)?;
        let request = requests::observe(&path);
        self.authorize(&request)?;
        self.observe_members(&request, &path, &members)
    }

    fn unpack(
        &mut self,
        directory: Vec<u8>,
        archive: archives::Archive,
        members: Vec<String>,
        obsolete: Vec<String>,
    ) -> Result<(), HostCallError> {
        let path = NodePath::parse(directory)?;
        let archive = Archive::try_from(archive)?;
        let request = requests::unpack(&path, &archive);
        self.authorize(&request)?;
        self.refuse_protected_members(&request, &path, obsolete.iter())?;
        let paths = |context: &Self| {
            let beneath = members.iter().map(|name| {
                host_access::join(path.as_bytes(), name.trim_end_matches('/').as_bytes())
            });
            Ok(beneath
                .chain([path.as_bytes().to_vec()])
                .filter_map(|path| context.node().real_entry(&path))
                .collect())
        };
        let unpacked = self.labelling_new(paths, |context| {
            context.unpack_archive(&request, &path, &archive, &members, &obsolete)
        });
        self.node().packages().file_changed(path.as_bytes());
        unpacked
    }

    fn remove(&mut self, directory: Vec<u8>, members: Vec<String>) -> Result<(), HostCallError> {
        let path = NodePath::parse(directory)?;
        let request = requests::remove(&path);
        self.authorize(&request)?;
        self.refuse_protected_members(&request, &path, members.iter())?;
        let removed = self.remove_archive_members(&request, &path, &members);
        self.node().packages().file_changed(path.as_bytes());
        removed
    }

    fn discard_staged(
        &mut self,
        directory: Vec<u8>,
        staging_name: String,
    ) -> Result<(), HostCallError> {
        let path = NodePath::parse(directory)?;
        let request = requests::discard_staged(&path, &staging_name);
        self.authorize(&request)?;
        self.discard_unpacked(&request, &path, &staging_name)
    }
}

impl TryFrom<archives::Archive> for Archive {
    type Error = HostCallError;

    fn try_from(archive: archives::Archive) -> Result<Self, HostCallError> {
        let archives::Archive { asset, strip, include, owner, group } = archive;
        crate::files::attributes::check_attributes(Attributes { owner, group, mode: None })?;
        Ok(Self { asset: asset.parse()?, strip, include, owner, group })
    }
}

impl HostContext {
    /// Fails if a member is this program, or one of its files.
    fn refuse_protected_members<'m>(
        &mut self,
        request: &host_access::AccessRequest,
        directory: &NodePath,
        mut members: impl Iterator<Item = &'m String>,
    ) -> Result<(), HostCallError> {
        let top = self
            .node()
            .real_directory(directory.as_bytes())
            .unwrap_or(directory.as_bytes().to_vec());
        let top = top.strip_suffix(b"/").unwrap_or(&top);
        let protected = members.find_map(|name| {
            let path = [top, b"/", name.as_bytes()].concat();
            self.protected().find_path(&path, host_base::tree::protected::ObjectImpact::InPlace)
        });
        protected.map_or(Ok(()), |what| {
            Err(self.deny(request, host_access::DenialRule::Protected { what }))
        })
    }
}
