//! Builds rustls configurations for clients and servers from Kafka's `ssl.*` settings.
//!
//! `settings.rs` locates the keys and certificates, `../keystore/` parses them, `key_cert_pairs.rs` builds the chains, and
//! `trust.rs` verifies peers. `handshake.rs` and `record_layer.rs` implement a sans-I/O server connection.

mod certificate_errors;
mod ciphers;
mod client;
mod handshake;
mod handshake_errors;
mod key_cert_pairs;
mod key_source;
mod private_key;
mod record_layer;
mod server;
mod settings;
mod signatures;
mod system_roots;
mod trust;

pub(crate) use handshake_errors::concerns_truststore_location;
pub(crate) use private_key::PrivateKey;

pub use client::ClientTls;
pub use handshake::{ClientHelloReader, HandshakeError, TlsAccepted, TlsHandshake};
pub use handshake_errors::explain_tls;
pub use record_layer::{RECORD_MAX_BYTES, TlsSession, record_bytes};
pub use server::ServerTls;
pub use settings::TlsSettings;
