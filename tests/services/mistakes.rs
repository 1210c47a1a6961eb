//! An ordinary mistake that could lose data, show a secret or keep access gets a warning in the plan.

use super::fixture::{ServiceTestMachine, assert_contains, resource};

#[test]
fn plan_warns_of_ordinary_mistakes() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell("mkdir -p /etc/sudoers.d /srv/app; install -m 640 /dev/null /srv/app/.env");
    let hash = node.machine.shell(r#"perl -e 'print crypt("a", q($6$salt))'"#);
    let user =
        resource("user", "a", &format!("name = \"ada\"; password_hash = sensitive({hash:?})"));
    let rule = resource(
        "file",
        "a",
        r#"path = "/etc/sudoers.d/a"; content = "ada ALL=ALL\n"; mode = "0440""#,
    );
    let _ = node.converges(&(user + &rule));
    for (type_name, attributes, warning) in [
        (
            "file",
            r#"path = "/etc/issue"; content = sensitive("hunter2")"#,
            "every user can read the file",
        ),
        (
            "file",
            r#"path = "/etc/sudoers.d/a"; content = sensitive("ada ALL=ALL\n# edited\n"); mode = "0400""#,
            "`content` was not sensitive in the last run",
        ),
        ("permissions", r#"path = "/srv/app"; mode = "a+rX""#, "get new readers, such as `.env`"),
        (
            "permissions",
            r#"path = "/srv/app"; owner = "nobody""#,
            "get new readers, such as `.env`",
        ),
        ("permissions", r#"path = "/srv/app"; group = "users""#, "get new readers, such as `.env`"),
        ("user", r#"name = "ada""#, "the password is no longer declared, but still works"),
        ("user", r#"name = "ada""#, "the access that `file.a` no longer declares has not ended"),
        (
            "exec",
            r#"shell = "true"; unless = ["/bin/sh", "-c", "blkidd"]"#,
            "`unless` could not start a program",
        ),
        (
            "exec",
            r#"command = ["/bin/echo", sensitive("hunter2")]; always = true"#,
            "can see the sensitive argument",
        ),
    ] {
        assert_contains(&node.manifest("plan", &resource(type_name, "a", attributes)), warning);
    }
}
