//! Tests of realistic security configurations (files, container image variables and `ottla.users`): the resulting
//! settings, and the errors for incomplete setups.

use std::fs;
use std::path::Path;

use security::{Mechanism, Secret};

use crate::resolved::broker_config::BrokerConfig;
use crate::sources::layers::Layers;
use crate::{ConfigInput, ConfigSource, ListenerSecurity};

const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required";

struct LoadedConfig {
    config: BrokerConfig,
    warnings: Vec<String>,
}

impl LoadedConfig {
    #[track_caller]
    fn security(&self, name: &str) -> &ListenerSecurity {
        let listener = self.config.listeners.iter().find(|listener| listener.name == name);
        &listener.unwrap_or_else(|| panic!("{name} is not in {:?}", self.listeners())).security
    }

    fn listeners(&self) -> Vec<String> {
        self.config.listeners.iter().map(ToString::to_string).collect()
    }

    fn mechanisms(&self, name: &str) -> Vec<&'static str> {
        self.security(name).sasl.iter().flat_map(|sasl| &sasl.mechanisms).map(|mechanism| mechanism.name()).collect()
    }

    fn has_warning(&self, expected: &str) -> bool {
        self.warnings.iter().any(|warning| warning.contains(expected))
    }
}

fn load(file: &str, environment: &[(&str, &str)]) -> Result<LoadedConfig, String> {
    let on_disk = tempfile::NamedTempFile::new().unwrap();
    fs::write(on_disk.path(), file).unwrap();
    let environment = environment.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
    let input = ConfigInput { environment, file: Some(on_disk.path().into()), ..ConfigInput::default() };
    let (source, warnings) = ConfigSource::load(&input).map_err(|error| error.to_string())?;
    assert!(!format!("{source:?}{input:?}").contains("-secret"), "Debug output leaks secrets");
    let config = BrokerConfig::build(Layers::static_config(&source)).map_err(|problems| problems.join("\n"))?;
    Ok(LoadedConfig { config, warnings })
}

/// A broker with one listener per kind of client, configured as in Kafka's documentation.
#[test]
fn listener_settings_override_broker_wide_settings() {
    let file = format!(
        "listeners=PLAINTEXT://:9092,SASL_SSL://:9093,PARTNER://:9094,CERTS://:9095\n\
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,PARTNER:SASL_PLAINTEXT,CERTS:SSL\n\
         ssl.keystore.location=/all.p12\nssl.keystore.password=all-secret\nsasl.enabled.mechanisms=SCRAM-SHA-512\n\
         listener.name.sasl_ssl.ssl.keystore.location=/own.p12\nlistener.name.sasl_ssl.ssl.keystore.password=own-secret\n\
         listener.name.certs.ssl.client.auth=required\nlistener.name.certs.ssl.truststore.location=/ca.pem\n\
         ssl.principal.mapping.rules=RULE:^CN=(.*?),.*$/$1/L,DEFAULT\n\
         listener.name.partner.sasl.enabled.mechanisms=PLAIN, SCRAM-SHA-256\n\
         listener.name.partner.plain.sasl.jaas.config={PLAIN} user_bob=\"bob-secret\";\n\
         connections.max.reauth.ms=1000\nlistener.name.partner.plain.connections.max.reauth.ms=0\n"
    );
    let loaded = load(&file, &[]).unwrap();
    assert_eq!(*loaded.security("PLAINTEXT"), ListenerSecurity::default());
    let (sasl_ssl, certificates) = (loaded.security("SASL_SSL"), loaded.security("CERTS"));
    assert!(sasl_ssl.tls.is_some() && certificates.tls.is_some() && sasl_ssl.tls != certificates.tls);
    assert!(certificates.sasl.is_none());
    assert_eq!(certificates.principal_rules.apply("CN=Ann,OU=x"), Some("ann".into()));
    assert_eq!(loaded.mechanisms("SASL_SSL"), ["SCRAM-SHA-512"]);
    assert_eq!(loaded.mechanisms("PARTNER"), ["PLAIN", "SCRAM-SHA-256"]);
    let sasl = loaded.security("PARTNER").sasl.as_ref().unwrap();
    assert_eq!(sasl.plain_users["bob"], Secret::new("bob-secret"));
    let sessions = [Mechanism::Plain, Mechanism::ScramSha256].map(|mechanism| sasl.session_max_ms(mechanism));
    assert_eq!(sessions, [None, Some(1000)]);
    assert!(loaded.has_warning("listener PARTNER uses SASL_PLAINTEXT"), "{:?}", loaded.warnings);
}

