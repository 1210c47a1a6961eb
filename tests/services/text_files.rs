//! Parts of text files on a real system: `line`, `block` and `setting`.

use testkit::machine::repositories;

use crate::services::life::is_managed;
use crate::services::on::{On, says};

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
    let on = On::systemd();
    repositories::offer_servers(&on.machine);
    on.machine.write("/etc/docker.json", "{\n  // kept\n  \"debug\": true\n}\n");
    on.machine.write("/etc/hosts", "127.0.0.1 localhost\n");
    let (shells, hosts) = (on.machine.read("/etc/shells"), on.machine.read("/etc/hosts"));
    let _ = on.converges(&format!("{SITE}{PARTS}"));
    let sshd = on.machine.read("/etc/ssh/sshd_config");
    for line in ["#PermitRootLogin prohibit-password\nPermitRootLogin no\n", "\nMaxAuthTries 3\n", "\nLogLevel VERBOSE\n"] {
        assert!(sshd.contains(line), "{sshd}");
    }
    assert_eq!(on.machine.read("/etc/shells"), format!("{shells}/usr/bin/fish\n"));

    // Somebody changes one value and adds another.
    on.machine.shell(
        "sed -i 's/^PermitRootLogin no/PermitRootLogin yes/' /etc/ssh/sshd_config; echo 'UseDNS yes' >> /etc/ssh/sshd_config",
    );
    let repaired = on.converges(&format!("{SITE}{PARTS}"));
    says(&repaired, "-PermitRootLogin yes");
    assert_eq!(on.machine.read("/etc/ssh/sshd_config"), format!("{sshd}UseDNS yes\n"));

    // The program refuses the value, and the file stays.
    on.compile(&format!("{SITE}{PARTS}").replace("\"no\"", "\"perhaps\""));
    says(&on.site("apply").exits_with(1), "`validate` failed");
    assert_eq!(on.machine.read("/etc/ssh/sshd_config"), format!("{sshd}UseDNS yes\n"));

    // Declarations that are gone leave nothing, and keep what they did not add.
    let _ = on.converges(SITE);
    assert_eq!((on.machine.read("/etc/shells"), on.machine.read("/etc/hosts")), (shells, hosts));
    assert!(on.machine.read("/etc/docker.json").contains("// kept\n  \"debug\": true"));
}

#[test]
fn kernel_parameters_are_managed() {
    let on = On::systemd();
    let manifest = |forward: u8| {
        let values = format!("{{ \"net.ipv4.ip_forward\" = {forward}, \"net.ipv4.tcp_rmem\" = \"4096 131072 6291456\" }}");
        format!(
            "manifest {{\n  name = \"site\"\n  removed = \"delete\"\n}}\nresource \"sysctl\" \"router\" {{\n  name = \"60-router\"\n  values = {values}\n}}\n"
        )
    };
    let live = || on.machine.shell("sysctl -n net.ipv4.ip_forward").trim().to_owned();
    let _ = on.converges(&manifest(1));
    assert_eq!(
        (live().as_str(), on.machine.read("/etc/sysctl.d/60-router.conf").lines().next()),
        ("1", Some("net.ipv4.ip_forward = 1"))
    );

    on.machine.shell("sysctl -w net.ipv4.ip_forward=0");
    let repaired = on.converges(&manifest(1));
    says(&repaired, "values.net.ipv4.ip_forward");
    assert_eq!(live(), "1");

    // A file with another name replaces the old one, which could win at the next boot.
    let renamed = on.converges(&manifest(1).replace("60-router", "70-router"));
    assert_eq!(on.machine.shell("ls /etc/sysctl.d | grep router").trim(), "70-router.conf", "{renamed}");
    assert_eq!(live(), "1");

    on.compile(&manifest(1).replace("ip_forward", "no_such"));
    says(&on.site("apply").exits_with(3), "the kernel has no parameter `net.ipv4.no_such`");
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
