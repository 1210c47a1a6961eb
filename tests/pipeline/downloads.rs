//! Tests with a real HTTPS server on localhost.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use runtime_controller::sources::*;
use runtime_model::digest::{AssetDigest, Checksum};
use testkit::https::{Proxy, RecordedRequest, Reply, Server};

/// Returns content that needs several reads and TLS records.
fn large() -> Vec<u8> {
    (0..400_000_u32).map(|number| (number.wrapping_mul(2_654_435_761) >> 24) as u8).collect()
}

struct DownloadFixture {
    directory: tempfile::TempDir,
    server: Server,
    settings: SourceSettings,
}

impl DownloadFixture {
    fn new(answer: impl Fn(&RecordedRequest) -> Reply + Send + Sync + 'static) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let server = Server::start(answer);
        let ca_file = directory.path().join("ca.pem");
        std::fs::write(&ca_file, server.certificate()).unwrap();
        std::fs::create_dir(directory.path().join("site")).unwrap();
        let settings = SourceSettings {
            addresses: vec![server.address("/pub").parse().unwrap()],
            ca_file: Some(ca_file),
            timeout: Duration::from_secs(60),
            ..SourceSettings::default()
        };
        Self { directory, server, settings }
    }

    fn cache(&self) -> PathBuf {
        self.directory.path().join("cache")
    }

    fn acquirer_with(
        &self,
        places: DownloadDirectories,
        progress: Arc<dyn DownloadProgress>,
    ) -> Acquirer {
        Acquirer::new(&self.directory.path().join("site"), self.settings.clone(), places, progress)
            .unwrap()
    }

    fn acquirer(&self) -> Acquirer {
        let places = DownloadDirectories {
            cache: Some(self.cache()),
            scratch: self.directory.path().to_owned(),
        };
        self.acquirer_with(places, Arc::new(NoProgress))
    }

    fn fetch(&self, path: &str, checksum: AssetDigest) -> Result<AcquiredSource, AcquireError> {
        self.acquirer().fetch(&self.server.address(path), Checksum::Sha256(checksum))
    }

    /// Returns the error of a fetch, and checks that no file is left.
    #[track_caller]
    fn refusal(&self, path: &str) -> AcquireError {
        let error = self.fetch(path, AssetDigest::of(&large())).unwrap_err();
        assert_eq!(cached_file_count(&self.cache()), 0, "nothing half-written is left");
        error
    }
}

fn cached_file_count(cache: &Path) -> usize {
    std::fs::read_dir(cache.join("sources")).map_or(0, Iterator::count)
}

fn read(acquired: &AcquiredSource) -> Vec<u8> {
    let mut bytes = Vec::new();
    (acquired.stored.open)().unwrap().read_to_end(&mut bytes).unwrap();
    bytes
}

#[test]
fn fetched_source_is_verified_and_cached() {
    let fixture = DownloadFixture::new(|_| Reply::body(large()));
    let digest = AssetDigest::of(&large());
    let acquired = fixture.fetch("/pub/a", digest).unwrap();
    assert_eq!((acquired.digest, acquired.size), (digest, 400_000));
    assert!(read(&acquired) == large());
    fixture.fetch("/pub/elsewhere", digest).unwrap();
    assert_eq!(fixture.server.requests().len(), 1, "the second time nothing is fetched");

    std::fs::write(&acquired.stored.path, "damaged").unwrap();
    assert!(
        read(&fixture.fetch("/pub/a", digest).unwrap()) == large(),
        "cached content must be verified on use"
    );
    assert_eq!((fixture.server.requests().len(), cached_file_count(&fixture.cache())), (2, 1));
}

#[test]
fn uncached_source_lives_until_dropped() {
    let fixture = DownloadFixture::new(|_| Reply::body("a"));
    let scratch = fixture.directory.path().join("scratch");
    std::fs::create_dir(&scratch).unwrap();
    let acquirer = fixture.acquirer_with(
        DownloadDirectories { cache: None, scratch: scratch.clone() },
        Arc::new(NoProgress),
    );
    let acquired = acquirer
        .fetch(&fixture.server.address("/pub/a"), Checksum::Sha256(AssetDigest::of(b"a")))
        .unwrap();
    assert_eq!(read(&acquired), b"a");
    drop(acquirer);
    assert_eq!(read(&acquired), b"a");
    drop(acquired);
    assert_eq!(std::fs::read_dir(scratch).unwrap().count(), 0);
}

