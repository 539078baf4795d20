//! Tests against a local HTTP issuer of keys and tokens.

use super::*;
use crate::{CertificateAuthority, ServerTls, TlsSettings};
use rustls::{ServerConnection, StreamOwned};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::sync::mpsc::{Receiver, channel};
use std::thread;

/// Serves one response per connection, and reports the requests.
fn start_issuer(responses: Vec<String>, tls: Option<ServerTls>) -> (SocketAddr, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let (sender, requests) = channel();
    thread::spawn(move || {
        for response in responses {
            let (socket, _) = listener.accept().unwrap();
            // Ignore errors: the client may disconnect early, after rejecting the certificate or reaching its size
            // limit.
            let request = match &tls {
                None => reply(socket, &response),
                Some(tls) => reply(StreamOwned::new(ServerConnection::new(tls.config()).unwrap(), socket), &response),
            };
            drop(request.map(|request| sender.send(request)));
        }
    });
    (address, requests)
}

fn reply(mut stream: impl Read + Write, response: &str) -> io::Result<String> {
    let mut reader = BufReader::new(&mut stream);
    let (mut request, mut length) = (String::new(), 0);
    while !request.ends_with("\r\n\r\n") && reader.read_line(&mut request)? > 0 {
        let line = request.lines().last().unwrap_or_default();
        length = line.strip_prefix("Content-Length: ").map_or(length, |length| length.parse().unwrap());
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body)?;
    stream.write_all(response.as_bytes()).and_then(|()| stream.flush()).unwrap_or_default();
    Ok(request + &String::from_utf8_lossy(&body))
}

