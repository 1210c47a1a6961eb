//! The functions that the module imports, each as a call of the SDK.

use runtime_sdk::processes::Status;
pub use runtime_sdk::simple::read_file;
use runtime_sdk::simple::{self, Call, Encoding, Error, Result, Text, Value};

use crate::Object;
use crate::description::{Field, PASSWORD, SERVER, TOKEN, USER, description, token_scheme, tool};
use crate::module::{DescribedNeed, Kind, Output, Program, Request, Response, SecretPlace};

pub fn write_file(path: &str, text: Option<String>) -> Result<()> {
    match text {
        Some(text) => simple::write_file(path, text),
        None => simple::remove_file(path),
    }
}

pub fn query(line: Vec<String>, input: Option<String>) -> Result<Output> {
    let programs = description().needs.iter().filter_map(|need| match need {
        DescribedNeed::Query(program) => Some(program),
        _ => None,
    });
    let call = call_of(matching(programs, "query", &line)?, line, input);

    let finished = call.try_query()?;
    let Status::Exited(exit_code) = finished.status else {
        return Err(call.require_success(finished).expect_err("it has not exited with 0"));
    };
    let [stdout, stderr] = [finished.stdout, finished.stderr].map(String::from_utf8_lossy_owned);
    Ok(Output { exit_code, stdout, stderr })
}

pub fn run(line: Vec<String>, input: Option<String>) -> Result<()> {
    let programs = description().needs.iter().filter_map(|need| match need {
        DescribedNeed::Run(program) => Some(program),
        _ => None,
    });
    let program = matching(programs, "run", &line)?;
    let directories = program.writes.iter();
    directories.fold(call_of(program, line, input), |call, path| call.writes(path)).run()
}

fn call_of(program: &'static Program, line: Vec<String>, input: Option<String>) -> Call {
    let arguments = line.into_iter().skip(1).map(Text::from).collect();
    input.into_iter().fold(tool(program).call().with_arguments(arguments), Call::stdin)
}

/// Returns the first program whose patterns fit `line`. It only selects the user and the server: the
/// host checks the call.
fn matching(
    mut programs: impl Iterator<Item = &'static Program>,
    function: &str,
    line: &[String],
) -> Result<&'static Program> {
    programs.find(|program| fits(&program.line, line)).ok_or_else(|| {
        let path = line.first().map_or("", String::as_str);
        Error::new(format!("no need `{function}` fits these arguments of `{path}`"))
    })
}

fn fits(patterns: &[String], words: &[String]) -> bool {
    match (patterns, words) {
        ([], []) => true,
        ([last], _) if last == "**" => true,
        ([pattern, patterns @ ..], [word, words @ ..]) => {
            let is_match = match pattern.split_once('*').zip(pattern.rsplit_once('*')) {
                Some(((start, _), (_, end))) => word.starts_with(start) && word.ends_with(end),
                None => pattern == word,
            };
            is_match && fits(patterns, words)
        }
        _ => false,
    }
}

pub fn fetch(object: Option<&Object>, request: Request) -> Result<Response> {
    let response = prepare(object, request)?.try_read()?;
    Ok(Response { status: response.status, body: String::from_utf8_lossy_owned(response.body) })
}

pub fn send(object: Option<&Object>, request: Request) -> Result<()> {
    prepare(object, request)?.change()
}

/// Adds the server and the credentials of the object's `configuration`.
fn prepare(object: Option<&Object>, from: Request) -> Result<simple::Request> {
    let server = object.and_then(|object| object.0.get(SERVER)?.as_str());
    let Some((object, server)) = object.zip(server) else {
        return Err(Error::new("a request needs the need `fetch` or `send`"));
    };
    if !from.path.starts_with('/') {
        return Err(Error::new("the path of a request must start with `/`"));
    }

    let mut request = simple::Request::new(&from.method, format!("{server}{}", from.path));
    for (name, value) in &from.headers {
        request = request.header(name, value);
    }
    for value in description().needs.iter().filter_map(|need| authorization(object, need)) {
        request = request.header("Authorization", value);
    }

    let has_own_type =
        from.headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("content-type"));
    match from.body {
        Some(body) if !has_own_type => with_json(request, object, &body, &from.secrets),
        _ if !from.secrets.is_empty() => {
            Err(Error::new("a request with `secrets` needs a body of JSON, and no `Content-Type`"))
        }
        Some(body) => Ok(request.untyped_body(body)),
        None => Ok(request),
    }
}

fn with_json(
    request: simple::Request,
    object: &Object,
    body: &str,
    places: &[SecretPlace],
) -> Result<simple::Request> {
    let body: Value = serde_json::from_str(body)
        .map_err(|_| Error::new("the body is no JSON, so the request needs a `Content-Type`"))?;

    let mut secrets = Vec::new();
    for SecretPlace { attribute, pointer } in places {
        if !Field::named(attribute).is_some_and(|field| field.kind == Kind::Secret) {
            return Err(Error::new(format!("`{attribute}` is no attribute of the kind `secret`")));
        }
        secrets.push((pointer.as_str(), object.secret(attribute)));
    }

    let secrets: Vec<_> = secrets.iter().map(|(at, secret)| (*at, secret.as_ref())).collect();
    request.json_with_secrets(&body, &secrets)
}

/// Returns the value of the header `Authorization` that a need adds to each request.
fn authorization(object: &Object, need: &DescribedNeed) -> Option<Text> {
    match need {
        DescribedNeed::Token(header) => {
            Some(Text::from(token_scheme(header)).secret(object.secret(TOKEN)?, Encoding::Raw))
        }
        DescribedNeed::Password => {
            let login = Encoding::Basic(object.0[USER].as_str()?);
            Some(Text::from("Basic ").secret(object.secret(PASSWORD)?, login))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_selects_its_need() {
        let words = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
        for (patterns, line, expected) in [
            ("/bin/a add *", "/bin/a add x", true),
            ("/bin/a add *", "/bin/a del x", false),
            ("/bin/a --name=*", "/bin/a --name=x", true),
            ("/bin/a *", "/bin/a x y", false),
            ("/bin/a **", "/bin/a x y", true),
            ("/bin/a **", "/bin/a", true),
        ] {
            assert_eq!(fits(&words(patterns), &words(line)), expected, "{patterns}: {line}");
        }
    }
}
