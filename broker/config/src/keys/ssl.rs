//! TLS config keys, with Kafka's names. Each can be set per listener, as in
//! `listener.name.external.ssl.keystore.location`.

use super::key::ConfigType::{Boolean, Class, List, Password, String};
use super::key::{Check, ConfigKey as Key};
use super::no_effect_reasons::NO_EFFECT_DOC;

pub(crate) const CLIENT_AUTH_KEY: &str = "ssl.client.auth";
/// The keys that give a listener a certificate.
pub(crate) const KEYSTORE_KEYS: [&str; 3] = ["ssl.keystore.location", "ssl.keystore.key", "ssl.certificate.location"];
/// The keys that configure trusted CAs.
pub(crate) const TRUSTSTORE_KEYS: [&str; 2] = ["ssl.truststore.location", "ssl.truststore.certificates"];

const JVM: &str = "it selects a JVM component";
/// Kafka's default SSL engine factory.
const DEFAULT_ENGINE_FACTORY: &str = "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory";

/// The keys, sorted by name.
pub(crate) static SSL_KEYS: &[Key] = &[
    Key::broker(
        "ssl.allow.dn.changes",
        Boolean,
        "false",
        "Whether a reloaded key store may contain a certificate with a different distinguished name.",
    ),
    Key::broker(
        "ssl.allow.san.changes",
        Boolean,
        "false",
        "Whether a reloaded certificate may omit subject alternative names of the previous certificate.",
    ),
    Key::unset(
        "ssl.certificate.location",
        String,
        "A PEM file with the certificate chain. Use it with `ssl.key.location` instead of a key store, for example \
         with files from cert-manager. The setting names match librdkafka's.",
    )
    .per_broker(),
    Key::broker(
        "ssl.cipher.suites",
        List,
        "",
        "The allowed cipher suites, by their Java or OpenSSL names. The default is all supported suites: ECDHE with \
         AES-GCM or ChaCha20.",
    )
    .per_broker(),
    Key::broker(
        "ssl.client.auth",
        String,
        "none",
        "Whether clients must present a certificate: `none`, `requested` or `required`. As in Kafka, it applies to a \
         SASL listener only when set with the listener prefix.",
    )
    .check(Check::OneOf(&["required", "requested", "none"]))
    .per_broker(),
    Key::broker(
        "ssl.enabled.protocols",
        List,
        "TLSv1.2,TLSv1.3",
        "The allowed TLS versions. Only TLSv1.2 and TLSv1.3 are supported.",
    )
    .per_broker(),
    Key::broker(
        "ssl.endpoint.identification.algorithm",
        String,
        "https",
        "Set to `https` to verify the host name in another broker's certificate, or to an empty value to disable \
         verification.",
    )
    .per_broker(),
    Key::unset(
        "ssl.engine.factory.class",
        Class,
        "Custom SSL engine factories are rejected, because Java classes cannot be loaded.",
    )
    .check(Check::Text(check_engine_factory, ""))
    .per_broker(),
    Key::unset("ssl.key.location", String, "The PEM file with the private key for `ssl.certificate.location`.")
        .per_broker(),
    Key::unset(
        "ssl.key.password",
        Password,
        "The password of the private key, if it differs from the key store password.",
    ),
    Key::broker("ssl.keymanager.algorithm", String, "SunX509", NO_EFFECT_DOC).per_broker().no_effect(JVM),
    Key::unset(
        "ssl.keystore.certificate.chain",
        Password,
        "The certificate chain in PEM format, as an alternative to a key store file. It has Kafka's type `password` \
         but is not secret, so it can be changed dynamically.",
    )
    .per_broker(),
    Key::unset("ssl.keystore.key", Password, "The private key for `ssl.keystore.certificate.chain`, in PEM format."),
    Key::unset(
        "ssl.keystore.location",
        String,
        "The key store file with the listener's private key and certificate: JKS, PKCS12 or PEM, regardless of the \
         file extension. The broker reloads the file when it changes, and new connections use the new certificate.",
    )
    .per_broker(),
    Key::unset(
        "ssl.keystore.password",
        Password,
        "The password of the key store file. PEM files have no store password.",
    ),
    Key::broker(
        "ssl.keystore.type",
        String,
        "JKS",
        "The key store format: JKS, PKCS12 or PEM. The actual format is detected from the file's content.",
    )
    .per_broker(),
    Key::broker(
        "ssl.principal.mapping.rules",
        String,
        "DEFAULT",
        "A comma-separated list of rules that map a client certificate's distinguished name to a principal. `DEFAULT` \
         uses the whole name. `RULE:pattern/replacement/` rewrites it, with an optional `L` or `U` suffix for lower \
         or upper case. The first matching rule applies.",
    ),
    Key::broker(
        "ssl.protocol",
        String,
        "TLSv1.3",
        "The name of Java's SSL context, accepted for compatibility. As in Kafka, `ssl.enabled.protocols` determines \
         the TLS versions.",
    )
    .per_broker(),
    Key::unset("ssl.provider", String, NO_EFFECT_DOC).per_broker().no_effect(JVM),
    Key::unset("ssl.secure.random.implementation", String, NO_EFFECT_DOC).per_broker().no_effect(JVM),
    Key::broker("ssl.trustmanager.algorithm", String, "PKIX", NO_EFFECT_DOC).per_broker().no_effect(JVM),
    Key::unset(
        "ssl.truststore.certificates",
        Password,
        "The trusted CA certificates for clients and other brokers in PEM format, as an alternative to a trust store \
         file. It has Kafka's type `password` but is not secret, so it can be changed dynamically.",
    )
    .per_broker(),
    Key::unset(
        "ssl.truststore.location",
        String,
        "The trust store with the CA certificates for clients and other brokers: a file, or a directory of `*.crt` and \
         `*.pem` files.",
    )
    .per_broker(),
    Key::unset(
        "ssl.truststore.password",
        Password,
        "The password of the trust store file. Without it, the file's integrity is not checked.",
    ),
    Key::broker(
        "ssl.truststore.type",
        String,
        "JKS",
        "The trust store format: JKS, PKCS12 or PEM. The actual format is detected from the file's content.",
    )
    .per_broker(),
];

fn check_engine_factory(class: &str) -> Result<(), std::string::String> {
    if ["", DEFAULT_ENGINE_FACTORY].contains(&class) {
        Ok(())
    } else {
        Err("Java classes cannot be loaded; remove it".into())
    }
}
