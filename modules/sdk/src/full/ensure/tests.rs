//! Tests with the vocabularies of typical resource types.

use serde_json::json;

use super::*;
use crate::testing::{self, Declaration, check_description};
use crate::{
    Attributes, Capability, Compiled, Definition, Footprint, Semantics, TestedState, Type,
};

/// Kinds of a file. `present` is a separate value, which the type converts to `file`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, runtime_sdk_derive::Ensure)]
#[ensure(default = File, nullable, normalize = FileEnsure::canonical)]
enum FileEnsure {
    /// A file exists.
    File,
    /// A directory exists.
    Directory,
    /// A symbolic link exists.
    Symlink,
    /// No object exists.
    Absent,
    /// Same as `file`.
    Present,
}

impl FileEnsure {
    fn canonical(self) -> Self {
        if self == Self::Present { Self::File } else { self }
    }
}

/// States of a package.
#[derive(Debug, Clone, Copy, PartialEq, Eq, runtime_sdk_derive::Ensure)]
#[ensure(default = Present)]
enum PackageEnsure {
    /// Any version is installed.
    Present,
    /// The package is removed. Its configuration may stay.
    Absent,
    /// The package and its configuration are removed.
    Purged,
    /// The newest version is installed.
    Latest,
}

/// States of a service. Omitting `ensure` leaves the service as it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, runtime_sdk_derive::Ensure)]
#[ensure(nullable)]
enum Activity {
    /// The service runs.
    Running,
    /// The service does not run. It is not deleted, disabled or masked.
    Stopped,
}

/// A faulty type: it converts `off` to a value that is not in the vocabulary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Broken {
    On,
    Off,
    Nothing,
}

impl Ensure for Broken {
    const VOCABULARY: Vocabulary<Self> = Vocabulary {
        words: &[(Self::On, "on", "On."), (Self::Off, "off", "Off.")],
        aliases: &[],
        default: None,
        nullable: true,
    };

    fn normalize(self) -> Self {
        if self == Self::On { self } else { Self::Nothing }
    }
}

#[derive(Attributes)]
struct FileAttributes {
    /// Kind of the object.
    #[attribute(ensure, identity, exported)]
    ensure: FileEnsure,
}

#[derive(Attributes)]
struct PackageAttributes {
    /// State of the package.
    #[attribute(ensure, identity, exported)]
    ensure: PackageEnsure,
}

#[derive(Attributes)]
struct ServiceAttributes {
    /// State of the service.
    #[attribute(ensure, identity, exported, alias = "state")]
    ensure: Option<Activity>,
}

#[derive(Attributes)]
struct PresenceAttributes {
    /// Existence of the object.
    #[attribute(ensure, identity, exported)]
    ensure: Presence,
}

#[derive(Attributes)]
struct ExecAttributes {
    /// The command.
    #[attribute(identity, exported)]
    command: String,
}

/// A type whose desired state contains only `ensure`.
trait OnlyEnsure: 'static {
    type Words: Ensure + serde::Serialize + serde::de::DeserializeOwned;
    type Attributes: Attributes;
    const NAME: &'static str;
}

struct EnsureType<T>(std::marker::PhantomData<T>);

impl<T: OnlyEnsure> Definition for EnsureType<T> {
    const TYPE: &'static str = T::NAME;
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "A condition.";

    type Attributes = T::Attributes;
    type Desired = std::collections::BTreeMap<String, T::Words>;

    fn capabilities() -> Vec<Capability> {
        Vec::new()
    }

    fn footprint(declaration: &Parameters) -> DefinitionResult<Footprint> {
        T::Words::resolve(declaration)?;
        Ok(Footprint::empty())
    }

    fn compile(declaration: &Parameters) -> DefinitionResult<Compiled<Self::Desired>> {
        let ensure = T::Words::resolve(declaration)?;
        Ok(Compiled::new(ensure.into_iter().map(|value| ("ensure".to_owned(), value)).collect()))
    }

    fn validate(desired: &Self::Desired) -> DefinitionResult<Semantics> {
        match desired.keys().find(|name| *name != "ensure") {
            Some(_) => Err(Diagnostic::new("there is another field").into()),
            None => Ok(Semantics::new(Footprint::empty(), std::time::Duration::from_secs(1))),
        }
    }

    fn test_view(desired: &Self::Desired) -> DefinitionResult<TestedState> {
        TestedState::new(&json!({ "ensure": desired.get("ensure") }))
    }
}

macro_rules! types {
    ($($name:ident: $declaration:ty, $words:ty, $text:literal;)*) => {$(
        struct $name;

        impl OnlyEnsure for $name {
            type Words = $words;
            type Attributes = $declaration;
            const NAME: &'static str = $text;
        }
    )*};
}

types! {
    File: FileAttributes, FileEnsure, "file";
    Package: PackageAttributes, PackageEnsure, "package";
    Service: ServiceAttributes, Activity, "service";
    Thing: PresenceAttributes, Presence, "thing";
}

/// Returns the compiled and the exported value of `ensure`, each `None` if it is rejected.
fn both<T: OnlyEnsure>(declaration: &Declaration) -> (Option<Value>, Option<Value>) {
    let compiled = testing::compile::<EnsureType<T>>(declaration, testing::any_digest).ok();
    let compiled = compiled.map(|desired| json!(desired.get("ensure")));
    assert_eq!(
        testing::footprint::<EnsureType<T>>(declaration).is_ok(),
        compiled.is_some(),
        "the footprint takes the same"
    );
    (compiled, testing::export::<EnsureType<T>>("ensure", declaration).ok())
}

