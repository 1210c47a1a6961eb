//! The vocabulary of `ensure`, and the function that `footprint`, `compile` and `resolve_export`
//! share to evaluate it.
//!
//! The function reads only `ensure` and looks its word up in the vocabulary. It then lets the type
//! convert the value to the canonical one, and checks that this is in the vocabulary too. So all
//! callers get the same value.

use serde_json::Value;

use crate::DefinitionResult;
use crate::{Change, DefinitionError, Diagnostic, EnsureVocabulary, NodeResult, Parameters};

/// The words of a type's `ensure`.
#[derive(Debug)]
pub struct Vocabulary<E: 'static> {
    /// The accepted values, each with its word and the word's meaning.
    pub words: &'static [(E, &'static str, &'static str)],
    /// Alternative words for these values.
    pub aliases: &'static [(&'static str, E)],
    /// Value used if `ensure` is omitted. `None` leaves it unmanaged.
    pub default: Option<E>,
    /// True if `null` is accepted and means the same as omitting `ensure`.
    pub nullable: bool,
}

/// An enum of the accepted values of `ensure`.
///
/// Derive it: the words are the variants in snake case (or `#[ensure(word = "…")]`), and their doc
/// comments are the meanings. The enum gets `Serialize` and `Deserialize` with the same words.
///
/// ```
/// # use runtime_sdk::Ensure;
/// /// Without a default, omitting `ensure` leaves the service as it is.
/// #[derive(Debug, Clone, Copy, PartialEq, Eq, Ensure)]
/// #[ensure(nullable)]
/// enum Activity {
///     /// The service runs.
///     #[ensure(alias = "started")]
///     Running,
///     /// The service does not run.
///     Stopped,
/// }
/// ```
///
/// `#[ensure(default = Running)]` above the enum sets the default. `nullable` accepts `null`,
/// which means the same as omitting `ensure`. `normalize = function` names the function for
/// [`normalize`](Self::normalize).
pub trait Ensure: Copy + PartialEq + 'static {
    /// The accepted values and their words.
    const VOCABULARY: Vocabulary<Self>;

    /// Converts an accepted value to its canonical value. Must return a canonical value unchanged.
    /// By default, every value is canonical.
    #[must_use]
    fn normalize(self) -> Self {
        self
    }

    /// Returns true if `resolve` can return this value. Desired states contain only such values.
    fn is_canonical(self) -> bool {
        self.normalize() == self && find_word(self).is_some()
    }

    /// Returns the word for this value.
    fn as_str(self) -> &'static str {
        find_word(self).expect("each value of `ensure` has a word in its vocabulary")
    }

    /// Returns the accepted value for a word. It need not be canonical.
    fn parse(word: &str) -> Option<Self> {
        let Vocabulary { words, aliases, .. } = Self::VOCABULARY;
        let value = words.iter().find(|(_, name, _)| *name == word).map(|(value, ..)| *value);
        value.or_else(|| aliases.iter().find(|(alias, _)| *alias == word).map(|(_, value)| *value))
    }

    /// Returns the canonical value of a declaration, or the default. Returns `None` if `ensure` is
    /// omitted and the vocabulary has no default. The object's state is then unmanaged.
    fn resolve(parameters: &Parameters) -> DefinitionResult<Option<Self>> {
        let accepted = match parameters.string("ensure")? {
            None => Self::VOCABULARY.default,
            Some(word) => Some(Self::parse(&word).ok_or_else(|| unknown_word::<Self>(parameters))?),
        };
        match accepted.map(Self::normalize) {
            Some(value) if !value.is_canonical() => {
                Err(DefinitionError::Other(NOT_CANONICAL.into()))
            }
            value => Ok(value),
        }
    }

    /// Returns the canonical value, for types that require one.
    fn required(parameters: &Parameters) -> DefinitionResult<Self> {
        Self::resolve(parameters)?.ok_or_else(|| {
            parameters
                .at("ensure", "`ensure` is missing")
                .hint(expected_words_hint::<Self>())
                .into()
        })
    }

    /// Returns the canonical word for other resources. Fails if `ensure` is unmanaged, because only
    /// the node then knows the state.
    fn export(parameters: &Parameters) -> DefinitionResult<Value> {
        match Self::resolve(parameters)? {
            Some(value) => Ok(value.as_str().into()),
            None => {
                let message = "`ensure` is not set, so its value is known only on the node";
                Err(parameters.at("ensure", message).hint(expected_words_hint::<Self>()).into())
            }
        }
    }

    /// Returns the vocabulary for `describe`: the canonical words, and the canonical word for each
    /// other word.
    fn vocabulary() -> EnsureVocabulary {
        let Vocabulary { words, aliases, default, nullable: _ } = Self::VOCABULARY;
        let canonical = words.iter().filter(|(value, ..)| value.is_canonical());
        let normalized = words
            .iter()
            .filter(|(value, ..)| !value.is_canonical())
            .map(|(value, word, _)| (*word, *value));
        let others = normalized.chain(aliases.iter().copied());
        EnsureVocabulary {
            values: canonical
                .map(|(_, word, doc)| ((*word).to_owned(), (*doc).to_owned()))
                .collect(),
            aliases: others
                .map(|(word, value)| (word.to_owned(), value.normalize().as_str().to_owned()))
                .collect(),
            default_value: default.map(|value| value.normalize().as_str().to_owned()),
        }
    }
}

const NOT_CANONICAL: &str = "the module converts `ensure` to a value that is not canonical";

fn find_word<E: Ensure>(value: E) -> Option<&'static str> {
    E::VOCABULARY.words.iter().find(|(other, ..)| *other == value).map(|(_, word, _)| *word)
}

fn unknown_word<E: Ensure>(parameters: &Parameters) -> Diagnostic {
    parameters.at("ensure", "unknown value for `ensure`").hint(expected_words_hint::<E>())
}

fn expected_words_hint<E: Ensure>() -> String {
    let canonical = E::VOCABULARY.words.iter().filter(|(value, ..)| value.is_canonical());
    let words: Vec<String> = canonical.map(|(_, word, _)| format!("`{word}`")).collect();
    format!("use one of {}", words.join(", "))
}

/// The standard vocabulary. The default is `present`, and null is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, runtime_sdk_derive::Ensure)]
#[ensure(default = Present)]
pub enum Presence {
    /// The object exists.
    Present,
    /// The object does not exist.
    Absent,
}

impl Presence {
    /// Returns the change of `ensure` from the other value to this one.
    pub fn change(self, reason: &str) -> NodeResult<Change> {
        let before = if self == Self::Present { Self::Absent } else { Self::Present };
        Change::new("ensure", Some(before.as_str().into()), Some(self.as_str().into()), reason)
    }
}

#[cfg(test)]
mod tests;
