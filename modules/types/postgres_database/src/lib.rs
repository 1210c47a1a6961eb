//! Resource type `postgres_database`: a database of the local PostgreSQL server.

use std::collections::BTreeSet;

use runtime_sdk::simple::*;
use sql_clients::postgres::{MAINTENANCE_DATABASE, PSQL, check_name, identifier, literal, psql};

/// A database of the local PostgreSQL server.
#[derive(Resource, Clone)]
#[resource(name = "postgres_database", holds_data)]
struct Database {
    /// Name of the database. Case matters.
    #[attribute(identity)]
    name: String,
    /// Port of the server, which selects its socket.
    #[attribute(identity, default = 5432)]
    port: u16,
    /// Role that owns it. A new database without it belongs to `postgres`.
    owner: Option<String>,
    /// Encoding of its text, such as `UTF8`. It cannot be changed later.
    encoding: Option<String>,
    /// Locale for sorting and for classes of characters, such as `C.UTF-8`. It cannot be changed later.
    locale: Option<String>,
    /// Extensions to create in it. Others stay.
    extensions: Option<BTreeSet<String>>,
}

impl Database {
    fn sql(&self, script: String) -> Call {
        psql(self.port, MAINTENANCE_DATABASE, script)
    }

    fn select(&self, columns: &str) -> Call {
        self.sql(format!(
            "SELECT {columns} FROM pg_database d WHERE datname = {}",
            literal(&self.name)
        ))
    }
}

/// Returns true for two spellings of one locale, such as `en_US.UTF-8` and `en_US.utf8`.
fn is_same_locale(left: &str, right: &str) -> bool {
    left.replace('-', "").eq_ignore_ascii_case(&right.replace('-', ""))
}

impl Simple for Database {
    const NEEDS: &[Need] = &[PSQL.need()];

    fn check_attributes(&self) -> Result<(), Diagnostic> {
        let options =
            [("owner", &self.owner), ("encoding", &self.encoding), ("locale", &self.locale)];
        let options =
            options.into_iter().filter_map(|(attribute, value)| Some((attribute, value.as_ref()?)));
        let extensions = self.extensions.iter().flatten().map(|name| ("extensions", name));
        options
            .chain(extensions)
            .chain([("name", &self.name)])
            .try_for_each(|(attribute, name)| check_name(attribute, name))
    }

    fn orders(&self) -> Vec<Order> {
        let after = |owner: &String| {
            Order::after("postgres_role", &[owner.as_str().into(), self.port.into()])
        };
        self.owner.iter().map(after).collect()
    }

    fn exists(&self) -> Result<bool> {
        let is_system = ["postgres", "template0", "template1"].contains(&self.name.as_str());
        require(!is_system, "ensure", "cannot drop a database of the server itself")?;
        Ok(!self.select("1").query()?.is_empty())
    }

    fn get(&self) -> Result<Option<Self>> {
        let columns = format!(
            "json_build_array(pg_get_userbyid(datdba), pg_encoding_to_char(encoding),
               encoding = pg_char_to_encoding({}), coalesce(to_jsonb(d)->>'datlocale', to_jsonb(d)->>'daticulocale', datcollate), datctype)",
            literal(self.encoding.as_deref().unwrap_or_default())
        );
        let Some((owner, encoding, has_encoding, collation, classes)) =
            self.select(&columns).query_json::<(_, String, bool, String, String)>()?
        else {
            return Ok(None);
        };
        let other_encoding = if has_encoding {
            None
        } else {
            self.encoding.as_ref().map(|_| ("encoding", &encoding))
        };
        let is_other = |found: &&String| {
            self.locale.as_ref().is_some_and(|locale| !is_same_locale(locale, found))
        };
        let other_locale =
            [&collation, &classes].into_iter().find(is_other).map(|locale| ("locale", locale));
        if let Some((attribute, found)) = other_encoding.or(other_locale) {
            let message =
                format!("the database has the {attribute} `{found}`, which cannot be changed");
            return Err(Diagnostic::at(attribute, message)
                .hint("declare that, or dump it into a new database")
                .into());
        }
        let mut extensions = self.extensions.clone();
        if let Some(wanted) = &mut extensions {
            let installed =
                psql(self.port, &self.name, "SELECT extname FROM pg_extension").query()?;
            wanted.retain(|name| installed.lines().any(|line| line == name));
        }
        Ok(Some(Self { owner, extensions, ..self.clone() }))
    }

    fn set(&self, found: Option<&Self>) -> Result<()> {
        let name = identifier(&self.name);
        let owner = self.owner.as_deref().map(identifier);
        if found.is_none() {
            let mut script = format!("CREATE DATABASE {name}");
            script.extend(owner.map(|owner| format!(" OWNER {owner}")));
            script.extend(
                self.encoding.iter().map(|encoding| format!(" ENCODING {}", literal(encoding))),
            );
            script.extend(self.locale.iter().map(|locale| format!(" LOCALE {}", literal(locale))));
            script.extend(
                self.encoding.as_ref().or(self.locale.as_ref()).map(|_| " TEMPLATE template0"),
            );
            self.sql(script).run()?;
        } else if let Some(owner) = owner {
            self.sql(format!("ALTER DATABASE {name} OWNER TO {owner}")).run()?;
        }
        // An extension goes into the first schema of the path, unless it has its own.
        let create = |name: &String| {
            format!(
                "SET search_path = public; CREATE EXTENSION IF NOT EXISTS {} CASCADE;\n",
                identifier(name)
            )
        };
        let script: String = self.extensions.iter().flatten().map(create).collect();
        if script.is_empty() { Ok(()) } else { psql(self.port, &self.name, script).run() }
    }

    fn delete(&self) -> Result<()> {
        self.sql(format!("DROP DATABASE {}", identifier(&self.name))).run()
    }
}
