//! The WIT functions of `openrc`. They authorise each call, and leave the work to [`host_drivers::openrc`].

mod host;
pub(crate) mod requests;
mod undo;

use std::path::Path;

use host_drivers::openrc::Openrc;

use crate::shared::node::Node;

impl Node {
    pub(crate) fn openrc(&self) -> &Openrc {
        self.state(|| Openrc::new(self.is_live().then(|| Path::new("/"))))
    }
}
