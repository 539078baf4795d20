//! The client against scripted servers and proxies on loopback.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Duration;

use rustls::{ServerConnection, StreamOwned};
use security::{CertificateAuthority, ClientTls, ServerTls, TlsSettings};

use super::*;

const LIMITS: HttpLimits = HttpLimits { timeout: Duration::from_secs(10), response_max_bytes: 1 << 20 };
const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";

/// Reads one request, sends `response` and returns the request.
fn respond(stream: &mut (impl Read + Write), response: &[u8]) -> String {
    let mut request = Vec::new();
    while !request.ends_with(b"\r\n\r\n") {
        let mut byte = [0];
        stream.read_exact(&mut byte).unwrap();
        request.extend(byte);
    }
    let mut request = String::from_utf8(request).unwrap();
    let length = request.lines().find_map(|line| line.strip_prefix("Content-Length: ")?.parse().ok());
    Read::take(&mut *stream, length.unwrap_or(0)).read_to_string(&mut request).unwrap();
    // The client disconnects early when it reaches its size limit.
    stream.write_all(response).and_then(|()| stream.flush()).unwrap_or_default();
    request
}

/// Sends one response per connection, and reports the requests.
fn server(responses: Vec<Vec<u8>>) -> (SocketAddr, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, (sender, requests)) = (listener.local_addr().unwrap(), channel());
    thread::spawn(move || {
        for response in responses {
            let _ = sender.send(respond(&mut listener.accept().unwrap().0, &response));
        }
    });
    (address, requests)
}

fn redirect(status: u16, location: &str) -> Vec<u8> {
    format!("HTTP/1.1 {status} Moved\r\nLocation: {location}\r\nContent-Length: 0\r\n\r\n").into()
}

fn target_url(url: &str, proxy: Option<SocketAddr>) -> HttpUrl {
    let get = |key: &str| proxy.map(|at| if key == "proxy.host" { at.ip().to_string() } else { at.port().to_string() });
    let mut proxy = HttpProxy::from_registry_settings(&get).unwrap();
    proxy.iter_mut().for_each(|proxy| proxy.authorization = Some(Authorization("Basic proxy".into())));
    HttpUrl { proxy: proxy.map(Box::new), ..HttpUrl::parse("k", url).unwrap() }
}

fn send(method: &str, target_url: &HttpUrl, tls: Option<HttpTls>) -> Result<String, String> {
    let (authorization, body) =
        (Authorization("Basic user".into()), (method != "GET").then_some(("text/plain", "body")));
    let request = HttpRequest { method, target: &target_url.target, authorization: Some(&authorization), body };
    let response = http_request(target_url, tls, request, LIMITS).map_err(|error| error.to_string())?;
    Ok(String::from_utf8(response.body).unwrap())
}

#[test]
fn informational_responses_and_latin_1_headers_are_skipped() {
    let interim = b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n";
    let last = b"HTTP/1.1 200 OK\r\nSet-Cookie: a=caf\xe9\r\nContent-Length: 2\r\n\r\nok";
    let (address, _requests) = server(vec![[&interim[..], last].concat()]);
    assert_eq!(send("POST", &target_url(&format!("http://{address}"), None), None).as_deref(), Ok("ok"));
}

#[test]
fn valid_responses_are_parsed_and_malformed_or_oversized_ones_fail() {
    let endless = format!("HTTP/1.1 200 OK\r\n\r\n{}", "x".repeat(2 << 20));
    let long = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{}", 2 << 20, "x".repeat(2 << 20));
    let cases = [
        ("HTTP/1.1 200 OK\r\n\r\nabc".into(), Ok("abc")),
        ("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2;x=y\r\nab\r\n1\r\nc\r\n0\r\n\r\n".into(), Ok("abc")),
        ("HTTP/1.0 404 No\ncontent-length: 1\n\nabc".into(), Ok("a")),
        ("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nabc".into(), Err("the response is truncated")),
        ("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n".into(), Err("invalid chunked encoding")),
        ("HTTP/1.1 302 Found\r\nLocation: https://elsewhere/\r\n\r\n".into(), Err("redirected to https://elsewhere/")),
        ("HTTP/1.1 302 Found\r\nLocation: http://u:secret@e/\r\n\r\n".into(), Err("redirected to http://…@e/")),
        ("SSH-2.0-x\r\n".into(), Err("the response is not valid HTTP")),
        (String::new(), Err("the response is not valid HTTP")),
        (long, Err("the response is truncated or exceeds")),
        (endless, Err("the response is truncated or exceeds")),
    ];
    let (address, _requests) =
        server(cases.iter().map(|(response, _): &(String, _)| response.clone().into_bytes()).collect());
    let url = target_url(&format!("http://{address}/"), None);
    for (response, expected) in cases {
        let response = &response[..response.len().min(80)];
        match (http_request(&url, None, HttpRequest::get("/"), LIMITS), expected) {
            (Ok(found), Ok(body)) => assert_eq!(String::from_utf8(found.body).unwrap(), body, "{response}"),
            (Err(found), Err(reason)) => assert!(found.to_string().contains(reason), "{response}: {found}"),
            (found, _) => panic!("{response}: {:?}", found.map(|response| response.status)),
        }
    }
}

