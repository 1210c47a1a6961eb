//! The page, for hostile nodes and sites, and in Chromium.

use std::process::{Command, Stdio};

use base64::Engine as _;
use runtime_fleet::{NodeState, block_on};
use serde_json::{Value as Json, json};
use test_fleet::{Fleet, Process, request, site, wait_until};

use super::converged;

const MARKUP: &str =
    "<script>document.title='hacked'</script><img src=x onerror=alert(1)>\"'\u{1b}[2J\u{202e}";

fn report(fleet: &Fleet, index: usize, state: NodeState) {
    let member = fleet.member(index);
    block_on(async {
        member.connect().await?.store_report(member.id(), &member.sign_report(999, state)).await
    })
    .unwrap();
}

fn report_markup(fleet: &Fleet, index: usize) {
    let [failures, warnings, summaries, changes] = std::array::from_fn(|_| vec![MARKUP.to_owned()]);
    let (version, system) = (MARKUP.to_owned(), MARKUP.to_owned());
    report(
        fleet,
        index,
        NodeState {
            version,
            system,
            failures,
            warnings,
            summaries,
            changes,
            ..NodeState::default()
        },
    );
}

/// Starts a rollout that stays with its canary.
fn start_rollout(fleet: &Fleet) -> Process {
    fleet.compile(&site("two", 0, false));
    let publish = fleet
        .command("fleet publish site.hcl --key ops.key --soak 15m")
        .stdout(Stdio::null())
        .spawn();
    let publish = Process(publish.unwrap());
    wait_until(|| fleet.run("fleet status").text.contains("1 good"));
    publish
}

