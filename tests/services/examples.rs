//! The servers in docs/examples on a new Debian. They converge in the first run, take a change, and
//! do their work.

use testkit::machine::repositories;

use crate::services::fixture::ServiceTestMachine;
use crate::services::rehearsals::compare_with_apply;

/// Logs in with a password over TLS, as mail providers require, and keeps the first mail.
const PROVIDER: &str = include_str!("provider.py");

/// Returns true if each apply is rehearsed first, as `cargo xtask prerelease all-cases` asks.
fn rehearses() -> bool {
    std::env::var_os("RUNTIME_TEST_REHEARSALS").is_some()
}

/// Returns a machine with the packages that the test itself needs. The example installs its own.
fn new_node(packages: &str) -> ServiceTestMachine {
    let node = if rehearses() {
        ServiceTestMachine::rehearsing_with(packages)
    } else {
        ServiceTestMachine::systemd_with(packages)
    };
    repositories::offer_servers(&node.machine);
    node
}

/// Returns the package of PostgreSQL, so that an example need not install it. The test of its role
/// does, and so do the examples before a release.
fn prepared_database() -> &'static str {
    if rehearses() { "" } else { "postgresql" }
}

/// An example on its machine.
struct Example {
    node: ServiceTestMachine,
    manifest: String,
}

impl Example {
    /// Applies the manifest to a new machine after `prepare`.
    #[track_caller]
    fn new(manifest: &str, prepare: &str) -> Self {
        let node = new_node("");
        node.machine.shell(prepare);
        let example = Self { node, manifest: manifest.to_owned() };
        example.apply();
        example
    }

    /// Applies the manifest under the policy that the program suggests for it, and checks that
    /// nothing is left to do.
    #[track_caller]
    fn apply(&self) -> String {
        self.node.machine.write("/root/site.hcl", &self.manifest);
        self.node.machine.write("/root/variables.hcl", "password = \"correct-horse\"\n");
        let run = |words: &[&str]| {
            let variables: &[&str] = if self.manifest.contains("\"password\"") {
                &["--var-file", "/root/variables.hcl"]
            } else {
                &[]
            };
            self.node.machine.run(
                &[&["runtime"], words, &["/root/site.hcl", "--color", "never"], variables].concat(),
            )
        };
        let policy = run(&["policy", "suggest"]).success().stdout;
        self.node.machine.write("/etc/runtime/policy.hcl", policy);
        let apply = |code| {
            let rehearsal = rehearses().then(|| run(&["rehearse", "--json"]));
            let mut words = vec!["apply", "--detailed-exitcode"];
            words.extend((rehearses() && code == 2).then_some("--rehearse"));
            let stdout = run(&words).exits_with(code).stdout;
            if let Some(rehearsal) = rehearsal {
                assert_eq!(compare_with_apply(&rehearsal, &self.node), [""; 0]);
            }
            stdout
        };
        let changed = apply(2);
        if let Some((_, id)) = changed.split_once("`runtime confirm ") {
            let _ = self.node.run(&["confirm", &id[..8]]).success();
        }
        apply(0);
        let _ = run(&["plan", "--detailed-exitcode"]).success();
        changed
    }

    /// Replaces text in the manifest and applies it.
    #[track_caller]
    fn change(&mut self, from: &str, to: &str) -> String {
        assert!(self.manifest.contains(from), "the example has no `{from}`");
        self.manifest = self.manifest.replace(from, to);
        self.apply()
    }

    fn shell(&self, script: &str) -> String {
        self.node.machine.shell(script)
    }
}

#[test]
fn mail_relay_logs_in_at_provider() {
    let mut example = Example::new(
        include_str!("../../docs/examples/mail/site.hcl"),
        "apt-get install -qq openssl",
    );
    example.node.machine.write("/root/provider.py", PROVIDER);
    example.node.machine.write(
        "/etc/systemd/system/provider.service",
        "[Service]\nExecStart=python3 /root/provider.py\n",
    );
    example.shell("systemctl daemon-reload; systemctl start provider");
    example.change("[smtp.example.org]:587", "[127.0.0.1]:587");
    let output = example.shell(
        "printf 'Subject: hello\\n\\nIt works.\\n' | sendmail -f me@example.org you@example.org\n\
         for i in $(seq 100); do test -s /root/mail && break; sleep 0.1; done\n\
         cat /root/mail || journalctl -q -n 20",
    );
    assert!(
        output.starts_with("relay@example.org correct-horse\n") && output.contains("It works."),
        "{output}"
    );
}

