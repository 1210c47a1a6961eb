//! Each example of the documentation must compile to its catalog in tests/golden/catalogs.

use std::path::Path;

use serde_json::Value as Json;

use crate::cli::{assert_stored, node};

/// Removes the digests of components, which change with each build.
fn without_components(json: &mut Json) {
    match json {
        Json::Object(members) => {
            members.remove("component");
            members.values_mut().for_each(without_components);
        }
        Json::Array(items) => items.iter_mut().for_each(without_components),
        _ => {}
    }
}

#[test]
fn examples_compile_to_stored_catalogs() {
    let top = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut names: Vec<_> = std::fs::read_dir(top.join("docs/examples"))
        .unwrap()
        .map(|entry| entry.unwrap().file_name())
        .filter(|name| name != "modules")
        .collect();
    names.sort();
    assert!(names.len() > 2, "{names:?}");
    for name in names {
        let node = node();
        let path = |path: std::path::PathBuf| path.into_os_string().into_string().unwrap();
        let directory = top.join("docs/examples").join(&name);
        if std::fs::read_to_string(directory.join("site.hcl")).unwrap().contains("allow_urls") {
            // Its sources are on other machines. tests/services/examples.rs applies it with others.
            continue;
        }
        let bundle = path(node.path("site.wasm.tar"));
        let mut command = ["compile", &path(directory.join("site.hcl")), "-o", &bundle]
            .map(str::to_owned)
            .to_vec();
        let variables = directory.join("variables.hcl");
        if variables.exists() {
            command.extend(["--var-file".to_owned(), path(variables)]);
        }
        node.run(&command.iter().map(String::as_str).collect::<Vec<_>>()).success();
        let record = node.run(&["inspect", "--json", &bundle]).success().stdout;
        let record: Json = serde_json::from_str(record.lines().next().unwrap()).unwrap();
        let mut catalog = record["data"]["catalog"].clone();
        without_components(&mut catalog);
        assert_stored(
            &format!("tests/golden/catalogs/{}.json", name.display()),
            &format!("{catalog:#}\n"),
        );
    }
}
