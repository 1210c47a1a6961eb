//! `mariadb` or `mysql`, as root. The client reads a password from `/root/.my.cnf`, if it needs one.

use runtime_sdk::simple::{Call, Diagnostic, Error, Need, Result, Text, Tool, require};

macro_rules! client {
    ($program:literal) => {
        Tool::new(&[
            $program,
            "--batch",
            "--skip-column-names",
            "--skip-force",
            "--skip-table",
            "--skip-raw",
            "--binary-mode",
            "--default-character-set=utf8mb4",
            "--protocol=socket",
            "--socket=*",
        ])
        .environment(&["HOME=/root"])
        .connect("/*mysql*.sock")
        .unreachable("ERROR 2002")
        .stdin()
    };
}

/// MariaDB 11 has only the first, and MySQL only the second.
const CLIENTS: [Tool; 2] = [client!("/usr/bin/mariadb"), client!("/usr/bin/mysql")];

pub const NEEDS: [Need; 3] =
    [CLIENTS[0].need(), CLIENTS[1].need(), Need::secret_files("/root/.my.cnf")];

/// A server that answers.
pub struct Server<'a> {
    client: Tool,
    socket: &'a str,
    pub is_mariadb: bool,
    /// False if `_` and `%` in a grant mean themselves, as with `partial_revokes` of MySQL.
    pub has_wildcards: bool,
}

impl<'a> Server<'a> {
    /// Finds the client, and asks the server at `socket` for its kind.
    pub fn at(socket: &'a str) -> Result<Self> {
        let ask = |client| {
            let server = Self { client, socket, is_mariadb: false, has_wildcards: true };
            let version =
                server.call("SELECT @@version /*!80016 , @@partial_revokes */").query()?;
            if version.contains(['\n', '<']) {
                return Err(Error::new(
                    "an option in `.my.cnf` changes the output of the client, such as `verbose`; remove it",
                ));
            }
            Ok(Self {
                is_mariadb: version.contains("MariaDB"),
                has_wildcards: !version.ends_with("\t1"),
                ..server
            })
        };
        let found = match ask(CLIENTS[0]) {
            Err(Error::NotReady(reason)) if reason.contains("does not exist") => ask(CLIENTS[1]),
            found => found,
        };
        found.map_err(|error| match error {
            Error::Failed(it) if it.message.contains("ERROR 1045") => {
                it.hint("put the password of `root@localhost` into `/root/.my.cnf`").into()
            }
            error => error,
        })
    }

    /// Returns the call that runs `script`. The mode fixes the meaning of quotes and backslashes.
    pub fn call(&self, script: impl Into<Text>) -> Call {
        let mut text =
            Text::from("SET sql_mode = 'STRICT_ALL_TABLES', sql_quote_show_create = 1;\n");
        text.parts.extend(script.into().parts);
        self.client.with([self.socket]).connect(self.socket).stdin(text)
    }
}

/// Returns the rows of an output with one column. The client escapes line breaks in them.
pub fn rows(output: &str) -> impl Iterator<Item = String> {
    let unescape = |part: &str| part.replace(r"\n", "\n").replace(r"\t", "\t").replace(r"\0", "\0");
    output.split('\n').map(move |row| row.split(r"\\").map(unescape).collect::<Vec<_>>().join(r"\"))
}

/// Splits a statement at the first `keyword` outside quotes.
pub fn split_at_keyword<'s>(statement: &'s str, keyword: &str) -> Option<(&'s str, &'s str)> {
    let mut quote = None;
    let (at, _) = statement.char_indices().find(|(at, character)| {
        match quote {
            None if matches!(character, '`' | '\'') => quote = Some(*character),
            Some(open) if open == *character => quote = None,
            _ => {}
        }
        quote.is_none() && statement[*at..].starts_with(keyword)
    })?;
    Some((&statement[..at], &statement[at + keyword.len()..]))
}

/// Quotes a name.
pub fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Quotes a text.
pub fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', r"\\").replace('\'', "''"))
}

pub fn check_socket(socket: &str) -> Result<(), Diagnostic> {
    runtime_sdk::path::check(socket).map_err(|error| error.at("socket"))?;
    let is_known = socket.contains("mysql") && socket.ends_with(".sock");
    require(is_known, "socket", "must match `/*mysql*.sock`")
}
