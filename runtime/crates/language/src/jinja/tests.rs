//! `cases.jsonl` has a template in each line, and the text that ansible-core 2.19 renders from it.
//! `null` marks a template that is refused, because its text would differ.

use super::*;

const VARIABLES: &str = r#"{
    "t": true, "f": 2.0, "n": null, "s": "a b\n\nc\n", "l": ["b", "A", "a"], "d": {"z": 1, "a": {"y": [1, 2], "x": null}, "m": "yes"},
    "u": [{"name": "x", "g": "B", "n": 2}, {"name": "y", "g": "a"}, {"name": "Z", "g": "b", "n": 1}],
    "e": [], "i": 5, "y": "22:22", "uni": "é\u00a0😀'", "v": "1.10.2"
}"#;

const INCLUDES: [(&str, Option<&str>); 4] = [
    ("a", Some("{{ i }}-{{ k | d('no') }}\n")),
    ("base", Some("A{% block a %}1{% endblock %}B{% block b %}2{{ z|d('') }}{% endblock %}\n")),
    (
        "m",
        Some(
            "{% set top = 3 %}{% macro f(x, y=2) %}{{ x }}{{ y }}{{ i | d('none') }}{% endmacro %}\n",
        ),
    ),
    ("zz", None),
];

fn text(template: &str, shows_values: bool) -> Result<String, RenderError> {
    let includes = INCLUDES
        .iter()
        .map(|(name, source)| ((*name).to_owned(), source.map(str::to_owned)))
        .collect();
    render(&RenderRequest {
        template: template.to_owned(),
        includes,
        variables: VARIABLES.to_owned(),
        shows_values,
    })
    .text
}

#[test]
fn templates_give_text_of_ansible_or_are_refused() {
    for case in include_str!("cases.jsonl").lines() {
        let (template, expected): (String, Option<String>) = serde_json::from_str(case).unwrap();
        let rendered = text(&template, true);
        assert_eq!(rendered.as_ref().ok(), expected.as_ref(), "{template}: {rendered:?}");
    }
}

#[test]
fn error_names_template_and_line() {
    let error =
        |template: &str, shows_values| format!("{:?}", text(template, shows_values).unwrap_err());
    assert_eq!(error("\n{{ b }}", true), r#"Invalid("line 2 of the template: `b` is undefined")"#);
    assert!(
        error("#jinja2: trim_blocks: True\n{% if %}", true)
            .contains("line 2 of the template: syntax error")
    );
    assert!(
        error("{% include 'a' without context %}", true)
            .contains("line 1 of `a`: `i` is undefined")
    );
    assert_eq!(error("{% include 'other' %}", true), r#"Needs("other")"#);
    assert!(!error("{{ d[y] }}", false).contains("22:22"));
    assert!(
        error("{% macro m() %}{{ m() }}{% endmacro %}{{ m() }}", true).contains("deeper than 64")
    );
}
