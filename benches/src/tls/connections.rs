//! TLS clients that connect, send ApiVersions as every client does first, and then disconnect or stay idle.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use client::Target;
use protocol::frame::encode_request;
use protocol::messages::ApiVersionsRequest;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::HandshakeKind;
use tokio_rustls::rustls::client::Resumption;

use crate::BenchResult;
use crate::contender::Contender;
use crate::metrics::{Measurements, Metric};
use crate::usage::Usage;
use crate::warm_up::{until_steady, with_warm_up_time};

/// Number of concurrently reconnecting clients.
const CLIENTS: usize = 8;
/// The warm-up repeats runs of this length until the connection rate is steady.
const WARM_UP_INTERVAL: Duration = Duration::from_secs(1);
/// Idle connections opened before the first memory reading, to exclude one-time costs.
const WARM_UP_CONNECTIONS: usize = 100;
const MEASURED_CONNECTIONS: usize = 1000;
pub(crate) const CONNECTIONS: usize = WARM_UP_CONNECTIONS + MEASURED_CONNECTIONS;
/// The time that the broker under test gets to release memory that it used only for handshakes.
const SETTLE_TIME: Duration = Duration::from_secs(2);
/// Timeout for connecting and receiving the response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_MAX_BYTES: usize = 1 << 20;
/// The first ApiVersions version with the client software name.
const API_VERSIONS_VERSION: i16 = 3;

/// Measures the rate of connect, request and disconnect cycles.
pub(super) async fn measure_reconnects(
    pid: u32,
    target: &Target,
    warm_up_max: Duration,
    duration: Duration,
    resumes: bool,
) -> BenchResult<Measurements> {
    let warm_up =
        until_steady(warm_up_max, async || Ok(connect_counts(target, WARM_UP_INTERVAL, resumes).await?.total)).await?;
    let (started, before) = (Instant::now(), Usage::of(pid)?.cpu);
    let ConnectCounts { total, resumed } = connect_counts(target, duration, resumes).await?;
    let (seconds, cpu) = (started.elapsed().as_secs_f64(), Usage::of(pid)?.cpu.saturating_sub(before));
    let mut measurements = Measurements::from([
        (Metric::ConnectsPerCore, total / cpu.as_secs_f64()),
        (Metric::ConnectsPerSecond, total / seconds),
        (Metric::ResumedPercent, resumed / total * 100.0),
    ]);
    measurements.retain(|_, value| value.is_finite());
    Ok(with_warm_up_time(measurements, warm_up))
}

/// Measures the memory that the broker under test uses per idle connection.
pub(super) async fn measure_idle(contender: Contender, pid: u32, target: &Target) -> BenchResult<Measurements> {
    let client = TlsClient::new(target, false)?;
    let mut connections = Vec::with_capacity(CONNECTIONS);
    while connections.len() < WARM_UP_CONNECTIONS {
        connections.push(client.connect().await?);
    }
    sleep(SETTLE_TIME).await;
    let before = contender.used_memory_bytes(pid)?;
    while connections.len() < CONNECTIONS {
        connections.push(client.connect().await?);
    }
    sleep(SETTLE_TIME).await;
    let growth = contender.used_memory_bytes(pid)?.saturating_sub(before);
    Ok(Measurements::from([(Metric::KbPerConnection, growth as f64 / 1e3 / MEASURED_CONNECTIONS as f64)]))
}

/// Counts of all connections and of resumed sessions.
#[derive(Default)]
struct ConnectCounts {
    total: f64,
    resumed: f64,
}

async fn connect_counts(target: &Target, duration: Duration, resumes: bool) -> BenchResult<ConnectCounts> {
    let end = Instant::now() + duration;
    let mut clients = JoinSet::new();
    for _ in 0..CLIENTS {
        let client = TlsClient::new(target, resumes)?;
        clients.spawn(async move {
            let mut connect_counts = ConnectCounts::default();
            while Instant::now() < end {
                connect_counts.resumed += if client.connect_and_close().await? { 1.0 } else { 0.0 };
                connect_counts.total += 1.0;
            }
            BenchResult::Ok(connect_counts)
        });
    }
    let mut sum = ConnectCounts::default();
    while let Some(connect_counts) = clients.join_next().await {
        let ConnectCounts { total, resumed } = connect_counts??;
        sum = ConnectCounts { total: sum.total + total, resumed: sum.resumed + resumed };
    }
    Ok(sum)
}

