//! The steps of a declared type, each with the patterns of what it runs or sends.

use hcl_edit::structure::Block;
use runtime_model::expression::{Expression, ExpressionKind};
use serde_json::{Value as Json, json};

use super::TypeReader;
use crate::blocks::BlockContent;

const VERBS: [&str; 4] = ["get", "create", "update", "delete"];

/// Returns the pattern of all texts that an expression can give.
fn pattern(expression: &Expression) -> String {
    match &expression.kind {
        ExpressionKind::Literal(Json::String(text)) => text.replace(char::is_control, "*"),
        ExpressionKind::Literal(value @ (Json::Number(_) | Json::Bool(_))) => value.to_string(),
        ExpressionKind::Template(parts) => {
            parts.iter().map(pattern).fold(String::new(), |all, part| {
                if all.ends_with('*') && part == "*" { all } else { all + &part }
            })
        }
        _ => "*".to_owned(),
    }
}

/// Returns the items of a list that is written out.
fn items(list: &Expression) -> Option<Vec<Expression>> {
    let literal = |item: &Json| Expression::new(ExpressionKind::Literal(item.clone()), &list.span);
    match &list.kind {
        ExpressionKind::List(items) => Some(items.clone()),
        ExpressionKind::Literal(Json::Array(items)) => Some(items.iter().map(literal).collect()),
        _ => None,
    }
}

/// Returns the members of an object that is written out with constant keys.
fn members(object: &Expression) -> Option<Vec<(String, Expression)>> {
    let literal =
        |value: &Json| Expression::new(ExpressionKind::Literal(value.clone()), &object.span);
    match &object.kind {
        ExpressionKind::Literal(Json::Object(members)) => {
            Some(members.iter().map(|(key, value)| (key.clone(), literal(value))).collect())
        }
        ExpressionKind::Object(members) => members
            .iter()
            .map(|(key, value)| {
                Some((Some(pattern(key)).filter(|key| !key.contains('*'))?, value.clone()))
            })
            .collect(),
        _ => None,
    }
}

/// Returns the pattern of a path: all beneath the last directory that is constant.
fn path_pattern(path: &Expression) -> String {
    let pattern = pattern(path);
    let pattern = pattern.split('?').next().unwrap_or_default();
    match pattern.split_once('*') {
        Some((constant, _)) => {
            format!("{}/**", constant.rsplit_once('/').map_or("", |(directory, _)| directory))
        }
        None => pattern
            .strip_suffix('/')
            .filter(|directory| !directory.is_empty())
            .unwrap_or(pattern)
            .to_owned(),
    }
}

/// Returns the pattern of a path with all its constant parts. A value may have several parts.
///
/// A type with a constant origin keeps the wider pattern, which its signature may cover.
fn narrow_path_pattern(path: &Expression) -> String {
    let pattern = pattern(path);
    let path = pattern.split('?').next().unwrap_or_default();
    let parts = path.split('/').filter(|part| !part.is_empty());
    let mut parts: Vec<_> =
        parts.map(|part| if part.contains('*') { "**" } else { part }).collect();
    parts.dedup_by(|part, before| *part == "**" && *before == "**");
    format!("/{}", parts.join("/"))
}

