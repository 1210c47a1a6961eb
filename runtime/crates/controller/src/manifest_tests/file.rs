//! Reads test files: `run` blocks with the inputs of a manifest, and what is expected of it.

use std::sync::Arc;

use hcl_edit::Span;
use hcl_edit::structure::{Attribute, Block, Structure};
use runtime_engine::{FakeAnswer, FakeAnswers};
use runtime_language::blocks::{AllowedNames, BlockReader};
use runtime_language::diagnostic::{Diagnostic, Diagnostics};
use runtime_language::source::SourceText;
use runtime_language::{parse, suggest};
use runtime_model::expression::SourceSpan;
use runtime_model::ids::ResourceId;
use runtime_model::node_query::NodeState;
use serde_json::{Map, Value as Json};

use super::ContentMatcher;
use crate::manifest::reader::ManifestReader;

/// Facts of common systems, by name.
const SYSTEMS: &str = include_str!("systems.json");

const FILE: AllowedNames =
    AllowedNames { block: "a test file", attributes: &[], blocks: &["run"], later: &[] };

const RUN: AllowedNames = AllowedNames {
    block: "a `run` block",
    attributes: &[
        "system",
        "facts",
        "node",
        "variables",
        "errors",
        "image",
        "setup",
        "skip",
        "network",
    ],
    blocks: &["expect", "check"],
    later: &[],
};

const CHECK: AllowedNames = AllowedNames {
    block: "a `check` block",
    attributes: &["command", "exit_code", "contains", "lacks", "matches"],
    blocks: &[],
    later: &[],
};

const EXPECT: AllowedNames = AllowedNames {
    block: "an `expect` block",
    attributes: &["exists", "after", "contains", "lacks", "matches"],
    blocks: &["fake_host"],
    later: &[],
};

const FAKE_HOST: AllowedNames = AllowedNames {
    block: "a `fake_host` block",
    attributes: &["before", "after", "contains", "lacks", "matches", "error"],
    blocks: &[],
    later: &[],
};

/// Returns the names that a test file can contain, in a block or, with an empty name, at its top.
pub fn names_in(block: &str) -> Vec<&'static str> {
    match block {
        "" => FILE.blocks.to_vec(),
        "run" => [RUN.attributes, RUN.blocks].concat(),
        "check" => CHECK.attributes.to_vec(),
        "fake_host" => FAKE_HOST.attributes.to_vec(),
        _ => [EXPECT.attributes, EXPECT.blocks].concat(),
    }
}

/// Returns the facts of a common system, as an example.
pub fn sample_facts() -> Json {
    let systems: Json = serde_json::from_str(SYSTEMS).unwrap_or_default();
    systems.get("debian-12").cloned().unwrap_or_default()
}

/// One test: a manifest with these inputs.
#[derive(Debug)]
pub struct TestRun {
    pub name: String,
    /// Position of the header.
    pub span: SourceSpan,
    /// Facts of the node. `None` if they are unknown, as for `runtime compile`.
    pub facts: Option<Json>,
    /// State of the node, for questions such as `path_exists`. `None` if it is unknown.
    pub node: Option<NodeState>,
    pub variables: Map<String, Json>,
    pub expected: Vec<ExpectedResource>,
    /// Texts of errors that the manifest must have.
    pub errors: Vec<(String, SourceSpan)>,
    pub machine: Option<MachineTest>,
}

/// The part of a test that applies the manifest to a throwaway machine.
#[derive(Debug, Default, PartialEq)]
pub struct MachineTest {
    /// Path relative to the test file, or address in a registry.
    pub image: String,
    /// Shell scripts that run before the first apply.
    pub setup: Vec<String>,
    /// Addresses and tags that the applies leave out.
    pub skip: Vec<String>,
    pub has_network: bool,
    pub checks: Vec<CommandCheck>,
}

/// A shell script that examines the converged machine.
#[derive(Debug, PartialEq)]
pub struct CommandCheck {
    pub name: String,
    pub span: SourceSpan,
    pub command: String,
    pub exit_code: i32,
    stdout: Vec<ContentMatcher>,
}

