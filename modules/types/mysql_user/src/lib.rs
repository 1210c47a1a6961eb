//! Resource type `mysql_user`: an account of the local MariaDB or MySQL server, with its grants.

use std::collections::{BTreeMap, BTreeSet};

use runtime_sdk::simple::*;
use sql_clients::check_name;
use sql_clients::mysql::{self, Server, identifier, literal, rows, split_at_keyword};

/// Privileges, by what they are on.
type Grants = BTreeMap<String, BTreeSet<String>>;

/// Key of the roles that an account has.
const ROLES: &str = "(roles)";

/// Pairs of names for one privilege.
const ALIASES: [[&str; 2]; 4] = [
    ["binlog monitor", "replication client"],
    ["replication slave", "replication replica"],
    ["replication slave admin", "replication replica admin"],
    ["slave monitor", "replica monitor"],
];

/// An account of the local MariaDB or MySQL server, with its grants.
#[derive(Resource, Clone)]
#[resource(name = "mysql_user")]
struct User {
    /// Name of the account. Case matters.
    #[attribute(identity)]
    name: String,
    /// Hosts that it logs in from. `%` stands for any text.
    #[attribute(identity, default = "localhost")]
    host: String,
    /// Socket of the server. Red Hat and its relatives have `/var/lib/mysql/mysql.sock`.
    #[attribute(identity, default = "/run/mysqld/mysqld.sock")]
    socket: String,
    /// Password in plain text. The server gets only its hash. A new account without it can log in
    /// only as the system user of its name.
    password: Option<Secret>,
    /// Refuses all logins. Without it, that stays as it is.
    locked: Option<bool>,
    /// Allows only encrypted connections. Without it, that stays as it is.
    require_ssl: Option<bool>,
    /// All privileges of the account, by `*.*`, `DATABASE.*` or `DATABASE.TABLE`:
    /// `{ "app.*" = ["all"] }`. Others are revoked. Without it, they stay as they are.
    grants: Option<Grants>,
}

/// Returns a key of `grants` as `SHOW GRANTS` prints it. In a grant on a whole database, `_`
/// would match other databases too. A name with `%` is meant as a pattern.
fn target(key: &str, has_wildcards: bool) -> Option<String> {
    if key.contains(['`', '\\']) {
        return None;
    }
    Some(match key.split_once('.')? {
        ("*", "*") => key.to_owned(),
        ("*" | "", _) | (_, "") => return None,
        (database, "*") if !has_wildcards || database.contains('%') => identifier(database) + ".*",
        (database, "*") => identifier(&database.replace('_', r"\_")) + ".*",
        (database, table) => format!("{}.{}", identifier(database), identifier(table)),
    })
}

/// Parses the output of `SHOW GRANTS`. The keys are targets.
fn parse_grants(stdout: &str) -> Grants {
    let mut grants = Grants::new();
    for row in rows(stdout) {
        let granted = row.strip_prefix("GRANT ").and_then(|rest| split_at_keyword(rest, " TO "));
        let Some((granted, rest)) = granted.filter(|(_, rest)| rest.starts_with('`')) else {
            continue;
        };
        let (listed, target) = split_at_keyword(granted, " ON ").unwrap_or((granted, ROLES));
        // Privileges on columns have commas of their own.
        let parts = if listed.contains('`') {
            vec![listed]
        } else {
            listed.split(',').map(str::trim).collect()
        };
        let spell = |privilege: &str| match privilege {
            "ALL PRIVILEGES" => "all".to_owned(),
            _ if privilege.contains('`') => privilege.to_owned(),
            _ => privilege.to_lowercase(),
        };
        let option = (rest.contains(" WITH GRANT OPTION") && listed != "PROXY")
            .then(|| "grant option".to_owned());
        let privileges = parts.into_iter().filter(|part| *part != "USAGE").map(spell).chain(option);
        grants.entry(target.to_owned()).or_default().extend(privileges);
    }
    grants.retain(|_, privileges| !privileges.is_empty());
    grants
}

