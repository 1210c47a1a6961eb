//! Applies each built-in module on a real system, and asks the program that reads its result.
//!
//! docs/design/tests.md lists what no machine can run, such as active swap.

use std::collections::BTreeSet;

use runtime::builtins;
use serde_json::Value as Json;
use testkit::machine::Machine;
use testkit::machine::repositories::Manager;

use crate::packages::fixture::PackageTestMachine;
use crate::services::acme::PEBBLE;
use crate::services::containers::{IMAGE, REGISTRY};
use crate::services::fixture::{
    APPLICATION_PACKAGES, DEBIAN_13_PACKAGES, SERVER_PACKAGES, ServiceTestMachine,
};

/// One use of a built-in module. The cases of a list share a machine, and run in their order.
struct Case {
    module: &'static str,
    /// Script that runs first, in the directory of the manifest.
    prepare: &'static str,
    /// `; ` stands for a line break.
    manifest: &'static str,
    /// Script that asks a program which is not ours.
    reader: &'static str,
    /// Output of the reader after the apply. Before the apply, the output must differ.
    expected: &'static str,
}

const ON_SERVER: &[Case] = &[
    Case {
        module: "alternative",
        prepare: "update-alternatives --install /usr/bin/pick pick /bin/false 2
                  update-alternatives --install /usr/bin/pick pick /bin/true 1",
        manifest: r#"resource "alternative" "a" {; name = "pick"; target = "/bin/true"; }"#,
        reader: "pick && update-alternatives --query pick | grep ^Status",
        expected: "Status: manual",
    },
    Case {
        module: "archive",
        prepare: "install -D /bin/echo app-1/bin/say; tar -czf app.tar.gz app-1",
        manifest: r#"resource "archive" "a" {; path = "/opt/app"; source = "app.tar.gz"; strip = 1; }"#,
        reader: "/opt/app/bin/say hello",
        expected: "hello",
    },
    Case {
        module: "block",
        prepare: "echo '127.0.0.1 localhost' > /etc/hosts",
        manifest: r#"resource "block" "a" {; path = "/etc/hosts"; name = "a"; content = "10.0.0.5 db1"; }"#,
        reader: "getent hosts db1",
        expected: "10.0.0.5 db1",
    },
    Case {
        module: "certificate",
        prepare: "",
        manifest: r#"resource "certificate" "a" {; path = "/srv/web.pem"; key = "/srv/web.key"; names = ["www.example.org"]; }"#,
        reader: "openssl verify -CAfile /srv/web.pem -verify_hostname www.example.org /srv/web.pem",
        expected: "/srv/web.pem: OK",
    },
    Case {
        module: "cron",
        // The job `last` tells the reader when cron has started its jobs.
        prepare: "echo '@reboot root sleep 1; touch /tmp/last' > /etc/cron.d/last",
        manifest: r#"resource "cron" "a" {; name = "a"; schedule = "@reboot"; user = "daemon"; command = "id -un > /tmp/job"; }"#,
        reader: "rm -f /run/crond.reboot /tmp/last; systemctl restart cron
                 until test -e /tmp/last && test $(pgrep -cix cron) = 1; do sleep 0.1; done
                 systemctl stop cron; cat /tmp/job",
        expected: "daemon",
    },
    Case {
        module: "debconf",
        prepare: "",
        manifest: r#"resource "debconf" "a" {; question = "postfix/mailname"; value = "example.org"; }"#,
        reader: "echo GET postfix/mailname | debconf-communicate",
        expected: "0 example.org",
    },
    Case {
        module: "exec",
        prepare: "",
        manifest: r#"resource "exec" "a" {; command = ["/usr/sbin/groupadd", "--gid=3000", "made"]; unless = ["/usr/bin/getent", "group", "made"]; }"#,
        reader: "getent group made",
        expected: "made:x:3000:",
    },
    Case {
        module: "file",
        prepare: "",
        manifest: r#"resource "file" "a" {; path = "/etc/ssh/sshd_config.d/a.conf"; content = "MaxAuthTries 3\n"; }"#,
        reader: "sshd -T | grep ^maxauthtries",
        expected: "maxauthtries 3",
    },
    Case {
        module: "firewall",
        prepare: "",
        manifest: r#"resource "firewall" "a" {; name = "a"; rules = "chain input {\n type filter hook input priority filter\n tcp dport 80 reject with tcp reset\n}"; }"#,
        reader: "for port in 22 80; do bash -c \": > /dev/tcp/127.0.0.1/$port\" && echo $port; done",
        expected: "22",
    },
    Case {
        module: "group",
        prepare: "",
        manifest: r#"resource "group" "a" {; name = "operators"; members = ["daemon"]; }"#,
        reader: "runuser -u daemon -- id -Gn",
        expected: "daemon operators",
    },
    Case {
        module: "host",
        prepare: "",
        manifest: r#"resource "host" "a" {; hostname = "web1"; timezone = "Asia/Tokyo"; entries = { "10.0.0.6" = ["db2"] }; }"#,
        reader: "hostname; date +%Z; getent hosts db2",
        expected: "web1 JST 10.0.0.6 db2",
    },
    Case {
        module: "key_pair",
        prepare: "",
        manifest: r#"resource "key_pair" "a" {; path = "/srv/key"; }"#,
        reader: "echo text | ssh-keygen -qY sign -n a -f /srv/key > signature; echo me $(cat /srv/key.pub) > signers
                 echo text | ssh-keygen -qY verify -n a -f signers -I me -s signature && echo verified",
        expected: "verified",
    },
    Case {
        module: "line",
        prepare: "",
        manifest: r#"resource "line" "a" {; path = "/etc/sudoers"; line = "daemon ALL=(root) NOPASSWD: /usr/bin/id"; }"#,
        reader: "runuser -u daemon -- sudo -n id -un",
        expected: "root",
    },
    Case {
        module: "mount",
        prepare: "",
        manifest: r#"resource "mount" "a" {; path = "/srv/cache"; device = "tmpfs"; fstype = "tmpfs"; options = ["noexec"]; }"#,
        reader: "umount /srv/cache && mount /srv/cache && findmnt -n -O noexec -o FSTYPE /srv/cache",
        expected: "tmpfs",
    },
    Case {
        module: "permissions",
        prepare: "mkdir -m 700 /srv/private; echo text > /srv/private/file",
        manifest: r#"resource "permissions" "a" {; path = "/srv/private"; group = "daemon"; mode = "g+rX,o-rwx"; }"#,
        reader: "for name in daemon nobody; do runuser -u $name -- cat /srv/private/file && echo $name; done",
        expected: "text daemon",
    },
    Case {
        module: "query",
        prepare: "",
        manifest: r#"query "www" { account = "www-data" }
                     resource "block" "a" {; path = "/etc/hosts"; name = "b"; content = "10.0.0.7 uid${query.www.uid}"; }"#,
        reader: "getent hosts uid$(id -u www-data)",
        expected: "10.0.0.7 uid33",
    },
    Case {
        module: "service",
        prepare: "",
        manifest: r#"resource "service" "a" {; name = "nginx"; ensure = "stopped"; enabled = false; }"#,
        reader: "systemctl is-active nginx; systemctl is-enabled nginx; pgrep -c nginx",
        expected: "inactive disabled 0",
    },
    Case {
        module: "service_systemd",
        prepare: "",
        manifest: r#"resource "service" "a" {; name = "cron"; ensure = "running"; }"#,
        reader: "systemctl is-active cron",
        expected: "active",
    },
    Case {
        module: "setting",
        prepare: "",
        manifest: r#"resource "setting" "a" {; path = "/etc/ssh/sshd_config"; values = { X11Forwarding = "no" }; }"#,
        reader: "sshd -T | grep ^x11forwarding",
        expected: "x11forwarding no",
    },
    Case {
        module: "ssh_key",
        prepare: "useradd -m -p '*' alice; ssh-keygen -qN '' -t ed25519 -f alice",
        manifest: r#"resource "ssh_key" "a" {; user = "alice"; keys = [trimspace(file("alice.pub"))]; }"#,
        reader: "ssh -o BatchMode=yes -o StrictHostKeyChecking=no -i alice alice@127.0.0.1 id -un",
        expected: "alice",
    },
    Case {
        module: "swap",
        prepare: "",
        manifest: r#"resource "swap" "a" {; path = "/srv/swap"; size = "1MiB"; live = false; }"#,
        reader: "blkid -p -o value -s TYPE /srv/swap; findmnt --fstab -nt swap -o SOURCE",
        expected: "swap /srv/swap",
    },
    Case {
        module: "sysctl",
        prepare: "",
        manifest: r#"resource "sysctl" "a" {; name = "60-a"; values = { "net.ipv4.ip_default_ttl" = 99 }; }"#,
        reader: "sysctl -n net.ipv4.ip_default_ttl; sysctl -q net.ipv4.ip_default_ttl=64
                 /lib/systemd/systemd-sysctl --prefix=/net/ipv4; sysctl -n net.ipv4.ip_default_ttl",
        expected: "99 99",
    },
    Case {
        module: "timer",
        prepare: "",
        manifest: r#"resource "timer" "a" {; name = "mark"; schedule = "yearly"; command = ["/bin/touch", "/srv/mark"]; }"#,
        reader: "systemctl start $(systemctl show -P Unit mark.timer); systemctl is-active mark.timer; ls /srv/mark",
        expected: "active /srv/mark",
    },
    Case {
        module: "tree",
        prepare: "echo '# old' > /etc/nginx/conf.d/old.conf",
        manifest: r#"resource "tree" "a" {; path = "/etc/nginx/conf.d"; files = { "new.conf" = "server {}\n" }; purge = true; }"#,
        reader: "nginx -T | grep -o 'conf.d/[a-z]*.conf:'",
        expected: "conf.d/new.conf:",
    },
    Case {
        module: "user",
        prepare: "",
        manifest: r#"resource "user" "a" {; name = "bob"; groups = ["adm"]; shell = "/bin/bash"; home = "/home/bob"; manage_home = true; }"#,
        reader: "su --login bob -c 'id -Gn; pwd; echo $SHELL'",
        expected: "bob adm /home/bob /bin/bash",
    },
];

