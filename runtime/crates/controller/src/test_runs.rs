//! Tests manifests: compiles them with the inputs of a test, and compares the result.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use runtime_language::diagnostic::Diagnostics;
use runtime_model::asset::AssetRef;
use runtime_model::catalog::{Catalog, CatalogState};
use runtime_model::expression::SourceSpan;
use runtime_model::ids::ResourceId;
use serde_json::Value as Json;

use crate::compile::AssetLocation;
use crate::error::ControllerError;
use crate::manifest_tests;
use crate::manifest_tests::{
    AssetContents, Expectation, ExpectationError, ExpectedProperty, TestRun, TestedManifest,
};
use crate::preparation::{BundleContents, Preparation};
use crate::request::CompileRequest;
use crate::sources::DownloadProgress;

/// Result of one test.
#[derive(Debug)]
pub struct TestResult {
    pub name: String,
    /// Position of the test.
    pub span: SourceSpan,
    /// Differences from the expected result, with their positions. Empty if the test has passed.
    pub failures: Vec<(SourceSpan, String)>,
}

/// The tests in one file, with their manifest.
pub struct TestFile {
    pub runs: Vec<TestRun>,
    prepared: Preparation,
    scratch: PathBuf,
    progress: Arc<dyn DownloadProgress>,
}

impl TestFile {
    /// Reads the tests whose names contain `filter`. `None` if there are none. `request` names the manifest.
    ///
    /// # Errors
    /// If the test file or another input cannot be read.
    pub fn open(
        request: &CompileRequest,
        tests: &Path,
        filter: &str,
        progress: Arc<dyn DownloadProgress>,
    ) -> Result<Option<Self>, ControllerError> {
        let mut runs = manifest_tests::read(
            &tests.display().to_string(),
            request.project().trusting_owner_of(&request.manifest).found_text(tests)?,
        )
        .map_err(ControllerError::Manifest)?;
        runs.retain(|run| run.name.contains(filter));
        let prepared = (!runs.is_empty()).then(|| Preparation::new(request)).transpose()?;
        Ok(prepared.map(|prepared| Self {
            runs,
            prepared,
            scratch: request.scratch.clone(),
            progress,
        }))
    }

    /// Compiles the manifest for a test, and compares the result. With the facts of the test's machine, also
    /// returns the bundle for that machine.
    ///
    /// # Errors
    /// If an input cannot be read. An invalid manifest is a failure of the test.
    pub fn run(
        &self,
        run: &TestRun,
        machine_facts: Option<&Json>,
    ) -> Result<(TestResult, Option<File>), ControllerError> {
        let facts = machine_facts.or(run.facts.as_ref());
        let mut bundle = None;
        let failures = match self.prepared.compile_test(run, facts, Arc::clone(&self.progress)) {
            Ok(packed) => {
                bundle =
                    machine_facts.map(|_| packed.write_temporary(&self.scratch)).transpose()?;
                let invalid = run.errors.iter().map(|(text, span)| {
                    (
                        span.clone(),
                        format!("expected the error `{text}`, but the manifest is valid"),
                    )
                });
                invalid.chain(compare(&self.prepared, &packed, run)).collect()
            }
            Err(ControllerError::Manifest(errors)) => compare_errors(&errors, run),
            Err(error) => return Err(error),
        };
        Ok((TestResult { name: run.name.clone(), span: run.span.clone(), failures }, bundle))
    }
}

fn compare_errors(errors: &Diagnostics, run: &TestRun) -> Vec<(SourceSpan, String)> {
    let text = errors.to_string();
    let found = errors.list.iter().map(|error| match &error.span {
        Some(span) => format!("{} ({span})", error.summary),
        None => error.summary.clone(),
    });
    let found = found.collect::<Vec<_>>().join("; ");
    if run.errors.is_empty() {
        return vec![(run.span.clone(), format!("the manifest is invalid: {found}"))];
    }
    let missing = run.errors.iter().filter(|(expected, _)| !text.contains(expected.as_str()));
    missing
        .map(|(expected, span)| {
            (span.clone(), format!("expected the error `{expected}`, found: {found}"))
        })
        .collect()
}

