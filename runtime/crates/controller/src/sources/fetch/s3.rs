//! Turns an `s3://BUCKET/KEY` address into a signed one for HTTP.

use std::fmt;
use std::time::Duration;

use rusty_s3::{Bucket, Credentials, S3Action as _, UrlStyle};

use super::{AcquireError, Address};

const DEFAULT_REGION: &str = "us-east-1";

/// Time for which a signature is valid. It covers only the start of a request.
const VALIDITY: Duration = Duration::from_secs(15 * 60);

/// The server and the credentials for `s3:` addresses. Debug output does not show them.
#[derive(Clone, Default)]
pub struct S3Settings {
    /// `None` for Amazon's server of the region.
    endpoint: Option<String>,
    region: Option<String>,
    /// `None` for a public bucket.
    credentials: Option<Credentials>,
}

impl S3Settings {
    /// Reads the variables of the AWS command line. `variable` returns the first of its names that is set.
    pub fn from_variables(variable: impl Fn(&[&str]) -> Option<String>) -> Self {
        let keys = variable(&["AWS_ACCESS_KEY_ID"]).zip(variable(&["AWS_SECRET_ACCESS_KEY"]));
        let credentials = keys.map(|(id, secret)| match variable(&["AWS_SESSION_TOKEN"]) {
            Some(token) => Credentials::new_with_token(id, secret, token),
            None => Credentials::new(id, secret),
        });
        Self {
            endpoint: variable(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]),
            region: variable(&["AWS_REGION", "AWS_DEFAULT_REGION"]),
            credentials,
        }
    }

    /// Returns the address that downloads the object. Its query has the signature.
    pub(super) fn sign(&self, address: &Address) -> Result<Address, AcquireError> {
        let invalid = |reason: String| AcquireError::NotAnAddress { reason };
        let name = address.host_name().to_owned();
        let key = percent_encoding::percent_decode_str(address.path()).decode_utf8_lossy();
        let region = self.region.as_deref().unwrap_or(DEFAULT_REGION);

        // Amazon's certificate does not cover a host name with the dots of a bucket.
        let is_in_path = self.endpoint.is_some() || name.contains('.');
        let style = if is_in_path { UrlStyle::Path } else { UrlStyle::VirtualHost };
        let amazon = || format!("https://s3.{region}.amazonaws.com");
        let endpoint = self.endpoint.clone().unwrap_or_else(amazon).parse().ok();
        let bucket = endpoint.and_then(|url| Bucket::new(url, style, name, region.to_owned()).ok());
        let bucket = bucket.ok_or_else(|| {
            invalid("`AWS_ENDPOINT_URL` or `AWS_REGION` does not give an HTTP server".to_owned())
        })?;

        let key = key.strip_prefix('/').unwrap_or(&key);
        let url = bucket.get_object(self.credentials.as_ref(), key).sign(VALIDITY);
        Address::check(url).map_err(invalid)
    }
}

impl fmt::Debug for S3Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("S3Settings").finish_non_exhaustive()
    }
}
