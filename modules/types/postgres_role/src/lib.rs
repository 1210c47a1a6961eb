//! Resource type `postgres_role`: a role of the local PostgreSQL server.

use std::collections::BTreeSet;

use runtime_sdk::Action;
use runtime_sdk::simple::*;
use sql_clients::postgres::{MAINTENANCE_DATABASE, PSQL, check_name, identifier, literal, psql};

const OTHER_RIGHTS: &str = " (with other rights)";

/// Prints a script that gives the role `r` its login again, and first creates the role if it is gone.
const RESTORING_SCRIPT: &str = r"SELECT concat_ws(E'\n',
  format('SELECT count(*) = 0 AS is_gone FROM pg_roles WHERE rolname = %L \gset', rolname),
  'BEGIN;',
  '\if :is_gone',
  format('CREATE ROLE %I %s CONNECTION LIMIT %s PASSWORD %L %s;', rolname,
    concat_ws(' ', CASE WHEN rolsuper THEN 'SUPERUSER' END, CASE WHEN NOT rolinherit THEN 'NOINHERIT' END,
      CASE WHEN rolcreatedb THEN 'CREATEDB' END, CASE WHEN rolcreaterole THEN 'CREATEROLE' END,
      CASE WHEN rolreplication THEN 'REPLICATION' END, CASE WHEN rolbypassrls THEN 'BYPASSRLS' END),
    rolconnlimit, rolpassword, 'VALID UNTIL ' || quote_literal(rolvaliduntil)),
  (SELECT string_agg(format('GRANT %I TO %I %s;', pg_get_userbyid(roleid), pg_get_userbyid(member), coalesce(
      'WITH ADMIN ' || admin_option || ', INHERIT ' || (to_jsonb(m) ->> 'inherit_option') || ', SET ' || (to_jsonb(m) ->> 'set_option'),
      CASE WHEN admin_option THEN 'WITH ADMIN OPTION' END)), E'\n')
    FROM pg_auth_members m WHERE r.oid IN (member, roleid)),
  '\endif',
  CASE WHEN rolcanlogin THEN format('ALTER ROLE %I LOGIN;', rolname) END,
  'COMMIT;')
FROM pg_authid r";

/// A role of the local PostgreSQL server: an account, or a group of accounts.
#[derive(Resource, Clone)]
#[resource(name = "postgres_role")]
struct Role {
    /// Name of the role. Case matters.
    #[attribute(identity)]
    name: String,
    /// Port of the server, which selects its socket.
    #[attribute(identity, default = 5432)]
    port: u16,
    /// Password in plain text. The server gets only its hash. Without it, the password stays as it is.
    password: Option<Secret>,
    /// If false, the role loses any password that it has.
    #[attribute(default = true)]
    allow_password: bool,
    /// Allows the role to log in. A new role can, unless this is false.
    login: Option<bool>,
    /// Gives the role all rights.
    superuser: Option<bool>,
    /// Allows the role to create databases.
    create_databases: Option<bool>,
    /// Allows the role to create other roles.
    create_roles: Option<bool>,
    /// Allows the role to replicate the server.
    replication: Option<bool>,
    /// Exempts the role from row security.
    bypass_row_security: Option<bool>,
    /// All roles that it is a member of. Without it, memberships stay as they are.
    member_of: Option<BTreeSet<String>>,
}

impl Role {
    /// Returns true for a role that has left its manifest and cannot log in, and that must stay as the owner of data.
    fn is_retired_owner(&self) -> Result<bool> {
        let select = format!(
            "SELECT 1 FROM pg_roles r JOIN pg_shdepend ON refobjid = r.oid AND deptype = 'o' WHERE NOT rolcanlogin AND rolname = {} LIMIT 1",
            literal(&self.name)
        );
        let is_owner = is_removal() && !self.sql(select).query()?.is_empty();
        if is_owner {
            runtime_sdk::log::warning(
                "the role owns data, so it is left in place, and cannot log in; `login = true` opens it again",
            );
        }
        Ok(is_owner)
    }

