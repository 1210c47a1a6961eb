//! Published versions of the contract. Each directory has the WIT of one, modules that were built for
//! it, and the reports that they gave. Nothing in it is ever changed or built again. So none of these
//! modules imports `runtime:unstable`: `hostile.wasm` was built without those calls.
#![allow(clippy::disallowed_methods, reason = "tests read and copy the stored files")]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use runtime_model::digest::ComponentDigest;
use testkit::guests;
use wit_parser::{Function, Handle, Resolve, Type, TypeDefKind, World, WorldItem};

fn versions() -> Vec<PathBuf> {
    let entries =
        fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/contract")).unwrap();
    let versions: Vec<_> =
        entries.map(|entry| entry.unwrap().path()).filter(|path| path.is_dir()).collect();
    assert!(!versions.is_empty());
    versions
}

/// Spells a type out, with all that a component sees of it.
fn shape(resolve: &Resolve, ty: &Type) -> String {
    let Type::Id(id) = ty else { return format!("{ty:?}") };
    let of = |ty: &Type| shape(resolve, ty);
    match &resolve.types[*id].kind {
        TypeDefKind::Type(ty) => of(ty),
        TypeDefKind::Record(it) => {
            format!(
                "record{:?}",
                Vec::from_iter(it.fields.iter().map(|field| (&field.name, of(&field.ty))))
            )
        }
        TypeDefKind::Variant(it) => format!(
            "variant{:?}",
            Vec::from_iter(it.cases.iter().map(|case| (&case.name, case.ty.as_ref().map(of))))
        ),
        TypeDefKind::Enum(it) => {
            format!("enum{:?}", Vec::from_iter(it.cases.iter().map(|case| &case.name)))
        }
        TypeDefKind::Flags(it) => {
            format!("flags{:?}", Vec::from_iter(it.flags.iter().map(|flag| &flag.name)))
        }
        TypeDefKind::Tuple(it) => format!("tuple{:?}", Vec::from_iter(it.types.iter().map(of))),
        TypeDefKind::Option(ty) => format!("option<{}>", of(ty)),
        TypeDefKind::List(ty) => format!("list<{}>", of(ty)),
        TypeDefKind::Result(it) => {
            format!("result{:?}", [it.ok, it.err].map(|ty| ty.as_ref().map(of)))
        }
        TypeDefKind::Handle(Handle::Own(id)) => format!("own<{}>", of(&Type::Id(*id))),
        TypeDefKind::Handle(Handle::Borrow(id)) => format!("borrow<{}>", of(&Type::Id(*id))),
        TypeDefKind::Resource => format!("resource {:?}", resolve.types[*id].name),
        other => panic!("the contract does not use {other:?}"),
    }
    .replace(['\\', '"'], "")
}

/// Returns a line for each thing that a module can rely on. What a module exports is one line for
/// each interface and world, since an addition there would break it.
fn promises(wit: &Path) -> BTreeSet<String> {
    let (mut resolve, mut lines) = (Resolve::default(), BTreeSet::new());
    resolve.push_dir(wit).unwrap();
    let signature = |function: &Function| {
        let parameters = Vec::from_iter(
            function.params.iter().map(|param| (&param.name, shape(&resolve, &param.ty))),
        );
        format!(
            "{}{parameters:?} -> {:?}",
            function.name,
            function.result.map(|ty| shape(&resolve, &ty))
        )
    };
    let is_promised = |world: &&World| {
        world.package.is_some_and(|id| resolve.packages[id].name.name != "unstable")
    };
    for world in resolve.worlds.iter().map(|(_, world)| world).filter(is_promised) {
        let mut exported = Vec::new();
        for (item, is_export) in world
            .imports
            .values()
            .map(|import| (import, false))
            .chain(world.exports.values().map(|export| (export, true)))
        {
            let WorldItem::Interface { id, .. } = item else { continue };
            let interface = &resolve.interfaces[*id];
            let (name, functions) =
                (interface.name.clone().unwrap(), interface.functions.values().map(signature));
            lines.extend(
                interface
                    .types
                    .iter()
                    .map(|(ty, id)| format!("{name}.{ty} = {}", shape(&resolve, &Type::Id(*id)))),
            );
            if is_export {
                lines.insert(format!("export {name}: {:?}", Vec::from_iter(functions)));
                exported.push(name);
            } else {
                lines.extend(
                    functions.map(|function| format!("{} imports {name}.{function}", world.name)),
                );
            }
        }
        lines.extend(
            (world.name != "full-resource-type")
                .then(|| format!("{} exports {exported:?}", world.name)),
        );
    }
    lines
}

#[test]
fn contract_only_grows() {
    let current = promises(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../wit"));
    for version in versions() {
        let broken = Vec::from_iter(promises(&version.join("wit")).difference(&current).cloned());
        assert!(broken.is_empty(), "`wit/` has changed these parts of {version:?}: {broken:#?}");
    }
}

#[test]
fn comparison_allows_only_additions() {
    let (stored, copy) = (versions().remove(0).join("wit"), tempfile::tempdir().unwrap());
    let is_kept = |old: &str, new: &str| {
        let copied =
            std::process::Command::new("cp").arg("-rT").args([&stored, copy.path()]).status();
        assert!(copied.unwrap().success());
        let path = copy.path().join("deps/host/files.wit");
        fs::write(&path, fs::read_to_string(&path).unwrap().replacen(old, new, 1)).unwrap();
        promises(&stored).is_subset(&promises(copy.path()))
    };
    assert!(!is_kept("record attributes {", "record attributes { label: string,"));
    assert!(is_kept("record attributes {", "later: func(); record attributes {"));
}

mod root {
    use super::*;

    #[test]
    #[ignore = "needs root"]
    fn stored_modules_give_their_reports() {
        for version in versions() {
            let (node, mut policy) = (crate::cli::root::programs::compiled(""), String::new());
            for entry in fs::read_dir(version.join("site")).unwrap() {
                let (name, bytes) = entry
                    .map(|entry| {
                        (entry.file_name().into_string().unwrap(), fs::read(entry.path()).unwrap())
                    })
                    .unwrap();
                node.write(&name, &bytes);
                if name != "site.hcl" {
                    let rule = guests::policy_rule(
                        &node.run(&["module", "inspect", &name]).success().stdout,
                    );
                    policy +=
                        &rule.replace("sha256:[digest]", &ComponentDigest::of(&bytes).to_string());
                }
            }
            let stored_policy = version.join("policy.hcl");
            let stored = |path: PathBuf, text: String| {
                if !path.exists() && std::env::var_os("BLESS").is_some() {
                    fs::write(&path, text).unwrap();
                }
                fs::read_to_string(path).unwrap()
            };
            node.write("policy.hcl", stored(stored_policy, policy));
            node.write("root/srv/a/.keep", "");
            node.write("root/srv/marks/.keep", "");
            let mut reports = String::new();
            for command in ["plan", "apply", "apply"] {
                let output =
                    node.run(&[command, "site.hcl", "--policy=policy.hcl", "--json"]).success();
                let records = output
                    .stdout
                    .lines()
                    .map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
                let resources = records
                    .map(|record| record["resource"].clone())
                    .filter(|resource| resource.is_object());
                let lines = resources.map(|resource| {
                    format!(
                        "{command} {} {} {}\n",
                        resource["id"], resource["outcome"], resource["action"]
                    )
                });
                reports.extend(BTreeSet::from_iter(lines));
            }
            assert_eq!(reports, stored(version.join("reports.txt"), reports.clone()));
            assert_eq!(node.read("root/srv/marks/one"), "words\n");
        }
    }
}
