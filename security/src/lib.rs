//! TLS and the SASL mechanisms, for both clients and servers.
//!
//! The protocol code is sans-I/O: it maps input bytes to output bytes or a result, and the caller owns the sockets and
//! the clock. Settings are read under Kafka's names through a [`Get`], so client properties and broker listener
//! settings share the same code.
//!
//! Start at `tls/` for certificates and keys, and at `exchange.rs` for SASL authentication.

mod authority;
pub mod base64;
mod certificate;
mod client_login;
mod client_security;
mod der;
mod der_time;
mod distinguished_name;
pub mod escape;
mod exchange;
mod http;
mod jaas;
mod keyed_hash;
mod mechanism;
mod oauth;
mod plain;
mod principal_rules;
mod scram;
mod secret;
mod store_facts;
mod stores;
mod tls;

pub use authority::{Authority, Issued};
pub use certificate::CertificateFacts;
pub use client_login::{ClientExchange, ClientLogin};
pub use client_security::ClientSecurity;
pub use exchange::{Accounts, Bearer, Exchange, Step, TokenAccount, Verdict};
pub use http::{
    HttpAnswer, HttpLimits, HttpPlace, HttpProxy, HttpRequest, ask, ask_within, basic_authorization, percent_encoded,
};
pub use jaas::{JaasModule, parse_jaas, parse_jaas_file};
pub use keyed_hash::KeyedHash;
pub use mechanism::Mechanism;
pub use oauth::{BearerSettings, BearerVerifier, bearer_token};
pub use principal_rules::PrincipalRules;
pub use scram::{ScramCredential, ScramDecoys, ScramParameters, salted_password};
pub use secret::Secret;
pub use store_facts::StoreFacts;
pub use tls::{
    ClientTls, HandshakeError, RECORD_MAX_BYTES, ServerTls, TlsAccepted, TlsHandshake, TlsHello, TlsSession,
    TlsSettings, explain_tls, record_bytes,
};

/// Looks up a setting by its Kafka name, such as `ssl.keystore.location`.
pub type Get<'a> = &'a dyn Fn(&str) -> Option<String>;
