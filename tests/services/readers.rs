//! What a resource reports is what the program that reads its files does.

use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

#[test]
fn value_that_sshd_overrides_is_reported() {
    let node = ServiceTestMachine::without_init_with("openssh-server");
    let in_force = |options: &str| {
        node.machine.shell(&format!(
            "sshd -T {options} | grep -E '^(passwordauthentication|x11forwarding) ' | xargs"
        ))
    };
    node.machine.write("/etc/ssh/sshd_config.d/50-cloud.conf", "\nPasswordAuthentication yes\n");
    let setting = |path: &str| {
        resource(
            "setting",
            "a",
            &format!(
                r#"path = "{path}"; create = true; values = {{ PasswordAuthentication = "no" }}"#
            ),
        )
    };
    let line = resource(
        "line",
        "a",
        r#"path = "/etc/ssh/sshd_config"; line = "PasswordAuthentication no""#,
    );
    for manifest in
        [setting("/etc/ssh/sshd_config"), setting("/etc/ssh/sshd_config.d/60-own.conf"), line]
    {
        assert_contains(
            &node.manifest("apply", &manifest).exits_with(1),
            "from `/etc/ssh/sshd_config.d/50-cloud.conf`, line 2",
        );
    }
    let _ = node.converges(&setting("/etc/ssh/sshd_config.d/10-own.conf"));
    assert_eq!(in_force(""), "passwordauthentication no x11forwarding yes\n");

    let removal = resource(
        "file",
        "cloud",
        r#"path = "/etc/ssh/sshd_config.d/10-own.conf"; ensure = "absent""#,
    );
    let values =
        r#"{ PasswordAuthentication = "yes", "Match User git" = { X11Forwarding = "no" } }"#;
    let manifest =
        resource("setting", "b", &format!(r#"path = "/etc/ssh/sshd_config"; values = {values}"#))
            + &removal;
    node.compile(&manifest);
    let _ = node.site("plan").exits_with(2);
    let _ = node.converges(&manifest);
    assert_eq!(in_force("-C user=git"), "passwordauthentication yes x11forwarding no\n");
}

#[test]
fn parameter_that_the_next_boot_overrides_is_reported() {
    let node = ServiceTestMachine::without_init();
    node.machine.write("/etc/sysctl.d/90-later.conf", "vm.swappiness=1\n");
    let sysctl = |name: &str| {
        resource(
            "sysctl",
            "a",
            &format!(r#"name = "{name}"; values = {{ "vm.swappiness" = 7 }}; live = false"#),
        )
    };
    assert_contains(
        &node.manifest("apply", &sysctl("50-own")).exits_with(1),
        "from `/etc/sysctl.d/90-later.conf`, line 1",
    );
    let _ = node.converges(&sysctl("95-own"));
    assert_eq!(
        node.machine
            .shell("/usr/lib/systemd/systemd-sysctl --cat-config | grep ^vm.swap | tail -1"),
        "vm.swappiness = 7\n"
    );
}

#[test]
fn source_that_would_break_apt_is_not_written() {
    let node = ServiceTestMachine::without_init();
    node.machine.write(
        "/etc/apt/sources.list.d/vendor.list",
        "deb [signed-by=/old.gpg] http://a.example/ stable main\n",
    );
    node.machine.write("/root/site/key.asc", "key");
    node.machine.write("/root/site/key.gpg", [0x99, 0xff]);
    let repository = |key: &str| {
        let attributes = format!(
            r#"name = "a"; url = "http://a.example"; suites = ["stable"]; components = ["main"]; key = "{key}""#
        );
        node.manifest("apply", &resource("repository", "a", &attributes))
    };
    assert_contains(
        &repository("key.asc").exits_with(1),
        "`/etc/apt/sources.list.d/vendor.list`, line 1",
    );
    assert_contains(&repository("key.gpg").exits_with(1), "gpg --armor");
    node.machine.shell("apt-cache policy");
}

#[test]
fn table_returns_after_nftables_flushes_it() {
    let node = ServiceTestMachine::systemd_with("nftables");
    node.machine.shell("systemctl start nftables");
    let _ = node.converges(&resource("firewall", "a", r#"name = "own"; rules = "chain a {}""#));
    for verb in ["restart", "reload"] {
        let wait = "while systemctl list-jobs | grep -q firewall; do sleep 0.1; done";
        assert!(
            node.machine
                .shell(&format!("systemctl {verb} nftables; {wait}; nft list tables"))
                .contains("inet own"),
            "{verb}"
        );
    }
}

#[test]
fn timer_hides_no_service() {
    let node = ServiceTestMachine::systemd();
    let timer =
        resource("timer", "a", r#"name = "dbus"; schedule = "daily"; command = ["/bin/true"]"#);
    assert_contains(&node.manifest("apply", &timer).exits_with(1), "would hide the service");
}

#[test]
fn first_plan_counts_on_what_the_manifest_provides() {
    let node = ServiceTestMachine::systemd_with("cron");
    let site = [
        resource("user", "job", r#"name = "job"; system = true; expires = "2040-01-01""#),
        resource("package", "ssh", r#"name = "openssh-server""#),
        resource(
            "cron",
            "a",
            r#"name = "job"; schedule = "@daily"; command = "true"; user = "job""#,
        ),
        resource("setting", "a", r#"path = "/etc/ssh/sshd_config"; values = { MaxAuthTries = 3 }"#),
        resource(
            "service",
            "ssh",
            r#"name = "ssh"; ensure = "running"; meta { subscribe = [setting.a] }"#,
        ),
    ];
    node.compile(&site.concat());
    assert_contains(&node.site("plan").exits_with(2), "may change more:");
    let _ = node.converges(&site.concat());

    node.compile(
        &(site[2].replace(r#"user = "job""#, r#"user = "typo""#)
            + &resource("file", "a", r#"path = "/srv/a""#)),
    );
    let _ = node.site("plan").exits_with(3);
}

#[test]
fn commands_run_one_at_a_time() {
    let node = ServiceTestMachine::without_init();
    let commands = |attributes: &str| {
        resource(
            "exec",
            "a",
            &format!(r#"for_each = ["1", "2", "3"]; always = true; {attributes}"#),
        )
    };
    let apply = |manifest: String| {
        node.compile(&manifest);
        let _ = node.run(&["apply", "/root/site/site.wasm.tar", "--set=parallelism=3"]).success();
    };
    apply(commands(r#"shell = "mkdir /srv/lock && sleep 0.2 && rmdir /srv/lock""#));
    let meet = "touch /srv/${each.key} && until test -e /srv/1 -a -e /srv/2 -a -e /srv/3\\ndo sleep 0.1\\ndone";
    apply(commands(&format!(r#"shell = "{meet}"; parallel = true; timeout = 60"#)));
}

#[test]
fn lines_around_a_change_stay_private() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell("printf 'user=a\\npassword=hunter2\\n' > /srv/a.ini; chmod 600 /srv/a.ini");
    let applied = node
        .converges(&resource("setting", "a", r#"path = "/srv/a.ini"; values = { user = "b" }"#))
        .to_string();
    assert!(applied.contains("`--reveal` shows") && !applied.contains("hunter2"), "{applied}");
}

#[test]
fn mount_comes_first_and_gets_its_options() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell("mkdir /srv/a; mount -t tmpfs -o size=1m tmpfs /srv/a");
    let mount = |name: &str| {
        resource(
            "mount",
            name,
            &format!(
                r#"path = "/srv/{name}"; device = "tmpfs"; fstype = "tmpfs"; options = ["size=50m"]"#
            ),
        )
    };
    let directory =
        resource("file", "b", r#"path = "/srv/b"; ensure = "directory"; mode = "0700""#);
    let _ = node.converges(&[directory, mount("a"), mount("b")].concat());
    assert_eq!(
        node.machine.shell("findmnt -no SIZE /srv/a | xargs; stat -c %a /srv/b"),
        "50M\n700\n"
    );
}

#[test]
fn file_that_would_break_its_reader_is_not_written() {
    let node = ServiceTestMachine::without_init_with("openssh-server sudo");
    for (type_name, attributes) in [
        ("file", r#"path = "/etc/ssh/sshd_config.d/a.conf"; content = "Prot 22\n""#),
        ("setting", r#"path = "/etc/ssh/sshd_config"; values = { MaxAuthTries = "many" }"#),
        ("line", r#"path = "/etc/sudoers"; line = "ann ALL""#),
        ("tree", r#"path = "/etc/ssh/sshd_config.d"; files = { "a.conf" = "Prot 22\n" }"#),
        ("tree", r#"path = "/etc/sudoers.d"; files = { a = "ann ALL\n" }"#),
        ("file", r#"path = "/etc/apt/sources.list.d/a.list"; content = "deb\n""#),
    ] {
        assert_contains(
            &node.manifest("apply", &resource(type_name, "a", attributes)).exits_with(1),
            "validate: `/",
        );
        node.machine.shell("sshd -t; visudo -c; apt-cache policy");
    }
    let ignored =
        resource("file", "a", r#"path = "/etc/sudoers.d/a.conf"; content = "ann ALL=(ALL) ALL\n""#);
    assert_contains(&node.manifest("apply", &ignored).exits_with(65), "sudo ignores");
    node.machine.write("/etc/ssh/sshd_config.d/50-cloud.conf", "PasswordAuthentication yes\n");
    let late = resource(
        "file",
        "a",
        r#"path = "/etc/ssh/sshd_config.d/60-a.conf"; content = "PasswordAuthentication no\n""#,
    );
    assert_contains(&node.manifest("apply", &late).exits_with(1), "50-cloud.conf`, line 1");
    let late = resource(
        "tree",
        "a",
        r#"path = "/etc/ssh/sshd_config.d"; files = { "60-a.conf" = "PasswordAuthentication no\n" }"#,
    );
    assert_contains(&node.manifest("apply", &late).exits_with(1), "50-cloud.conf`, line 1");
}

#[test]
fn missing_directory_shows_in_plan() {
    let node = ServiceTestMachine::without_init();
    assert_contains(
        &node.manifest("plan", &resource("file", "a", r#"path = "/srv/none/a""#)).exits_with(3),
        "`/srv/none` does not exist",
    );
}

#[test]
fn swap_file_is_formatted_and_listed() {
    // The kernel has no namespace for swap, so no test turns it on.
    let node = ServiceTestMachine::without_init();
    let swap = |attributes: &str| {
        resource("swap", "a", &format!(r#"path = "/srv/swap"; live = false; {attributes}"#))
    };
    let found = || {
        node.machine.shell("blkid -p -o value -s TYPE /srv/swap; stat -c '%a %s' /srv/swap; findmnt -snt swap -o SOURCE")
    };
    let _ = node.converges(&swap(r#"size = "1MiB""#));
    let _ = node.converges(&swap(r#"size = "2MiB""#));
    assert_eq!(found(), "swap\n600 2097152\n/srv/swap\n");
    let _ = node.converges(&swap(r#"ensure = "absent""#));
    node.machine.check("test -e /srv/swap").exits_with(1);
    node.machine.check("grep swap /etc/fstab").exits_with(1);
    node.machine.write("/srv/swap", "data\n");
    for attributes in [r#"size = "1MiB""#, r#"ensure = "absent""#] {
        assert_contains(
            &node.manifest("apply", &swap(attributes)).exits_with(1),
            "is no swap file",
        );
    }
}

#[test]
fn mount_point_may_have_spaces() {
    let node = ServiceTestMachine::without_init();
    let _ = node.converges(&resource(
        "mount",
        "a",
        r#"path = "/srv/My Files"; device = "my disk"; fstype = "tmpfs""#,
    ));
    node.machine.shell("umount '/srv/My Files'; mount -a; mountpoint '/srv/My Files'");
    let root = resource(
        "mount",
        "b",
        r#"path = "/"; device = "/dev/other"; fstype = "ext4"; options = ["noatime"]"#,
    );
    assert_contains(&node.manifest("apply", &root).exits_with(1), "another `device`");
}

#[test]
fn revoked_key_does_not_log_in() {
    let node = ServiceTestMachine::without_init_with("openssh-server");
    let key =
        node.machine.shell("useradd -md /srv/deploy -p '*' deploy; ssh-keygen -qN '' -t ed25519 -f /root/key; cat /root/key.pub");
    let (key, path) = (key.trim(), "/srv/deploy/.ssh/authorized_keys");
    let ssh = "ssh -o BatchMode=yes -o StrictHostKeyChecking=no -o 'ProxyCommand=/usr/sbin/sshd -i' -i /root/key deploy@a true";
    let logs_in = || node.machine.run(&["sh", "-c", ssh]).code == Some(0);
    let keys =
        |attributes: &str| resource("ssh_key", "a", &format!(r#"user = "deploy"; {attributes}"#));
    let at_path = |attributes: &str| keys(&format!(r#"path = "{path}"; {attributes}"#));
    node.machine.shell(&format!(
        "mkdir -p /home/deploy/.ssh; echo '{key}' > /home/deploy/.ssh/authorized_keys"
    ));
    let _ = node.converges(&keys(&format!(r#"keys = ["{key}"]"#)));
    assert!(logs_in());
    let _ = node.converges(&keys("keys = []; exclusive = true"));
    assert!(!logs_in());
    assert_eq!(node.machine.read("/home/deploy/.ssh/authorized_keys").trim(), key);
    for revocation in [
        format!(r#"keys = ["from=\"10.0.0.1\" {key}"]; exclusive = true"#),
        format!(r#"keys = ["{key}"]; ensure = "absent""#),
        "keys = []; exclusive = true".to_owned(),
    ] {
        let _ = node.converges_with_revoked_access(&at_path(&format!(
            r#"keys = ["cert-authority {key}", "{key}"]"#
        )));
        assert_eq!(node.machine.read(path).lines().count(), 2);
        node.machine.shell(&format!("echo '{key}' | tee -a {path} {path}2"));
        assert!(logs_in());
        let _ = node.converges(&at_path(&revocation));
        assert!(!logs_in(), "{revocation}");
    }
}

#[test]
fn cron_runs_the_declared_command() {
    let node = ServiceTestMachine::without_init_with("cron");
    let job = |command: &str| {
        resource(
            "cron",
            "a",
            &format!(r#"name = "a"; schedule = "@reboot"; command = "{command}""#),
        )
    };
    assert_contains(
        &node.manifest("apply", &job(r"date +\\%Y")).exits_with(65),
        "without a backslash",
    );
    let secret =
        r#"name = "a"; schedule = "@reboot"; environment = { AT = sensitive("@86400123") }"#;
    let applied = node.converges(&resource(
        "cron",
        "a",
        &format!(r#"{secret}; command = "date -ud $AT +%Y > /srv/year""#),
    ));
    assert!(!applied.to_string().contains("86400123"), "{applied}");
    assert_eq!(node.machine.shell("stat -c %a /etc/cron.d/a"), "600\n");
    let run = "rm -f /run/crond.*; timeout 60 cron -f & until test -s /srv/year; do kill -0 $! || exit; sleep 0.1; done; kill $!";
    assert_eq!(node.machine.shell(&format!("{run}; cat /srv/year")), "1972\n");
}

#[test]
fn timer_passes_secret_and_options() {
    let node = ServiceTestMachine::systemd();
    let timer = |value: &str| {
        let job = r#"name = "a"; schedule = "yearly"; command = ["/bin/sh", "-c", "(printenv A && nice) > /srv/a"]"#;
        resource(
            "timer",
            "a",
            &format!(
                r#"{job}; environment = {{ A = {value} }}; service_options = {{ Nice = "7" }}"#
            ),
        )
    };
    let run = || node.machine.shell("systemctl start a; cat /srv/a");
    let applied = node.converges(&timer(r#"sensitive(" hunter2 \"'\\$x` #")"#));
    assert_eq!(run(), " hunter2 \"'\\$x` #\n7\n");
    let public = node
        .machine
        .shell("systemctl show a; runuser -u nobody -- grep -rsh hunter /etc/systemd || true");
    assert!(!format!("{applied}{public}").contains("hunter2"), "{applied}{public}");
    let applied = node.converges(&timer(r#""plain""#));
    assert!(
        !applied.to_string().contains("hunter2")
            && !node.machine.has("/etc/systemd/system/a.timer-environment"),
        "{applied}"
    );
    assert_eq!(run(), "plain\n7\n");
}

#[test]
fn package_can_leave_the_start_to_its_service() {
    let node = ServiceTestMachine::systemd_with("cron");
    let package = r#"
        resource "package" "a" {
          name = "memcached"
          apt { start_services = false }
        }
    "#;
    let _ = node.converges(package);
    assert_eq!(node.states("memcached"), "inactive enabled");
    let _ = node.converges(
        &(resource("service", "a", r#"name = "memcached"; ensure = "running""#) + package),
    );
    assert_eq!(node.states("memcached"), "active enabled");
}

#[test]
fn mariadb_reads_the_declared_options() {
    let node = ServiceTestMachine::without_init_with("mariadb-server-core");
    let path = "/etc/mysql/mariadb.conf.d/50-server.cnf";
    node.machine.write(path, "[mysqld] # ours\nlog-bin\n[client]\nport=1\n[mysqld]\nbind_address = 0.0.0.0\nskip-grant-tables\n");
    let values = r#"{ bind-address = "::1", log-bin = "/var/log/bin", skip-grant-tables = null, skip-name-resolve = "" }"#;
    let manifest =
        resource("setting", "a", &format!(r#"path = "{path}"; values = {{ mysqld = {values} }}"#));
    let _ = node.converges(&manifest);
    let _ = node.converges(&resource(
        "line",
        "a",
        &format!(r#"path = "{path}"; line = "port=1"; after = "[mysqld]""#),
    ));
    let options = node
        .machine
        .shell("mariadbd --print-defaults | tail -1 | xargs -n1 | grep -v socket | sort | xargs");
    assert_eq!(options, "--bind_address=::1 --log-bin=/var/log/bin --port=1 --skip-name-resolve\n");
    node.machine.write("/etc/mysql/mariadb.conf.d/99-late.cnf", "[server]\nbind-address=*\n");
    assert_contains(&node.manifest("apply", &manifest).exits_with(1), "99-late.cnf`, line 2");
}

#[test]
fn php_reads_the_declared_values() {
    let node = ServiceTestMachine::without_init_with("php-cli");
    let values = r#"{ upload_max_filesize = "64M", PHP = { "session.gc_maxlifetime" = 60, user_agent = "a (b)!" } }"#;
    let manifest = resource(
        "setting",
        "a",
        &format!(r#"path = "/etc/php/8.2/cli/php.ini"; values = {values}"#),
    );
    let _ = node.converges(&manifest);
    assert_eq!(
        node.machine.shell(
            r#"php -r 'echo ini_get("upload_max_filesize"), ini_get("session.gc_maxlifetime");'"#
        ),
        "64M60"
    );
    node.machine.write("/etc/php/8.2/cli/conf.d/99-late.ini", "upload_max_filesize = 1M\n");
    assert_contains(&node.manifest("apply", &manifest).exits_with(1), "99-late.ini`, line 1");
}

#[test]
fn sudo_reads_the_replaced_line() {
    let node = ServiceTestMachine::without_init_with("sudo");
    node.machine.shell(r"printf '# caf\351\n' >> /etc/sudoers");
    let line = r#"path = "/etc/sudoers"; pattern = "^Defaults\\s+secure_path="; line = "Defaults secure_path=/opt:/usr/bin""#;
    let _ = node.converges(&resource("line", "a", line));
    assert_eq!(
        node.machine
            .shell(r"sudo printenv PATH; LC_ALL=C grep -cP 'secure_path|caf\xe9' /etc/sudoers"),
        "/opt:/usr/bin\n2\n"
    );
}

#[test]
fn kernel_prints_values_in_its_own_form() {
    let node = ServiceTestMachine::systemd();
    let values = r#"{ "net.ipv4.ip_local_reserved_ports" = "8080,8081,9000", "net.ipv4.tcp_fastopen" = "0x3", "net.ipv4.route.flush" = 1 }"#;
    let _ =
        node.converges(&resource("sysctl", "a", &format!(r#"name = "90-a"; values = {values}"#)));
    assert_eq!(
        node.machine.shell("sysctl -n net.ipv4.ip_local_reserved_ports net.ipv4.tcp_fastopen"),
        "8080-8081,9000\n3\n"
    );
}

#[test]
fn certificate_gets_its_new_validity() {
    let node = ServiceTestMachine::without_init_with("openssl");
    for days in [3650, 90] {
        let attributes = format!(
            r#"path = "/srv/a.pem"; key = "/srv/a.key"; names = ["a.example"]; days = {days}"#
        );
        let _ = node.converges(&resource("certificate", "a", &attributes));
    }
    node.machine.check("openssl x509 -in /srv/a.pem -noout -checkend $((89 * 86400))").success();
    node.machine
        .check("openssl x509 -in /srv/a.pem -noout -checkend $((91 * 86400))")
        .exits_with(1);
}

#[test]
fn sshd_reads_what_a_resource_reports() {
    let node = ServiceTestMachine::without_init_with("openssh-server");
    let setting = |values: &str| {
        resource(
            "setting",
            "a",
            &format!(r#"path = "/etc/ssh/sshd_config"; values = {{ {values} }}"#),
        )
    };
    for (rival, values) in [
        (
            "echo ChallengeResponseAuthentication yes > a.conf",
            "KbdInteractiveAuthentication = false",
        ),
        ("echo Include /srv/more > a.conf", "MaxAuthTries = 3"),
        ("echo AllowUsers eve > a.conf", r#"AllowUsers = "bob""#),
        ("ln -s /srv/more a.conf", "MaxAuthTries = 3"),
        (r"printf 'Match all\nMaxAuthTries 9\n' > a.conf", "MaxAuthTries = 3"),
    ] {
        node.machine
            .shell(&format!("echo MaxAuthTries 9 > /srv/more; cd /etc/ssh/sshd_config.d; {rival}"));
        assert_contains(&node.manifest("apply", &setting(values)).exits_with(1), "a.conf");
        node.machine.shell("rm /etc/ssh/sshd_config.d/a.conf");
    }
    assert_contains(
        &node
            .manifest("apply", &setting(r#"Ciphers = ["aes256-ctr", "aes128-ctr"]"#))
            .exits_with(65),
        "only one of its lines",
    );
    let block = |name: &str, content: &str| {
        resource(
            "block",
            name,
            &format!(r#"path = "/etc/ssh/sshd_config"; name = "{name}"; content = "{content}""#),
        )
    };
    let for_user = block("a", r"Match User bob\nX11Forwarding no");
    let _ = node.converges(&for_user);
    let _ = node.converges(
        &[
            for_user,
            block("b", "PermitRootLogin no"),
            setting(r#"ChrootDirectory = "/srv", SetEnv = "A=1""#),
        ]
        .concat(),
    );
    assert_eq!(node.machine.shell("sshd -T | grep -cE '^(permitrootlogin no|setenv A=1)'"), "2\n");
}

#[test]
fn keys_that_sshd_ignores_are_reported() {
    let node = ServiceTestMachine::without_init_with("openssh-server");
    let key = node
        .machine
        .shell("useradd -m ann; ssh-keygen -qN '' -t ed25519 -f /root/key; cat /root/key.pub");
    let keys = |options: &str| {
        resource("ssh_key", "a", &format!(r#"user = "ann"; keys = ["{options}{}"]"#, key.trim()))
    };
    assert_contains(
        &node.manifest("apply", &keys("no-ptty ")).exits_with(65),
        "the option `no-ptty`",
    );
    let _ = node.converges(&keys("no-pty "));
    for (change, undo) in [("chmod o+w .", "chmod o-w ."), ("chown root .ssh", "chown ann .ssh")] {
        node.machine.shell(&format!("cd /home/ann; {change}"));
        assert_contains(&node.site("apply").exits_with(1), "sshd ignores the keys");
        node.machine.shell(&format!("cd /home/ann; {undo}"));
    }
    node.machine.write("/etc/ssh/sshd_config.d/a.conf", "AuthorizedKeysFile /etc/ssh/keys/%u\n");
    assert_contains(&node.site("apply").exits_with(1), "from `/etc/ssh/keys/ann`");
}

#[test]
fn what_overrides_a_resource_is_reported() {
    let node = ServiceTestMachine::systemd_with("cron");
    let timer = ("timer", r#"name = "app"; schedule = "daily"; command = ["/bin/true"]"#);
    let repository = r#"name = "a"; url = "http://a.example"; suites = ["b"]; components = ["main"]; priority = 900"#;
    let units = "cd /etc/systemd/system";
    for (state, (type_name, attributes), message) in [
        (format!("{units}; echo [Service] > app.service"), timer, "belongs to no timer"),
        (
            format!("{units}; rm app.service; mkdir app.timer.d; echo OnCalendar=yearly > app.timer.d/a.conf"),
            timer,
            "a.conf`, line 1",
        ),
        (
            "install -o daemon /dev/null /etc/cron.d/a".into(),
            ("cron", r#"name = "a"; schedule = "@daily"; command = "true""#),
            "cron ignores",
        ),
        ("echo 10.0.0.1 db > /etc/hosts".into(), ("host", r#"entries = { "10.0.0.5" = ["db"] }"#), "`/etc/hosts`, line 1"),
        (
            "echo net/ipv4/conf/all/forwarding=0 > /etc/sysctl.d/90-b.conf".into(),
            ("sysctl", r#"name = "50-a"; values = { "net.ipv4.ip_forward" = 1 }"#),
            "90-b.conf`, line 1",
        ),
        ("echo deb http://a.example a main > /etc/apt/sources.list.d/a.list".into(), ("repository", repository), "the same host"),
        ("true".into(), ("repository", r#"name = "a"; ensure = "absent""#), "still has the repository"),
        ("true".into(), ("repository", r#"name = "b"; url = "http://b.example"; suites = ["b"]"#), "`components` together"),
        ("echo LC_ALL=POSIX > /etc/locale.conf".into(), ("host", r#"locale = "C.UTF-8""#), "sets `LC_ALL`"),
        ("rm /etc/locale.conf".into(), ("host", r#"locale = "de_DE.UTF-8""#), "does not list the locale"),
        (
            format!("{units}; mkdir a.service.d; printf '[Service]\\nUser=b\\n' > a.service.d/z.conf"),
            ("setting", r#"path = "/etc/systemd/system/a.service"; create = true; values = { Service = { User = "a" } }"#),
            "z.conf`, line 2",
        ),
        (
            format!("{units}; echo ExecStart= >> a.service.d/z.conf"),
            ("file", r#"path = "/etc/systemd/system/a.service.d/b.conf"; content = "[Service]\nExecStart=/bin/true""#),
            "z.conf`, line 3",
        ),
        (
            format!("{units}; rm -r app.timer.d; mkdir service.d; printf '[Service]\\nEnvironment=B=1 A=2\\n' > service.d/e.conf"),
            ("timer", r#"name = "app"; schedule = "daily"; command = ["/bin/true"]; environment = { A = "1" }"#),
            "e.conf`, line 2",
        ),
        (
            "cd /run/systemd/system; mkdir app-.service.d; printf '[Service]\\nUser=root\\n' > app-.service.d/u.conf".into(),
            ("timer", r#"name = "app-x"; schedule = "daily"; command = ["/bin/true"]; user = "nobody""#),
            "u.conf`, line 2",
        ),
        (
            "true".into(),
            ("timer", r#"name = "b"; schedule = "daily"; command = ["/bin/true"]; service_options = { Nice = "99" }"#),
            "ignoring",
        ),
        (
            "true".into(),
            ("cron", r#"name = "b"; schedule = "@daily"; command = "true"; environment = { A = sensitive("a ") }"#),
            "it is about `environment`",
        ),
        (
            format!("{units}; echo [Service] > c.service"),
            ("file", r#"path = "/usr/lib/systemd/system/c.service"; content = "[Service]""#),
            "systemd reads `/etc/systemd/system/c.service`",
        ),
        (
            format!(r"{units}; echo [Mount] > 'mnt-a\x2db.mount'"),
            ("mount", r#"path = "/mnt/a-b"; device = "tmpfs"; fstype = "tmpfs""#),
            "systemd takes this mount",
        ),
        (
            "cd /usr/lib/systemd/system; printf '[Service]\\nExecStart=/bin/true\\n[Install]\\nWantedBy=multi-user.target' > d.service
             ln -s ../d.service multi-user.target.wants; systemctl daemon-reload"
                .into(),
            ("service", r#"name = "d"; enabled = false"#),
            "its package starts it",
        ),
        ("echo export LC_ALL=C > /etc/environment".into(), ("host", r#"locale = "C.UTF-8""#), "`/etc/environment` sets `LC_ALL`"),
        ("groupadd a; echo a:x:$(getent group a | cut -d: -f3):bin >> /etc/group".into(), ("group", r#"name = "a"; members = []"#), "gpasswd"),
        ("touch /srv/one; ln /srv/one /srv/two".into(), ("line", r#"path = "/srv/one"; line = "a""#), "other hard links"),
        ("true".into(), ("tree", r#"path = "/etc/ssh"; files = { sshd_config = "a" }"#), "cannot check that"),
        (
            "mkdir -p /usr/local/lib/systemd/system/e.service.d; cd /usr/local/lib/systemd/system; printf '[Service]\\nUser=b' > e.service.d/z.conf".into(),
            ("tree", r#"path = "/etc/systemd/system"; files = { "e.service.d/a.conf" = "[Service]\nUser=a" }"#),
            "from `/usr/local/lib/systemd/system/e.service.d/z.conf`",
        ),
        ("true".into(), ("file", r#"path = "/etc/cron.d/a.cron"; content = "a""#), "cron of Debian ignores"),
        ("true".into(), ("setting", r##"path = "/etc/environment"; values = { A = "x#y" }"##), "a login reads no"),
        (
            "mkdir /srv/a; mount -t tmpfs tmpfs /srv/a".into(),
            ("mount", r#"path = "/srv/a"; device = "tmpfs"; fstype = "tmpfs"; options = ["mode=0700"]"#),
            "still differs",
        ),
    ] {
        node.machine.shell(&state);
        let output = node.manifest("apply", &resource(type_name, "a", attributes));
        assert_ne!(output.code, Some(0), "{output}");
        assert_contains(&output, message);
    }
}

#[test]
fn state_that_only_looks_right_is_repaired() {
    let node = ServiceTestMachine::systemd();
    node.unit("a.service", "ExecStart=/bin/true");
    let timer = ("timer", r#"name = "b"; schedule = "daily"; command = ["/bin/true"]"#);
    let forwarding = r#"name = "a"; values = { "net.ipv4.conf.all.accept_redirects" = 1, "net.ipv4.ip_forward" = 1 }"#;
    for (state, (type_name, attributes), (judge, code)) in [
        (
            "systemctl add-wants rescue.target a",
            ("service", r#"name = "a"; enabled = true"#),
            ("systemctl show -P WantedBy a | grep multi", 0),
        ),
        (
            "groupadd g; sed -i 's/^g:.*/&bin/' /etc/gshadow",
            ("group", r#"name = "g"; members = []"#),
            ("grep ^g:.*bin /etc/gshadow", 1),
        ),
        (
            "printf 'LANG=C.UTF-8\\nexport LANG=C\\n' > /etc/locale.conf",
            ("host", r#"locale = "C.UTF-8""#),
            (". /etc/locale.conf && test $LANG = C.UTF-8", 0),
        ),
        (
            "sysctl net.ipv4.ip_forward=0",
            ("sysctl", forwarding),
            ("sysctl net.ipv4.ip_forward=0 && sysctl -p /etc/sysctl.d/a.conf && sysctl -n net.ipv4.conf.all.accept_redirects | grep 1", 0),
        ),
        (
            "mkdir /srv/m; mount -t tmpfs a /srv/m; mount -t tmpfs b /srv/m",
            ("mount", r#"path = "/srv/m"; ensure = "absent""#),
            ("findmnt --mountpoint /srv/m", 1),
        ),
        ("true", timer, ("systemctl is-active b.timer", 0)),
        (
            "cd /etc/systemd/system; mkdir b.timer.d; printf '[Timer]\\nOnCalendar=yearly' > b.timer.d/a.conf
             systemctl daemon-reload; rm -r b.timer.d",
            timer,
            ("systemctl show -P TimersCalendar b.timer | grep -F '*-01-01'", 1),
        ),
    ] {
        node.machine.shell(state);
        let _ = node.converges(&resource(type_name, "a", attributes));
        node.machine.check(judge).exits_with(code);
    }
}

#[test]
fn editors_that_undo_each_other_fail() {
    let node = ServiceTestMachine::without_init();
    let editor = |type_name, name, attributes| {
        resource(type_name, name, &format!(r#"path = "/srv/a.ini"; create = true; {attributes}"#))
    };
    for (first, second) in [
        (
            editor("line", "a", r#"line = "x=1"; pattern = "^x=""#),
            editor("line", "b", r#"line = "x=2"; pattern = "^x ?=""#),
        ),
        (
            editor("line", "a", r#"line = "q"; ensure = "absent""#),
            editor("block", "b", r#"name = "b"; content = "q""#),
        ),
        (editor("line", "a", r#"line = "x=1""#), editor("setting", "b", "values = { x = 2 }")),
    ] {
        node.machine.write("/srv/a.ini", "");
        let manifest = first
            .replace("\n}", "\n  meta { before = [NEXT] }\n}")
            .replace("NEXT", &format!("{}.b", second.split('"').nth(1).unwrap()));
        assert_contains(
            &node.manifest("apply", &(manifest + &second)).exits_with(1),
            "`line.a` no longer holds",
        );
    }
}

#[test]
fn locked_account_stays_locked() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell("useradd -p '$6$other$IFnjQHjNWjYTGLbkEPW0nyR9IGUKJqkn' ann; usermod -L ann; mkdir /home/ann");
    let user = r#"name = "ann"; password_hash = sensitive("$6$salt$IFnjQHjNWjYTGLbkEPW0nyR9IGUKJqkn"); home = "/home/ann"; manage_home = true"#;
    assert_contains(
        &node.converges(&resource("user", "a", user)),
        "the home directory belongs to the user 0",
    );
    node.machine.shell("passwd -S ann | grep ' L ' && grep salt /etc/shadow");
}

#[test]
fn systemd_reads_its_files_without_a_service() {
    let node = ServiceTestMachine::systemd();
    node.unit("a.service", "ExecStart=/bin/sleep infinity");
    node.machine.shell("systemctl start a");
    let drop_in = |value: &str| {
        let content = format!(r#"content = "[Service]\nEnvironment=A={value}\n""#);
        resource(
            "file",
            "a",
            &format!(
                r#"path = "/etc/systemd/system/a.service.d/a.conf"; parents = true; {content}"#
            ),
        )
    };
    let in_force = || node.machine.shell("systemctl show --value -p Environment a");
    let _ = node.converges(&drop_in("1"));
    assert_eq!(in_force(), "A=1\n");
    let kills =
        r#"shell = "pkill -KILL -f 'runtime [a]pply'"; always = true; meta { require = [file.a] }"#;
    node.compile(&(drop_in("2") + &resource("exec", "a", kills)));
    assert_ne!(node.site("apply").code, Some(0));
    let _ = node.manifest("apply", &drop_in("2"));
    assert_eq!(in_force(), "A=2\n");
    let _ = node.converges(&resource("host", "a", r#"locale = "POSIX""#));
    assert_eq!(node.machine.shell("systemd-run -qP printenv LANG"), "POSIX\n");
}

#[test]
fn keys_in_another_home_are_claimed() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell("useradd -m -d /srv/git -p '*' git");
    let key =
        "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGFsaWNlLWFsaWNlLWFsaWNlLWFsaWNlLWFsaWNlLWFs alice";
    let header = |name: &str| {
        format!(
            r#"manifest {{
              name    = "{name}"
              removed = "delete"
            }}
            "#
        )
    };
    let _ = node.converges(
        &(header("keys")
            + &resource("ssh_key", "a", &format!(r#"user = "git"; keys = ["{key}"]"#))),
    );
    node.compile(
        &(header("other")
            + &resource("file", "a", r#"path = "/srv/git/.ssh/authorized_keys"; content = """#)),
    );
    assert_contains(&node.site("apply").exits_with(4), "ssh_key.a");
    node.compile(&header("keys"));
    let _ = node.run(&["apply", "/root/site/site.wasm.tar", "--allow-removals"]).success();
    node.machine.check("grep -r alice /srv/git").exits_with(1);
}
