use std::collections::{BTreeMap, BTreeSet};

use runtime_command::exit::Exit;

use super::*;

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn files_of(name: &str) -> BTreeMap<String, String> {
    files(&name.parse().unwrap(), Language::Rust)
        .into_iter()
        .map(|(path, text)| (path.to_str().unwrap().to_owned(), text))
        .collect()
}

/// Returns every file below `directory`, by its relative path.
fn listing(directory: &Path) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let mut open = vec![directory.to_owned()];
    while let Some(next) = open.pop() {
        for entry in std::fs::read_dir(next).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                open.push(path);
            } else {
                found.insert(path.strip_prefix(directory).unwrap().to_str().unwrap().to_owned());
            }
        }
    }
    found
}

#[test]
fn crate_has_contract_and_sdk() {
    let files = files_of("greeting");
    for (path, source) in [
        ("vendor/runtime-sdk/wit/deps/host/files.wit", "wit/deps/host/files.wit"),
        ("vendor/runtime-sdk/src/provider/mod.rs", "modules/sdk/src/provider/mod.rs"),
        ("vendor/runtime-sdk/derive/src/lib.rs", "modules/sdk/derive/src/lib.rs"),
    ] {
        assert_eq!(
            files[path],
            std::fs::read_to_string(repository().join(source)).unwrap(),
            "{path}"
        );
    }
}

#[test]
fn vendored_sdk_has_workspace_dependencies() {
    let ours = std::fs::read_to_string(repository().join("Cargo.toml")).unwrap();
    let files = files_of("greeting");
    for crate_directory in ["", "derive/"] {
        let manifest = std::fs::read_to_string(
            repository().join(format!("modules/sdk/{crate_directory}Cargo.toml")),
        )
        .unwrap();
        let parameters = &files[format!("vendor/runtime-sdk/{crate_directory}Cargo.toml").as_str()];
        let section = |text: &str| {
            text.split("[dependencies]\n")
                .nth(1)
                .unwrap()
                .split("\n[")
                .next()
                .unwrap()
                .trim()
                .to_owned()
        };
        let expected: Vec<String> = section(&manifest)
            .lines()
            .map(|line| line.strip_suffix(".workspace = true").unwrap())
            .map(|name| {
                ours.lines()
                    .find(|line| line.starts_with(&format!("{name} = ")))
                    .unwrap()
                    .to_owned()
            })
            // The derive macros are next to the SDK's sources in both places.
            .map(|line| line.replace("path = \"modules/sdk/", "path = \""))
            .collect();
        assert_eq!(section(parameters).lines().collect::<Vec<_>>(), expected);
    }
    let talc = ours
        .lines()
        .find(|line| line.starts_with("talc = "))
        .unwrap()
        .replace(" }", ", optional = true }");
    let parameters = &files["vendor/runtime-sdk/Cargo.toml"];
    let of_guests = "[target.'cfg(target_family = \"wasm\")'.dependencies]\n";
    assert_eq!(parameters.split(of_guests).nth(1).unwrap().trim(), talc);
    assert!(
        parameters.contains("\ndefault = [\"allocator\"]\n")
            && parameters.contains("\nallocator = [\"dep:talc\"]\n")
    );
}

#[test]
fn names_are_filled_in() {
    let files = files_of("nginx_vhost");
    assert!(files["src/lib.rs"].contains("struct NginxVhost {"), "{}", files["src/lib.rs"]);
    assert!(files["src/lib.rs"].contains("#[resource(name = \"nginx_vhost\")]"));
    assert!(files["Cargo.toml"].contains("name = \"nginx_vhost\""));
    let marked: Vec<_> = files
        .iter()
        .filter(|(_, text)| text.contains(NAME_PLACEHOLDER) || text.contains(STRUCT_PLACEHOLDER))
        .collect();
    assert_eq!(marked, []);
}

#[test]
fn update_replaces_only_the_sdk() {
    let directory = tempfile::tempdir().unwrap();
    write(&"greeting".parse().unwrap(), Language::Rust, directory.path()).unwrap();
    let (fresh, at) = (listing(directory.path()), |path| directory.path().join(path));
    for path in ["src/lib.rs", "vendor/runtime-sdk/src/lib.rs", "vendor/runtime-sdk/src/gone.rs"] {
        std::fs::write(at(path), "old").unwrap();
    }
    update_sdk(directory.path()).unwrap();
    let is_old = |path| std::fs::read_to_string(at(path)).unwrap() == "old";
    assert_eq!(["src/lib.rs", "vendor/runtime-sdk/src/lib.rs"].map(is_old), [true, false]);
    assert_eq!(listing(directory.path()), fresh);
}

#[test]
fn write_refuses_non_empty_directory() {
    let directory = tempfile::tempdir().unwrap();
    let name: TypeName = "greeting".parse().unwrap();
    let target = directory.path().join("a/b");
    let count = write(&name, Language::Rust, &target).unwrap();
    assert_eq!(listing(&target).len(), count);
    let error = write(&name, Language::Rust, &target).unwrap_err();
    assert_eq!(error.exit(), Exit::Usage);
    let file = directory.path().join("file");
    std::fs::write(&file, "mine").unwrap();
    assert!(matches!(write(&name, Language::Rust, &file), Err(CommandError::Usage { .. })));
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "mine");
}
