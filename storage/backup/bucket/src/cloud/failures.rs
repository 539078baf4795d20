//! Turns the failures of cloud requests into short messages. Only the status and the error code of a response are kept,
//! because its body and its URL can contain tokens and request IDs.

use std::error::Error;
use std::fmt;

use hyper::StatusCode;
use hyper::http::response::Parts;

use crate::{BucketError, ErrorKind};

/// An error response from the store or from a credential service.
#[derive(Debug)]
pub(super) struct Rejection {
    pub(super) status: StatusCode,
    server: String,
    code: Option<String>,
    /// The bucket's actual region, which S3 reports after a request to the wrong one.
    region: Option<String>,
}

impl Rejection {
    pub(super) fn new(server: &str, head: &Parts, body: &[u8]) -> Rejection {
        let body = String::from_utf8_lossy(body);
        let field = |header: &str, start_tag: &str| {
            let value = head.headers.get(header).and_then(|value| value.to_str().ok());
            value.or_else(|| body.split_once(start_tag)?.1.split('<').next()).and_then(identifier)
        };
        let oauth_code = || identifier(body.split_once("\"error\"")?.1.split('"').nth(1)?);
        Rejection {
            status: head.status,
            server: server.to_owned(),
            code: field("x-ms-error-code", "<Code>").or_else(oauth_code),
            region: field("x-amz-bucket-region", "<Region>"),
        }
    }

    /// Reads the failure of one key in a bulk deletion, which `object_store` exposes only as text.
    pub(super) fn of_bulk_entry(error: &object_store::Error) -> Option<Rejection> {
        let code = identifier(error.to_string().strip_suffix(')')?.rsplit_once("(code: ")?.1)?;
        let status = match code.as_str() {
            "AccessDenied" => StatusCode::FORBIDDEN,
            "NoSuchKey" => StatusCode::NOT_FOUND,
            other => other.parse().unwrap_or(StatusCode::INTERNAL_SERVER_ERROR),
        };
        Some(Rejection { status, server: "the store".to_owned(), code: Some(code), region: None })
    }

    /// A bare 404 does not count: it can come from an ingress or a credential service while the object exists.
    pub(super) fn is_missing_object(&self) -> bool {
        self.status == StatusCode::NOT_FOUND && matches!(self.code.as_deref(), Some("NoSuchKey" | "BlobNotFound"))
    }

    /// Stores agree on the status with which they demand a checksum, but not on the code.
    pub(super) fn may_ask_for_checksum(&self) -> bool {
        self.status == StatusCode::BAD_REQUEST && self.explain().kind == ErrorKind::Config
    }

    fn explain(&self) -> BucketError {
        use ErrorKind::{Config, Denied, Unavailable};
        let set_region = self.region.as_ref().map(|region| format!("set region={region} in the bucket URL"));
        let (kind, remedy) = match (self.status.as_u16(), self.code.as_deref().unwrap_or_default()) {
            (_, "NoSuchBucket" | "ContainerNotFound") => (Config, "create the bucket, or correct its name in the URL"),
            (_, "RequestTimeTooSkewed") => (Config, "synchronize this machine's clock"),
            (_, "InvalidObjectState" | "BlobArchived") => (Config, "move the objects out of the archive storage class"),
            (300..=399, _) | (_, "AuthorizationHeaderMalformed" | "IllegalLocationConstraintException") => {
                (Config, set_region.as_deref().unwrap_or("check the region and the endpoint"))
            }
            (401, _)
            | (_, "InvalidAccessKeyId" | "SignatureDoesNotMatch" | "AuthenticationFailed" | "InvalidToken")
            | (_, "ExpiredToken" | "ExpiredTokenException" | "InvalidIdentityToken")
            | (_, "invalid_grant" | "invalid_client") => (Denied, "correct or renew the credentials"),
            (403, _) => (Denied, "check that the credentials may read, write, list and delete objects"),
            (501, _) => (Config, "check the endpoint; if only deletions fail, set AWS_DISABLE_BULK_DELETE=true"),
            (408 | 409 | 429 | 500.., _) | (_, "RequestTimeout" | "IncompleteBody" | "IDPCommunicationError") => {
                (Unavailable, "check the store's health and rate limits")
            }
            _ => (Config, "check the bucket URL and the endpoint"),
        };
        BucketError { kind, message: format!("{self}: {remedy}") }
    }
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reason = self.code.as_deref().or(self.status.canonical_reason()).unwrap_or("Error");
        write!(f, "{} responded with {} {reason}", self.server, self.status.as_u16())
    }
}

impl Error for Rejection {}

fn identifier(text: &str) -> Option<String> {
    let is_plain = text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
    (is_plain && (1..=64).contains(&text.len())).then(|| text.to_owned())
}

fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&error| error.source())
}

pub(super) fn find_cause<Cause: Error + 'static>(error: &object_store::Error) -> Option<&Cause> {
    causes(error).find_map(|cause| cause.downcast_ref())
}

/// Returns the start of the innermost cause. It stops before any quoted value or markup, which could be a secret.
pub(super) fn root_cause(error: &(dyn Error + 'static)) -> String {
    let text = causes(error).last().unwrap_or(error).to_string();
    let start: String = text.chars().take_while(|&c| !c.is_control() && !"\"<{?".contains(c)).take(200).collect();
    start.trim_end_matches([' ', ':', '.']).to_owned()
}

pub(super) fn explain(error: object_store::Error) -> BucketError {
    if let Some(from_transport) = find_cause::<BucketError>(&error) {
        return from_transport.clone();
    }
    if let Some(rejection) = find_cause(&error).or(Rejection::of_bulk_entry(&error).as_ref()) {
        return rejection.explain();
    }
    if matches!(error, object_store::Error::InvalidPath { .. }) {
        return BucketError::config(
            "a key in the bucket is not a valid path: use a prefix that nothing else writes to",
        );
    }
    let cause = root_cause(&error);
    BucketError::unavailable(format!("the request failed: {cause}: check the endpoint and the credentials"))
}

pub(super) fn explain_configuration(error: &object_store::Error, prefix: &str) -> BucketError {
    BucketError::config(format!("cannot configure the bucket: {}: check the {prefix}_* variables", root_cause(error)))
}
