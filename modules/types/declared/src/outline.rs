//! The declared type, as the host has parsed it. A number stands for an expression.

use std::sync::OnceLock;

use runtime_sdk::simple::{Error, Need, Result, Scheme, Value};
use runtime_sdk::{Attribute, Type};
use serde::Deserialize;

use crate::step::SECRET_MARK;

// This interface is no part of the contract: only this component gets it.
wit_bindgen::generate!({
    inline: "
        package runtime:declared;

        world interpreter {
            import source: interface {
                outline: func() -> string;
                evaluate: func(expression: u32, variables: string) -> result<string, string>;
            }
        }
    ",
});

/// Name and kind of the attribute with the server.
pub const SERVER: &str = "server";

#[derive(Deserialize)]
pub struct Outline {
    pub name: String,
    pub summary: String,
    pub holds_data: bool,
    pub attributes: Vec<DeclaredAttribute>,
    pub steps: Vec<DeclaredStep>,
}

#[derive(Default, Deserialize)]
pub struct DeclaredAttribute {
    pub name: String,
    doc: String,
    kind: Value,
    pub is_set: bool,
    pub identity: bool,
    pub is_required: bool,
    pub default: Option<Value>,
    /// Form in which a sensitive attribute is used.
    pub form: Option<String>,
    /// Conditions, each with its message.
    pub validations: Vec<(u32, String)>,
}

#[derive(Deserialize)]
pub struct DeclaredStep {
    pub verb: String,
    pub condition: Option<u32>,
    pub found: Option<u32>,
    /// Exit codes or statuses of `get` that are answers.
    pub accept: Option<Vec<u16>>,
    /// Sensitive attributes that the step reads.
    pub secrets: Vec<String>,
    pub program: Option<ProgramStep>,
    pub request: Option<RequestStep>,
}

/// Name, pattern and value of a variable or header.
pub type NamedText = (String, String, u32);

#[derive(Deserialize)]
pub struct ProgramStep {
    /// Path of the program, and the patterns of its arguments.
    pub line: Vec<String>,
    /// Lists that make up the line.
    pub lists: Vec<u32>,
    pub environment: Vec<NamedText>,
    pub stdin: Option<u32>,
    pub user: Option<String>,
    pub connect: Option<String>,
    pub unreachable: Option<String>,
    pub reads: Vec<String>,
    pub writes: Vec<WrittenDirectory>,
    pub others_may_write: bool,
    pub unconfined: bool,
}

#[derive(Deserialize)]
pub struct WrittenDirectory {
    pub directory: String,
    /// Attribute that names a directory beneath `directory`. The program then writes only that one.
    pub attribute: Option<String>,
}

#[derive(Deserialize)]
pub struct RequestStep {
    pub pattern: String,
    pub method: String,
    /// `None` if the manifest names the server.
    pub origin: Option<String>,
    /// Start of the URL, before the path. Empty without `origin`.
    pub base: String,
    pub path: u32,
    pub headers: Vec<NamedText>,
    /// Names of the headers with a secret.
    pub secret_headers: Vec<String>,
    pub body: Option<u32>,
    pub user: Option<u32>,
    pub password: Option<u32>,
}

pub fn outline() -> &'static Outline {
    static OUTLINE: OnceLock<Outline> = OnceLock::new();
    OUTLINE.get_or_init(|| {
        let mut outline: Outline =
            serde_json::from_str(&source::outline()).expect("the host has written it");
        if outline.has_server() {
            outline.attributes.push(DeclaredAttribute::server());
        }
        outline
    })
}

/// Returns the value of an expression. `variables` is an object with the names that it reads.
///
/// # Errors
/// Also if the value has the mark of a secret from an answer, which would let a server choose where a secret goes.
pub fn evaluate(expression: u32, variables: &Value) -> Result<Value> {
    let has_mark = |value: &Value| value.to_string().contains(SECRET_MARK);
    let value = evaluate_unchecked(expression, variables)?;
    if !has_mark(&value) {
        return Ok(value);
    }

    // An answer can hide a mark in any encoding. Only such a mark remains once the real ones are gone.
    let mut unmarked = variables.clone();
    for name in ["self", "found"] {
        let text = variables[name].to_string().replace(SECRET_MARK, "_");
        unmarked[name] = serde_json::from_str(&text).unwrap_or_default();
    }
    if has_mark(&evaluate_unchecked(expression, &unmarked)?) {
        return Err(Error::new("the answer has the reserved character U+E000"));
    }
    Ok(value)
}

