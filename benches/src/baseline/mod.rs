//! The baseline server: a minimal Kafka server that shows the best performance this machine allows. It checks the
//! CRC-32C of produced batches, writes them to a file and serves them back. It has no other validation, no fsync, no
//! groups and no recovery.
//!
//! It uses a thread per connection, blocking I/O and one allocation per response, so whatever a real broker costs
//! beyond this server is that broker's overhead. With a keystore, it uses Ottla's TLS configuration. As a
//! flushing sink (`sink.rs`), it makes requests durable instead of keeping a log.

mod connection;
mod handlers;
mod log;
mod sink;

use std::collections::BTreeMap;
use std::io;
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use log::Log;
use security::{ServerTls, TlsSettings};
use sink::Sink;
use tokio_rustls::rustls::{ServerConfig, ServerConnection, StreamOwned};

/// The state of the baseline server.
pub(crate) struct BaselineServer {
    directory: PathBuf,
    port: u16,
    sink: Option<Sink>,
    topics: Mutex<BTreeMap<String, Vec<Arc<Log>>>>,
}

impl BaselineServer {
    /// Returns a partition's log, or `None` if it does not exist.
    fn log(&self, topic: &str, partition: i32) -> Option<Arc<Log>> {
        let topics = self.topics.lock().unwrap_or_else(PoisonError::into_inner);
        topics.get(topic)?.get(usize::try_from(partition).ok()?).cloned()
    }

    fn create(&self, topic: &str, partitions: i32) -> io::Result<()> {
        let path = |partition| self.directory.join(format!("{topic}-{partition}.log"));
        let logs = (0..partitions.max(1)).map(|partition| Log::create(&path(partition)).map(Arc::new));
        let logs = logs.collect::<io::Result<_>>()?;
        self.topics.lock().unwrap_or_else(PoisonError::into_inner).insert(topic.to_owned(), logs);
        Ok(())
    }

    fn delete(&self, topic: &str) {
        let logs = self.topics.lock().unwrap_or_else(PoisonError::into_inner).remove(topic);
        logs.into_iter().flatten().for_each(|log| log.delete());
    }

    /// Every topic with its number of partitions.
    fn partition_counts(&self) -> Vec<(String, usize)> {
        let topics = self.topics.lock().unwrap_or_else(PoisonError::into_inner);
        topics.iter().map(|(name, logs)| (name.clone(), logs.len())).collect()
    }
}

/// Listens on a free loopback port, prints the address, and serves until the process is killed. A keystore enables TLS.
pub(crate) fn serve(directory: &Path, key_store: Option<&Path>, is_sink: bool) -> io::Result<()> {
    std::fs::create_dir_all(directory)?;
    let tls = key_store.map(load_tls_config).transpose()?;
    let sink = is_sink.then(|| Sink::create(&directory.join("ring"))).transpose()?;
    let listener = TcpListener::bind("127.0.0.1:0")?;
    // Use Reno congestion control, which does not pace packets. Ottla also uses Reno on loopback.
    socket2::SockRef::from(&listener).set_tcp_congestion(b"reno")?;
    println!("listening on {}", listener.local_addr()?);
    accept(&listener, directory, tls, sink)
}

/// Accepts and serves connections until the listener fails.
pub(crate) fn accept(
    listener: &TcpListener,
    directory: &Path,
    tls: Option<Arc<ServerConfig>>,
    sink: Option<Sink>,
) -> io::Result<()> {
    let port = listener.local_addr()?.port();
    let server = Arc::new(BaselineServer { directory: directory.to_owned(), port, sink, topics: Mutex::default() });
    for stream in listener.incoming() {
        let (stream, server, tls) = (stream?, Arc::clone(&server), tls.clone());
        stream.set_nodelay(true)?;
        // Connection errors only end that connection and are ignored.
        std::thread::spawn(move || serve_connection(stream, tls, &server));
    }
    Ok(())
}

fn serve_connection(stream: TcpStream, tls: Option<Arc<ServerConfig>>, server: &BaselineServer) -> io::Result<()> {
    let Some(tls) = tls else { return connection::serve(stream, server) };
    let session = ServerConnection::new(tls).map_err(io::Error::other)?;
    connection::serve(StreamOwned::new(session, stream), server)
}

/// Loads the TLS configuration that an Ottla listener would use with this keystore, so that results are comparable.
pub(crate) fn load_tls_config(store: &Path) -> io::Result<Arc<ServerConfig>> {
    let location = store.display().to_string();
    let get = |key: &str| (key == "ssl.keystore.location").then(|| location.clone());
    let settings = TlsSettings::for_server(&get).map_err(io::Error::other)?;
    Ok(ServerTls::load(&settings).map_err(io::Error::other)?.config())
}
