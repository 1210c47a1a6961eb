//! Generates both sides of the workers' protocol from `wit/`, so that no function can be missed.
//!
//! The output is included by `src/worker/protocol.rs`, which has the macros and types that it uses.

use std::collections::BTreeSet;
use std::path::PathBuf;

use heck::{ToShoutySnakeCase as _, ToSnakeCase as _, ToUpperCamelCase as _};
use wit_parser::{
    Function, Handle, InterfaceId, Resolve, Type, TypeDefKind, TypeId, TypeOwner, WorldItem,
};

const WIT_DIRECTORY: &str = "../../../wit";

/// Worlds that together have all imports and exports.
const WORLDS: [&str; 3] = ["full-resource-type", "provider", "imports"];

/// The only interface whose host functions are async.
const ASYNC_INTERFACE: &str = "runtime:host/providers";

#[expect(clippy::disallowed_methods, reason = "a build script writes its output")]
fn main() {
    println!("cargo::rerun-if-changed={WIT_DIRECTORY}");
    let mut resolve = Resolve::default();
    resolve.push_dir(WIT_DIRECTORY).expect("the contract is valid");

    let mut generator = Generator::new(&resolve);
    let code = [generator.exports(), generator.imports(), generator.wire_types()].concat();

    let directory = PathBuf::from(std::env::var_os("OUT_DIR").expect("cargo sets it"));
    std::fs::write(directory.join("protocol.rs"), code).expect("the output can be written");
}

struct Generator<'r> {
    resolve: &'r Resolve,
    imported: BTreeSet<InterfaceId>,
    exported: BTreeSet<InterfaceId>,
    /// Named types that occur in the code so far.
    used_types: BTreeSet<TypeId>,
}

impl<'r> Generator<'r> {
    fn new(resolve: &'r Resolve) -> Self {
        let worlds = || {
            let all = resolve.worlds.iter().map(|(_, world)| world);
            all.filter(|world| WORLDS.contains(&world.name.as_str()))
        };
        let imported = worlds().flat_map(|world| world.imports.values()).filter_map(interface_of);
        let exported = worlds().flat_map(|world| world.exports.values()).filter_map(interface_of);
        Self {
            resolve,
            imported: imported.collect(),
            exported: exported.collect(),
            used_types: BTreeSet::new(),
        }
    }

    /// Returns one line of `exports!` for each exported function.
    fn exports(&mut self) -> String {
        let mut code = String::from("exports! {\n");
        let mut number = 0;
        for id in self.exported.clone() {
            let interface = &self.resolve.interfaces[id];
            code += &format!("{} {:?} {{\n", self.module_name(id), self.full_name(id));
            for function in interface.functions.values() {
                let constant = function.item_name().to_shouty_snake_case();
                let parameters = self.parameters(function);
                let result = self.optional_type(function.result.as_ref());
                code +=
                    &format!("{number} {constant} {:?} {parameters} => {result};\n", function.name);
                number += 1;
            }
            code += "}\n";
        }
        code + "}\n"
    }

    /// Returns one line of `imports!` for each imported function, and for each destructor.
    fn imports(&mut self) -> String {
        let mut forwarders = String::new();
        let mut definition_calls = String::new();
        let mut lifecycle_calls = String::new();
        let mut number = 0;

        for id in self.imported.clone() {
            let name = self.full_name(id);
            forwarders += &format!("{name:?} {{\n");
            for (forwarder, call) in self.functions_of(id) {
                forwarders += &format!("{number} {forwarder};\n");
                let call = format!("{number} {call};\n");
                if name.starts_with("runtime:module/") || name.starts_with("runtime:host/log@") {
                    definition_calls += &call;
                }
                if !name.starts_with("runtime:module/") {
                    lifecycle_calls += &call;
                }
                number += 1;
            }
            forwarders += "}\n";
        }

        format!(
            "imports! {{\n{forwarders}}}\n\
             dispatcher! {{ serve_definition(crate::definition::DefinitionState)\n{definition_calls}}}\n\
             #[cfg(target_os = \"linux\")]\n\
             dispatcher! {{ serve_lifecycle(host_functions::HostContext)\n{lifecycle_calls}}}\n"
        )
    }

    /// Returns how the worker forwards each function of an interface, and how the host calls it.
    fn functions_of(&mut self, id: InterfaceId) -> Vec<(String, String)> {
        let interface = &self.resolve.interfaces[id];
        let module = self.module_path(id);
        let is_async = self.full_name(id).starts_with(ASYNC_INTERFACE);
        let mut functions = Vec::new();

        for function in interface.functions.values() {
            let parameters = self.parameters(function);
            let result = function.result.map(|ty| format!("{},", self.rust_type(&ty)));
            let results = result.unwrap_or_default();
            let forwarder = format!("forward::<{parameters}, ({results})>, {:?}", function.name);

            let resource =
                function.kind.resource().map(|id| self.type_name(id)).unwrap_or_default();
            let method = identifier(function.item_name());
            let arguments: String =
                (0..function.params.len()).map(|at| format!("a{at} ")).collect();
            let suffix = if is_async { ".await" } else { "" };
            let call = format!("{module}::Host{resource}::{method} [{arguments}] [{suffix}]");
            functions.push((forwarder, call));
        }

        for (name, &ty) in &interface.types {
            if self.resolve.types[ty].kind == TypeDefKind::Resource {
                let resource = self.type_name(ty);
                let forwarder = format!("forward_drop::<{module}::{resource}>, {name:?}");
                functions.push((forwarder, format!("{module}::Host{resource}::drop [a0] []")));
            }
        }
        functions
    }

