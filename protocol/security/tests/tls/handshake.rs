//! In-memory TLS handshakes: which peers are accepted, and the log messages for those that are rejected.

use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::time_provider::TimeProvider;
use rustls::{
    ClientConfig, ClientConnection, ConnectionCommon, Error, ProtocolVersion, ServerConfig, ServerConnection, SideData,
};
use security::{
    CertificateAuthority, CertificateInfo, ClientTls, IssuedCertificate, Secret, ServerTls, TlsSettings, explain_tls,
};

use super::{Settings, client, file, get, server};

/// The peer identities and the version of a successful handshake.
#[derive(Debug, PartialEq)]
struct HandshakeOutcome {
    client: Option<String>,
    broker: Option<String>,
    version: Option<ProtocolVersion>,
}

/// The broker's and the client's error messages for a failed handshake.
#[derive(Debug, Default)]
struct HandshakeErrors {
    broker: String,
    client: String,
}

fn handshake(server: &ServerTls, client: &ClientTls, host: &str) -> Result<HandshakeOutcome, HandshakeErrors> {
    handshake_with(server.config(), client.config(), host)
}

fn handshake_with(
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    host: &str,
) -> Result<HandshakeOutcome, HandshakeErrors> {
    let mut server = ServerConnection::new(server).unwrap();
    let mut client = ClientConnection::new(client, ServerName::try_from(host.to_owned()).unwrap()).unwrap();
    let mut errors = HandshakeErrors::default();
    // Run a fixed number of rounds, because in TLS 1.3 the server's verdict on the client certificate arrives after the
    // client considers the handshake complete.
    for _ in 0..6 {
        transfer(&mut client, &mut server).unwrap_or_else(|error| errors.broker = explain_tls(&error));
        transfer(&mut server, &mut client).unwrap_or_else(|error| errors.client = explain_tls(&error));
    }
    if !errors.broker.is_empty() || !errors.client.is_empty() {
        return Err(errors);
    }
    assert!(!server.is_handshaking() && !client.is_handshaking());
    let subject = |chain: Option<&[CertificateDer<'_>]>| Some(CertificateInfo::read(chain?.first()?).unwrap().subject);
    Ok(HandshakeOutcome {
        client: subject(server.peer_certificates()),
        broker: subject(client.peer_certificates()),
        version: server.protocol_version(),
    })
}

pub(super) fn transfer<A, B>(from: &mut ConnectionCommon<A>, to: &mut ConnectionCommon<B>) -> Result<(), Error>
where
    A: SideData,
    B: SideData,
{
    let mut bytes = Vec::new();
    while from.wants_write() {
        from.write_tls(&mut bytes).unwrap();
    }
    let mut rest = &bytes[..];
    while !rest.is_empty() {
        to.read_tls(&mut rest).unwrap();
        to.process_new_packets()?;
    }
    Ok(())
}

/// A test CA that builds settings for the certificates it issues.
struct TestCa(CertificateAuthority);

impl TestCa {
    fn new(name: &str) -> TestCa {
        TestCa(CertificateAuthority::create(name, 3).unwrap())
    }

    fn settings(&self, name: &str, hosts: &[&str], more: Settings<'_>) -> Vec<(String, String)> {
        let hosts: Vec<String> = hosts.iter().map(|host| (*host).into()).collect();
        let issued = self.0.issue(name, &hosts, 2).unwrap();
        let keystore_settings = [
            ("ssl.keystore.certificate.chain", issued.certificate_pem.as_str()),
            ("ssl.keystore.key", issued.key_pem.reveal()),
            ("ssl.truststore.certificates", self.0.certificate_pem()),
        ];
        more.iter().chain(&keystore_settings).map(|(key, value)| ((*key).into(), (*value).into())).collect()
    }

    fn server(&self, more: Settings<'_>) -> ServerTls {
        server(&borrowed(&self.settings("kafka", &["kafka", "127.0.0.1"], more))).unwrap()
    }

    fn client(&self, more: Settings<'_>) -> ClientTls {
        client(&borrowed(&self.settings("alice", &[], more))).unwrap()
    }

    /// A client that trusts the CA and has no certificate.
    fn anonymous_client(&self, more: Settings<'_>) -> ClientTls {
        client(&[more, &[("ssl.ca.pem", self.0.certificate_pem())]].concat()).unwrap()
    }
}

fn keystore_settings(issued: &IssuedCertificate) -> [(&str, &str); 2] {
    [("ssl.keystore.certificate.chain", &issued.certificate_pem), ("ssl.keystore.key", issued.key_pem.reveal())]
}

fn borrowed(settings: &[(String, String)]) -> Vec<(&str, &str)> {
    settings.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect()
}

#[test]
fn client_certificates_follow_ssl_client_auth() {
    let (ca, other) = (TestCa::new("ca"), TestCa::new("other"));
    let alice = Some("CN=alice".to_owned());
    for (version, name) in [(ProtocolVersion::TLSv1_2, "TLSv1.2"), (ProtocolVersion::TLSv1_3, "TLSv1.3")] {
        let auth = |auth| ca.server(&[("ssl.client.auth", auth), ("ssl.enabled.protocols", name)]);
        let outcome = |client| Ok(HandshakeOutcome { client, broker: Some("CN=kafka".into()), version: Some(version) });
        let connect_to =
            |auth: &ServerTls, client: &ClientTls| handshake(auth, client, "kafka").map_err(|errors| errors.broker);
        assert_eq!(connect_to(&auth("none"), &ca.client(&[])), outcome(None));
        assert_eq!(connect_to(&auth("requested"), &ca.client(&[])), outcome(alice.clone()));
        assert_eq!(connect_to(&auth("requested"), &ca.anonymous_client(&[])), outcome(None));
        assert_eq!(connect_to(&auth("required"), &ca.client(&[])), outcome(alice.clone()));
        assert!(
            connect_to(&auth("required"), &ca.anonymous_client(&[])).unwrap_err().contains("presented no certificate")
        );
        // This client trusts the broker's CA, but its own certificate is from another CA.
        let bob = other.settings("bob", &[], &[("ssl.truststore.certificates", ca.0.certificate_pem())]);
        for client_auth in ["requested", "required"] {
            let errors = connect_to(&auth(client_auth), &client(&borrowed(&bob)).unwrap()).unwrap_err();
            assert!(errors.contains("certificate CN=bob is signed by CN=other, which is not in ssl.trust"), "{errors}");
        }
    }
}

#[test]
fn truststore_directory_trusts_each_ca_and_user_certificate_cannot_serve() {
    let (ca, clients_ca, directory) = (TestCa::new("ca"), TestCa::new("clients"), tempfile::tempdir().unwrap());
    let write =
        |name: &str, ca: &TestCa| std::fs::write(directory.path().join(name), ca.0.certificate_pem().trim()).unwrap();
    let trust = ("ssl.truststore.location", directory.path().to_str().unwrap());
    let (broker, user) = (ca.0.issue("kafka", &[], 2).unwrap(), clients_ca.0.issue_to_client("kafka", 2).unwrap());
    let connect = |server_side: &IssuedCertificate, client_side: &IssuedCertificate| {
        let server = server(&[&keystore_settings(server_side)[..], &[trust, ("ssl.client.auth", "required")]].concat());
        let client = client(&[&keystore_settings(client_side)[..], &[trust]].concat());
        handshake(&server.unwrap(), &client.unwrap(), "kafka").is_ok()
    };
    write("ca.crt", &ca);
    write("clients.crt.old", &clients_ca);
    assert!(connect(&broker, &broker) && !connect(&broker, &user));
    write("clients.pem", &clients_ca);
    assert!(connect(&broker, &broker) && connect(&broker, &user));
    assert!(!connect(&user, &broker));
}

#[test]
fn client_verifies_broker_host_name_and_issuer() {
    let ca = TestCa::new("ca");
    let broker = ca.server(&[]);
    let connect =
        |client: &ClientTls, host| handshake(&broker, client, host).map(|_| ()).map_err(|errors| errors.client);
    assert_eq!(connect(&ca.anonymous_client(&[]), "127.0.0.1"), Ok(()));
    let errors = connect(&ca.anonymous_client(&[]), "localhost").unwrap_err();
    assert!(errors.contains("is for kafka, 127.0.0.1, not for localhost"), "{errors}");
    assert_eq!(connect(&ca.anonymous_client(&[("ssl.endpoint.identification.algorithm", "")]), "localhost"), Ok(()));
    let errors = connect(&TestCa::new("other").anonymous_client(&[]), "kafka").unwrap_err();
    assert!(errors.contains("CN=kafka is signed by CN=ca"), "{errors}");
    let insecure_client = client(&[("enable.ssl.certificate.verification", "false")]).unwrap();
    assert_eq!((connect(&insecure_client, "localhost"), insecure_client.warnings().len()), (Ok(()), 1));
    // This client trusts a different CA with the same name, as if the CA had been recreated.
    let errors = connect(&TestCa::new("ca").anonymous_client(&[]), "kafka").unwrap_err();
    assert!(errors.contains("recreated"), "{errors}");
}

/// A clock that is offset by a number of days.
#[derive(Debug)]
struct OffsetClock(i64);

impl TimeProvider for OffsetClock {
    fn current_time(&self) -> Option<UnixTime> {
        let seconds = UnixTime::now().as_secs().checked_add_signed(self.0 * 86_400)?;
        Some(UnixTime::since_unix_epoch(Duration::from_secs(seconds)))
    }
}

#[test]
fn certificate_validity_period_is_enforced() {
    let ca = TestCa::new("ca");
    let (broker, alice) = (ca.server(&[("ssl.client.auth", "required")]), ca.client(&[]));
    for (days, expected) in [(1, ""), (5, "has expired: renew it"), (-5, "is not valid yet: synchronize the clocks")] {
        let (mut skewed_broker, mut skewed_alice) = ((*broker.config()).clone(), (*alice.config()).clone());
        skewed_broker.time_provider = Arc::new(OffsetClock(days));
        skewed_alice.time_provider = Arc::new(OffsetClock(days));
        let error = handshake_with(skewed_broker.into(), alice.config(), "kafka")
            .map_or_else(|errors| errors.broker, |_| String::new());
        assert!(error.contains(expected) && error.is_empty() == expected.is_empty(), "{error}");
        let error = handshake_with(broker.config(), skewed_alice.into(), "kafka")
            .map_or_else(|errors| errors.client, |_| String::new());
        assert!(error.contains(expected) && error.is_empty() == expected.is_empty(), "{error}");
    }
}

/// Users often create a self-signed certificate with plain `openssl req -x509` and add it to the trust store. Such a
/// certificate must be accepted.
#[test]
fn trusted_self_signed_certificate_is_accepted() {
    let self_signed = CertificateAuthority::create("kafka", 3).unwrap();
    let (certificate, key) = (self_signed.certificate_pem(), self_signed.key_pem().reveal());
    let keystore_settings = [("ssl.keystore.certificate.chain", certificate), ("ssl.keystore.key", key)];
    let truststore = ("ssl.truststore.certificates", certificate);
    let broker =
        server(&[keystore_settings[0], keystore_settings[1], truststore, ("ssl.client.auth", "required")]).unwrap();
    let outcome =
        handshake(&broker, &client(&[keystore_settings[0], keystore_settings[1], truststore]).unwrap(), "kafka")
            .unwrap();
    assert_eq!(outcome.client.as_deref(), Some("CN=kafka"));
}

/// Builds a broker that requires client certificates, with the file `store` as its trust store.
fn requiring_client_auth(ca: &TestCa, store: &str) -> ServerTls {
    let trusted = ("ssl.truststore.location", &*file(store));
    let settings = ca.settings("kafka", &["kafka"], &[("ssl.client.auth", "required"), trusted]);
    let settings: Vec<_> = borrowed(&settings).into_iter().filter(|(key, _)| !key.ends_with("certificates")).collect();
    server(&settings).unwrap()
}

#[test]
fn unusual_certificates_are_verified_like_java() {
    let ca = TestCa::new("ca");
    for (name, expected) in [
        ("authority", None),
        ("any", None),
        ("chain", None),
        ("old", None),
        (
            "server",
            Some("is not valid for client authentication: reissue it with extendedKeyUsage=serverAuth,clientAuth"),
        ),
        ("unheard-of", Some("cannot be used")),
    ] {
        let (store, truststore) = (file(&format!("odd-{name}.pem")), ("ssl.ca.pem", ca.0.certificate_pem()));
        let odd = client(&[("ssl.keystore.location", &store), truststore]).unwrap();
        match (handshake(&requiring_client_auth(&ca, "odd-ca.pem"), &odd, "kafka"), expected) {
            (Ok(outcome), None) => assert_eq!(outcome.client, Some(format!("CN={name}"))),
            (Err(errors), Some(expected)) => assert!(errors.broker.contains(expected), "{}", errors.broker),
            (other, _) => panic!("{name}: {other:?}"),
        }
        let untrusted_error = handshake(&requiring_client_auth(&ca, "old-ca.pem"), &odd, "kafka").unwrap_err().broker;
        assert!(expected.is_some() || untrusted_error.contains("is signed by CN=odd "), "{untrusted_error}");
    }
}

#[test]
fn x509_v1_certificates_are_verified_like_java() {
    let ca = TestCa::new("ca");
    for version in ["TLSv1.2", "TLSv1.3"] {
        let requiring_client_auth = |store: &str| requiring_client_auth(&ca, store);
        let v1_client = client(&[
            ("ssl.keystore.location", &file("old-client.pem")),
            ("ssl.ca.pem", ca.0.certificate_pem()),
            ("ssl.enabled.protocols", version),
        ]);
        let outcome = handshake(&requiring_client_auth("old-ca.pem"), v1_client.as_ref().unwrap(), "kafka").unwrap();
        assert_eq!(outcome.client.as_deref(), Some("CN=old client,O=acme"));
        let errors = handshake(&requiring_client_auth("ca.pem"), &v1_client.unwrap(), "kafka").unwrap_err().broker;
        assert!(errors.contains("CN=old client,O=acme (X.509 version 1) is signed by CN=old ca,O=acme"), "{errors}");
    }
}

#[test]
fn sni_selects_the_certificate() {
    let ca = TestCa::new("ca");
    let mut texts = [String::new(), String::new()];
    for host in ["one", "two", "three"] {
        let issued = ca.0.issue(host, &[host.to_owned()], 2).unwrap();
        // Prepend each chain, so that the chains are in the reverse order of the keys and the CA appears more than
        // once.
        texts[0].insert_str(0, &issued.certificate_pem);
        texts[1].push_str(issued.key_pem.reveal());
    }
    let broker = server(&[("ssl.keystore.certificate.chain", &texts[0]), ("ssl.keystore.key", &texts[1])]).unwrap();
    let connect_to = |host| {
        handshake(&broker, &ca.anonymous_client(&[("ssl.endpoint.identification.algorithm", "none")]), host).unwrap()
    };
    for (host, expected) in
        [("one", "CN=one"), ("two", "CN=two"), ("three", "CN=three"), ("other", "CN=one"), ("::1", "CN=one")]
    {
        assert_eq!(connect_to(host).broker.as_deref(), Some(expected));
    }
}

#[test]
fn chain_is_sent_in_order_regardless_of_file_order() {
    let path = file("chain.pem");
    let text = std::fs::read_to_string(&path).unwrap();
    let root = &text[text.rfind("-----BEGIN").unwrap()..];
    let broker = server(&[("ssl.keystore.location", &path)]).unwrap();
    assert_eq!(broker.warnings(), [""; 0]);
    assert_eq!(
        handshake(&broker, &client(&[("ssl.ca.pem", root)]).unwrap(), "kafka").unwrap().broker.as_deref(),
        Some("CN=leaf")
    );
}

/// As in Java, a key entry in a trust store trusts only its own certificate, not everything that its CA signed.
#[test]
fn truststore_key_entry_trusts_only_its_own_certificate() {
    let ca = TestCa::new("ca");
    let trusted = ca.0.issue("alice", &[], 2).unwrap();
    let store = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(store.path(), trusted.pkcs12(&Secret::new("changeit")).unwrap()).unwrap();
    let (path, password) = (store.path().to_str().unwrap(), ("ssl.truststore.password", "changeit"));
    let issued = ca.0.issue("kafka", &["kafka".to_owned()], 2).unwrap();
    let client_auth_settings = [("ssl.truststore.location", path), password, ("ssl.client.auth", "required")];
    let broker = server(&[&keystore_settings(&issued)[..], &client_auth_settings].concat()).unwrap();
    let truststore = [("ssl.ca.pem", ca.0.certificate_pem())];
    let alice = client(&[&keystore_settings(&trusted)[..], &truststore].concat()).unwrap();
    assert!(handshake(&broker, &alice, "kafka").is_ok());
    let errors = handshake(&broker, &ca.client(&[]), "kafka").unwrap_err().broker;
    assert!(errors.contains("is signed by CN=ca, which is not in ssl.truststore.location="), "{errors}");
}

/// If a trusted leaf certificate could act as a CA, its owner could issue certificates for any identity. Java rejects
/// such chains too.
#[test]
fn trusted_leaf_certificate_cannot_act_as_ca() {
    let ca = TestCa::new("ca");
    let alice = ca.0.issue("alice", &[], 2).unwrap();
    let forged =
        CertificateAuthority::load(&alice.certificate_pem, &alice.key_pem).unwrap().issue("admin", &[], 1).unwrap();
    let leaf_only = alice.certificate_pem.split_inclusive("-----END CERTIFICATE-----").next().unwrap();
    let issued = ca.0.issue("kafka", &["kafka".to_owned()], 2).unwrap();
    let client_auth_settings = [("ssl.truststore.certificates", leaf_only), ("ssl.client.auth", "required")];
    let broker = server(&[&keystore_settings(&issued)[..], &client_auth_settings].concat()).unwrap();
    let truststore = [("ssl.ca.pem", ca.0.certificate_pem())];
    let connect = |issued_certificate: &IssuedCertificate| {
        handshake(
            &broker,
            &client(&[&keystore_settings(issued_certificate)[..], &truststore].concat()).unwrap(),
            "kafka",
        )
    };
    assert_eq!(connect(&alice).unwrap().client.as_deref(), Some("CN=alice"));
    let errors = connect(&forged).unwrap_err().broker;
    assert!(errors.contains("CN=admin is signed by CN=alice, whose certificate in ssl.truststore"), "{errors}");
}

/// If nodes authenticate only by certificate, a client certificate from the same CA must not be accepted.
#[test]
fn client_certificate_is_rejected_on_controller_listener() {
    let ca = TestCa::new("ca");
    let settings = ca.settings("one", &["node-1"], &[]);
    let settings = TlsSettings::for_server(&|key| get(&borrowed(&settings), key)).unwrap();
    let nodes = ["node-1", "node-2"].map(str::to_owned).to_vec();
    let node = ServerTls::load(&settings.restrict_to_nodes(nodes).unwrap()).unwrap();
    let connect = |hosts: &[&str]| {
        let settings = ca.settings("bob", hosts, &[]);
        handshake(&node, &client(&borrowed(&settings)).unwrap(), "node-1")
    };
    assert!(connect(&["node-2"]).is_ok());
    for hosts in [&[][..], &["client.example"]] {
        let errors = connect(hosts).unwrap_err().broker;
        assert!(errors.contains("CN=bob does not match any node of the cluster (node-1, node-2"), "{errors}");
    }
}

#[test]
fn generated_keystores_load_and_handshake() {
    let ca = TestCa::new("ca");
    // A CA that was saved and reloaded can still sign.
    let reloaded_ca = CertificateAuthority::load(ca.0.certificate_pem(), ca.0.key_pem()).unwrap();
    let issued = reloaded_ca.issue("kafka", &["kafka".to_owned(), "::1".to_owned()], 2).unwrap();
    let store = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(store.path(), issued.pkcs12(&Secret::new("päss")).unwrap()).unwrap();
    let broker =
        server(&[("ssl.keystore.location", store.path().to_str().unwrap()), ("ssl.keystore.password", "päss")]);
    let broker = broker.unwrap();
    assert!(handshake(&broker, &ca.anonymous_client(&[]), "::1").is_ok());
    assert!(CertificateAuthority::load(ca.0.certificate_pem(), TestCa::new("ca").0.key_pem()).is_err());
    assert!(ca.0.issue("a", &["a b".to_owned()], 1).is_err());
    // A renewed certificate may replace the old one, but a certificate for fewer hosts may not.
    assert_eq!(ca.server(&[]).check_replacement(&ca.server(&[])), Ok(()));
    assert!(broker.check_replacement(&ca.server(&[])).unwrap_err().contains("ssl.allow.san.changes"));
}
