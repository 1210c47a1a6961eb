//! The pure half of all simple types: the description, the desired state, claims and effects.
//!
//! A desired state has each attribute with a value, `ensure`, and the block `configuration` as an object.

use std::collections::BTreeSet;

use super::order::claim_key;
use super::simple_type::{ErasedType, Object};
use super::{Need, Origin, require};
use crate::attribute::FieldRole;
use crate::bindings::exports::runtime::module::definition::Description;
use crate::parameters::{ParameterError, Source, SourceChild, Values, with_parameters};
use crate::values::secret_slot;
use crate::{
    AssetRef, Attribute, Block, Capability, Catalog, Claim, Compiled, DefinitionError,
    DefinitionResult, Diagnostic, Edge, Effect, Ensure as _, Footprint, Output, Parameters,
    Presence, Qualifier, RecordedState, ResourceId, Semantics, Type, Value, json,
};

const CONFIGURATION: &str = "configuration";

/// Maximum length of the key of a claim, in bytes.
const MAX_KEY_BYTES: usize = 4096;

/// Shows the attributes, the block `configuration` and the outputs as the fields of one struct.
struct Fields<'f> {
    erased: &'f ErasedType,
    declaration: &'f dyn Source,
    outputs: &'f Values,
}

impl Source for Fields<'_> {
    fn has(&self, name: &str) -> Result<bool, ParameterError> {
        Ok(self.read(name)?.is_some())
    }

    fn read(&self, name: &str) -> Result<Option<String>, ParameterError> {
        match self.erased.role_of(name) {
            FieldRole::Attribute => self.declaration.read(name),
            FieldRole::Output => Source::read(self.outputs, name),
            FieldRole::Configuration => match self.declaration.children(CONFIGURATION)?.first() {
                Some(block) => block.parameters.read(name),
                None => Ok(None),
            },
        }
    }

    fn children<'a>(&'a self, block: &str) -> Result<Vec<SourceChild<'a>>, ParameterError> {
        Err(ParameterError::Unknown(block.to_owned()))
    }
}

pub(super) fn is_absent(desired: &Values) -> bool {
    desired.get("ensure").is_some_and(|ensure| ensure == Presence::Absent.as_str())
}

impl ErasedType {
    pub(super) fn attributes(&self) -> Vec<Attribute> {
        let ensure = Attribute::ensure::<Presence>().exported().doc("Existence of the object.");
        self.fields_in(FieldRole::Attribute).cloned().chain([ensure]).collect()
    }

    pub(super) fn blocks(&self) -> Vec<Block> {
        let attributes: Vec<_> = self
            .fields_in(FieldRole::Configuration)
            .cloned()
            .map(Attribute::not_exported)
            .collect();
        if attributes.is_empty() {
            return Vec::new();
        }

        let block = Block::single(CONFIGURATION).doc("Settings that resources can share.");
        let block =
            if attributes.iter().any(Attribute::is_required) { block.required() } else { block };
        vec![block.attributes(attributes)]
    }

    pub(super) fn described_outputs(&self) -> Vec<Output> {
        let mut outputs = (self.table.describe_outputs)();
        for field in self.fields_in(FieldRole::Output) {
            outputs.push(Output::new(field.name(), field.kind().clone()).doc(field.document()));
        }
        outputs
    }

    pub(super) fn capabilities(&self) -> Vec<Capability> {
        let mut unique = Vec::new();
        for capability in self.needs().iter().flat_map(Need::capabilities) {
            if !unique.contains(&capability) {
                unique.push(capability);
            }
        }
        unique
    }

    pub(super) fn amend(&self, description: &mut Description) {
        description.holds_data = (self.table.holds_data)();
        if !self.table.rights.is_empty() {
            description
                .more
                .push(("rights".to_owned(), Value::from(self.table.rights).to_string()));
        }
    }

    /// Calls `read` with a reader for all fields of the struct.
    fn with_fields<R>(
        &self,
        parameters: &Parameters,
        outputs: &Values,
        read: impl FnOnce(&Parameters) -> DefinitionResult<R>,
    ) -> DefinitionResult<R> {
        let fields = Fields { erased: self, declaration: parameters.source(), outputs };
        read(&Parameters::new(parameters.id(), &fields)).map_err(|error| self.with_block(error))
    }

    /// Makes each message about a field of the block `configuration` point to that block.
    fn with_block(&self, mut error: DefinitionError) -> DefinitionError {
        if let DefinitionError::Invalid(diagnostics) = &mut error {
            for name in diagnostics.iter_mut().filter_map(|it| it.attribute.as_mut()) {
                if self.role_of(name) == FieldRole::Configuration {
                    *name = format!("{CONFIGURATION}[0].{name}");
                }
            }
        }
        error
    }

    /// Returns the struct with the values of a desired state, and these outputs.
    pub(super) fn object(
        &self,
        desired: &Values,
        outputs: &Values,
    ) -> DefinitionResult<Box<dyn Object>> {
        with_parameters(desired, |parameters| {
            self.with_fields(parameters, outputs, self.table.read)
        })
    }

