//! Searches the final memory of every guest, and the log at trace level, for secrets.

use std::io::Write;
use std::sync::{Arc, Mutex};

use runtime_controller::sources::NoProgress;
use runtime_model::report::Outcome;
use testkit::InProcessNode;
use testkit::in_process_node::assert_all;
use tracing_subscriber::fmt::MakeWriter;

use crate::secrets::needles::Needles;

const VALUES: [&str; 2] = ["Zq7#plain-9", "Hx5|of-the-node-6"];

const MANIFEST: &str = r#"
variable "plain" {
  type      = string
  sensitive = true
}

resource "file" "plain" {
  path    = "/srv/plain"
  content = var.plain
}

resource "file" "joined" {
  path    = "${file.plain.path}-joined"
  content = "${facts.hostname} ${var.plain} ${secret("token")}"
}
"#;

#[derive(Clone, Default)]
struct LogBuffer(Arc<Mutex<Vec<u8>>>);

impl Write for LogBuffer {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

impl<'a> MakeWriter<'a> for LogBuffer {
    type Writer = Self;

    fn make_writer(&'a self) -> Self {
        self.clone()
    }
}

#[test]
fn secrets_reach_neither_guests_nor_log() {
    // The watch and the log belong to the process, which `cargo test` shares among tests.
    if !std::env::args().any(|argument| argument == "--exact") {
        let mut alone = std::process::Command::new(std::env::current_exe().unwrap());
        let output =
            alone.args(["--exact", std::thread::current().name().unwrap()]).output().unwrap();
        return assert!(
            String::from_utf8_lossy(&output.stdout).contains(" 1 passed"),
            "{output:?}"
        );
    }
    let (memories, log) = (Arc::new(Mutex::new(Vec::<Vec<u8>>::new())), LogBuffer::default());
    let watched = Arc::clone(&memories);
    runtime_engine::watch_memories(Arc::new(move |memory| {
        watched.lock().unwrap().push(memory.to_vec())
    }));
    let subscriber = tracing_subscriber::fmt()
        .with_max_level(tracing::Level::TRACE)
        .with_writer(log.clone())
        .finish();
    tracing::subscriber::set_global_default(subscriber).unwrap();

    let mut node = InProcessNode::new();
    node.set_policy("secret \"token\" {\n  owners  = [\"site\"]\n  modules = [\"file\"]\n}\n");
    crate::secrets::refusals::put_secret(&node, "token", VALUES[1]);
    node.write("site/site.hcl", MANIFEST);
    let mut request = node.compile_request("site");
    request.variables = vec![("plain".to_owned(), VALUES[0].to_owned())];
    runtime_controller::compile(&request, Arc::new(NoProgress)).unwrap();
    assert_all(&node.noop("site"), Outcome::WouldChange);
    assert_all(&node.apply("site"), Outcome::Changed);
    assert_all(&node.apply("site"), Outcome::Unchanged);
    assert_eq!(node.read("/srv/plain-joined"), format!("db1 {} {}", VALUES[0], VALUES[1]));

    let needles = Needles::of(&VALUES);
    let memories = memories.lock().unwrap();
    assert!(memories.len() > 10, "guests ran: {}", memories.len());
    let knew =
        |text: &str| memories.iter().any(|memory| String::from_utf8_lossy(memory).contains(text));
    assert!(
        knew("/srv/plain") && knew("secret:file.plain/content"),
        "the search must find values that the guest receives"
    );
    for (number, memory) in memories.iter().enumerate() {
        needles.assert_none_in(&format!("guest memory {number}"), memory);
    }
    let log = log.0.lock().unwrap();
    assert!(String::from_utf8_lossy(&log).contains("files.object.stage"), "host calls are logged");
    needles.assert_none_in("the log", &log);
}