fn compare(
    prepared: &Preparation,
    packed: &BundleContents,
    run: &TestRun,
) -> Vec<(SourceSpan, String)> {
    let compiled = TestedManifest {
        catalog: packed.catalog(),
        modules: &prepared.modules().types,
        contents: packed,
    };
    let mut failures = Vec::new();
    for expected in &run.expected {
        let id = &expected.id;
        let is_declared = compiled
            .catalog
            .resources
            .iter()
            .any(|resource| resource.id == *id && resource.state != CatalogState::Skipped);
        if expected.checks.is_empty() && !is_declared {
            failures.push((expected.span.clone(), format!("`{id}` is not declared")));
        }
        for (check, span) in &expected.checks {
            match failures_of(&compiled, id, is_declared, check) {
                Ok(found) => {
                    failures.extend(found.into_iter().map(|message| (span.clone(), message)))
                }
                Err(error) => failures.push((span.clone(), error.to_string())),
            }
        }
    }
    failures
}

fn failures_of(
    compiled: &TestedManifest<'_>,
    id: &ResourceId,
    is_declared: bool,
    check: &ExpectedProperty,
) -> Result<Vec<String>, ExpectationError> {
    let expectation = match check {
        ExpectedProperty::Exists(exists) if *exists == is_declared => return Ok(Vec::new()),
        ExpectedProperty::Exists(true) => return Ok(vec![format!("`{id}` is not declared")]),
        ExpectedProperty::Exists(false) => return Ok(vec![format!("`{id}` is declared")]),
        ExpectedProperty::After(other) => {
            let is_meant =
                |found: &&ResourceId| *found == other || other.is_role() && found.is_in(other);
            let mut others = compiled
                .catalog
                .resources
                .iter()
                .map(|resource| &resource.id)
                .filter(is_meant)
                .peekable();
            if others.peek().is_none() {
                return Ok(vec![format!("`{other}` is not declared")]);
            }
            let earlier = others.find(|other| !depends_on(compiled.catalog, id, other));
            return Ok(earlier
                .map(|other| format!("`{id}` is not applied after `{other}`"))
                .into_iter()
                .collect());
        }
        ExpectedProperty::FakeHost(test) => {
            return manifest_tests::run_on_fake_host(compiled, id, test);
        }
        ExpectedProperty::Attribute(name, value) => Expectation {
            attributes: [(name.clone(), value.clone())].into(),
            ..Expectation::default()
        },
        ExpectedProperty::Content(matcher) => {
            Expectation { content: vec![matcher.clone()], ..Expectation::default() }
        }
    };
    let mismatches = manifest_tests::evaluate(compiled, id, &expectation)?;
    Ok(mismatches.iter().map(|mismatch| format!("`{id}`: {mismatch}")).collect())
}

/// Returns true if a chain of dependencies leads from `first` to `id`.
fn depends_on(catalog: &Catalog, id: &ResourceId, first: &ResourceId) -> bool {
    let mut reached = BTreeSet::from([first]);
    let mut next = vec![first];
    while let Some(prerequisite) = next.pop() {
        for edge in catalog.edges.iter().filter(|edge| edge.prerequisite == *prerequisite) {
            if reached.insert(&edge.dependent) {
                next.push(&edge.dependent);
            }
        }
    }
    id != first && reached.contains(id)
}

impl AssetContents for BundleContents {
    fn read(&self, asset: &AssetRef, cap: u64) -> io::Result<Vec<u8>> {
        let found = asset.digest().and_then(|digest| self.assets().get(&digest));
        match found.map(|asset| &asset.content) {
            Some(AssetLocation::Bytes(bytes)) => Ok(bytes.to_vec()),
            Some(AssetLocation::Stored(stored)) => {
                let mut bytes = Vec::new();
                (stored.open)()?.take(cap + 1).read_to_end(&mut bytes)?;
                Ok(bytes)
            }
            None => Err(io::Error::from(io::ErrorKind::NotFound)),
        }
    }
}