#[test]
fn a_complete_response_does_not_wait_for_the_close_and_a_missing_one_times_out() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let target_url = target_url(&format!("http://{}", listener.local_addr().unwrap()), None);
    let server = thread::spawn(move || {
        let mut socket = listener.accept().unwrap().0;
        respond(&mut socket, OK.as_bytes());
        (listener, socket)
    });
    assert_eq!(send("GET", &target_url, None).as_deref(), Ok("ok"));
    let _open = server.join().unwrap();
    let limits = HttpLimits { timeout: Duration::from_millis(50), ..LIMITS };
    let error = http_request(&target_url, None, HttpRequest::get("/"), limits);
    assert!(error.as_ref().is_err_and(|error| error.to_string().contains("timed out")), "{error:?}");
}

#[test]
fn credentials_follow_redirects_within_their_origin_only() {
    let (other, other_requests) = server(vec![OK.into()]);
    let (address, requests) = server(vec![redirect(302, "../c"), redirect(301, &format!("//{other}/d"))]);
    assert_eq!(send("GET", &target_url(&format!("http://{address}/x/a/b"), None), None).as_deref(), Ok("ok"));
    let second = requests.iter().nth(1).unwrap();
    assert!(second.starts_with("GET /x/c ") && second.contains("Authorization: Basic user"), "{second}");
    let third = other_requests.recv().unwrap();
    assert!(third.starts_with("GET /d ") && !third.contains("Authorization"), "{third}");
}

#[test]
fn a_request_body_is_repeated_only_for_307_and_308_within_its_origin() {
    let cross_origin = redirect(307, "http://127.0.0.1:1/");
    let (address, requests) =
        server(vec![redirect(308, "b"), redirect(303, "c"), OK.into(), cross_origin, redirect(302, "b")]);
    let target_url = target_url(&format!("http://{address}/a"), None);
    assert_eq!(send("POST", &target_url, None).as_deref(), Ok("ok"));
    let seen: Vec<String> = requests.iter().take(3).collect();
    assert!(seen[1].starts_with("POST /b ") && seen[1].ends_with("body"), "{seen:?}");
    assert!(seen[2].starts_with("GET /c ") && !seen[2].ends_with("body"), "{seen:?}");
    for _ in 0..2 {
        assert!(send("POST", &target_url, None).unwrap_err().contains("redirected to"));
    }
}

#[test]
fn http_request_within_rejects_redirects_outside_its_base_url() {
    let (address, _requests) = server(vec![redirect(302, "b"), OK.into(), redirect(302, "../elsewhere")]);
    let target_url = target_url(&format!("http://{address}/connect"), None);
    let request = HttpRequest::get("/connect/a");
    assert_eq!(http_request_within(&target_url, None, request, LIMITS).unwrap().body, b"ok");
    assert!(
        http_request_within(&target_url, None, request, LIMITS)
            .unwrap_err()
            .to_string()
            .contains("redirected to ../elsewhere")
    );
}

#[test]
fn a_proxy_receives_the_absolute_url() {
    let (proxy, requests) = server(vec![OK.into()]);
    assert_eq!(send("GET", &target_url("http://registry.invalid:8081/a?b", Some(proxy)), None).as_deref(), Ok("ok"));
    let request = requests.recv().unwrap();
    assert!(request.starts_with("GET http://registry.invalid:8081/a?b HTTP/1.1\r\nHost: registry.invalid:8081\r\n"));
    assert!(request.contains("Proxy-Authorization: Basic proxy"), "{request}");
}

#[test]
fn https_goes_through_a_connect_tunnel() {
    let ca = CertificateAuthority::create("tests", 1).unwrap();
    let issued = ca.issue("registry", &["registry.invalid".into()], 1).unwrap();
    let settings = |key: &str| match key {
        "ssl.keystore.type" | "ssl.truststore.type" => Some("PEM".to_owned()),
        "ssl.keystore.key" => Some(issued.key_pem.reveal().to_owned()),
        "ssl.keystore.certificate.chain" => Some(issued.certificate_pem.clone()),
        "ssl.truststore.certificates" => Some(ca.certificate_pem().to_string()),
        _ => None,
    };
    let server_tls = ServerTls::load(&TlsSettings::for_server(&settings).unwrap()).unwrap();
    let client_tls = ClientTls::load(&TlsSettings::for_client(&settings).unwrap()).unwrap();
    let tls = HttpTls { config: client_tls.config(), explain: ToString::to_string };
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let target_url = target_url("https://registry.invalid/a", Some(listener.local_addr().unwrap()));
    let proxy = thread::spawn(move || {
        respond(&mut listener.accept().unwrap().0, b"HTTP/1.1 407 No\r\nContent-Length: 0\r\n\r\n");
        let mut socket = listener.accept().unwrap().0;
        let outer = respond(&mut socket, b"HTTP/1.1 200 Connection established\r\n\r\n");
        let mut tunnel = StreamOwned::new(ServerConnection::new(server_tls.config()).unwrap(), socket);
        (outer, respond(&mut tunnel, OK.as_bytes()))
    });
    let error = send("GET", &target_url, Some(tls.clone())).unwrap_err();
    assert!(error.contains("407") && error.contains("proxy.host"), "{error}");
    assert_eq!(send("GET", &target_url, Some(tls)).as_deref(), Ok("ok"));
    let (outer, inner) = proxy.join().unwrap();
    assert!(outer.starts_with("CONNECT registry.invalid:443 HTTP/1.1\r\n"), "{outer}");
    assert!(outer.contains("Basic proxy") && !outer.contains("Basic user"), "{outer}");
    assert!(inner.starts_with("GET /a ") && inner.contains("Basic user") && !inner.contains("Basic proxy"), "{inner}");
}
