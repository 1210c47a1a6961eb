//! Desired and observed states for the tests of this crate.

use runtime_sdk::files::{Kind, Obstacles};
use runtime_sdk::{Asset, Mode};

use crate::desired::{Desired, Ensure};
use crate::links::Links;
use crate::state::{Object, State};
use crate::write::Write;

/// Returns the desired state of `/srv/it`, with no managed attributes.
pub fn desired(ensure: Ensure) -> Desired {
    Desired {
        path: "/srv/it".into(),
        ensure,
        force: false,
        links: Links::Refuse,
        leads_to: Vec::new(),
        parents: false,
        if_exists: false,
        content: None,
        initial_content: None,
        node_source: None,
        initial_node_source: None,
        mode_change: None,
        owner: None,
        group: None,
        mode: None,
        write: Write::Atomic,
        backup: 0,
        validate: None,
        target: None,
    }
}

impl Desired {
    /// Adds the content whose digest [`digest`] derives from `name`.
    pub fn with_content(mut self, name: &str) -> Self {
        let mut asset = Asset::pending();
        asset.assign(digest(name));
        self.content = Some(asset);
        self
    }
}

/// Returns a digest derived from a name.
pub fn digest(name: &str) -> String {
    runtime_sdk::testing::any_digest(name)
}

/// Returns an object that root owns.
pub fn object(kind: Kind) -> Object {
    let mode = if kind == Kind::Symlink { None } else { Mode::from_bits(0o644) };
    Object {
        kind,
        owner: 0,
        group: 0,
        mode,
        target: None,
        digest: None,
        obstacles: Obstacles::empty(),
    }
}

/// Returns a state without looked-up accounts.
pub fn state(object: Option<Object>) -> State {
    State { object, at: None, missing: Vec::new(), owner: None, group: None }
}
