//! Types that manage settings of the machine, on a real system: `cron`, `timer`, `ssh_key`,
//! `mount`, `host` and `firewall`.

use crate::services::fixture::{ServiceTestMachine, assert_contains};
use crate::services::killed_run;
use crate::services::lifecycle::{SITE, is_managed, is_managed_with_programs, live, survives};

#[test]
fn cron_job_is_managed() {
    let job = "resource \"cron\" \"backup\" {\n  name = \"backup\"\n  schedule = \"30 2 * * *\"\n  command = \"date +%F\"\n}\n";
    is_managed(job, "sed -i s/30/31/ /etc/cron.d/backup", "next_run = ");

    let job = job.replace("schedule", "user = \"nobody-here\"\n  schedule");
    let node = ServiceTestMachine::without_init();
    node.compile(&job);
    assert_contains(&node.site("apply"), "the user `nobody-here` does not exist");
}

#[test]
fn timer_is_managed() {
    let timer = "resource \"timer\" \"mark\" {\n  name = \"mark\"\n  schedule = \"*:0/5\"\n  command = [\"/bin/touch\", \"/run/a b\"]\n}\n";
    is_managed_with_programs(
        timer,
        "systemctl disable --now mark.timer",
        "the timer is not active",
    );
}

#[test]
fn timer_runs_command() {
    let node = ServiceTestMachine::systemd();
    let manifest = |file: &str, schedule: &str| {
        format!(
            "resource \"timer\" \"mark\" {{\n  name = \"mark\"\n  schedule = \"{schedule}\"\n  command = [\"/bin/touch\", \"{file}\"]\n}}\n"
        )
    };
    let _ = node.converges(&manifest("/run/a b", "daily"));
    // systemd knows the changed command.
    assert_contains(&node.converges(&manifest("/run/$HOME 100%", "daily")), "next_run = ");
    node.machine.shell("systemctl start mark.service");
    assert!(node.machine.has("/run/$HOME 100%") && !node.machine.has("/run/a b"));
    node.compile(&manifest("/run/a", "every day"));
    assert_contains(&node.site("apply").exits_with(1), "systemd does not accept the schedule");
}

const ONE: &str =
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIG9uZS1vbmUtb25lLW9uZS1vbmUtb25lLW9uZS1vbmUt one";
const TWO: &str =
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIHR3by10d28tdHdvLXR3by10d28tdHdvLXR3by10d28t two";

#[test]
fn ssh_key_is_managed() {
    let key =
        format!("resource \"ssh_key\" \"root\" {{\n  user = \"root\"\n  keys = [\"{ONE}\"]\n}}\n");
    is_managed(&key, ": > /root/.ssh/authorized_keys", &format!("+{ONE}"));
}

#[test]
fn ssh_key_belongs_to_new_user() {
    let node = ServiceTestMachine::systemd();
    node.machine.shell("useradd --no-create-home carol");
    node.compile(&format!(
        "resource \"ssh_key\" \"carol\" {{\n  user = \"carol\"\n  keys = [\"{ONE}\"]\n}}\n"
    ));
    assert_contains(&node.site("apply").exits_with(1), "the user has no home directory");
    let _ = node.converges(
        r#"
        resource "ssh_key" "alice" {
          user = "alice"
          keys = ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIG9uZS1vbmUtb25lLW9uZS1vbmUtb25lLW9uZS1vbmUt one"]
        }

        resource "ssh_key" "second" {
          user = "alice"
          keys = ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIHR3by10d28tdHdvLXR3by10d28tdHdvLXR3by10d28t two"]
        }

        resource "user" "alice" {
          name        = "alice"
          home        = "/home/alice"
          manage_home = true
        }
        "#,
    );
    let modes =
        node.machine.shell("cd /home/alice && stat -c '%a %U %n' .ssh .ssh/authorized_keys");
    assert_eq!(modes, "700 alice .ssh\n600 alice .ssh/authorized_keys\n");
    assert_eq!(node.machine.read("/home/alice/.ssh/authorized_keys").lines().count(), 2);
}

#[test]
fn dropped_ssh_key_is_removed() {
    let node = ServiceTestMachine::systemd();
    let manifest = |keys: &str| {
        format!(
            r#"
            manifest {{
              name    = "site"
              removed = "delete"
            }}

            resource "ssh_key" "team" {{
              for_each = {keys}

              user = "root"
              keys = [each.value]
            }}
            "#
        )
    };
    node.machine.shell(
        "mkdir -p /root/.ssh && echo 'ssh-rsa AAAAadmin admin' > /root/.ssh/authorized_keys",
    );
    let _ = node.converges(&manifest(&format!("{{ one = \"{ONE}\", two = \"{TWO}\" }}")));
    assert_eq!(node.machine.read("/root/.ssh/authorized_keys").lines().count(), 3);
    let _ = node.converges(&manifest(&format!("{{ one = \"{ONE}\" }}")));
    let left = node.machine.read("/root/.ssh/authorized_keys");
    assert_eq!(
        (left.lines().count(), left.contains(" two"), left.contains(ONE)),
        (2, false, true),
        "{left}"
    );
}

