//! OAUTHBEARER (RFC 7628): a client shows a token that somebody else has signed.
//!
//! The server's side is `server.rs` for what is said, `verifier.rs` for what is believed. The client's is `client.rs`, and
//! `token_source.rs` for where it has its token from.

mod claims;
mod client;
mod client_settings;
mod jwt;
mod keys;
mod message;
mod place;
mod server;
mod settings;
mod token_source;
mod verifier;

pub(crate) use client::{Client, Identity};
pub(crate) use server::Server;
pub use server::bearer_token;
pub use settings::BearerSettings;
pub use verifier::BearerVerifier;

#[cfg(test)]
mod tests;