#[test]
fn incomplete_security_setup_is_rejected_naming_the_missing_key() {
    let sasl = "listeners=SASL_PLAINTEXT://:9092\n";
    for (file, expected) in [
        ("listeners=SSL://:9092".to_owned(), "ssl.keystore.location"),
        (sasl.to_owned(), "set sasl.enabled.mechanisms=SCRAM-SHA-512,PLAIN"),
        (format!("{sasl}sasl.enabled.mechanisms=GSSAPI"), "GSSAPI (Kerberos) is not supported"),
        (
            format!("{sasl}sasl.enabled.mechanisms=PLAIN\nsasl.jaas.config={PLAIN} user_a=\"a-secret\";"),
            "set listener.name.sasl_plaintext.plain.sasl.jaas.config=",
        ),
        (
            format!("{sasl}sasl.enabled.mechanisms=SCRAM-SHA-256\nsasl.jaas.config={SCRAM} username=\"a\";"),
            "set listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config",
        ),
        (
            format!(
                "{sasl}sasl.enabled.mechanisms=PLAIN\n\
                 listener.name.sasl_plaintext.plain.sasl.jaas.config={PLAIN}; user_a=\"a-secret\";"
            ),
            "listener.name.sasl_plaintext.plain.sasl.jaas.config: ",
        ),
        ("ssl.keystore.location=/k".to_owned(), "provides no protection: no listener uses SSL"),
        ("sasl.enabled.mechanisms=PLAIN".to_owned(), "provides no protection: no listener uses SASL_SSL"),
        ("ssl.client.auths=required".to_owned(), "did you mean ssl.client.auth?"),
        ("authorizer.class.name=com.example.Mine".to_owned(), "StandardAuthorizer"),
        (
            "authorizer.class.name=kafka.security.authorizer.AclAuthorizer\nsuper.users=User:a,User:b".to_owned(),
            "separate users with semicolons",
        ),
        ("allow.everyone.if.no.acl.found=false".to_owned(), "set authorizer.class.name="),
        ("ottla.users=a:a-secret\nlisteners=PLAINTEXT://:9092".to_owned(), "no listener uses SASL"),
        ("delegation.token.master.key=a-secret".to_owned(), "use delegation.token.secret.key"),
        (format!("{sasl}sasl.enabled.mechanisms=PLAIN # with passwords"), "has a # after a space"),
        (
            format!(
                "{sasl}sasl.enabled.mechanisms=PLAIN\n\
                 listener.name.sasl_plaintext.plain.sasl.jaas.config={PLAIN} user_a=\"${{file:/run/secrets/kafka:a}}\";"
            ),
            "references a config provider that is not configured",
        ),
        ("config.providers=file".to_owned(), "replace its ${...} references with values"),
        (
            "listeners=SASL_SSL://:9092\nlistener.security.protocol.map=CONTROLLER:PLAINTEXT".to_owned(),
            "add SASL_SSL:SASL_SSL to listener.security.protocol.map, or use a name from that map: CONTROLLER",
        ),
        (
            format!(
                "{sasl}sasl.enabled.mechanisms=OAUTHBEARER\n\
                 listener.name.sasl_plaintext.oauthbearer.sasl.server.callback.handler.class=org.apache.kafka.common.security.\
                 oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler"
            ),
            "ottla.oauthbearer.unsecured=true",
        ),
        ("sasl.mechanism=PLAIN".to_owned(), "line 1) is not applied: the broker has no such security setting"),
    ] {
        let error = load(&file, &[]).map(|loaded| loaded.listeners()).unwrap_err();
        assert!(error.contains(expected) && !error.contains("a-secret"), "{file}\n{error}");
    }
    // If the settings come from the environment, the error names the variable.
    let variables = [("KAFKA_LISTENERS", "SASL_PLAINTEXT://:9092"), ("KAFKA_SASL_ENABLED_MECHANISMS", "PLAIN")];
    let error = load("", &variables).map(|loaded| loaded.listeners()).unwrap_err();
    assert!(error.contains("set KAFKA_LISTENER_NAME_SASL__PLAINTEXT_PLAIN_SASL_JAAS_CONFIG="), "{error}");
}

