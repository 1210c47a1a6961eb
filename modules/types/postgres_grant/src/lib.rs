//! Resource type `postgres_grant`: the privileges of a PostgreSQL role on some objects.

use std::collections::BTreeSet;

use runtime_sdk::simple::*;
use sql_clients::postgres::{MAINTENANCE_DATABASE, PSQL, check_name, identifier, literal, psql};

/// The privileges of a PostgreSQL role on a database, a schema, or its tables, sequences or functions.
#[derive(Resource, Clone)]
#[resource(name = "postgres_grant")]
struct Grant {
    /// Role that gets the privileges. `public` stands for all roles.
    #[attribute(identity)]
    role: String,
    /// Name of the database.
    #[attribute(identity)]
    database: String,
    /// Objects that the privileges are on.
    #[attribute(identity, default = "database")]
    on: ObjectKind,
    /// Schema, unless the privileges are on the database.
    #[attribute(identity, default = "public")]
    schema: String,
    /// Port of the server, which selects its socket.
    #[attribute(identity, default = 5432)]
    port: u16,
    /// Name of one table, sequence or function, instead of all in the schema.
    #[attribute(identity)]
    name: Option<String>,
    /// Names of the tables, sequences or functions to leave alone, such as those that have a grant of their own.
    #[attribute(default = Vec::<String>::new())]
    except: Vec<String>,
    /// All privileges of the role on these objects, such as `select`, or `all`. Others are revoked.
    privileges: BTreeSet<String>,
}

#[derive(AttributeType, Clone, Copy, PartialEq)]
enum ObjectKind {
    Database,
    Schema,
    Tables,
    Sequences,
    Functions,
}

impl Grant {
    /// Returns the start of a query with the table `objects`: for each its `acl`, and the `prefix` and
    /// `target` of a statement about it. `grantee` has the id of the role.
    fn objects(&self) -> String {
        let schema = format!(
            "pg_namespace n, pg_database d WHERE nspname = {} AND datname = current_database()",
            literal(&self.schema)
        );
        let only = self.name.iter().map(|name| format!(" AND NAME = {}", literal(name)));
        let others = self.except.iter().map(|name| format!(" AND NAME <> {}", literal(name)));
        let named = |column: &str| -> String {
            only.clone()
                .chain(others.clone())
                .map(|template| template.replacen("NAME", column, 1))
                .collect()
        };
        let tables = named("relname");
        let has_defaults = self.name.is_none();
        let relations = |kinds: &str, word: &str, [letter, default_letter]: [char; 2]| {
            format!(
                "SELECT '', '{word} ' || c.oid::regclass, relacl, '{letter}' FROM pg_class c, {schema}
                   AND relnamespace = n.oid AND relkind IN ({kinds}) AND relowner <> (TABLE grantee){tables}
                 UNION ALL SELECT format('ALTER DEFAULT PRIVILEGES FOR ROLE %I IN SCHEMA %I', pg_get_userbyid(datdba), nspname),
                   '{word}S', (SELECT defaclacl FROM pg_default_acl WHERE defaclrole = datdba
                     AND defaclnamespace = n.oid AND defaclobjtype = '{default_letter}'), '{letter}' FROM {schema} AND {has_defaults}"
            )
        };
        let objects = match self.on {
            ObjectKind::Database => "SELECT '', format('DATABASE %I', datname), coalesce(datacl, acldefault('d', datdba)), 'd'
                FROM pg_database WHERE datname = current_database()".to_owned(),
            ObjectKind::Schema => format!("SELECT '', format('SCHEMA %I', nspname), coalesce(nspacl, acldefault('n', nspowner)), 'n' FROM {schema}"),
            ObjectKind::Tables => relations("'r', 'p', 'v', 'm', 'f'", "TABLE", ['r', 'r']),
            ObjectKind::Functions => format!(
                "SELECT '', 'ROUTINE ' || p.oid::regprocedure, coalesce(proacl, acldefault('f', proowner)), 'f' FROM pg_proc p, {schema}
                   AND pronamespace = n.oid AND proowner <> (TABLE grantee){}",
                named("proname")
            ),
            ObjectKind::Sequences => relations("'S'", "SEQUENCE", ['s', 'S']),
        };
        let grantee = match self.role.as_str() {
            "public" => "SELECT 0::oid".to_owned(),
            role => format!("SELECT oid FROM pg_roles WHERE rolname = {}", literal(role)),
        };
        format!("WITH grantee AS ({grantee}), objects (prefix, target, acl, kind) AS ({objects})")
    }