    /// Returns the fields in `field_role` that have a value, in their one spelling.
    pub(super) fn values_in(
        &self,
        object: &dyn Object,
        field_role: FieldRole,
    ) -> DefinitionResult<Values> {
        let mut values = Values::new();
        for (name, value) in object.values()? {
            let value = (self.table.normalize)(name, value);
            if !value.is_null() && self.role_of(name) == field_role {
                values.insert(name.to_owned(), value);
            }
        }
        Ok(values)
    }

    pub(super) fn footprint(&self, parameters: &Parameters) -> DefinitionResult<Footprint> {
        let mut identity = Vec::new();
        for attribute in self.fields_in(FieldRole::Attribute).filter(|field| field.is_identity()) {
            let name = attribute.name();
            identity.push((name.to_owned(), self.resolve_export(name, parameters)?));
        }

        // Objects with the same name can exist in several places.
        let mut names = Vec::new();
        let mut server = None;
        for attribute in
            self.fields_in(FieldRole::Configuration).filter(|field| field.is_identity())
        {
            if *attribute.kind() == Type::Origin {
                let origin: Origin = self.with_fields(parameters, &Values::new(), |fields| {
                    crate::attributes::required(fields, attribute.name())
                })?;
                names.push(origin.as_str().into());
                server = Some(origin);
            } else {
                names.push(self.resolve_export(attribute.name(), parameters)?);
            }
        }

        let naming = identity.iter().filter(|(name, _)| !self.table.unnaming.contains(&&**name));
        names.extend(naming.map(|(_, value)| value.clone()));
        let key = claim_key(&names);
        let rule = "and the rest of the identity are too long";
        require(key.len() <= MAX_KEY_BYTES, &identity[0].0, rule)?;

        let mut footprint = Footprint::empty();
        for need in self.needs() {
            need.add_to(&mut footprint, &identity, &key, server.as_ref())?;
        }
        if server.is_some() {
            let effects = footprint.effects.into_iter();
            footprint.effects = effects.flat_map(|effect| self.for_each_secret(effect)).collect();
        }
        footprint.claims.push(Claim::new("name", key));
        Ok(footprint)
    }

    /// Restricts the form of a secret to its attributes: a header to the credentials, and each other
    /// form to the secrets of the object.
    fn for_each_secret(&self, effect: Effect) -> Vec<Effect> {
        if effect.domain != "secret" || effect.qualifier.is_some() {
            return vec![effect];
        }

        let is_header = effect.key.starts_with(b"header ");
        let field_role = if is_header { FieldRole::Configuration } else { FieldRole::Attribute };
        let secrets = self.fields_in(field_role).filter(|field| field.is_sensitive());
        let qualifiers = secrets.map(|secret| Qualifier::Attribute(secret.name().to_owned()));
        qualifiers
            .map(|qualifier| Effect { qualifier: Some(qualifier), ..effect.clone() })
            .collect()
    }

    pub(super) fn compile(&self, parameters: &Parameters) -> DefinitionResult<Compiled<Values>> {
        let written = self.with_fields(parameters, &Values::new(), self.table.read)?;
        let mut desired = self.values_in(&*written, FieldRole::Attribute)?;
        desired.insert("ensure".to_owned(), Presence::required(parameters)?.as_str().into());
        let configuration = self.values_in(&*written, FieldRole::Configuration)?;
        if !configuration.is_empty() {
            desired.insert(CONFIGURATION.to_owned(), configuration.into_iter().collect());
        }

        let declared = self.object(&desired, &Values::new())?;
        declared.check_attributes().map_err(|error| self.with_block(error.into()))?;
        if !declared.uses().iter().all(|effect| is_name(&effect.key)) {
            let message = "a name or path is too long, or has a control character";
            return Err(Diagnostic::new(message).into());
        }
        with_parameters(&desired, |parameters| self.footprint(parameters))?;

        let mut compiled = Compiled::new(desired);
        for (name, source) in self.take_sources(&mut compiled.desired) {
            compiled = compiled.source_file(&name, source, None)?;
        }
        Ok(compiled)
    }

    /// Removes the optional attributes with the flag `source`. In a desired state, each has the name of its asset.
    fn take_sources(&self, values: &mut Values) -> Vec<(String, String)> {
        let sources = self.fields.iter().filter(|field| field.is_source());
        sources
            .filter_map(|source| values.remove_entry(source.name()))
            .map(|(name, value)| (name, value.as_str().unwrap_or_default().to_owned()))
            .collect()
    }

    pub(super) fn assign_asset(
        &self,
        desired: &mut Values,
        slot: &str,
        asset: AssetRef,
    ) -> DefinitionResult<()> {
        if !self.fields.iter().any(|field| field.is_source() && field.name() == slot) {
            let message = format!("`{}` has no slot `{slot}`", self.table.name);
            return Err(DefinitionError::Unsupported(message));
        }
        desired.insert(slot.to_owned(), asset.into());
        Ok(())
    }