    /// Returns the implementations of `Wire` for all named types that the functions use.
    fn wire_types(&mut self) -> String {
        let mut code = String::new();
        let mut written = BTreeSet::new();
        // The members of a type add to the used types.
        while let Some(&id) = self.used_types.difference(&written).next() {
            written.insert(id);
            code += &self.wire_type(id);
        }
        code
    }

    fn wire_type(&mut self, id: TypeId) -> String {
        let path = self.type_path(id);
        let case = |number: usize, name: &str, has_value: bool| {
            let value = if has_value { "(value)" } else { "" };
            format!("{number} {}{value}, ", name.to_upper_camel_case())
        };

        let mut members = String::new();
        let kind = match &self.resolve.types[id].kind {
            TypeDefKind::Record(record) => {
                for field in &record.fields {
                    self.rust_type(&field.ty);
                    members += &format!("{}, ", identifier(&field.name));
                }
                "record"
            }
            TypeDefKind::Variant(variant) => {
                for (number, own) in variant.cases.iter().enumerate() {
                    self.optional_type(own.ty.as_ref());
                    members += &case(number, &own.name, own.ty.is_some());
                }
                "variant"
            }
            TypeDefKind::Enum(cases) => {
                let cases = cases.cases.iter().enumerate();
                members.extend(cases.map(|(number, own)| case(number, &own.name, false)));
                "variant"
            }
            TypeDefKind::Flags(flags) => {
                let names = flags.flags.iter().map(|flag| flag.name.to_shouty_snake_case());
                members.extend(names.map(|name| name + ", "));
                "flags"
            }
            other => panic!("`{}` has no name", other.as_str()),
        };
        format!("wire_{kind}!({path} {{ {members}}});\n")
    }

    /// Returns the types of a function's parameters, as a tuple.
    fn parameters(&mut self, function: &Function) -> String {
        self.tuple(function.params.iter().map(|parameter| &parameter.ty))
    }

    fn tuple<'t>(&mut self, types: impl Iterator<Item = &'t Type>) -> String {
        let types: String = types.map(|ty| self.rust_type(ty) + ", ").collect();
        format!("({types})")
    }

    fn optional_type(&mut self, ty: Option<&Type>) -> String {
        ty.map_or_else(|| "()".to_owned(), |ty| self.rust_type(ty))
    }

    /// Returns the type that `bindgen!` uses for `ty`.
    fn rust_type(&mut self, ty: &Type) -> String {
        let id = match ty {
            Type::Id(id) => *id,
            Type::String => return "String".to_owned(),
            // WIT's `s32` is Rust's `i32`.
            scalar => return format!("{scalar:?}").replace('S', "i").to_lowercase(),
        };

        match &self.resolve.types[id].kind {
            TypeDefKind::Type(aliased) => self.rust_type(aliased),
            TypeDefKind::List(item) => format!("Vec<{}>", self.rust_type(item)),
            TypeDefKind::Option(value) => format!("Option<{}>", self.rust_type(value)),
            TypeDefKind::Tuple(tuple) => self.tuple(tuple.types.iter()),
            TypeDefKind::Result(result) => {
                let value = self.optional_type(result.ok.as_ref());
                format!("Result<{value}, {}>", self.optional_type(result.err.as_ref()))
            }
            TypeDefKind::Handle(Handle::Own(resource) | Handle::Borrow(resource)) => {
                self.rust_type(&Type::Id(*resource))
            }
            TypeDefKind::Resource if self.exported.contains(&self.owner(id)) => {
                "ResourceAny".to_owned()
            }
            TypeDefKind::Resource => format!("Resource<{}>", self.type_path(id)),
            _ => {
                self.used_types.insert(id);
                self.type_path(id)
            }
        }
    }

    fn type_name(&self, id: TypeId) -> String {
        self.resolve.types[id].name.as_ref().expect("the type has a name").to_upper_camel_case()
    }

    fn type_path(&self, id: TypeId) -> String {
        format!("{}::{}", self.module_path(self.owner(id)), self.type_name(id))
    }

    fn owner(&self, id: TypeId) -> InterfaceId {
        match self.resolve.types[id].owner {
            TypeOwner::Interface(interface) => interface,
            _ => panic!("each named type belongs to an interface"),
        }
    }

    /// Returns a name such as `runtime:host/files@1.1.0`.
    fn full_name(&self, id: InterfaceId) -> String {
        self.resolve.id_of(id).expect("the interface has a name")
    }

    fn module_name(&self, id: InterfaceId) -> String {
        identifier(self.resolve.interfaces[id].name.as_ref().expect("the interface has a name"))
    }

    /// Returns the module in which `bindgen!` has put an interface.
    fn module_path(&self, id: InterfaceId) -> String {
        let package = self.resolve.interfaces[id].package.expect("the interface has a package");
        let package = &self.resolve.packages[package].name.name;
        let bindings = match package.as_str() {
            "module" if self.exported.contains(&id) => "crate::bindings::exports",
            "module" => "crate::bindings",
            _ => "host_functions::bindings",
        };
        format!("{bindings}::runtime::{package}::{}", self.module_name(id))
    }
}

fn interface_of(item: &WorldItem) -> Option<InterfaceId> {
    match item {
        WorldItem::Interface { id, .. } => Some(*id),
        WorldItem::Function(_) | WorldItem::Type { .. } => None,
    }
}

/// Returns the name that `bindgen!` gives to a field or function.
fn identifier(name: &str) -> String {
    const KEYWORDS: [&str; 8] = ["as", "in", "match", "move", "ref", "static", "type", "use"];
    if KEYWORDS.contains(&name) { format!("{name}_") } else { name.to_snake_case() }
}
