//! Legal order of the events of one intent.

use std::fmt;

use runtime_model::report::EffectClass;

/// Number of an intent, unique in one state directory. Later intents have greater numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct IntentId(pub(crate) i64);

impl fmt::Display for IntentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// Defines a fieldless enum with one name for each case, used in the database and in JSON.
macro_rules! words {
    ($(#[$doc:meta])* $name:ident { $($(#[$case_doc:meta])* $case:ident = $word:literal,)+ }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name {
            $($(#[$case_doc])* $case,)+
        }

        impl $name {
            pub const ALL: &[$name] = &[$($name::$case),+];

            /// Returns the name used in the database and in JSON.
            pub const fn as_str(self) -> &'static str {
                match self {
                    $($name::$case => $word,)+
                }
            }

            /// Returns the case with this name.
            pub fn parse(word: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|case| case.as_str() == word)
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(self.as_str())
            }
        }
    };
}
pub(crate) use words;

words! {
    /// Status of an intent.
    IntentStatus {
        /// On disk. The change may be in progress, or its run was lost.
        Intended = "intended",
        /// Open. Part of the change happened and the rest did not.
        Partial = "partial",
        /// Open. The change may or may not have happened.
        Unknown = "unknown",
        /// Open. Part of the change happened and the rest is unknown.
        PartialUnknown = "partial_unknown",
        /// Settled: changed as intended.
        Done = "done",
        /// Settled: nothing changed.
        NotStarted = "not_started",
        /// Settled by recovery: the resource can be checked and applied again.
        Recovered = "recovered",
        /// Settled without recovery: the object is accepted as it is.
        Abandoned = "abandoned",
    }
}

impl IntentStatus {
    /// Returns true if the run recorded no outcome: it was killed, or is still working. Such a
    /// change blocks its resource until it is recovered. A failed change does not.
    pub const fn is_lost(self) -> bool {
        matches!(self, Self::Intended)
    }

    /// Returns true until the intent is settled.
    pub const fn is_open(self) -> bool {
        match self {
            Self::Intended | Self::Partial | Self::Unknown | Self::PartialUnknown => true,
            Self::Done | Self::NotStarted | Self::Recovered | Self::Abandoned => false,
        }
    }
}

words! {
    /// Outcome that a run records for its own intent.
    IntentOutcome {
        /// Changed as intended.
        Done = "done",
        /// The object is unchanged.
        NotStarted = "not_started",
        /// Part of the change happened and the rest did not.
        Partial = "partial",
        /// The change may or may not have happened.
        Unknown = "unknown",
        /// Part of the change happened and the rest is unknown.
        PartialUnknown = "partial_unknown",
    }
}

/// The outcome of an intent whose change failed with this effect.
impl From<EffectClass> for IntentOutcome {
    fn from(effect: EffectClass) -> Self {
        match effect {
            EffectClass::BeforeChange => Self::NotStarted,
            EffectClass::PartialChange => Self::Partial,
            EffectClass::UnknownOutcome => Self::Unknown,
            EffectClass::PartialChangeUnknown => Self::PartialUnknown,
        }
    }
}

words! {
    /// Settlement that a later run records for an intent left open.
    IntentResolution {
        /// The module made it safe to check and apply again.
        Recovered = "recovered",
        /// The object is accepted as it is.
        Abandoned = "abandoned",
    }
}

/// Event of an intent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum IntentEvent {
    /// The intent is written, before its change.
    Intended,
    /// The run that wrote the intent records its outcome.
    Ended(IntentOutcome),
    /// A later run settles the intent.
    Resolved(IntentResolution),
}

impl IntentEvent {
    /// Returns the name used in the database and in JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Intended => "intended",
            Self::Ended(ending) => ending.as_str(),
            Self::Resolved(resolution) => resolution.as_str(),
        }
    }

    /// Returns the event with this name.
    pub fn parse(word: &str) -> Option<Self> {
        (word == "intended")
            .then_some(Self::Intended)
            .or_else(|| IntentOutcome::parse(word).map(Self::Ended))
            .or_else(|| IntentResolution::parse(word).map(Self::Resolved))
    }
}