fn evaluate_unchecked(expression: u32, variables: &Value) -> Result<Value> {
    let text = source::evaluate(expression, &variables.to_string()).map_err(Error::new)?;
    serde_json::from_str(&text).map_err(|_| Error::new("a value is nested too deeply"))
}

impl Outline {
    /// Returns true if the manifest names the server of the requests.
    pub fn has_server(&self) -> bool {
        self.steps.iter().filter_map(|step| step.request.as_ref()).any(|it| it.origin.is_none())
    }

    pub fn attribute(&self, name: &str) -> Option<&DeclaredAttribute> {
        self.attributes.iter().find(|attribute| attribute.name == name)
    }

    pub fn steps(&self, verb: &str) -> impl Iterator<Item = &DeclaredStep> {
        self.steps.iter().filter(move |step| step.verb == verb)
    }
}

fn type_of(kind: &Value) -> Type {
    match (kind.as_str(), kind.get("list"), kind.get("map")) {
        (Some("string"), ..) => Type::String,
        (Some(SERVER), ..) => Type::Origin,
        (Some("number"), ..) => Type::Number,
        (Some("boolean"), ..) => Type::Boolean,
        (_, Some(item), _) => Type::List(Box::new(type_of(item))),
        (.., Some(item)) => Type::Map(Box::new(type_of(item))),
        _ => Type::Any,
    }
}

impl DeclaredAttribute {
    fn server() -> Self {
        Self {
            name: SERVER.to_owned(),
            doc: "URL of the server, without a path.".to_owned(),
            kind: SERVER.into(),
            identity: true,
            is_required: true,
            ..Self::default()
        }
    }

    pub fn descriptor(&self) -> Attribute {
        let attribute = Attribute::new(&self.name, type_of(&self.kind)).doc(&self.doc);
        let attribute = if self.is_required && !self.is_only_for_presence() {
            attribute.required()
        } else {
            attribute.nullable()
        };
        match (self.default.iter().cloned().fold(attribute, Attribute::default_value), &self.form) {
            (attribute, Some(form)) if form == "header" && outline().has_server() => {
                attribute.sensitive().configuration()
            }
            (attribute, Some(_)) => attribute.sensitive(),
            (attribute, None) if self.identity => attribute.identity().exported(),
            (attribute, None) => attribute,
        }
    }

    pub fn scheme(&self) -> Option<Scheme> {
        Scheme::ALL.into_iter().find(|scheme| Some(scheme.as_str()) == self.form.as_deref())
    }

    /// Returns true for a secret that a deletion does not need, such as the password of the account itself.
    pub fn is_only_for_presence(&self) -> bool {
        let mut steps = outline().steps("get").take(1).chain(outline().steps("delete"));
        self.form.is_some() && !steps.any(|step| step.secrets.contains(&self.name))
    }

    /// Returns the requests for the form of a sensitive attribute.
    pub fn needs(&'static self) -> Vec<Need> {
        let steps = outline().steps.iter().filter(|step| step.secrets.contains(&self.name));
        let requests = steps.filter_map(|step| step.request.as_ref());
        let headers = requests.flat_map(|request| {
            let origin = request.origin.as_deref().unwrap_or("*");
            request.secret_headers.iter().map(|name| Need::header(origin, name))
        });
        let needs: Vec<Need> = match (self.form.as_deref(), self.scheme()) {
            (None, _) => Vec::new(),
            (_, Some(scheme)) => vec![Need::hash(scheme)],
            (Some("header"), _) => headers.collect(),
            _ => vec![Need::PLAIN_SECRET],
        };
        needs.into_iter().map(|need| need.of(&self.name)).collect()
    }
}
