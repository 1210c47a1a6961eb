//! Options that allow sources of files, and the errors for sources that are not allowed.

use insta::assert_snapshot;
use runtime_model::digest::AssetDigest;
use testkit::https::{Proxy, Reply, Server};
use testkit::{TestNode, guests};

use crate::cli::node;

/// Returns a node and a server. The replies are unique for each test, because all tests share the
/// cache for compiled code, which also keeps downloads.
fn stage(path: &str) -> (TestNode, Server) {
    let node = node();
    let own = node.path("").display().to_string();
    let answer = move |path: &str| {
        if path.ends_with("none") {
            Reply::status(404)
        } else {
            Reply::body(format!("{own}{path}"))
        }
    };
    let server = Server::start(move |request| answer(&request.path));
    node.write("ca.pem", server.certificate());
    node.write("multi_asset.wasm", guests::MULTI_ASSET);
    name(&node, &server, path);
    (node, server)
}

/// Writes a manifest that downloads `path` from the server.
fn name(node: &TestNode, server: &Server, path: &str) {
    let sum = AssetDigest::of(format!("{}{path}", node.path("").display()).as_bytes());
    let address = server.address(path);
    let attributes = format!(
        "  path           = \"/srv/it\"\n  first          = \"{address}\"\n  first_checksum = \"{sum}\"\n"
    );
    node.write("site.hcl", format!("resource \"multi_asset\" \"it\" {{\n{attributes}}}\n"));
}

/// Compiles the manifest, and returns the output with `PORT` in place of the server's port.
fn compile_output(node: &TestNode, server: &Server, arguments: &[&str]) -> String {
    let all = [
        &["compile", "site.hcl", "-o", "b.wasm.tar", "--module", "multi_asset=multi_asset.wasm"],
        arguments,
    ]
    .concat();
    node.run(&all).to_string().replace(&server.port().to_string(), "PORT")
}