/// Kafka starts despite these redundant settings, so Ottla must only warn about them.
#[test]
fn redundant_security_settings_only_warn() {
    let directory = tempfile::tempdir().unwrap();
    let jaas_file = directory.path().join("jaas.conf");
    fs::write(&jaas_file, format!("KafkaServer {{ {PLAIN} user_ann=\"ann-secret\"; }};")).unwrap();
    let options = format!("-Djava.security.auth.login.config={}", jaas_file.display());
    let file = format!(
        "listeners=OUTER://:9092,CONTROLLER://:9093\nlistener.security.protocol.map=OUTER:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT\n\
         sasl.enabled.mechanisms=PLAIN\nsasl.mechanism=PLAIN\nsasl.jaas.config={PLAIN} username=\"ann\" password=\"ann-secret\";\n\
         listener.name.sasl_plaintext.sasl.enabled.mechanisms=SCRAM-SHA-512\n\
         listener.name.controller.ssl.keystore.filename=kafka.jks\n"
    );
    let loaded = load(&file, &[("KAFKA_OPTS", &options)]).unwrap();
    assert_eq!(loaded.listeners(), ["OUTER://:9092"], "only the client listener is opened");
    assert_eq!(loaded.security("OUTER").sasl.as_ref().unwrap().plain_users["ann"], Secret::new("ann-secret"));
    for expected in [
        "sasl.mechanism (",
        "sasl.jaas.config (",
        "no listener has that name; the listeners are OUTER, CONTROLLER",
        "ssl.keystore.location",
    ] {
        assert!(loaded.has_warning(expected), "{expected}: {:?}", loaded.warnings);
    }
    let file = format!(
        "listeners=SASL_SSL://:9092\nssl.keystore.location=/k\nssl.truststore.location=/t\nssl.client.auth=required\n\
         sasl.enabled.mechanisms=PLAIN\nlistener.name.sasl_ssl.plain.sasl.jaas.config={PLAIN} user_a=\"a-secret\";\n"
    );
    let loaded = load(&file, &[]).unwrap();
    assert!(loaded.has_warning("set listener.name.sasl_ssl.ssl.client.auth"), "{:?}", loaded.warnings);
}

#[test]
fn authorizer_class_enables_acls() {
    let without_authorizer = load("super.users=User:admin\nallow.everyone.if.no.acl.found=true", &[]).unwrap();
    assert!(
        without_authorizer.config.authorizer.is_none() && without_authorizer.has_warning("super.users"),
        "Bitnami's chart sets these keys: {:?}",
        without_authorizer.warnings
    );
    let file = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
                allow.everyone.if.no.acl.found= true \nsuper.users=User:CN=a,OU=b;User:admin\n\
                delegation.token.secret.key=a-secret";
    let loaded = load(file, &[]).unwrap();
    let authorizer = loaded.config.authorizer.as_ref().unwrap();
    assert!(authorizer.allow_everyone_if_no_acl_found);
    assert_eq!(authorizer.super_users.iter().collect::<Vec<_>>(), ["User:CN=a,OU=b", "User:admin"]);
    assert_eq!(loaded.config.delegation_tokens.as_ref().unwrap().expiry_ms, 86_400_000);
    assert!(loaded.has_warning("User:ANONYMOUS"), "{:?}", loaded.warnings);
}

