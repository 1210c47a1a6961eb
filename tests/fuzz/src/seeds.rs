//! Initial inputs, read from existing files of the source tree.

use std::path::{Path, PathBuf};

/// Returns the root directory of the workspace.
pub(crate) fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Returns the contents of all files with this extension in a directory of the workspace, sorted
/// by path. An empty `ending` selects every file.
pub(crate) fn files(directory: &str, ending: &str) -> Vec<Vec<u8>> {
    let mut paths = Vec::new();
    walk(&workspace().join(directory), ending, &mut paths);
    paths.sort();
    paths.iter().filter_map(|path| std::fs::read(path).ok()).collect()
}

/// Returns the HCL code blocks in the Markdown pages of a directory of the workspace.
pub(crate) fn blocks(directory: &str) -> Vec<Vec<u8>> {
    let pages = files(directory, "md");
    let pages = pages.iter().map(|page| String::from_utf8_lossy(page));
    pages
        .flat_map(|page| {
            page.split("```hcl\n")
                .skip(1)
                .filter_map(|rest| rest.split_once("```"))
                .map(|(block, _)| block.as_bytes().to_vec())
                .collect::<Vec<_>>()
        })
        .collect()
}

/// Returns the saved cases of a target.
pub(crate) fn saved_cases(target: &str) -> Vec<Vec<u8>> {
    files(&format!("tests/fuzz/cases/{target}"), "")
}

fn walk(directory: &Path, ending: &str, paths: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.is_dir() {
            walk(&path, ending, paths);
        } else if ending.is_empty() || path.extension().is_some_and(|found| found == ending) {
            paths.push(path);
        }
    }
}
