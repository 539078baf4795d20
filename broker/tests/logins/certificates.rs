//! Tests of TLS client certificates and of certificate reloading.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use client::{ClientError, Connection};
use protocol::ErrorCode;
use protocol::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
use protocol::messages::{IncrementalAlterConfigsRequest, MetadataRequest};
use rustix::process::{Signal, getpid, kill_process};
use security::CertificateAuthority;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;

use crate::rig::{PATIENCE, Protocol, Rig, write_certificate};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_without_a_certificate_stays_outside_where_one_is_required() {
    let rig = Rig::start(&["listener.name.ssl.ssl.client.auth=required"]).await;
    let connection = rig.connect(Protocol::Ssl, &[]).await.unwrap();
    connection.send(&MetadataRequest::default()).await.unwrap();
    let none = [("ssl.keystore.location", ""), ("ssl.keystore.type", "")];
    assert!(rig.connect(Protocol::Ssl, &none).await.is_err());
    // A certificate signed by another CA.
    let other = tempfile::tempdir().unwrap();
    write_certificate(other.path(), &CertificateAuthority::create("Others", 1).unwrap(), "broker");
    let own = other.path().join("own.pem").display().to_string();
    assert!(rig.connect(Protocol::Ssl, &[("ssl.keystore.location", &own)]).await.is_err());
    rig.stop().await;
}

/// The broker must advertise the host name that the client used, because its IP address may not be in the certificate.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_are_sent_on_to_the_name_by_which_they_came() {
    let rig = Rig::start(&[]).await;
    for protocol in [Protocol::Ssl, Protocol::SaslSsl] {
        let security = rig.security(protocol, &[("sasl.mechanism", "SCRAM-SHA-512")]);
        let address = rig.address(protocol);
        for host in ["localhost".to_owned(), address.ip().to_string()] {
            let connection = Connection::connect_as(&format!("{host}:{}", address.port()), "tests", &security).await;
            let told = connection.unwrap().send(&MetadataRequest::default()).await.unwrap();
            assert_eq!((told.brokers[0].host.as_str(), told.brokers[0].port), (&*host, i32::from(address.port())));
        }
    }
    rig.stop().await;
}

/// The files are replaced one at a time while clients connect. Every handshake must present either the old or the new
/// certificate.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_certificates_are_taken_under_load_and_open_connections_stay() {
    // Registering a handler keeps SIGHUP from terminating the test process.
    let _hangups = signal(SignalKind::hangup()).unwrap();
    let rig = Arc::new(Rig::start(&[]).await);
    let before = rig.connect(Protocol::Ssl, &[]).await.unwrap();
    let old = rig.dir.path().join("old.pem");
    std::fs::copy(rig.dir.path().join("ca.pem"), &old).unwrap();
    let old = old.display().to_string();

    let (is_over, served) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
    let load = tokio::spawn({
        let (rig, is_over, served, old) = (Arc::clone(&rig), Arc::clone(&is_over), Arc::clone(&served), old.clone());
        async move {
            while !is_over.load(Ordering::Relaxed) {
                // The old certificate is served until the new one is loaded, never a mix of both. Use no client
                // keystore, because that file is being rewritten.
                let settings =
                    [("ssl.truststore.location", &*old), ("ssl.keystore.location", ""), ("ssl.keystore.type", "")];
                match rig.connect(Protocol::Ssl, &settings).await {
                    Ok(connection) => drop(connection.send(&MetadataRequest::default()).await.unwrap()),
                    Err(ClientError::Tls { .. }) => return,
                    Err(other) => panic!("{other}"),
                }
                served.fetch_add(1, Ordering::Relaxed);
            }
        }
    });
    let authority = CertificateAuthority::create("Newer", 1).unwrap();
    write_certificate(rig.dir.path(), &authority, "broker");
    let begun = Instant::now();
    while rig.connect(Protocol::Ssl, &[]).await.is_err() {
        assert!(begun.elapsed() < PATIENCE, "the new certificate is not taken");
        kill_process(getpid(), Signal::HUP).unwrap();
    }
    is_over.store(true, Ordering::Relaxed);
    load.await.unwrap();
    assert!(served.load(Ordering::Relaxed) > 0);
    before.send(&MetadataRequest::default()).await.unwrap();
    Arc::into_inner(rig).unwrap().stop().await;
}

/// The usual procedure after a renewal: the file is replaced in place and `kafka-configs` sets the same path again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_that_is_named_again_is_read_at_once() {
    let rig = Rig::start(&[]).await;
    let before = rig.connect(Protocol::Ssl, &[]).await.unwrap();
    let begun = Instant::now();
    write_certificate(rig.dir.path(), &CertificateAuthority::create("Newer", 1).unwrap(), "broker");
    let own = rig.dir.path().join("own.pem").display().to_string();
    let name = "listener.name.ssl.ssl.keystore.location".to_owned();
    let config = AlterableConfig { name, config_operation: 0, value: Some(own) };
    let resource = AlterConfigsResource { resource_type: 4, resource_name: "1".into(), configs: vec![config] };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    assert_eq!(before.send(&request).await.unwrap().responses[0].error_code, ErrorCode::NONE);
    while rig.connect(Protocol::Ssl, &[]).await.is_err() {
        // The periodic reload would need two checks, ten seconds apart.
        assert!(begun.elapsed() < Duration::from_secs(10), "the new certificate is not taken");
        sleep(Duration::from_millis(20)).await;
    }
    rig.stop().await;
}