#[test]
fn ottla_users_enables_tls_sasl_and_acls() {
    let loaded = load("", &[("OTTLA_USERS", "alice:a-secret,bob:b-secret")]).unwrap();
    assert_eq!(loaded.listeners(), ["SASL_SSL://:9092"]);
    assert_eq!(loaded.mechanisms("SASL_SSL"), ["SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"]);
    let generated = loaded.config.certificates.as_ref().unwrap();
    assert_eq!(generated.ca_path(), Path::new("ottla-data/certificates/ca.pem"));
    assert_eq!(loaded.config.users["alice"], Secret::new("a-secret"));
    let users = &loaded.config.authorizer.as_ref().unwrap().super_users;
    assert_eq!(users.iter().collect::<Vec<_>>(), ["User:alice", "User:bob"]);
    assert_eq!(loaded.config.http.as_ref().unwrap().listener.host, "localhost", "the HTTP listener is unauthenticated");

    let file = "listeners=SASL_SSL://:7\nssl.certificate.location=/c\nssl.key.location=/k\nsuper.users=User:alice\n\
                sasl.enabled.mechanisms=SCRAM-SHA-256\nottla.users=alice:a-secret,bob:b-secret\n";
    let explicit = load(file, &[]).unwrap();
    assert!(explicit.config.certificates.is_none());
    assert_eq!(
        (explicit.listeners(), explicit.mechanisms("SASL_SSL")),
        (vec!["SASL_SSL://:7".into()], vec!["SCRAM-SHA-256"])
    );
    assert_eq!(explicit.config.authorizer.as_ref().unwrap().super_users.len(), 1);
    let off = load("authorizer.class.name=\nottla.users=alice:a-secret", &[]).unwrap();
    assert!(off.config.authorizer.is_none());
}

/// The container image's defaults file binds a plaintext listener to all interfaces. That file has the lowest
/// precedence, so `ottla.users` must still secure the listener.
#[test]
fn ottla_users_secures_the_container_defaults() {
    let defaults = tempfile::NamedTempFile::new().unwrap();
    fs::write(defaults.path(), "listeners=PLAINTEXT://:9092\nlog.dirs=/data\n").unwrap();
    let environment = vec![("OTTLA_USERS".to_owned(), "alice:a-secret".to_owned())];
    let input = ConfigInput { environment, defaults: Some(defaults.path().into()), ..ConfigInput::default() };
    let (source, _) = ConfigSource::load(&input).unwrap();
    let config = BrokerConfig::build(Layers::static_config(&source)).unwrap();
    assert_eq!(config.listeners[0].to_string(), "SASL_SSL://:9092");
    assert_eq!(config.http.unwrap().listener.host, "", "the kubelet probes this listener");
}

const CLUSTER: &str = "controller.quorum.bootstrap.servers=a,b,c\nlistener.security.protocol.map=CONTROLLER:SASL_SSL,INNER:SASL_SSL\n\
                       controller.listener.names=CONTROLLER\nlisteners=INNER://:9092,CONTROLLER://:9093\n\
                       inter.broker.listener.name=INNER\nssl.keystore.location=/k\nssl.truststore.location=/t\n\
                       sasl.enabled.mechanisms=PLAIN\n";

#[test]
fn nodes_authenticate_with_jaas_credentials_or_the_cluster_secret() {
    let mechanisms = "sasl.mechanism.inter.broker.protocol=PLAIN\nsasl.mechanism.controller.protocol=PLAIN\n";
    let jaas = |listener: &str, extra: &str| {
        format!("listener.name.{listener}.plain.sasl.jaas.config={PLAIN} {extra} user_x=\"x-secret\";\n")
    };
    let credentials = "username=\"admin\" password=\"admin-secret\"";
    let file = format!("{CLUSTER}{mechanisms}{}{}", jaas("inner", credentials), jaas("controller", credentials));
    let loaded = load(&file, &[]).unwrap();
    let peers = &loaded.config.inter_broker_security;
    let values = ["security.protocol", "sasl.mechanism", "sasl.username", "sasl.password", "ssl.truststore.location"];
    let values = values.map(|key| peers.get(key).unwrap_or_default());
    assert_eq!(values, ["SASL_SSL", "PLAIN", "admin", "admin-secret", "/t"]);
    assert_eq!(loaded.config.users["admin"], Secret::new("admin-secret"), "the inter-broker user is registered");
    let membership = loaded.config.membership.as_ref().unwrap();
    assert_eq!(membership.security.get("security.protocol").as_deref(), Some("SSL"));
    assert_eq!(membership.secret, Some(Secret::new("admin:admin-secret")));
    assert!(!format!("{:?}", loaded.config).contains("-secret"));

    // With `ottla.cluster.secret`, the JAAS configs need no inter-broker user name and password.
    let file = format!("{CLUSTER}{}ottla.cluster.secret=x-secret\n", jaas("inner", ""));
    let loaded = load(&format!("{file}{}", jaas("controller", "")), &[]).unwrap();
    assert_eq!(loaded.config.inter_broker_security.get("sasl.username"), None);

    for (extra, expected) in [
        (String::new(), "set ottla.cluster.secret"),
        (mechanisms.replace("PLAIN", "SCRAM-SHA-512"), "sasl.jaas.config has no credentials"),
        (mechanisms.to_owned(), "listener.name.inner.plain.sasl.jaas.config has no credentials"),
        ("security.inter.broker.protocol=SSL\n".to_owned(), "remove the first setting"),
    ] {
        let file = format!("{CLUSTER}{}{}{extra}", jaas("inner", ""), jaas("controller", ""));
        let error = load(&file, &[]).map(|loaded| loaded.listeners()).unwrap_err();
        assert!(error.contains(expected), "{extra}{error}");
    }
    let conflicting_credentials = format!("{credentials} user_admin=\"b-secret\"");
    let file =
        format!("{CLUSTER}{mechanisms}{}{}", jaas("inner", &conflicting_credentials), jaas("controller", credentials));
    let error = load(&file, &[]).map(|loaded| loaded.listeners()).unwrap_err();
    assert!(
        error.contains("as admin, but that user has a different password there") && !error.contains("-secret"),
        "{error}"
    );
}

