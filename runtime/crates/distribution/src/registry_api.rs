//! Requests to an OCI registry, with the login from Docker's configuration.

use std::cell::RefCell;
use std::fs::File;
use std::io::{Read as _, Seek as _};
use std::net::IpAddr;
use std::time::Instant;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use docker_credential::{CredentialRetrievalError, DockerCredential};
use serde_json::Value as Json;
use ureq::http::{Method, Request, header};
use url::Url;

use crate::http::{Answer, HttpClient, deadline, follow_redirects};
use crate::oci::{Blob, MANIFEST_TYPE};
use crate::{DistributionError, Reference};

/// Further types in which registries have container images.
const IMAGE_TYPES: &str = "application/vnd.oci.image.index.v1+json, \
    application/vnd.docker.distribution.manifest.v2+json, \
    application/vnd.docker.distribution.manifest.list.v2+json";

const MAX_TOKEN_BYTES: u64 = 64 << 10;

/// Content of a request. It can be sent again.
#[derive(Clone, Copy)]
enum Payload<'a> {
    None,
    Manifest(&'a [u8]),
    Blob(&'a File),
}

pub(crate) struct RegistryApi {
    client: HttpClient,
    reference: Reference,
    /// Address of the repository.
    base: RefCell<Url>,
    /// Value of the header, which only the registry itself gets.
    authorization: RefCell<Option<String>>,
}

impl RegistryApi {
    pub(crate) fn new(reference: Reference, client: HttpClient) -> Self {
        let host = match reference.registry.as_str() {
            "docker.io" => "registry-1.docker.io",
            host => host,
        };
        let url = |scheme| {
            let text = format!("{scheme}://{host}/v2/{}/", reference.repository);
            Url::parse(&text).expect("the reference is valid")
        };
        let name = url("http").host_str().unwrap_or_default().replace(['[', ']'], "");
        let is_local =
            name == "localhost" || name.parse().is_ok_and(|addr: IpAddr| addr.is_loopback());
        let base = RefCell::new(url(if reference.is_plain || is_local { "http" } else { "https" }));
        Self { client, reference, base, authorization: RefCell::default() }
    }

    /// Sends a request for a path in the repository, or for an address that the registry has named.
    fn request(
        &self,
        method: &Method,
        target: &str,
        payload: Payload<'_>,
        deadline: Instant,
    ) -> Result<Answer, DistributionError> {
        let send = || {
            let url = self.base.borrow().join(target).expect("the target is an address or a path");
            follow_redirects(&url, |url| self.send(method, url, payload, deadline))
        };
        let mut answer = send()?;
        // A registry on this computer may have TLS too.
        if answer.status() == 400
            && answer.url.scheme() == "http"
            && !self.reference.is_plain
            && method.is_safe()
        {
            let _ = self.base.borrow_mut().set_scheme("https");
            answer = send()?;
        }
        // A server behind a redirect must not choose who gets the password.
        if answer.status() == 401 && self.is_own(&answer.url) {
            self.authorization.replace(Some(self.log_in(&answer, deadline)?));
            answer = send()?;
        }
        match answer.status() {
            401 | 403 => answer.success().map_err(|error| error.with_hint(self.login_hint())),
            _ => Ok(answer),
        }
    }

    fn is_own(&self, url: &Url) -> bool {
        url.origin() == self.base.borrow().origin()
    }

    fn send(
        &self,
        method: &Method,
        url: &Url,
        payload: Payload<'_>,
        deadline: Instant,
    ) -> Result<Answer, DistributionError> {
        let mut request = Request::builder()
            .method(method)
            .header(header::ACCEPT, format!("{MANIFEST_TYPE}, {IMAGE_TYPES}"));
        if let Some(value) = self.authorization.borrow().as_ref()
            && self.is_own(url)
        {
            request = request.header(header::AUTHORIZATION, value);
        }
        match payload {
            Payload::None if method.is_safe() => self.client.send(url, request, (), deadline),
            Payload::None => self.client.send(url, request, "", deadline),
            Payload::Manifest(bytes) => self.client.send(
                url,
                request.header(header::CONTENT_TYPE, MANIFEST_TYPE),
                bytes,
                deadline,
            ),
            Payload::Blob(mut file) => {
                file.rewind().map_err(DistributionError::io("read a temporary file"))?;
                let request = request.header(header::CONTENT_TYPE, "application/octet-stream");
                self.client.send(url, request, file, deadline)
            }
        }
    }

    fn login_hint(&self) -> String {
        let path = self.client.settings.docker_config.as_ref();
        let path = path
            .map_or("Docker's configuration".to_owned(), |path| format!("`{}`", path.display()));
        format!(
            "check the name, and the login in {path}: `docker login {}` writes it",
            self.reference.registry
        )
    }

    #[expect(clippy::disallowed_methods, reason = "reads the user's configuration of Docker")]
    fn credential(&self) -> Result<Option<DockerCredential>, DistributionError> {
        let path = self.client.settings.docker_config.as_ref();
        let Some(file) = path.and_then(|path| File::open(path).ok()) else { return Ok(None) };
        let server = match self.reference.registry.as_str() {
            "docker.io" => "https://index.docker.io/v1/",
            server => server,
        };
        match docker_credential::get_credential_from_reader(file, server) {
            Ok(credential) => Ok(Some(credential)),
            // A helper fails for each registry that it does not know.
            Err(
                CredentialRetrievalError::NoCredentialConfigured
                | CredentialRetrievalError::HelperFailure { .. },
            ) => Ok(None),
            Err(error) => {
                Err(DistributionError::transfer(format!("cannot read the login: {error}"))
                    .with_hint(self.login_hint()))
            }
        }
    }

    /// Returns the value of `Authorization` that answers a challenge.
    fn log_in(&self, challenge: &Answer, deadline: Instant) -> Result<String, DistributionError> {
        let credential = self.credential()?;
        let basic = match &credential {
            Some(DockerCredential::UsernamePassword(user, password)) => {
                Some(format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:{password}"))))
            }
            _ => None,
        };
        let denied = |what: &str| {
            let message = format!("the registry {} {what}", self.reference.registry);
            DistributionError::Login { message, hint: Some(self.login_hint()) }
        };
        let challenges = challenge.header(header::WWW_AUTHENTICATE).unwrap_or_default();
        let challenges = http_auth::parse_challenges(challenges).unwrap_or_default();
        let Some(bearer) =
            challenges.iter().find(|challenge| challenge.scheme.eq_ignore_ascii_case("bearer"))
        else {
            return basic.ok_or_else(|| denied("demands a login"));
        };
        let parameter = |name: &'static str| {
            let (_, value) =
                bearer.params.iter().find(|(key, _)| key.eq_ignore_ascii_case(name))?;
            Some((name, value.to_unescaped()))
        };
        let mut url = challenge.resolve(&parameter("realm").unwrap_or_default().1)?;
        // No certificate tells such a server from a service that only this node can reach, and the registry would get its answer.
        if url.scheme() != "https" && url.authority() != self.reference.registry {
            return Err(denied("asks for a token from another server, which does not use `https`"));
        }

        let scope = parameter("scope")
            .unwrap_or(("scope", format!("repository:{}:pull", self.reference.repository)));
        let query = parameter("service").into_iter().chain([scope]);
        let answer = if let Some(DockerCredential::IdentityToken(token)) = credential {
            let grant = [
                ("grant_type", "refresh_token"),
                ("client_id", "runtime"),
                ("refresh_token", &token),
            ];
            let form = url::form_urlencoded::Serializer::new(String::new())
                .extend_pairs(query)
                .extend_pairs(grant)
                .finish();
            let request = Request::builder()
                .method(Method::POST)
                .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
            self.client.send(&url, request, form, deadline)?
        } else {
            url.query_pairs_mut().extend_pairs(query);
            let request = basic.iter().fold(Request::builder(), |builder, value| {
                builder.header(header::AUTHORIZATION, value)
            });
            self.client.send(&url, request, (), deadline)?
        };
        let answer = answer.success().map_err(|error| error.with_hint(self.login_hint()))?;
        let body = answer.response.into_body().into_reader().take(MAX_TOKEN_BYTES);
        let body: Json = serde_json::from_reader(body).unwrap_or_default();
        let token = body["token"].as_str().or(body["access_token"].as_str());
        Ok(format!("Bearer {}", token.ok_or_else(|| denied("gives no token"))?))
    }

    /// Requests `manifests/TAG` or `blobs/DIGEST`. `None` if it does not exist.
    pub(crate) fn get(
        &self,
        path: &str,
        deadline: Instant,
    ) -> Result<Option<Answer>, DistributionError> {
        self.request(&Method::GET, path, Payload::None, deadline)?.found()
    }

    pub(crate) fn put_blob(&self, blob: &Blob, content: &File) -> Result<(), DistributionError> {
        let path = format!("blobs/{}", blob.digest);
        if self.request(&Method::HEAD, &path, Payload::None, deadline(0))?.found()?.is_some() {
            return Ok(());
        }
        let upload =
            self.request(&Method::POST, "blobs/uploads/", Payload::None, deadline(0))?.success()?;
        let mut url = upload.location()?;
        url.query_pairs_mut().append_pair("digest", &blob.digest.to_string());
        self.request(&Method::PUT, url.as_str(), Payload::Blob(content), deadline(blob.size))?
            .success()
            .map(drop)
    }

    pub(crate) fn put_manifest(&self, tag: &str, manifest: &[u8]) -> Result<(), DistributionError> {
        self.request(
            &Method::PUT,
            &format!("manifests/{tag}"),
            Payload::Manifest(manifest),
            deadline(0),
        )?
        .success()
        .map(drop)
    }
}
