//! SASL config keys, with Kafka's names. Each can be set per listener, and some per mechanism, as in
//! `listener.name.external.plain.sasl.jaas.config`.

use super::key::ConfigType::{Boolean, Class, Double, Int, List, Long, Password, Short, String};
use super::key::{Check, ConfigKey as Key, ConfigType};
use super::no_effect_reasons::NO_EFFECT_DOC;

pub(crate) const JAAS_KEY: &str = "sasl.jaas.config";

const KERBEROS: &str = "Kerberos is not supported";
const NO_REFRESH: &str = "brokers refresh their tokens after 80% of the token lifetime";

const fn no_effect(name: &'static str, kind: ConfigType, default: &'static str, reason: &'static str) -> Key {
    Key::broker(name, kind, default, NO_EFFECT_DOC).per_broker().no_effect(reason)
}

/// The keys, sorted by name.
pub(crate) static SASL_KEYS: &[Key] = &[
    Key::broker(
        "connection.failed.authentication.delay.ms",
        Int,
        "100",
        "The delay before the broker responds to a failed authentication, in milliseconds.",
    ),
    Key::broker(
        "connections.max.reauth.ms",
        Long,
        "0",
        "The session lifetime after which a client must re-authenticate, in milliseconds. 0 disables \
         re-authentication. It can be set per listener, and per mechanism of a listener.",
    ),
    Key::broker(
        "sasl.enabled.mechanisms",
        List,
        "GSSAPI",
        "The SASL mechanisms that clients may use: SCRAM-SHA-512, SCRAM-SHA-256, PLAIN and OAUTHBEARER. Kafka's \
         default, GSSAPI, is not supported, so a SASL listener requires this setting or `ottla.users`.",
    ),
    Key::unset(
        "sasl.jaas.config",
        Password,
        "The JAAS login configuration, which holds the PLAIN users and this broker's inter-broker credentials. It \
         applies only with a listener and mechanism prefix, as in `listener.name.external.plain.sasl.jaas.config`.",
    ),
    no_effect("sasl.kerberos.kinit.cmd", String, "/usr/bin/kinit", KERBEROS),
    no_effect("sasl.kerberos.min.time.before.relogin", Long, "60000", KERBEROS),
    no_effect("sasl.kerberos.principal.to.local.rules", List, "DEFAULT", KERBEROS),
    Key::unset("sasl.kerberos.service.name", String, NO_EFFECT_DOC).per_broker().no_effect(KERBEROS),
    no_effect("sasl.kerberos.ticket.renew.jitter", Double, "0.05", KERBEROS),
    no_effect("sasl.kerberos.ticket.renew.window.factor", Double, "0.8", KERBEROS),
    no_effect("sasl.login.refresh.buffer.seconds", Short, "300", NO_REFRESH),
    no_effect("sasl.login.refresh.min.period.seconds", Short, "60", NO_REFRESH),
    no_effect("sasl.login.refresh.window.factor", Double, "0.8", NO_REFRESH),
    no_effect("sasl.login.refresh.window.jitter", Double, "0.05", NO_REFRESH),
    Key::broker(
        "sasl.mechanism.controller.protocol",
        String,
        "GSSAPI",
        "The SASL mechanism that nodes use to authenticate to controllers when the controller listener uses SASL. \
         All nodes share the username and password in that listener's JAAS entry. If no mechanism is set, nodes \
         use `ottla.cluster.secret`. \
         Kafka's default, GSSAPI, is listed but never used.",
    ),
    Key::broker(
        "sasl.mechanism.inter.broker.protocol",
        String,
        "GSSAPI",
        "The SASL mechanism for inter-broker authentication. If it is not set, brokers use credentials derived from \
         `ottla.cluster.secret`. Kafka's default, GSSAPI, is listed but never used.",
    ),
    Key::broker(
        "sasl.oauthbearer.allow.unverified.audience",
        Boolean,
        "false",
        "Whether to accept tokens for any audience when `sasl.oauthbearer.expected.audience` is not set.",
    ),
    Key::broker(
        "sasl.oauthbearer.allow.unverified.issuer",
        Boolean,
        "false",
        "Whether to accept validly signed tokens from any issuer when `sasl.oauthbearer.expected.issuer` is not set.",
    ),
    Key::unset(
        "sasl.oauthbearer.client.credentials.client.id",
        String,
        "The OAuth client ID with which this broker requests tokens for inter-broker OAUTHBEARER authentication.",
    ),
    Key::unset(
        "sasl.oauthbearer.client.credentials.client.secret",
        Password,
        "The OAuth client secret for `sasl.oauthbearer.client.credentials.client.id`.",
    ),
    Key::broker(
        "sasl.oauthbearer.clock.skew.seconds",
        Int,
        "30",
        "The allowed clock skew between the token issuer and the broker, in seconds.",
    ),
    Key::unset(
        "sasl.oauthbearer.expected.audience",
        List,
        "The accepted token audiences. A token's `aud` claim must contain at least one of them.",
    ),
    Key::unset("sasl.oauthbearer.expected.issuer", String, "The issuer that a token's `iss` claim must match."),
    Key::broker(
        "sasl.oauthbearer.jwks.endpoint.refresh.ms",
        Long,
        "3600000",
        "The interval between refreshes of the JSON Web Key Set (JWKS), in milliseconds.",
    ),
    Key::broker(
        "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms",
        Long,
        "10000",
        "The maximum backoff between attempts to fetch the JWKS, in milliseconds.",
    ),
    Key::broker(
        "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms",
        Long,
        "100",
        "The initial backoff between attempts to fetch the JWKS, in milliseconds.",
    ),
    Key::unset(
        "sasl.oauthbearer.jwks.endpoint.url",
        String,
        "The https, http or file URL of the JWKS used to verify token signatures. OAUTHBEARER requires it.",
    ),
    Key::unset(
        "sasl.oauthbearer.jwt.validator.class",
        Class,
        "Only Kafka's built-in validator classes are accepted. Tokens are always verified against the JWKS.",
    )
    .check(Check::Text(check_jwt_validator, "")),
    Key::unset("sasl.oauthbearer.scope", String, "The scope that this broker requests with its tokens."),
    Key::broker(
        "sasl.oauthbearer.scope.claim.name",
        String,
        "scope",
        "The name of the claim that contains a token's scopes.",
    ),
    Key::broker(
        "sasl.oauthbearer.sub.claim.name",
        String,
        "sub",
        "The name of the claim that contains the client's principal name.",
    ),
    Key::unset(
        "sasl.oauthbearer.token.endpoint.url",
        String,
        "The token endpoint that this broker uses for inter-broker OAUTHBEARER authentication.",
    ),
    Key::unset(
        "sasl.server.callback.handler.class",
        Class,
        "Kafka's built-in handler classes are accepted and have no effect; other classes are rejected. It applies \
         only with a listener and mechanism prefix.",
    )
    .check(Check::Text(check_callback_handler, "")),
    Key::broker(
        "sasl.server.max.receive.size",
        Int,
        "524288",
        "The maximum size of a request from an unauthenticated client, in bytes.",
    ),
];

