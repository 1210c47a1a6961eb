//! The storage server: a directory with one file for each volume.

use runtime_sdk::files::{Attributes, Content, Detail, Object};
use runtime_sdk::node::unchanged;
use runtime_sdk::{Diagnostic, HostCall, NodeResult, Progress, Value, json};
use serde::{Deserialize, Serialize};

/// A volume as the server stores it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct StoredVolume {
    pub id: String,
    pub size: i64,
    pub filesystem: String,
    pub label: String,
    pub restored: i64,
}

impl StoredVolume {
    pub fn outputs(&self) -> Value {
        Value::Object(
            [("id".into(), self.id.clone().into()), ("restored".into(), self.restored.into())]
                .into_iter()
                .collect(),
        )
    }
}

fn open(path: &str) -> NodeResult<Object> {
    Object::open(path.as_bytes()).before_change("open the volume")
}

pub fn is_there(path: &str) -> NodeResult<bool> {
    Ok(open(path)?.observe(Detail::empty()).before_change("look at the volume")?.is_some())
}

/// Returns the volume, or `None` if there is none.
pub fn read(path: &str) -> NodeResult<Option<StoredVolume>> {
    if is_there(&format!("{path}.broken"))? {
        return Err(unchanged(Diagnostic::new("the server does not answer")));
    }
    let handle = open(path)?;
    if handle.observe(Detail::empty()).before_change("look at the volume")?.is_none() {
        return Ok(None);
    }
    let bytes = handle.read(0, 65_536).before_change("read the volume")?;
    Ok(Some(json::parse(&String::from_utf8_lossy(&bytes))?))
}

pub fn write(path: &str, stored: &StoredVolume, progress: &mut Progress) -> NodeResult<()> {
    let handle = open(path)?;
    progress.harmless("look at the volume", handle.observe(Detail::empty()))?;
    let content = Content::Inline(json::canonical(stored)?.into_bytes());
    let attributes = Attributes { owner: None, group: None, mode: None };
    let staged = progress.harmless("stage the volume", handle.stage(&content, attributes))?;
    progress.whole("write the volume", staged.commit())
}

pub fn remove(path: &str, progress: &mut Progress) -> NodeResult<()> {
    let handle = open(path)?;
    progress.harmless("look at the volume", handle.observe(Detail::empty()))?;
    progress.whole("delete the volume", handle.remove(false))
}