    /// Returns the `FROM` and `WHERE` clauses that select the default privileges of the role, for all creators.
    fn defaults(&self) -> Option<String> {
        let letter = match self.on {
            _ if self.name.is_some() => return None,
            ObjectKind::Tables => 'r',
            ObjectKind::Sequences => 'S',
            _ => return None,
        };
        Some(format!(
            "FROM pg_default_acl, aclexplode(defaclacl) a WHERE a.grantee = (TABLE grantee) AND a.grantee <> defaclrole
               AND defaclobjtype = '{letter}' AND defaclnamespace IN (0, to_regnamespace({}))",
            literal(&identifier(&self.schema))
        ))
    }

    /// Warns if a role that should have no privileges still has those of all roles.
    fn warn_of_public(&self) -> Result<()> {
        if !self.privileges.is_empty() || self.role == "public" || is_removal() {
            return Ok(());
        }
        let select = format!(
            "{} SELECT string_agg(DISTINCT lower(privilege_type), ', ') FROM grantee, objects, aclexplode(acl) a WHERE a.grantee = 0",
            self.objects()
        );
        let of_public = psql(self.port, &self.database, select).query()?;
        if !of_public.is_empty() {
            runtime_sdk::log::warning(&format!(
                "like all roles, `{}` still has {of_public}; to end that, declare the same grant with `role = \"public\"`",
                self.role
            ));
        }
        Ok(())
    }

    /// Returns the privileges that reach tables or sequences in other ways: on columns, and by default.
    fn indirect(&self) -> Result<Vec<String>> {
        let Some(defaults) = self.defaults() else { return Ok(Vec::new()) };
        let select = format!(
            "{} SELECT lower(privilege_type) || ' on columns' FROM pg_attribute, aclexplode(attacl) a
               WHERE a.grantee = (TABLE grantee) AND 'TABLE ' || attrelid::regclass IN (SELECT target FROM objects)
             UNION SELECT format('%s by default of %s%s', lower(privilege_type), defaclrole::regrole,
               CASE WHEN defaclnamespace = 0 THEN ' in all schemas, which only you can revoke' END) {defaults}",
            self.objects()
        );
        let is_declared = |line: &str| {
            self.privileges
                .iter()
                .any(|privilege| privilege == "all" || line.starts_with(privilege))
        };
        let listed = psql(self.port, &self.database, select).query()?;
        Ok(listed.lines().filter(|line| !is_declared(line)).map(str::to_owned).collect())
    }