#[test]
fn acls_without_a_cluster_secret_warn_about_node_authentication() {
    let file = "controller.quorum.bootstrap.servers=a,b,c\nlisteners=PLAINTEXT://:9092\nsuper.users=User:ANONYMOUS\n\
                authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n";
    let expected = "nodes authenticate each other only by address";
    assert!(load(file, &[]).unwrap().has_warning(expected));
    assert!(!load(&format!("{file}ottla.cluster.secret=x-secret"), &[]).unwrap().has_warning(expected));
}

#[test]
fn ottla_users_in_a_cluster_encrypts_client_and_quorum_traffic() {
    let file = "controller.quorum.bootstrap.servers=a,b,c\nottla.users=alice:a-secret\nottla.cluster.secret=x-secret\n";
    let error = load(file, &[]).map(|loaded| loaded.listeners()).unwrap_err();
    assert!(error.contains("certificates signed by the same CA"), "{error}");
    let loaded = load(&format!("{file}ssl.keystore.location=/k\nssl.truststore.location=/t\n"), &[]).unwrap();
    assert_eq!(loaded.listeners(), ["SASL_SSL://:9092"]);
    assert_eq!(loaded.config.inter_broker_security.get("security.protocol").as_deref(), Some("SASL_SSL"));
    let membership = loaded.config.membership.as_ref().unwrap();
    assert!(membership.listeners()[0].security.tls.is_some());
    assert_eq!(membership.security.get("security.protocol").as_deref(), Some("SSL"));
}