/// A client with its own TLS session cache, like each Java client.
struct TlsClient {
    address: SocketAddr,
    connector: TlsConnector,
    request_frame: Vec<u8>,
}

impl TlsClient {
    fn new(target: &Target, resumes: bool) -> BenchResult<TlsClient> {
        let tls = target.security.tls.as_ref().ok_or("the target has no TLS settings")?;
        let mut config = (*tls.config()).clone();
        config.resumption = if resumes { Resumption::default() } else { Resumption::disabled() };
        let request = ApiVersionsRequest {
            client_software_name: "benches".into(),
            client_software_version: env!("CARGO_PKG_VERSION").into(),
            ..Default::default()
        };
        Ok(TlsClient {
            address: target.bootstrap.parse()?,
            connector: TlsConnector::from(Arc::new(config)),
            request_frame: encode_request(&request, API_VERSIONS_VERSION, 0, Some("benches")).concat(),
        })
    }

    /// Connects and disconnects once. Returns whether the TLS session was resumed.
    async fn connect_and_close(&self) -> BenchResult<bool> {
        let mut stream = self.connect().await?;
        let is_resumed = stream.get_ref().1.handshake_kind() == Some(HandshakeKind::Resumed);
        // Ignore a shutdown error, because the server may already have closed the connection.
        let _ = stream.shutdown().await;
        Ok(is_resumed)
    }

    async fn connect(&self) -> BenchResult<TlsStream<TcpStream>> {
        timeout(REQUEST_TIMEOUT, self.connect_and_request())
            .await
            .map_err(|_| "timed out waiting for ApiVersions on a new connection")?
    }

    async fn connect_and_request(&self) -> BenchResult<TlsStream<TcpStream>> {
        let tcp = TcpStream::connect(self.address).await?;
        tcp.set_nodelay(true)?;
        let mut stream = self.connector.connect(self.address.ip().into(), tcp).await?;
        stream.write_all(&self.request_frame).await?;
        stream.flush().await?;
        let size = usize::try_from(stream.read_i32().await?)?;
        if size > RESPONSE_MAX_BYTES {
            return Err("the ApiVersions response is too large".into());
        }
        let mut response = vec![0; size];
        stream.read_exact(&mut response).await?;
        // The error code follows the correlation ID.
        match response.get(4..6) {
            Some([0, 0]) => Ok(stream),
            _ => Err("ApiVersions failed on a new connection".into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use security::CertificateAuthority;

    use super::*;
    use crate::baseline;
    use crate::contender::Certificates;

    #[tokio::test]
    async fn tls_session_is_resumed_only_when_enabled() {
        let directory = tempfile::tempdir().unwrap();
        let certificates = Certificates(directory.path().to_owned());
        let ca = CertificateAuthority::create("benches", 1).unwrap();
        let issued = ca.issue("benches", &["127.0.0.1".to_owned()], 1).unwrap();
        std::fs::write(certificates.key_store(), format!("{}{}", issued.key_pem.reveal(), issued.certificate_pem))
            .unwrap();
        std::fs::write(directory.path().join("ca.crt"), ca.certificate_pem()).unwrap();

        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let bootstrap = listener.local_addr().unwrap().to_string();
        let (data, tls) = (directory.path().to_owned(), baseline::load_tls_config(&certificates.key_store()).unwrap());
        std::thread::spawn(move || baseline::accept(&listener, &data, Some(tls), None));

        let target = Target { bootstrap, security: certificates.client_security().unwrap() };
        for resumes in [true, false] {
            let client = TlsClient::new(&target, resumes).unwrap();
            let resumed = [client.connect_and_close().await.unwrap(), client.connect_and_close().await.unwrap()];
            assert_eq!(resumed, [false, resumes]);
        }
    }
}