impl CommandCheck {
    /// Returns how the standard output differs from what is expected.
    pub fn mismatches(&self, stdout: &str) -> Vec<String> {
        self.stdout.iter().filter_map(|matcher| matcher.output_mismatch(stdout)).collect()
    }
}

/// Expected properties of one resource.
#[derive(Debug)]
pub struct ExpectedResource {
    pub id: ResourceId,
    pub span: SourceSpan,
    pub checks: Vec<(ExpectedProperty, SourceSpan)>,
}

/// One expected property.
#[derive(Debug, PartialEq)]
pub enum ExpectedProperty {
    Attribute(String, Json),
    Content(ContentMatcher),
    /// The resource is applied after this one.
    After(ResourceId),
    /// The resource is, or is not, declared.
    Exists(bool),
    FakeHost(FakeHostTest),
}

/// The answers that a resource gets from a fake host, and what it must do then.
#[derive(Debug, Default, PartialEq)]
pub struct FakeHostTest {
    pub(super) answers: FakeAnswers,
    /// Expectations for the text of the changing calls.
    pub(super) changes: Vec<ContentMatcher>,
    /// A part of the message with which the resource must fail.
    pub(super) error: Option<String>,
}

/// Parses a test file.
pub fn read(file: &str, text: String) -> Result<Vec<TestRun>, Diagnostics> {
    let source = Arc::new(SourceText::new(file, text));
    let (body, sources) = parse::file(&source)?;
    let mut reader = ManifestReader(BlockReader { source: &source, errors: Vec::new() });
    let mut runs: Vec<TestRun> = Vec::new();
    for structure in body.iter() {
        match structure {
            Structure::Block(block) if block.ident.as_str() == "run" => {
                let Some(run) = reader.run(block) else { continue };
                if let Some(first) = runs.iter().find(|first| first.name == run.name) {
                    let error =
                        Diagnostic::error(&run.span, format!("duplicate run `{}`", run.name));
                    reader.errors.push(error.related(&first.span, "first defined here"));
                }
                runs.push(run);
            }
            other => reader.unknown_part(other, &FILE),
        }
    }
    if reader.errors.is_empty() {
        Ok(runs)
    } else {
        Err(Diagnostics { list: reader.0.errors, sources })
    }
}