#[test]
fn page_resists_nodes_and_other_sites() {
    let fleet = converged(3);
    let mut publish = start_rollout(&fleet);
    report_markup(&fleet, 2);
    let (_page, address) = fleet.start_page();
    let get = |path: &str| request(&address, &format!("GET {path}"), "localhost:1", "");
    for path in ["/", "/nodes?q=%3Cscript%3E&page=999", "/node?name=n002"] {
        let answer = get(path);
        assert!(
            answer.contains("&lt;script&gt;") && answer.contains("default-src 'none'"),
            "{answer}"
        );
        assert!(
            !["<script", "<img", "\u{1b}", "\u{202e}"].iter().any(|markup| answer.contains(markup)),
            "{answer}"
        );
    }
    assert!(!fleet.run("fleet status").text.contains('\u{1b}'));

    assert!(get("/").contains("by ops"), "it has the history");
    let token = get("/hold").split(r#"name="token" value=""#).nth(1).unwrap()[..32].to_owned();
    let form = format!("token={token}&reason=lunch");
    for (line, host, body, status) in [
        ("GET /", "evil.example", "", 421),
        ("POST /stop", "evil.example", &form, 421),
        ("POST /stop", "localhost", &form.replace("token=", "token=0"), 403),
        ("POST /stop", "localhost", "", 403),
        (&format!("GET /stop?{form}"), "localhost", "", 404),
        ("POST /stop", &address, &form, 303),
    ] {
        assert!(!fleet.run("fleet status").text.contains("on hold"));
        assert!(
            request(&address, line, host, body).starts_with(&format!("HTTP/1.1 {status}")),
            "{line} {host} {body}"
        );
    }
    assert_eq!(publish.0.wait().unwrap().code(), Some(1));
    wait_until(|| get("/").contains("release 2 has stopped"));
    assert!(get("/").contains("UTC: lunch"));
}

/// A session of WebDriver.
struct Browser {
    session: String,
    address: String,
    _driver: Process,
}

impl Browser {
    fn start() -> Self {
        let address = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let driver = Command::new("chromedriver")
            .arg(format!("--port={}", address.port()))
            .stdout(Stdio::null())
            .spawn();
        let mut browser = Self {
            session: String::new(),
            address: address.to_string(),
            _driver: Process(driver.unwrap()),
        };
        wait_until(|| std::net::TcpStream::connect(address).is_ok());
        let options = json!({ "args": ["--headless", "--no-sandbox", "--window-size=1100,900"] });
        let session = browser.call(
            "POST",
            "",
            &json!({ "capabilities": { "alwaysMatch": { "goog:chromeOptions": options } } }),
        );
        browser.session = format!("/{}", session["sessionId"].as_str().unwrap());
        browser
    }

    fn call(&self, method: &str, path: &str, body: &Json) -> Json {
        let answer = request(
            &self.address,
            &format!("{method} /session{}{path}", self.session),
            &self.address,
            &body.to_string(),
        );
        assert!(answer.starts_with("HTTP/1.1 200") || std::thread::panicking(), "{answer}");
        serde_json::from_str::<Json>(answer.split_once("\r\n\r\n").unwrap().1).unwrap()["value"]
            .take()
    }

    /// Calls a command of the element that an XPath finds.
    fn with_element(&self, path: &str, method: &str, command: &str, body: &Json) -> Json {
        let element = self.call("POST", "/element", &json!({ "using": "xpath", "value": path }));
        let id = element.as_object().unwrap().values().next().unwrap().as_str().unwrap();
        self.call(method, &format!("/element/{id}/{command}"), body)
    }

    fn click(&self, text: &str) {
        self.with_element(
            &format!("//*[self::a or self::button][normalize-space()='{text}']"),
            "POST",
            "click",
            &json!({}),
        );
    }

    fn wait_for(&self, text: &str) {
        wait_until(|| self.call("GET", "/source", &json!({})).as_str().unwrap().contains(text));
    }

    /// With `BLESS=1`, writes a picture for the docs.
    fn screenshot(&self, name: &str) {
        let picture = self.call("GET", "/screenshot", &json!({}));
        let picture = base64::prelude::BASE64_STANDARD.decode(picture.as_str().unwrap()).unwrap();
        if std::env::var_os("BLESS").is_some() {
            std::fs::write(
                format!("{}/../docs/jobs/{name}.png", env!("CARGO_MANIFEST_DIR")),
                picture,
            )
            .unwrap();
        }
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        self.call("DELETE", "", &json!({}));
    }
}

#[test]
#[ignore = "needs Chromium"]
fn browser_finds_a_cause_and_stops_a_rollout() {
    let mut fleet = converged(20);
    for index in [5, 6, 11] {
        let motd = fleet.path(&format!("{}/root/etc/motd", Fleet::name(index)));
        std::fs::remove_file(&motd)
            .and_then(|()| std::fs::create_dir_all(motd.join("in-the-way")))
            .unwrap();
        fleet.run_agent(index).expect(1, "");
    }
    fleet.enrol(&["web"]);
    let mut publish = start_rollout(&fleet);
    let ((_page, address), browser) = (fleet.start_page(), Browser::start());
    browser.call("POST", "/url", &json!({ "url": format!("http://{address}/") }));
    browser.screenshot("fleet-overview");
    browser.click("3 nodes");
    browser.click("n006");
    browser.wait_for("Diffs stay on the node");
    browser.screenshot("fleet-node");

    report_markup(&fleet, 2);
    wait_until(|| request(&address, "GET /", &address, "").contains("hacked"));
    browser.with_element(
        "//input[@name='q']",
        "POST",
        "value",
        &json!({ "text": "label=web HACKED\n" }),
    );
    browser.wait_for("<h1>1 node</h1>");
    assert_eq!(browser.call("GET", "/title", &json!({})), "Nodes · runtime fleet");

    browser.click("runtime fleet");
    browser.click("Stop all rollouts");
    browser.with_element(
        "//input[@name='reason']",
        "POST",
        "value",
        &json!({ "text": "Ann: errors\n" }),
    );
    browser.wait_for("UTC: Ann: errors");
    assert_eq!(publish.0.wait().unwrap().code(), Some(1));
    assert_eq!(fleet.count_with("/etc/motd", "two"), 1);
}
