//! What a failed change or another spelling leaves on the machine is never reported as "unchanged".

use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

#[test]
fn failed_command_with_its_path_stays_unresolved() {
    let node = ServiceTestMachine::without_init();
    let site = resource(
        "exec",
        "a",
        r#"shell = "touch /srv/half && test -e /srv/ready"; creates = "/srv/half""#,
    );
    node.compile(&site);
    assert_contains(&node.site("apply").exits_with(1), "it has left `/srv/half`");
    for _ in 0..2 {
        assert_contains(&node.site("plan").exits_with(3), "has left `/srv/half`");
        assert_contains(&node.site("apply").exits_with(5), "has left `/srv/half`");
    }
    let _ = node.run(&["recover", "--accept", "exec.a"]).success();
    let _ = node.site("plan").success();

    node.machine.shell("rm /srv/half");
    let _ = node.site("apply").exits_with(1);
    node.machine.shell("rm /srv/half; touch /srv/ready");
    let _ = node.converges(&site);
}

#[test]
fn entry_of_fstab_is_found_through_link() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell("mkdir -p /srv/real/a /srv/b; ln -s real /srv/link");
    let mount = |attributes: &str| {
        resource("mount", "a", &format!(r#"path = "/srv/real/a"; live = false; {attributes}"#))
    };
    for (attributes, targets) in [
        (r#"ensure = "absent""#, "/srv/b\n"),
        (r#"device = "tmpfs"; fstype = "tmpfs""#, "/srv/real/a\n/srv/b\n"),
    ] {
        node.machine
            .write("/etc/fstab", "tmpfs /srv/link/a tmpfs ro 0 0\ntmpfs /srv/b tmpfs ro 0 0\n");
        let _ = node.converges(&mount(attributes));
        assert_eq!(node.machine.shell("findmnt --fstab --noheadings --output TARGET"), targets);
    }
}

#[test]
fn repository_that_apt_refuses_is_not_kept() {
    let node = ServiceTestMachine::without_init();
    node.machine
        .shell("mkdir -p /srv/debs; cd /srv/debs; touch Packages; echo 'Suite: a' > Release");
    let repository = resource("repository", "a", r#"name = "a"; url = "file:/srv/debs""#);
    for _ in 0..2 {
        assert_contains(
            &node.manifest("apply", &repository).exits_with(1),
            "apt refuses the repository",
        );
        node.machine.check("test -e /etc/apt/sources.list.d/a.sources").exits_with(1);
    }
}

#[test]
fn user_without_password_logs_in_without_pam() {
    let node = ServiceTestMachine::without_init_with("openssh-server");
    node.machine.write("/etc/ssh/sshd_config.d/a.conf", "UsePAM no\n");
    let key = node
        .machine
        .shell("useradd -m old; ssh-keygen -qN '' -t ed25519 -f /root/key; cat /root/key.pub");
    let site = |name: &str, more: &str| {
        resource(
            "user",
            "a",
            &format!(r#"name = "{name}"; home = "/home/{name}"; manage_home = true; {more}"#),
        ) + &resource("ssh_key", "a", &format!(r#"user = "{name}"; keys = ["{}"]"#, key.trim()))
    };
    let _ = node.manifest("apply", &site("old", ""));
    assert_contains(
        &node.manifest("apply", &site("old", "")).exits_with(1),
        "refuses the keys of a locked account",
    );
    let ssh = "ssh -o BatchMode=yes -o StrictHostKeyChecking=no -o 'ProxyCommand=/usr/sbin/sshd -i' -i /root/key";
    for (name, more) in [("old", "locked = false"), ("new", ""), ("unlocked", "locked = false")] {
        let _ = node.converges(&site(name, more));
        node.machine.shell(&format!("{ssh} {name}@a true"));
    }
}

#[test]
fn sections_of_hosts_add_up() {
    let node = ServiceTestMachine::without_init();
    let host = |name: &str, address: &str| {
        resource(
            "host",
            name,
            &format!(r#"section = "{name}"; entries = {{ "{address}" = ["{name}"] }}"#),
        )
    };
    let _ = node.converges(&(host("db", "10.0.0.5") + &host("web", "10.0.0.6")));
    assert_eq!(node.machine.shell("getent hosts db web | xargs"), "10.0.0.5 db 10.0.0.6 web\n");
}
