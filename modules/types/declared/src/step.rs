//! Runs the program of a step, or sends its request.

use runtime_sdk::processes::Status;
use runtime_sdk::simple::*;
use serde_json::json;

use crate::Declared;
use crate::outline::{
    DeclaredStep, ProgramStep, RequestStep, SERVER, WrittenDirectory, evaluate, outline,
};

/// Stands before and after the name of a sensitive attribute, in the values of expressions.
pub const SECRET_MARK: char = '\u{E000}';

fn plain_text(value: Value) -> Result<String> {
    match value {
        Value::String(text) => Ok(text),
        Value::Number(_) | Value::Bool(_) => Ok(value.to_string()),
        _ => Err(Error::new(
            "a step of the type gives null, a list or an object where it needs text",
        )),
    }
}

/// The part of a step that a text fills. It selects the notation of a secret.
#[derive(Clone, Copy, PartialEq)]
enum TextPosition {
    /// An argument or a variable.
    Parameter,
    Header,
    /// Standard input, or a body.
    Document,
    /// A body of the type `application/x-www-form-urlencoded`.
    Form,
}

/// Returns the secret that a step passes on for a sensitive attribute: its value, or its hash.
fn passed_secret(declared: &Declared, name: &str, place: TextPosition) -> Result<Secret> {
    let changed = || Error::new("a function has changed a sensitive value, which it cannot read");
    let (attribute, secret) =
        outline().attribute(name).zip(declared.secret(name)).ok_or_else(changed)?;
    let is_allowed = place == TextPosition::Header || attribute.form.as_deref() != Some("header");
    require(is_allowed, name, "is a credential, which only `headers` and `password` can have")?;
    attribute.scheme().map_or(Ok(secret.clone()), |scheme| secret.hash(scheme))
}

/// Returns true if `text` ends inside a string of SQL or JSON.
fn ends_in_string(text: &str) -> bool {
    let mut quote = None;
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        match (quote, character) {
            (Some('"'), '\\') => drop(characters.next()),
            (None, '"' | '\'') => quote = Some(character),
            (Some(open), _) if open == character => quote = None,
            _ => {}
        }
    }
    quote.is_some()
}

/// Returns the notation of a secret between these two texts. `Sql` and `Json` replace the quotes.
fn encoding(before: &str, after: &str, place: TextPosition) -> Encoding<'static> {
    let is_string = |quote| {
        after.starts_with(quote)
            && before.strip_suffix(quote).is_some_and(|start| !ends_in_string(start))
    };
    let is_line = (before.is_empty() || before.ends_with('\n'))
        && (after.is_empty() || after.starts_with('\n'));
    match place {
        TextPosition::Form => Encoding::Url,
        _ if before.is_empty() && after.is_empty() => Encoding::Raw,
        _ if is_string('\'') => Encoding::Sql,
        _ if is_string('"') => Encoding::Json,
        _ if ends_in_string(before) => Encoding::Word,
        TextPosition::Parameter | TextPosition::Header => Encoding::Raw,
        TextPosition::Document if is_line => Encoding::Line,
        TextPosition::Document => Encoding::Word,
    }
}

/// Converts a value to text with its secrets.
fn text(declared: &Declared, value: Value, place: TextPosition) -> Result<Text> {
    let whole = plain_text(value)?;
    let mut text = Text::empty();
    let mut rest = whole.as_str();
    while let Some((before, marked)) = rest.split_once(SECRET_MARK) {
        let (name, after) = marked.split_once(SECRET_MARK).unwrap_or_default();
        let encoding = encoding(&whole[..whole.len() - rest.len() + before.len()], after, place);
        let quote = usize::from(matches!(encoding, Encoding::Sql | Encoding::Json));
        let before = &before[..before.len().saturating_sub(quote)];
        text = text.plain(before).secret(passed_secret(declared, name, place)?, encoding);
        rest = &after[quote..];
    }
    Ok(text.plain(rest))
}

/// Returns an answer as text, without its last line break.
fn answer_text(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes);
    text.strip_suffix('\n').unwrap_or(&text).to_owned()
}

fn leak(texts: impl Iterator<Item = String>) -> &'static [&'static str] {
    texts.map(|text| &*text.leak()).collect::<Vec<_>>().leak()
}

