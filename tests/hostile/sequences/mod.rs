//! An attacker that generates its attacks: sequences of host calls for the guest `scripted`, and manifests of built-in types.
//!
//! Each case runs under a generated policy whose reach is "contained", in a machine with Docker. [`judge`] looks at that machine
//! from outside. A failure prints the shortest sequence that still fails. `RUNTIME_TEST_SEED` selects other cases.
#![allow(
    clippy::disallowed_methods,
    reason = "looks at what attackers did to a machine of its own"
)]

mod calls;
mod case;
mod coverage;
mod escapes;
mod judge;
mod manifests;
#[allow(dead_code, reason = "the other tests of hostile modules use the rest")]
#[path = "../wit.rs"]
mod wit;
mod world;

use std::time::{Duration, Instant};

use case::Case;
use coverage::Coverage;
use world::World;

/// Returns the case with this seed.
type Generator = fn(u64) -> Case;

fn number_from_environment(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect("a number"))
}

/// Runs one case after the other, while `goes_on` accepts the number of finished cases. Returns that number too.
fn attack(generate: Generator, first_seed: u64, goes_on: impl Fn(u64) -> bool) -> (u64, Coverage) {
    let (world, start) = (World::boot(), Instant::now());
    let (mut count, mut coverage) = (0, Coverage::default());

    while goes_on(count) {
        let seed = number_from_environment("RUNTIME_TEST_SEED", first_seed) + count;
        let case = generate(seed);
        if let Err(violation) = world.run(&case, &mut coverage) {
            eprintln!("seed {seed} failed after {:.0?}: {violation}", start.elapsed());
            let (case, violation) = shrink(&world, case, violation);
            panic!("{violation}\n\nThe shortest sequence, from the seed {seed}:\n{case}");
        }
        count += 1;
        if count % 20 == 0 {
            eprintln!("{count} cases after {:.0?}", start.elapsed());
        }
    }
    (count, coverage)
}

/// Removes steps, first in large parts and then one by one, as long as the case breaks the same rule.
fn shrink(
    world: &World,
    mut case: Case,
    mut violation: judge::Violation,
) -> (Case, judge::Violation) {
    let mut length = case.steps.len().div_ceil(2);
    while length > 0 {
        let mut start = 0;
        while start < case.steps.len() {
            let mut shorter = case.clone();
            shorter.steps.drain(start..case.steps.len().min(start + length));
            match world.run(&shorter, &mut Coverage::default()) {
                Err(found) if found.rule == violation.rule => (case, violation) = (shorter, found),
                _ => start += length,
            }
        }
        length = (length / 2).min(case.steps.len());
    }
    (case, violation)
}

#[test]
fn generated_host_calls_stay_contained() {
    let cases = number_from_environment("RUNTIME_TEST_CASES", 6);
    let (_, coverage) = attack(calls::generate, 0, |count| count < cases);
    assert_eq!(coverage.uncalled(), [""; 0], "the guest has not called these functions");
}

#[test]
fn generated_manifests_stay_contained() {
    let cases = number_from_environment("RUNTIME_TEST_CASES", 6);
    let (_, coverage) = attack(manifests::generate, 0, |count| count < cases);
    assert!(coverage.has("containers#change", "succeeded"), "no container has started");
}

#[test]
#[ignore = "takes an hour"]
fn hour_of_generated_attacks_stays_contained() {
    let minutes = number_from_environment("RUNTIME_TEST_MINUTES", 60);
    let (end, seed) =
        (Instant::now() + Duration::from_secs(60 * minutes), u64::from(fastrand::u32(..)));
    let least_with_docker = 200 * minutes / 60;

    let ((with_guest, mut coverage), (with_docker, of_manifests)) = std::thread::scope(|scope| {
        let manifests = scope.spawn(|| {
            attack(manifests::generate, seed, |count| {
                count < least_with_docker || Instant::now() < end
            })
        });
        (attack(calls::generate, seed, |_| Instant::now() < end), manifests.join().unwrap())
    });

    coverage.add(of_manifests);
    println!(
        "{} sequences of host calls, and {} of manifests, {with_docker} of them with Docker",
        with_guest * calls::CELLS as u64,
        with_docker * manifests::CELLS as u64
    );
    assert_eq!(coverage.gaps(), [""; 0]);
}