const WITH_APPLICATIONS: &[Case] = &[
    Case {
        module: "git",
        prepare: "git init -qb main /opt/origin; git -C /opt/origin -c user.name=a -c user.email=a@b commit -qm one --allow-empty",
        manifest: r#"resource "git" "a" {; path = "/srv/app"; url = "/opt/origin"; revision = "main"; }"#,
        reader: "git -C /srv/app fsck && git -C /srv/app log --format=%s",
        expected: "one",
    },
    Case {
        module: "kernel_module",
        prepare: "mkdir -p /etc/modules-load.d",
        manifest: r#"resource "kernel_module" "a" {; name = "usb-storage"; state = "blocked"; }"#,
        reader: "modprobe --showconfig | grep usb_storage",
        expected: "blacklist usb_storage install usb_storage /bin/false",
    },
    Case {
        module: "mysql_database",
        prepare: "",
        manifest: r#"resource "mysql_database" "a" {; name = "app"; collation = "utf8mb4_bin"; }"#,
        reader: "mariadb -Ne 'select @@collation_database' app",
        expected: "utf8mb4_bin",
    },
    Case {
        module: "mysql_user",
        prepare: "",
        manifest: r#"resource "mysql_user" "a" {; name = "app"; password = sensitive("correct-horse"); grants = { "app.*" = ["select"] }; }"#,
        reader: "for password in wrong correct-horse; do mariadb -u app -p$password -Ne 'select current_user()' app; done",
        expected: "app@localhost",
    },
    Case {
        module: "pip",
        prepare: "",
        manifest: r#"resource "pip" "a" {; path = "/opt/tools"; index = "/srv/servers/wheels"; packages = ["gunicorn"]; }"#,
        reader: "/opt/tools/bin/gunicorn --version",
        expected: "gunicorn (version 23.0.0)",
    },
    Case {
        module: "postgres_role",
        prepare: "until pg_isready -q; do sleep 0.1; done",
        manifest: r#"resource "postgres_role" "a" {; name = "reader"; password = sensitive("correct-horse"); }"#,
        reader: "for password in wrong correct-horse; do PGPASSWORD=$password psql -h 127.0.0.1 -U reader -Atc 'select user' postgres; done",
        expected: "reader",
    },
    Case {
        module: "postgres_database",
        prepare: "",
        manifest: r#"resource "postgres_database" "a" {; name = "app"; extensions = ["pg_trgm"]; }"#,
        reader: "runuser -u postgres -- psql -Atc \"select similarity('a', 'a')\" app",
        expected: "1",
    },
    Case {
        module: "postgres_grant",
        prepare: "runuser -u postgres -- psql -c 'create table notes as select 7' app",
        manifest: r#"resource "postgres_grant" "a" {; role = "reader"; database = "app"; on = "tables"; privileges = ["SELECT"]; }"#,
        reader: "PGPASSWORD=correct-horse psql -h 127.0.0.1 -U reader -At -c 'delete from notes' -c 'table notes' app",
        expected: "7",
    },
    Case {
        module: "declared",
        prepare: concat!(
            "cat > postgres_schema.type.hcl << 'END'\n",
            include_str!("../../docs/examples/modules/postgres_schema.type.hcl"),
            "END"
        ),
        manifest: r#"module "postgres_schema" { source = "./postgres_schema.type.hcl" }
                     resource "postgres_schema" "a" {; name = "reports"; database = "app"; owner = "reader"; }"#,
        reader: r"runuser -u postgres -- psql -Atc '\dn reports' app",
        expected: "reports|reader",
    },
];

