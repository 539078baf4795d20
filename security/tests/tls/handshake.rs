//! In-memory TLS handshakes: which peers are accepted, and the log messages for those that are rejected.

use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::time_provider::TimeProvider;
use rustls::{
    ClientConfig, ClientConnection, ConnectionCommon, Error, ProtocolVersion, ServerConfig, ServerConnection, SideData,
};
use security::{Authority, CertificateFacts, ClientTls, Issued, Secret, ServerTls, TlsSettings, explain_tls};

use super::{Settings, client, file, get, server};

/// The peer identities and the version of a successful handshake.
#[derive(Debug, PartialEq)]
struct Met {
    client: Option<String>,
    broker: Option<String>,
    version: Option<ProtocolVersion>,
}

/// The broker's and the client's error messages for a failed handshake.
#[derive(Debug, Default)]
struct Refused {
    broker: String,
    client: String,
}

fn meet(server: &ServerTls, client: &ClientTls, host: &str) -> Result<Met, Refused> {
    meet_with(server.config(), client.config(), host)
}

fn meet_with(server: Arc<ServerConfig>, client: Arc<ClientConfig>, host: &str) -> Result<Met, Refused> {
    let mut server = ServerConnection::new(server).unwrap();
    let mut client = ClientConnection::new(client, ServerName::try_from(host.to_owned()).unwrap()).unwrap();
    let mut refused = Refused::default();
    // In TLS 1.3, the server's verdict on the client certificate arrives after the client considers the handshake
    // complete.
    for _ in 0..6 {
        pass(&mut client, &mut server).unwrap_or_else(|error| refused.broker = explain_tls(&error));
        pass(&mut server, &mut client).unwrap_or_else(|error| refused.client = explain_tls(&error));
    }
    if !refused.broker.is_empty() || !refused.client.is_empty() {
        return Err(refused);
    }
    assert!(!server.is_handshaking() && !client.is_handshaking());
    let subject = |shown: Option<&[CertificateDer<'_>]>| Some(CertificateFacts::read(shown?.first()?).unwrap().subject);
    Ok(Met {
        client: subject(server.peer_certificates()),
        broker: subject(client.peer_certificates()),
        version: server.protocol_version(),
    })
}

pub(super) fn pass<A, B>(from: &mut ConnectionCommon<A>, to: &mut ConnectionCommon<B>) -> Result<(), Error>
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
struct Town(Authority);

impl Town {
    fn new(name: &str) -> Town {
        Town(Authority::create(name, 3).unwrap())
    }

    fn settings(&self, name: &str, hosts: &[&str], more: Settings<'_>) -> Vec<(String, String)> {
        let hosts: Vec<String> = hosts.iter().map(|host| (*host).into()).collect();
        let issued = self.0.issue(name, &hosts, 2).unwrap();
        let own = [
            ("ssl.keystore.certificate.chain", issued.certificate_pem.as_str()),
            ("ssl.keystore.key", issued.key_pem.reveal()),
            ("ssl.truststore.certificates", self.0.certificate_pem()),
        ];
        more.iter().chain(&own).map(|(key, value)| ((*key).into(), (*value).into())).collect()
    }

    fn server(&self, more: Settings<'_>) -> ServerTls {
        server(&borrowed(&self.settings("kafka", &["kafka", "127.0.0.1"], more))).unwrap()
    }

    fn client(&self, more: Settings<'_>) -> ClientTls {
        client(&borrowed(&self.settings("alice", &[], more))).unwrap()
    }

    /// A client that trusts the CA and has no certificate.
    fn stranger(&self, more: Settings<'_>) -> ClientTls {
        client(&[more, &[("ssl.ca.pem", self.0.certificate_pem())]].concat()).unwrap()
    }
}

fn own(issued: &Issued) -> [(&str, &str); 2] {
    [("ssl.keystore.certificate.chain", &issued.certificate_pem), ("ssl.keystore.key", issued.key_pem.reveal())]
}

fn borrowed(settings: &[(String, String)]) -> Vec<(&str, &str)> {
    settings.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect()
}

#[test]
fn clients_show_certificates_where_they_are_asked() {
    let (town, other) = (Town::new("ca"), Town::new("other"));
    let alice = Some("CN=alice".to_owned());
    for (version, name) in [(ProtocolVersion::TLSv1_2, "TLSv1.2"), (ProtocolVersion::TLSv1_3, "TLSv1.3")] {
        let auth = |auth| town.server(&[("ssl.client.auth", auth), ("ssl.enabled.protocols", name)]);
        let met = |client| Ok(Met { client, broker: Some("CN=kafka".into()), version: Some(version) });
        let reached =
            |auth: &ServerTls, client: &ClientTls| meet(auth, client, "kafka").map_err(|refused| refused.broker);
        assert_eq!(reached(&auth("none"), &town.client(&[])), met(None));
        assert_eq!(reached(&auth("requested"), &town.client(&[])), met(alice.clone()));
        assert_eq!(reached(&auth("requested"), &town.stranger(&[])), met(None));
        assert_eq!(reached(&auth("required"), &town.client(&[])), met(alice.clone()));
        assert!(reached(&auth("required"), &town.stranger(&[])).unwrap_err().contains("presented no certificate"));
        // A client with a certificate from another CA, which trusts this CA.
        let bob = other.settings("bob", &[], &[("ssl.truststore.certificates", town.0.certificate_pem())]);
        for asked in ["requested", "required"] {
            let refused = reached(&auth(asked), &client(&borrowed(&bob)).unwrap()).unwrap_err();
            assert!(
                refused.contains("certificate CN=bob is signed by CN=other, which is not in ssl.trust"),
                "{refused}"
            );
        }
    }
}

#[test]
fn clients_know_whom_they_reach() {
    let town = Town::new("ca");
    let broker = town.server(&[]);
    let reach = |client: &ClientTls, host| meet(&broker, client, host).map(|_| ()).map_err(|refused| refused.client);
    assert_eq!(reach(&town.stranger(&[]), "127.0.0.1"), Ok(()));
    let refused = reach(&town.stranger(&[]), "localhost").unwrap_err();
    assert!(refused.contains("is for kafka, 127.0.0.1, not for localhost"), "{refused}");
    assert_eq!(reach(&town.stranger(&[("ssl.endpoint.identification.algorithm", "")]), "localhost"), Ok(()));
    let refused = reach(&Town::new("other").stranger(&[]), "kafka").unwrap_err();
    assert!(refused.contains("CN=kafka is signed by CN=ca"), "{refused}");
    let trusting = client(&[("enable.ssl.certificate.verification", "false")]).unwrap();
    assert_eq!((reach(&trusting, "localhost"), trusting.warnings().len()), (Ok(()), 1));
    // A CA that was recreated under the same name.
    let refused = reach(&Town::new("ca").stranger(&[]), "kafka").unwrap_err();
    assert!(refused.contains("recreated"), "{refused}");
}

/// A clock that is offset by a number of days.
#[derive(Debug)]
struct Off(i64);

impl TimeProvider for Off {
    fn current_time(&self) -> Option<UnixTime> {
        let seconds = UnixTime::now().as_secs().checked_add_signed(self.0 * 86_400)?;
        Some(UnixTime::since_unix_epoch(Duration::from_secs(seconds)))
    }
}

#[test]
fn certificates_hold_for_their_time() {
    let town = Town::new("ca");
    let (broker, alice) = (town.server(&[("ssl.client.auth", "required")]), town.client(&[]));
    for (days, expected) in [(1, ""), (5, "has expired: renew it"), (-5, "is not valid yet: synchronize the clocks")] {
        let (mut off_broker, mut off_alice) = ((*broker.config()).clone(), (*alice.config()).clone());
        off_broker.time_provider = Arc::new(Off(days));
        off_alice.time_provider = Arc::new(Off(days));
        let told = meet_with(off_broker.into(), alice.config(), "kafka")
            .map_or_else(|refused| refused.broker, |_| String::new());
        assert!(told.contains(expected) && told.is_empty() == expected.is_empty(), "{told}");
        let told = meet_with(broker.config(), off_alice.into(), "kafka")
            .map_or_else(|refused| refused.client, |_| String::new());
        assert!(told.contains(expected) && told.is_empty() == expected.is_empty(), "{told}");
    }
}

/// Plain `openssl req -x509` creates a self-signed certificate, which users add to the trust store.
#[test]
fn a_certificate_that_is_trusted_itself_needs_no_issuer() {
    let itself = Authority::create("kafka", 3).unwrap();
    let (certificate, key) = (itself.certificate_pem(), itself.key_pem().reveal());
    let own = [("ssl.keystore.certificate.chain", certificate), ("ssl.keystore.key", key)];
    let trusting = ("ssl.truststore.certificates", certificate);
    let broker = server(&[own[0], own[1], trusting, ("ssl.client.auth", "required")]).unwrap();
    let met = meet(&broker, &client(&[own[0], own[1], trusting]).unwrap(), "kafka").unwrap();
    assert_eq!(met.client.as_deref(), Some("CN=kafka"));
}

/// A broker that requires client certificates from the CA in this file.
fn asking(town: &Town, store: &str) -> ServerTls {
    let trusted = ("ssl.truststore.location", &*file(store));
    let settings = town.settings("kafka", &["kafka"], &[("ssl.client.auth", "required"), trusted]);
    let settings: Vec<_> = borrowed(&settings).into_iter().filter(|(key, _)| !key.ends_with("certificates")).collect();
    server(&settings).unwrap()
}

#[test]
fn odd_certificates_are_taken_as_java_takes_them() {
    let town = Town::new("ca");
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
        let (store, authority) = (file(&format!("odd-{name}.pem")), ("ssl.ca.pem", town.0.certificate_pem()));
        let odd = client(&[("ssl.keystore.location", &store), authority]).unwrap();
        match (meet(&asking(&town, "odd-ca.pem"), &odd, "kafka"), expected) {
            (Ok(met), None) => assert_eq!(met.client, Some(format!("CN={name}"))),
            (Err(refused), Some(expected)) => assert!(refused.broker.contains(expected), "{}", refused.broker),
            (other, _) => panic!("{name}: {other:?}"),
        }
        let stranger = meet(&asking(&town, "old-ca.pem"), &odd, "kafka").unwrap_err().broker;
        assert!(expected.is_some() || stranger.contains("is signed by CN=odd "), "{stranger}");
    }
}