#[test]
fn keys_dropped_from_list_are_removed() {
    let node = ServiceTestMachine::with_program(killed_run::program());
    // As long as an RSA key, which does not fit into an address.
    let long = format!("ssh-rsa AAAAB3NzaC1yc2EAAAEs{} long", "A".repeat(400));
    let resource = |name: &str, keys: &[&str]| {
        format!("resource \"ssh_key\" \"{name}\" {{\n  user = \"root\"\n  keys = {keys:?}\n}}\n")
    };
    let team = |keys: &[&str]| SITE.to_owned() + &resource("team", keys);
    let names = || node.machine.shell("cut -d ' ' -f 3 /root/.ssh/authorized_keys | sort | xargs");
    node.machine.shell(
        "mkdir -p /root/.ssh && echo 'ssh-rsa AAAAadmin admin' > /root/.ssh/authorized_keys",
    );
    let _ = node.converges(&team(&[ONE]));
    let _ = node.converges(&team(&[ONE, TWO, &long]));
    node.compile(&team(&[ONE, TWO]));
    assert_contains(&node.site("plan").exits_with(2), "1 to delete");
    for (number, moment) in killed_run::select(&killed_run::apply_until(&node.machine, 0)) {
        let _ = node.converges_with_revoked_access(&team(&[ONE, TWO, &long]));
        node.compile(&team(&[ONE, TWO]));
        let _ = killed_run::apply_until(&node.machine, number);
        let _ = node.run(&["apply", killed_run::BUNDLE]).success();
        assert_eq!(names(), "admin one two\n", "killed at {moment}");
    }
}

const CACHE: &str = "resource \"mount\" \"cache\" {\n  path = \"/srv/cache\"\n  device = \"tmpfs\"\n  fstype = \"tmpfs\"\n  options = [\"noexec\"]\n}\n";

#[test]
fn mount_is_managed() {
    is_managed_with_programs(CACHE, "umount /srv/cache", "nothing is mounted there");
}

#[test]
fn mount_changes_options_and_hides_nothing() {
    let node = ServiceTestMachine::systemd();
    node.machine.shell("mkdir /srv/cache && touch /srv/cache/file");
    node.compile(CACHE);
    assert_contains(
        &node.site("apply").exits_with(1),
        "`/srv/cache` contains files, which the mount would hide",
    );
    assert!(!node.machine.read("/etc/fstab").contains("/srv/cache"));

    node.machine.shell("rm /srv/cache/file");
    let _ = node.converges(CACHE);
    node.machine.shell("touch /srv/cache/kept");
    let _ = node.converges(&CACHE.replace("\"noexec\"", "\"nodev\", \"size=1m\""));
    let options = node.machine.shell("findmnt -no OPTIONS /srv/cache");
    assert!(
        options.contains("nodev") && !options.contains("noexec") && options.contains("size=1024k"),
        "{options}"
    );
    assert!(node.machine.has("/srv/cache/kept"), "it was not mounted again");

    node.compile(&CACHE.replace("tmpfs", "/dev/none"));
    assert_contains(&node.site("apply").exits_with(1), "`device` does not exist");
    node.machine.shell("touch /dev/none");
    assert_contains(&node.site("apply").exits_with(1), "contains files");
    node.machine.shell("rm /srv/cache/kept");
    let _ = node.site("apply").exits_with(1);
    assert!(
        !node.machine.read("/etc/fstab").contains("/dev/none"),
        "a wrong device does not stop the next boot"
    );
}

#[test]
fn host_settings_are_managed() {
    let node = ServiceTestMachine::systemd();
    node.machine.shell("mkdir -p /usr/share/zoneinfo/Europe && cp /etc/hostname /usr/share/zoneinfo/Europe/Berlin 2> /dev/null || touch /usr/share/zoneinfo/Europe/Berlin");
    node.machine.write("/etc/hosts", "127.0.0.1 localhost\n");
    let host = "resource \"host\" \"this\" {\n  hostname = \"web1\"\n  timezone = \"Europe/Berlin\"\n  locale = \"C.UTF-8\"\n  entries = { \"10.0.0.5\" = [\"db1\"] }\n}\n";
    let _ = node.converges(host);
    assert_eq!(
        node.machine.shell("hostname; readlink /etc/localtime"),
        "web1\n../usr/share/zoneinfo/Europe/Berlin\n"
    );
    assert_eq!(node.machine.shell("getent hosts db1 | xargs"), "10.0.0.5 db1\n");

    node.machine.shell("hostname other; sed -i /db1/d /etc/hosts");
    let repaired = node.converges(host);
    assert_contains(&repaired, "the running machine has another name");
    assert_contains(&repaired, "+10.0.0.5 db1");
    node.compile(&host.replace("Berlin", "Nowhere"));
    assert_contains(&node.site("apply").exits_with(1), "the node does not have this time zone");
}

