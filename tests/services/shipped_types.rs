//! The types for applications, judged by the real servers and tools. Each runs as a foreign module
//! under another name, with the rule that `module inspect` prints, and the files that its tools read.

use testkit::guests;
use testkit::machine::MachineOutput;

use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

/// The programs of a built-in type see these files without a request.
const CONFIGURATION_OF_TOOLS: &str = r#"files { read = ["/etc/modprobe.d/**", "/etc/systemd/system/**", "/root/.my.cnf", "/var/lib/dpkg/alternatives/**"] }"#;

struct ForeignSite {
    node: ServiceTestMachine,
    /// Names of the built-in types.
    types: &'static [&'static str],
}

/// Returns the name under which a type is loaded. The short ones also occur in the paths of their
/// programs, so these modules keep theirs, and replace the built-in type.
fn foreign_name(name: &str) -> String {
    if name.len() > 8 && name.contains('_') { format!("x{}", &name[1..]) } else { name.to_owned() }
}

impl ForeignSite {
    fn new(packages: &str, types: &'static [&'static str]) -> Self {
        let node = ServiceTestMachine::systemd_with(packages);
        let mut policy = testkit::ALLOW_BUILTINS.to_owned();
        for name in types {
            let mut component = runtime::builtins::ALL.named(name).unwrap().bytes().to_vec();
            for name in types {
                component = guests::renamed(&component, name, &foreign_name(name));
            }
            // A custom section gives it another digest.
            component.extend(b"\0\x02\x01x");
            let path = format!("/root/site/{name}.wasm");
            node.machine.write(&path, component);
            let rule =
                guests::policy_rule(&node.run(&["module", "inspect", &path]).success().stdout);
            policy += &rule.replacen('\n', &format!("\n{CONFIGURATION_OF_TOOLS}\n"), 1);
        }
        // No foreign module may write everywhere and run a program.
        node.machine.write("/etc/runtime/policy.hcl", policy.replace("[\"/**\"]", "[\"/srv/**\"]"));
        Self { node, types }
    }

    fn run(&self, command: &str, resources: &[(&str, &str)]) -> MachineOutput {
        let block = |name: &&str| {
            format!("module \"{}\" {{ source = \"./{name}.wasm\" }}\n", foreign_name(name))
        };
        let declare = |(index, (name, attributes)): (usize, &(&str, &str))| {
            resource(&foreign_name(name), &format!("r{index}"), attributes)
        };
        let resources = resources.iter().enumerate().map(declare);
        self.node.compile(&self.types.iter().map(block).chain(resources).collect::<String>());
        self.node.site(command)
    }

    /// Checks that an apply changes something, and that a plan then finds nothing to do.
    #[track_caller]
    fn converges(&self, resources: &[(&str, &str)]) {
        let _ = self.run("apply", resources).exits_with(2);
        let _ = self.node.site("plan").success();
    }

    #[track_caller]
    fn fails(&self, resources: &[(&str, &str)], reason: &str) {
        let applied = self.run("apply", resources);
        assert!(matches!(applied.code, Some(1 | 3)), "{applied}");
        assert_contains(&applied, reason);
    }

    #[track_caller]
    fn shell(&self, script: &str) -> String {
        self.node.machine.shell(script)
    }

    fn succeeds(&self, script: &str) -> bool {
        self.node.machine.run(&["sh", "-c", script]).code == Some(0)
    }
}