fn check_jwt_validator(class: &str) -> Result<(), std::string::String> {
    const KNOWN_CLASSES: &[&str] = &["", "DefaultJwtValidator", "BrokerJwtValidator"];
    check_known_class(
        class,
        KNOWN_CLASSES,
        "Java classes cannot be loaded; remove it to use the built-in validator, which checks tokens as Kafka \
         does",
    )
}

fn check_callback_handler(class: &str) -> Result<(), std::string::String> {
    // `OAuthBearerUnsecuredValidatorCallbackHandler` is Kafka's default, so its name is accepted here. A later check
    // reports an error that points the user to `ottla.oauthbearer.unsecured`.
    const KNOWN_CLASSES: &[&str] = &[
        "",
        "OAuthBearerUnsecuredValidatorCallbackHandler",
        "OAuthBearerValidatorCallbackHandler",
        "PlainServerCallbackHandler",
        "ScramServerCallbackHandler",
    ];
    let remedy = "Java classes cannot be loaded; define PLAIN users in sasl.jaas.config or ottla.users, and set \
         sasl.oauthbearer.jwks.endpoint.url for OAUTHBEARER";
    check_known_class(class, KNOWN_CLASSES, remedy)
}

/// Checks that the simple name of `class` is in `known`. Any package under `org.apache.kafka` is accepted, because
/// Kafka has moved these classes between packages.
fn check_known_class(class: &str, known: &[&str], remedy: &str) -> Result<(), std::string::String> {
    let (package, name) = class.rsplit_once('.').unwrap_or(("org.apache.kafka.", class));
    if known.contains(&name) && format!("{package}.").starts_with("org.apache.kafka.") {
        Ok(())
    } else {
        Err(remedy.into())
    }
}
