//! Checks a compiled manifest against the expectations of a test.
//!
//! [`evaluate`] gets the test view from the resource's module once, and reads the content at most
//! once. It does not access a node, and a [`FailedExpectation`] never contains sensitive values.
//! [`read`] parses test files.

mod content;
mod error;
mod file;
mod try_file;

use std::collections::BTreeMap;
use std::fmt;

use content::ResourceContent;
pub use content::{AssetContents, ContentMatcher, MAX_CONTENT};
pub use error::ExpectationError;
pub use file::{
    CommandCheck, ExpectedProperty, ExpectedResource, FakeHostTest, MachineTest, TestRun, names_in,
    read, sample_facts,
};
use runtime_engine::{Module, TestedState};
use runtime_language::suggest;
use runtime_model::canonical::CanonicalJson;
use runtime_model::catalog::{Catalog, CatalogState, Resource, Semantics};
use runtime_model::description::{Attribute, Description, is_secret_slot};
use runtime_model::ids::{ResourceId, TypeName};
use serde_json::Value as Json;
pub use try_file::{TryFile, TryStep, read_try_file};

/// A compiled manifest with its modules and assets.
#[derive(Clone, Copy)]
pub struct TestedManifest<'a> {
    pub catalog: &'a Catalog,
    /// Modules of its resource types.
    pub modules: &'a BTreeMap<TypeName, Module>,
    /// Access to its assets.
    pub contents: &'a dyn AssetContents,
}

/// Expected state of one resource.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Expectation {
    /// Expected values by attribute name or alias. Null means that the attribute is not managed.
    pub attributes: BTreeMap<String, Json>,
    /// Expectations for the content. All must hold.
    pub content: Vec<ContentMatcher>,
}

/// An expectation that does not hold.
#[derive(Debug, Clone, PartialEq)]
pub struct FailedExpectation {
    /// Canonical name of the attribute. `None` for the content.
    pub attribute: Option<String>,
    pub expected: MismatchValue,
    pub found: MismatchValue,
}

/// Value in a mismatch.
#[derive(Debug, Clone, PartialEq)]
pub enum MismatchValue {
    /// The value itself.
    Value(Json),
    /// A description, such as "text without …" or "not managed".
    Description(String),
    /// Placeholder for a sensitive value.
    Hidden,
}

impl fmt::Display for FailedExpectation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.attribute {
            Some(name) => write!(f, "`{name}`")?,
            None => f.write_str("the content")?,
        }
        write!(f, " is {}, expected {}", self.found, self.expected)
    }
}

impl fmt::Display for MismatchValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Value(value) => f.write_str(&host_access::text::escape(&value.to_string())),
            Self::Description(description) => f.write_str(&host_access::text::escape(description)),
            Self::Hidden => f.write_str("(sensitive)"),
        }
    }
}

/// Compares the resource `id` with an expectation. Returns all mismatches.
///
/// # Errors
/// If the expectation does not fit the resource, or its state cannot be shown. An invalid test
/// never passes.
pub fn evaluate(
    compiled: &TestedManifest<'_>,
    id: &ResourceId,
    expectation: &Expectation,
) -> Result<Vec<FailedExpectation>, ExpectationError> {
    let (module, desired, semantics) = compiled.resource(id)?;
    let view = module
        .test_view(&desired.json())
        .map_err(|source| ExpectationError::View { id: id.clone(), source })?;
    let content =
        ResourceContent::new(compiled.contents, view.content.as_ref(), semantics.sensitive);
    let mut mismatches = Vec::new();
    for (name, expected) in &expectation.attributes {
        let attribute = declared(module.description(), id, name)?;
        mismatches.extend(attribute_mismatch(attribute, semantics, &view, &content, id, expected)?);
    }
    for matcher in &expectation.content {
        mismatches.extend(content.mismatch(matcher, id)?);
    }
    Ok(mismatches)
}

/// Converges the resource `id` on a fake host. Returns how that differs from the test.
///
/// # Errors
/// If the resource does not exist, or its state is known only on the node.
pub fn run_on_fake_host(
    compiled: &TestedManifest<'_>,
    id: &ResourceId,
    test: &FakeHostTest,
) -> Result<Vec<String>, ExpectationError> {
    let (module, desired, _) = compiled.resource(id)?;

    let failures = match (module.converge_on_fake_host(desired, test.answers.clone()), &test.error)
    {
        (Err(message), Some(expected)) if message.contains(expected) => Vec::new(),
        (Err(message), _) => vec![message],
        (Ok(_), Some(expected)) => {
            vec![format!("expected the error `{expected}`, but it converges")]
        }
        (Ok(changes), None) if changes.is_empty() && !test.answers.after.is_empty() => {
            vec!["the test has `after`, but nothing changes".to_owned()]
        }
        (Ok(changes), None) => {
            test.changes.iter().filter_map(|matcher| matcher.output_mismatch(&changes)).collect()
        }
    };
    Ok(failures.iter().map(|failure| format!("`{id}`: {failure}")).collect())
}

