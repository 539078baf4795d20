//! Builds rustls configurations for clients and servers from Kafka's `ssl.*` settings.
//!
//! `settings.rs` locates the keys and certificates, `../keystore/` parses them, `identity.rs` builds the chains, and
//! `trust.rs` verifies peers. `handshake.rs` and `session.rs` implement a sans-I/O server connection.

mod ciphers;
mod client;
mod explain;
mod handshake;
mod identity;
mod private_key;
mod rejection;
mod server;
mod session;
mod settings;
mod signatures;
mod source;
mod system_roots;
mod trust;

pub(crate) use explain::concerns_truststore_location;
pub(crate) use private_key::PrivateKey;

pub use client::ClientTls;
pub use explain::explain_tls;
pub use handshake::{ClientHelloReader, HandshakeError, TlsAccepted, TlsHandshake};
pub use server::ServerTls;
pub use session::{RECORD_MAX_BYTES, TlsSession, record_bytes};
pub use settings::TlsSettings;
