//! Reads the functions of the contract from `wit/`, so that the tests notice new functions without
//! attacks.

use std::collections::BTreeMap;
use std::path::Path;

use wit_parser::{Function, FunctionKind, PackageId, Resolve, Type, TypeDefKind, WorldItem};

/// Properties of a function that determine its required attacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SignatureShape {
    /// True if it takes text or bytes from the guest.
    pub takes_text: bool,
    /// True if it takes bytes from the guest.
    pub takes_bytes: bool,
    /// True if it is called on a handle.
    pub is_method: bool,
    /// True if it returns text or bytes.
    pub gives_text: bool,
    /// True if it returns JSON.
    pub gives_json: bool,
}

fn directory(name: &str) -> std::path::PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../wit").join(name)
}

/// Returns the host functions, by name as `INTERFACE#FUNCTION`, and the WIT that has their types.
pub fn host_functions() -> (Resolve, BTreeMap<String, Function>) {
    let (mut resolve, mut functions) = (Resolve::default(), BTreeMap::new());
    for name in ["deps/host", "deps/unstable"] {
        let (package, _) = resolve.push_dir(directory(name)).unwrap();
        for (interface, id) in &resolve.packages[package].interfaces {
            let own = resolve.interfaces[*id].functions.values();
            functions.extend(
                own.map(|function| (format!("{interface}#{}", function.name), function.clone())),
            );
        }
    }
    (resolve, functions)
}

/// Returns the shapes of the [`host_functions`].
pub fn imports() -> BTreeMap<String, SignatureShape> {
    let (resolve, functions) = host_functions();
    functions.into_iter().map(|(name, function)| (name, shape(&resolve, &function))).collect()
}

/// Returns true if a module that imports this function is refused, unless it is built in.
pub fn is_for_builtins(function: &str) -> bool {
    ["archives#", "containers#", "user-units#"].iter().any(|start| function.starts_with(start))
}

/// Returns the functions of [`imports`] that a module which is not built in may import.
pub fn foreign_imports() -> BTreeMap<String, SignatureShape> {
    let mut imports = imports();
    imports.retain(|name, _| !is_for_builtins(name));
    imports
}

/// Returns the functions that components of any world export, by name as `INTERFACE#FUNCTION`.
pub fn exports() -> BTreeMap<String, SignatureShape> {
    let mut resolve = Resolve::default();
    let (package, _) = resolve.push_dir(directory("")).unwrap();
    let worlds = resolve.packages[package].worlds.values();
    let interfaces =
        worlds.flat_map(|world| resolve.worlds[*world].exports.values()).map(|item| match item {
            WorldItem::Interface { id, .. } => {
                resolve.interfaces[*id].name.clone().expect("an interface of a file has a name")
            }
            other => panic!("an export that is no interface: {other:?}"),
        });
    interfaces.flat_map(|name| functions(&resolve, package, &name)).collect()
}

/// Returns the functions of `runtime:module` that components of any world import, by name as
/// `INTERFACE#FUNCTION`.
pub fn pure_imports() -> BTreeMap<String, SignatureShape> {
    let mut resolve = Resolve::default();
    let (package, _) = resolve.push_dir(directory("")).unwrap();
    let interfaces = resolve.packages[package].interfaces.keys();
    let (all, exports) =
        (interfaces.flat_map(|name| functions(&resolve, package, name)), exports());
    all.filter(|(name, _)| !exports.contains_key(name)).collect()
}

fn functions(
    resolve: &Resolve,
    package: PackageId,
    interface: &str,
) -> Vec<(String, SignatureShape)> {
    let id = resolve.packages[package].interfaces[interface];
    let functions = resolve.interfaces[id].functions.values();
    functions
        .map(|function| (format!("{interface}#{}", function.name), shape(resolve, function)))
        .collect()
}

fn shape(resolve: &Resolve, function: &Function) -> SignatureShape {
    let is_method = matches!(function.kind, FunctionKind::Method(_));
    // The first parameter of a method is the handle.
    let takes = |kind: TypePredicate| {
        function
            .params
            .iter()
            .skip(usize::from(is_method))
            .any(|param| holds(resolve, param.ty, kind))
    };
    let gives = |kind: TypePredicate| function.result.is_some_and(|ty| holds(resolve, ty, kind));
    SignatureShape {
        takes_text: takes(is_text),
        takes_bytes: takes(is_bytes),
        is_method,
        gives_text: gives(is_text),
        gives_json: gives(is_json),
    }
}

/// Returns true for types of one kind, such as text.
type TypePredicate = fn(&Resolve, Type) -> bool;

fn is_text(resolve: &Resolve, ty: Type) -> bool {
    ty == Type::String || is_bytes(resolve, ty)
}

fn is_bytes(resolve: &Resolve, ty: Type) -> bool {
    matches!(ty, Type::Id(id) if matches!(resolve.types[id].kind, TypeDefKind::List(Type::U8)))
}

fn is_json(resolve: &Resolve, ty: Type) -> bool {
    matches!(ty, Type::Id(id) if resolve.types[id].name.as_deref() == Some("json"))
}

/// Returns true if a value of this type may contain one of this kind.
fn holds(resolve: &Resolve, ty: Type, kind: TypePredicate) -> bool {
    if kind(resolve, ty) {
        return true;
    }
    let Type::Id(id) = ty else { return false };
    // The host reads only its keys, and has one test for them.
    if resolve.types[id].name.as_deref() == Some("more") {
        return false;
    }
    let any = |types: Vec<Type>| types.into_iter().any(|ty| holds(resolve, ty, kind));
    match &resolve.types[id].kind {
        TypeDefKind::Type(ty) | TypeDefKind::Option(ty) | TypeDefKind::List(ty) => {
            holds(resolve, *ty, kind)
        }
        TypeDefKind::Record(record) => any(record.fields.iter().map(|field| field.ty).collect()),
        TypeDefKind::Tuple(tuple) => any(tuple.types.clone()),
        TypeDefKind::Variant(variant) => {
            any(variant.cases.iter().filter_map(|case| case.ty).collect())
        }
        // The error case does not count as a result.
        TypeDefKind::Result(result) => result.ok.is_some_and(|ty| holds(resolve, ty, kind)),
        TypeDefKind::Handle(_)
        | TypeDefKind::Resource
        | TypeDefKind::Flags(_)
        | TypeDefKind::Enum(_) => false,
        other => panic!("{other:?} is new in the WIT: define what it may contain"),
    }
}