#[test]
fn certificates_of_version_1_are_taken_as_java_takes_them() {
    let town = Town::new("ca");
    for version in ["TLSv1.2", "TLSv1.3"] {
        let asking = |store: &str| asking(&town, store);
        let old = client(&[
            ("ssl.keystore.location", &file("old-client.pem")),
            ("ssl.ca.pem", town.0.certificate_pem()),
            ("ssl.enabled.protocols", version),
        ]);
        let met = meet(&asking("old-ca.pem"), old.as_ref().unwrap(), "kafka").unwrap();
        assert_eq!(met.client.as_deref(), Some("CN=old client,O=acme"));
        let refused = meet(&asking("ca.pem"), &old.unwrap(), "kafka").unwrap_err().broker;
        assert!(refused.contains("CN=old client,O=acme (X.509 version 1) is signed by CN=old ca,O=acme"), "{refused}");
    }
}

#[test]
fn the_host_that_a_client_names_chooses_the_key() {
    let town = Town::new("ca");
    let mut texts = [String::new(), String::new()];
    for host in ["one", "two", "three"] {
        let issued = town.0.issue(host, &[host.to_owned()], 2).unwrap();
        // The chains are out of order, and the CA appears more than once.
        texts[0].insert_str(0, &issued.certificate_pem);
        texts[1].push_str(issued.key_pem.reveal());
    }
    let broker = server(&[("ssl.keystore.certificate.chain", &texts[0]), ("ssl.keystore.key", &texts[1])]).unwrap();
    let reached =
        |host| meet(&broker, &town.stranger(&[("ssl.endpoint.identification.algorithm", "none")]), host).unwrap();
    for (host, expected) in
        [("one", "CN=one"), ("two", "CN=two"), ("three", "CN=three"), ("other", "CN=one"), ("::1", "CN=one")]
    {
        assert_eq!(reached(host).broker.as_deref(), Some(expected));
    }
}

