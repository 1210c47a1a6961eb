//! `runtime facts`.

use host_access::terminal::line;
use host_drivers::facts::Facts;
use runtime_command::error::{CommandError, usage};
use runtime_command::output::CommandResult;
use runtime_language::suggest;
use serde_json::{Value as Json, json};

use super::context;
use crate::cli::args::FactsArgs;

pub(super) fn run(args: &FactsArgs) -> Result<CommandResult, CommandError> {
    let facts = runtime_node::facts(&context::root(args.root.as_deref()))?;
    match &args.query {
        None => {
            let all = facts.all();
            Ok(CommandResult::data(format!("{all:#}\n"), json!({ "facts": all })))
        }
        Some(query) => query_result(&queried_group(&facts, query), query),
    }
}

/// Returns the group of facts that the query names. If there is no such group, returns all facts,
/// for the hint.
fn queried_group(facts: &Facts, query: &str) -> Json {
    let name = query.split('.').next().unwrap_or_default();
    match facts.get([name]) {
        Some(group) => json!({ name: group }),
        None => facts.all(),
    }
}

fn query_result(facts: &Json, query: &str) -> Result<CommandResult, CommandError> {
    let value = lookup(facts, query)?;
    let text = match value {
        Json::String(text) => line(text),
        other => format!("{other:#}"),
    };
    Ok(CommandResult::data(format!("{text}\n"), json!({ "query": query, "value": value })))
}

fn lookup<'a>(facts: &'a Json, query: &str) -> Result<&'a Json, CommandError> {
    let mut found = facts;
    for name in query.split('.') {
        found = member(found, name).ok_or_else(|| unknown_fact_error(query, found, name))?;
    }
    Ok(found)
}

fn member<'a>(value: &'a Json, name: &str) -> Option<&'a Json> {
    match value {
        Json::Array(list) => list.get(name.parse::<usize>().ok()?),
        other => other.get(name),
    }
}

fn unknown_fact_error(query: &str, within: &Json, name: &str) -> CommandError {
    let names = within.as_object().into_iter().flatten().map(|(known, _)| known.as_str());
    let hint = suggest::one_of(name, names)
        .unwrap_or_else(|| "run `runtime facts` to list all facts".to_owned());
    usage(format!("unknown fact `{query}`"), hint)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn facts() -> Json {
        json!({ "hostname": "db1", "os": { "family": "debian", "version": "12" }, "cpus": 4, "addresses": ["::1"] })
    }

    #[test]
    fn query_prints_text_without_quotes() {
        let text = |query| query_result(&facts(), query).unwrap().text;
        assert_eq!(text("os.family"), "debian\n");
        assert_eq!(text("cpus"), "4\n");
        assert_eq!(text("addresses.0"), "::1\n");
        assert_eq!(text("addresses"), "[\n  \"::1\"\n]\n");
        assert_eq!(
            query_result(&facts(), "os.family").unwrap().data,
            json!({ "query": "os.family", "value": "debian" })
        );
    }

    #[test]
    fn unknown_fact_suggests_names() {
        let hint = |query| {
            let error = query_result(&facts(), query).unwrap_err();
            assert_eq!(error.exit().code(), 64);
            error.hint().unwrap()
        };
        assert_eq!(hint("os.famly"), "did you mean `family`?");
        assert_eq!(hint("os.x"), "known here: `family`, `version`");
        assert_eq!(hint("cpus.x"), "run `runtime facts` to list all facts");
        assert_eq!(hint("addresses.7"), "run `runtime facts` to list all facts");
    }
}