#[test]
fn exporter_runs_from_archive() {
    let manifest = include_str!("../../docs/examples/exporter/site.hcl");
    let (start, rest) = manifest.split_once("  source   = ").unwrap();
    let (_, rest) = rest.split_once("  strip ").unwrap();
    let manifest = format!("{start}  source   = \"exporter-1.tar.gz\"\n  strip {rest}");
    // Debian's program stands in for that of the release.
    let prepare = "apt-get install -qq curl prometheus-node-exporter; cd /root; mkdir x; cp /usr/bin/prometheus-node-exporter x/node_exporter
                   echo 1 > x/one; tar -czf exporter-1.tar.gz x; mv x/one x/two; tar -czf exporter-2.tar.gz x
                   apt-get purge -qq prometheus-node-exporter";
    let mut example = Example::new(&manifest, prepare);
    let metrics = "for i in $(seq 100); do curl --silent http://127.0.0.1:9100/metrics && break; sleep 0.1; done";
    assert!(example.shell(metrics).contains("node_load1 "));
    let changed = example.change("exporter-1.tar.gz", "exporter-2.tar.gz");
    assert!(changed.contains("service.exporter refreshed"), "{changed}");
    assert_eq!(example.shell("ls /opt/node_exporter"), "node_exporter\ntwo\n");
}

/// Creates a signed repository with packages that stand in for Docker's: the daemon only sleeps.
pub(super) const DOCKER_REPOSITORY: &str = r#"
mkdir -p /srv/docker; cd /srv/docker
for name in containerd.io docker-buildx-plugin docker-ce docker-ce-cli docker-compose-plugin; do
  mkdir -p tree/DEBIAN
  printf 'Package: %s\nVersion: 1\nArchitecture: all\nMaintainer: x\nDescription: x\n' $name > tree/DEBIAN/control
  if test $name = docker-ce; then
    mkdir -p tree/usr/bin tree/usr/lib/systemd/system
    printf '#!/bin/sh\ntest "$1" = --validate || exec sleep infinity\ngrep -q max-size "$3"\n' > tree/usr/bin/dockerd
    chmod 755 tree/usr/bin/dockerd
    printf '[Service]\nExecStart=/usr/bin/dockerd\n[Install]\nWantedBy=multi-user.target\n' > tree/usr/lib/systemd/system/docker.service
  fi
  dpkg-deb --root-owner-group -b tree . > /dev/null; rm -r tree
done
apt-ftparchive packages . > Packages; apt-ftparchive release . > Release
gpg --batch --quiet --passphrase '' --quick-generate-key docker default default never
gpg --batch --clearsign --output InRelease Release
gpg --armor --export docker > /root/docker.asc
"#;

#[test]
fn docker_host_uses_signed_repository() {
    let manifest = include_str!("../../docs/examples/docker/site.hcl");
    let (start, rest) = manifest.split_once("  url        = ").unwrap();
    let (_, rest) = rest.split_once("b3a570\"\n").unwrap();
    let manifest = format!("{start}  url = \"file:/srv/docker\"\n  key = \"docker.asc\"\n{rest}");
    let mut example = Example::new(&manifest, DOCKER_REPOSITORY);
    assert_eq!(example.shell("systemctl is-active docker docker-prune.timer"), "active\nactive\n");
    let changed = example.change("\"50m\"", "\"20m\"");
    assert!(
        changed.contains("service.docker refreshed")
            && changed.contains("+    \"max-size\": \"20m\""),
        "{changed}"
    );
}

