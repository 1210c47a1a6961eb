//! Parts of text files on a real system: `line`, `block` and `setting`.

use crate::services::fixture::{ServiceTestMachine, assert_contains};
use crate::services::lifecycle::is_managed;

const SITE: &str = r##"
manifest {
  name    = "site"
  removed = "delete"
}

resource "package" "ssh" {
  name = "openssh-server"
}

# Nothing orders it after the package, which creates the file.
resource "setting" "sshd" {
  path     = "/etc/ssh/sshd_config"
  values   = { PermitRootLogin = "no", MaxAuthTries = 3 }
  validate = ["/usr/sbin/sshd", "-t", "-f", "{}"]
}

resource "setting" "log" {
  path   = "/etc/ssh/sshd_config"
  values = { LogLevel = "VERBOSE" }
}
"##;

const PARTS: &str = r#"
resource "line" "shell" {
  path = "/etc/shells"
  line = "/usr/bin/fish"
}

resource "block" "cluster" {
  path    = "/etc/hosts"
  name    = "cluster"
  content = "10.0.0.5 db1"
}

resource "setting" "docker" {
  path   = "/etc/docker.json"
  values = { log-opts = { max-size = "10m" } }
  create = true
}
"#;

#[test]
fn parts_of_files_are_managed() {
    let node = ServiceTestMachine::with_repository();
    node.machine.write("/etc/docker.json", "{\n  // kept\n  \"debug\": true\n}\n");
    node.machine.write("/etc/hosts", "127.0.0.1 localhost\n");
    let (shells, hosts) = (node.machine.read("/etc/shells"), node.machine.read("/etc/hosts"));
    let _ = node.converges(&format!("{SITE}{PARTS}"));
    let sshd = node.machine.read("/etc/ssh/sshd_config");
    for line in [
        "#PermitRootLogin prohibit-password\nPermitRootLogin no\n",
        "\nMaxAuthTries 3\n",
        "\nLogLevel VERBOSE\n",
    ] {
        assert!(sshd.contains(line), "{sshd}");
    }
    assert_eq!(node.machine.read("/etc/shells"), format!("{shells}/usr/bin/fish\n"));

    // Somebody changes one value and adds another.
    node.machine.shell(
        "sed -i 's/^PermitRootLogin no/PermitRootLogin yes/' /etc/ssh/sshd_config; echo 'UseDNS yes' >> /etc/ssh/sshd_config",
    );
    let repaired = node.converges(&format!("{SITE}{PARTS}"));
    assert_contains(&repaired, "-PermitRootLogin yes");
    assert_eq!(node.machine.read("/etc/ssh/sshd_config"), format!("{sshd}UseDNS yes\n"));

    // The program refuses the value, and the file stays.
    node.compile(&format!("{SITE}{PARTS}").replace("\"no\"", "\"perhaps\""));
    assert_contains(&node.site("apply").exits_with(1), "validate: `/");
    assert_eq!(node.machine.read("/etc/ssh/sshd_config"), format!("{sshd}UseDNS yes\n"));

    // Declarations that are gone leave nothing, and keep what they did not add.
    let _ = node.converges(SITE);
    assert_eq!(
        (node.machine.read("/etc/shells"), node.machine.read("/etc/hosts")),
        (shells, hosts)
    );
    assert!(node.machine.read("/etc/docker.json").contains("// kept\n  \"debug\": true"));
}

#[test]
fn kernel_parameters_are_managed() {
    let node = ServiceTestMachine::systemd();
    let manifest = |forward: u8| {
        let values = format!(
            "{{ \"net.ipv4.ip_forward\" = {forward}, \"net.ipv4.tcp_rmem\" = \"4096 131072 6291456\" }}"
        );
        format!(
            "manifest {{\n  name = \"site\"\n  removed = \"delete\"\n}}\nresource \"sysctl\" \"router\" {{\n  name = \"60-router\"\n  values = {values}\n}}\n"
        )
    };
    let live = || node.machine.shell("sysctl -n net.ipv4.ip_forward").trim().to_owned();
    let _ = node.converges(&manifest(1));
    assert_eq!(
        (live().as_str(), node.machine.read("/etc/sysctl.d/60-router.conf").lines().next()),
        ("1", Some("net.ipv4.ip_forward = 1"))
    );

    node.machine.shell("sysctl -w net.ipv4.ip_forward=0");
    let repaired = node.converges(&manifest(1));
    assert_contains(&repaired, "values.net.ipv4.ip_forward");
    assert_eq!(live(), "1");

    // A file with another name replaces the old one, which could win at the next boot.
    let renamed = node.converges(&manifest(1).replace("60-router", "70-router"));
    assert_eq!(
        node.machine.shell("ls /etc/sysctl.d | grep router").trim(),
        "70-router.conf",
        "{renamed}"
    );
    assert_eq!(live(), "1");

    node.compile(&manifest(1).replace("ip_forward", "no_such"));
    assert_contains(
        &node.site("apply").exits_with(1),
        "the kernel has no parameter `net.ipv4.no_such`",
    );
}

#[test]
fn text_types_survive_kills() {
    let resources = r#"
        resource "line" "shell" {
          path = "/etc/shells"
          line = "/usr/bin/fish"
        }

        resource "block" "shells" {
          path    = "/etc/shells"
          name    = "more"
          content = "/usr/bin/nu"
        }

        resource "setting" "login" {
          path   = "/etc/login.defs"
          format = "space"
          values = { OWN_SETTING = 1 }
        }

        resource "sysctl" "router" {
          name   = "60-router"
          values = { "net.ipv4.ip_forward" = 1 }
        }
    "#;
    is_managed(resources, "sed -i '/fish/d; s,bin/nu,bin/xonsh,' /etc/shells", "-/usr/bin/xonsh");
}
