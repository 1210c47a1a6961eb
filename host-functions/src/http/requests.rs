//! Permissions that the functions of `http` need.

use host_access::{AccessRequest, Operation, PathOperation, Permission, SecretForm};

use super::HttpRequest;

pub(crate) fn read(request: &HttpRequest) -> AccessRequest {
    http_request("http.read", Operation::Content, "read", request)
}

pub(crate) fn change(request: &HttpRequest) -> AccessRequest {
    http_request("http.change", Operation::Change, "change", request)
}

fn http_request(
    function: &'static str,
    operation: Operation,
    verb: &'static str,
    request: &HttpRequest,
) -> AccessRequest {
    let HttpRequest { target, headers, body, ca_file, .. } = request;
    let in_headers = headers.iter().flat_map(|(name, value)| {
        value.permissions(&SecretForm::header(target.origin.clone(), name.as_str()))
    });
    let ca_file =
        ca_file.clone().map(|path| Permission::Path { path, operation: PathOperation::Read });
    AccessRequest::new(function, operation, target)
        .needs(Permission::Http { verb, target: target.clone() })
        .needs_all(in_headers)
        .needs_all(body.iter().flat_map(|body| body.permissions(&SecretForm::Plain)))
        .needs_all(ca_file)
}
