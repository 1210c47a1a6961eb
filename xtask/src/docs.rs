//! Builds the documentation site with mdBook.
//!
//! The site has the layout of the repository, so relative links stay valid. A linked file that is
//! not in the table of contents becomes a page, too.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use crate::command::{built_directory, run as run_command, workspace};
use crate::files::{copy, failed, recreate, text, write};
use crate::tools::{FOR_SITE, install, lacks_micromamba_for};
use crate::{Failure, setup};

const CONTENTS: &str = "docs/README.md";
const INDEXES: [&str; 2] = ["docs/reference/types/README.md", "docs/reference/roles/README.md"];
const SDK_README: &str = "modules/sdk/README.md";
const API_PAGE: &str = "# API of the SDK\n\nAll traits, types and functions of [`runtime_sdk`](api/runtime_sdk/index.html).\n";

/// Builds the site and the API of the SDK, in `target/docs`.
pub(crate) fn run() -> Result<(), Failure> {
    let site = built_directory()?.with_file_name("docs");
    build_book(&site)?;
    build_api(&site.join("api"))?;
    eprintln!("\nxtask: open {}", site.join("index.html").display());
    Ok(())
}

/// Builds the site without the API, to check its links.
pub(crate) fn check() -> Result<(), Failure> {
    if lacks_micromamba_for(FOR_SITE) {
        eprintln!(
            "\nxtask: NOT CHECKED: links of the documentation (needs `mdbook` or `micromamba`)"
        );
        return Ok(());
    }
    build_book(&built_directory()?.with_file_name("docs-build").join("check"))
}

/// Builds the documentation of our own crates. Warnings, such as broken links, are errors.
pub(crate) fn check_comments() -> Result<(), Failure> {
    setup::wasm()?;
    let flags = "build.rustdocflags=[\"-D\", \"warnings\"]";
    run_command(&[
        "cargo",
        "doc",
        "--locked",
        "--no-deps",
        "--workspace",
        "--document-private-items",
        "--config",
        flags,
    ])
}

/// Returns the README, and each file that its links reach. A copy of these files has no dead link.
pub(crate) fn linked_files() -> Result<Vec<String>, Failure> {
    let mut files = vec!["README.md".to_owned()];
    let mut next = 0;
    while let Some(page) = files.get(next).cloned() {
        next += 1;
        if page.ends_with(".md") {
            for link in link_paths(&read(&workspace().join(&page))?) {
                let target = resolve(&page, link);
                if !files.contains(&target) {
                    files.push(target);
                }
            }
        }
    }
    Ok(files)
}

fn build_book(site: &Path) -> Result<(), Failure> {
    install(&[FOR_SITE])?;
    let book = built_directory()?.with_file_name("docs-build").join("book");
    recreate(&book)?;
    for name in ["book.toml", "site.css"] {
        copy(&workspace().join("xtask/site").join(name), &book.join(name))?;
    }
    let pages = write_sources(&book.join("src"))?;
    run_command(&["mdbook", "build", &text(&book), "--dest-dir", &text(site)])?;
    check_links(site, &pages)
}

fn build_api(destination: &Path) -> Result<(), Failure> {
    // `target/doc` may have other crates. So the output goes elsewhere, and only the compiled
    // dependencies are shared.
    let output = built_directory()?.with_file_name("docs-build").join("api");
    let shared = format!("build.build-dir='{}'", built_directory()?.with_file_name("").display());
    run_command(&[
        "cargo",
        "doc",
        "--locked",
        "--no-deps",
        "-p",
        "runtime-sdk",
        "--target-dir",
        &text(&output),
        "--config",
        &shared,
    ])?;
    run_command(&["cp", "-R", &text(&output.join("doc")), &text(destination)])
}

/// Writes the table of contents and all pages for mdBook. Returns the paths of the pages in the
/// repository.
fn write_sources(directory: &Path) -> Result<Vec<String>, Failure> {
    let (mut summary, mut pages) = table_of_contents()?;
    let listed_count = pages.len();
    let mut next = 0;
    while let Some(page) = pages.get(next).cloned() {
        next += 1;
        let content = read(&workspace().join(&page))?;
        if !page.ends_with(".md") {
            let language = page.rsplit('.').next().unwrap_or_default();
            write(
                &directory.join(source_path(&page)),
                &format!("# `{page}`\n\n````{language}\n{content}````\n"),
            )?;
            continue;
        }
        let mut rewritten = content.clone();
        for link in link_paths(&content) {
            let target = resolve(&page, link);
            if !workspace().join(&target).is_file() {
                return Err(format!("{page} links to `{link}`, which is not a file"));
            }
            if target.ends_with(".svg") || target.ends_with(".png") {
                copy(&workspace().join(&target), &directory.join(&target))?;
                continue;
            }
            for end in [')', '#'] {
                rewritten = rewritten
                    .replace(&format!("]({link}{end}"), &format!("]({}{end}", source_path(link)));
            }
            if !pages.contains(&target) {
                pages.push(target);
            }
        }
        write(&directory.join(source_path(&page)), &rewritten)?;
    }
    summary += "\n---\n\n- [Linked files]()\n";
    for page in pages[listed_count..].iter().collect::<BTreeSet<_>>() {
        if page.starts_with("docs/") && page.ends_with(".md") {
            return Err(format!("{CONTENTS} does not list {page}"));
        }
        summary += &format!("  - [{page}]({})\n", source_path(page));
    }
    write(&directory.join("api.md"), API_PAGE)?;
    write(&directory.join("SUMMARY.md"), &summary)?;
    Ok(pages)
}

