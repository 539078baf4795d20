//! Checks the TLS handshake and SASL authentication.

use std::sync::Arc;
use std::time::Duration;

use client::health::{certificate, describe_certificate};
use client::{ClientError, Socket, fetch_server_certificates};
use security::{CertificateInfo, ClientSecurity};
use tokio::time::timeout;

use super::report::Finding;
use crate::CLIENT_ID;
use crate::clock::now_ms;
use crate::failure::login_cure;

const TLS: &str = "tls";
const LOGIN: &str = "login";

/// Connects to `address` and returns the findings and whether the connection succeeded. There are no findings if
/// neither TLS nor SASL is configured.
pub(super) async fn enter(address: &str, security: &Arc<ClientSecurity>, limit: Duration) -> (Vec<Finding>, bool) {
    if security.tls.is_none() && security.sasl.is_none() {
        return (Vec::new(), true);
    }
    let late = ClientError::NoAnswer { address: address.into(), reason: "the request timed out" };
    let result = timeout(limit, Socket::open(address, CLIENT_ID, security)).await.unwrap_or(Err(late));
    let logged_in = security
        .sasl
        .as_ref()
        .map(|login| Finding::ok(LOGIN, format!("authenticated to {address} with {}", login.mechanism())));
    match result {
        Ok((socket, _)) => {
            let shown = socket.peer_certificate().and_then(|shown| CertificateInfo::read(shown).ok());
            (
                shown
                    .map(|facts| certificate(&format!("{address} is trusted"), &facts, now_ms() / 1000))
                    .into_iter()
                    .chain(logged_in)
                    .collect(),
                true,
            )
        }
        Err(error @ ClientError::Tls { .. }) => {
            let shown = fetch_server_certificates(address, limit).await;
            let facts = shown.first().and_then(|shown| CertificateInfo::read(shown).ok());
            let shown =
                facts.map(|facts| format!("; {}", describe_certificate(&facts, now_ms() / 1000))).unwrap_or_default();
            (vec![Finding::fail(TLS, format!("the TLS handshake with {address} failed{shown}"), cure(&error))], false)
        }
        Err(error @ ClientError::Login { .. }) => (vec![Finding::fail(LOGIN, error.to_string(), cure(&error))], false),
        Err(error) => {
            let check = if security.sasl.is_some() { LOGIN } else { TLS };
            (vec![Finding::fail(check, error.to_string(), "check the broker log")], false)
        }
    }
}

/// Returns the remedy for a TLS or SASL failure.
pub(super) fn cure(error: &ClientError) -> String {
    match error {
        // The reason already includes the remedy.
        ClientError::Tls { reason, .. } => reason.clone(),
        other => login_cure(other).unwrap_or("check the broker log").into(),
    }
}
