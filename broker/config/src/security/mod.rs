//! Derives the TLS, SASL and authorization settings from the raw settings.

pub(super) mod authz;
pub(super) mod cors;
pub(super) mod generated_certificates;
pub(super) mod http_listener;
pub(super) mod peer_security;
pub(super) mod protections;
pub(super) mod resolver;
pub(super) mod security_config;
#[cfg(test)]
mod tests;
