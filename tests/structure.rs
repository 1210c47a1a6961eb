//! Checks the structure of the source tree: which modules import which.
#![expect(clippy::disallowed_methods, reason = "the test reads the source tree")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use petgraph::algo::tarjan_scc;
use petgraph::graph::{DiGraph, NodeIndex};
use syn::visit::{self, Visit};

/// Maximum number of files in one import cycle.
const MAX_CIRCLE: usize = 10;

/// Directories whose code runs both on the controller and on the node.
const SHARED: [&str; 5] = ["bundle", "declaration", "engine", "language", "model"];

/// Path of a module, such as `["node", "state"]`.
type Module = Vec<String>;

/// Returns the modules of one crate, each with the modules that it imports. Omits tests.
fn imports(source: &Path) -> BTreeMap<Module, BTreeSet<Module>> {
    let files: BTreeMap<Module, PathBuf> = files(source).into_iter().map(|path| (module(source, &path), path)).collect();
    let imported = |(module, path): (&Module, &PathBuf)| {
        let mut names = Names { module, found: Vec::new() };
        names.visit_file(&syn::parse_file(&fs::read_to_string(path).unwrap()).unwrap());
        let own = |name: Module| (1..=name.len()).rev().map(|end| name[..end].to_vec()).find(|name| files.contains_key(name));
        (module.clone(), names.found.into_iter().filter_map(own).filter(|other| other != module).collect())
    };
    files.iter().map(imported).collect()
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let is_test = |path: &Path| {
        let name = path.file_stem().unwrap().to_str().unwrap();
        name == "tests" || name == "testing" || name.ends_with("_tests")
    };
    let entries = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).filter(|path| !is_test(path));
    let sources = entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] });
    sources.filter(|path| path.extension().is_some_and(|extension| extension == "rs")).collect()
}

fn module(source: &Path, path: &Path) -> Module {
    let path = path.strip_prefix(source).unwrap().with_extension("");
    let names = path.iter().map(|name| name.to_str().unwrap().to_owned());
    names.filter(|name| !["mod", "lib", "main"].contains(&name.as_str())).collect()
}

/// Collects the names that a module uses.
struct Names<'m> {
    module: &'m Module,
    found: Vec<Module>,
}

impl Names<'_> {
    fn tree(&mut self, tree: &syn::UseTree, mut path: Module) {
        match tree {
            syn::UseTree::Path(part) => {
                path.push(part.ident.to_string());
                self.tree(&part.tree, path);
            }
            syn::UseTree::Group(group) => group.items.iter().for_each(|item| self.tree(item, path.clone())),
            syn::UseTree::Name(syn::UseName { ident }) | syn::UseTree::Rename(syn::UseRename { ident, .. }) => {
                path.push(ident.to_string());
                self.add(&path);
            }
            syn::UseTree::Glob(_) => self.add(&path),
        }
    }

    fn add(&mut self, path: &[String]) {
        let up = path.iter().take_while(|name| *name == "super").count();
        let (start, rest) = match path[0].as_str() {
            "crate" => (Vec::new(), &path[1..]),
            "self" => (self.module.clone(), &path[1..]),
            "super" => (self.module[..self.module.len().saturating_sub(up)].to_vec(), &path[up..]),
            // A child of this module, or another crate.
            _ => (self.module.clone(), path),
        };
        self.found.push([start, rest.to_vec()].concat());
    }
}

impl<'ast> Visit<'ast> for Names<'_> {
    fn visit_item_mod(&mut self, item: &'ast syn::ItemMod) {
        if !item.attrs.iter().any(|attribute| attribute.path().is_ident("cfg")) {
            visit::visit_item_mod(self, item);
        }
    }

    fn visit_item_use(&mut self, item: &'ast syn::ItemUse) {
        self.tree(&item.tree, Vec::new());
    }

    fn visit_path(&mut self, path: &'ast syn::Path) {
        let names: Module = path.segments.iter().map(|segment| segment.ident.to_string()).collect();
        if names.len() > 1 {
            self.add(&names);
        }
        visit::visit_path(self, path);
    }

    fn visit_visibility(&mut self, _: &'ast syn::Visibility) {}
}

fn source(of: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(of).join("src")
}

#[test]
fn import_cycles_are_small() {
    for name in ["runtime", "host-functions", "modules/sdk", "xtask"] {
        let imports = imports(&source(name));
        let modules: Vec<&Module> = imports.keys().collect();
        let index = |module: &Module| u32::try_from(modules.binary_search(&module).unwrap()).unwrap();
        let edges = imports.iter().flat_map(|(module, others)| others.iter().map(|other| (index(module), index(other))));
        let circles = tarjan_scc(&DiGraph::<(), ()>::from_edges(edges));
        let names = |files: &Vec<NodeIndex>| files.iter().map(|file| modules[file.index()].join("::")).collect::<Vec<_>>();
        let large: Vec<_> = circles.iter().filter(|files| files.len() > MAX_CIRCLE).map(names).collect();
        assert!(large.is_empty(), "files of {name} import each other: {large:#?}");
    }
}

#[test]
fn controller_and_node_are_independent() {
    let imports = imports(&source("runtime"));
    let importing = |directory: &str, others: &[&str]| {
        let of = imports.iter().filter(|(module, _)| module.first().is_some_and(|first| first == directory));
        let pairs = of.flat_map(|(module, imported)| imported.iter().map(move |other| (module, other)));
        let wrong = pairs.filter(|(_, other)| others.contains(&other[0].as_str()));
        wrong.map(|(module, other)| format!("{} -> {}", module.join("::"), other.join("::"))).collect::<Vec<_>>()
    };
    assert_eq!(importing("controller", &["node", "pipeline", "cli"]), [""; 0]);
    assert_eq!(importing("node", &["controller", "pipeline", "cli"]), [""; 0]);
    for shared in SHARED {
        assert_eq!(importing(shared, &["controller", "node", "pipeline", "cli"]), [""; 0]);
    }
    assert!(!importing("pipeline", &["node"]).is_empty(), "the search finds imports");
}
