//! Jinja templates, so that those of Ansible and Salt keep working.
//!
//! Line ends follow Ansible: the one after a tag is removed, the last one stays. An unknown variable is
//! an error.

use minijinja::syntax::SyntaxConfig;
use minijinja::value::{Kwargs, Rest, Serde};
use minijinja::{AutoEscape, Environment, Error, ErrorKind, UndefinedBehavior, Value as Item};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::functions;
use super::value::Value;

/// Maximum number of instructions of a template.
const FUEL: u64 = 10_000_000;

/// Filters of Ansible, and the functions that do the same.
const FILTERS: [(&str, &str); 14] = [
    ("b64decode", "base64decode"),
    ("b64encode", "base64encode"),
    ("basename", "basename"),
    ("combine", "merge"),
    ("difference", "setsubtract"),
    ("dirname", "dirname"),
    ("flatten", "flatten"),
    ("from_json", "jsondecode"),
    ("from_yaml", "yamldecode"),
    ("intersect", "setintersection"),
    ("regex_replace", "replace"),
    ("to_json", "jsonencode"),
    ("to_yaml", "yamlencode"),
    ("union", "setunion"),
];

/// A template with its variables.
#[derive(Serialize, Deserialize)]
pub struct Request {
    pub template: String,
    pub variables: Json,
    /// True if an error may quote values.
    pub shows_values: bool,
}

/// Result of a template.
#[derive(Serialize, Deserialize)]
pub struct Rendered {
    /// The text, or the reason why the template is invalid.
    pub text: Result<String, String>,
    /// Instructions that it took.
    pub fuel: u64,
}

/// Renders a template. Only its instructions are limited, so it can take all memory or overflow the stack.
pub fn render(request: &Request) -> Rendered {
    let mut fuel = 0;
    let text = render_counting(request, &mut fuel);
    Rendered { text, fuel }
}

fn render_counting(Request { template, variables, shows_values }: &Request, fuel: &mut u64) -> Result<String, String> {
    let mut environment = Environment::new();
    let syntax = SyntaxConfig::builder().trim_blocks(true).keep_trailing_newline(true).build();
    environment.set_syntax(syntax.map_err(|error| error.to_string())?);
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    environment.set_auto_escape_callback(|_| AutoEscape::None);
    environment.set_fuel(Some(FUEL));
    // Makes an error name the undefined variable. The default depends on the profile of the build.
    environment.set_debug(true);
    // Methods of Python, such as `items()` and `split()`.
    environment.set_unknown_method_callback(minijinja_contrib::pycompat::unknown_method_callback);
    for (filter, function) in FILTERS {
        environment.add_filter(filter, move |item: Item, rest: Rest<Item>| apply(function, item, rest.0));
    }
    environment.add_filter("bool", |item: Item| {
        let text = item.to_string().to_lowercase();
        matches!(text.as_str(), "true" | "yes" | "on" | "1")
    });
    environment.add_filter("ternary", |item: Item, yes: Item, no: Item| if item.is_true() { yes } else { no });
    environment.add_filter("to_nice_json", |item: Item, options: Kwargs| {
        apply("jsonencode", item, vec![Item::from(options.get::<Option<i64>>("indent")?.unwrap_or(4))])
    });
    environment.add_filter("to_nice_yaml", |item: Item, _options: Kwargs| apply("yamlencode", item, Vec::new()));
    environment.add_filter("quote", |item: Item| format!("'{}'", item.to_string().replace('\'', r"'\''")));
    let rendered = environment.template_from_str(template).and_then(|template| {
        let rendered = template.render_captured(Serde(variables))?;
        *fuel = rendered.state().fuel_levels().map_or(0, |(consumed, _)| consumed);
        Ok(rendered.output().to_owned())
    });
    rendered.map_err(|error| {
        // An error does not tell how far the template came, and `try` could repeat it.
        *fuel = if error.kind() == ErrorKind::OutOfFuel { FUEL } else { FUEL / 100 };
        let line = error.line().map(|line| format!(" at line {line}")).unwrap_or_default();
        let detail = error.detail().filter(|_| *shows_values).map(|detail| format!(": {detail}")).unwrap_or_default();
        format!("{}{line} of the template{detail}", error.kind())
    })
}

fn apply(name: &str, item: Item, mut rest: Vec<Item>) -> Result<Item, Error> {
    if name == "replace"
        && let [pattern, replacement] = rest.as_mut_slice()
    {
        // Ansible writes a pattern without slashes, and a group as `\1`.
        *pattern = Item::from(format!("/{pattern}/"));
        *replacement = Item::from(replacement.to_string().replace('$', "$$").replace('\\', "$"));
    }
    let wrong = |message: String| Error::new(ErrorKind::InvalidOperation, message);
    let value = |item: &Item| {
        let json = serde_json::to_value(item).map_err(|error| error.to_string())?;
        Value::from_json(&json).map_err(|error| error.to_string())
    };
    let values = std::iter::once(&item).chain(&rest).map(value).collect::<Result<Vec<_>, _>>().map_err(wrong)?;
    let function = functions::find(name).ok_or_else(|| wrong(format!("there is no function `{name}`")))?;
    let made = function.apply(&values).map_err(wrong)?;
    Ok(Item::from(Serde(made.json())))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn render(template: &str, variables: &Json, shows_values: bool) -> Result<String, String> {
        super::render(&Request { template: template.to_owned(), variables: variables.clone(), shows_values }).text
    }

    #[test]
    fn ansible_template_renders() {
        let template = "{% for host in hosts | sort %}\nserver {{ host }}:{{ port | default(80) }};\n{% endfor %}\n\
                        {{ hosts | to_json }} {{ 'a1' | regex_replace('([a-z])([0-9])', '\\\\2\\\\1') }}\n\
                        {% if 'yes' | bool %}{{ true | ternary('on', 'off') }}{% endif %}\n";
        let rendered = render(template, &json!({"hosts": ["b", "a"]}), true).unwrap();
        assert_eq!(rendered, "server a:80;\nserver b:80;\n[\"b\",\"a\"] 1a\non");
    }

    #[test]
    fn python_methods_work() {
        let template = "{% for k, v in d.items() %}{{ k }}={{ v.split(',') | length }};{% endfor %}{{ d | to_nice_json(indent=2) }}{{ \"it's\" | quote }}";
        let rendered = render(template, &json!({"d": {"a": "x,y"}}), true).unwrap();
        assert_eq!(rendered, "a=2;{\n  \"a\": \"x,y\"\n}'it'\\''s'");
    }

    #[test]
    fn error_names_line() {
        let error = |template: &str, shows| render(template, &json!({"a": "secret"}), shows).unwrap_err();
        assert_eq!(error("\n{{ b }}", true), "undefined value at line 2 of the template: `b` is undefined");
        assert!(error("{% if %}", true).starts_with("syntax error at line 1 of the template: "));
        assert!(!error("{{ a + 1 }}", false).contains("secret"));
        assert!(error("{% for i in range(9999) %}{% for j in range(9999) %}x{% endfor %}{% endfor %}", true).contains("fuel"));
    }
}
