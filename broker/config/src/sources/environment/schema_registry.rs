//! Maps the `SCHEMA_REGISTRY_*` variables of Confluent's container image, so that users can keep their existing
//! settings.
//!
//! Each variable is applied, rejected, or reported as having no effect. A variable that would protect the registry is
//! never ignored.

use VariableRule::{ForClients, NoEffect, RejectedUnless, Sets};

use super::{EnvSetting, EnvSettings, is_service_link};

const PREFIX: &str = "SCHEMA_REGISTRY_";
const TLS_PREFIX: &str = "listener.name.registry.ssl.";

/// How a variable is handled.
#[derive(Clone, Copy)]
enum VariableRule {
    /// The variable sets this key.
    Sets(&'static str),
    /// The variable is meant for Schema Registry clients, which often share their environment with a broker. It is
    /// ignored without a warning.
    ForClients,
    NoEffect(&'static str),
    /// The variable is rejected unless it is empty or has one of the listed values, which describe what Ottla's
    /// registry does anyway. The string is the reason shown in the error.
    RejectedUnless(&'static [&'static str], &'static str),
}

const ONLY_FALSE: &[&str] = &["false"];
const ONLY_TRUE: &[&str] = &["true"];
const NO_PLUGINS: &str = "Java plug-ins cannot be loaded; restrict access with ottla.http.login and ACLs";

/// Variable names without `SCHEMA_REGISTRY_`, separated by spaces, each list with its rule. `*` matches any text, and
/// the first match applies.
const RULES: &[(&str, VariableRule)] = &[
    ("URL HOST BASIC_AUTH_* BEARER_AUTH_* API_KEY API_SECRET", ForClients),
    ("LISTENERS", Sets("ottla.registry.listener")),
    ("HOST_NAME", Sets("ottla.registry.hosts")),
    ("SCHEMA_COMPATIBILITY_LEVEL AVRO_COMPATIBILITY_LEVEL", Sets("schema.compatibility.level")),
    ("MODE_MUTABILITY", Sets("ottla.registry.mode.mutability")),
    ("ACCESS_CONTROL_ALLOW_ORIGIN", Sets("ottla.registry.cors.origins")),
    ("ACCESS_CONTROL_ALLOW_METHODS", Sets("ottla.registry.cors.methods")),
    ("ACCESS_CONTROL_ALLOW_HEADERS", Sets("ottla.registry.cors.headers")),
    ("ACCESS_CONTROL_EXPOSE_HEADERS", Sets("ottla.registry.cors.exposed.headers")),
    // Security features that are unavailable or configured differently here.
    (
        "AUTHENTICATION_METHOD",
        RejectedUnless(&["NONE"], "set BASIC; it also accepts the tokens of an OAUTHBEARER listener"),
    ),
    (
        "AUTHENTICATION_ROLES",
        RejectedUnless(&["*", "**"], "users have no roles; restrict them with ACLs, and remove it"),
    ),
    (
        "ACCESS_CONTROL_SKIP_OPTIONS",
        RejectedUnless(ONLY_TRUE, "CORS preflight requests are always answered without credentials"),
    ),
    ("REJECT_OPTIONS_REQUEST", RejectedUnless(ONLY_FALSE, "OPTIONS is always served; reject it in a proxy")),
    (
        "CSRF_PREVENTION_ENABLE",
        RejectedUnless(
            ONLY_FALSE,
            "CSRF tokens are not used, because cross-site writes are always rejected based on the Origin header; \
             remove it",
        ),
    ),
    ("RESPONSE_HTTP_HEADERS_CONFIG", RejectedUnless(&[], "response headers cannot be configured; add them in a proxy")),
    ("HSTS_HEADER_ENABLE", RejectedUnless(ONLY_FALSE, "Strict-Transport-Security is not sent; add it in a proxy")),
    (
        "DOS_FILTER_ENABLED DOS_FILTER_TENANT_ENABLED NETWORK_TRAFFIC_RATE_LIMIT_ENABLE",
        RejectedUnless(ONLY_FALSE, "the registry has no rate limits; apply them in a proxy"),
    ),
    (
        "SERVER_CONNECTION_LIMIT CONNECTOR_CONNECTION_LIMIT",
        RejectedUnless(&["0"], "the connection limit is derived from ottla.memory.limit; remove it"),
    ),
    ("SIZE_LIMIT_FILTER_ENABLED", RejectedUnless(ONLY_FALSE, "request bodies are always limited to 2 MiB; remove it")),
    (
        "SNI_CHECK_ENABLED PREFIX_SNI_CHECK_ENABLED REJECT_INVALID_SNI_HEADERS",
        RejectedUnless(ONLY_FALSE, "the TLS server name is not checked; ottla.registry.hosts checks the Host header"),
    ),
    (
        "PROXY_PROTOCOL_ENABLED",
        RejectedUnless(ONLY_FALSE, "the PROXY protocol is not supported; disable it in the load balancer"),
    ),
    ("ENABLE_FIPS", RejectedUnless(ONLY_FALSE, "the TLS library is not FIPS-validated")),
    ("SSL_SPIRE_*", RejectedUnless(ONLY_FALSE, "SPIRE is not supported; provide a key store")),
    (
        "LISTENER_PROTOCOL_MAP LISTENER_NAME_*",
        RejectedUnless(&[], "the registry has one unnamed listener; use https:// in its URL and SCHEMA_REGISTRY_SSL_*"),
    ),
    (
        "OAUTHBEARER_* PUBLIC_KEY_PATH",
        RejectedUnless(
            &[],
            "the registry verifies tokens as the broker's OAUTHBEARER listener does; configure that one",
        ),
    ),
    (
        "CONFLUENT_SCHEMA_REGISTRY_* CONFLUENT_METADATA_* CONFLUENT_TOPIC_ACL_* LDAP_*",
        RejectedUnless(&[], "Confluent's security plug-ins are not available; use ottla.http.login and ACLs"),
    ),
    (
        "RESOURCE_EXTENSION_CLASS* SCHEMA_REGISTRY_RESOURCE_EXTENSION_CLASS INIT_RESOURCE_EXTENSION_CLASS \
         REST_SERVLET_INITIALIZOR_CLASSES WEBSOCKET_SERVLET_INITIALIZOR_CLASSES KAFKASTORE_UPDATE_HANDLERS",
        RejectedUnless(&[], NO_PLUGINS),
    ),
    (
        "METADATA_ENCODER_SECRET METADATA_ENCODER_OLD_SECRET",
        RejectedUnless(&[], "sensitive metadata is stored unencrypted; restrict READ on _schemas, and remove it"),
    ),
    (
        "LEADER_ELIGIBILITY MASTER_ELIGIBILITY",
        RejectedUnless(
            ONLY_TRUE,
            "the leader of _schemas always accepts writes; set the mode READONLY with PUT /mode instead",
        ),
    ),
    (
        "KAFKASTORE_TOPIC",
        RejectedUnless(&["_schemas"], "schemas are always stored in _schemas; copy your topic to _schemas"),
    ),
    ("SCHEMA_VALIDATE_FIELDS", RejectedUnless(ONLY_FALSE, "set validateFields with PUT /config instead")),
    (
        "SCHEMA_REJECT_EMPTY_SUBJECT REFERENCE_VERSIONS_STRICT",
        RejectedUnless(ONLY_FALSE, "this check is not implemented"),
    ),
    // Settings that are safe to ignore.
    ("AUTHENTICATION_REALM", NoEffect("clients authenticate as the broker's users, not against a JAAS realm")),
    ("AUTHENTICATION_SKIP_PATHS", NoEffect("authentication covers all paths; probe /readyz on the broker's HTTP port")),
    ("NOSNIFF_PREVENTION_ENABLE", NoEffect("X-Content-Type-Options: nosniff is always sent")),
    ("SSL_KEYSTORE_RELOAD SSL_KEYSTORE_WATCH_LOCATION", NoEffect("changed key stores are always reloaded")),
    (
        "SNI_HOST_CHECK_ENABLED EXPECTED_SNI_HEADERS PREFIX_SNI_*",
        NoEffect("the Host header is checked against ottla.registry.hosts, not against the TLS server name"),
    ),
    (
        "CSRF_PREVENTION_* DOS_FILTER_* NETWORK_TRAFFIC_* SIZE_LIMIT_* PROXY_PROTOCOL_* ENABLE_FIPS_MODE METADATA_ENCODER_*",
        NoEffect("it tunes a feature that this registry does not have"),
    ),
    ("NETWORK_FORWARDED_*", NoEffect("ACLs and logs always use the address of the connection")),
    (
        "KAFKASTORE_TOPIC_REPLICATION_FACTOR",
        NoEffect("_schemas has three replicas, or one per broker if there are fewer"),
    ),
    (
        "KAFKASTORE_* KAFKA_* ZOOKEEPER_* SCHEMA_REGISTRY_ZK_* CUB_*",
        NoEffect("the registry is part of the broker, and reads _schemas without a Kafka connection"),
    ),
    (
        "GROUP_ID SCHEMA_REGISTRY_GROUP_ID KAFKAGROUP_* LEADER_*",
        NoEffect("there is no election; the broker that leads _schemas is the writer"),
    ),
    (
        "INTER_INSTANCE_* SCHEMA_REGISTRY_INTER_INSTANCE_* HOST_PORT ADVERTISED_HOSTNAME",
        NoEffect("brokers forward registry requests over the inter-broker listener, with that listener's security"),
    ),
    ("PORT", NoEffect("it is obsolete; set SCHEMA_REGISTRY_LISTENERS")),
    ("DEBUG SUPPRESS_STACK_TRACE_RESPONSE", NoEffect("error responses never contain stack traces")),
    (
        "LOG4J* TOOLS_LOG4J* REQUEST_LOGGER_NAME",
        NoEffect("the registry writes to the broker's log; set ottla.log.level"),
    ),
    ("OPTS *_OPTS JMX_*", NoEffect("the broker does not run on a JVM")),
    (
        "METRIC_* METRICS_* PERCENTILE_* DISABLE_RESPONSE_SIZE_* CONFLUENT_TELEMETRY_*",
        NoEffect("metric reporters are not supported; scrape the broker's /metrics"),
    ),
    ("CONFLUENT_LICENSE*", NoEffect("no licence is needed")),
    (
        "THREAD_POOL_* REQUEST_QUEUE_* REQUEST_TIMEOUT_* IDLE_TIMEOUT_MS SHUTDOWN_GRACEFUL_MS MAX_REQUEST_HEADER_SIZE \
         MAX_RESPONSE_HEADER_SIZE JETTY_* RETURN_429_*",
        NoEffect("it tunes Jetty; this server has fixed timeouts, and limits derived from ottla.memory.limit"),
    ),
    ("COMPRESSION_ENABLE", NoEffect("responses are not compressed")),
    ("HTTP2_ENABLED WEBSOCKET_*", NoEffect("only HTTP/1.1 is served")),
    ("RESPONSE_MEDIATYPE_*", NoEffect("the request's Accept header selects the media type")),
    ("RESOURCE_STATIC_LOCATIONS", NoEffect("the registry serves no static files")),
    ("SCHEMA_CACHE_*", NoEffect("the cache of parsed schemas sizes itself")),
    (
        "SCHEMA_SEARCH_* SUBJECT_SEARCH_* SUBJECT_VERSION_SEARCH_* CONTEXT_SEARCH_*",
        NoEffect("listings are paged by the request's offset and limit"),
    ),
    ("SCHEMA_PROVIDERS_JSON_*", NoEffect("remote JSON Schema references are never fetched")),
    ("SCHEMA_PROVIDERS*", NoEffect("Avro, JSON Schema and Protobuf are built in, and Java plug-ins cannot be loaded")),
    ("SCHEMA_VALIDATE_NEW_SCHEMAS", NoEffect("new schemas are always validated, except in IMPORT mode")),
    ("SCHEMA_CANONICALIZE_ON_CONSUME", NoEffect("stored schemas are served as they were written")),
    ("ASSOCIATIONS_ENABLE", NoEffect("associations are always enabled")),
    ("ENABLE_STORE_HEALTH_CHECK", NoEffect("the broker's /readyz reports the health of its storage")),
];

/// The class name suffixes of Confluent's resource extensions that only add features. They do not restrict access, so
/// ignoring them with a warning is safe.
const FEATURE_EXTENSIONS: [&str; 2] = [".RuleSetResourceExtension", ".DekRegistryResourceExtension"];

/// Handles one variable, skipping any that are not Schema Registry settings.
pub(super) fn read(variable: &str, value: &str, environment: &mut EnvSettings) {
    let Some(name) = variable.strip_prefix(PREFIX).filter(|_| !is_service_link(variable, value)) else { return };
    let mut set = |key: &str, value: &str| {
        environment.settings.push(EnvSetting {
            key: key.to_owned(),
            value: value.to_owned(),
            variable: variable.to_owned(),
        });
    };
    let value_is = |expected: &str| value.trim().eq_ignore_ascii_case(expected);
    let is_feature_extension = |class: &str| FEATURE_EXTENSIONS.iter().any(|known| class.trim().ends_with(known));
    let client_auth = format!("{TLS_PREFIX}client.auth");
    let rule = match name {
        "LISTENERS" if value.contains(',') => {
            RejectedUnless(&[], "the registry supports only one listener; specify a single URL")
        }
        "AUTHENTICATION_METHOD" if value_is("BASIC") => return set("ottla.http.login", "pages"),
        "SSL_CLIENT_AUTH" if value_is("true") => return set(&client_auth, "required"),
        "SSL_CLIENT_AUTH" if value_is("false") => return,
        "SSL_CLIENT_AUTHENTICATION" => return set(&client_auth, &value.to_lowercase()),
        // Bitnami's container image uses this name for `SSL_CLIENT_AUTHENTICATION`.
        "CLIENT_AUTHENTICATION" if value_is("NONE") => return,
        "CLIENT_AUTHENTICATION" => return set(&client_auth, &value.to_lowercase()),
        // Ignore an empty CORS variable, because Confluent treats an empty value as "use the default".
        _ if name.starts_with("ACCESS_CONTROL_") && value_is("") => return,
        _ if name.contains("RESOURCE_EXTENSION") && value.split(',').all(is_feature_extension) => {
            NoEffect("Java plug-ins cannot be loaded; rule sets are stored without one, and there is no DEK registry")
        }
        _ => match (find_rule(name), name.strip_prefix("SSL_")) {
            (Some(rule), _) => rule,
            (None, Some(key)) => return set(&format!("{TLS_PREFIX}{}", key.to_lowercase().replace('_', ".")), value),
            (None, None) => NoEffect("it is not a known setting of the Schema Registry; check its spelling"),
        },
    };
    match rule {
        Sets(key) => set(key, value),
        ForClients => {}
        NoEffect(reason) => {
            environment.warnings.push(format!("environment variable {variable} has no effect: {reason}"))
        }
        RejectedUnless(accepted, _) if value_is("") || accepted.iter().any(|accepted| value_is(accepted)) => {}
        // Omit the value from the message: it may be a secret.
        RejectedUnless(_, reason) => {
            environment.problems.push(format!("environment variable {variable} is not supported: {reason}"))
        }
    }
}

fn find_rule(name: &str) -> Option<VariableRule> {
    let matches = |pattern: &str| match pattern.split_once('*') {
        Some((prefix, suffix)) => name.starts_with(prefix) && name.ends_with(suffix),
        None => name == pattern,
    };
    RULES.iter().find(|(patterns, _)| patterns.split(' ').any(matches)).map(|(_, rule)| *rule)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::{ConfigInput, ConfigSource};

    fn read_one(variable: &str, value: &str) -> EnvSettings {
        let mut environment = EnvSettings::default();
        read(variable, value, &mut environment);
        environment
    }

    #[test]
    fn supported_variables_map_to_settings() {
        for (variable, value, key, expected) in [
            ("SCHEMA_REGISTRY_LISTENERS", "http://0.0.0.0:8081", "ottla.registry.listener", "http://0.0.0.0:8081"),
            ("SCHEMA_REGISTRY_SCHEMA_COMPATIBILITY_LEVEL", "full", "schema.compatibility.level", "full"),
            ("SCHEMA_REGISTRY_AUTHENTICATION_METHOD", "BASIC", "ottla.http.login", "pages"),
            (
                "SCHEMA_REGISTRY_SSL_KEYSTORE_LOCATION",
                "/a.jks",
                "listener.name.registry.ssl.keystore.location",
                "/a.jks",
            ),
        ] {
            let setting = read_one(variable, value).settings.remove(0);
            assert_eq!((setting.key.as_str(), setting.value.as_str()), (key, expected));
        }
        assert_eq!(read_one("SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS", "kafka:9092").warnings.len(), 1);
        assert_eq!(read_one("SCHEMA_REGISTRY_KAFKASTORE_TOPIC", "mine").problems.len(), 1);
        for (variable, value) in [
            ("SCHEMA_REGISTRY_PORT", "tcp://10.0.0.1:8081"),
            ("SCHEMA_REGISTRY_SERVICE_HOST", "10.0.0.1"),
            ("SCHEMA_REGISTRY_URL", "http://localhost:8081"),
            ("PATH", "/bin"),
        ] {
            assert_eq!(read_one(variable, value), EnvSettings::default(), "{variable}");
        }
    }

    fn load(variables: &[(&str, &str)]) -> Result<Vec<String>, String> {
        let environment = variables.iter().map(|(name, value)| (format!("{PREFIX}{name}"), (*value).to_owned()));
        let input = ConfigInput { environment: environment.collect(), ..Default::default() };
        ConfigSource::load(&input).map(|(_, warnings)| warnings).map_err(|error| error.to_string())
    }

    #[test]
    fn common_compose_variables_load_and_each_ignored_one_warns_with_a_reason() {
        let warnings = load(&[
            ("HOST_NAME", "schema-registry"),
            ("LISTENERS", "http://0.0.0.0:8081"),
            ("ACCESS_CONTROL_ALLOW_ORIGIN", "*"),
            ("ACCESS_CONTROL_ALLOW_METHODS", "GET,POST,PUT,OPTIONS"),
            ("MODE_MUTABILITY", "true"),
            ("LEADER_ELIGIBILITY", "TRUE"),
            ("KAFKASTORE_TOPIC", "_schemas"),
            ("SSL_CLIENT_AUTH", "false"),
            ("KAFKASTORE_SECURITY_PROTOCOL", "PLAINTEXT"),
            ("KAFKASTORE_TOPIC_REPLICATION_FACTOR", "1"),
            ("SCHEMA_REGISTRY_INTER_INSTANCE_PROTOCOL", "http"),
            ("LOG4J_ROOT_LOGLEVEL", "WARN"),
            ("HEAP_OPTS", "-Xmx1g"),
            ("DEBUG", "true"),
            ("RESOURCE_EXTENSION_CLASS", "io.confluent.dekregistry.DekRegistryResourceExtension"),
        ]);
        let warnings = warnings.unwrap();
        let reasons: BTreeSet<_> =
            warnings.iter().map(|warning| warning.split_once("no effect: ").unwrap().1).collect();
        assert_eq!((warnings.len(), reasons.len()), (7, 7), "{warnings:#?}");
        assert!(!warnings.concat().contains("not a known setting"), "{warnings:#?}");
    }

    #[test]
    fn unsupported_security_variable_fails_startup() {
        for (name, value) in [
            ("AUTHENTICATION_METHOD", "BEARER"),
            ("AUTHENTICATION_ROLES", "admin"),
            ("RESOURCE_EXTENSION_CLASS", "a.RuleSetResourceExtension,a.SchemaRegistrySecurityResourceExtension"),
            ("CONFLUENT_SCHEMA_REGISTRY_AUTHORIZER_CLASS", "a.Authorizer"),
            ("LISTENER_NAME_EXTERNAL_SSL_KEYSTORE_PASSWORD", "hunter2"),
            ("METADATA_ENCODER_SECRET", "hunter2"),
            ("LEADER_ELIGIBILITY", "false"),
            ("DOS_FILTER_ENABLED", "true"),
            ("CSRF_PREVENTION_ENABLE", "true"),
            ("SSL_CLIENT_AUTH", "true"),
            ("SSL_CLIENT_AUTHENTICATION", "REQUIRED"),
            ("MODE_MUTABILITY", "no"),
        ] {
            let error = load(&[(name, value)]).expect_err(name);
            assert!(error.contains(name) && !error.contains("hunter2"), "{error}");
        }
    }
}
