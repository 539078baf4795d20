//! A blocking HTTP/1.1 client for JWKS and token endpoints, Schema Registries and Kafka Connect. It makes one
//! connection per request, and bounds the size of the response and the total time. Call it from a thread that may block.
//!
//! The crate knows nothing about key stores or `ssl.*` settings: the caller supplies TLS as an [`HttpTls`].
//!
//! Start at `client.rs`.

mod authorization;
mod blocking;
mod client;
mod error;
mod http_url;
mod proxy;
mod proxy_selection;
mod socket;
#[cfg(test)]
mod tests;

pub use authorization::{Authorization, basic_authorization, bearer_authorization};
pub use client::{HttpLimits, HttpRequest, HttpResponse, HttpTls, http_request, http_request_within};
pub use error::HttpError;
pub use http_url::{HttpUrl, percent_decoded, percent_encoded};
pub use proxy::HttpProxy;