#[test]
fn security_variables_of_kafka_images_are_translated() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str, text: &str| {
        fs::write(directory.path().join(name), text).unwrap();
        directory.path().join(name).display().to_string()
    };
    let credentials = path("creds", "store-secret\n");
    let jaas_file =
        path("jaas.conf", &format!("KafkaServer {{\n {PLAIN}\n user_ann=\"ann-secret\";\n}};\nClient {{}};\n"));
    let options = format!("-Xlog:gc -Djava.security.auth.login.config={jaas_file} -Dx=y");
    let apache = [
        ("KAFKA_ADVERTISED_LISTENERS", "SASL_SSL://kafka:9093"),
        ("KAFKA_SSL_KEYSTORE_FILENAME", "kafka.keystore.jks"),
        ("KAFKA_SSL_KEYSTORE_CREDENTIALS", &credentials),
        ("KAFKA_SSL_KEY_CREDENTIALS", &credentials),
        ("KAFKA_SASL_ENABLED_MECHANISMS", "PLAIN"),
        ("KAFKA_OPTS", &options),
    ];
    let loaded = load("", &apache).unwrap();
    let sasl = loaded.security("SASL_SSL").sasl.as_ref().unwrap();
    assert_eq!(sasl.plain_users["ann"], Secret::new("ann-secret"));
    let settings = loaded.config.layers.source();
    let value = |key| settings.get(key).map(|setting| setting.value.clone()).unwrap_or_default();
    assert_eq!(value("ssl.keystore.location"), "/etc/kafka/secrets/kafka.keystore.jks");
    assert_eq!([value("ssl.keystore.password"), value("ssl.key.password")], ["store-secret"; 2]);

    let testcontainers = [
        ("KAFKA_LISTENERS", "SECURE://0.0.0.0:9096,PLAINTEXT://0.0.0.0:9093,BROKER://0.0.0.0:9092"),
        ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SECURE:SASL_SSL"),
        ("KAFKA_INTER_BROKER_LISTENER_NAME", "BROKER"),
        ("KAFKA_SSL_PROTOCOL", "TLSv1.2"),
        ("KAFKA_SSL_KEYSTORE_LOCATION", "/etc/kafka/secrets/server.keystore.pfx"),
        ("KAFKA_SSL_KEYSTORE_PASSWORD", "store-secret"),
        ("KAFKA_SSL_KEYSTORE_TYPE", "PKCS12"),
        ("KAFKA_SASL_ENABLED_MECHANISMS", "SCRAM-SHA-512"),
        ("KAFKA_LISTENER_NAME_SECURE_SCRAM-SHA-512_SASL_JAAS_CONFIG", &format!("{SCRAM};")),
    ];
    assert_eq!(load("", &testcontainers).unwrap().mechanisms("SECURE"), ["SCRAM-SHA-512"]);

    let bitnami = [
        ("KAFKA_CFG_LISTENERS", "SASL_PLAINTEXT://:9092,CONTROLLER://:9093"),
        ("KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP", "CONTROLLER:SASL_PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT"),
        ("KAFKA_CFG_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
        ("KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL", "PLAIN"),
        ("KAFKA_CLIENT_USERS", "user1,user2"),
        ("KAFKA_CLIENT_PASSWORDS", "a-secret;b-secret"),
        ("KAFKA_INTER_BROKER_PASSWORD", "c-secret"),
        ("KAFKA_CONTROLLER_USER", "controller"),
        ("KAFKA_CONTROLLER_PASSWORD", "d-secret"),
        ("KAFKA_TLS_TYPE", "JKS"),
        ("KAFKA_KRAFT_BOOTSTRAP_SCRAM_USERS", "true"),
    ];
    let loaded = load("", &bitnami).unwrap();
    assert_eq!(loaded.mechanisms("SASL_PLAINTEXT").len(), 3);
    assert_eq!(loaded.config.users.keys().collect::<Vec<_>>(), ["user", "user1", "user2"]);
    assert!(loaded.config.authorizer.is_none(), "the image sets no authorizer by default");
    let lists = [("KAFKA_CLIENT_USERS", "a,b"), ("KAFKA_CLIENT_PASSWORDS", "one")];
    assert!(load("", &lists).map(|loaded| loaded.listeners()).unwrap_err().contains("each user needs one"));
}

/// The example for Bitnami's container image does not set `controller.listener.names`, and its CONTROLLER listener must
/// not serve clients.
#[test]
fn minimal_bitnami_variables_keep_clients_off_the_controller_listener() {
    let variables = [
        ("KAFKA_CFG_LISTENERS", "SASL_SSL://:9092,CONTROLLER://:9093"),
        ("KAFKA_CFG_SSL_KEYSTORE_LOCATION", "/k"),
        ("KAFKA_CLIENT_USERS", "user1"),
        ("KAFKA_CLIENT_PASSWORDS", "a-secret"),
        ("KAFKA_INTER_BROKER_USER", "user1"),
        ("KAFKA_INTER_BROKER_PASSWORD", "b-secret"),
    ];
    let loaded = load("", &variables).unwrap();
    assert_eq!(loaded.listeners(), ["SASL_SSL://:9092"]);
    assert_eq!(
        loaded.config.users["user1"],
        Secret::new("a-secret"),
        "a single node needs no inter-broker credentials"
    );
    let with_certificates = [&variables[..], &[("KAFKA_TLS_SASL_SSL_CLIENT_AUTH", "required")]].concat();
    let error = load("", &with_certificates).map(|loaded| loaded.listeners()).unwrap_err();
    assert!(error.contains("ssl.client.auth=required requires ssl.truststore.location"), "{error}");
}