const ON_DEBIAN_13: &[Case] = &[
    Case {
        module: "acme_certificate",
        prepare: PEBBLE,
        manifest: r#"resource "acme_certificate" "a" {; name = "www.test"; plugin = "standalone"; server = "https://acme.test:14000/dir"; }"#,
        reader: "cd /etc/letsencrypt/live/www.test && openssl verify -CAfile /root/root.pem -untrusted chain.pem cert.pem",
        expected: "cert.pem: OK",
    },
    Case {
        module: "registry_login",
        prepare: REGISTRY,
        manifest: r#"resource "registry_login" "a" {; registry = "localhost:5000"; username = "ann"; password = sensitive("s3cret-word"); }"#,
        reader: "docker pull -q localhost:5000/web:1",
        expected: "localhost:5000/web:1",
    },
    Case {
        module: "container",
        prepare: "",
        manifest: r#"resource "container" "a" {; name = "web"; image = "localhost:5000/web:1"; ports = ["8080:80"]; }"#,
        reader: "curl -s 10.0.0.2:8080",
        expected: "hello",
    },
    Case {
        module: "compose",
        prepare: r#"echo 'services: {web: {image: "localhost:5000/web:1", ports: ["8081:80"]}}' > /srv/compose.yaml"#,
        manifest: r#"resource "compose" "a" {; name = "app"; path = "/srv/compose.yaml"; }"#,
        reader: "curl -s 10.0.0.2:8081",
        expected: "hello",
    },
    Case {
        module: "firewall_rule",
        prepare: "echo open > /srv/index.html; busybox httpd -h /srv -p 81
                  nft 'table inet filter { chain firewall_rules {}; chain input { type filter hook input priority 0; jump firewall_rules; reject; }; }'",
        manifest: r#"resource "firewall_rule" "a" { interface = "eth0" }"#,
        reader: "nsenter --net=/run/netns/outside curl -sm 1 10.0.0.2:81",
        expected: "open",
    },
    Case {
        module: "user_service",
        prepare: "useradd app; printf '[Service]\\nExecStart=sleep 1d\\n' > /etc/systemd/user/web.service",
        manifest: r#"resource "user_service" "a" {; name = "web"; user = "app"; }"#,
        reader: "pgrep -lu app sleep | cut -d' ' -f2",
        expected: "sleep",
    },
];

