//! The `configuration` block that no resource of the manifest uses any more. The node needs its
//! credentials to delete the objects of those resources.

use std::collections::BTreeMap;
use std::sync::Arc;

use host_access::objects::http::parse_server;
use runtime_language::diagnostic::Diagnostic;
use runtime_model::catalog::configuration_id;
use runtime_model::description::{Attribute, CONFIGURATION_BLOCK, Description, find_attribute};
use runtime_model::ids::{SecretSlot, TypeName};
use runtime_model::secret::{SecretValue, Secrets, placeholder};
use serde_json::{Map, Value as Json};

use super::Compiler;
use super::exports::ExportScope;
use crate::manifest::ManifestBlock;

impl Compiler {
    /// Returns the values of each block that no resource uses.
    pub(super) fn configurations_without_resources(self: &Arc<Self>) -> BTreeMap<TypeName, Json> {
        let manifest = self.manifest();
        let mut configurations = BTreeMap::new();
        for (type_name, block) in &manifest.configurations {
            let of_type =
                manifest.resources.iter().filter(|resource| resource.id.type_name == *type_name);
            if of_type.flat_map(|resource| resource.blocks.iter()).any(|block| block.is_shared) {
                continue;
            }

            let description = self.described.get(type_name);
            match description.filter(|description| description.block(CONFIGURATION_BLOCK).is_some())
            {
                Some(description) => {
                    let values = self.credentials(description, block);
                    configurations.extend(values.map(|values| (type_name.clone(), values)));
                }
                None => {
                    let summary = format!("the configuration of `{type_name}` has no effect");
                    let error =
                        Diagnostic::error(&block.span, summary).label("no resource uses it");
                    let hint = "remove it, or keep the type's `module` block until its objects are deleted";
                    self.evaluation.add(error.hint(hint.to_owned()));
                }
            }
        }

        for role in manifest.bodies.values() {
            for (type_name, block) in &role.configurations {
                if role.resources.iter().all(|resource| resource.id.type_name != *type_name) {
                    let summary = format!("the configuration of `{type_name}` has no effect");
                    let error =
                        Diagnostic::error(&block.span, summary).label("no resource uses it");
                    let hint =
                        "to delete the last objects of that type, move it to the manifest itself";
                    self.evaluation.add(error.hint(hint.to_owned()));
                }
            }
        }
        configurations
    }

    /// Returns the values of a block, and adds its sensitive ones to the secrets. It leaves out what
    /// only the node knows, for which the node uses what it has recorded.
    fn credentials(
        self: &Arc<Self>,
        description: &Description,
        block: &ManifestBlock,
    ) -> Option<Json> {
        let attributes = description.attributes_of(Some(CONFIGURATION_BLOCK));
        let default =
            |attribute: &Attribute| Some((attribute.name.clone(), attribute.default.clone()?));
        let mut values: Map<String, Json> = attributes.iter().filter_map(default).collect();

        let mut secrets = Secrets::new();
        for (spelling, written) in &block.attributes {
            let Some(attribute) = find_attribute(attributes, spelling) else {
                let summary =
                    format!("the block `{CONFIGURATION_BLOCK}` has no attribute `{spelling}`");
                self.evaluation.add(Diagnostic::error(&written.name_span, summary));
                continue;
            };

            let value =
                self.evaluation.value(&written.value, &ExportScope(Arc::clone(self))).ok()?;
            let Some(mut json) = value.json() else {
                values.remove(&attribute.name);
                continue;
            };
            if !json.is_null() && (attribute.sensitive || value.marks().is_sensitive()) {
                let id = configuration_id(&description.type_name);
                let slot: SecretSlot = id.configuration_slot(&attribute.name)?;
                secrets.insert(slot.clone(), SecretValue::of(&json));
                json = placeholder(&slot);
            } else if description.server.as_deref() == Some(&attribute.name) {
                json = parse_server(json.as_str()?)?.into();
            }
            values.insert(attribute.name.clone(), json);
        }

        values.retain(|_, value| !value.is_null());
        let is_needed = !secrets.is_empty() || description.server.is_some();
        self.secrets().extend(secrets);
        is_needed.then(|| values.into())
    }
}
