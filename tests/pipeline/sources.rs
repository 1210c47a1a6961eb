//! Sources that a manifest names: local files, URLs and text. They are only read or downloaded
//! once the whole manifest is valid.

use std::sync::Arc;

use runtime_controller::sources::NoProgress;
use runtime_controller::{CompileRequest, CompileSummary, ControllerError};
use runtime_model::digest::AssetDigest;
use runtime_model::report::Outcome;
use testkit::https::{RecordedRequest, Reply, Server};
use testkit::in_process_node::{assert_all, error_message};
use testkit::{InProcessNode, guests};

/// A node with the module `multi_asset`, and a server that allows downloads from `/pub`.
struct DownloadFixture {
    node: InProcessNode,
    server: Server,
    /// Default reply of the server. It is unique for each test, because all tests share the cache
    /// for compiled code, which also keeps downloads.
    body: String,
}

impl DownloadFixture {
    fn new() -> Self {
        Self::answering(|body, _| Reply::body(body))
    }

    fn answering(answer: impl Fn(&str, &RecordedRequest) -> Reply + Send + Sync + 'static) -> Self {
        let node = InProcessNode::new().with_module("multi_asset", guests::MULTI_ASSET);
        let body = format!("from an address, for {}\n", node.directory().display());
        let own = body.clone();
        let server = Server::start(move |request| answer(&own, request));
        node.write("ca.pem", server.certificate());
        node.write("site/file", "from a file\n");
        Self { node, server, body }
    }

    fn request(&self) -> CompileRequest {
        let mut request = self.node.compile_request("site");
        request.sources.addresses = vec![self.server.address("/pub").parse().unwrap()];
        request.sources.ca_file = Some(self.node.path("ca.pem"));
        request
    }

    /// Compiles a manifest. Replaces `URL` with an address of the server, and `SUM` with the
    /// checksum of its default reply.
    fn compile_with(
        &self,
        request: &CompileRequest,
        manifest: &str,
    ) -> Result<CompileSummary, ControllerError> {
        let sum = AssetDigest::of(self.body.as_bytes()).to_string();
        let manifest = manifest.replace("URL", &self.server.address("/pub/a")).replace("SUM", &sum);
        self.node.write("site/site.hcl", manifest);
        runtime_controller::compile(request, Arc::new(NoProgress))
    }

    fn compile(&self, manifest: &str) -> Result<CompileSummary, ControllerError> {
        self.compile_with(&self.request(), manifest)
    }

    #[track_caller]
    fn refusal(&self, manifest: &str) -> String {
        let text = error_message(&self.compile(manifest).unwrap_err());
        assert!(!self.node.bundle("site").exists(), "no bundle is written");
        text
    }

    /// Compiles and applies a manifest. Returns the three files that `multi_asset` writes for
    /// `/srv/it`.
    #[track_caller]
    fn keep(&mut self, manifest: &str) -> Vec<String> {
        if let Err(error) = self.compile(manifest) {
            panic!("{}", error_message(&error));
        }
        self.node.allow_suggested_rule("site");
        assert_all(&self.node.noop("site"), Outcome::WouldChange);
        assert_all(&self.node.apply("site"), Outcome::Changed);
        assert_all(&self.node.apply("site"), Outcome::Unchanged);
        ["first", "second", "note"].map(|name| self.node.read(&format!("/srv/it.{name}"))).into()
    }
}

const SOUND: &str = r#"
resource "multi_asset" "it" {
  path           = "/srv/it"
  first          = "URL"
  first_checksum = "SUM"
  second         = "./file"
  note           = "from text\n"
}
"#;

#[test]
fn assets_can_have_different_sources() {
    let mut fixture = DownloadFixture::new();
    assert_eq!(fixture.keep(SOUND), [fixture.body.as_str(), "from a file\n", "from text\n"]);
    assert_eq!(fixture.server.requests().len(), 1);
}

#[test]
fn deferred_resource_includes_its_sources() {
    let mut fixture = DownloadFixture::new();
    let waits = SOUND.replace("from text", "on ${facts.os.id}");
    assert_eq!(fixture.keep(&waits), [fixture.body.as_str(), "from a file\n", "on testos\n"]);
    assert_eq!(fixture.server.requests().len(), 1);
}

#[test]
fn foreign_module_gets_only_marked_file() {
    let fixture = DownloadFixture::new();
    let unmarked = SOUND.replace("./file", "file");
    for manifest in [unmarked.replace("from text", "on ${facts.os.id}"), unmarked] {
        assert!(fixture.refusal(&manifest).contains("write `./file`"));
    }
}

#[test]
fn equal_assets_are_stored_once() {
    let fixture = DownloadFixture::answering(|_, _| Reply::body("from a file\n"));
    let sum = AssetDigest::of(b"from a file\n").to_string();
    let manifest = SOUND.replace("SUM", &sum).replace("from text\\n", "from a file\\n");
    let first = fixture.compile(&manifest).unwrap();
    assert_eq!(first.assets, 1);
    assert_eq!(fixture.compile(&manifest).unwrap().bundle, first.bundle);
}

