//! The desired state.

use std::collections::BTreeMap;

use runtime_sdk::{Asset, Claim, DefinitionResult, Effect, Footprint, NodeResult, Value, json};
use serde::{Deserialize, Serialize};

/// Existence of the files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Ensure {
    Present,
    Absent,
}

/// The desired state. Fields that are `None` are unmanaged.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    /// Path of the file.
    pub path: String,
    /// Existence of the files.
    pub ensure: Ensure,
    /// Content of the file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content: Option<Asset>,
    /// Attributes with their unchanged values.
    pub settings: BTreeMap<String, Value>,
    /// The block `retry`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry: Option<Retry>,
    /// The blocks `rule`.
    pub rules: Vec<Rule>,
    /// The blocks `vhost`.
    pub vhosts: Vec<Vhost>,
}

/// A block `retry`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Retry {
    /// Number of attempts.
    pub tries: i64,
    /// Time between two attempts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait: Option<String>,
}

/// A block `rule`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rule {
    pub action: String,
    /// Value to match.
    #[serde(rename = "match", skip_serializing_if = "Option::is_none")]
    pub matched: Option<Value>,
}

/// A block `vhost`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Vhost {
    pub label: String,
    /// Path of the page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub root: Option<String>,
    /// Content of the page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub page: Option<Asset>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<i64>,
    /// Address of another resource.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer: Option<String>,
}

/// A managed file.
pub struct Target<'d> {
    /// Path of the attribute that contains the content.
    pub attribute: String,
    /// Path of the file.
    pub path: &'d str,
    /// Content of the file.
    pub content: Option<&'d Asset>,
}

impl Desired {
    /// Parses the state in a definition function.
    pub fn parse(text: &str) -> DefinitionResult<Self> {
        Ok(json::parse_canonical(text)?)
    }

    /// Parses the state on the node.
    pub fn parse_on_node(text: &str) -> NodeResult<Self> {
        Ok(json::parse_canonical(text)?)
    }

    /// Returns the managed files.
    pub fn targets(&self) -> Vec<Target<'_>> {
        let own = Target {
            attribute: "content".into(),
            path: &self.path,
            content: self.content.as_ref(),
        };
        let pages = self.vhosts.iter().enumerate().filter_map(|(place, vhost)| {
            let attribute = format!("vhost[{place}].page");
            Some(Target { attribute, path: vhost.root.as_deref()?, content: vhost.page.as_ref() })
        });
        std::iter::once(own).chain(pages).collect()
    }

    /// Returns every asset that the state names.
    pub fn assets(&self) -> impl Iterator<Item = &Asset> {
        self.content.iter().chain(self.vhosts.iter().filter_map(|vhost| vhost.page.as_ref()))
    }

    /// Returns the claims and effects of the state.
    pub fn footprint(&self) -> Footprint {
        let hosts = self.vhosts.iter().map(|vhost| (vhost.label.as_str(), vhost.root.as_deref()));
        footprint(&self.path, hosts)
    }
}

/// Returns the claims and effects of a declaration. `hosts` contains the label and root of each
/// host.
pub fn footprint<'h>(
    path: &str,
    hosts: impl Iterator<Item = (&'h str, Option<&'h str>)>,
) -> Footprint {
    let mut footprint = Footprint::empty().effect(Effect::write_path(path)).affects(path);
    for (label, root) in hosts {
        let key = label.as_bytes().to_vec();
        footprint.claims.push(Claim { domain: "host".into(), key, part: None });
        if let Some(root) = root {
            footprint = footprint.effect(Effect::write_path(root)).affects(root);
        }
    }
    footprint
}
