//! Converts the description of the module to fields, needs and rules.

use std::sync::LazyLock;

use runtime_sdk::simple::{AttributeType as _, Need, Origin, Rules, Secret, Tool, Value, require};
use runtime_sdk::{Attribute, DefinitionResult, Parameters, Type};

use crate::module::{self, DescribedNeed, Description, Kind, Options, Program};

pub const SERVER: &str = "server";
pub const TOKEN: &str = "token";
pub const USER: &str = "user";
pub const PASSWORD: &str = "password";

/// An attribute or output of the module, or a setting that one of its needs adds.
pub struct Field {
    pub descriptor: Attribute,
    pub kind: Kind,
    pub options: Options,
}

pub fn description() -> &'static Description {
    static DESCRIPTION: LazyLock<Description> = LazyLock::new(module::describe);
    &DESCRIPTION
}

pub fn fields() -> &'static [Field] {
    static FIELDS: LazyLock<Vec<Field>> = LazyLock::new(|| {
        let described = description().attributes.iter();
        let mut fields: Vec<_> =
            described.map(|it| Field::new(&it.name, it.kind, it.options, &it.doc)).collect();
        assert!(
            fields.iter().any(Field::names_object),
            "the description needs an attribute with the option `identity`"
        );

        assert!(
            fields.iter().filter(|field| field.is_stable_id()).count() <= 1,
            "the description has two attributes with the option `stable-id`; join them into one text"
        );

        assert!(
            !fields.iter().any(|field| field.is_stable_id() && field.names_object()),
            "an attribute with the option `stable-id` is an output, so it cannot have `identity`"
        );

        for setting in settings() {
            let name = setting.name();
            assert!(
                fields.iter().all(|field| field.name() != name),
                "a need adds `{name}` to the block `configuration`, so the attribute `{name}` needs another name"
            );
            fields.push(setting);
        }
        fields
    });
    &FIELDS
}

/// Returns the attributes of the block `configuration` that follow from the needs.
fn settings() -> Vec<Field> {
    let setting =
        |name, kind, doc| Field::new(name, kind, Options::CONFIGURATION | Options::REQUIRED, doc);

    let mut settings = Vec::new();
    let needs = &description().needs;
    if needs.iter().any(|need| matches!(need, DescribedNeed::Fetch(_) | DescribedNeed::Send(_))) {
        let doc = "URL of the server, without a path.";
        let descriptor = Attribute::of::<Origin>(SERVER).required().doc(doc);
        settings.push(Field { descriptor, ..setting(SERVER, Kind::Text, doc) });
    }

    for need in needs {
        match need {
            DescribedNeed::Token(_) => {
                settings.push(setting(TOKEN, Kind::Secret, "Token for the server."));
            }
            DescribedNeed::Password => settings.extend([
                setting(USER, Kind::Text, "Name with which to log in to the server."),
                setting(PASSWORD, Kind::Secret, "Password of that user."),
            ]),
            _ => {}
        }
    }
    settings
}

impl Field {
    fn new(name: &str, kind: Kind, options: Options, doc: &str) -> Self {
        let mut descriptor = match kind {
            _ if options.contains(Options::STABLE_ID) => Attribute::string(name),
            Kind::Text => Attribute::string(name),
            Kind::Integer => Attribute::integer(name),
            Kind::Boolean => Attribute::boolean(name),
            Kind::TextList | Kind::TextSet => Attribute::of::<Vec<String>>(name),
            Kind::Any => Attribute::new(name, Type::Any),
            Kind::Secret => Attribute::of::<Secret>(name),
        };

        if options.intersects(Options::OUTPUT | Options::STABLE_ID) {
            descriptor = descriptor.output();
        } else if options.intersects(Options::IDENTITY | Options::REQUIRED) {
            descriptor = descriptor.required();
        } else {
            descriptor = descriptor.nullable();
        }
        if options.contains(Options::IDENTITY) {
            descriptor = descriptor.identity().exported();
        }
        if options.contains(Options::CONFIGURATION) {
            descriptor = descriptor.configuration();
        }
        Self { descriptor: descriptor.doc(doc), kind, options }
    }