    /// Revokes all privileges on each object, also those of other grantors, and grants the declared ones.
    fn change(&self) -> Result<()> {
        let role = literal(&if self.role == "public" {
            "PUBLIC".to_owned()
        } else {
            identifier(&self.role)
        });
        let privileges = self.privileges.iter().cloned().collect::<Vec<_>>().join(", ");
        let other_defaults = self.defaults().map(|defaults| format!(
            "format('ALTER DEFAULT PRIVILEGES FOR ROLE %s IN SCHEMA %s REVOKE %s ON %s FROM %s', defaclrole::regrole,
               defaclnamespace::regnamespace, privilege_type, CASE defaclobjtype WHEN 'r' THEN 'TABLES' ELSE 'SEQUENCES' END, {role})
             {defaults} AND defaclnamespace <> 0 AND '{privileges}' !~* ('all|' || privilege_type)"
        ));
        let statements = [
            Some(format!("format('%s REVOKE ALL ON %s FROM %s', prefix, target, {role}) FROM objects")),
            Some(format!(
                "DISTINCT format('SET ROLE %s; REVOKE %s ON %s FROM %s; RESET ROLE', a.grantor::regrole, privilege_type, target, {role})
                 FROM objects, aclexplode(acl) a WHERE a.grantee = (TABLE grantee) AND prefix = ''"
            )),
            other_defaults,
            (!privileges.is_empty()).then(|| format!("format('%s GRANT {privileges} ON %s TO %s', prefix, target, {role}) FROM objects")),
        ];
        let statements = statements
            .into_iter()
            .flatten()
            .map(|statement| format!("{} SELECT {statement} \\gexec\n", self.objects()));
        let needs_schema = self.on != ObjectKind::Database && !privileges.is_empty();
        let script = format!(
            "BEGIN READ WRITE; SELECT pg_advisory_xact_lock(hashtext('runtime grant')), {}::regnamespace;\n{}COMMIT",
            literal(&identifier(if needs_schema { &self.schema } else { "pg_catalog" })),
            statements.collect::<String>()
        );
        psql(self.port, &self.database, script).run()
    }

    /// Returns a grant for each object that is new in `except`, and still has the privileges of the last run.
    fn newly_excepted(&self) -> Result<Vec<Self>> {
        let Some(Value::Array(earlier)) = last_declared("except") else { return Ok(Vec::new()) };
        let mut grants = Vec::new();
        for name in self.except.iter().filter(|name| !earlier.contains(&name.as_str().into())) {
            let grant = Self { name: Some(name.clone()), except: Vec::new(), ..self.clone() };
            if grant.exists()? {
                grants.push(grant);
            }
        }
        Ok(grants)
    }

    fn without_privileges(&self) -> Self {
        Self { privileges: BTreeSet::new(), ..self.clone() }
    }
}

impl Simple for Grant {
    const NEEDS: &[Need] = &[PSQL.need()];
    const RIGHTS: &[&str] = &["privileges"];

    fn normalize(attribute: &str, value: Value) -> Value {
        match (attribute, value) {
            ("privileges", Value::Array(words)) if words.iter().all(Value::is_string) => {
                Value::from_iter(
                    words
                        .iter()
                        .filter_map(Value::as_str)
                        .map(str::to_lowercase)
                        .collect::<BTreeSet<_>>(),
                )
            }
            ("role", role) if role == "PUBLIC" => "public".into(),
            (_, value) => value,
        }
    }

    fn check_attributes(&self) -> Result<(), Diagnostic> {
        let names = [("role", &self.role), ("database", &self.database), ("schema", &self.schema)];
        names.into_iter().try_for_each(|(attribute, name)| check_name(attribute, name))?;
        require(
            self.on != ObjectKind::Database || self.schema == "public",
            "schema",
            "needs another value of `on`",
        )?;
        self.name.iter().try_for_each(|name| check_name("name", name))?;
        self.except.iter().try_for_each(|name| check_name("except", name))?;
        require(
            self.on != ObjectKind::Functions || self.name.iter().all(|name| !name.ends_with(')')),
            "name",
            "must have no arguments: it covers all functions of that name",
        )?;
        require(
            !matches!(self.on, ObjectKind::Database | ObjectKind::Schema)
                || (self.name.is_none() && self.except.is_empty()),
            "on",
            "must be `tables`, `sequences` or `functions` with `name` or `except`",
        )?;
        let known: &[&str] = match self.on {
            ObjectKind::Functions => &["execute"],
            ObjectKind::Database => &["connect", "create", "temporary"],
            ObjectKind::Schema => &["create", "usage"],
            ObjectKind::Tables => &[
                "delete",
                "insert",
                "maintain",
                "references",
                "select",
                "trigger",
                "truncate",
                "update",
            ],
            ObjectKind::Sequences => &["select", "update", "usage"],
        };
        let is_valid = self.privileges.iter().all(|privilege| known.contains(&privilege.as_str()));
        require(
            is_valid || self.privileges.iter().eq(["all"]),
            "privileges",
            &format!("must be `all`, or some of `{}`", known.join("`, `")),
        )
    }

