//! Requests that take back a change on a server.

use host_access::{Grant, HttpTarget, NodePath};
use host_base::error::HostCallError;
use serde::{Deserialize, Serialize};

use super::{HttpRequest, MAX_BODY_BYTES, requests};
use crate::secrets::text::GuestText;
use crate::shared::bindings::runtime::host::http as wit;
use crate::shared::context::HostContext;
use crate::undo::{RecordedModule, RecordedSecrets};

/// A request with its sensitive values, and what the policy must allow before an undo sends it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RecordedRequest {
    pub(crate) target: HttpTarget,
    headers: Vec<(String, String)>,
    body: Option<String>,
    ca_file: Option<NodePath>,
    pub(crate) module: RecordedModule,
    #[serde(flatten)]
    pub(crate) secrets: RecordedSecrets,
}

impl std::fmt::Debug for RecordedRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.target)
    }
}

impl HostContext {
    /// Returns `None` if the resource may not send the request.
    pub(crate) fn recorded_request(
        &mut self,
        request: wit::Request,
    ) -> Result<Option<RecordedRequest>, HostCallError> {
        let request = self.http_request(request)?;
        if !self.authorization().permits(&requests::change(&request)) {
            return Ok(None);
        }
        self.check_resolved_size(request.texts())?;
        self.note_undo_step(request.texts().flat_map(GuestText::slots));
        let resolved = |text: &GuestText| {
            self.resolve_text(text).map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
        };
        let secrets =
            self.recorded_secrets(request.texts().any(|text| text.slots().next().is_some()));
        Ok(Some(RecordedRequest {
            headers: request
                .headers
                .iter()
                .map(|(name, value)| resolved(value).map(|value| (name.to_string(), value)))
                .collect::<Result<_, _>>()?,
            body: request.body.as_ref().map(resolved).transpose()?,
            target: request.target,
            ca_file: request.ca_file,
            module: self.recorded_module(),
            secrets,
        }))
    }

    /// Sends a request that today's `grant` of its module allows.
    pub(crate) fn send_recorded(
        &self,
        request: RecordedRequest,
        grant: &Grant,
    ) -> Result<(), HostCallError> {
        let RecordedRequest { target, headers, body, ca_file, .. } = request;
        let headers = headers
            .into_iter()
            .filter_map(|(name, value)| Some((name.parse().ok()?, GuestText::Plain(value))))
            .collect();
        let request = HttpRequest {
            target,
            headers,
            body: body.map(GuestText::Plain),
            body_limit: MAX_BODY_BYTES,
            ca_file,
        };
        let mut access = requests::change(&request);
        access
            .permissions
            .retain(|permission| matches!(permission, host_access::Permission::Path { .. }));
        let agent = self.with_grant(grant).http_agent(&access, "change", &request)?;
        // The body of the answer may repeat a secret.
        match self.send(&agent, &request)?.status {
            200..300 => Ok(()),
            status => {
                Err(HostCallError::Other(format!("the server answers with the status {status}")))
            }
        }
    }
}