const WITH_POLICY_AND_DISKS: &[Case] = &[
    Case {
        module: "filesystem",
        prepare: "",
        manifest: r#"resource "filesystem" "a" {; device = "/dev/blank"; fstype = "ext4"; label = "new"; }"#,
        reader: "e2fsck -fn /dev/blank > /dev/null && e2label /dev/blank",
        expected: "new",
    },
    Case {
        module: "selinux_boolean",
        prepare: "",
        manifest: r#"resource "selinux_boolean" "a" {; name = "httpd_can_sendmail"; value = true; }"#,
        reader: "semanage boolean -E",
        expected: "boolean -m -1 httpd_can_sendmail",
    },
    Case {
        module: "selinux_fcontext",
        prepare: "",
        manifest: r#"resource "selinux_fcontext" "a" {; path = "/srv/a.b"; setype = "httpd_sys_content_t"; }"#,
        reader: "matchpathcon -n /srv/a.b/c /srv/a-b | cut -d: -f3",
        expected: "httpd_sys_content_t var_t",
    },
    Case {
        module: "selinux_port",
        prepare: "",
        manifest: r#"resource "selinux_port" "a" {; port = "8089-8090"; setype = "http_port_t"; }"#,
        reader: "semanage port -lnC",
        expected: "http_port_t tcp 8089-8090",
    },
];