    /// Returns the databases in which the role has privileges. Those on databases count for the maintenance database.
    fn databases_with_privileges(&self) -> Result<Vec<String>> {
        let select = format!(
            "SELECT json_agg(DISTINCT coalesce(datname, current_database())) FROM pg_roles r
               JOIN pg_shdepend ON refobjid = r.oid AND deptype = 'a' LEFT JOIN pg_database d ON d.oid = dbid
               WHERE rolname = {}",
            literal(&self.name)
        );
        Ok(self.sql(select).query_json()?.unwrap_or_default())
    }

    /// Revokes all privileges of the role, unless it owns something. `DROP OWNED` would drop that too.
    fn revoke_privileges(&self) -> Result<()> {
        // While the lock is held, the role cannot become the owner of anything.
        let script = format!(
            "BEGIN; SET LOCAL lock_timeout = '10s'; LOCK pg_shdepend IN SHARE ROW EXCLUSIVE MODE;
             SELECT format('DROP OWNED BY %I', rolname) FROM pg_roles r WHERE rolname = {}
               AND NOT EXISTS (SELECT FROM pg_shdepend WHERE refobjid = r.oid AND deptype = 'o') \\gexec
             COMMIT",
            literal(&self.name)
        );
        let revoke_in = |database: &String| psql(self.port, database, script.clone()).run();
        self.databases_with_privileges()?.iter().try_for_each(revoke_in)
    }

    fn sql(&self, script: impl Into<Text>) -> Call {
        psql(self.port, MAINTENANCE_DATABASE, script)
    }
}

impl Simple for Role {
    const NEEDS: &[Need] = &[PSQL.need(), Need::UNDO, Need::hash(Scheme::ScramSha256)];

    const RIGHTS: &[&str] = &[
        "superuser",
        "create_databases",
        "create_roles",
        "replication",
        "bypass_row_security",
        "member_of",
    ];

    fn check_attributes(&self) -> Result<(), Diagnostic> {
        check_name("name", &self.name)?;
        self.member_of.iter().flatten().try_for_each(|name| check_name("member_of", name))?;
        require(
            self.allow_password || self.password.is_none(),
            "allow_password",
            "must be true with a `password`",
        )?;
        let keeps_administrator =
            self.name != "postgres" || ![self.superuser, self.login].contains(&Some(false));
        require(keeps_administrator, "superuser", "and `login` must be true for `postgres`")
    }

    fn orders(&self) -> Vec<Order> {
        let after = |name: &String| {
            Order::after("postgres_role", &[name.as_str().into(), self.port.into()])
        };
        self.member_of.iter().flatten().map(after).collect()
    }

    fn why_no_undo(&self, action: Action) -> Option<String> {
        if action != Action::Delete {
            return Some("nothing records what `/usr/bin/psql` changes".to_owned());
        }
        let has_privileges = !self.databases_with_privileges().is_ok_and(|names| names.is_empty());
        has_privileges
            .then(|| "an undo creates the role again, but without its privileges".to_owned())
    }

    fn exists(&self) -> Result<bool> {
        require(self.name != "postgres", "ensure", "cannot drop `postgres`, as which runs log in")?;
        Ok(!self.is_retired_owner()?
            && !self
                .sql(format!("SELECT 1 FROM pg_roles WHERE rolname = {}", literal(&self.name)))
                .query()?
                .is_empty())
    }

