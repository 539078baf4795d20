//! TLS and the SASL mechanisms, for both clients and servers.
//!
//! The protocol code is sans-I/O: it maps input bytes to output bytes or a result, and the caller owns the sockets and
//! the clock. Settings are read under Kafka's names through a [`SettingLookup`], so client properties and broker listener
//! settings share the same code.
//!
//! Start at `tls/` for certificates and keys, and at `sasl_server.rs` for SASL authentication.

pub mod base64;
mod ca;
mod certificate;
mod client_security;
mod credential_store;
mod der;
mod der_time;
mod distinguished_name;
pub mod escape;
mod hmac_algorithm;
mod jaas;
mod keystore;
mod keystore_info;
mod mechanism;
mod oauth;
mod plain;
mod principal_rules;
mod sasl_client;
mod sasl_server;
mod sasl_step;
mod scram;
mod scram_credential;
mod secret;
mod tls;

pub use ca::{CertificateAuthority, IssuedCertificate};
pub use certificate::CertificateInfo;
pub use client_security::ClientSecurity;
pub use credential_store::{BearerIdentity, CredentialStore, DelegationTokenCredential, PasswordCheck};
pub use hmac_algorithm::HmacAlgorithm;
pub use jaas::{JaasModule, parse_jaas, parse_jaas_file};
pub use keystore_info::KeystoreInfo;
pub use mechanism::Mechanism;
pub use oauth::{BearerSettings, BearerVerifier, bearer_token};
pub use principal_rules::PrincipalRules;
pub use sasl_client::{ClientExchange, SaslClient};
pub use sasl_server::ServerExchange;
pub use sasl_step::SaslStep;
pub use scram::ScramDecoys;
pub use scram_credential::{ScramCredential, ScramParameters, salted_password};
pub use secret::Secret;
pub use tls::{ClientTls, ServerTls, TlsSettings, explain_tls};

/// Looks up a setting by its Kafka name, such as `ssl.keystore.location`.
pub type SettingLookup<'a> = &'a dyn Fn(&str) -> Option<String>;