impl ManifestReader<'_> {
    pub(super) fn unknown_part(&mut self, structure: &Structure, allowed: &AllowedNames) {
        match structure {
            Structure::Attribute(attribute) => {
                let span = self.span(attribute.key.span());
                self.unknown(&span, attribute.key.as_str(), "attribute", allowed);
            }
            Structure::Block(block) => {
                let span = self.header(block);
                self.unknown(&span, block.ident.as_str(), "block", allowed);
            }
        }
    }

    fn run(&mut self, block: &Block) -> Option<TestRun> {
        let [name] = self.labels::<1>(block)?;
        let (mut system, mut facts, mut node, mut variables) = (None, None, None, Map::new());
        let (mut expected, mut errors) = (Vec::new(), Vec::new());
        let mut machine = MachineTest::default();
        for structure in block.body.iter() {
            match structure {
                Structure::Attribute(it) if it.has_key("setup") => machine.setup = self.texts(it),
                Structure::Attribute(it) if it.has_key("skip") => machine.skip = self.texts(it),
                Structure::Block(inner) if inner.has_ident("check") => {
                    machine.checks.extend(self.command_check(inner))
                }
                Structure::Attribute(attribute) => {
                    let is_known = RUN.attributes.contains(&attribute.key.as_str());
                    match (attribute.key.as_str(), if is_known { self.constant(attribute) } else { None }) {
                        ("system", Some((Json::String(name), span))) => system = self.system(&name, &span),
                        ("facts", Some((Json::Object(object), _))) => facts = Some(object),
                        ("variables", Some((Json::Object(object), _))) => variables = object,
                        ("node", Some((value, _))) => match serde_json::from_value(value) {
                            Ok(state) => node = Some(state),
                            Err(_) => {
                                self.wrong(attribute, "`{ paths = [PATH], packages = { NAME = VERSION }, users = [NAME] }`")
                            }
                        },
                        ("errors", Some((value, span))) => match texts(&value) {
                            Some(texts) => errors = texts.into_iter().map(|text| (text, span.clone())).collect(),
                            None => self.wrong(attribute, "a string or a list of strings"),
                        },
                        ("image", Some((Json::String(image), _))) if !image.is_empty() => machine.image = image,
                        ("network", Some((Json::Bool(is_open), _))) => machine.has_network = is_open,
                        ("image", Some(_)) => self.wrong(attribute, "a path or an address"),
                        ("network", Some(_)) => self.wrong(attribute, "`true` or `false`"),
                        ("system", Some(_)) => self.wrong(attribute, "the name of a system"),
                        ("facts" | "variables", Some(_)) => self.wrong(attribute, "an object"),
                        _ if is_known => {}
                        _ => self.unknown_part(structure, &RUN),
                    }
                }
                Structure::Block(inner) if inner.ident.as_str() == "expect" => {
                    expected.extend(self.expected(inner))
                }
                Structure::Block(_) => self.unknown_part(structure, &RUN),
            }
        }
        let facts = match (system, facts) {
            (Some(mut system), Some(object)) => {
                merge(&mut system, Json::Object(object));
                Some(system)
            }
            (system, object) => system.or(object.map(Json::Object)),
        };
        let machine = Some(machine).filter(|test| *test != MachineTest::default());
        let conflict = match &machine {
            Some(machine) if machine.image.is_empty() => {
                "a test with commands needs an `image` to run them in"
            }
            Some(_) if facts.is_some() || node.is_some() || !errors.is_empty() => {
                "a test with an `image` cannot have `system`, `facts`, `node` or `errors`"
            }
            _ => "",
        };
        if !conflict.is_empty() {
            let span = self.header(block);
            self.error(&span, conflict.to_owned());
        }
        Some(TestRun {
            machine,
            name: name.as_str().to_owned(),
            span: self.header(block),
            facts,
            node,
            variables,
            expected,
            errors,
        })
    }

    fn command_check(&mut self, block: &Block) -> Option<CommandCheck> {
        let [name] = self.labels::<1>(block)?;
        let (command, exit_code, stdout) = Default::default();
        let (name, span) = (name.as_str().to_owned(), self.header(block));
        let mut check = CommandCheck { name, span, command, exit_code, stdout };
        for structure in block.body.iter() {
            match structure {
                Structure::Attribute(it) if let Some(matcher) = matcher(it) => {
                    check.stdout.extend(self.texts(it).into_iter().map(matcher))
                }
                Structure::Attribute(it) if it.has_key("command") => match self.constant(it)?.0 {
                    Json::String(command) => check.command = command,
                    _ => self.wrong(it, "a shell script in a string"),
                },
                Structure::Attribute(it) if it.has_key("exit_code") => {
                    match serde_json::from_value::<u8>(self.constant(it)?.0) {
                        Ok(code) => check.exit_code = code.into(),
                        Err(_) => self.wrong(it, "a number from 0 to 255"),
                    }
                }
                other => self.unknown_part(other, &CHECK),
            }
        }
        if check.command.trim().is_empty() {
            self.error(&check.span, "a `check` block needs a `command`".to_owned());
        }
        Some(check)
    }

    /// Returns the string or the strings of an attribute.
    pub(super) fn texts(&mut self, attribute: &Attribute) -> Vec<String> {
        let Some((value, _)) = self.constant(attribute) else { return Vec::new() };
        texts(&value).unwrap_or_else(|| {
            self.wrong(attribute, "a string or a list of strings");
            Vec::new()
        })
    }

    fn wrong(&mut self, attribute: &Attribute, expected_form: &str) {
        let span = self.span(attribute.value.span());
        self.error(&span, format!("`{}` must be {expected_form}", attribute.key.as_str()));
    }

    /// Returns the facts of a common system.
    fn system(&mut self, name: &str, span: &SourceSpan) -> Option<Json> {
        let systems: Map<String, Json> = serde_json::from_str(SYSTEMS).unwrap_or_default();
        if let Some(facts) = systems.get(name) {
            return Some(facts.clone());
        }
        let error = Diagnostic::error(span, format!("there are no facts of the system `{name}`"));
        self.errors.push(error.hint(suggest::one_of(name, systems.keys().map(String::as_str))));
        None
    }

    fn expected(&mut self, block: &Block) -> Option<ExpectedResource> {
        let [address] = self.labels::<1>(block)?;
        let span = self.header(block);
        let id = match address.as_str().parse::<ResourceId>() {
            Ok(id) => id,
            Err(error) => {
                self.error(&span, error.to_string());
                return None;
            }
        };
        let mut checks = Vec::new();
        for structure in block.body.iter() {
            let attribute = match structure {
                Structure::Attribute(attribute) => attribute,
                Structure::Block(inner) if inner.has_ident("fake_host") => {
                    let test = ExpectedProperty::FakeHost(self.fake_host(inner));
                    checks.push((test, self.header(inner)));
                    continue;
                }
                Structure::Block(_) => {
                    self.unknown_part(structure, &EXPECT);
                    continue;
                }
            };
            let Some((value, span)) = self.constant(attribute) else { continue };
            match self.checks(attribute, value) {
                Some(found) => checks.extend(found.into_iter().map(|check| (check, span.clone()))),
                None => continue,
            }
        }
        Some(ExpectedResource { id, span, checks })
    }

    fn fake_host(&mut self, block: &Block) -> FakeHostTest {
        let mut test = FakeHostTest::default();
        self.labels::<0>(block);

        for structure in block.body.iter() {
            match structure.as_attribute().map(|attribute| (attribute.key.as_str(), attribute)) {
                Some(("before", attribute)) => test.answers.before = self.fake_answers(attribute),
                Some(("after", attribute)) => test.answers.after = self.fake_answers(attribute),
                Some(("error", attribute)) => match self.constant(attribute) {
                    Some((Json::String(text), _)) => test.error = Some(text),
                    Some(_) => self.wrong(attribute, "a string"),
                    None => {}
                },
                Some((_, attribute)) if let Some(matcher) = matcher(attribute) => {
                    test.changes.extend(self.texts(attribute).into_iter().map(matcher));
                }
                _ => self.unknown_part(structure, &FAKE_HOST),
            }
        }
        test
    }

    fn fake_answers(&mut self, attribute: &Attribute) -> Vec<FakeAnswer> {
        let Some((value, _)) = self.constant(attribute) else { return Vec::new() };
        serde_json::from_value(value).unwrap_or_else(|_| {
            self.wrong(attribute, "a list of `{ call = TEXT, code = NUMBER, output = TEXT }`");
            Vec::new()
        })
    }

    fn checks(&mut self, attribute: &Attribute, value: Json) -> Option<Vec<ExpectedProperty>> {
        if let Some(matcher) = matcher(attribute) {
            let texts = self.texts(attribute).into_iter();
            return Some(texts.map(|text| ExpectedProperty::Content(matcher(text))).collect());
        }
        match attribute.key.as_str() {
            "exists" => {
                let exists = value.as_bool();
                if exists.is_none() {
                    self.wrong(attribute, "`true` or `false`");
                }
                Some(vec![ExpectedProperty::Exists(exists?)])
            }
            "after" => {
                let addresses = texts(&value).and_then(|texts| {
                    texts.iter().map(|text| text.parse().ok()).collect::<Option<Vec<_>>>()
                });
                if addresses.is_none() {
                    self.wrong(attribute, "a list of addresses, such as `[\"package.nginx\"]`");
                }
                Some(addresses?.into_iter().map(ExpectedProperty::After).collect())
            }
            name => Some(vec![ExpectedProperty::Attribute(name.to_owned(), value)]),
        }
    }
}

