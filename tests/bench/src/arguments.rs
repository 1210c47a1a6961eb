//! Command-line arguments.

use std::path::PathBuf;

use crate::benches::Bench;

/// Default number of rounds, enough that one disturbance does not change the median.
const ROUNDS: usize = 7;

/// Parsed command line.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Arguments {
    /// Path of the program to measure.
    pub(crate) runtime: PathBuf,
    /// Working directory of the benches, on the disk to measure.
    pub(crate) scratch: PathBuf,
    /// Number of measurements of each pair.
    pub(crate) rounds: usize,
    /// Measures even if other programs use the processors.
    pub(crate) busy: bool,
    pub(crate) benches: Vec<Bench>,
}

impl Arguments {
    pub(crate) fn parse(words: &[&str]) -> Result<Self, String> {
        let (mut runtime, mut scratch, mut rounds, mut busy, mut benches) =
            (None, None, ROUNDS, false, Vec::new());
        let mut words = words.iter().copied();
        while let Some(word) = words.next() {
            let mut value = || words.next().ok_or_else(|| format!("`{word}` needs a value"));
            match word {
                "--runtime" => runtime = Some(PathBuf::from(value()?)),
                "--scratch" => scratch = Some(PathBuf::from(value()?)),
                "--rounds" => {
                    rounds = value()?
                        .parse::<usize>()
                        .ok()
                        .filter(|rounds| *rounds > 0)
                        .ok_or("`--rounds` is a number above 0")?
                }
                "--busy" => busy = true,
                name => benches.push(
                    Bench::from_name(name).ok_or_else(|| format!("there is no bench `{name}`"))?,
                ),
            }
        }
        if benches.is_empty() {
            benches = Bench::ALL.to_vec();
        }
        let runtime = runtime.ok_or("`--runtime` is missing")?;
        Ok(Self {
            runtime,
            scratch: scratch.ok_or("`--scratch` is missing")?,
            rounds,
            busy,
            benches,
        })
    }
}

/// Returns the help text.
pub(crate) fn usage() -> String {
    let benches: String = Bench::ALL
        .iter()
        .map(|bench| format!("\n  {:<9} {}", bench.name(), bench.description()))
        .collect();
    format!(
        "Usage: bench --runtime PROGRAM --scratch DIR [--rounds N] [--busy] [NAME…]\n\n\
         `cargo xtask bench` passes the first two. Prints the results as Markdown.\n\n\
         --rounds N  how often each pair is measured (default {ROUNDS})\n\
         --busy      measure although other programs use the processors\n\nBenches (all, if none is named):{benches}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_select_known_benches() {
        let parse = |more: &[&str]| {
            Arguments::parse(&[&["--runtime", "/r", "--scratch", "/s"], more].concat())
        };
        let all = parse(&[]).unwrap();
        assert_eq!((all.benches.len(), all.rounds, all.busy), (Bench::ALL.len(), ROUNDS, false));
        let one = parse(&["mixed", "--rounds", "3", "--busy"]).unwrap();
        assert_eq!((one.benches, one.rounds, one.busy), (vec![Bench::Mixed], 3, true));
        for wrong in [&["nothing"][..], &["--rounds"], &["--rounds", "0"], &["--rounds", "x"]] {
            assert!(parse(wrong).is_err(), "{wrong:?}");
        }
        assert!(Arguments::parse(&["--runtime", "/r"]).is_err());
    }
}