impl WrittenDirectory {
    fn scope(&self) -> &'static str {
        format!("{}/**", self.directory).leak()
    }

    fn need(&'static self) -> Need {
        match &self.attribute {
            Some(attribute) => Need::directory(self.scope(), attribute),
            None => Need::shared_directory(&self.directory),
        }
    }

    fn path<'d>(&'d self, declared: &'d Declared) -> &'d str {
        self.attribute
            .as_ref()
            .and_then(|name| declared.0[&**name].as_str())
            .unwrap_or(&self.directory)
    }
}

impl ProgramStep {
    fn tool(&'static self) -> Tool {
        let variables =
            self.environment.iter().map(|(name, pattern, _)| format!("{name}={pattern}"));
        let mut tool = Tool::new(leak(self.line.iter().cloned())).environment(leak(variables));
        if let Some(user) = &self.user {
            tool = tool.user(user);
        }
        if let Some(server) = &self.connect {
            tool = tool.connect(server);
        }
        tool = self.writes.iter().fold(tool, |tool, writes| tool.writes(writes.scope()));
        if let Some(text) = &self.unreachable {
            tool = tool.unreachable(text);
        }
        if self.stdin.is_some() {
            tool = tool.stdin();
        }

        if self.unconfined { tool.unconfined() } else { tool }
    }

    fn changing_call(&'static self, declared: &Declared, variables: &Value) -> Result<Call> {
        let call = self.call(declared, variables)?;
        let directories = if self.unconfined { &[] } else { &self.writes[..] };
        let call =
            directories.iter().fold(call, |call, directory| call.writes(directory.path(declared)));
        Ok(if self.others_may_write { call.others_may_write() } else { call })
    }

    fn call(&'static self, declared: &Declared, variables: &Value) -> Result<Call> {
        let mut words = Vec::new();
        for list in &self.lists {
            let Value::Array(items) = evaluate(*list, variables)? else {
                return Err(Error::new("`arguments` of the type must be a list"));
            };
            words.extend(items);
        }
        let is_option = |(pattern, word): (&String, &Value)| {
            pattern.starts_with('*')
                && pattern != "**"
                && word.as_str().is_some_and(|text| text.starts_with('-'))
        };
        if self.line.iter().zip(&words).take_while(|(pattern, _)| *pattern != "--").any(is_option) {
            return Err(Error::new(
                "a value starts with `-`, like an option; the type can put `--` before it",
            ));
        }
        let arguments =
            words.into_iter().skip(1).map(|word| text(declared, word, TextPosition::Parameter));
        let mut call = self.tool().call().with_arguments(arguments.collect::<Result<_>>()?);
        for (name, _, value) in
            self.environment.iter().filter(|(_, pattern, _)| pattern.contains('*'))
        {
            call = call.variable(
                name,
                text(declared, evaluate(*value, variables)?, TextPosition::Parameter)?,
            );
        }
        let stdin = self
            .stdin
            .map(|stdin| text(declared, evaluate(stdin, variables)?, TextPosition::Document))
            .transpose()?;
        Ok(stdin.into_iter().fold(call, Call::stdin))
    }
}

impl RequestStep {
    fn request(&self, declared: &Declared, variables: &Value) -> Result<Request> {
        let value = |expression: u32| evaluate(expression, variables);
        // `urlencode` writes a space as `+`, which it means only in a query.
        let target = plain_text(value(self.path)?)?;
        let (path, query) = target.split_at(target.find('?').unwrap_or(target.len()));
        let base = match self.origin {
            Some(_) => &self.base,
            None => declared.0[SERVER].as_str().unwrap_or_default(),
        };
        let url = format!("{base}{}{query}", path.replace('+', "%20"));
        let mut request = Request::new(&self.method, url);
        for (name, _, header) in &self.headers {
            request = request.header(name, text(declared, value(*header)?, TextPosition::Header)?);
        }
        if let Some((user, password)) = self.user.zip(self.password) {
            let user = plain_text(value(user)?)?;
            let password = plain_text(value(password)?)?;
            let secret =
                passed_secret(declared, password.trim_matches(SECRET_MARK), TextPosition::Header)?;
            request = request.header(
                "Authorization",
                Text::from("Basic ").secret(secret, Encoding::Basic(&user)),
            );
        }
        let own_type =
            self.headers.iter().find(|(name, ..)| name.eq_ignore_ascii_case("content-type"));
        let is_form = own_type.is_some_and(|(_, pattern, _)| pattern.contains("form-urlencoded"));
        let (kind, body) = match self.body.map(value).transpose()? {
            None => return Ok(request),
            Some(Value::String(body)) => ("text/plain", body),
            Some(body) => ("application/json", body.to_string()),
        };
        let body = text(
            declared,
            body.into(),
            if is_form { TextPosition::Form } else { TextPosition::Document },
        )?;
        Ok(if own_type.is_some() { request.untyped_body(body) } else { request.body(kind, body) })
    }
}