#[test]
fn invalid_manifest_downloads_nothing() {
    let fixture = DownloadFixture::new();
    let with = |more: &str| fixture.refusal(&format!("{SOUND}\n{more}"));
    let clash = r#"resource "file" "clash" {
  path    = "/srv/it.note"
  content = "x"
}"#;
    assert!(with(clash).contains("both manage the path `/srv/it.note`"));
    let circle = r#"resource "file" "a" {
  path = "/srv/a"
  meta { require = [file.b] }
}
resource "file" "b" {
  path = "/srv/b"
  meta { require = [file.a] }
}"#;
    assert!(with(circle).contains("dependency cycle"));
    let bad_value = r#"resource "file" "a" {
  path = "relative"
}"#;
    assert!(with(bad_value).contains("error: "));
    let another = r#"resource "multi_asset" "other" {
  path   = "/srv/other"
  second = "https://example.org/not-allowed"
}"#;
    assert!(with(another).contains("the URL is not allowed"));
    let forgets = r#"resource "multi_asset" "other" {
  path   = "/srv/other"
  second = "./file"
  slip   = "forgets"
}"#;
    assert!(with(forgets).contains("requests the asset `second`, but omits it in `validate`"));
    assert_eq!(fixture.server.requests(), [], "no source was acquired");
}

#[test]
fn assets_cannot_change_compiled_state() {
    let fixture = DownloadFixture::new();
    let slips = |slip: &str| {
        let more = r#"resource "file" "other" {
  path = "/srv/other"
}"#;
        fixture.refusal(&format!(
            "{}\n{more}",
            SOUND.replace("note ", &format!("slip = \"{slip}\"\n  note "))
        ))
    };
    let times = slips("times");
    assert!(times.contains("returns different results for the draft and the final state, beyond the names of assets"), "{times}");
    assert!(times.contains("a bug in the module"), "{times}");
    let orders = slips("orders");
    assert!(
        orders.contains("orders `file.other` and `multi_asset.it` by the content of an asset"),
        "{orders}"
    );
}

#[test]
fn wrong_checksum_reports_actual_digest() {
    let fixture = DownloadFixture::answering(|_, _| Reply::body("other bytes\n"));
    let text = fixture.refusal(SOUND);
    assert!(
        text.contains("error: the asset does not match its checksum\n --> site.hcl:4:"),
        "{text}"
    );
    assert!(
        text.contains(&format!("the actual checksum is {}", AssetDigest::of(b"other bytes\n"))),
        "{text}"
    );
    let local = SOUND.replace("URL", "./file");
    let text = fixture.refusal(&local);
    assert!(text.contains("does not match its checksum"), "{text}");
    // If the resource is compiled on the node, the host checks the checksum itself. It knows the
    // attribute from the descriptors.
    let text = fixture.refusal(&local.replace("from text", "${facts.os.id}"));
    assert!(text.contains("error: checksum mismatch\n --> site.hcl:4:"), "{text}");
}

#[test]
fn download_needs_valid_checksum() {
    let fixture = DownloadFixture::new();
    let without = SOUND.replace("first_checksum = \"SUM\"", "");
    for manifest in [without.clone(), without.replace("from text", "${facts.os.id}")] {
        let text = fixture.refusal(&manifest);
        assert!(text.contains("a file from a URL needs a checksum"), "{text}");
    }
    let bad = SOUND.replace("\"SUM\"", "\"sha256:abc\"").replace("from text", "${facts.os.id}");
    assert!(fixture.refusal(&bad).contains("invalid checksum\n --> site.hcl:5:"));
    let waits = SOUND.replace("\"SUM\"", "facts.os.id");
    assert!(
        fixture
            .refusal(&waits)
            .contains("`first_checksum` must be known on the controller: it is the checksum of a file for the bundle")
    );
    let waits = SOUND.replace("\"URL\"", "facts.os.id");
    assert!(
        fixture.refusal(&waits).contains(
            "`first` must be known on the controller: it identifies a file for the bundle"
        )
    );
    assert_eq!(fixture.server.requests(), []);
}

#[test]
fn refused_source_names_allowing_option() {
    let fixture = DownloadFixture::new();
    let mut request = fixture.request();
    request.sources.addresses.clear();
    let text = error_message(&fixture.compile_with(&request, SOUND).unwrap_err());
    assert!(
        text.contains(&format!("`allow_urls = [\"{}\"]`", fixture.server.address("/pub/"))),
        "{text}"
    );

    fixture.node.write("shared", "from elsewhere\n");
    let outside = SOUND.replace("./file", "./../shared");
    let text = fixture.refusal(&outside);
    let directory = fixture.node.directory().display().to_string();
    assert!(text.contains(&format!("`allow_sources = [\"{directory}\"]`")), "{text}");
    let mut request = fixture.request();
    request.sources.directories = vec![fixture.node.directory().to_owned()];
    fixture.compile_with(&request, &outside).unwrap();
}

#[test]
fn all_source_errors_are_reported() {
    let fixture = DownloadFixture::answering(|_, _| Reply::status(404));
    let text = fixture.refusal(&SOUND.replace("./file", "./missing"));
    assert!(text.contains("the server returned status 404"), "{text}");
    assert!(text.contains("cannot read the file `./missing`"), "{text}");
}

#[test]
fn second_compilation_downloads_nothing() {
    let fixture = DownloadFixture::new();
    let request = fixture.request();
    let first = fixture.compile_with(&request, SOUND).unwrap();
    let second = runtime_controller::compile(&request, Arc::new(NoProgress)).unwrap();
    assert_eq!((first.bundle, fixture.server.requests().len()), (second.bundle, 1));
}