/// Returns the kind of matcher that an attribute names.
fn matcher(attribute: &Attribute) -> Option<fn(String) -> ContentMatcher> {
    match attribute.key.as_str() {
        "contains" => Some(ContentMatcher::Contains),
        "lacks" => Some(ContentMatcher::Lacks),
        "matches" => Some(ContentMatcher::Matches),
        _ => None,
    }
}

/// Returns a string, or the strings in a list.
fn texts(value: &Json) -> Option<Vec<String>> {
    match value {
        Json::String(text) => Some(vec![text.clone()]),
        Json::Array(items) => items.iter().map(|item| item.as_str().map(str::to_owned)).collect(),
        _ => None,
    }
}

/// Adds the members of `from`, at any depth.
fn merge(into: &mut Json, from: Json) {
    match (into, from) {
        (Json::Object(into), Json::Object(from)) => {
            from.into_iter()
                .for_each(|(key, value)| merge(into.entry(key).or_insert(Json::Null), value));
        }
        (into, from) => *into = from,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn run_has_inputs_and_expectations() {
        let text = r#"
run "a" {
  system    = "alpine-3.21"
  facts     = { hostname = "web1", os = { family = "other" } }
  variables = { port = 80 }
  errors    = "too small"
  expect "file.a" {
    mode     = "0644"
    contains = ["x", "y"]
    after    = ["package.a"]
  }
  expect "file.b" { exists = false }
}
"#;
        let run = read("a.test.hcl", text.to_owned()).unwrap().remove(0);
        let facts = run.facts.unwrap();
        assert_eq!(
            (&facts["os"]["id"], &facts["os"]["family"], &facts["hostname"]),
            (&json!("alpine"), &json!("other"), &json!("web1"))
        );
        let checks: Vec<&ExpectedProperty> =
            run.expected[0].checks.iter().map(|(check, _)| check).collect();
        let expected = [
            ExpectedProperty::Attribute("mode".into(), json!("0644")),
            ExpectedProperty::Content(ContentMatcher::Contains("x".into())),
            ExpectedProperty::Content(ContentMatcher::Contains("y".into())),
            ExpectedProperty::After("package.a".parse().unwrap()),
        ];
        assert_eq!(checks, expected.iter().collect::<Vec<_>>());
        assert_eq!(
            (
                run.expected[1].checks[0].0 == ExpectedProperty::Exists(false),
                run.errors.len(),
                run.variables.len()
            ),
            (true, 1, 1)
        );
    }

    #[test]
    fn facts_of_systems_follow_os_release() {
        let systems: Map<String, Json> = serde_json::from_str(SYSTEMS).unwrap();
        let expected = include_str!("../../../../../tests/support/os-release/expected.json");
        let expected: Map<String, Json> = serde_json::from_str(expected).unwrap();
        for (name, facts) in &systems {
            for (fact, value) in expected[name].as_object().unwrap() {
                assert_eq!(facts["os"].get(fact).unwrap_or(&Json::Null), value, "{name} {fact}");
            }
        }
    }

    #[test]
    fn invalid_tests_are_refused() {
        for (text, error) in [
            ("run \"a\" { sytem = \"x\" }", "unknown attribute `sytem`"),
            ("run \"a\" { system = \"debian-1\" }", "no facts of the system"),
            ("run \"a\" {}\nrun \"a\" {}", "duplicate run"),
            ("run \"a\" {\n expect \"x\" {}\n}", "address"),
            ("run \"a\" {\n expect \"file.x\" { after = 1 }\n}", "a list of addresses"),
            ("test \"a\" {}", "unknown block `test`"),
        ] {
            let errors = read("a.test.hcl", text.to_owned()).unwrap_err();
            assert!(errors.list[0].summary.contains(error), "{}", errors.list[0].summary);
        }
    }
}
