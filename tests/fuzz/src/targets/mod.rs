//! Fuzz targets, one in each file. A target defines its initial inputs, how to change an input,
//! the properties to check, and its limits.
//!
//! The loop detects panics, stack overflows and exceeded limits for every target.

use std::time::Duration;

use crate::mutate::Mutator;

mod bundle;
mod catalog;
mod deferred;
pub(crate) mod faulty;
mod manifest;
mod names;
mod node_files;
mod policy;

/// A parser or another function that processes untrusted input.
pub(crate) struct Target {
    /// Name on the command line.
    pub(crate) name: &'static str,
    /// Returns the initial inputs.
    pub(crate) seeds: fn() -> Vec<Vec<u8>>,
    /// Words of the format.
    pub(crate) words: &'static [&'static str],
    /// Changes an existing input to a new one.
    pub(crate) change: fn(&mut Mutator<'_>, &mut Vec<u8>),
    /// Processes an input. Panics if a property does not hold.
    pub(crate) run: fn(&[u8]),
    /// Time limit for one input, generous enough for a busy machine.
    pub(crate) time: Duration,
    /// Memory limit for one input, in bytes.
    pub(crate) memory: usize,
}

/// Returns all targets in the order in which they run.
pub(crate) fn all() -> Vec<Target> {
    vec![
        manifest::target(),
        deferred::target(),
        bundle::target(),
        catalog::target(),
        policy::target(),
        node_files::target(),
        names::target(),
    ]
}

/// Changes an input without knowledge of the format, except for its words.
fn plainly(mutator: &mut Mutator<'_>, input: &mut Vec<u8>) {
    mutator.change(input);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Random;

    #[test]
    fn seeds_and_saved_cases_pass() {
        for target in all() {
            let seeds = (target.seeds)();
            assert!(!seeds.is_empty(), "{}", target.name);
            seeds
                .iter()
                .chain(&crate::seeds::saved_cases(target.name))
                .for_each(|input| (target.run)(input));
        }
    }

    #[test]
    fn saved_cases_belong_to_targets() {
        let known: Vec<_> = all().iter().map(|target| target.name).collect();
        for entry in std::fs::read_dir(crate::seeds::workspace().join("tests/fuzz/cases")).unwrap()
        {
            let name = entry.unwrap().file_name().into_string().unwrap();
            assert!(
                name == "README.md" || known.contains(&name.as_str()),
                "`{name}` is not a fuzz target"
            );
        }
    }

    #[test]
    fn changed_seeds_pass() {
        for target in all() {
            let (seeds, mut random) = ((target.seeds)(), Random::new(7));
            for _ in 0..100 {
                let mut input = random.pick(&seeds).unwrap().clone();
                let other = random.pick(&seeds).unwrap().clone();
                (target.change)(
                    &mut Mutator { random: &mut random, words: target.words, other: &other },
                    &mut input,
                );
                (target.run)(&input);
            }
        }
    }
}