#[test]
fn chains_are_shown_in_order_whatever_the_file_has() {
    let place = file("chain.pem");
    let text = std::fs::read_to_string(&place).unwrap();
    let root = &text[text.rfind("-----BEGIN").unwrap()..];
    let broker = server(&[("ssl.keystore.location", &place)]).unwrap();
    assert_eq!(broker.warnings(), [""; 0]);
    assert_eq!(
        meet(&broker, &client(&[("ssl.ca.pem", root)]).unwrap(), "kafka").unwrap().broker.as_deref(),
        Some("CN=leaf")
    );
}

/// As in Java, a key entry in a trust store trusts only its own certificate, not everything that its CA signed.
#[test]
fn only_what_a_trust_store_names_is_trusted() {
    let town = Town::new("ca");
    let trusted = town.0.issue("alice", &[], 2).unwrap();
    let store = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(store.path(), trusted.pkcs12(&Secret::new("changeit")).unwrap()).unwrap();
    let (place, password) = (store.path().to_str().unwrap(), ("ssl.truststore.password", "changeit"));
    let issued = town.0.issue("kafka", &["kafka".to_owned()], 2).unwrap();
    let asking = [("ssl.truststore.location", place), password, ("ssl.client.auth", "required")];
    let broker = server(&[&own(&issued)[..], &asking].concat()).unwrap();
    let authority = [("ssl.ca.pem", town.0.certificate_pem())];
    let alice = client(&[&own(&trusted)[..], &authority].concat()).unwrap();
    assert!(meet(&broker, &alice, "kafka").is_ok());
    let refused = meet(&broker, &town.client(&[]), "kafka").unwrap_err().broker;
    assert!(refused.contains("is signed by CN=ca, which is not in ssl.truststore.location="), "{refused}");
}