    pub(super) fn validate(&self, desired: &Values) -> DefinitionResult<Semantics> {
        let mut written = desired.clone();
        let assets = self.take_sources(&mut written);
        if with_parameters(&written, |parameters| self.compile(parameters))?.desired != written {
            return Err(Diagnostic::new("no declaration has this desired state").into());
        }

        let footprint = with_parameters(&written, |parameters| self.footprint(parameters))?;
        let mut semantics = Semantics::new(footprint, self.table.timeout);
        for (name, asset) in assets {
            require(crate::values::is_digest(&asset), &name, "has no asset")?;
            semantics.assets.push(asset);
        }

        let declared = self.object(desired, &Values::new())?;
        semantics.accepts_refresh = self.table.accepts_refresh;
        semantics.may_end_login |= self.table.may_end_login;
        semantics.needs = declared.facilities();
        semantics.runs = declared.commands();

        let mut uses = declared.uses();
        if !is_absent(desired) {
            let servers = declared.servers();
            uses.extend(servers.iter().map(|server| Effect::program(server, &["connect"])));
        }
        if !uses.is_empty() {
            let uses: Value = uses.iter().map(effect_as_json).collect();
            semantics.more.push(("uses".to_owned(), uses.to_string()));
        }

        let mut flags: BTreeSet<&str> =
            self.needs().iter().flat_map(Need::flags).copied().collect();
        // The bundles of earlier versions lack the flag for declared types, and must stay valid.
        if self.derives_undo() && !self.table.is_declared {
            flags.extend(Need::UNDO.flags());
        }
        Ok(flags.into_iter().fold(semantics, Semantics::capability).impacts(declared.impacts()))
    }

    /// Keeps the secrets, since one may be the login to the server. The host would drop an optional one.
    pub(super) fn absent_state(&self, mut recorded: Values) -> DefinitionResult<Values> {
        if recorded.values().all(|value| secret_slot(value).is_none()) {
            return Err(DefinitionError::Unsupported("the identity is enough".to_owned()));
        }

        for attribute in self.fields.iter().filter(|field| field.is_destructive()) {
            recorded.remove(attribute.name());
        }
        recorded.insert("ensure".to_owned(), Presence::Absent.as_str().into());
        Ok(with_parameters(&recorded, |parameters| self.compile(parameters))?.desired)
    }

    pub(super) fn resolve_export(
        &self,
        attribute: &str,
        parameters: &Parameters,
    ) -> DefinitionResult<Value> {
        if attribute == "ensure" {
            return Presence::export(parameters);
        }
        let export = |fields: &Parameters| (self.table.export)(attribute, fields);
        let value = self.with_fields(parameters, &Values::new(), export)?;
        Ok((self.table.normalize)(attribute, value))
    }

    pub(super) fn relationships(
        &self,
        id: &ResourceId,
        desired: Option<&Values>,
        catalog: &Catalog,
    ) -> DefinitionResult<Vec<Edge>> {
        let mut edges = catalog.edges_of_directory(id);
        if let Some(desired) = desired {
            for order in self.object(desired, &Values::new())?.orders() {
                edges.extend(order.edges(id, is_absent(desired), catalog));
            }
        }
        Ok(edges)
    }

    /// Has the type convert the recorded attributes. `ensure` and the block `configuration` stay.
    pub(super) fn migrate(
        &self,
        from_version: u32,
        recorded: RecordedState,
    ) -> DefinitionResult<RecordedState> {
        let inputs: Values = json::parse(&recorded.inputs)?;
        let (mut migrated, attributes): (Values, Values) =
            inputs.into_iter().partition(|(name, _)| name == "ensure" || name == CONFIGURATION);

        // The outputs go along, so that the stable id can get another name.
        let mut outputs: Values =
            recorded.outputs.as_deref().map(json::parse).transpose()?.unwrap_or_default();
        let values = outputs.clone().into_iter().chain(attributes).collect();
        let attributes = (self.table.migrate)(from_version, values)
            .map_err(|error| DefinitionError::Unsupported(error.message().to_owned()))?;
        let Value::Object(attributes) = attributes else {
            return Err(DefinitionError::Other("`migrate` must return an object".to_owned()));
        };

        let has_field = |role, name: &str| self.fields_in(role).any(|field| field.name() == name);
        for (name, value) in attributes.into_iter().filter(|(_, value)| !value.is_null()) {
            let was_output = outputs.contains_key(&name) && !has_field(FieldRole::Attribute, &name);
            let is_output = was_output || has_field(FieldRole::Output, &name);
            if is_output { &mut outputs } else { &mut migrated }.insert(name, value);
        }
        let outputs = recorded.outputs.map(|_| json::canonical(&outputs)).transpose()?;
        Ok(RecordedState { inputs: json::canonical(&migrated)?, outputs })
    }
}

fn is_name(key: &[u8]) -> bool {
    key.len() <= MAX_KEY_BYTES
        && key.split(|byte| *byte == b'/').all(|part| part.len() <= 255)
        && !key.iter().any(u8::is_ascii_control)
}

fn effect_as_json(Effect { domain, key, actions, .. }: &Effect) -> Value {
    serde_json::json!({ "domain": domain, "key": String::from_utf8_lossy(key), "actions": actions })
}