#[test]
fn only_allowed_addresses_are_requested() {
    let fixture = DownloadFixture::new(|_| Reply::body("a"));
    let error = fixture.refusal("/private/a?token=x");
    assert!(matches!(error, AcquireError::NotAllowed { .. }), "{error}");
    let hint = format!(
        "to allow the URL, write `allow_urls = [\"{}\"]` into `runtime.hcl`",
        fixture.server.address("/private/")
    );
    assert_eq!(error.hint(), Some(hint));
    let plain = fixture.server.address("/pub/a").replacen("https", "http", 1);
    let error =
        fixture.acquirer().fetch(&plain, Checksum::Sha256(AssetDigest::of(b"a"))).unwrap_err();
    assert!(matches!(error, AcquireError::NotAllowed { .. }), "{error}");
    assert!(fixture.acquirer().permits(&fixture.server.address("/pub/a")).is_ok());
    assert_eq!(fixture.server.requests(), []);

    fixture.fetch("/pub/a", AssetDigest::of(b"a")).unwrap();
    let mut closed = fixture;
    closed.settings.addresses.clear();
    let error = closed.fetch("/pub/a", AssetDigest::of(b"a")).unwrap_err();
    assert!(
        matches!(error, AcquireError::NotAllowed { .. }),
        "a cached source must be refused too: {error}"
    );
}

#[test]
fn wrong_checksum_is_rejected() {
    let fixture = DownloadFixture::new(|_| Reply::body("other"));
    let error = fixture.refusal("/pub/a");
    assert!(
        matches!(error, AcquireError::Mismatch { found } if found == Checksum::Sha256(AssetDigest::of(b"other"))),
        "{error}"
    );
}

#[test]
fn broken_download_resumes() {
    let fixture = DownloadFixture::new(|request| match request.earlier {
        0 => Reply::ranged(&large(), "v1", request).cut(150_000),
        1 => Reply::status(503),
        2 => Reply::ranged(&large(), "v1", request).cut(50_000),
        _ => Reply::ranged(&large(), "v1", request),
    });
    let acquired = fixture.fetch("/pub/a", AssetDigest::of(&large())).unwrap();
    assert!(read(&acquired) == large());
    let requests: Vec<_> = fixture
        .server
        .requests()
        .into_iter()
        .map(|request| (request.range, request.if_range))
        .collect();
    let rest = |from: u32| (Some(format!("bytes={from}-")), Some("\"v1\"".to_owned()));
    assert_eq!(requests, [(None, None), rest(150_000), rest(150_000), rest(200_000)]);
}

#[test]
fn changed_content_restarts_download() {
    let changed = DownloadFixture::new(|request| match request.earlier {
        0 => Reply::ranged(&[7; 300_000], "v1", request).cut(100_000),
        _ => Reply::ranged(&large(), "v2", request),
    });
    assert!(read(&changed.fetch("/pub/a", AssetDigest::of(&large())).unwrap()) == large());
    assert_eq!(changed.server.requests()[1].if_range.as_deref(), Some("\"v1\""));

    let plain = DownloadFixture::new(|request| {
        if request.earlier == 0 { Reply::body(large()).cut(100_000) } else { Reply::body(large()) }
    });
    assert!(read(&plain.fetch("/pub/a", AssetDigest::of(&large())).unwrap()) == large());
    assert_eq!(
        plain.server.requests()[1].range,
        None,
        "a download without a validator must not be resumed"
    );

    let wrong = DownloadFixture::new(|request| match (request.earlier, &request.range) {
        (0, _) => Reply::ranged(&large(), "v1", request).cut(100_000),
        (_, Some(_)) => Reply::status(206).header("Content-Range", "bytes 5-9/10"),
        _ => Reply::body(large()),
    });
    assert!(read(&wrong.fetch("/pub/a", AssetDigest::of(&large())).unwrap()) == large());
}

#[test]
fn download_fails_after_five_resumes() {
    let cut = DownloadFixture::new(|request| Reply::ranged(&large(), "v1", request).cut(10));
    let error = cut.refusal("/pub/a");
    assert!(matches!(error, AcquireError::BrokenOff { received: 60, resumes: 5, .. }), "{error}");
    let short = DownloadFixture::new(|_| Reply::body("short").promise(Some(100)));
    let error = short.refusal("/pub/a");
    assert!(matches!(error, AcquireError::BrokenOff { received: 5, .. }), "{error}");
}