const WITH_OPENRC: &[Case] = &[Case {
    module: "service_openrc",
    prepare: "printf '#!/sbin/openrc-run\\ncommand=/bin/sleep\\ncommand_args=1d\\ncommand_background=true\\npidfile=/run/demo.pid\\n' > /etc/init.d/demo; chmod +x /etc/init.d/demo",
    manifest: r#"resource "service" "a" {; name = "demo"; ensure = "running"; enabled = true; }"#,
    reader: "rc-service --quiet demo status && rc-update show default | grep demo",
    expected: "demo | default",
}];

const WITH_APT: &[Case] = &[
    Case {
        module: "package",
        prepare: "",
        manifest: r#"resource "package" "a" {; name = "other"; hold = true; }"#,
        reader: "apt-mark showhold; dpkg-query -Wf '${db:Status-Status}' other",
        expected: "other installed",
    },
    installs("package_apt", "dpkg-query -Wf '${Package} ${Version} ' demo", "demo 1.0"),
    Case {
        module: "upgrade",
        prepare: "dpkg-deb -R /srv/repository/apt/other_1.0.deb old; sed -i s/1.0/0.9/ old/DEBIAN/control; dpkg-deb -b old; dpkg -i old.deb",
        manifest: r#"resource "upgrade" "a" {}"#,
        reader: "dpkg-query -W other",
        expected: "other 1.0",
    },
    Case {
        module: "repository",
        prepare: "gpg --batch --quiet --passphrase '' --quick-generate-key a default default never
                  gpg --armor --export a > a.asc; rm /etc/apt/sources.list
                  cd /srv/repository/apt; gpg --batch --clearsign --output InRelease Release",
        manifest: r#"resource "repository" "a" {; name = "a"; url = "file:/srv/repository/apt"; key = "a.asc"; }"#,
        reader: "apt-get update -qq && apt-cache search --names-only ^fights",
        expected: "fights - for tests",
    },
];

const WITH_DNF: &[Case] = &[installs("package_dnf", "rpm -q demo", "demo-1.0-1.noarch")];
const WITH_ZYPPER: &[Case] = &[installs("package_zypper", "rpm -q demo", "demo-1.0-1.noarch")];
const WITH_PACMAN: &[Case] = &[installs("package_pacman", "pacman -Q demo", "demo 1.0-1")];
const WITH_APK: &[Case] = &[installs("package_apk", "apk info --installed demo", "demo")];