#[test]
fn host_and_permissions_survive_kills() {
    let node = ServiceTestMachine::with_program(killed_run::program());
    let reset = || {
        drop(node.machine.shell(
            ": > /etc/hosts; mkdir -p /srv/app; touch /srv/app/a /srv/app/b; chmod -R o+w /srv/app",
        ))
    };
    reset();
    node.compile(
        "resource \"host\" \"this\" {\n  entries = { \"10.0.0.5\" = [\"db1\"] }\n}\n\
         resource \"permissions\" \"app\" {\n  path = \"/srv/app\"\n  mode = \"o-w\"\n}\n",
    );
    survives(
        &node,
        "chmod o+w /srv/app/b",
        "`b`",
        |moment| killed_run::apply_until(&node.machine, moment),
        reset,
    );
}

#[test]
fn repository_is_managed() {
    let repository = "resource \"repository\" \"own\" {\n  name = \"own\"\n  url = \"http://127.0.0.1:9/own\"\n  priority = 5\n}\n";
    is_managed(repository, "sed -i s/5/6/ /etc/apt/preferences.d/own", "+Pin-Priority: 5");
}

const FILTER: &str = "resource \"firewall\" \"filter\" {\n  name = \"filter\"\n  rules = <<-EOT\n    chain input {\n      \
    type filter hook input priority 0; policy accept;\n      tcp dport { 22, 23 } accept # both\n    }\n  EOT\n}\n";

#[test]
fn firewall_waits_for_its_program() {
    let node = ServiceTestMachine::with_repository();
    let _ = node
        .converges(&format!("resource \"package\" \"nft\" {{ name = \"nftables\" }}\n{FILTER}"));
    let rules = node.machine.shell("systemctl start firewall-filter; nft list ruleset");
    assert!(rules.contains("tcp dport { 22, 23 } accept"), "{rules}");
    assert_eq!(node.machine.shell("systemctl is-enabled firewall-filter"), "enabled\n");
}

#[test]
fn firewall_is_managed() {
    let node = ServiceTestMachine::systemd_with("nftables");
    node.machine.shell("nft add table inet other");
    live(
        &node,
        FILTER,
        "nft flush chain inet filter input",
        "tcp dport { 22, 23 } accept",
        |moment| {
            let limit = if moment == 0 { "" } else { "timeout -s KILL 0.15" };
            node.machine.shell(&format!("{limit} runtime apply {} || true", killed_run::BUNDLE));
            vec!["150 ms".to_owned()]
        },
    );
    assert_eq!(
        node.machine.shell("nft list ruleset"),
        "table inet other {\n}\n",
        "tables of others stay"
    );

    let set = "set banned {\n      type ipv4_addr\n      flags dynamic,timeout\n      timeout 1h\n    }\n    chain input {";
    let _ = node.converges(&FILTER.replace("chain input {", set));
    node.machine.shell("nft add element inet filter banned '{ 192.0.2.1 }'");
    let _ = node.site("plan").success();

    node.compile(&FILTER.replace("accept # both", "} } flush ruleset; table inet x { chain y {"));
    assert_contains(&node.site("plan").exits_with(1), "the rules have a `}` without its `{`");
    node.compile(&FILTER.replace("accept # both", "allow"));
    assert_contains(&node.site("plan").exits_with(1), "nft rejects the rules");
}

#[test]
fn permissions_apply_to_whole_directory() {
    let node = ServiceTestMachine::systemd();
    node.machine.shell(
        "mkdir -p /srv/app/bin; cd /srv/app; touch data bin/run own; chmod 700 bin/run; ln -s /etc/passwd link; chmod 666 data",
    );
    let manifest = r#"
        resource "permissions" "app" {
          path  = "/srv/app"
          owner = "daemon"
          mode  = "u+rwX,g+rX,o-rwx"
        }

        resource "file" "own" {
          path = "/srv/app/own"
          mode = "0604"
        }
    "#;
    let modes = || {
        node.machine.shell(
            "cd /srv/app && stat -c '%a %U %n' . bin bin/run data link own; stat -c %U /etc/passwd",
        )
    };
    let _ = node.converges(manifest);
    let all = "750 daemon .\n750 daemon bin\n750 daemon bin/run\n660 daemon data\n777 root link\n604 daemon own\nroot\n";
    assert_eq!(modes(), all);
    node.machine.shell("cd /srv/app; chown root bin/run; touch new");
    assert_contains(&node.converges(manifest), "`bin/run`, `new`");
    node.machine.shell("ln /etc/shadow /srv/app/shadow");
    node.compile(manifest);
    assert_contains(&node.site("apply").success(), "several hard links");
    assert_eq!(node.machine.shell("stat -c %U /etc/shadow"), "root\n");
}