    fn orders(&self) -> Vec<Order> {
        let after =
            |type_name, name: &str| Order::after(type_name, &[name.into(), self.port.into()]);
        let mut orders =
            vec![after("postgres_role", &self.role), after("postgres_database", &self.database)];
        // The grant for all objects revokes its privileges when this object enters its `except`.
        if self.name.is_some() {
            let [role, database, schema] =
                [&self.role, &self.database, &self.schema].map(|name| name.as_str().into());
            let on = runtime_sdk::json::value(&self.on).unwrap_or_default();
            orders.push(Order::after(
                "postgres_grant",
                &[role, database, on, schema, self.port.into(), Value::Null],
            ));
        }
        orders
    }

    fn get(&self) -> Result<Option<Self>> {
        let database =
            format!("SELECT 1 FROM pg_database WHERE datname = {}", literal(&self.database));
        if psql(self.port, MAINTENANCE_DATABASE, database).query()?.is_empty() {
            return Ok(None);
        }
        let select = format!(
            "{} SELECT json_agg(DISTINCT jsonb_build_array(
               ARRAY(SELECT lower(privilege_type) || CASE WHEN is_grantable THEN ' with grant option' ELSE '' END
                 FROM aclexplode(acl) a WHERE a.grantee = (TABLE grantee)),
               ARRAY(SELECT lower(privilege_type) FROM aclexplode(acldefault(kind::\"char\", 10))))) FROM objects",
            self.objects()
        );
        let rows: Vec<[BTreeSet<String>; 2]> =
            psql(self.port, &self.database, select).query_json()?.unwrap_or_default();
        if let Some(name) = self.name.as_ref()
            && rows.is_empty()
            && !self.privileges.is_empty()
        {
            return Err(Error::NotReady(format!(
                "`{name}` does not exist, or belongs to the role"
            )));
        }
        if self.on == ObjectKind::Functions && rows.is_empty() {
            return Ok(Some(self.clone()));
        }
        let held: BTreeSet<&String> = rows.iter().flat_map(|[held, _]| held).collect();
        let describe = |privilege: &String| {
            if rows.iter().all(|[held, _]| held.contains(privilege)) {
                privilege.clone()
            } else {
                format!("{privilege} on some")
            }
        };
        let has_all = self.privileges.contains("all")
            && !rows.is_empty()
            && rows.iter().all(|[held, all]| held == all);
        let mut privileges: BTreeSet<String> = if has_all {
            self.privileges.clone()
        } else {
            held.iter().copied().map(describe).collect()
        };
        privileges.extend(self.indirect()?);
        self.warn_of_public()?;
        Ok((!privileges.is_empty() || self.privileges.is_empty())
            .then(|| Self { privileges, ..self.clone() }))
    }

    fn exists(&self) -> Result<bool> {
        Ok(self.without_privileges().get()?.is_some_and(|found| !found.privileges.is_empty()))
    }

    fn problems(&self) -> Result<Vec<String>> {
        let names = self.newly_excepted()?.into_iter().filter_map(|grant| grant.name);
        Ok(names.map(|name| format!("`{name}` still has the privileges")).collect())
    }

    fn set(&self, _found: Option<&Self>) -> Result<()> {
        self.newly_excepted()?.iter().try_for_each(Self::delete)?;
        self.change()
    }

    fn delete(&self) -> Result<()> {
        self.without_privileges().change()
    }
}