const fn installs(module: &'static str, reader: &'static str, expected: &'static str) -> Case {
    let manifest = r#"resource "package" "a" { name = "demo" }"#;
    Case { module, prepare: "", manifest, reader, expected }
}

type StartMachine = fn() -> Machine;

const MACHINES: [(&[Case], StartMachine); 10] = [
    (WITH_POLICY_AND_DISKS, || ServiceTestMachine::with_policy_and_disks().machine),
    (ON_DEBIAN_13, || {
        let machine = ServiceTestMachine::debian_13(DEBIAN_13_PACKAGES).machine;
        machine.shell(&format!("{IMAGE}; import docker localhost:5000/web:1"));
        machine
    }),
    (ON_SERVER, || ServiceTestMachine::systemd_with(&format!("{SERVER_PACKAGES} cron")).machine),
    (WITH_APPLICATIONS, || ServiceTestMachine::systemd_with(APPLICATION_PACKAGES).machine),
    (WITH_OPENRC, || ServiceTestMachine::openrc().machine),
    (WITH_APT, || PackageTestMachine::new(Manager::Apt).machine),
    (WITH_DNF, || PackageTestMachine::new(Manager::Dnf).machine),
    (WITH_ZYPPER, || PackageTestMachine::new(Manager::Zypper).machine),
    (WITH_PACMAN, || PackageTestMachine::new(Manager::Pacman).machine),
    (WITH_APK, || PackageTestMachine::new(Manager::Apk).machine),
];

/// Returns the built-in modules that have handled the resources of a JSON report.
fn modules_in(report: &str) -> BTreeSet<String> {
    let mut modules = BTreeSet::new();
    for line in report.lines() {
        let resource = &serde_json::from_str::<Json>(line).unwrap()["resource"];
        let Some((type_name, _)) = resource["id"].as_str().and_then(|id| id.split_once('.')) else {
            continue;
        };
        let builtin = builtins::ALL.named(type_name).or(builtins::ALL.interpreter());
        modules.insert(builtin.unwrap().name.to_owned());
        if let Some(provider) = resource["provider"].as_str() {
            modules.insert(format!("{type_name}_{provider}"));
        }
    }
    modules
}

/// Returns what is wrong with a case.
fn check(machine: &Machine, case: &Case) -> Result<(), String> {
    let run = |script: &str| machine.run(&["sh", "-c", &format!("cd /root/site; {script}")]);
    let is_expected = |stdout: &str| stdout.split_whitespace().eq(case.expected.split_whitespace());
    machine.shell(&format!("cd /root/site; {}", case.prepare));
    let manifest = format!("{}.hcl", case.module);
    machine.write(&format!("/root/site/{manifest}"), case.manifest.replace("; ", "\n"));
    if is_expected(&run(case.reader).stdout) {
        return Err("the reader has the expected output before the apply".to_owned());
    }
    let applied = run(&format!(
        "runtime policy suggest {manifest} > /root/policy.hcl &&
         runtime apply {manifest} --policy /root/policy.hcl --json --detailed-exitcode"
    ));
    if applied.code != Some(2) || !modules_in(&applied.stdout).contains(case.module) {
        return Err(format!("the apply has failed, or has not used this module: {applied}"));
    }
    let answer = run(case.reader);
    if !is_expected(&answer.stdout) {
        return Err(format!("expected `{}`, but {answer}", case.expected));
    }
    Ok(())
}

/// The list and the cases are in one test, so that nobody can skip the cases and still pass.
#[test]
fn real_readers_accept_each_builtin_module() {
    let covered = Vec::from_iter(MACHINES.iter().flat_map(|(cases, _)| *cases));
    for builtin in builtins::ALL.iter() {
        assert!(
            covered.iter().any(|case| case.module == builtin.name),
            "`{}` is in modules/builtin.list, but has no case: add one to {}",
            builtin.name,
            file!()
        );
    }
    let mut failures = Vec::new();
    for (cases, start) in MACHINES {
        let machine = start();
        for case in cases {
            if let Err(failure) = check(&machine, case) {
                failures.push(format!("{}: {failure}", case.module));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
