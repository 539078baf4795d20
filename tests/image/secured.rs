//! SASL and TLS configurations that are commonly used with Kafka images.

use crate::podman::{Container, ContainerSpec, READY, image};

/// Client properties for `SASL_SSL`.
fn client_properties(user: &str, password: &str, mechanism: &str, ca_path: &str) -> String {
    format!(
        "security.protocol=SASL_SSL\nsasl.mechanism={mechanism}\nsasl.username={user}\nsasl.password={password}\n\
         ssl.ca.location={ca_path}\n"
    )
}

#[test]
fn ottla_users_variable_enables_sasl_ssl() {
    let Some(image) = image() else { return };
    let environment = [("OTTLA_USERS", "alice:her-secret")];
    let container = Container::run(image, &ContainerSpec { environment: &environment, ..ContainerSpec::default() });
    container.wait_for(READY);
    let ca_path = "/var/lib/kafka/data/certificates/ca.pem";
    container.copy_in("/tmp/right", &client_properties("alice", "her-secret", "SCRAM-SHA-512", ca_path));
    container.copy_in("/tmp/wrong", &client_properties("alice", "another", "SCRAM-SHA-512", ca_path));
    assert!(
        container.sh("OTTLA_CLIENT_CONFIG=/tmp/right ottla topic create made && ottla healthcheck").contains("made")
    );
    for unauthenticated in ["OTTLA_CLIENT_CONFIG=/tmp/wrong ottla topic list", "ottla topic list"] {
        assert_ne!(container.exec(&["sh", "-c", unauthenticated]).0, Some(0), "{unauthenticated}");
    }
    let (out, err) = container.logs();
    assert!(!out.contains("her-secret") && !err.contains("her-secret"), "{err}");
}

/// Reproduces the setup of the Testcontainers module for Node.js with `withSaslSslListener`, in which the container's
/// start script creates the SASL user.
#[test]
fn testcontainers_node_sasl_ssl_listener_works() {
    let Some(image) = image() else { return };
    let environment = [
        (
            "KAFKA_LISTENERS",
            "SECURE://0.0.0.0:9096,PLAINTEXT://0.0.0.0:9093,BROKER://0.0.0.0:9092,CONTROLLER://0.0.0.0:9094",
        ),
        (
            "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP",
            "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SECURE:SASL_SSL,CONTROLLER:PLAINTEXT",
        ),
        ("KAFKA_INTER_BROKER_LISTENER_NAME", "BROKER"),
        ("KAFKA_PROCESS_ROLES", "broker,controller"),
        ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
        ("KAFKA_CONTROLLER_QUORUM_VOTERS", "1@localhost:9094"),
        ("KAFKA_NODE_ID", "1"),
        ("KAFKA_BROKER_ID", "1"),
        ("CLUSTER_ID", "4L6g3nShT-eMCtK--X86sw"),
        ("KAFKA_SSL_PROTOCOL", "TLSv1.2"),
        ("KAFKA_SSL_KEYSTORE_LOCATION", "/tmp/certs/server.p12"),
        ("KAFKA_SSL_KEYSTORE_PASSWORD", "serverKeystorePassword"),
        ("KAFKA_SSL_KEYSTORE_TYPE", "PKCS12"),
        ("KAFKA_SASL_ENABLED_MECHANISMS", "SCRAM-SHA-512"),
        (
            "KAFKA_LISTENER_NAME_SECURE_SCRAM-SHA-512_SASL_JAAS_CONFIG",
            "org.apache.kafka.common.security.scram.ScramLoginModule required;",
        ),
    ];
    let command = [
        "-c",
        "echo 'Waiting for script...'; while [ ! -f /testcontainers_start.sh ]; do sleep 0.1; done; /testcontainers_start.sh",
    ];
    let options = &["--entrypoint", "sh"];
    let container = Container::run(image, &ContainerSpec { options, environment: &environment, command: &command });
    container.sh("ottla cert server localhost --dir /tmp/certs --password serverKeystorePassword");
    container.copy_in(
        "/testcontainers_start.sh",
        "#!/bin/bash\nexport KAFKA_ADVERTISED_LISTENERS=BROKER://box:9092,PLAINTEXT://localhost:32768,SECURE://localhost:9096\n\
         echo 'kafka-storage format --ignore-formatted -t \"4L6g3nShT-eMCtK--X86sw\" -c /etc/kafka/kafka.properties \
         --add-scram \"SCRAM-SHA-512=[name=app-user,password=userPassword]\"' >> /etc/confluent/docker/configure\n\
         /etc/confluent/docker/run \n",
    );
    container.wait_for(READY);
    container
        .copy_in("/tmp/client", &client_properties("app-user", "userPassword", "SCRAM-SHA-512", "/tmp/certs/ca.crt"));
    let created = container.sh("OTTLA_CLIENT_CONFIG=/tmp/client ottla topic create made -b localhost:9096");
    assert!(created.contains("made"), "{created}");
}