/// Returns mdBook's `SUMMARY.md` for the headings and lists of [`CONTENTS`], and the pages in it.
fn table_of_contents() -> Result<(String, Vec<String>), Failure> {
    let mut summary =
        format!("# Summary\n\n[runtime](index.md)\n[All pages]({})\n", source_path(CONTENTS));
    let mut pages = vec!["README.md".to_owned(), CONTENTS.to_owned()];
    for line in read(&workspace().join(CONTENTS))?.lines() {
        if let Some(heading) = line.strip_prefix("## ") {
            summary += &format!("\n# {heading}\n\n");
        }
        let Some((start, page)) = first_link(CONTENTS, line) else {
            continue;
        };
        if !line.trim_start().starts_with("- [") {
            continue;
        }
        summary += &format!("{start}]({})\n", source_path(&page));
        if page == SDK_README {
            summary += "- [API of the SDK](api.md)\n";
        }
        if INDEXES.contains(&page.as_str()) {
            let index = read(&workspace().join(&page))?;
            for (start, type_page) in
                index.lines().filter_map(|row| first_link(&page, row.strip_prefix("| ")?))
            {
                summary += &format!("  - {start}]({type_page})\n");
                pages.push(type_page);
            }
        }
        pages.push(page);
    }
    Ok((summary, pages))
}

/// Returns the line up to the `]` of its first link, and the target of that link in the repository.
fn first_link<'a>(page: &str, line: &'a str) -> Option<(&'a str, String)> {
    Some((line.split_once("](")?.0, resolve(page, link_paths(line).next()?)))
}

/// Returns the paths of the relative links in Markdown, without their anchors.
fn link_paths(markdown: &str) -> impl Iterator<Item = &str> {
    let paths = markdown.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next());
    paths.filter(|path| !path.is_empty() && !path.contains(':'))
}

/// Returns the path that a relative link on `page` leads to.
fn resolve(page: &str, link: &str) -> String {
    let mut parts: Vec<&str> = page.split('/').collect();
    parts.pop();
    for part in link.split('/').filter(|part| *part != ".") {
        if part == ".." && parts.last().is_some_and(|last| *last != "..") {
            parts.pop();
        } else {
            parts.push(part);
        }
    }
    parts.join("/")
}

/// Returns the name under which mdBook gets a file of the repository.
fn source_path(path: &str) -> String {
    match path.strip_suffix("README.md") {
        Some(directory) => format!("{directory}index.md"),
        None if path.ends_with(".md") => path.to_owned(),
        None => format!("{path}.md"),
    }
}

/// Fails if a link in the HTML of `pages` leads to a file or an anchor that the site lacks.
fn check_links(site: &Path, pages: &[String]) -> Result<(), Failure> {
    let mut broken = String::new();
    for page in pages {
        let file = site.join(source_path(page)).with_extension("html");
        let html = read(&file)?;
        let links = html.split("<a href=\"").skip(1).filter_map(|rest| rest.split('"').next());
        for link in links.filter(|link| !link.contains(':')) {
            let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if path.is_empty() { file.clone() } else { file.with_file_name(path) };
            if !read(&target).is_ok_and(|target| {
                anchor.is_empty() || target.contains(&format!(" id=\"{anchor}\""))
            }) {
                broken += &format!("\n  {page}: {link}");
            }
        }
    }
    if broken.is_empty() { Ok(()) } else { Err(format!("these links are broken:{broken}")) }
}

fn read(path: &Path) -> Result<String, Failure> {
    fs::read_to_string(path).map_err(failed(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_lead_to_pages_of_site() {
        let markdown =
            "[a](../README.md#install) [b](#here) [c](https://example.org) [d](examples/site.hcl)";
        let targets: Vec<_> =
            link_paths(markdown).map(|link| source_path(&resolve("docs/guide.md", link))).collect();
        assert_eq!(targets, ["index.md", "docs/examples/site.hcl.md"]);
    }

    #[test]
    fn missing_files_and_anchors_are_reported() {
        let site = std::env::temp_dir().join(format!("xtask-links-{}", std::process::id()));
        let html =
            r##"<h1 id="top"><a href="#top"><a href="index.html#end"><a href="other.html">"##;
        write(&site.join("index.html"), html).unwrap();
        let result = check_links(&site, &["README.md".to_owned()]);
        fs::remove_dir_all(site).unwrap();
        assert_eq!(
            result.unwrap_err(),
            "these links are broken:\n  README.md: index.html#end\n  README.md: other.html"
        );
    }
}
