//! Retries the initial connection. Kafka's clients retry for a minute, and scripts rely on that to wait for a broker
//! to start.

use std::time::Duration;

use client::ClientError;
use tokio::time::{Instant, sleep};
use toolkit::properties::Properties;

/// The default of Kafka's `default.api.timeout.ms`.
const TIMEOUT_MS: u64 = 60_000;
const BACKOFF: Duration = Duration::from_millis(200);
/// The hint shown when the broker closes the connection.
const CONNECTION_CLOSED_HINT: &str =
    "; run `ottla doctor` to check whether the listener requires TLS or authentication";

/// Retries the initial connection to the cluster for up to this duration.
pub(super) struct ConnectRetry(Duration);

impl ConnectRetry {
    pub(super) fn from_properties(properties: &mut Properties) -> ConnectRetry {
        let configured_ms = properties.take("default.api.timeout.ms").and_then(|text| text.trim().parse().ok());
        ConnectRetry(Duration::from_millis(configured_ms.unwrap_or(TIMEOUT_MS)))
    }

    /// Retries `connect` while no broker responds at `bootstrap`. Fails immediately if no host name resolves, because
    /// the address is then probably wrong.
    pub(super) async fn run<T>(
        &self,
        bootstrap: &str,
        connect: impl AsyncFn() -> Result<T, ClientError>,
    ) -> Result<T, ClientError> {
        let deadline = Instant::now() + self.0;
        let mut is_waiting = false;
        loop {
            match connect().await {
                Err(ref error @ ClientError::NoBroker { ref reason })
                    if Instant::now() < deadline && (is_waiting || any_address_resolves(bootstrap).await) =>
                {
                    if !is_waiting {
                        let hint = if error.is_connection_closed() { CONNECTION_CLOSED_HINT } else { "" };
                        eprintln!("waiting for a broker: {reason}{hint}");
                    }
                    is_waiting = true;
                    sleep(BACKOFF).await;
                }
                result => return result,
            }
        }
    }
}

/// Returns whether any bootstrap address resolves.
async fn any_address_resolves(bootstrap: &str) -> bool {
    for address in bootstrap.split(',').map(str::trim) {
        let address = address.split_once("://").map_or(address, |(_, address)| address);
        if tokio::net::lookup_host(address).await.is_ok_and(|mut found| found.next().is_some()) {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn connection_is_retried_until_the_timeout() {
        let attempts = Cell::new(0);
        let succeeds_on_attempt = |wanted: i32| {
            let attempts = &attempts;
            async move || {
                attempts.set(attempts.get() + 1);
                if attempts.get() >= wanted {
                    Ok(())
                } else {
                    Err(ClientError::NoBroker { reason: "connection refused".to_owned() })
                }
            }
        };
        let retry = ConnectRetry(Duration::from_secs(1));
        assert!(retry.run("127.0.0.1:1", succeeds_on_attempt(3)).await.is_ok());
        assert!(retry.run("127.0.0.1:1", succeeds_on_attempt(1_000)).await.is_err());
        attempts.set(0);
        assert!(ConnectRetry(Duration::ZERO).run("127.0.0.1:1", succeeds_on_attempt(2)).await.is_err());
        assert_eq!(attempts.get(), 1);
    }
}
