//! Checks the TLS handshake and SASL authentication.

use std::sync::Arc;
use std::time::Duration;

use client::health::{certificate, describe_certificate};
use client::{ClientError, Socket, fetch_server_certificates};
use security::{CertificateInfo, ClientSecurity};
use tokio::time::timeout;
use toolkit::CLIENT_ID;
use toolkit::clock::now_ms;
use toolkit::error::authentication_remedy;

use super::report::Finding;

const TLS_CHECK: &str = "tls";
const SASL_CHECK: &str = "login";

/// Connects to `address` and returns the findings and whether the connection succeeded. There are no findings if
/// neither TLS nor SASL is configured.
pub(super) async fn check(
    address: &str,
    security: &Arc<ClientSecurity>,
    check_timeout: Duration,
) -> (Vec<Finding>, bool) {
    if security.tls.is_none() && security.sasl.is_none() {
        return (Vec::new(), true);
    }
    let timed_out = ClientError::NoAnswer { address: address.into(), reason: "the request timed out" };
    let result = timeout(check_timeout, Socket::open(address, CLIENT_ID, security)).await.unwrap_or(Err(timed_out));
    let authenticated = security
        .sasl
        .as_ref()
        .map(|sasl| Finding::ok(SASL_CHECK, format!("authenticated to {address} with {}", sasl.mechanism())));
    match result {
        Ok((socket, _)) => {
            let presented = socket.peer_certificate().and_then(|presented| CertificateInfo::read(presented).ok());
            (
                presented
                    .map(|certificate_info| {
                        certificate(&format!("{address} is trusted"), &certificate_info, now_ms() / 1000)
                    })
                    .into_iter()
                    .chain(authenticated)
                    .collect(),
                true,
            )
        }
        Err(error @ ClientError::Tls { .. }) => {
            let presented = fetch_server_certificates(address, check_timeout).await;
            let certificate_info = presented.first().and_then(|presented| CertificateInfo::read(presented).ok());
            let presented = certificate_info
                .map(|certificate_info| format!("; {}", describe_certificate(&certificate_info, now_ms() / 1000)))
                .unwrap_or_default();
            (
                vec![Finding::fail(
                    TLS_CHECK,
                    format!("the TLS handshake with {address} failed{presented}"),
                    remedy(&error),
                )],
                false,
            )
        }
        Err(error @ ClientError::Login { .. }) => {
            (vec![Finding::fail(SASL_CHECK, error.to_string(), remedy(&error))], false)
        }
        Err(error) => {
            let check_name = if security.sasl.is_some() { SASL_CHECK } else { TLS_CHECK };
            (vec![Finding::fail(check_name, error.to_string(), "check the broker log")], false)
        }
    }
}

/// Returns the remedy for a TLS or SASL failure.
pub(super) fn remedy(error: &ClientError) -> String {
    match error {
        // The reason already includes the remedy.
        ClientError::Tls { reason, .. } => reason.clone(),
        other => authentication_remedy(other).unwrap_or("check the broker log").into(),
    }
}