    pub fn named(name: &str) -> Option<&'static Self> {
        fields().iter().find(|field| field.name() == name)
    }

    pub fn name(&self) -> &str {
        self.descriptor.name()
    }

    pub fn is_stable_id(&self) -> bool {
        self.options.contains(Options::STABLE_ID)
    }

    fn names_object(&self) -> bool {
        self.options.contains(Options::IDENTITY) && !self.options.contains(Options::CONFIGURATION)
    }

    /// Returns true for a value of its kind that has no secret.
    pub fn accepts(&self, value: &Value) -> bool {
        self.descriptor.kind().accepts(value) && !crate::has_secret(value)
    }

    /// Returns its value in a declaration, or null.
    pub fn read(&self, parameters: &Parameters<'_>) -> DefinitionResult<Value> {
        let name = self.name();
        let value = parameters.value(name)?.unwrap_or_default();
        if value.is_null() {
            require(!self.descriptor.is_required(), name, "is missing")?;
        } else if *self.descriptor.kind() == Type::Origin {
            return Ok(Origin::from_value(name, value)?.as_str().into());
        } else if self.kind == Kind::Secret {
            Secret::from_value(name, value.clone())?;
        } else {
            require(!crate::has_secret(&value), name, "cannot be sensitive")?;
            require(self.accepts(&value), name, "has the wrong type")?;
        }
        Ok(value)
    }

    pub fn add_rules(&'static self, mut rules: Rules) -> Rules {
        let name = self.name();
        let has = |option| self.options.contains(option);
        let must_replace = move |before: &Value, after: &Value| {
            self.options.contains(Options::REPLACES) || module::must_replace(name, before, after)
        };

        if self.is_stable_id() {
            rules = rules.stable_id(name);
        }
        if has(Options::HAS_EQUALITY) {
            rules = rules.equal(name, move |left, right| module::equal(name, left, right));
        }

        if !has(Options::REPLACES) && !has(Options::MAY_REPLACE) {
            rules
        } else if has(Options::OUTPUT) {
            rules.replace_on_drift(name, must_replace)
        } else if has(Options::CONFIGURATION) && has(Options::REPLACES) {
            // The host asks no rule about a setting, so it refuses `may-replace` there.
            rules.replace_on_configuration(name)
        } else if has(Options::REPLACES) {
            rules.replace(name)
        } else {
            rules.replace_when(name, must_replace)
        }
    }
}

pub fn needs() -> &'static [Need] {
    static NEEDS: LazyLock<Vec<Need>> = LazyLock::new(|| {
        let mut needs: Vec<_> = description().needs.iter().flat_map(needs_of).collect();
        let is_plain_secret = |field: &Field| {
            field.kind == Kind::Secret && !field.options.contains(Options::CONFIGURATION)
        };
        needs.extend(fields().iter().any(is_plain_secret).then_some(Need::PLAIN_SECRET));
        needs
    });
    &NEEDS
}

fn needs_of(need: &'static DescribedNeed) -> Vec<Need> {
    match need {
        DescribedNeed::File(file) if file.pattern.contains("**") => {
            vec![Need::file(&file.pattern, &file.attribute)]
        }
        DescribedNeed::File(file) => vec![Need::named_file(&file.pattern, &file.attribute)],
        DescribedNeed::Read(path) => vec![Need::read(path)],
        DescribedNeed::Query(program) => vec![tool(program).only_queries().need()],
        DescribedNeed::Run(program) => {
            let directory = program.writes.as_deref().map(Need::shared_directory);
            directory.into_iter().chain([tool(program).only_runs().need()]).collect()
        }
        DescribedNeed::Fetch(pattern) => vec![Need::http_read(request_pattern(pattern))],
        DescribedNeed::Send(pattern) => vec![Need::http_change(request_pattern(pattern))],
        DescribedNeed::Token(header) => {
            token_scheme(header);
            vec![Need::TOKEN]
        }
        DescribedNeed::Password => vec![Need::TOKEN],
    }
}

fn request_pattern(pattern: &str) -> &str {
    assert!(pattern.contains(" /"), "a need has a method and a path, such as `GET /api/users/*`");
    pattern
}

/// Returns the text before the token in the header `Authorization`.
pub fn token_scheme(header: &str) -> &str {
    let scheme = header.strip_suffix('*').filter(|scheme| !scheme.contains(':'));
    scheme.expect("the need `token` is the value of the header `Authorization`, such as `Bearer *`")
}

pub fn tool(program: &'static Program) -> Tool {
    assert!(!program.line.is_empty(), "the `line` of a program starts with its path");
    let mut tool = Tool::new(program.line.iter().map(String::as_str).collect::<Vec<_>>().leak());
    if program.has_input {
        tool = tool.stdin();
    }
    if let Some(user) = &program.user {
        tool = tool.user(user);
    }
    if let Some(server) = &program.connect {
        tool = tool.connect(server);
    }
    if let Some(directory) = &program.writes {
        tool = tool.writes(format!("{directory}/**").leak());
    }
    tool
}
