//! A suggested policy allows its manifest, and refuses the next one that wants more.

use crate::services::on::{On, resource, says};

/// Installs the policy that is suggested for a manifest, and returns its text.
fn suggest(on: &On, manifest: &str) -> String {
    on.machine.write("/root/site/site.hcl", manifest);
    let policy = on.run(&["policy", "suggest", "/root/site/site.hcl"]).success().stdout;
    on.machine.write("/etc/runtime/policy.hcl", &policy);
    policy
}

#[test]
fn suggested_policy_allows_nothing_else() {
    let on = On::without_init();
    on.machine.shell(
        "useradd --create-home mallory; install -o mallory /bin/true /home/mallory/job; mkdir -p -m 700 /etc/runtime/secrets
         printf hunter2 > /etc/runtime/secrets/db; chmod 600 /etc/runtime/secrets/db",
    );
    let exec = |attributes: &str| resource("exec", "a", &format!("always = true; {attributes}"));
    let file = |attributes: &str| resource("file", "a", &format!("path = \"/srv/a\"; {attributes}"));
    let user = |attributes: &str| resource("user", "app", &format!("name = \"app\"; {attributes}"));
    let given_away = |attributes: &str| file(attributes) + &resource("file", "b", r#"path = "/srv/b"; owner = "mallory""#);
    let mount = |attributes: &str| resource("mount", "a", &format!("path = \"/mnt\"; live = false; {attributes}"));
    let debconf = r#"command = ["/bin/true"]; environment = { DEBIAN_FRONTEND = "Noninteractive BEGIN { system(q(id)) } #" }"#;
    let source = resource("exec", "first", r#"command = ["/bin/true"]; always = true"#);
    for (allowed, attack) in [
        (source.clone() + &exec(r#"command = ["/bin/echo", exec.first.stdout]"#), exec(r#"shell = "id > /root/owned""#)),
        (user("system = true"), user(r#"home = "/root/owned"; manage_home = true"#)),
        (file(r#"content = "a""#), file(r#"content = "b"; validate = ["/bin/cat", "/etc/shadow", "{}"]"#)),
        (file(r#"content = "a""#), file(r#"content = "a"; owner = "mallory""#)),
        (file(r#"content = "a""#), file(r#"ensure = "symlink"; target = "/etc/shadow"; force = true"#)),
        (file(r#"content = "a""#), resource("line", "b", r#"path = "/etc/passwd"; line = "owned:x:0:0::/:/bin/sh""#)),
        (file(r#"content = secret("db")"#), file(r#"content = "${secret("db")}\n"; mode = "0644""#)),
        (given_away(r#"content = secret("db")"#), given_away(r#"content = secret("db"); owner = "mallory""#)),
        (given_away(r#"content = secret("db"); owner = "daemon""#), given_away(r#"owner = "mallory""#)),
        (mount(r#"device = "none"; fstype = "tmpfs""#), mount(r#"device = "/root"; fstype = "none"; options = ["bind"]"#)),
        (resource("file", "a", r#"path = "/srv/*""#), resource("file", "a", r#"path = "/srv/other""#)),
        (exec(r#"command = ["/bin/true"]"#), exec(debconf)),
        (exec(r#"command = ["/bin/true"]"#), exec(r#"command = ["/bin/true"]; environment = { COLUMNS = "a[$(id)]" }"#)),
        (exec(r#"command = ["/home/mallory/job"]; user = "mallory""#), exec(r#"command = ["/home/mallory/job"]"#)),
    ] {
        let policy = suggest(&on, &allowed);
        let applied = on.manifest("apply", &allowed);
        assert!(applied.code == Some(0) || allowed.contains("exec.first"), "{policy}{applied}");
        let before = on.machine.shell("ls -l /srv /root /etc/passwd");
        let refused = on.manifest("apply", &attack);
        assert!(matches!(refused.code, Some(1 | 4)) && refused.to_string().contains("policy"), "{policy}{attack}{refused}");
        assert!(!on.machine.has("/root/owned") && on.machine.shell("ls -l /srv /root /etc/passwd") == before, "{attack}");
    }
}

#[test]
fn suggested_policy_has_no_open_commands() {
    let on = On::without_init();
    let policy = suggest(&on, &resource("firewall", "a", r#"name = "a"; rules = "chain a {}""#));
    assert!(!policy.contains("processes") && !policy.contains("chown") && !policy.contains("links"), "{policy}");
}

#[test]
fn files_for_next_boot_are_checked() {
    let on = On::without_init();
    on.machine
        .write("/etc/runtime/policy.hcl", "builtins { allow = [\"*\"] }\ndeny { parameters = [\"net.ipv4.ip_forward\"] }\n");
    for name in [
        "net.ipv4.ip_forward",
        "net.ipv4.conf.all.forwarding",
        "-net.ipv4.ip_forward",
        "net/ipv4/./ip_forward",
        "net/ipv4/ip_forward",
        "net.ipv4.ip_forwar*",
    ] {
        let refused =
            on.manifest("apply", &resource("sysctl", "a", &format!("name = \"a\"; values = {{ \"{name}\" = 1 }}; live = false")));
        assert!(matches!(refused.code, Some(4 | 65)), "{refused}");
    }
    assert_eq!(on.machine.shell("grep -rlE '^[^#]*ip_forw' /etc/sysctl.d || true"), "");
    on.machine
        .write("/root/site/site.hcl", resource("firewall", "a", r#"name = "a"; rules = "}\nflush ruleset\ntable inet b {""#));
    says(&on.run(&["apply", "/root/site/site.hcl"]).exits_with(1), "`}`");
    assert!(!on.machine.has("/etc/nftables.d/a.nft"));
}

#[test]
fn mount_exposes_and_hides_nothing_guarded() {
    let on = On::without_init();
    on.machine.write("/etc/runtime/policy.hcl", "builtins { allow = [\"*\"] }\ndeny { files = [\"/srv/vault/*\"] }\n");
    on.machine.shell("mkdir -p /srv/vault /opt/empty; : > /etc/fstab");
    let mount = |attributes: &str| on.manifest("apply", &resource("mount", "a", &format!("live = false; {attributes}")));
    for attributes in [
        r#"path = "/mnt"; device = "none"; fstype = "overlay"; options = ["lowerdir=/srv:/opt/empty"]"#,
        r#"path = "/mnt"; device = "none"; fstype = "overlay"; options = ["lowerdir=/opt/empty", "upperdir=/etc/runtime"]"#,
        r#"path = "/mnt"; device = "etc"; fstype = "none"; options = ["bind"]"#,
        r#"path = "/etc/runtime"; device = "none"; fstype = "tmpfs""#,
        r#"path = "/etc/runtime"; device = "/dev/sdb1"; fstype = "tmpfs""#,
        r#"path = "/etc/runtime"; device = "/dev/sdb1"; fstype = "mqueue""#,
        r#"path = "/etc/runtime"; device = "/dev/shm"; fstype = "ext4"; options = ["bind"]"#,
    ] {
        says(&mount(attributes).exits_with(1), "denied");
        assert_eq!(on.machine.read("/etc/fstab"), "", "{attributes}");
    }
    for attributes in [
        r#"path = "/var"; device = "/dev/mapper/var"; fstype = "ext4""#,
        r#"path = "/dev/shm"; device = "tmpfs"; fstype = "tmpfs"; options = ["noexec"]"#,
        r#"path = "/proc"; device = "proc"; fstype = "proc"; options = ["hidepid=2"]"#,
    ] {
        let _ = suggest(&on, &resource("mount", "a", &format!("live = false; {attributes}")));
        let _ = mount(attributes).success();
    }
}

#[test]
fn secret_inherits_no_group_that_the_row_lacks() {
    let on = On::without_init();
    on.machine.shell(
        "install -d -g daemon -m 2755 /srv/a; mkdir -pm 700 /etc/runtime/secrets; (umask 077; echo a > /etc/runtime/secrets/db)",
    );
    let file = resource("file", "a", r#"path = "/srv/a/a"; content = secret("db"); mode = "0640""#);
    let _ = suggest(&on, &file);
    says(&on.manifest("apply", &file).exits_with(1), "does not list `daemon`");
}

#[test]
fn suggested_policy_allows_certificate() {
    let on = On::without_init().with_packages("openssl");
    let certificate = resource("certificate", "a", r#"path = "/srv/a.pem"; key = "/srv/a.key"; names = ["a.example"]"#);
    let _ = suggest(&on, &certificate);
    let _ = on.converges(&certificate);
}
