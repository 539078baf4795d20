//! Builds rustls configurations for clients and servers from Kafka's `ssl.*` settings.
//!
//! `settings.rs` locates the keys and certificates, `../keystore/` parses them, `key_cert_pairs.rs` builds the chains, and
//! `trust.rs` verifies peers.

mod certificate_errors;
mod ciphers;
mod client;
mod handshake_errors;
mod key_cert_pairs;
mod key_source;
mod private_key;
mod server;
mod settings;
mod signatures;
mod system_roots;
mod trust;

pub(crate) use handshake_errors::concerns_truststore_location;
pub(crate) use private_key::PrivateKey;

pub use client::ClientTls;
pub use handshake_errors::explain_tls;
pub use server::ServerTls;
pub use settings::TlsSettings;