#[test]
fn server_is_hardened() {
    // Containers of this test can only read these parameters.
    let manifest = include_str!("../../docs/examples/hardening/site.hcl");
    let manifest = manifest
        .replace("\"99-zz-hardening-kernel\"", "\"99-zz-hardening-kernel\"\n  live = false");
    let example = Example::new(&manifest, "true");
    assert!(example.shell("sshd -T").contains("permitrootlogin without-password"));
    assert!(example.shell("nft list ruleset").contains("tcp dport 22 accept"));
    assert!(example.shell("findmnt --fstab -no OPTIONS /tmp").contains("noexec"));
}

#[test]
fn new_site_changes_no_other() {
    let files = [
        ("main.hcl", include_str!("../../docs/examples/roles/roles/site/main.hcl")),
        ("vhost.tmpl", include_str!("../../docs/examples/roles/roles/site/vhost.tmpl")),
    ];
    let write = |(name, text)| format!("cat > /root/roles/site/{name} << 'END'\n{text}END\n");
    let prepare = "apt-get install -qq curl\nmkdir -p /root/roles/site\n".to_owned()
        + &files.map(write).concat();
    let mut example = Example::new(include_str!("../../docs/examples/roles/site.hcl"), &prepare);
    let page = |example: &Example, name: &str| {
        example.shell(&format!(
            "curl --silent --fail --header 'Host: {name}.example.org' http://localhost/"
        ))
    };
    assert_eq!(
        (page(&example, "shop"), page(&example, "docs")),
        ("Shop\n".into(), "Documentation\n".into())
    );

    let news = "    \"news.example.org\" = \"News\"\n    \"shop";
    let changed = example.change("    \"shop", news);
    assert!(changed.contains("apply: 2 created, 1 refreshed, 5 unchanged"), "{changed}");
    assert_eq!(page(&example, "news"), "News\n");
}

#[test]
fn django_application_comes_from_git() {
    let node = new_node(&format!("{} git curl", prepared_database()));
    node.machine.shell(include_str!("django_project.sh"));
    let manifest = include_str!("../../docs/examples/django/site.hcl")
        .replace("https://git.example.org/notes.git", "/opt/notes")
        .replace("https://pypi.org/simple", "/srv/servers/wheels");
    node.machine.write("/root/site.hcl", &manifest);
    let run = |command: &str, password: &str| {
        node.machine.write("/root/variables.hcl", format!("password = \"{password}\"\n"));
        node.run(&[
            command,
            "/root/site.hcl",
            "--var-file=/root/variables.hcl",
            "--detailed-exitcode",
        ])
    };
    for (command, code) in [("plan", 2), ("apply", 2), ("plan", 0), ("apply", 0)] {
        let _ = run(command, "first-one").exits_with(code);
    }
    let page = || node.machine.shell("curl -s 127.0.0.1:8000");
    assert_eq!(page(), "0 users");

    node.machine.shell("cd /opt/notes; sed -i 's/ users/ people/' notes/urls.py; git -c user.name=a -c user.email=a@b commit -qam two");
    let _ = run("apply", "second-one").exits_with(2);
    assert_eq!(page(), "0 people");
    let logs_in = |password: &str| {
        let login = format!("PGPASSWORD={password} psql -h 127.0.0.1 -U notes notes -c ''");
        node.machine.run(&["sh", "-c", &login]).code == Some(0)
    };
    assert!(logs_in("second-one") && !logs_in("first-one"));

    // The policy that the program suggests allows a new release.
    node.machine.shell("cd /opt/notes; echo asgiref >> requirements.txt; git -c user.name=a -c user.email=a@b commit -qam three");
    Example { node, manifest }.apply();
}

#[test]
fn shop_serves_its_page() {
    let manifest = include_str!("../../docs/examples/shop/site.hcl").to_owned();
    let example = Example { node: new_node(prepared_database()), manifest };
    example.apply();
    let page = example.shell("curl --silent --header 'Host: shop.example.org' http://localhost/");
    assert!(page.contains("Teapot"), "{page}");
}

#[test]
fn remaining_examples_converge() {
    Example::new(include_str!("../../docs/examples/sites/site.hcl"), "true");
    let banner = include_str!("../../docs/examples/motd/files/banner.txt");
    Example::new(
        include_str!("../../docs/examples/motd/site.hcl"),
        &format!("mkdir /root/files; echo '{banner}' > /root/files/banner.txt"),
    );
}
