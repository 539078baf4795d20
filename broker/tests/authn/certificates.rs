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

use crate::fixture::{Fixture, Protocol, TIMEOUT, write_certificate};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_without_trusted_certificate_is_rejected_when_required() {
    let fixture = Fixture::start(&["listener.name.ssl.ssl.client.auth=required"]).await;
    let connection = fixture.connect(Protocol::Ssl, &[]).await.unwrap();
    connection.send(&MetadataRequest::default()).await.unwrap();
    let no_keystore = [("ssl.keystore.location", ""), ("ssl.keystore.type", "")];
    assert!(fixture.connect(Protocol::Ssl, &no_keystore).await.is_err());
    // A client certificate signed by another CA is rejected.
    let other = tempfile::tempdir().unwrap();
    write_certificate(other.path(), &CertificateAuthority::create("Others", 1).unwrap(), "broker");
    let keystore = other.path().join("own.pem").display().to_string();
    assert!(fixture.connect(Protocol::Ssl, &[("ssl.keystore.location", &keystore)]).await.is_err());
    fixture.stop().await;
}

/// The broker must advertise the host name that the client used, because its IP address may not be in the certificate.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metadata_advertises_the_host_name_the_client_used() {
    let fixture = Fixture::start(&[]).await;
    for protocol in [Protocol::Ssl, Protocol::SaslSsl] {
        let security = fixture.security(protocol, &[("sasl.mechanism", "SCRAM-SHA-512")]);
        let address = fixture.address(protocol);
        for host in ["localhost".to_owned(), address.ip().to_string()] {
            let connection = Connection::connect_as(&format!("{host}:{}", address.port()), "tests", &security).await;
            let metadata = connection.unwrap().send(&MetadataRequest::default()).await.unwrap();
            assert_eq!(
                (metadata.brokers[0].host.as_str(), metadata.brokers[0].port),
                (&*host, i32::from(address.port()))
            );
        }
    }
    fixture.stop().await;
}

/// Replaces the broker's certificate files one at a time while clients connect. Every handshake must present either the
/// old or the new certificate.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificate_reload_under_load_keeps_open_connections() {
    // Registering a handler keeps SIGHUP from terminating the test process.
    let _hangups = signal(SignalKind::hangup()).unwrap();
    let fixture = Arc::new(Fixture::start(&[]).await);
    let open_connection = fixture.connect(Protocol::Ssl, &[]).await.unwrap();
    let old = fixture.dir.path().join("old.pem");
    std::fs::copy(fixture.dir.path().join("ca.pem"), &old).unwrap();
    let old = old.display().to_string();

    let (is_done, served) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
    let load = tokio::spawn({
        let (fixture, is_done, served, old) =
            (Arc::clone(&fixture), Arc::clone(&is_done), Arc::clone(&served), old.clone());
        async move {
            while !is_done.load(Ordering::Relaxed) {
                // The old certificate is served until the new one is loaded, never a mix of both. Use no client
                // keystore, because that file is being rewritten.
                let settings =
                    [("ssl.truststore.location", &*old), ("ssl.keystore.location", ""), ("ssl.keystore.type", "")];
                match fixture.connect(Protocol::Ssl, &settings).await {
                    Ok(connection) => drop(connection.send(&MetadataRequest::default()).await.unwrap()),
                    Err(ClientError::Tls { .. }) => return,
                    Err(other) => panic!("{other}"),
                }
                served.fetch_add(1, Ordering::Relaxed);
            }
        }
    });
    let ca = CertificateAuthority::create("Newer", 1).unwrap();
    write_certificate(fixture.dir.path(), &ca, "broker");
    let started = Instant::now();
    while fixture.connect(Protocol::Ssl, &[]).await.is_err() {
        assert!(started.elapsed() < TIMEOUT, "the new certificate was not loaded");
        kill_process(getpid(), Signal::HUP).unwrap();
    }
    is_done.store(true, Ordering::Relaxed);
    load.await.unwrap();
    assert!(served.load(Ordering::Relaxed) > 0);
    open_connection.send(&MetadataRequest::default()).await.unwrap();
    Arc::into_inner(fixture).unwrap().stop().await;
}

/// Follows the usual procedure after a certificate renewal: replaces the keystore file in place, then sets the same
/// path again, as `kafka-configs` would.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn setting_keystore_location_again_reloads_immediately() {
    let fixture = Fixture::start(&[]).await;
    let open_connection = fixture.connect(Protocol::Ssl, &[]).await.unwrap();
    let started = Instant::now();
    write_certificate(fixture.dir.path(), &CertificateAuthority::create("Newer", 1).unwrap(), "broker");
    let keystore = fixture.dir.path().join("own.pem").display().to_string();
    let name = "listener.name.ssl.ssl.keystore.location".to_owned();
    let config = AlterableConfig { name, config_operation: 0, value: Some(keystore) };
    let resource = AlterConfigsResource { resource_type: 4, resource_name: "1".into(), configs: vec![config] };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    assert_eq!(open_connection.send(&request).await.unwrap().responses[0].error_code, ErrorCode::NONE);
    while fixture.connect(Protocol::Ssl, &[]).await.is_err() {
        // The periodic reload needs two checks ten seconds apart. A reload within ten seconds therefore proves that the
        // config change caused it.
        assert!(started.elapsed() < Duration::from_secs(10), "the new certificate was not loaded");
        sleep(Duration::from_millis(20)).await;
    }
    fixture.stop().await;
}