impl User {
    fn account(&self) -> String {
        format!("{}@{}", literal(&self.name), literal(&self.host))
    }

    fn is_administrator(&self) -> bool {
        self.name == "root" && self.host == "localhost"
    }

    /// Returns the statements that turn the `found` grants into the declared ones. Revoking comes last,
    /// so that a failure takes nothing away.
    fn grant_statements(&self, found: &Grants, has_wildcards: bool) -> String {
        let Some(wanted) = &self.grants else { return String::new() };
        let account = self.account();
        let none = BTreeSet::new();
        let mut granting = String::new();
        let mut revoking = String::new();
        for key in found.keys().chain(wanted.keys()).collect::<BTreeSet<_>>() {
            let [found, wanted] = [found, wanted].map(|grants| grants.get(key).unwrap_or(&none));
            let on = if key == ROLES {
                String::new()
            } else {
                format!("ON {}", target(key, has_wildcards).unwrap_or(key.clone()))
            };
            let grant = |privilege: &String| match privilege.as_str() {
                "grant option" => format!("GRANT USAGE {on} TO {account} WITH GRANT OPTION;\n"),
                _ => format!("GRANT {privilege} {on} TO {account};\n"),
            };
            let is_revoked =
                |privilege: &&String| !wanted.contains("all") || *privilege == "grant option";
            let revoked = found.difference(wanted).filter(is_revoked);
            granting.extend(wanted.difference(found).map(grant));
            revoking.extend(
                revoked.map(|privilege| format!("REVOKE {privilege} {on} FROM {account};\n")),
            );
            if found.contains("all") {
                revoking.extend(wanted.iter().map(grant));
            }
        }
        granting + &revoking
    }

    /// Returns the grants of the account, in the words of `wanted` where they mean the same.
    fn found_grants(&self, server: &Server, wanted: &Grants) -> Result<Grants> {
        let stdout = server.call(format!("SHOW GRANTS FOR {}", self.account())).query()?;
        require(
            !stdout.contains("\nREVOKE "),
            "grants",
            "cannot express the partial revoke that the account has",
        )?;
        let mut grants = parse_grants(&stdout);
        // MySQL spells `all` on `*.*` out, as for root.
        let wants_all = !server.is_mariadb
            && wanted.get("*.*").is_some_and(|privileges| privileges.contains("all"));
        if let Some(global) = grants.get_mut("*.*")
            && wants_all
        {
            let all = parse_grants(&server.call("SHOW GRANTS").query()?)
                .remove("*.*")
                .unwrap_or_default();
            if all.difference(global).all(|privilege| privilege == "grant option") {
                global.retain(|privilege| privilege == "grant option");
                global.insert("all".to_owned());
            }
        }
        let key = |on: String| {
            wanted
                .keys()
                .find(|key| target(key, server.has_wildcards).as_ref() == Some(&on))
                .cloned()
                .unwrap_or(on)
        };
        let respell = |(on, privileges): (String, BTreeSet<String>)| {
            let key = key(on);
            let word = |found: String| {
                let names = ALIASES.iter().filter(|pair| pair.contains(&found.as_str())).flatten();
                let declared = names
                    .into_iter()
                    .find(|name| wanted.get(&key).is_some_and(|all| all.contains(**name)));
                declared.map_or(found.clone(), |declared| (*declared).to_owned())
            };
            let privileges = privileges.into_iter().map(word).collect();
            (key, privileges)
        };
        Ok(grants.into_iter().map(respell).collect())
    }

