//! SASL/OAUTHBEARER (RFC 7628): the client presents a token signed by an issuer.
//!
//! On the server, `server.rs` runs the exchange and `verifier.rs` validates tokens. On the client, `sasl_client.rs`
//! runs the exchange and `token_source.rs` obtains tokens.

mod claims;
mod client_settings;
mod endpoint_url;
mod jwks;
mod jwt;
mod message;
mod sasl_client;
mod server;
mod settings;
mod token_source;
mod verifier;

pub(crate) use sasl_client::{BearerCredentials, Client};
pub(crate) use server::Server;
pub use server::bearer_token;
pub use settings::BearerSettings;
pub use verifier::BearerVerifier;

#[cfg(test)]
mod tests;
