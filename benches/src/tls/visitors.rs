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

use crate::Outcome;
use crate::contender::Contender;
use crate::measure::{Measure, Numbers};
use crate::usage::Usage;
use crate::warm::{until_steady, warmed};

/// Number of concurrently reconnecting clients.
const VISITORS: usize = 8;
/// Length of one warm-up interval.
const PIECE: Duration = Duration::from_secs(1);
/// Idle connections opened before the baseline reading, to exclude one-time costs.
const FIRST: usize = 100;
const OTHERS: usize = 1000;
pub(crate) const CONNECTIONS: usize = FIRST + OTHERS;
/// Time for the contender to release memory used only for handshakes.
const REST: Duration = Duration::from_secs(2);
/// Timeout for connecting and receiving the response.
const PATIENCE: Duration = Duration::from_secs(10);
const ANSWER_MAX_BYTES: usize = 1 << 20;
/// The first ApiVersions version with the client software name.
const VERSION: i16 = 3;

/// Measures the rate of connect, request and disconnect cycles.
pub(super) async fn come_and_go(
    pid: u32,
    target: &Target,
    (warm_up_max, length): (Duration, Duration),
    resumes: bool,
) -> Outcome<Numbers> {
    let warm_up = until_steady(warm_up_max, async || Ok(visits(target, PIECE, resumes).await?.all)).await?;
    let (begun, before) = (Instant::now(), Usage::of(pid)?.cpu);
    let Visits { all, resumed } = visits(target, length, resumes).await?;
    let (seconds, cpu) = (begun.elapsed().as_secs_f64(), Usage::of(pid)?.cpu.saturating_sub(before));
    let mut numbers = Numbers::from([
        (Measure::ConnectsPerCore, all / cpu.as_secs_f64()),
        (Measure::ConnectsPerSecond, all / seconds),
        (Measure::ResumedPercent, resumed / all * 100.0),
    ]);
    numbers.retain(|_, value| value.is_finite());
    Ok(warmed(numbers, warm_up))
}

/// Measures the contender's memory per idle connection.
pub(super) async fn stay(contender: Contender, pid: u32, target: &Target) -> Outcome<Numbers> {
    let visitor = Visitor::new(target, false)?;
    let mut stayed = Vec::with_capacity(CONNECTIONS);
    while stayed.len() < FIRST {
        stayed.push(visitor.come().await?);
    }
    sleep(REST).await;
    let before = contender.held_bytes(pid)?;
    while stayed.len() < CONNECTIONS {
        stayed.push(visitor.come().await?);
    }
    sleep(REST).await;
    let grown = contender.held_bytes(pid)?.saturating_sub(before);
    Ok(Numbers::from([(Measure::KbPerConnection, grown as f64 / 1e3 / OTHERS as f64)]))
}

/// Counts of all connections and of resumed sessions.
#[derive(Default)]
struct Visits {
    all: f64,
    resumed: f64,
}

async fn visits(target: &Target, length: Duration, resumes: bool) -> Outcome<Visits> {
    let end = Instant::now() + length;
    let mut visitors = JoinSet::new();
    for _ in 0..VISITORS {
        let visitor = Visitor::new(target, resumes)?;
        visitors.spawn(async move {
            let mut visits = Visits::default();
            while Instant::now() < end {
                visits.resumed += if visitor.come_and_go().await? { 1.0 } else { 0.0 };
                visits.all += 1.0;
            }
            Outcome::Ok(visits)
        });
    }
    let mut sum = Visits::default();
    while let Some(visits) = visitors.join_next().await {
        let Visits { all, resumed } = visits??;
        sum = Visits { all: sum.all + all, resumed: sum.resumed + resumed };
    }
    Ok(sum)
}

/// A client with its own TLS session cache, like each Java client.
struct Visitor {
    address: SocketAddr,
    connector: TlsConnector,
    question: Vec<u8>,
}

impl Visitor {
    fn new(target: &Target, resumes: bool) -> Outcome<Visitor> {
        let tls = target.security.tls.as_ref().ok_or("clients are told nothing of TLS")?;
        let mut config = (*tls.config()).clone();
        config.resumption = if resumes { Resumption::default() } else { Resumption::disabled() };
        let request = ApiVersionsRequest {
            client_software_name: "benches".into(),
            client_software_version: env!("CARGO_PKG_VERSION").into(),
        };
        Ok(Visitor {
            address: target.bootstrap.parse()?,
            connector: TlsConnector::from(Arc::new(config)),
            question: encode_request(&request, VERSION, 0, Some("benches")).concat(),
        })
    }

    /// Connects and disconnects once. Returns whether the TLS session was resumed.
    async fn come_and_go(&self) -> Outcome<bool> {
        let mut stream = self.come().await?;
        let is_resumed = stream.get_ref().1.handshake_kind() == Some(HandshakeKind::Resumed);
        // The server may already have closed the connection.
        let _ = stream.shutdown().await;
        Ok(is_resumed)
    }

    async fn come(&self) -> Outcome<TlsStream<TcpStream>> {
        timeout(PATIENCE, self.connect_and_ask()).await.map_err(|_| "a new client waits in vain for its answer")?
    }

    async fn connect_and_ask(&self) -> Outcome<TlsStream<TcpStream>> {
        let tcp = TcpStream::connect(self.address).await?;
        tcp.set_nodelay(true)?;
        let mut stream = self.connector.connect(self.address.ip().into(), tcp).await?;
        stream.write_all(&self.question).await?;
        stream.flush().await?;
        let size = usize::try_from(stream.read_i32().await?)?;
        if size > ANSWER_MAX_BYTES {
            return Err("what a new client hears is no answer of Kafka's".into());
        }
        let mut answer = vec![0; size];
        stream.read_exact(&mut answer).await?;
        // The error code follows the correlation ID.
        match answer.get(4..6) {
            Some([0, 0]) => Ok(stream),
            _ => Err("a new client is refused".into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use security::CertificateAuthority;

    use super::*;
    use crate::contender::Keys;
    use crate::limit;

    #[tokio::test]
    async fn only_who_is_to_goes_on_with_its_session() {
        let directory = tempfile::tempdir().unwrap();
        let keys = Keys(directory.path().to_owned());
        let authority = CertificateAuthority::create("benches", 1).unwrap();
        let issued = authority.issue("benches", &["127.0.0.1".to_owned()], 1).unwrap();
        std::fs::write(keys.store(), format!("{}{}", issued.key_pem.reveal(), issued.certificate_pem)).unwrap();
        std::fs::write(directory.path().join("ca.crt"), authority.certificate_pem()).unwrap();

        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let bootstrap = listener.local_addr().unwrap().to_string();
        let (data, tls) = (directory.path().to_owned(), limit::read_key(&keys.store()).unwrap());
        std::thread::spawn(move || limit::accept(&listener, &data, Some(tls)));

        let target = Target { bootstrap, security: keys.of_clients().unwrap() };
        for resumes in [true, false] {
            let visitor = Visitor::new(&target, resumes).unwrap();
            let resumed = [visitor.come_and_go().await.unwrap(), visitor.come_and_go().await.unwrap()];
            assert_eq!(resumed, [false, resumes]);
        }
    }
}
