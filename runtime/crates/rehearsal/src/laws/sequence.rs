//! The events in the life of a resource, and the sequences of them that are tried.

use proptest::prelude::{Just, Strategy, any, prop_oneof};
use runtime_controller::manifest_tests::TryFile;

/// One event. Each is possible after any other, so a sequence can be shortened freely. An index wraps around.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Event {
    /// Applies the step with this index.
    Declare(usize),
    /// Applies this variant of the current step.
    Change(usize),
    Rename,
    Remove,
    /// Applies the last declaration, also after its removal.
    DeclareAgain,
    /// Runs this command of `spoil`.
    Drift(usize),
    /// Runs this command of `outside`.
    Outside(usize),
    /// Like `Change`, in a run in which another resource fails.
    FailNeighbour {
        variant: usize,
        is_required: bool,
    },
    Undo,
}

#[derive(Debug, Clone)]
pub struct Sequence {
    /// True for `removed = "delete"`.
    pub deletes: bool,
    pub events: Vec<Event>,
}

impl Sequence {
    /// Returns the sequence through all steps, with each of their commands in `spoil`.
    pub fn through_steps(file: &TryFile) -> Self {
        let mut events = Vec::new();
        for (index, step) in file.steps.iter().enumerate() {
            events.push(Event::Declare(index));
            events.extend(
                (0..step.spoil.len())
                    .flat_map(|command| [Event::Drift(command), Event::DeclareAgain]),
            );
        }
        events.push(Event::Remove);
        Self { deletes: true, events }
    }

    /// Returns a sequence for each variant, which makes that edit, takes it back, and removes the resource.
    pub fn through_variants(file: &TryFile) -> Vec<Self> {
        let mut sequences = Vec::new();
        for (index, step) in file.steps.iter().enumerate() {
            for variant in 0..step.varied_attributes().len() {
                let declare = Event::Declare(index);
                let change = Event::Change(variant);
                sequences.push(Self {
                    deletes: true,
                    events: vec![declare, change, declare, Event::Undo, Event::Remove],
                });
            }
        }
        sequences
    }

    /// Returns a sequence for each two variants of one attribute, which goes from the first to the second, and undoes both.
    pub fn between_variants(file: &TryFile) -> Vec<Self> {
        let mut sequences = Vec::new();
        for (index, step) in file.steps.iter().enumerate() {
            let names: Vec<&str> = step.varied_attributes().collect();
            for (second, name) in names.iter().enumerate() {
                for first in (0..second).filter(|first| names[*first] == *name) {
                    let edits =
                        [Event::Declare(index), Event::Change(first), Event::Change(second)];
                    let events = [&edits[..], &[Event::Undo, Event::Undo]].concat();
                    sequences.push(Self { deletes: true, events });
                }
            }
        }
        sequences
    }

    /// Returns a sequence for each step but the first, which comes from the step before, and goes back with an undo.
    pub fn between_steps(file: &TryFile) -> Vec<Self> {
        (1..file.steps.len())
            .map(|index| vec![Event::Declare(index - 1), Event::Declare(index), Event::Undo])
            .map(|events| Self { deletes: true, events })
            .collect()
    }

    /// Returns a sequence for each command in `outside`, in which an apply follows that change, and is undone.
    pub fn through_outside_changes(file: &TryFile) -> Vec<Self> {
        let mut sequences = Vec::new();
        for (index, step) in file.steps.iter().enumerate() {
            for command in 0..step.outside.len() {
                let declare = Event::Declare(index);
                let events = vec![declare, Event::Outside(command), declare, Event::Undo];
                sequences.push(Self { deletes: true, events });
            }
        }
        sequences
    }

    /// Generates sequences. They shrink only by losing events, since each attempt takes seconds.
    ///
    /// They contain no [`Event::Outside`], since only its own step promises to follow such a change.
    pub(super) fn strategy() -> impl Strategy<Value = Self> {
        let index = || 0..1000_usize;
        let event = prop_oneof![
        1 => index().prop_map(Event::Declare),
        4 => index().prop_map(Event::Change),
        1 => Just(Event::Rename),
        2 => Just(Event::Remove),
        1 => Just(Event::DeclareAgain),
        1 => index().prop_map(Event::Drift),
        1 => (index(), any::<bool>()).prop_map(|(variant, is_required)| Event::FailNeighbour { variant, is_required }),
        2 => Just(Event::Undo),
        ];
        ((any::<bool>(), index()).no_shrink(), proptest::collection::vec(event.no_shrink(), 1..=6))
            .prop_map(|((deletes, step), mut events)| {
                events.insert(0, Event::Declare(step));
                // Only the next apply shows what such an event has done.
                if matches!(
                    events.last(),
                    Some(Event::Drift(_) | Event::FailNeighbour { .. } | Event::Undo)
                ) {
                    events.push(Event::DeclareAgain);
                }
                Self { deletes, events }
            })
    }
}
