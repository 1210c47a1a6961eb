//! The WIT functions of `systemd` and `user-units`. They authorise each call, and leave the work to [`host_drivers::systemd`].

mod convert;
mod host;
mod offline;
pub(crate) mod requests;
mod tools;
pub(crate) mod undo;
mod user_units;

use std::path::Path;

use host_drivers::systemd::Systemd;

use crate::shared::node::Node;

impl Node {
    /// Returns the connection to systemd.
    pub fn systemd(&self) -> &Systemd {
        self.state(|| Systemd::new(self.is_live().then(|| Path::new("/"))))
    }
}
