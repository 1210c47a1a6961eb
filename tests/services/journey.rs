//! A complete web server: package, user, unit, configuration and service. A pending restart
//! survives a killed run.

use std::process::{Child, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use testkit::machine::repositories::{self, Manager};

use crate::services::fixture::{ServiceTestMachine, assert_contains};

/// Example from the documentation. `mini_httpd` is a small web server that Debian packages.
const EXAMPLE: &str = include_str!("../../docs/examples/web/site.hcl");

/// A command between the configuration and the service. It blocks while `/var/hold` exists.
const PAUSE: &str = r#"
resource "exec" "pause" {
  command = ["/bin/sleep", "600"]
  only_if = ["/usr/bin/test", "-e", "/var/hold"]
  meta {
    require = [file.conf]
    before  = [service.web]
  }
}
"#;

/// Returns the example manifest with this port.
fn site(port: u16) -> String {
    let site = EXAMPLE.replace("default = 8080", &format!("default = {port}"));
    assert!(site.contains(&port.to_string()), "the example has another port");
    site + PAUSE
}

impl ServiceTestMachine {
    /// Returns the page that the server sends, and how often the service was started since boot.
    fn served(&self, port: u16) -> (String, usize) {
        let ask = format!(
            "exec 3<> /dev/tcp/127.0.0.1/{port} && printf 'GET / HTTP/1.0\\r\\n\\r\\n' >&3 && tail -n 1 <&3"
        );
        let page = self.machine.run(&["bash", "-c", &ask]).success().stdout;
        let log = self.machine.shell("journalctl -q -u web -o cat | grep -c '^Started ' || true");
        (page, log.trim().parse().expect("a number"))
    }

    /// Starts `runtime apply` in the background.
    fn applying(&self) -> Child {
        let mut command = self.machine.command(&["runtime", "apply", "/root/site/site.wasm.tar"]);
        command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("a machine takes commands")
    }

    fn wait_until(&self, what: &str, holds: impl Fn(&ServiceTestMachine) -> bool) {
        let end = Instant::now() + Duration::from_secs(60);
        while !holds(self) {
            assert!(Instant::now() < end, "timed out waiting until {what}");
            sleep(Duration::from_millis(50));
        }
    }
}

#[test]
fn changed_configuration_restarts_server_once() {
    let node = ServiceTestMachine::with_repository();
    let installed = node.converges(&site(8080));
    assert_contains(&installed, "apt");
    assert_eq!(node.served(8080), ("it works\n".to_owned(), 1));
    assert_eq!(node.states("web"), "active enabled");
    assert_eq!(node.machine.shell("ps -o user= -C mini_httpd").trim(), "web");
    let _ = node.site("apply").success();

    node.converges(&site(8081));
    assert_eq!(node.served(8081), ("it works\n".to_owned(), 2), "restarted once");
    let _ = node.site("apply").success();
    assert_eq!(node.served(8081).1, 2);
}

#[test]
fn plan_shows_whole_server() {
    let node = ServiceTestMachine::with_repository();
    node.machine.write("/root/site/site.hcl", EXAMPLE);
    let plan =
        node.machine.run(&["runtime", "plan", "/root/site/site.hcl", "--color", "never"]).success();
    insta::assert_snapshot!(plan.stdout, @r#"
    plan of web

      + package.web will be created: mini-httpd
          version = "1.30-3"

      + group.web will be created: web

      + user.web will be created: web
          group = "web"
          shell = "/usr/sbin/nologin"

      + file.pages will be created: /srv/web
          ensure = "directory"
          mode   = "0755"

      + file.page will be created: /srv/web/index.html
          mode = "0644"
          content:
            +it works

      + file.conf will be created: /etc/web.conf
          mode = "0644"
          content:
            +host=127.0.0.1
            +port=8080
            +dir=/srv/web

      + file.unit will be created: /etc/systemd/system/web.service
          mode = "0644"
          content:
            +[Service]
            +User=web
            +ExecStart=/usr/sbin/mini_httpd -D -C /etc/web.conf
            +[Install]
            +WantedBy=multi-user.target

      ~ service.web will be updated: web.service
          enabled = true (does not exist yet)
          ensure  = "running" (does not exist yet)
          may change more: the service does not exist on this node yet
          refresh: planned, triggered by file.conf, file.unit

    plan: 7 to create, 1 to update
    "#);
}

#[test]
fn pending_restart_survives_killed_run() {
    let node = ServiceTestMachine::with_repository();
    node.converges(&site(8080));
    node.machine.shell("touch /var/hold");
    node.compile(&site(8081));
    let mut lost = node.applying();
    node.wait_until("the configuration is written and the run waits", |node| {
        node.machine.read("/etc/web.conf").contains("port=8081")
            && node.machine.run(&["pgrep", "-fx", "/bin/sleep 600"]).code == Some(0)
    });
    node.machine.shell("pkill -KILL -x runtime");
    let _ = lost.wait().expect("a child can be waited for");
    assert_eq!(
        node.served(8080),
        ("it works\n".to_owned(), 1),
        "the service must keep running unchanged"
    );
    node.wait_until("what the lost run started is gone", |node| {
        node.machine.run(&["pgrep", "-fx", "/bin/sleep 600"]).code == Some(1)
    });

    node.machine.shell("rm /var/hold");
    let _ = node.run(&["plan", "/root/site/site.wasm.tar"]).exits_with(5);
    let _ = node.site("apply").exits_with(2);
    assert_eq!(node.served(8081), ("it works\n".to_owned(), 2), "restarted, and once");
    let _ = node.site("apply").success();
    assert_eq!(node.served(8081).1, 2, "and never again");
}

#[test]
fn fedora_plans_server_with_dnf() {
    let node = ServiceTestMachine::without_init();
    repositories::make_of(&node.machine, Manager::Dnf, "mini-httpd 1.0");
    node.machine.shell("rm -f /etc/os-release");
    node.machine.write("/etc/os-release", "ID=fedora\nVERSION_ID=42\n");
    node.compile(&site(8080));
    let plan =
        node.run(&["plan", "/root/site/site.wasm.tar", "--color", "never", "-v"]).exits_with(3);
    assert_contains(&plan, "provider dnf");
    assert_contains(&plan, "systemd needs systemd as the init system");
}
