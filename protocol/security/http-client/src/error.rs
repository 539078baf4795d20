//! The ways in which a request can fail without a final response.

/// A failed request. The message starts with the URL, which after a redirect is the redirect's target.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    /// A proxy environment variable is invalid.
    #[error("{url}: {reason}")]
    InvalidProxy { url: String, reason: String },
    /// The connection failed or timed out, or the response was malformed or too large.
    #[error("{url}: {reason}")]
    Io { url: String, reason: String },
    /// TLS failed with `error`, which `reason` explains.
    #[error("{url}: {reason}")]
    Tls { url: String, reason: String, error: Box<rustls::Error> },
    /// The server sent a redirect that the client must not follow.
    #[error("{url}: redirected to {location}: use that URL instead")]
    Redirect { url: String, location: String },
}
