//! A minimal HTTP client for the tests.

use std::io::{Read, Write};
use std::net::TcpStream;

use crate::broker_process::DEADLINE;

/// An HTTP response.
pub struct HttpResponse {
    pub status: u16,
    pub head: String,
    pub body: String,
}

impl HttpResponse {
    fn parse(bytes: &[u8]) -> HttpResponse {
        let text = String::from_utf8(bytes.to_vec()).expect("the response is UTF-8");
        let (head, body) = text.split_once("\r\n\r\n").unwrap_or_else(|| panic!("no head in {text:?}"));
        let status = head.split(' ').nth(1).and_then(|word| word.parse().ok()).expect("a status");
        let chunked = head.contains("Transfer-Encoding: chunked");
        let body = if chunked { unchunk(body) } else { body.to_owned() };
        HttpResponse { status, head: head.to_owned(), body }
    }
}

fn unchunk(mut body: &str) -> String {
    let mut decoded = String::new();
    loop {
        let (size, rest) = body.split_once("\r\n").expect("a size line");
        let size = usize::from_str_radix(size, 16).expect("a size in hex");
        if size == 0 {
            assert_eq!(rest, "\r\n", "no data after the last chunk");
            return decoded;
        }
        decoded.push_str(&rest[..size]);
        body = rest[size..].strip_prefix("\r\n").expect("a chunk ends with CRLF");
    }
}

/// Sends bytes and reads until the other side closes.
pub fn exchange(address: &str, request: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(address).expect("the server is listening");
    stream.set_read_timeout(Some(DEADLINE)).expect("the read timeout can be set");
    // The server may reject the request and close before all of it is written.
    let _ = stream.write_all(request);
    let mut response = Vec::new();
    let _ = stream.read_to_end(&mut response);
    response
}

pub fn get(address: &str, path: &str) -> HttpResponse {
    HttpResponse::parse(&exchange(
        address,
        format!("GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").as_bytes(),
    ))
}

/// Sends a raw request.
pub fn send_raw(address: &str, request: &str) -> HttpResponse {
    HttpResponse::parse(&exchange(address, request.as_bytes()))
}

/// Sends a request with a JSON body, as a browser would from a page of the same origin.
pub fn send(address: &str, method: &str, path: &str, body: &str) -> HttpResponse {
    let length = body.len();
    let head =
        format!("{method} {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Type: application/json");
    send_raw(address, &format!("{head}\r\nContent-Length: {length}\r\n\r\n{body}"))
}
