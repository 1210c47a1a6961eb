//! Aims for the figures. docs/performance.md lists which are reached.

use crate::figure::Figure;

/// A limit for one figure.
struct Aim {
    description: &'static str,
    bench: &'static str,
    run: &'static str,
    /// Beginning of the name of the native task.
    native: &'static str,
    metric: Metric,
    limit: f64,
}

#[derive(Clone, Copy)]
enum Metric {
    /// Time of the run divided by the native time.
    Ratio,
    /// The same for processor time.
    ProcessorRatio,
    Seconds,
    ProcessorMilliseconds,
    PeakMib,
}

const BESIDE_EXTRAS: &str = "the same, beside a `tree`, a health check and a query";

const AIMS: [Aim; 12] = [
    aim(
        "a pass of the agent with nothing new",
        ("agent", "agent run", "`apply`"),
        Metric::ProcessorMilliseconds,
        150.0,
    ),
    aim("40 hosts, nothing to do", ("hosts", "apply --on", "`ssh HOST"), Metric::Ratio, 1.5),
    aim("10,000 files, nothing to do", ("files-10k", "nothing to do", "stat"), Metric::Ratio, 7.0),
    aim("the same, beside a `tree`", ("files-10k", BESIDE_EXTRAS, "stat"), Metric::Ratio, 7.0),
    aim("after one edit", ("files-10k", "after one edit", "stat"), Metric::Ratio, 7.0),
    aim("after one drift", ("files-10k", "after one drift", "stat"), Metric::Ratio, 7.0),
    aim("memory after one edit", ("files-10k", "after one edit", "stat"), Metric::PeakMib, 100.0),
    aim(
        "1,000 mixed resources, nothing to do",
        ("mixed", "plan", "native queries, once for each type"),
        Metric::Ratio,
        1.5,
    ),
    aim("first apply of 10,000 files", ("files-10k", "all new", "write"), Metric::Ratio, 1.2),
    aim("the same, processor time", ("files-10k", "all new", "write"), Metric::ProcessorRatio, 3.0),
    aim("compile 10,000 files", ("files-10k", "compile", "read"), Metric::Seconds, 1.5),
    aim("the same, memory", ("files-10k", "compile", "read"), Metric::PeakMib, 100.0),
];

const fn aim(
    description: &'static str,
    (bench, run, native): (&'static str, &'static str, &'static str),
    metric: Metric,
    limit: f64,
) -> Aim {
    Aim { description, bench, run, native, metric, limit }
}

impl Metric {
    fn of(self, figure: &Figure) -> f64 {
        match self {
            Self::Ratio => figure.ratio().median,
            Self::ProcessorRatio => figure.cpu_ratio().median,
            Self::Seconds => figure.milliseconds().0.median / 1_000.0,
            Self::ProcessorMilliseconds => {
                let mut times = Vec::from_iter(figure.pairs.iter().map(|(run, _)| run.cpu_ns));
                times.sort_unstable();
                times[times.len() / 2] as f64 / 1e6
            }
            Self::PeakMib => figure.peak_mib().max,
        }
    }

    fn format_value(self, value: f64) -> String {
        match self {
            Self::Ratio | Self::ProcessorRatio => format!("{value:.1} × native"),
            Self::Seconds => format!("{value:.1} s"),
            Self::ProcessorMilliseconds => format!("{value:.0} ms of processor"),
            Self::PeakMib => format!("{value:.0} MiB"),
        }
    }
}

/// Returns the aims of the measured benches: what is measured, the limit, the result, and if it is
/// reached.
pub(crate) fn results(figures: &[Figure]) -> Vec<[String; 4]> {
    let result = |aim: &Aim| {
        let matches_aim = |figure: &&Figure| {
            (figure.bench, figure.run.as_str()) == (aim.bench, aim.run)
                && figure.native.starts_with(aim.native)
        };
        let value = aim.metric.of(figures.iter().find(matches_aim)?);
        let is_reached = if value <= aim.limit { "yes" } else { "no" };
        Some([
            aim.description.to_owned(),
            aim.metric.format_value(aim.limit),
            aim.metric.format_value(value),
            is_reached.to_owned(),
        ])
    };
    AIMS.iter().filter_map(result).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::measure::Cost;

    #[test]
    fn aims_are_compared_with_figures() {
        let cost = |wall_ns| Cost { wall_ns, cpu_ns: wall_ns, peak_kib: 1024 };
        let figure = |run: &str, native: &str, wall| Figure {
            bench: "files-10k",
            run: run.into(),
            native: native.into(),
            pairs: vec![(cost(wall), cost(10))],
        };
        let figures = [
            figure("nothing to do", "stat and read each", 85),
            figure("after one edit", "stat and read each", 85),
        ];
        let rows: Vec<String> = results(&figures).iter().map(|row| row.join(" | ")).collect();
        assert_eq!(
            rows,
            [
                "10,000 files, nothing to do | 7.0 × native | 8.5 × native | no",
                "after one edit | 7.0 × native | 8.5 × native | no",
                "memory after one edit | 100 MiB | 1 MiB | yes"
            ]
        );
    }
}