#[test]
fn download_size_is_limited() {
    let fetch_error = |promise: Option<u64>| {
        let mut fixture = DownloadFixture::new(move |_| Reply::body(large()).promise(promise));
        fixture.settings.max_size = 300_000;
        fixture.refusal("/pub/a")
    };
    for error in [fetch_error(Some(400_000)), fetch_error(Some(u64::MAX)), fetch_error(None)] {
        assert!(matches!(error, AcquireError::TooLarge { limit: 300_000 }), "{error}");
        assert!(error.hint().unwrap().contains("max_source_size"));
    }
}

#[test]
fn slow_download_times_out() {
    let mut fixture =
        DownloadFixture::new(|_| Reply::body(large()).slow(Duration::from_millis(20)));
    fixture.settings.timeout = Duration::from_millis(700);
    let error = fixture.refusal("/pub/a");
    assert!(matches!(error, AcquireError::TimedOut { .. }), "{error}");
    assert!(error.hint().unwrap().contains("source_timeout"));
}

#[test]
fn login_goes_only_beneath_its_prefix() {
    let mut fixture = DownloadFixture::new(|request| {
        match (request.path.as_str(), request.authorization.as_deref()) {
            ("/pub/own/a", Some("Basic YTpi")) => Reply::redirect("/pub/token/b"),
            ("/pub/token/b", Some("Bearer c")) => Reply::redirect("/pub/c"),
            ("/pub/c", None) => Reply::body("c"),
            _ => Reply::status(401),
        }
    });
    assert!(fixture.refusal("/pub/own/a").hint().unwrap().contains("url_logins"));
    let base = fixture.server.address("/pub");
    fixture.settings.logins =
        format!("# ours\n{base}/own login a:b\n{base}/token  header Authorization: Bearer c\n")
            .parse()
            .unwrap();
    fixture.fetch("/pub/own/a", AssetDigest::of(b"c")).unwrap();
    assert_eq!(format!("\n{base} a:b").parse::<Logins>().unwrap_err(), 2);
}

#[test]
fn redirects_must_stay_allowed() {
    let fixture = DownloadFixture::new(|request| match request.path.as_str() {
        "/pub/a" => Reply::redirect("b?x=1"),
        "/pub/b?x=1" => Reply::redirect("/pub/c"),
        "/pub/c" => Reply::body("c"),
        "/pub/out" => Reply::redirect("/private/a?token=x"),
        "/pub/other-host" => Reply::redirect("https://127.0.0.1:1/pub/a"),
        "/pub/plain" => Reply::redirect("http://localhost/pub/c"),
        "/pub/loop" => Reply::redirect("/pub/loop"),
        _ => Reply::status(404),
    });
    fixture.fetch("/pub/a", AssetDigest::of(b"c")).unwrap();
    std::fs::remove_dir_all(fixture.cache()).unwrap();
    let refusal = |path: &str| {
        let error = fixture.refusal(path);
        match error {
            AcquireError::Redirect { ref to, ref reason } => {
                (to.clone(), reason.clone(), error.hint())
            }
            other => panic!("{path}: {other}"),
        }
    };
    let (to, reason, hint) = refusal("/pub/out");
    assert_eq!(to, fixture.server.address("/private/a"), "without its query");
    assert!(
        matches!(reason, RedirectError::NotAllowed { .. }) && hint.unwrap().contains("/private/")
    );
    assert!(matches!(refusal("/pub/other-host").1, RedirectError::NotAllowed { .. }));
    assert!(matches!(refusal("/pub/plain").1, RedirectError::NotAnAddress { .. }));
    assert!(matches!(refusal("/pub/loop").1, RedirectError::TooMany { limit: 5 }));
    let loops =
        fixture.server.requests().iter().filter(|request| request.path == "/pub/loop").count();
    assert_eq!(loops, 6, "expected one request and five redirects");
    assert!(fixture.server.requests().iter().all(|request| !request.path.starts_with("/private")));
}

#[test]
fn untrusted_certificate_is_rejected() {
    let mut fixture = DownloadFixture::new(|_| Reply::body("a"));
    fixture.settings.ca_file = None;
    let error = fixture.refusal("/pub/a");
    assert!(
        matches!(&error, AcquireError::Tls { host, .. } if host.starts_with("localhost:")),
        "{error}"
    );
    assert!(error.hint().unwrap().contains("ca_file"));
    assert_eq!(fixture.server.requests(), []);
}