impl DeclaredStep {
    pub fn needs(&'static self) -> Vec<Need> {
        match (&self.program, &self.request, self.verb == "get") {
            (Some(program), _, true) => {
                let reads = program.reads.iter().map(|path| Need::read(path));
                let tool = if program.unconfined {
                    program.tool().only_checks()
                } else {
                    program.tool().only_queries()
                };
                reads.chain([tool.need()]).collect()
            }
            (Some(program), _, false) => {
                let directories = if self.verb == "create" { &program.writes[..] } else { &[] };
                directories
                    .iter()
                    .map(WrittenDirectory::need)
                    .chain([program.tool().only_runs().need()])
                    .collect()
            }
            (_, Some(request), true) => vec![Need::http_read(&request.pattern)],
            (_, Some(request), false) => vec![Need::http_change(&request.pattern)],
            _ => Vec::new(),
        }
    }

    pub fn applies(&self, variables: &Value) -> Result<bool> {
        let value = self.condition.map(|condition| evaluate(condition, variables)).transpose()?;
        value
            .map_or(Some(true), |value| value.as_bool())
            .ok_or_else(|| Error::new("`if` of the type must be true or false"))
    }

    /// Returns the names that `found` reads. An answer that `accept` lacks is an error, so that no
    /// failure looks like a missing object.
    pub fn query(&'static self, declared: &Declared, variables: &Value) -> Result<Value> {
        let accepts =
            |code: u16, usual: &[u16]| self.accept.as_deref().unwrap_or(usual).contains(&code);
        let unexpected = |code| Error::new(format!("`accept` of the type lacks the answer {code}"));
        if let Some(program) = &self.program {
            let call = program.call(declared, variables)?;
            let (mut finished, is_on_node) =
                if program.unconfined { call.check()? } else { (call.try_query()?, false) };
            return match finished.status {
                Status::Exited(code) if accepts(code.into(), &[0]) => {
                    let [stdout, stderr] =
                        [&finished.stdout, &finished.stderr].map(|output| answer_text(output));
                    Ok(json!({ "stdout": stdout, "stderr": stderr, "exit_code": code }))
                }
                _ => {
                    if is_on_node {
                        finished.stdout = Vec::new();
                        finished.stderr = Vec::new();
                        finished.withheld = true;
                    }
                    call.require_success(finished).and(Err(unexpected(0)))
                }
            };
        }
        let request = self.request.as_ref().expect("a step has a program or a request");
        let request = request.request(declared, variables)?;
        match request.try_read()? {
            response if accepts(response.status, &[200, 404]) => {
                Ok(json!({ "body": answer_text(&response.body), "status": response.status }))
            }
            response => Err(unexpected(request.require_success(response)?.status)),
        }
    }

    pub fn run(&'static self, declared: &Declared, variables: &Value) -> Result<()> {
        self.program
            .iter()
            .try_for_each(|program| program.changing_call(declared, variables)?.run())?;
        self.request.iter().try_for_each(|request| request.request(declared, variables)?.change())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_cannot_leave_its_place() {
        for (text, place, expected) in [
            (r#"{"a":"it's \"x\"","key":"@"}"#, TextPosition::Document, Encoding::Json),
            (r#"{"key":"pre-@"}"#, TextPosition::Document, Encoding::Word),
            (r#"{"key":"password='@'"}"#, TextPosition::Document, Encoding::Word),
            ("ALTER ROLE \"a\" PASSWORD '@'", TextPosition::Document, Encoding::Sql),
            ("CONNECTION 'user=x password=@'", TextPosition::Parameter, Encoding::Word),
            ("SETUSER a >@ on", TextPosition::Document, Encoding::Word),
            ("a\n@\n", TextPosition::Document, Encoding::Line),
            ("name=x&key=@", TextPosition::Form, Encoding::Url),
            ("--password=@", TextPosition::Parameter, Encoding::Raw),
        ] {
            let (before, after) = text.split_once('@').unwrap();
            assert_eq!(encoding(before, after, place), expected, "{text}");
        }
    }
}