#[test]
fn allowed_url_is_downloaded_once() {
    let (node, server) = stage("/pub/a");
    assert_snapshot!(compile_output(&node, &server, &[]), @r#"
    exit 65
    --- stderr
    error: cannot download `https://localhost:PORT/pub/a`
     --> site.hcl:3:20
      |
    3 |   first          = "https://localhost:PORT/pub/a"
      |                    ^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^ the URL is not allowed
      |
      = help: to allow the URL, write `allow_urls = ["https://localhost:PORT/pub/"]` into `runtime.hcl`
    "#);
    let allowed =
        [&format!("--set=allow_urls={}", server.address("/pub/")), "--set=ca_file=ca.pem"];
    assert_snapshot!(compile_output(&node, &server, &allowed), @r"
    exit 0
    --- stdout
    sha256:[digest]
    --- stderr
    compiled `site` to `b.wasm.tar`: 1 resource, 1 asset, 1 module, [size]
    ");
    assert_snapshot!(compile_output(&node, &server, &allowed), @r"
    exit 0
    --- stdout
    sha256:[digest]
    --- stderr
    compiled `site` to `b.wasm.tar`: 1 resource, 1 asset, 1 module, [size]
    ");
    assert_eq!(server.requests().len(), 1);
}

#[test]
fn download_errors_show_their_position() {
    let (node, server) = stage("/pub/none");
    let allowed = [&format!("--set=allow_urls={}", server.address("/")), "--set=ca_file=ca.pem"];
    assert_snapshot!(compile_output(&node, &server, &allowed), @r#"
    exit 65
    --- stderr
    error: cannot download `https://localhost:PORT/pub/none`
     --> site.hcl:3:20
      |
    3 |   first          = "https://localhost:PORT/pub/none"
      |                    ^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^ the server returned status 404
      |
    "#);
    assert_snapshot!(compile_output(&node, &server, &allowed[..2]), @r#"
    exit 65
    --- stderr
    error: cannot download `https://localhost:PORT/pub/none`
     --> site.hcl:3:20
      |
    3 |   first          = "https://localhost:PORT/pub/none"
      |                    ^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^ the server returned status 404
      |
    "#);
}

#[test]
fn environment_sets_proxy_and_certificates() {
    let (node, server) = stage("/pub/a");
    let proxy = Proxy::start(true);
    let compile = |no_proxy: &str, path: &str| {
        name(&node, &server, path);
        let mut command = node.command(&[
            "compile",
            "site.hcl",
            "-o",
            "b.wasm.tar",
            "--module",
            "multi_asset=multi_asset.wasm",
        ]);
        command.args([&format!("--set=allow_urls={}", server.address("/"))]);
        command
            .env("SSL_CERT_FILE", node.path("ca.pem"))
            .env("HTTPS_PROXY", proxy.address())
            .env("no_proxy", no_proxy);
        let output = command.output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    };
    compile("localhost", "/pub/a");
    assert_eq!(proxy.requests(), Vec::<String>::new());
    compile("", "/pub/b");
    assert_eq!(proxy.requests(), [format!("localhost:{}", server.port())]);
}

#[test]
fn invalid_source_options_are_rejected() {
    let (node, server) = stage("/pub/a");
    assert_snapshot!(compile_output(&node, &server, &["--set=allow_urls=ftp://example.org"]), @"
    exit 64
    --- stderr
    usage error: the setting `allow_urls` is invalid
    hint: unsupported scheme `ftp:`, expected `https:`
    ");
    assert_snapshot!(compile_output(&node, &server, &["--set=max_source_size=5"]), @"
    exit 64
    --- stderr
    usage error: the setting `max_source_size` is invalid
    hint: expected a whole number with `KiB`, `MiB` or `GiB`, such as `64MiB`
    ");
    assert_snapshot!(compile_output(&node, &server, &["--set=source_timeout=25h"]), @"
    exit 64
    --- stderr
    usage error: the setting `source_timeout` is invalid
    hint: expected a whole number with `s`, `m` or `h`, up to `24h`
    ");
    assert_snapshot!(compile_output(&node, &server, &["--set=allow_sources=nowhere"]), @r"
    exit 74
    --- stderr
    error: cannot open the allowed directory `$TEST/nowhere`
      caused by: No such file or directory (os error 2)
    ");
}

#[test]
fn fetch_pins_download_without_checksum() {
    let (node, server) = stage("/pub/a");
    node.write(
        "site.hcl",
        format!(
            "resource \"file\" \"a\" {{\npath = \"/etc/a\"\nsource = \"{}\"\n}}",
            server.address("/pub/a")
        ),
    );
    let allowed = [&format!("--set=allow_urls={}", server.address("/pub")), "--set=ca_file=ca.pem"];
    let run = |arguments: &[&str]| node.run(&[arguments, &allowed].concat()).to_string();
    assert!(run(&["apply", "site.hcl"]).contains("run `runtime fetch`"));
    assert!(
        node.run(&["fetch", "site.hcl"]).to_string().contains("allow_urls")
            && !node.path("runtime.lock").exists()
    );
    assert!(
        run(&["fetch", "site.hcl"]).contains("pinned")
            && run(&["fetch", "site.hcl"]).contains("unchanged")
    );
    assert!(run(&["apply", "site.hcl"]).starts_with("exit 0"));
    let (checksum, lock) =
        (AssetDigest::of(node.read("root/etc/a").as_bytes()), node.read("runtime.lock"));

    node.write(
        "runtime.lock",
        lock.replace(&checksum.to_string(), &AssetDigest::of(b"what it once was").to_string()),
    );
    assert!(run(&["apply", "site.hcl"]).contains("runtime fetch --update"));
    assert!(
        run(&["fetch", "site.hcl", "--update"]).contains("pinned")
            && node.read("runtime.lock") == lock
    );
}

#[test]
fn module_gets_only_declared_sources() {
    let (node, server) = stage("/pub/a");
    node.write("private", "words");
    let allowed = format!("--set=allow_urls={}", server.address("/pub/"));

    // The module trims the value.
    for source in ["private".to_owned(), server.address("/pub/a")] {
        let attributes = format!("path = \"/srv/it\"\nfirst = \"{source} \"");
        node.write("site.hcl", format!("resource \"multi_asset\" \"it\" {{\n{attributes}\n}}\n"));
        let output = compile_output(&node, &server, &[&allowed, "--set=ca_file=ca.pem"]);
        assert!(output.contains("which its declaration does not name"), "{output}");
    }
}