#[test]
fn http_and_connection_errors_are_reported() {
    let mut fixture = DownloadFixture::new(|_| Reply::status(404));
    assert!(matches!(fixture.refusal("/pub/a"), AcquireError::Status { status: 404 }));
    let closed = "https://localhost:1/pub";
    fixture.settings.addresses = vec![closed.parse().unwrap()];
    let error =
        fixture.acquirer().fetch(closed, Checksum::Sha256(AssetDigest::of(b"a"))).unwrap_err();
    assert!(
        matches!(&error, AcquireError::Unreachable { host, .. } if host == "localhost:1"),
        "{error}"
    );
}

#[test]
fn proxy_is_used_except_for_no_proxy() {
    let mut fixture = DownloadFixture::new(|_| Reply::body("a"));
    let proxy = Proxy::start(true);
    let port = fixture.server.port();
    fixture.settings.proxy =
        ProxySettings { https: Some(proxy.address()), none: "localhost".into() };
    fixture.settings.addresses = vec![
        format!("https://files.test:{port}/").parse().unwrap(),
        fixture.server.address("/").parse().unwrap(),
    ];
    fixture.fetch("/pub/a", AssetDigest::of(b"a")).unwrap();
    assert_eq!(proxy.requests(), Vec::<String>::new());
    std::fs::remove_dir_all(fixture.cache()).unwrap();
    fixture
        .acquirer()
        .fetch(&format!("https://files.test:{port}/pub/a"), Checksum::Sha256(AssetDigest::of(b"a")))
        .unwrap();
    assert_eq!(proxy.requests(), [format!("files.test:{port}")]);

    let shut = Proxy::start(false);
    fixture.settings.proxy = ProxySettings { https: Some(shut.address()), none: String::new() };
    let error = fixture
        .acquirer()
        .fetch(&fixture.server.address("/pub/b"), Checksum::Sha256(AssetDigest::of(b"b")))
        .unwrap_err();
    assert!(
        matches!(error, AcquireError::Proxy { .. }) && error.hint().unwrap().contains("no_proxy"),
        "{error}"
    );
}

#[derive(Default)]
struct ProgressRecorder(Mutex<Vec<String>>);

impl DownloadProgress for ProgressRecorder {
    fn begun(&self, address: &str, size: Option<u64>) {
        self.0.lock().unwrap().push(format!("{} of {size:?}", address.rsplit('/').next().unwrap()));
    }

    fn received(&self, bytes: u64) {
        let mut heard = self.0.lock().unwrap();
        if bytes == 400_000 {
            heard.push("all".into());
        }
    }

    fn ended(&self) {
        self.0.lock().unwrap().push("ended".into());
    }
}

#[test]
fn progress_reports_a_download() {
    let fixture = DownloadFixture::new(|_| Reply::body(large()));
    let heard = Arc::new(ProgressRecorder::default());
    let places = DownloadDirectories { cache: None, scratch: fixture.directory.path().to_owned() };
    let acquirer = fixture.acquirer_with(places, Arc::clone(&heard) as Arc<dyn DownloadProgress>);
    acquirer
        .fetch(
            &fixture.server.address("/pub/a?token=x"),
            Checksum::Sha256(AssetDigest::of(&large())),
        )
        .unwrap();
    assert_eq!(*heard.0.lock().unwrap(), ["a of Some(400000)", "all", "ended"]);
}

#[test]
fn is_address_distinguishes_urls_from_paths() {
    for address in ["https://a/b", "http://a", "s3://bucket/key", "HTTPS://a", "git+ssh://a"] {
        assert!(is_address(address), "{address}");
    }
    for path in ["a/b", "files/a:b", "./https://a", "://a", "a b://c", "C:\\a", "1s://x"] {
        assert!(!is_address(path), "{path}");
    }
}

#[test]
fn sha512_is_verified_and_cached() {
    let fixture = DownloadFixture::new(|_| Reply::body(large()));
    let wrong = Checksum::Sha512([0; 64]);
    let fetch = |checksum| fixture.acquirer().fetch(&fixture.server.address("/pub/a"), checksum);
    let Err(AcquireError::Mismatch { found }) = fetch(wrong) else { panic!("it is accepted") };
    assert!(matches!(found, Checksum::Sha512(_)) && found.matches(&large()));
    for _ in 0..2 {
        assert_eq!(
            fetch(found.to_string().parse().unwrap()).unwrap().digest,
            AssetDigest::of(&large())
        );
    }
    assert_eq!(fixture.server.requests().len(), 2);
}