fn ok(body: &str) -> String {
    format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

#[test]
fn jwks_is_fetched_over_http_and_refreshed_for_unknown_key() {
    let rsa = Signer::rsa();
    let keys = |id| json!({"keys": [rsa.public_jwk(id)]}).to_string();
    let (old, new) = (keys("old"), keys("new"));
    let (address, requests) = start_issuer(vec![ok(&old), "HTTP/1.1 503 Busy\r\n\r\n".into(), ok(&new)], None);
    let url = format!("http://{address}/keys?v=1");
    let settings = BTreeMap::from([
        ("sasl.oauthbearer.jwks.endpoint.url", url.as_str()),
        ("sasl.oauthbearer.expected.issuer", "https://issuer"),
        ("sasl.oauthbearer.expected.audience", "kafka"),
    ]);
    let verifier = BearerVerifier::new(read(&settings).unwrap());
    let token = |id| rsa.sign("RS256", Some(id), &claims());
    assert!(verifier.needs_refresh(NOW_MS));
    assert!(verifier.verify(&token("old"), NOW_MS).unwrap_err().contains("have not been loaded yet"));
    verifier.refresh(NOW_MS).unwrap();
    assert!(requests.recv().unwrap().starts_with("GET /keys?v=1 HTTP/1.1\r\nHost: 127.0.0.1:"));
    assert!(verifier.verify(&token("old"), NOW_MS).is_ok() && !verifier.needs_refresh(NOW_MS + 3_599_999));
    assert!(verifier.needs_refresh(NOW_MS + 3_600_000) && verifier.needs_refresh(NOW_MS - 1));

    assert!(verifier.verify(&token("new"), NOW_MS).unwrap_err().contains("has [old]"));
    assert!(verifier.may_need_new_key(&token("new"), NOW_MS) && !verifier.may_need_new_key(&token("old"), NOW_MS));
    assert!(!verifier.may_need_new_key(&token("new"), NOW_MS + 3_600_000), "a new key cannot fix an expired token");
    assert!(verifier.refresh(NOW_MS + 10_000).unwrap_err().ends_with("the request failed with status 503"));
    assert!(!verifier.needs_refresh(NOW_MS + 10_099) && verifier.needs_refresh(NOW_MS + 10_100));
    assert!(verifier.verify(&token("old"), NOW_MS + 10_000).is_ok(), "the cached keys are kept");
    verifier.refresh(NOW_MS + 10_100).unwrap();
    assert!(verifier.verify(&token("new"), NOW_MS + 10_100).is_ok());
    assert!(verifier.verify(&token("old"), NOW_MS + 10_100).is_err());
}

#[test]
fn jwks_redirects_are_followed() {
    let moved = |url: &str| format!("HTTP/1.1 302 Found\r\nLocation: {url}\r\nContent-Length: 0\r\n\r\n");
    let keys = ok(&json!({"keys": [Signer::rsa().public_jwk("r")]}).to_string());
    let (address, requests) = start_issuer([vec![moved("/new"), keys], vec![moved("/new"); 4]].concat(), None);
    let url = format!("http://{address}/old");
    let settings = BTreeMap::from([
        ("sasl.oauthbearer.jwks.endpoint.url", url.as_str()),
        ("sasl.oauthbearer.expected.issuer", "https://issuer"),
        ("sasl.oauthbearer.expected.audience", "kafka"),
    ]);
    let verifier = BearerVerifier::new(read(&settings).unwrap());
    assert_eq!(verifier.refresh(NOW_MS), Ok(()));
    assert!(requests.recv().unwrap().starts_with("GET /old "));
    assert!(requests.recv().unwrap().starts_with("GET /new "));
    let loop_error = verifier.refresh(NOW_MS).unwrap_err();
    assert!(loop_error.ends_with("/new: redirected to /new: use that URL instead"), "{loop_error}");
}

#[test]
fn client_fetches_token_and_caches_it_for_most_of_its_lifetime() {
    let error_body = r#"{"error":"invalid_client","error_description":"who?"}"#;
    let (address, requests) = start_issuer(
        vec![
            format!("HTTP/1.1 401 No\r\nContent-Length: {}\r\n\r\n{error_body}", error_body.len()),
            ok(r#"{"access_token":"one","expires_in":100}"#),
            ok(r#"{"access_token":"two"}"#),
        ],
        None,
    );
    let url = format!("http://{address}/token");
    let jaas = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required clientId=\"me\" \
                clientSecret=\"s:e\" scope=\"a b\" extension_logicalCluster=\"lkc-1\";";
    let client = sasl_client(&[
        ("sasl.mechanism", "OAUTHBEARER"),
        ("sasl.oauthbearer.token.endpoint.url", &url),
        ("sasl.jaas.config", jaas),
    ])
    .unwrap();
    let error = client.start(NOW_MS).err().unwrap();
    assert!(error.ends_with("/token failed: status 401 invalid_client: who?"), "{error}");
    let request = requests.recv().unwrap();
    assert!(
        request.starts_with("POST /token HTTP/1.1\r\n")
            && request.ends_with("\r\n\r\ngrant_type=client_credentials&scope=a+b")
    );
    assert!(request.contains(&format!("Authorization: Basic {}\r\n", base64::encode(b"me:s:e"))), "{request}");

    let first_message = |now| String::from_utf8(client.start(now).unwrap().1).unwrap();
    assert_eq!(first_message(NOW_MS), "n,,\u{1}auth=Bearer one\u{1}logicalCluster=lkc-1\u{1}\u{1}");
    assert!(first_message(NOW_MS + 79_999).contains("Bearer one"));
    assert!(first_message(NOW_MS + 80_000).contains("Bearer two"));
    assert!(!format!("{client:?}").contains("Basic"));
}

#[test]
fn jwks_over_https_requires_ca_in_jaas_truststore() {
    let ca = CertificateAuthority::create("issuers", 1).unwrap();
    let issued = ca.issue("issuer", &["127.0.0.1".into()], 1).unwrap();
    let tls = TlsSettings::for_server(&|key| match key {
        "ssl.keystore.type" => Some("PEM".into()),
        "ssl.keystore.key" => Some(issued.key_pem.reveal().into()),
        "ssl.keystore.certificate.chain" => Some(issued.certificate_pem.clone()),
        _ => None,
    });
    let keys = ok(&json!({"keys": [Signer::rsa().public_jwk("r")]}).to_string());
    let (address, _requests) = start_issuer(vec![keys.clone(), keys], Some(ServerTls::load(&tls.unwrap()).unwrap()));
    let url = format!("https://{address}/");
    let other_ca = CertificateAuthority::create("other CA", 1).unwrap();
    for (trusted, is_trusted) in [(&other_ca, false), (&ca, true)] {
        let jaas = format!(
            "{} required ssl.truststore.type=PEM ssl.truststore.certificates=\"{}\";",
            crate::JaasModule::login_module_class(crate::Mechanism::OAuthBearer),
            trusted.certificate_pem().replace('\n', "\\n")
        );
        let settings = BTreeMap::from([
            ("sasl.oauthbearer.jwks.endpoint.url", url.as_str()),
            ("sasl.oauthbearer.expected.issuer", "https://issuer"),
            ("sasl.oauthbearer.expected.audience", "kafka"),
            ("sasl.jaas.config", jaas.as_str()),
        ]);
        let refreshed = BearerVerifier::new(read(&settings).unwrap()).refresh(NOW_MS);
        assert_eq!(refreshed.is_ok(), is_trusted, "{refreshed:?}");
        let problem = refreshed.err().unwrap_or_default();
        assert!(is_trusted || problem.contains(": its certificate CN=issuer is signed by"), "{problem}");
    }
}
