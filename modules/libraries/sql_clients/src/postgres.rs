//! `psql`, as the user `postgres`.

use runtime_sdk::simple::{Call, Diagnostic, Text, Tool};

/// The search path keeps the owner of a database from replacing the functions that a script calls.
pub const PSQL: Tool = Tool::new(&["/usr/bin/psql", "-XAtqw", "-vON_ERROR_STOP=1"])
    .environment(&[
        "PGCLIENTENCODING=UTF8",
        "PGDATABASE=*",
        "PGOPTIONS=-c search_path=pg_catalog -c role=none",
        "PGPORT=*",
    ])
    .user("postgres")
    .connect("/run/postgresql")
    .unreachable("Is the server running")
    .stdin();

/// Database that every server has.
pub const MAINTENANCE_DATABASE: &str = "postgres";

/// Returns the call that runs `script` in a database of the server with this port.
pub fn psql(port: u16, database: &str, script: impl Into<Text>) -> Call {
    PSQL.call().variable("PGDATABASE", database).variable("PGPORT", port.to_string()).stdin(script)
}

pub fn check_name(attribute: &str, name: &str) -> Result<(), Diagnostic> {
    crate::check_name(attribute, name, 63)
}

/// Quotes a name.
pub fn identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Quotes a text, for any setting of `standard_conforming_strings`.
pub fn literal(text: &str) -> String {
    format!("E'{}'", text.replace('\\', r"\\").replace('\'', "''"))
}