fn word<T: OnlyEnsure>(word: impl Into<Value>) -> (Option<Value>, Option<Value>) {
    both::<T>(&Declaration::new().set("ensure", word))
}

fn is(word: &str) -> (Option<Value>, Option<Value>) {
    (Some(json!(word)), Some(json!(word)))
}

const REFUSED: (Option<Value>, Option<Value>) = (None, None);

#[test]
fn presence_defaults_to_present() {
    assert_eq!(both::<Thing>(&Declaration::new()), is("present"));
    assert_eq!(word::<Thing>("absent"), is("absent"));
    assert_eq!(word::<Thing>(Value::Null), REFUSED);
    assert_eq!(word::<Thing>("latest"), REFUSED);
}

#[test]
fn file_normalizes_present_to_file() {
    assert_eq!(word::<File>("present"), is("file"));
    assert_eq!(both::<File>(&Declaration::new()), is("file"));
    assert_eq!(word::<File>(Value::Null), is("file"));
    for canonical in ["file", "directory", "symlink", "absent"] {
        assert_eq!(word::<File>(canonical), is(canonical));
    }
    let vocabulary = FileEnsure::vocabulary();
    assert_eq!(vocabulary.aliases, [("present".to_owned(), "file".to_owned())]);
    assert_eq!(
        vocabulary.values.iter().map(|(word, _)| word.as_str()).collect::<Vec<_>>(),
        ["file", "directory", "symlink", "absent"]
    );
    let accepted = Type::words(&["file", "directory", "symlink", "absent", "present"]);
    assert_eq!(FileAttributes::attributes()[0].kind(), &accepted);
    assert!(
        serde_json::from_str::<FileEnsure>(r#""present""#).is_err(),
        "a desired state holds canonical words only"
    );
}

#[test]
fn package_accepts_four_states() {
    for canonical in ["present", "absent", "purged", "latest"] {
        assert_eq!(word::<Package>(canonical), is(canonical));
    }
    assert_eq!(both::<Package>(&Declaration::new()), is("present"));
}

#[test]
fn unmanaged_ensure_cannot_be_exported() {
    let unmanaged = (Some(Value::Null), None);
    assert_eq!(both::<Service>(&Declaration::new()), unmanaged);
    assert_eq!(word::<Service>(Value::Null), unmanaged);
    assert_eq!(word::<Service>("running"), is("running"));
    assert_eq!(word::<Service>("stopped"), is("stopped"));
    assert_eq!(Activity::vocabulary().default_value, None);
    let error = testing::export::<EnsureType<Service>>("state", &Declaration::new()).unwrap_err();
    let DefinitionError::Invalid(diagnostic) = error else { panic!("{error:?}") };
    assert_eq!(
        diagnostic[0].message,
        "`ensure` is not set, so its value is known only on the node"
    );
    assert_eq!(diagnostic[0].hint.as_deref(), Some("use one of `running`, `stopped`"));
}

#[test]
fn alias_and_name_together_are_rejected() {
    let declaration = Declaration::new().set("state", "stopped");
    assert_eq!(both::<Service>(&declaration), is("stopped"));
    assert_eq!(
        testing::export::<EnsureType<Service>>("state", &declaration).unwrap(),
        json!("stopped")
    );
    let both_set = declaration.set("ensure", "running");
    both_set.forget();
    assert_eq!(both::<Service>(&both_set), REFUSED);
    assert_eq!(both_set.asked(), [""; 0], "refused before either is read");
}

#[test]
fn type_without_ensure_has_no_vocabulary() {
    assert_eq!(ExecAttributes::ensure_vocabulary(), None);
    assert_eq!(FileAttributes::ensure_vocabulary(), Some(FileEnsure::vocabulary()));
}

#[test]
fn descriptions_match_declarations() {
    check_description::<EnsureType<File>>();
    check_description::<EnsureType<Package>>();
    check_description::<EnsureType<Service>>();
    check_description::<EnsureType<Thing>>();
    testing::agree::<EnsureType<Service>>(&Declaration::new().set("ensure", "running"));
}

#[test]
fn resolve_reads_only_ensure() {
    let declaration = Declaration::new().set("ensure", "present").deferred("content");
    assert_eq!(FileEnsure::resolve(&declaration.parameters()).unwrap(), Some(FileEnsure::File));
    assert_eq!(FileEnsure::export(&declaration.parameters()).unwrap(), json!("file"));
    assert_eq!(declaration.asked(), ["ensure"]);
}

#[test]
fn deferred_ensure_returns_parameter_error() {
    let declaration = Declaration::new().deferred("ensure");
    assert!(matches!(
        FileEnsure::resolve(&declaration.parameters()),
        Err(DefinitionError::Parameter)
    ));
}

#[test]
fn unknown_word_error_lists_canonical_words() {
    let error =
        FileEnsure::resolve(&Declaration::new().set("ensure", "hunter2").parameters()).unwrap_err();
    let DefinitionError::Invalid(diagnostic) = error else { panic!("{error:?}") };
    assert_eq!(
        (diagnostic[0].attribute.as_deref(), diagnostic[0].message.as_str()),
        (Some("ensure"), "unknown value for `ensure`")
    );
    assert_eq!(
        diagnostic[0].hint.as_deref(),
        Some("use one of `file`, `directory`, `symlink`, `absent`")
    );
}

#[test]
fn normalize_must_return_canonical_value() {
    let resolve =
        |word: &str| Broken::resolve(&Declaration::new().set("ensure", word).parameters());
    assert_eq!(resolve("on").unwrap(), Some(Broken::On));
    assert!(
        matches!(resolve("off"), Err(DefinitionError::Other(message)) if message == NOT_CANONICAL)
    );
}
