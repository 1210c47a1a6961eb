//! Selects the cases of tests that repeat a run for each step, moment or sample.
//!
//! `cargo xtask test` tries a fixed part of them, and `cargo xtask prerelease all-cases` tries all.

/// Returns the cases that `is_selected` accepts, or all of them if `RUNTIME_TEST_ALL_CASES` is set.
pub fn select<T>(
    cases: impl IntoIterator<Item = T>,
    mut is_selected: impl FnMut(&T) -> bool,
) -> impl Iterator<Item = T> {
    let tries_all = std::env::var_os("RUNTIME_TEST_ALL_CASES").is_some();
    cases.into_iter().filter(move |case| tries_all || is_selected(case))
}

/// Like [`select`], with the first case and each `stride`th one after it.
pub fn every_nth<T>(stride: usize, cases: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    select(cases.into_iter().enumerate(), move |(index, _)| index % stride == 0)
        .map(|(_, case)| case)
}
