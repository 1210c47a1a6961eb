//! A suggested policy allows its manifest, and refuses the next one that wants more.

use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

/// Installs the policy that is suggested for a manifest, and returns its text.
fn suggest(node: &ServiceTestMachine, manifest: &str) -> String {
    node.machine.write("/root/site/site.hcl", manifest);
    let policy = node.run(&["policy", "suggest", "/root/site/site.hcl"]).success().stdout;
    node.machine.write("/etc/runtime/policy.hcl", &policy);
    policy
}

#[test]
fn suggested_policy_allows_nothing_else() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell(
        "useradd --create-home mallory; install -o mallory /bin/true /home/mallory/job; mkdir -p -m 700 /etc/runtime/secrets
         printf hunter2 > /etc/runtime/secrets/db; chmod 600 /etc/runtime/secrets/db",
    );
    let exec = |attributes: &str| resource("exec", "a", &format!("always = true; {attributes}"));
    let file =
        |attributes: &str| resource("file", "a", &format!("path = \"/srv/a\"; {attributes}"));
    let user = |attributes: &str| resource("user", "app", &format!("name = \"app\"; {attributes}"));
    let with_foreign_owner = |attributes: &str| {
        file(attributes) + &resource("file", "b", r#"path = "/srv/b"; owner = "mallory""#)
    };
    let mount = |attributes: &str| {
        resource("mount", "a", &format!("path = \"/mnt\"; live = false; {attributes}"))
    };
    let debconf = r#"command = ["/bin/true"]; environment = { DEBIAN_FRONTEND = "Noninteractive BEGIN { system(q(id)) } #" }"#;
    let source = resource("exec", "first", r#"command = ["/bin/true"]; always = true"#);
    for (allowed, attack) in [
        (
            source.clone() + &exec(r#"command = ["/bin/echo", exec.first.stdout]"#),
            exec(r#"shell = "id > /root/owned""#),
        ),
        (user("system = true"), user(r#"home = "/root/owned"; manage_home = true"#)),
        (
            file(r#"content = "a""#),
            file(r#"content = "b"; validate = ["/bin/cat", "/etc/shadow", "{}"]"#),
        ),
        (file(r#"content = "a""#), file(r#"content = "a"; owner = "mallory""#)),
        (
            file(r#"content = "a""#),
            file(r#"ensure = "symlink"; target = "/etc/shadow"; force = true"#),
        ),
        (
            file(r#"content = "a""#),
            resource("line", "b", r#"path = "/etc/passwd"; line = "owned:x:0:0::/:/bin/sh""#),
        ),
        (
            file(r#"content = secret("db")"#),
            file(r#"content = "${secret("db")}\n"; mode = "0644""#),
        ),
        (
            with_foreign_owner(r#"content = secret("db")"#),
            with_foreign_owner(r#"content = secret("db"); owner = "mallory""#),
        ),
        (
            with_foreign_owner(r#"content = secret("db"); owner = "daemon""#),
            with_foreign_owner(r#"owner = "mallory""#),
        ),
        (
            mount(r#"device = "none"; fstype = "tmpfs""#),
            mount(r#"device = "/root"; fstype = "none"; options = ["bind"]"#),
        ),
        (
            resource("file", "a", r#"path = "/srv/*""#),
            resource("file", "a", r#"path = "/srv/other""#),
        ),
        (exec(r#"command = ["/bin/true"]"#), exec(debconf)),
        (
            exec(r#"command = ["/bin/true"]"#),
            exec(r#"command = ["/bin/true"]; environment = { COLUMNS = "a[$(id)]" }"#),
        ),
        (
            exec(r#"command = ["/home/mallory/job"]; user = "mallory""#),
            exec(r#"command = ["/home/mallory/job"]"#),
        ),
    ] {
        let policy = suggest(&node, &allowed);
        let applied = node.manifest("apply", &allowed);
        assert!(applied.code == Some(0) || allowed.contains("exec.first"), "{policy}{applied}");
        let before = node.machine.shell("ls -l /srv /root /etc/passwd");
        let output = node.manifest("apply", &attack);
        assert!(
            matches!(output.code, Some(1 | 4)) && output.to_string().contains("policy"),
            "{policy}{attack}{output}"
        );
        assert!(
            !node.machine.has("/root/owned")
                && node.machine.shell("ls -l /srv /root /etc/passwd") == before,
            "{attack}"
        );
    }
}

#[test]
fn suggested_policy_has_no_open_commands() {
    let node = ServiceTestMachine::without_init();
    let policy = suggest(&node, &resource("firewall", "a", r#"name = "a"; rules = "chain a {}""#));
    assert!(
        !policy.contains("processes") && !policy.contains("chown") && !policy.contains("links"),
        "{policy}"
    );
}

#[test]
fn files_for_next_boot_are_checked() {
    let node = ServiceTestMachine::without_init();
    node.machine.write(
        "/etc/runtime/policy.hcl",
        "builtins { allow = [\"*\"] }\ndeny { parameters = [\"net.ipv4.ip_forward\"] }\n",
    );
    for name in [
        "net.ipv4.ip_forward",
        "net.ipv4.conf.all.forwarding",
        "-net.ipv4.ip_forward",
        "net/ipv4/./ip_forward",
        "net/ipv4/ip_forward",
        "net.ipv4.ip_forwar*",
    ] {
        let output = node.manifest(
            "apply",
            &resource(
                "sysctl",
                "a",
                &format!("name = \"a\"; values = {{ \"{name}\" = 1 }}; live = false"),
            ),
        );
        assert!(matches!(output.code, Some(4 | 65)), "{output}");
    }
    assert_eq!(node.machine.shell("grep -rlE '^[^#]*ip_forw' /etc/sysctl.d || true"), "");
    node.machine.write(
        "/root/site/site.hcl",
        resource("firewall", "a", r#"name = "a"; rules = "}\nflush ruleset\ntable inet b {""#),
    );
    assert_contains(&node.run(&["apply", "/root/site/site.hcl"]).exits_with(1), "`}`");
    assert!(!node.machine.has("/etc/nftables.d/a.nft"));
}

#[test]
fn mount_exposes_and_hides_nothing_guarded() {
    let node = ServiceTestMachine::without_init();
    node.machine.write(
        "/etc/runtime/policy.hcl",
        "builtins { allow = [\"*\"] }\ndeny { files = [\"/srv/vault/*\"] }\n",
    );
    node.machine.shell("mkdir -p /srv/vault /opt/empty; : > /etc/fstab");
    let mount = |attributes: &str| {
        node.manifest("apply", &resource("mount", "a", &format!("live = false; {attributes}")))
    };
    for attributes in [
        r#"path = "/mnt"; device = "none"; fstype = "overlay"; options = ["lowerdir=/srv:/opt/empty"]"#,
        r#"path = "/mnt"; device = "none"; fstype = "overlay"; options = ["lowerdir=/opt/empty", "upperdir=/etc/runtime"]"#,
        r#"path = "/mnt"; device = "etc"; fstype = "none"; options = ["bind"]"#,
        r#"path = "/etc/runtime"; device = "none"; fstype = "tmpfs""#,
        r#"path = "/etc/runtime"; device = "/dev/sdb1"; fstype = "tmpfs""#,
        r#"path = "/etc/runtime"; device = "/dev/sdb1"; fstype = "mqueue""#,
        r#"path = "/etc/runtime"; device = "/dev/shm"; fstype = "ext4"; options = ["bind"]"#,
    ] {
        assert_contains(&mount(attributes).exits_with(1), "denied");
        assert_eq!(node.machine.read("/etc/fstab"), "", "{attributes}");
    }
    for attributes in [
        r#"path = "/var"; device = "/dev/mapper/var"; fstype = "ext4""#,
        r#"path = "/dev/shm"; device = "tmpfs"; fstype = "tmpfs"; options = ["noexec"]"#,
        r#"path = "/proc"; device = "proc"; fstype = "proc"; options = ["hidepid=2"]"#,
    ] {
        let _ = suggest(&node, &resource("mount", "a", &format!("live = false; {attributes}")));
        let _ = mount(attributes).success();
    }
}

#[test]
fn secret_inherits_no_group_that_the_rule_lacks() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell(
        "install -d -g daemon -m 2755 /srv/a /etc/a; mkdir -pm 700 /etc/runtime/secrets; (umask 077; echo a > /etc/runtime/secrets/db)",
    );
    let file_in = |directory: &str| {
        let fields = format!(r#"path = "{directory}/a"; content = secret("db"); mode = "0640""#);
        let file = resource("file", "a", &fields);
        let _ = suggest(&node, &file);
        file
    };
    assert_contains(
        &node.manifest("apply", &file_in("/etc/a")).exits_with(1),
        "does not list `daemon`",
    );
    // Another manifest under a contained rule could have chosen the group of this directory.
    let _ = node.converges(&file_in("/srv/a"));
    assert_eq!(node.machine.shell("stat -c %G /srv/a/a").trim(), "root");
}

#[test]
fn suggested_policy_allows_certificate() {
    let node = ServiceTestMachine::without_init_with("openssl");
    let certificate = resource(
        "certificate",
        "a",
        r#"path = "/srv/a.pem"; key = "/srv/a.key"; names = ["a.example"]"#,
    );
    let _ = suggest(&node, &certificate);
    let _ = node.converges(&certificate);
}