impl TypeReader<'_> {
    pub(super) fn steps(&mut self, parent: &Block) -> Option<Vec<Json>> {
        let header = self.blocks.header(parent);
        let named = |names: &'static [&str]| {
            parent.body.blocks().filter(|block| names.contains(&block.ident.as_str()))
        };
        let [client] = named(&["program", "http"]).collect::<Vec<_>>()[..] else {
            self.blocks.error(&header, "the type needs one block `program` or `http`");
            return None;
        };
        let count = |verb| parent.body.get_blocks(verb).count();
        if count("get") == 0 || count("create") == 0 || count("delete") == 0 {
            self.blocks.error(&header, "the type needs the blocks `get`, `create` and `delete`");
        }
        let is_http = client.has_ident("http");
        let (shared, own, answer): (&[&str], &[&str], &[&str]) = if is_http {
            (
                &["origin", "headers", "user", "password"],
                &["method", "path", "body", "headers", "user", "password"],
                &["body", "status"],
            )
        } else {
            (
                &[
                    "command",
                    "environment",
                    "user",
                    "connect",
                    "unreachable",
                    "reads",
                    "writes",
                    "others_may_write",
                    "unconfined",
                ],
                &["command", "arguments", "stdin", "environment"],
                &["stdout", "stderr", "exit_code"],
            )
        };
        self.blocks.labels::<0>(client);
        let client_content = self.content(client, shared, &[]);
        if is_http
            && !client_content.attributes.contains_key("origin")
            && self.attributes.iter().any(|name| name == "server")
        {
            self.blocks.error(&header, "the name `server` is taken, since `http` has no `origin`");
        }
        let first_get = parent.body.get_blocks("get").next();
        let step = |block: &Block| {
            let is_get = block.has_ident("get");
            let (more, bound): (&[&str], &[&str]) = match block.ident.as_str() {
                "get" if first_get.is_some_and(|first| std::ptr::eq(first, block)) => {
                    (&["found", "accept"], &[])
                }
                "get" => (&["found", "accept", "if"], &["found"]),
                "create" => (&["if"], &[]),
                _ => (&["if"], &["found"]),
            };
            let start = self.expressions.len();
            let content = self.content(block, &[own, more].concat(), &[]);
            self.blocks.labels::<0>(block);
            self.require(block, &content, if is_get { &["found"] } else { &[] });
            self.require(block, &content, if is_http { &["path"] } else { &[] });
            if !is_http && !client_content.attributes.contains_key("command") {
                self.require(block, &content, &["command"]);
            }
            let codes = |list: &Json| {
                list.as_array()?
                    .iter()
                    .map(|item| u16::try_from(item.as_u64()?).ok())
                    .collect::<Option<Vec<_>>>()
            };
            let accept = self.blocks.constant_as(&content, "accept", "a list of numbers", codes);
            let mut step = if is_http {
                json!({ "request": self.request(&client_content, &content, is_get, bound) })
            } else {
                json!({ "program": self.program(&client_content, &content, bound) })
            };
            if is_get
                && !is_http
                && self.expressions[start..].iter().any(|expression| self.has_secret(expression))
            {
                let summary = "`get` cannot pass a secret to its program, whose output the host would withhold";
                self.blocks.error(&self.blocks.header(block), summary).hint =
                    Some("pass it in `create` and `update`, and not in `program`".to_owned());
            }
            step["verb"] = json!(block.ident.as_str());
            step["condition"] = json!(self.add_attribute(&content, "if", bound));
            if block.has_ident("update") {
                self.check_optional_secrets(start);
            }
            step["found"] = json!(self.add_attribute(&content, "found", &[answer, bound].concat()));
            step["accept"] = json!(accept.map(|(codes, _)| codes));
            step["secrets"] = json!(self.secrets_in(start));
            step
        };
        Some(named(&VERBS).map(step).collect())
    }

    /// Returns the pattern of an argument or variable. Only `*` matches one with a secret.
    fn input_pattern(&self, input: &Expression) -> String {
        if self.has_secret(input) { "*".to_owned() } else { pattern(input) }
    }

    /// Returns the name, pattern and expression of each member of `name` in both blocks.
    fn named_texts(
        &mut self,
        name: &str,
        blocks: [(&BlockContent<'_>, &[&str]); 2],
    ) -> Vec<(String, String, usize)> {
        let mut texts: Vec<(String, String, usize)> = Vec::new();
        for (content, bound) in blocks {
            let Some(object) =
                content.attributes.get(name).map(|attribute| self.lower(attribute, bound))
            else {
                continue;
            };
            let Some(members) = members(&object) else {
                self.blocks
                    .error(&object.span, format!("`{name}` must be an object with constant keys"));
                continue;
            };
            for (key, value) in members {
                texts.retain(|(earlier, ..)| *earlier != key);
                texts.push((key, self.input_pattern(&value), self.add(value)));
            }
        }
        texts
    }

    /// Returns a constant text, or a list with at most one.
    fn single_text(&mut self, content: &BlockContent<'_>, name: &str) -> Option<String> {
        let text = |value: &Json| {
            let text =
                if let Some([item]) = value.as_array().map(Vec::as_slice) { item } else { value };
            text.as_str().filter(|text| !text.contains('*')).map(str::to_owned)
        };
        self.blocks
            .constant_as(content, name, "one string, without `*`", text)
            .map(|(text, _)| text)
    }

    /// Returns the sensitive attributes that the expressions from `start` on read.
    fn secrets_in(&self, start: usize) -> Vec<String> {
        let mut open: Vec<_> = self.expressions[start..].iter().collect();
        let mut names = Vec::new();
        while let Some(expression) = open.pop() {
            match &expression.kind {
                ExpressionKind::Get { name, .. } if self.is_secret(expression) => {
                    names.push(name.clone())
                }
                ExpressionKind::Get { of, .. }
                    if matches!(of.kind, ExpressionKind::Iterator(_)) => {}
                _ if self.is_secret(expression) => names.extend(self.secrets.iter().cloned()),
                _ => open.extend(expression.children()),
            }
        }
        names
    }

    /// Returns the directories of `writes`. Each is a constant, or the attribute that names a directory beneath it.
    fn written_directories(&mut self, program: &BlockContent<'_>) -> Option<Vec<Json>> {
        let writes = self.lower(program.attributes.get("writes")?, &[]);
        let list = items(&writes).unwrap_or_else(|| vec![writes.clone()]);
        let directories: Option<Vec<_>> = list
            .iter()
            .map(|item| match &item.kind {
                ExpressionKind::Literal(Json::String(path)) if !path.contains('*') => {
                    Some(json!({ "directory": path }))
                }
                ExpressionKind::Get { name, .. } => {
                    self.beneath.get(name).map(|top| json!({ "directory": top, "attribute": name }))
                }
                _ => None,
            })
            .collect();
        if directories.is_none() || list.len() > 4 {
            let summary = "`writes` has up to four directories, each a constant or `self.NAME` of an attribute with `beneath`";
            self.blocks.error(&writes.span, summary).hint = Some(
                "as in `attribute \"path\"` with `identity = true` and `beneath = \"/srv\"`"
                    .to_owned(),
            );
        }
        directories
    }

    fn program(
        &mut self,
        program: &BlockContent<'_>,
        step: &BlockContent<'_>,
        bound: &[&str],
    ) -> Option<Json> {
        let command =
            self.lower(step.attributes.get("command").or(program.attributes.get("command"))?, &[]);
        let words = items(&command).unwrap_or_default();
        let is_path = |word: &Expression| matches!(&word.kind, ExpressionKind::Literal(Json::String(path)) if path.starts_with('/') && !path.contains('*'));
        if !words.first().is_some_and(is_path) {
            let summary =
                "the program must be a constant: a list that starts with its absolute path";
            let error = self.blocks.error(&words.first().unwrap_or(&command).span, summary);
            error.hint = Some("the policy of a node grants it by its path".to_owned());
        }
        let arguments =
            step.attributes.get("arguments").map(|attribute| self.lower(attribute, bound));
        let own = arguments.iter().flat_map(|list| {
            items(list).map_or(vec!["**".to_owned()], |items| {
                items.iter().map(|item| self.input_pattern(item)).collect()
            })
        });
        let line: Vec<String> =
            words.iter().map(|word| self.input_pattern(word)).chain(own).collect();
        let lists: Vec<usize> =
            [command].into_iter().chain(arguments).map(|expression| self.add(expression)).collect();
        let paths = |list: &Json| serde_json::from_value::<Vec<String>>(list.clone()).ok();
        let reads = self
            .blocks
            .constant_as(program, "reads", "a list of paths", paths)
            .map(|(paths, _)| paths);
        Some(json!({
            "line": line,
            "lists": lists,
            "environment": self.named_texts("environment", [(program, &[]), (step, bound)]),
            "stdin": self.add_attribute(step, "stdin", bound),
            "user": self.single_text(program, "user"),
            "connect": self.single_text(program, "connect"),
            "unreachable": self.single_text(program, "unreachable"),
            "reads": reads.unwrap_or_default(),
            "writes": self.written_directories(program).unwrap_or_default(),
            "others_may_write": self.flag(program, "others_may_write"),
            "unconfined": self.flag(program, "unconfined"),
        }))
    }

    fn request(
        &mut self,
        http: &BlockContent<'_>,
        step: &BlockContent<'_>,
        is_get: bool,
        bound: &[&str],
    ) -> Option<Json> {
        let origin = |value: &Json| {
            host_access::objects::http::parse_origin(value.as_str()?)
                .filter(|origin| !origin.contains('*'))
        };
        let expected = "`http://HOST:PORT`, `https://HOST` or `unix:/SOCKET`, without a path; omit it to let the manifest name the server";
        let origin = if http.attributes.contains_key("origin") {
            Some(self.blocks.constant_as(http, "origin", expected, origin)?.0)
        } else {
            None
        };
        let method = self
            .single_text(step, "method")
            .unwrap_or_else(|| if is_get { "GET" } else { "POST" }.to_owned());
        let path = self.lower(step.attributes.get("path")?, bound);
        if !pattern(&path).starts_with('/') {
            self.blocks.error(&path.span, "`path` must start with `/`");
        }
        let (base, paths) = match &origin {
            Some(origin) => (host_access::objects::http::url(origin, ""), path_pattern(&path)),
            None => (String::new(), narrow_path_pattern(&path)),
        };
        let login = if step.attributes.contains_key("password") { step } else { http };
        let headers = self.named_texts("headers", [(http, &[]), (step, bound)]);
        let secret_headers =
            headers.iter().filter(|(.., value)| self.has_secret(&self.expressions[*value]));
        let secret_headers = secret_headers.map(|(name, ..)| name.as_str());
        let secret_headers: Vec<_> = secret_headers
            .chain(login.attributes.get("password").map(|_| "authorization"))
            .collect();
        Some(json!({
            "pattern": format!("{method} {base}{paths}"),
            "method": method,
            "origin": origin,
            "base": base,
            "path": self.add(path),
            "headers": headers,
            "secret_headers": secret_headers,
            "body": self.add_attribute(step, "body", bound),
            "user": self.add_attribute(login, "user", &[]),
            "password": self.add_attribute(login, "password", &[]),
        }))
    }
}