#[test]
fn postgresql_grants_exactly_what_is_declared() {
    let site =
        ForeignSite::new("postgresql", &["postgres_role", "postgres_database", "postgres_grant"]);
    site.shell("pg_ctlcluster 15 main start || true; until pg_isready -q; do sleep 0.1; done");
    let as_role = |role: &str, sql: &str| {
        site.succeeds(&format!(
            "PGPASSWORD=hunter2 psql -h 127.0.0.1 -U {role} \"it's\" -c '{sql}'"
        ))
    };
    let role = |name: &str| format!(r#"name = "{name}"; password = sensitive("hunter2")"#);
    let grant = |list: &str| {
        format!(r#"role = "reader"; database = "it's"; on = "tables"; privileges = {list}"#)
    };
    let database = r#"name = "it's"; owner = "app"; encoding = "utf-8"; extensions = ["pg_trgm"]"#;
    let (app, reader) = (role("app"), role("reader"));
    let with = |grant: &str| {
        site.converges(&[
            ("postgres_grant", grant),
            ("postgres_database", database),
            ("postgres_role", &app),
            ("postgres_role", &reader),
        ]);
    };
    with(&grant(r#"["select"]"#));
    assert!(
        as_role("app", "create table t (n serial)") && as_role("app", "select show_trgm($$a$$)")
    );
    assert!(as_role("reader", "select * from t") && !as_role("reader", "delete from t"));
    let _ = site.node.site("plan").success();
    assert!(as_role("app", "grant delete on t to reader"));
    with(&grant(r#"["select"]"#));
    assert!(!as_role("reader", "delete from t"));
    with(&grant(r#"["all"]"#));
    assert!(as_role("reader", "delete from t"));
    with(&grant("[]"));
    assert!(as_role("app", "grant select (n) on t to reader"));
    site.shell("cd /; su postgres -c \"psql -c \\\"alter role reader bypassrls valid until '2001-01-01'\\\"\"");
    with(&grant("[]"));
    assert!(!as_role("reader", ""), "an expired password stays expired");
    site.shell("cd /; su postgres -c \"psql -c \\\"alter role reader valid until 'infinity'\\\"\"");
    assert!(!as_role("reader", "select * from t"));

    assert!(as_role(
        "app",
        "create table u (n int); create function f() returns int return 1; revoke all on function f from public"
    ));
    site.converges(&[
        ("postgres_grant", &grant(r#"["select"]; except = ["u"]"#)),
        ("postgres_grant", &grant(r#"["insert"]; name = "u""#)),
        ("postgres_grant", &grant(r#"["execute"]"#).replace("tables", "functions")),
    ]);
    assert!(
        as_role("reader", "insert into u select f() from t")
            && !as_role("reader", "select * from u")
    );

    site.fails(
        &[("postgres_database", r#"name = "it's"; encoding = "latin1""#)],
        "cannot be changed",
    );
    site.fails(&[("postgres_role", r#"name = "app"; ensure = "absent""#)], "owner of database");
    assert!(!as_role("app", "") && as_role("reader", ""));
    site.converges(&[
        ("postgres_role", r#"name = "app"; ensure = "absent""#),
        ("postgres_database", r#"name = "it's"; owner = "app"; ensure = "absent""#),
        ("postgres_role", r#"name = "reader"; ensure = "absent""#),
    ]);
    assert_eq!(site.shell("cd /; su postgres -c \"psql -Atc '\\du app'\""), "");
}

#[test]
fn mariadb_account_has_its_password_and_grants() {
    let site = ForeignSite::new("mariadb-server", &["mysql_database", "mysql_user"]);
    site.shell("systemctl start mariadb; mariadb -e 'create database myxapp'");
    let as_app = |password: &str, sql: &str| {
        site.succeeds(&format!("mariadb -u app -p{password} -e '{sql}'"))
    };
    let with = |password: &str, privileges: &str| {
        let user = format!(
            r#"name = "app"; locked = false; password = sensitive("{password}"); grants = {{ "my_app.*" = {privileges} }}"#
        );
        site.converges(&[
            ("mysql_user", &user),
            ("mysql_database", r#"name = "my_app"; collation = "utf8mb4_bin""#),
        ]);
    };
    with("first-one", r#"["all"]"#);
    assert!(
        as_app("first-one", "create table my_app.t (n int)") && !as_app("first-one", "use myxapp")
    );
    site.shell("mariadb -e 'create role r; grant r to app@localhost; grant select (n) on my_app.t to app@localhost; grant process on *.* to app@localhost with grant option'");
    site.shell(
        r"mariadb -e 'create table my_app.`
GRANT ALL ON *.* FROM app@localhost;GRANT ALL ON *.* TO app;#` (n int); grant select on my_app.`
GRANT ALL ON *.* FROM app@localhost;GRANT ALL ON *.* TO app;#` to app@localhost' --comments",
    );
    with("second-one", r#"["select"]"#);
    for accident in [
        "ACCOUNT LOCK",
        "PASSWORD EXPIRE",
        "IDENTIFIED VIA mysql_native_password USING PASSWORD('second-one') OR mysql_native_password USING PASSWORD('first-one')",
    ] {
        site.shell(&format!("mariadb -e \"ALTER USER app@localhost {accident}\""));
        with("second-one", r#"["select"]"#);
    }
    assert!(as_app("second-one", "select * from my_app.t") && !as_app("first-one", ""));
    assert!(!as_app("second-one", "drop table my_app.t"));
    assert_eq!(
        site.shell(
            "mariadb -Ne 'show grants for app@localhost' | grep -vc 'GRANT USAGE ON \\*.*[^N]$'"
        ),
        "1\n"
    );

    site.shell("mariadb -e 'create database shop_1'");
    let grants = r#"grants = { "shop_%.*" = ["all"], "*.*" = ["replication client", "replication replica"] }"#;
    site.converges(&[("mysql_user", &format!(r#"name = "app"; {grants}"#))]);
    assert!(as_app("second-one", "use shop_1; show master status"));
    site.converges(&[("mysql_user", r#"name = "app"; require_ssl = true"#)]);
    assert!(!site.succeeds("mariadb --skip-ssl -h 127.0.0.1 -u app -psecond-one -e ''"));

    site.shell(r"printf '[mysql]\ntable\nraw\nverbose\n' > /root/.my.cnf");
    site.fails(&[("mysql_user", r#"name = "app"; ensure = "absent""#)], "such as `verbose`");
    site.shell("sed -i /verbose/d /root/.my.cnf");
    site.converges(&[
        ("mysql_user", r#"name = "root"; password = sensitive("third-one")"#),
        ("mysql_user", r#"name = "open""#),
    ]);
    assert!(site.succeeds("mariadb -e ''") && !site.succeeds("mariadb -u open -e ''"));
    site.converges(&[
        ("mysql_user", r#"name = "app"; ensure = "absent""#),
        ("mysql_database", r#"name = "my_app"; character_set = "latin1""#),
    ]);
    assert!(
        !as_app("second-one", "")
            && site.shell("mariadb -e 'show create database my_app'").contains("latin1")
    );
}

#[test]
fn checkout_follows_its_revision_and_loses_no_work() {
    let site = ForeignSite::new("git", &["git"]);
    let commit = |directory: &str, script: &str| {
        site.shell(&format!("cd {directory}; {script}; git add -A; git commit -qm next"));
    };
    site.shell(
        "git config --system user.name a; git config --system user.email a@b; git config --system safe.directory '*'
         useradd app; git init -qb main /opt/app; git init -qb main /opt/library
         systemd-run -q git daemon --listen=127.0.0.1 --export-all --base-path=/opt
         until grep -qi ':24ca 00000000:0000 0A' /proc/net/tcp; do sleep 0.1; done",
    );
    commit("/opt/library", "echo library > file");
    commit(
        "/opt/app",
        "echo one > file; echo local > .gitignore; git submodule add -q git://127.0.0.1/library",
    );
    site.shell("git -C /opt/app tag -am one v1");
    let declare = |more: &str| {
        format!(r#"path = "/srv/app"; url = "git://127.0.0.1/app"; user = "app"; {more}"#)
    };
    let (main, tag) = (declare(r#"revision = "main""#), declare(r#"revision = "v1""#));
    site.node.machine.write(
        "/etc/runtime/policy.hcl",
        site.node
            .machine
            .read("/etc/runtime/policy.hcl")
            .replace("\"tcp:*\"", "\"tcp:127.0.0.1:9418\""),
    );
    site.converges(&[("git", &tag)]);
    assert_eq!(
        site.shell("cd /srv/app; cat file library/file; stat -c %U file"),
        "one\nlibrary\napp\n"
    );
    commit("/opt/app", "echo two > file; git tag -fam two v1");
    let _ = site.node.site("plan").success();
    site.shell("git -C /opt/app tag -fam two v1");
    site.converges(&[("git", &tag)]);

    site.shell("echo mine > /srv/app/file");
    site.fails(&[("git", &main)], "somebody has changed `file`");
    site.shell("su app -c 'git -C /srv/app commit -qam mine'");
    site.fails(&[("git", &main)], "on no branch");
    site.converges(&[("git", &declare("force = true"))]);
    site.shell("echo mine > /srv/app/local");
    commit("/opt/app", "echo theirs > local; git add -f local");
    site.fails(&[("git", &main)], "overwritten");
    site.fails(&[("git", &declare(r#"ensure = "absent""#))], "that the repository lacks");
    assert_eq!(site.shell("cat /srv/app/local; rm /srv/app/local"), "mine\n");
    for (work, discard) in [
        (
            "git -C library commit --allow-empty -qm mine",
            "git submodule -q update; git -C library reflog expire --all",
        ),
        ("git config status.showUntrackedFiles no; touch notes", "rm notes"),
        (
            "git update-ref refs/remotes/origin/gone $(git commit-tree -m mine HEAD^{tree})",
            "git update-ref -d refs/remotes/origin/gone",
        ),
        ("git update-index --assume-unchanged file", "git update-index --no-assume-unchanged file"),
    ] {
        site.shell(&format!("cd /srv/app; su app -c '{work}'"));
        site.fails(&[("git", &declare(r#"ensure = "absent""#))], "that the repository lacks");
        site.shell(&format!("cd /srv/app; su app -c '{discard}'"));
    }
    site.shell("mv /opt/app /opt/away");
    site.fails(&[("git", &declare(r#"ensure = "absent""#))], "not exported");
    site.shell("mv /opt/away /opt/app");
    let as_root = |more: &str| declare(more).replace(r#"user = "app"; "#, "");
    site.fails(&[("git", &as_root(r#"ensure = "absent""#))], "another user can change `/srv/app");
    site.converges(&[("git", &declare(r#"ensure = "absent""#))]);
    assert!(!site.node.machine.has("/srv/app"));
    site.shell("install -d -g app -m 775 /srv/app");
    site.fails(&[("git", &as_root(""))], "another user can change `/srv/app`");
}

#[test]
fn pip_repairs_its_environment() {
    let site = ForeignSite::new("python3-venv", &["pip"]);
    site.shell("useradd app");
    let declare = |more: &str| {
        format!(r#"path = "/srv/venv"; user = "app"; index = "/srv/servers/wheels"; {more}"#)
    };
    let gunicorn = declare(r#"packages = ["Gunicorn>=23"]"#);
    site.converges(&[("pip", &gunicorn)]);
    site.shell("rm -r /srv/venv/lib/*/site-packages/packaging*");
    site.converges(&[("pip", &gunicorn)]);
    assert!(site.shell("/srv/venv/bin/gunicorn --version").contains("23.0.0"));
    site.fails(&[("pip", &declare(r#"packages = ["gunicorn==1"]"#))], "No matching distribution");
    site.shell("cp -a /srv/venv /srv/copy; install -d -o app /srv/full /srv/full/bin; touch /srv/venv/lib/notes");
    site.fails(&[("pip", &gunicorn.replace("/venv", "/copy"))], "at another path");
    site.fails(&[("pip", &gunicorn.replace("/venv", "/full"))], "has `bin`");
    site.fails(&[("pip", &format!(r#"{gunicorn}; ensure = "absent""#))], "the whole environment");
    let _ = site.run("plan", &[("pip", &format!("{gunicorn}; upgrade = true"))]).success();
    site.fails(&[("pip", &declare(r#"ensure = "absent""#))], "`lib/notes`");
    site.shell("rm /srv/venv/lib/notes");
    site.converges(&[("pip", &declare(r#"ensure = "absent""#))]);
}

#[test]
fn debian_tools_show_the_declared_choices() {
    let site = ForeignSite::new("less", &["alternative", "debconf"]);
    let resources = [
        ("alternative", r#"name = "pager"; target = "/usr/bin/less""#),
        ("debconf", r#"question = "postfix/mailname"; value = "mail.example.org""#),
        ("debconf", r#"question = "postfix/main_mailer_type"; value = "Internet Site""#),
        ("debconf", r#"question = "slapd/password1"; password = sensitive("hunter2")"#),
    ];
    site.converges(&resources);
    assert!(site.shell("update-alternatives --query pager").contains("Status: manual"));
    assert_eq!(site.shell("echo GET slapd/password1 | debconf-communicate"), "0 hunter2\n");
    assert_eq!(
        site.shell("apt-get install -qqy postfix > /dev/null 2>&1; cat /etc/mailname"),
        "mail.example.org\n"
    );
    site.shell("echo SET slapd/password1 other | debconf-communicate");
    site.converges(&resources);
    assert_eq!(site.shell("echo GET slapd/password1 | debconf-communicate"), "0 hunter2\n");
    site.shell("echo SET slapd/password1 | debconf-communicate");
    let _ = site.node.site("plan").success();
    site.shell("update-alternatives --set pager /bin/more");
    site.converges(&resources);
    assert_eq!(site.shell("realpath /usr/bin/pager"), "/usr/bin/less\n");
    site.fails(
        &[("debconf", r#"question = "postfix/mailname"; password = sensitive("hunter2")"#)],
        "ask for one",
    );
    site.fails(
        &[("debconf", r#"question = "a/b"; password = sensitive("hunter2\nc c/d string e")"#)],
        "control character",
    );
    site.converges(&[
        ("debconf", r#"question = "a/b"; password = sensitive("hunter3")"#),
        ("debconf", r#"question = "a/c"; password = sensitive("hunter4")"#),
    ]);
    site.shell(
        "update-alternatives --install /usr/bin/x x /bin/true 1 --slave /usr/bin/y y /bin/false",
    );
    for _ in ["chosen", "repaired"] {
        site.converges(&[("alternative", r#"name = "x"; target = "/bin/true""#)]);
        site.shell("rm /usr/bin/y");
    }
    site.fails(&[("alternative", r#"name = "pager"; target = "/bin/cat""#)], "does not exist");
    site.converges(&[(
        "alternative",
        r#"name = "pager"; target = "/bin/cat"; link = "/usr/bin/pager""#,
    )]);
    assert_eq!(site.shell("realpath /usr/bin/pager"), "/usr/bin/cat\n");
}

#[test]
fn modprobe_obeys_the_files_of_a_module() {
    let site = ForeignSite::new("kmod", &["kernel_module"]);
    site.shell("rm -rf /etc/modprobe.d /etc/modules-load.d; mkdir -p /lib/modules/$(uname -r); cd /lib/modules/$(uname -r)
        echo kernel/inside.ko > modules.builtin; touch modules.order modules.builtin.modinfo; depmod");
    let resources = [
        ("kernel_module", r#"name = "usb-storage"; state = "blocked""#),
        ("kernel_module", r#"name = "inside"; options = "a=1""#),
    ];
    site.converges(&resources);
    site.shell("echo 'options inside b=2' >> /etc/modprobe.d/zz-runtime-inside.conf");
    site.converges(&resources);
    assert_eq!(
        site.shell(
            "modprobe -c | grep 'usb_storage\\|^options inside'; cat /etc/modules-load.d/runtime-*"
        ),
        "blacklist usb_storage\ninstall usb_storage /bin/false\noptions inside a=1\ninside\n"
    );
    for line in [
        "install usb_storage /sbin/modprobe -i usb_storage",
        "blacklist inside",
        "options inside a=2",
    ] {
        site.shell(&format!("echo {line} > /etc/modprobe.d/zzz.conf"));
        site.fails(&resources, line);
    }
    site.fails(&[("kernel_module", r#"name = "missing""#)], "not found");
    assert!(!site.node.machine.has("/etc/modules-load.d/runtime-missing.conf"));
}

#[test]
fn key_is_never_replaced() {
    let site = ForeignSite::new("openssh-client", &["key_pair"]);
    site.shell("useradd app");
    let key = [("key_pair", r#"path = "/srv/key"; owner = "app"; comment = "app@web""#)];
    site.converges(&key);
    let state = || {
        site.shell(
            "su app -c 'ssh-keygen -yf /srv/key'; cat /srv/key.pub; stat -c '%U %a' /srv/key*",
        )
    };
    let first = state();
    let public = first.lines().next().unwrap().trim();
    assert!(first.ends_with(&format!("{public} app@web\napp 600\napp 644\n")), "{first}");
    for accident in
        ["rm /srv/key.pub", "echo ssh-ed25519 AAAA > /srv/key.pub", "chmod 644 /srv/key"]
    {
        site.shell(accident);
        site.converges(&key);
        assert_eq!(state(), first);
    }
    site.fails(
        &[("key_pair", r#"path = "/srv/key"; owner = "app"; algorithm = "rsa""#)],
        "no run replaces a key",
    );
    site.shell("su app -c 'ssh-keygen -qpN a-passphrase -f /srv/key'");
    site.fails(&key, "passphrase");
    site.fails(&[("key_pair", r#"path = "/srv/key""#)], "the key of another user");
    site.shell("echo text > /srv/notes");
    site.fails(&[("key_pair", r#"path = "/srv/notes"; ensure = "absent""#)], "no private key");
    assert_eq!(site.shell("cat /srv/key.pub"), format!("{public} app@web\n"));
}

#[test]
fn declared_type_converges_under_its_rule() {
    let text = include_str!("../../docs/examples/modules/postgres_schema.type.hcl");
    assert!(text.lines().count() <= 30);
    let node = ServiceTestMachine::systemd_with("postgresql");
    node.machine.check("command -v cargo").exits_with(127);
    node.machine
        .shell("pg_ctlcluster 15 main start || true; until pg_isready -q; do sleep 0.1; done");
    let path = "/root/site/postgres_schema.type.hcl";
    node.machine.write(path, text);
    let inspected = node.run(&["module", "inspect", path]).success();
    assert_contains(&inspected, "acts as postgres");
    node.machine.write("/etc/runtime/policy.hcl", guests::policy_rule(&inspected.stdout));
    let manifest = |more: &str| {
        "module \"postgres_schema\" { source = \"./postgres_schema.type.hcl\" }\n".to_owned()
            + &resource(
                "postgres_schema",
                "a",
                &format!(r#"name = "it's"; database = "postgres"; {more}"#),
            )
    };
    let schemas = || node.machine.shell("cd /; su postgres -c \"psql -Atc '\\dn it*'\"");
    node.machine.write(
        "/root/samples.hcl",
        resource("postgres_schema", "a", r#"name = "a"; database = "b""#),
    );
    let _ = node.run(&["module", "check", path, "--declaration=/root/samples.hcl"]).success();
    for (more, expected) in [
        ("", "it's|postgres\n"),
        (r#"owner = "pg_monitor""#, "it's|pg_monitor\n"),
        (r#"ensure = "absent""#, ""),
    ] {
        let _ = node.converges(&manifest(more));
        assert_eq!(schemas(), expected);
    }
    node.machine.write(path, text.replace("DROP SCHEMA", "DROP  SCHEMA"));
    node.compile(&manifest(""));
    assert_contains(&node.site("apply").exits_with(4), "allows another version");
}

#[test]
fn renamed_role_leaves_no_access_behind() {
    let node = ServiceTestMachine::systemd_with("postgresql");
    let sql = |script: &str| {
        node.machine.write("/tmp/script.sql", script);
        node.machine.shell("cd /; su postgres -c 'psql -vON_ERROR_STOP=1 -Atqf /tmp/script.sql'")
    };
    node.machine
        .shell("pg_ctlcluster 15 main start || true; until pg_isready -q; do sleep 0.1; done");
    let manifest = |name: &str| {
        let grant = format!(
            r#"role = "{name}"; database = "postgres"; on = "tables"; privileges = ["select"]"#
        );
        "manifest {\nname = \"site\"\nremoved = \"delete\"\n}\n".to_owned()
            + &resource("postgres_role", "a", &format!(r#"name = "{name}""#))
            + &resource("postgres_grant", "a", &grant)
    };
    sql("CREATE TABLE t (n int); CREATE ROLE other; GRANT DELETE ON t TO other WITH GRANT OPTION");
    let _ = node.converges(&manifest("one"));
    sql(
        "SET ROLE other; GRANT DELETE ON t TO one; ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT SELECT, INSERT ON TABLES TO one",
    );
    let _ = node.converges(&manifest("one"));
    assert_eq!(sql("SELECT has_table_privilege('one', 't', 'delete')"), "f\n");
    let _ = node.converges(&manifest("two"));
    assert_eq!(sql("SELECT rolname FROM pg_roles WHERE rolname IN ('one', 'two')"), "two\n");
}
