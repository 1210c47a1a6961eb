//! The resource type `postgres_role`: the example of docs/authors/simple-types.md.

use runtime_sdk::simple::*;

/// A role of the local PostgreSQL server.
#[derive(Resource)]
#[resource(name = "postgres_role")]
struct Role {
    /// Name of the role.
    #[attribute(identity)]
    name: String,
    /// Password in plain text. The server gets only its hash.
    password: Option<Secret>,
    /// Allows the role to log in.
    #[attribute(default = true)]
    login: bool,
}

const PSQL: Tool = Tool::new(&["/usr/bin/psql", "-XAtq", "-vON_ERROR_STOP=1", "-v", "name=*"])
    .user("postgres")
    .connect("/run/postgresql")
    .stdin();

impl Simple for Role {
    const NEEDS: &[Need] = &[PSQL.need(), Need::hash(Scheme::ScramSha256)];

    fn get(&self) -> Result<Option<Self>> {
        let select = PSQL.with([&self.name]).stdin(
            "SELECT json_build_array(rolcanlogin, rolpassword) FROM pg_authid WHERE rolname = :'name'",
        );
        let Some((login, hash)) = select.query_json::<(bool, Option<String>)>()? else {
            return Ok(None);
        };
        Ok(Some(Self { name: self.name.clone(), login, password: self.password.if_matches(hash)? }))
    }

    fn set(&self, found: Option<&Self>) -> Result<()> {
        let verb = if found.is_some() { "ALTER" } else { "CREATE" };
        let login = if self.login { "LOGIN" } else { "NOLOGIN" };
        let mut script = Text::from(format!("{verb} ROLE :\"name\" {login}"));
        if let Some(password) = &self.password {
            script = script.plain(" PASSWORD ").sql(password.hash(Scheme::ScramSha256)?);
        }
        PSQL.with([&self.name]).stdin(script).run()
    }

    fn delete(&self) -> Result<()> {
        PSQL.with([&self.name]).stdin("DROP ROLE :\"name\"").run()
    }
}
