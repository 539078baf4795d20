//! Retries the initial connection. Kafka's clients retry for a minute, and scripts rely on that to wait for a broker
//! to start.

use std::time::Duration;

use client::ClientError;
use tokio::time::{Instant, sleep};

use super::properties::Properties;

/// The default of Kafka's `default.api.timeout.ms`.
const TIMEOUT_MS: u64 = 60_000;
const PAUSE: Duration = Duration::from_millis(200);
/// The hint shown when the broker closes the connection.
const HUNG_UP: &str = "; run `ottla doctor` to check whether the listener requires TLS or authentication";

/// The timeout for the initial connection.
pub(super) struct Patience(Duration);

impl Patience {
    pub(super) fn of(properties: &mut Properties) -> Patience {
        let said = properties.take("default.api.timeout.ms").and_then(|text| text.trim().parse().ok());
        Patience(Duration::from_millis(said.unwrap_or(TIMEOUT_MS)))
    }

    /// Retries `connect` while no broker responds at `bootstrap`. Fails immediately if no host name resolves, because
    /// that indicates a mistake.
    pub(super) async fn until<T>(
        &self,
        bootstrap: &str,
        connect: impl AsyncFn() -> Result<T, ClientError>,
    ) -> Result<T, ClientError> {
        let end = Instant::now() + self.0;
        let mut waits = false;
        loop {
            match connect().await {
                Err(ClientError::NoBroker { reason })
                    if Instant::now() < end && (waits || is_somewhere(bootstrap).await) =>
                {
                    if !waits {
                        let cure = if reason.contains("it closed the connection") { HUNG_UP } else { "" };
                        eprintln!("waiting for a broker: {reason}{cure}");
                    }
                    waits = true;
                    sleep(PAUSE).await;
                }
                done => return done,
            }
        }
    }
}

/// Returns whether any bootstrap address resolves.
async fn is_somewhere(bootstrap: &str) -> bool {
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
    async fn a_broker_may_still_be_starting() {
        let tries = Cell::new(0);
        let comes_at = |wanted: i32| {
            let tries = &tries;
            async move || {
                tries.set(tries.get() + 1);
                if tries.get() >= wanted { Ok(()) } else { Err(ClientError::NoBroker { reason: "nobody".to_owned() }) }
            }
        };
        let patience = Patience(Duration::from_secs(1));
        assert!(patience.until("127.0.0.1:1", comes_at(3)).await.is_ok());
        assert!(patience.until("127.0.0.1:1", comes_at(1_000)).await.is_err());
        tries.set(0);
        assert!(Patience(Duration::ZERO).until("127.0.0.1:1", comes_at(2)).await.is_err());
        assert_eq!(tries.get(), 1);
    }
}