    /// Returns the stored hash, or `None` without an account.
    fn hash(&self, server: &Server) -> Result<Option<Vec<u8>>> {
        let [name, host] = [&self.name, &self.host].map(|text| literal(text));
        // With a second password, that of MySQL counts as another one.
        let select = format!(
            "SELECT CONCAT('x', HEX(IFNULL(IF(FALSE /*!80014 OR user_attributes LIKE '%additional_password%' */,
               '', authentication_string), ''))) FROM mysql.user WHERE user = {name} AND host = {host}"
        );
        let hex = server.call(select).query()?;
        let byte = |at| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok();
        Ok((!hex.is_empty()).then(|| (1..hex.len()).step_by(2).filter_map(byte).collect()))
    }

    /// Returns what follows the name in `SHOW CREATE USER`.
    fn definition(&self, server: &Server) -> Result<String> {
        let stdout = server.call(format!("SHOW CREATE USER {}", self.account())).query()?;
        Ok(stdout
            .lines()
            .map(|row| row.rsplit('`').next().unwrap_or_default().to_owned() + ";")
            .collect())
    }
}

impl Simple for User {
    const RIGHTS: &[&str] = &["grants"];
    const NEEDS: &[Need] = &[
        mysql::NEEDS[0],
        mysql::NEEDS[1],
        mysql::NEEDS[2],
        Need::hash(Scheme::MysqlNative),
        Need::hash(Scheme::MysqlCachingSha2),
    ];

    fn normalize(attribute: &str, value: Value) -> Value {
        match (attribute, value) {
            ("host", Value::String(host)) => host.to_lowercase().into(),
            (_, value) => value,
        }
    }