impl TestedManifest<'_> {
    fn resource(
        &self,
        id: &ResourceId,
    ) -> Result<(&Module, &CanonicalJson, &Semantics), ExpectationError> {
        let resource = self.catalog.resources.iter().find(|resource| resource.id == *id);
        let resource = resource.ok_or_else(|| unknown_resource(self.catalog, id))?;
        let module = self
            .modules
            .get(&id.type_name)
            .ok_or_else(|| ExpectationError::NoModule { id: id.clone() })?;
        let (desired, semantics) = compiled_state(resource)?;
        Ok((module, desired, semantics))
    }
}

fn unknown_resource(catalog: &Catalog, id: &ResourceId) -> ExpectationError {
    let known: Vec<String> =
        catalog.resources.iter().map(|resource| resource.id.to_string()).collect();
    let hint = suggest::one_of_addresses(&id.to_string(), '.', known.iter().map(String::as_str));
    ExpectationError::UnknownResource { id: id.clone(), hint }
}

fn compiled_state(resource: &Resource) -> Result<(&CanonicalJson, &Semantics), ExpectationError> {
    match &resource.state {
        CatalogState::Compiled { desired, semantics } => Ok((desired, semantics)),
        CatalogState::Deferred { .. } | CatalogState::Skipped => {
            Err(ExpectationError::Deferred { id: resource.id.clone() })
        }
    }
}

fn declared<'a>(
    description: &'a Description,
    id: &ResourceId,
    name: &str,
) -> Result<&'a Attribute, ExpectationError> {
    description.attribute(name).ok_or_else(|| {
        let declared =
            description.attributes.iter().map(|attribute| attribute.name.clone()).collect();
        ExpectationError::UnknownAttribute { id: id.clone(), attribute: name.to_owned(), declared }
    })
}

/// Compares one attribute. If its value is the asset reference of the content, compares the text
/// instead.
fn attribute_mismatch(
    attribute: &Attribute,
    semantics: &Semantics,
    view: &TestedState,
    content: &ResourceContent<'_>,
    id: &ResourceId,
    expected: &Json,
) -> Result<Option<FailedExpectation>, ExpectationError> {
    let name = &attribute.name;
    let Some(found) = view.attributes.get(name) else {
        return Err(ExpectationError::NotInTestView { id: id.clone(), attribute: name.clone() });
    };
    if let (Some(text), true) = (expected.as_str(), content.is_named_by(found)) {
        let mismatch = content.mismatch(&ContentMatcher::Equals(text.to_owned()), id)?;
        return Ok(mismatch
            .map(|mismatch| FailedExpectation { attribute: Some(name.clone()), ..mismatch }));
    }
    if found == expected {
        return Ok(None);
    }
    let is_hidden = attribute.sensitive || semantics.sensitive || holds_secret(found);
    let redact = |value: &Json| {
        if is_hidden { MismatchValue::Hidden } else { MismatchValue::Value(value.clone()) }
    };
    Ok(Some(FailedExpectation {
        attribute: Some(name.clone()),
        expected: redact(expected),
        found: redact(found),
    }))
}

fn holds_secret(value: &Json) -> bool {
    match value {
        Json::Array(list) => list.iter().any(holds_secret),
        Json::Object(map) => is_secret_slot(value) || map.values().any(holds_secret),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use runtime_model::asset::AssetRef;
    use runtime_model::description::{Attribute, AttributeType};
    use runtime_model::digest::AssetDigest;
    use serde_json::json;

    use super::*;

    /// One asset. Counts how often it is read.
    struct OneText(Cell<usize>);

    impl AssetContents for OneText {
        fn read(&self, _: &AssetRef, _cap: u64) -> std::io::Result<Vec<u8>> {
            self.0.set(self.0.get() + 1);
            Ok(b"text".to_vec())
        }
    }

    #[test]
    fn content_attribute_compares_text() {
        let name = AssetRef::Plain(AssetDigest::of(b"text"));
        let contents = OneText(Cell::new(0));
        let content = ResourceContent::new(&contents, Some(&name), false);
        let attribute = Attribute {
            name: "body".into(),
            aliases: vec![],
            attribute_type: AttributeType::String,
            required: false,
            nullable: false,
            sensitive: false,
            exported: false,
            identity: false,
            source: false,
            destructive: false,
            role: None,
            default: None,
            checksum_of: None,
            doc: String::new(),
            deprecated: None,
        };
        let view = TestedState {
            attributes: BTreeMap::from([("body".into(), json!(name.to_string()))]),
            content: Some(name.clone()),
        };
        let semantics = Semantics {
            access: None,
            command_effect: None,
            may_end_login: false,
            capabilities: vec![],
            assets: vec![name.clone()],
            sensitive: false,
            accepts_refresh: false,
            needs: Default::default(),
            timeout_ms: 1,
            prerequisites: vec![],
            programs: Vec::new(),
            uses: Vec::new(),
        };
        let id: ResourceId = "thing.it".parse().unwrap();
        let mismatch = |expected: &str| {
            attribute_mismatch(&attribute, &semantics, &view, &content, &id, &json!(expected))
                .unwrap()
        };
        assert_eq!(mismatch("text"), None);
        assert_eq!(
            mismatch("other").unwrap().to_string(),
            "`body` is \"text\", expected \"other\""
        );
        assert_eq!(contents.0.get(), 1);
    }
}
