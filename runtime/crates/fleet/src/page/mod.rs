//! Serves the page of a fleet. It shows the [`FleetView`], and changes nothing but the hold.

mod html;

use std::convert::Infallible;
use std::net::{IpAddr, TcpListener};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use http_body_util::{BodyExt as _, Limited};
use hyper::body::Incoming;
use hyper::{Method, Request, Response, StatusCode, header};
use hyper_util::rt::{TokioIo, TokioTimer};
use runtime_distribution::DistributionError;
use tokio::sync::Semaphore;

use crate::{Broker, FleetView, Result, random_u64};

const REFRESH_INTERVAL: Duration = Duration::from_secs(1);
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(60);
const MAX_CONNECTIONS: usize = 256;
const MAX_FORM_BYTES: usize = 1024;

/// No script runs, no other site can show the page in a frame, and no form leads elsewhere.
const CONTENT_POLICY: &str = "default-src 'none'; style-src 'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'";

struct Page {
    broker: Broker,
    view: Mutex<Arc<FleetView>>,
    /// Names under which people reach the page, besides addresses and `localhost`.
    names: Vec<String>,
    /// The form has it, and no other site can read it.
    token: String,
}

/// Answers requests on `listener` until the process ends.
pub async fn serve(
    listener: TcpListener,
    mut view: FleetView,
    broker: Broker,
    names: Vec<String>,
) -> Result<Infallible> {
    let listener =
        listener.set_nonblocking(true).and_then(|()| tokio::net::TcpListener::from_std(listener));
    let listener = listener.map_err(DistributionError::io("listen"))?;
    let token = format!("{:016x}{:016x}", random_u64(), random_u64());
    let page = Arc::new(Page { broker, view: Mutex::new(Arc::new(view.clone())), names, token });
    let refreshed = Arc::clone(&page);
    // Checking thousands of signatures must hold up no answer.
    let runtime = tokio::runtime::Handle::current();
    std::thread::spawn(move || {
        loop {
            std::thread::sleep(REFRESH_INTERVAL);
            match runtime.block_on(view.refresh(&refreshed.broker)) {
                Ok(()) => refreshed.show(view.clone()),
                Err(error) => tracing::warn!(%error, "the page is not current"),
            }
        }
    });
    let slots = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    loop {
        let slot = Arc::clone(&slots).acquire_owned().await;
        let Ok((stream, _)) = listener.accept().await else {
            tokio::time::sleep(REFRESH_INTERVAL).await;
            continue;
        };
        let page = Arc::clone(&page);
        tokio::spawn(async move {
            let service = hyper::service::service_fn(|request| async {
                Ok::<_, Infallible>(page.answer(request).await)
            });
            let mut builder = hyper::server::conn::http1::Builder::new();
            let connection = builder
                .timer(TokioTimer::new())
                .keep_alive(false)
                .serve_connection(TokioIo::new(stream), service);
            let _ = tokio::time::timeout(CONNECTION_TIMEOUT, connection).await;
            drop(slot);
        });
    }
}

fn response(status: StatusCode, media_type: &str, body: String) -> Response<String> {
    let response = Response::builder()
        .status(status)
        .header(header::CONTENT_TYPE, format!("{media_type}; charset=utf-8"))
        .header(header::CONTENT_SECURITY_POLICY, CONTENT_POLICY)
        .header(header::X_CONTENT_TYPE_OPTIONS, "nosniff")
        .header(header::CACHE_CONTROL, "no-store");
    response.body(body).expect("the headers are valid")
}

fn refusal(status: StatusCode, text: &str) -> Response<String> {
    response(status, "text/plain", format!("{text}\n"))
}

/// Returns the value of a field in a query or a form.
fn field(fields: &[u8], name: &str) -> String {
    url::form_urlencoded::parse(fields)
        .find(|(field, _)| field == name)
        .map(|(_, value)| value.into_owned())
        .unwrap_or_default()
}

impl Page {
    fn view(&self) -> Arc<FleetView> {
        Arc::clone(&self.view.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn show(&self, view: FleetView) {
        let _earlier = std::mem::replace(
            &mut *self.view.lock().unwrap_or_else(PoisonError::into_inner),
            Arc::new(view),
        );
    }

    /// Another site can make its own name lead here, and then read the page.
    fn has_known_host(&self, request: &Request<Incoming>) -> bool {
        let host = request
            .headers()
            .get(header::HOST)
            .and_then(|value| value.to_str().ok()?.parse::<hyper::http::uri::Authority>().ok());
        host.as_ref().map(|host| host.host()).is_some_and(|host| {
            host == "localhost"
                || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
                || self.names.iter().any(|name| name.eq_ignore_ascii_case(host))
        })
    }

    async fn answer(&self, request: Request<Incoming>) -> Response<String> {
        if !self.has_known_host(&request) {
            return refusal(
                StatusCode::MISDIRECTED_REQUEST,
                "unknown name: pass it to `runtime fleet page --name`",
            );
        }
        let view = self.view();
        let uri = request.uri().clone();
        let query = |name| field(uri.query().unwrap_or_default().as_bytes(), name);
        let markup = match (request.method(), uri.path()) {
            (&Method::POST, "/stop") => return self.stop(request, &view).await,
            (&Method::GET, "/style.css") => {
                return response(StatusCode::OK, "text/css", include_str!("style.css").to_owned());
            }
            (&Method::GET, "/") => html::overview(&view),
            (&Method::GET, "/hold") => html::hold(&view, &self.token),
            (&Method::GET, "/nodes") => {
                html::nodes(&view, &query("q"), &query("cause"), query("page").parse().unwrap_or(1))
            }
            (&Method::GET, "/node") => match view.node(&query("name")) {
                Some(node) => html::node(&view, node, self.broker.timeline(&node.enrolment).await),
                None => return refusal(StatusCode::NOT_FOUND, "the fleet has no such node"),
            },
            _ => return refusal(StatusCode::NOT_FOUND, "there is no such page"),
        };
        response(StatusCode::OK, "text/html", markup.into_string())
    }

    async fn stop(&self, request: Request<Incoming>, view: &FleetView) -> Response<String> {
        let form = Limited::new(request.into_body(), MAX_FORM_BYTES)
            .collect()
            .await
            .map(|body| body.to_bytes())
            .unwrap_or_default();
        // Digests, so that the time of the comparison tells nothing.
        let digest = |text: &str| runtime_model::digest::BundleDigest::of(text.as_bytes());
        if digest(&field(&form, "token")) != digest(&self.token) {
            return refusal(StatusCode::FORBIDDEN, "nothing was stopped: load the page again");
        }
        let held = match &view.hold {
            Some(hold) => Ok(hold.clone()),
            None => self.broker.set_hold("a reader of the page", &field(&form, "reason")).await,
        };
        let hold = match held {
            Ok(hold) => hold,
            Err(error) => {
                return refusal(
                    StatusCode::BAD_GATEWAY,
                    &format!("nothing may have been stopped: {error}"),
                );
            }
        };
        let mut stopped = view.clone();
        stopped.hold = Some(hold);
        self.show(stopped);
        let mut answer = refusal(StatusCode::SEE_OTHER, "stopped");
        answer.headers_mut().insert(header::LOCATION, header::HeaderValue::from_static("."));
        answer
    }
}
