//! Host functions of `disks`.

use host_access::objects::FORMAT;
use host_access::{AccessRequest, Domain, Operation};
use host_base::error::HostCallError;
use host_drivers::disks::{Disk, Signature};

use crate::packages::host::tools;
use crate::shared::bindings::runtime::unstable::disks as wit;
use crate::shared::context::HostContext;
use crate::undo::UndoAction;

const MAX_DEVICE_BYTES: usize = 255;

impl wit::Host for HostContext {
    fn probe(&mut self, device: String) -> Result<Vec<wit::Signature>, HostCallError> {
        let disk = self.disk("disks.probe", Operation::Content, "read", &device)?;
        let signatures = disk.probe(&tools(self.node(), self.deadline()))?;
        Ok(signatures
            .into_iter()
            .map(|Signature { kind, label }| wit::Signature { kind, label })
            .collect())
    }

    fn format(&mut self, device: String, filesystem: wit::Signature) -> Result<(), HostCallError> {
        let disk = self.disk("disks.format", Operation::Change, FORMAT, &device)?;
        let node = self.node().clone();
        let wit::Signature { kind, label } = filesystem;
        disk.format(&tools(&node, self.deadline()), &Signature { kind, label }, || {
            self.mark_change();
            self.record_action(UndoAction::Irreversible("a file system is never erased".to_owned()))
        })
    }
}

impl HostContext {
    /// Returns the disk at the path `device`, if the module may use `verb` on it.
    fn disk(
        &mut self,
        function: &'static str,
        operation: Operation,
        verb: &'static str,
        device: &str,
    ) -> Result<Disk, HostCallError> {
        if device.len() > MAX_DEVICE_BYTES || !Domain::Device.is_name(device.as_bytes()) {
            return Err(HostCallError::invalid(format!(
                "a device is a path below `/dev`, of at most {MAX_DEVICE_BYTES} bytes"
            )));
        }
        self.authorize(&AccessRequest::new(function, operation, device).needs_object(
            Domain::Device,
            verb,
            device,
        ))?;
        self.spoil_trace();
        if self.node().is_image() || host_base::rehearsal::settings().is_some() {
            return Err(HostCallError::Unsupported("only the running system has disks".to_owned()));
        }
        // Each user can put a link into `/dev/shm`.
        self.check_directories_above(device.as_bytes())?;
        Disk::at(device)
    }
}
