//! A minimal HTTP/1.1 server on loopback. It has one thread per connection, so it needs no async runtime.
//!
//! Handlers return raw bytes, which lets them truncate or omit a response.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

/// A server that stops when it is dropped.
pub struct MockServer {
    pub address: SocketAddr,
    stopped: Arc<AtomicBool>,
}

#[derive(Clone, Debug)]
pub struct Request {
    pub method: String,
    /// The decoded path, without the query.
    pub path: String,
    pub body: Vec<u8>,
    /// The client's address, which identifies the connection.
    pub peer: SocketAddr,
    query: String,
    headers: Vec<(String, String)>,
}

pub struct Response {
    bytes: Vec<u8>,
    closes: bool,
}

impl MockServer {
    pub fn start(handler: impl Fn(Request) -> Response + Send + Sync + 'static) -> MockServer {
        MockServer::start_at(Ipv4Addr::LOCALHOST, handler)
    }

    pub(crate) fn start_at(ip: Ipv4Addr, handler: impl Fn(Request) -> Response + Send + Sync + 'static) -> MockServer {
        let listener = TcpListener::bind((ip, 0)).unwrap();
        let server = MockServer { address: listener.local_addr().unwrap(), stopped: Arc::default() };
        let (handler, stopped) = (Arc::new(handler), server.stopped.clone());
        thread::spawn(move || {
            for stream in listener.incoming().take_while(|_| !stopped.load(Ordering::SeqCst)).flatten() {
                let (handler, stopped) = (handler.clone(), stopped.clone());
                thread::spawn(move || serve(stream, &*handler, &stopped));
            }
        });
        server
    }
}

impl Drop for MockServer {
    fn drop(&mut self) {
        self.stopped.store(true, Ordering::SeqCst);
        // Wakes the accepting thread.
        let _ = TcpStream::connect(self.address);
    }
}

fn serve(stream: TcpStream, handler: &dyn Fn(Request) -> Response, stopped: &AtomicBool) {
    let _ = stream.set_nodelay(true);
    let mut stream = BufReader::new(stream);
    while let Some(request) = Request::read(&mut stream).filter(|_| !stopped.load(Ordering::SeqCst)) {
        let response = handler(request);
        if stream.get_mut().write_all(&response.bytes).is_err() || response.closes {
            return;
        }
    }
}

impl Request {
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str())
    }

    /// Returns a decoded query parameter.
    pub fn parameter(&self, name: &str) -> Option<String> {
        let mut pairs = self.query.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
        pairs.find(|(known, _)| *known == name).map(|(_, value)| percent_decoded(&value.replace('+', " ")))
    }

    /// Returns `None` unless a complete request arrives.
    fn read(stream: &mut BufReader<TcpStream>) -> Option<Request> {
        let peer = stream.get_ref().peer_addr().ok()?;
        let mut lines = stream.lines();
        let first = lines.next()?.ok()?;
        let mut words = first.split(' ');
        let (method, target) = (words.next()?.to_owned(), words.next()?);
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let mut headers = Vec::new();
        while let Some((name, value)) = lines.next()?.ok()?.split_once(':') {
            headers.push((name.to_owned(), value.trim().to_owned()));
        }
        let (path, query) = (percent_decoded(path), query.to_owned());
        let mut request = Request { method, path, body: Vec::new(), peer, query, headers };
        request.body = vec![0; request.header("content-length").unwrap_or("0").parse().ok()?];
        stream.read_exact(&mut request.body).ok()?;
        Some(request)
    }
}

impl Response {
    pub fn new(status: u16, headers: &[(&str, &str)], body: impl AsRef<[u8]>) -> Response {
        let body = body.as_ref();
        let headers: String = headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
        let head = format!("HTTP/1.1 {status} Mock\r\nContent-Length: {}\r\n{headers}\r\n", body.len());
        Response { bytes: [head.as_bytes(), body].concat(), closes: false }
    }

    /// Closes the connection without a response.
    pub fn none() -> Response {
        Response { bytes: Vec::new(), closes: true }
    }

    /// Closes the connection after `percent` of the response.
    pub fn truncated(mut self, percent: usize) -> Response {
        self.bytes.truncate(self.bytes.len() * percent / 100);
        Response { closes: true, ..self }
    }
}

fn percent_decoded(text: &str) -> String {
    let mut pieces = text.split('%');
    let mut bytes = Vec::from(pieces.next().unwrap());
    for piece in pieces {
        bytes.push(u8::from_str_radix(&piece[..2], 16).unwrap());
        bytes.extend(piece.bytes().skip(2));
    }
    String::from_utf8(bytes).unwrap()
}
