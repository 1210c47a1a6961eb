//! Selects the cases of tests that repeat a run for each step, moment or sample.
//!
//! `.ci/run` tries a fixed part of them, and `cargo xtask prerelease all-cases` tries all.

/// Returns the cases that `is_selected` accepts, or all of them if `RUNTIME_TEST_ALL_CASES` is set.
/// It asks for each case only when the caller takes the next one.
///
/// # Panics
/// If the cases end, and none was selected. The loop of a test would then pass without a check.
pub fn select<T>(
    cases: impl IntoIterator<Item = T>,
    is_selected: impl FnMut(&T) -> bool,
) -> impl Iterator<Item = T> {
    select_or_all(cases, is_selected, std::env::var_os("RUNTIME_TEST_ALL_CASES").is_some())
}

/// Like [`select`], with the first case and each `stride`th one after it.
pub fn every_nth<T>(stride: usize, cases: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    select(cases.into_iter().enumerate(), move |(index, _)| index % stride == 0)
        .map(|(_, case)| case)
}

fn select_or_all<T>(
    cases: impl IntoIterator<Item = T>,
    mut is_selected: impl FnMut(&T) -> bool,
    tries_all: bool,
) -> impl Iterator<Item = T> {
    let mut selected = cases.into_iter().filter(move |case| tries_all || is_selected(case));
    let mut has_selected = false;
    std::iter::from_fn(move || {
        let case = selected.next();
        has_selected |= case.is_some();
        assert!(has_selected, "no case was selected, so the test has checked nothing");
        case
    })
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn selection_has_accepted_cases_or_all() {
        let even = |tries_all| Vec::from_iter(select_or_all(1..=5, |n| n % 2 == 0, tries_all));
        assert_eq!(even(false), [2, 4]);
        assert_eq!(even(true), [1, 2, 3, 4, 5]);
    }

    #[test]
    #[should_panic(expected = "no case was selected")]
    fn selection_fails_if_no_case_is_accepted() {
        select_or_all(1..=5, |_| false, false).for_each(drop);
    }

    #[test]
    #[should_panic(expected = "no case was selected")]
    fn selection_fails_without_cases() {
        select_or_all(0..0, |_| true, true).for_each(drop);
    }

    #[test]
    fn selection_sees_results_of_earlier_cases() {
        let last_tried = Cell::new(0);
        for case in select_or_all(1..=5, |_| last_tried.get() < 2, false) {
            last_tried.set(case);
        }
        assert_eq!(last_tried.get(), 2);
    }

    #[test]
    fn every_nth_follows_environment() {
        let tries_all = std::env::var_os("RUNTIME_TEST_ALL_CASES").is_some();
        let expected = if tries_all { [1, 2, 3] } else { [1, 4, 7] };
        assert_eq!(Vec::from_iter(every_nth(3, 1..).take(3)), expected);
    }
}