impl fmt::Display for IntentEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Error for an event that is not allowed in the current status.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("`{event}` is not allowed {}", status.map_or("before `intended`".to_owned(), |status| format!("after `{status}`")))]
pub struct IllegalOrder {
    /// Current status; `None` if the intent was not yet written.
    pub status: Option<IntentStatus>,
    /// Rejected event.
    pub event: IntentEvent,
}

/// Returns the status after `event`. `status` is `None` before the intent is written.
///
/// # Errors
/// If the event is not allowed. An intent begins once, its run ends it at most once, and it is
/// settled exactly once.
pub fn next(
    status: Option<IntentStatus>,
    event: IntentEvent,
) -> Result<IntentStatus, IllegalOrder> {
    match (status, event) {
        (None, IntentEvent::Intended) => Ok(IntentStatus::Intended),
        (Some(IntentStatus::Intended), IntentEvent::Ended(ending)) => Ok(match ending {
            IntentOutcome::Done => IntentStatus::Done,
            IntentOutcome::NotStarted => IntentStatus::NotStarted,
            IntentOutcome::Partial => IntentStatus::Partial,
            IntentOutcome::Unknown => IntentStatus::Unknown,
            IntentOutcome::PartialUnknown => IntentStatus::PartialUnknown,
        }),
        (Some(status), IntentEvent::Resolved(resolution)) if status.is_open() => {
            Ok(match resolution {
                IntentResolution::Recovered => IntentStatus::Recovered,
                IntentResolution::Abandoned => IntentStatus::Abandoned,
            })
        }
        _ => Err(IllegalOrder { status, event }),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn events() -> impl Strategy<Value = IntentEvent> {
        let all = std::iter::once(IntentEvent::Intended)
            .chain(IntentOutcome::ALL.iter().copied().map(IntentEvent::Ended))
            .chain(IntentResolution::ALL.iter().copied().map(IntentEvent::Resolved))
            .collect::<Vec<_>>();
        prop::sample::select(all)
    }

    proptest! {
        #[test]
        fn random_events_settle_intent_once(asked in prop::collection::vec(events(), 0..12)) {
            let mut status = None;
            let mut taken = Vec::new();
            for event in asked {
                match next(status, event) {
                    Ok(after) => {
                        taken.push(event);
                        status = Some(after);
                    }
                    Err(error) => prop_assert_eq!(error, IllegalOrder { status, event }),
                }
            }
            let settles = |event: &&IntentEvent| {
                matches!(event, IntentEvent::Ended(IntentOutcome::Done | IntentOutcome::NotStarted) | IntentEvent::Resolved(_))
            };
            prop_assert!(taken.iter().skip(1).all(|event| *event != IntentEvent::Intended));
            prop_assert!(taken.iter().filter(|event| matches!(event, IntentEvent::Ended(_))).count() <= 1);
            let settled = taken.iter().filter(settles).count();
            prop_assert_eq!(settled, usize::from(status.is_some_and(|status| !status.is_open())));
            if settled == 1 {
                prop_assert!(settles(&taken.last().expect("it was settled")), "nothing follows a settlement");
            }
        }
    }

    #[test]
    fn only_open_intents_can_recover() {
        for &status in IntentStatus::ALL {
            let recovered = next(Some(status), IntentEvent::Resolved(IntentResolution::Recovered));
            assert_eq!(recovered.is_ok(), status.is_open(), "{status}");
        }
        let error =
            next(Some(IntentStatus::Done), IntentEvent::Ended(IntentOutcome::Done)).unwrap_err();
        assert_eq!(error.to_string(), "`done` is not allowed after `done`");
        assert_eq!(
            next(None, IntentEvent::Ended(IntentOutcome::Done)).unwrap_err().to_string(),
            "`done` is not allowed before `intended`"
        );
    }

    #[test]
    fn status_names_round_trip() {
        for &status in IntentStatus::ALL {
            assert_eq!(IntentStatus::parse(status.as_str()), Some(status));
        }
        assert_eq!(
            IntentEvent::parse("partial_unknown"),
            Some(IntentEvent::Ended(IntentOutcome::PartialUnknown))
        );
        assert_eq!(IntentEvent::parse("run_began"), None);
    }
}