    /// A membership that gives no rights, or those of an administrator, has a remark.
    fn get(&self) -> Result<Option<Self>> {
        let select = format!(
            "SELECT json_build_array(
               ARRAY[rolcanlogin, rolsuper, rolcreatedb, rolcreaterole, rolreplication, rolbypassrls],
               rolpassword, CASE WHEN rolvaliduntil <= now() THEN rolvaliduntil::text END,
               ARRAY(SELECT pg_get_userbyid(roleid) || CASE
                 WHEN to_jsonb(m) @> '{{\"inherit_option\": false, \"set_option\": false}}' OR admin_option THEN '{OTHER_RIGHTS}' ELSE '' END
                 FROM pg_auth_members m WHERE member = r.oid))
             FROM pg_authid r WHERE rolname = {}",
            literal(&self.name)
        );
        let Some((flags, hash, expired, member_of)) =
            self.sql(select).query_json::<([bool; 6], Option<String>, Option<String>, _)>()?
        else {
            return Ok(None);
        };
        let [login, superuser, create_databases, create_roles, replication, bypass_row_security] =
            flags.map(Some);
        if let Some(end) = expired
            && self.password.is_some()
        {
            runtime_sdk::log::warning(&format!(
                "the password has expired at {end}; `ALTER ROLE … VALID UNTIL` allows logins again"
            ));
        }
        let allow_password = self.allow_password || hash.is_some();
        let password = self.password.if_matches(hash)?;
        Ok(Some(Self {
            login,
            superuser,
            create_databases,
            create_roles,
            replication,
            bypass_row_security,
            password,
            allow_password,
            member_of,
            ..self.clone()
        }))
    }

    fn set(&self, found: Option<&Self>) -> Result<()> {
        let name = identifier(&self.name);
        let verb = if found.is_some() { "ALTER" } else { "CREATE" };
        let flags = [
            (self.login.or(found.is_none().then_some(true)), "LOGIN"),
            (self.superuser, "SUPERUSER"),
            (self.create_databases, "CREATEDB"),
            (self.create_roles, "CREATEROLE"),
            (self.replication, "REPLICATION"),
            (self.bypass_row_security, "BYPASSRLS"),
        ];
        let flags: Vec<_> = flags
            .into_iter()
            .filter_map(|(is_set, flag)| Some(format!("{}{flag}", if is_set? { "" } else { "NO" })))
            .collect();
        let mut script = Text::from(format!("BEGIN; {verb} ROLE {name} {}", flags.join(" ")));
        if let Some(password) = self.password.as_ref()
            && found.is_none_or(|found| found.password.is_none())
        {
            script = script.plain(" PASSWORD ").sql(password.hash(Scheme::ScramSha256)?);
        }
        if !self.allow_password {
            script = script.plain(" PASSWORD NULL");
        }
        let current = found.and_then(|found| found.member_of.clone()).unwrap_or_default();
        let declared = self.member_of.as_ref().unwrap_or(&current);
        for group in current.difference(declared).map(|name| name.trim_end_matches(OTHER_RIGHTS)) {
            script = script.plain(format!(";\nREVOKE {} FROM {name}", identifier(group)));
        }
        for group in declared.difference(&current) {
            script = script.plain(format!(";\nGRANT {} TO {name}", identifier(group)));
        }
        self.sql(script.plain(";\nCOMMIT")).run()
    }

    /// Access ends first, so also for a role that owns something and cannot be dropped.
    fn delete(&self) -> Result<()> {
        let name = identifier(&self.name);
        let text = literal(&self.name);
        let script = self.sql(format!("{RESTORING_SCRIPT} WHERE rolname = {text}")).query()?;
        // Otherwise an error could quote the hash of the password.
        self.sql(format!("\\set VERBOSITY terse\n{script}")).on_undo()?;

        self.sql(format!(
            "ALTER ROLE {name} NOLOGIN;
             SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = {text}"
        ))
        .run()?;
        if self.is_retired_owner()? {
            return Ok(());
        }
        self.revoke_privileges()?;
        self.sql(format!("DROP ROLE {name}")).run().map_err(|error| match error {
            Error::Failed(error) => error
                .hint("its login is turned off; if it owns a database, drop that database, or give it another owner")
                .into(),
            error => error,
        })
    }
}
