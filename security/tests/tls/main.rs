//! TLS as people set it up: stores that `keytool` and `openssl` wrote, and both sides of a handshake in memory.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod handshake;
mod hostile;
mod key_exchange;
mod mutated;
mod session;
mod stores;

use std::path::PathBuf;

use security::{ClientTls, ServerTls, TlsSettings};

/// One of the files that `stores/make` writes.
fn file(name: &str) -> String {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/tls/stores").join(name).to_str().unwrap().into()
}

type Settings<'a> = &'a [(&'a str, &'a str)];

fn server(settings: Settings<'_>) -> Result<ServerTls, String> {
    ServerTls::load(&TlsSettings::of_server(&|key| get(settings, key))?)
}

fn client(settings: Settings<'_>) -> Result<ClientTls, String> {
    ClientTls::load(&TlsSettings::of_client(&|key| get(settings, key))?)
}

fn get(settings: Settings<'_>, key: &str) -> Option<String> {
    settings.iter().find(|(known, _)| *known == key).map(|(_, value)| (*value).into())
}