    fn check_attributes(&self) -> Result<(), Diagnostic> {
        // The anonymous account has an empty name.
        if !self.name.is_empty() {
            check_name("name", &self.name, 80)?;
        }
        check_name("host", &self.host, 255)?;
        for (key, privileges) in self.grants.iter().flatten() {
            check_name("grants", key, 129)?;
            require(
                target(key, true).is_some(),
                "grants",
                "must have the keys `*.*`, `DATABASE.*` or `DATABASE.TABLE`",
            )?;
            let is_word = |privilege: &String| {
                !privilege.is_empty()
                    && privilege != "usage"
                    && privilege != "all privileges"
                    && privilege.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b' ' | b'_'))
            };
            let beside_all = privileges
                .iter()
                .filter(|privilege| *privilege != "all" && *privilege != "grant option")
                .count();
            let is_valid = !privileges.is_empty()
                && privileges.iter().all(is_word)
                && (beside_all == 0 || !privileges.contains("all"));
            require(
                is_valid,
                "grants",
                "must list `all`, or privileges in lower case, such as `select`",
            )?;
        }
        require(
            !self.is_administrator() || (self.grants.is_none() && self.locked != Some(true)),
            "grants",
            "and `locked` cannot be set for `root@localhost`",
        )?;
        mysql::check_socket(&self.socket)
    }

    fn orders(&self) -> Vec<Order> {
        let databases = self.grants.iter().flatten().filter_map(|(key, _)| key.split('.').next());
        databases
            .map(|name| Order::after("mysql_database", &[name.into(), self.socket.as_str().into()]))
            .collect()
    }

    fn exists(&self) -> Result<bool> {
        require(
            !self.is_administrator(),
            "ensure",
            "cannot drop `root@localhost`, as which runs log in",
        )?;
        Ok(self.hash(&Server::at(&self.socket)?)?.is_some())
    }

    fn get(&self) -> Result<Option<Self>> {
        let server = Server::at(&self.socket)?;
        let Some(hash) = self.hash(&server)? else { return Ok(None) };
        let definition = self.definition(&server)?;
        require(
            self.password.is_some() || definition.contains("IDENTIFIED"),
            "password",
            "is missing, and anybody can log in to this account",
        )?;
        // A second way to log in counts as another password, and so does an expired one.
        let has_other = definition
            .replace(" OR unix_socket", "")
            .replace("unix_socket OR ", "")
            .contains(" OR ");
        let is_expired =
            definition.contains("PASSWORD EXPIRE;") || definition.contains("EXPIRE ACCOUNT");
        let hash = (!has_other && !is_expired).then_some(hash);
        let grants =
            self.grants.as_ref().map(|wanted| self.found_grants(&server, wanted)).transpose()?;
        let password = self.password.if_matches(hash)?;
        let locked = Some(definition.contains("ACCOUNT LOCK"));
        let require_ssl =
            Some(definition.contains(" REQUIRE ") && !definition.contains(" REQUIRE NONE"));
        Ok(Some(Self { password, locked, grants, require_ssl, ..self.clone() }))
    }

    fn set(&self, found: Option<&Self>) -> Result<()> {
        let server = Server::at(&self.socket)?;
        let account = self.account();
        let verb = if found.is_some() { "ALTER" } else { "CREATE" };
        let mut script = Text::from(format!("{verb} USER {account} "));
        let (scheme, with_hash, with_socket) = if server.is_mariadb {
            (Scheme::MysqlNative, "VIA mysql_native_password USING", "VIA unix_socket")
        } else {
            (Scheme::MysqlCachingSha2, "WITH caching_sha2_password AS", "WITH auth_socket")
        };
        match (&self.password, found) {
            (None, None) => script = script.plain(format!("IDENTIFIED {with_socket}")),
            (Some(password), _) if found.is_none_or(|found| found.password.is_none()) => {
                // Without the socket, this run could not log in again after it has set the password of root.
                let keeps_socket = (server.is_mariadb && self.is_administrator())
                    || (found.is_some() && self.definition(&server)?.contains("unix_socket"));
                script = script
                    .plain(format!("IDENTIFIED {with_hash} "))
                    .secret(password.hash(scheme)?, Encoding::Mysql);
                script = script.plain(if keeps_socket { " OR unix_socket" } else { "" });
                if found.is_some() && !server.is_mariadb {
                    script = script.plain(format!("; ALTER USER {account} DISCARD OLD PASSWORD"));
                }
            }
            _ => {}
        }
        let lock = if self.locked.or(found.and_then(|found| found.locked)) == Some(true) {
            " ACCOUNT LOCK;\n"
        } else {
            " ACCOUNT UNLOCK;\n"
        };
        let ssl = self
            .require_ssl
            .filter(|required| found.is_none_or(|found| found.require_ssl != Some(*required)));
        let ssl = ssl.map(|required| {
            format!("ALTER USER {account} REQUIRE {};\n", if required { "SSL" } else { "NONE" })
        });
        let lock = lock.to_owned() + &ssl.unwrap_or_default();
        let found = found.and_then(|found| found.grants.clone()).unwrap_or_default();
        server
            .call(script.plain(lock).plain(self.grant_statements(&found, server.has_wildcards)))
            .run()
    }

    fn delete(&self) -> Result<()> {
        let server = Server::at(&self.socket)?;
        let account = self.account();
        if !server.is_mariadb {
            runtime_sdk::log::warning(
                "MySQL keeps the open sessions of this account; end them with `KILL`",
            );
        }
        let end_sessions =
            if server.is_mariadb { format!("KILL USER {account}") } else { String::new() };
        server.call(format!("DROP USER {account}; {end_sessions}")).run()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_grant_is_parsed() {
        let stdout = "GRANT `staff` TO `a`@`%`\n\
            GRANT USAGE ON *.* TO `a`@`%` IDENTIFIED BY PASSWORD '*00'\n\
            GRANT ALL PRIVILEGES ON `my\\\\_db`.* TO `a`@`%` WITH GRANT OPTION\n\
            GRANT SELECT (`x`, `y`) ON `b`.`t` TO `a`@`%`";
        assert_eq!(
            format!("{:?}", parse_grants(stdout)),
            r#"{"(roles)": {"`staff`"}, "`b`.`t`": {"SELECT (`x`, `y`)"}, "`my\\_db`.*": {"all", "grant option"}}"#
        );
        assert_eq!(target("my_db.*", true).unwrap(), r"`my\_db`.*");
    }
}