/// Otherwise the owner of a trusted leaf certificate could issue certificates for any identity. Java rejects these
/// too.
#[test]
fn who_is_trusted_himself_vouches_for_nobody() {
    let town = Town::new("ca");
    let alice = town.0.issue("alice", &[], 2).unwrap();
    let forged = Authority::load(&alice.certificate_pem, &alice.key_pem).unwrap().issue("admin", &[], 1).unwrap();
    let own_alone = alice.certificate_pem.split_inclusive("-----END CERTIFICATE-----").next().unwrap();
    let issued = town.0.issue("kafka", &["kafka".to_owned()], 2).unwrap();
    let asking = [("ssl.truststore.certificates", own_alone), ("ssl.client.auth", "required")];
    let broker = server(&[&own(&issued)[..], &asking].concat()).unwrap();
    let authority = [("ssl.ca.pem", town.0.certificate_pem())];
    let come = |who: &Issued| meet(&broker, &client(&[&own(who)[..], &authority].concat()).unwrap(), "kafka");
    assert_eq!(come(&alice).unwrap().client.as_deref(), Some("CN=alice"));
    let refused = come(&forged).unwrap_err().broker;
    assert!(refused.contains("CN=admin is signed by CN=alice, whose certificate in ssl.truststore"), "{refused}");
}

/// If nodes authenticate only by certificate, a client certificate from the same CA must not be accepted.
#[test]
fn a_client_is_no_node() {
    let town = Town::new("ca");
    let settings = town.settings("one", &["node-1"], &[]);
    let settings = TlsSettings::of_server(&|key| get(&borrowed(&settings), key)).unwrap();
    let nodes = ["node-1", "node-2"].map(str::to_owned).to_vec();
    let node = ServerTls::load(&settings.of_nodes(nodes).unwrap()).unwrap();
    let come = |hosts: &[&str]| {
        let settings = town.settings("bob", hosts, &[]);
        meet(&node, &client(&borrowed(&settings)).unwrap(), "node-1")
    };
    assert!(come(&["node-2"]).is_ok());
    for hosts in [&[][..], &["client.example"]] {
        let refused = come(hosts).unwrap_err().broker;
        assert!(refused.contains("CN=bob does not match any node of the cluster (node-1, node-2"), "{refused}");
    }
}

#[test]
fn stores_that_are_made_are_stores_that_work() {
    let town = Town::new("ca");
    // A CA that was saved and reloaded can still sign.
    let again = Authority::load(town.0.certificate_pem(), town.0.key_pem()).unwrap();
    let issued = again.issue("kafka", &["kafka".to_owned(), "::1".to_owned()], 2).unwrap();
    let store = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(store.path(), issued.pkcs12(&Secret::new("päss")).unwrap()).unwrap();
    let broker =
        server(&[("ssl.keystore.location", store.path().to_str().unwrap()), ("ssl.keystore.password", "päss")]);
    let broker = broker.unwrap();
    assert!(meet(&broker, &town.stranger(&[]), "::1").is_ok());
    assert!(Authority::load(town.0.certificate_pem(), Town::new("ca").0.key_pem()).is_err());
    assert!(town.0.issue("a", &["a b".to_owned()], 1).is_err());
    // A renewed certificate may replace the old one, but a certificate for fewer hosts may not.
    assert_eq!(town.server(&[]).may_replace(&town.server(&[])), Ok(()));
    assert!(broker.may_replace(&town.server(&[])).unwrap_err().contains("ssl.allow.san.changes"));
}
