//! Resource type `mysql_database`: a database of the local MariaDB or MySQL server.

use runtime_sdk::simple::*;
use sql_clients::check_name;
use sql_clients::mysql::{self, Server, identifier, literal};

/// A database of the local MariaDB or MySQL server.
#[derive(Resource, Clone)]
#[resource(name = "mysql_database", holds_data)]
struct Database {
    /// Name of the database.
    #[attribute(identity)]
    name: String,
    /// Socket of the server. Red Hat and its relatives have `/var/lib/mysql/mysql.sock`.
    #[attribute(identity, default = "/run/mysqld/mysqld.sock")]
    socket: String,
    /// Character set of new tables, such as `utf8mb4`.
    character_set: Option<String>,
    /// Collation of new tables, such as `utf8mb4_bin`.
    collation: Option<String>,
}

impl Simple for Database {
    const NEEDS: &[Need] = &mysql::NEEDS;

    fn check_attributes(&self) -> Result<(), Diagnostic> {
        for (attribute, name) in
            [("character_set", &self.character_set), ("collation", &self.collation)]
        {
            let Some(name) = name else { continue };
            let is_word = !name.is_empty()
                && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'));
            require(is_word, attribute, "must have only lower-case letters, digits and `_`")?;
            let is_alias = name.split('_').next() == Some("utf8");
            require(
                !is_alias,
                attribute,
                "must say `utf8mb4` or `utf8mb3`, since servers differ on `utf8`",
            )?;
        }
        check_name("name", &self.name, 64)?;
        mysql::check_socket(&self.socket)
    }

    fn exists(&self) -> Result<bool> {
        let is_system = ["mysql", "sys", "performance_schema"].contains(&self.name.as_str());
        require(!is_system, "ensure", "cannot drop a database of the server itself")?;
        Ok(self.get()?.is_some())
    }

    fn get(&self) -> Result<Option<Self>> {
        let select = format!(
            "SELECT JSON_ARRAY(default_character_set_name, default_collation_name) FROM information_schema.schemata
             WHERE IF(@@lower_case_table_names, LOWER(schema_name) = LOWER({0}), BINARY schema_name = BINARY {0})",
            literal(&self.name)
        );
        let found = Server::at(&self.socket)?.call(select).query_json()?;
        Ok(found.map(|(character_set, collation)| Self {
            character_set,
            collation,
            ..self.clone()
        }))
    }

    fn set(&self, found: Option<&Self>) -> Result<()> {
        let verb = if found.is_some() { "ALTER" } else { "CREATE" };
        let mut script = format!("{verb} DATABASE {}", identifier(&self.name));
        script.extend(self.character_set.iter().map(|name| format!(" CHARACTER SET {name}")));
        script.extend(self.collation.iter().map(|name| format!(" COLLATE {name}")));
        Server::at(&self.socket)?.call(script).run()
    }

    fn delete(&self) -> Result<()> {
        Server::at(&self.socket)?.call(format!("DROP DATABASE {}", identifier(&self.name))).run()
    }
}
