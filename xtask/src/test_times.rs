//! Shows where the tests spend their time, from the JUnit report of nextest.

use std::collections::BTreeMap;
use std::fmt::Write as _;

/// One test of a report.
#[derive(Debug, PartialEq)]
pub(crate) struct TestTime {
    /// Test program and path of the test, such as `runtime::program cli::plan::shows_change`.
    name: String,
    /// Elapsed time, during which other tests also use the processors.
    seconds: f64,
}

impl TestTime {
    /// Returns the test program and the module that has the test. Inline `tests` count for their file.
    fn file(&self) -> &str {
        let (program, path) = self.name.split_once(' ').unwrap_or((&self.name, ""));
        match path.rsplit_once("::") {
            None | Some(("tests", _)) => program,
            Some((module, _)) => {
                &self.name[..=program.len() + module.trim_end_matches("::tests").len()]
            }
        }
    }
}

pub(crate) fn parse(junit: &str) -> Vec<TestTime> {
    let testcases = junit.lines().filter_map(|line| line.trim_start().strip_prefix("<testcase"));
    testcases.filter_map(parse_testcase).collect()
}

fn parse_testcase(testcase: &str) -> Option<TestTime> {
    let attribute = |name: &str| testcase.split_once(&format!(" {name}=\""))?.1.split('"').next();
    Some(TestTime {
        name: format!("{} {}", attribute("classname")?, attribute("name")?),
        seconds: attribute("time")?.parse().ok()?,
    })
}

/// Returns a line for each file with the sum of its tests, the costliest file first. Indented lines
/// below each file have its tests.
pub(crate) fn by_file(tests: &[TestTime]) -> String {
    let mut files = BTreeMap::<&str, Vec<&TestTime>>::new();
    for test in tests {
        files.entry(test.file()).or_default().push(test);
    }
    let sum = |tests: &[&TestTime]| tests.iter().map(|test| test.seconds).sum::<f64>();
    let mut files: Vec<_> = files.into_iter().collect();
    files.sort_by(|(_, left), (_, right)| sum(right).total_cmp(&sum(left)));
    let mut list = String::new();
    for (file, mut tests) in files {
        let _ = writeln!(list, "{:7.1} s  {file}", sum(&tests));
        tests.sort_by(|left, right| right.seconds.total_cmp(&left.seconds));
        for test in tests {
            let function = test.name.rsplit([' ', ':']).next().unwrap_or_default();
            let _ = writeln!(list, "\t{:7.1} s  {function}", test.seconds);
        }
    }
    list
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_summed_by_file() {
        let junit = r#"<testsuite name="runtime" tests="1" time="9">
            <testcase name="cli::plan::short" classname="runtime::program" timestamp="2026-01-01T00:00:00Z" time="1.250">
            <testcase name="cli::plan::long" classname="runtime::program" time="2.050">
            <testcase name="parse::tests::inline" classname="bundle" time="3">
            <testcase name="tests::in_library" classname="bundle" time="0.2">
            <testcase name="alone" classname="fuzz::watch" time="0.1">"#;
        let expected = [
            "    3.3 s  runtime::program cli::plan",
            "\t    2.0 s  long",
            "\t    1.2 s  short",
            "    3.0 s  bundle parse",
            "\t    3.0 s  inline",
            "    0.2 s  bundle",
            "\t    0.2 s  in_library",
            "    0.1 s  fuzz::watch",
            "\t    0.1 s  alone",
        ];
        assert_eq!(by_file(&parse(junit)).lines().collect::<Vec<_>>(), expected);
    }
}
