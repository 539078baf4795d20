//! Client TLS and SASL settings, read from Java or librdkafka client properties.

use crate::{ClientTls, SaslClient, SettingLookup, TlsSettings};
use std::sync::Arc;

/// The optional TLS and SASL settings of a client's connections.
#[derive(Default)]
pub struct ClientSecurity {
    /// The TLS settings, if `security.protocol` is `SSL` or `SASL_SSL`.
    pub tls: Option<ClientTls>,
    /// The SASL settings, if `security.protocol` is `SASL_PLAINTEXT` or `SASL_SSL`.
    pub sasl: Option<SaslClient>,
}

impl ClientSecurity {
    /// Returns settings without TLS or SASL.
    pub fn plaintext() -> Arc<ClientSecurity> {
        Arc::default()
    }

    /// Reads `security.protocol` and the `ssl.*` and `sasl.*` settings that it requires. Files are read once, here.
    ///
    /// # Errors
    /// A message that names the missing or invalid setting and the remedy.
    pub fn read(get: SettingLookup<'_>) -> Result<Arc<ClientSecurity>, String> {
        let protocol =
            get("security.protocol").map(|protocol| protocol.trim().to_ascii_uppercase()).unwrap_or_default();
        let (has_tls, has_sasl) = match protocol.as_str() {
            "" | "PLAINTEXT" => (false, false),
            "SSL" => (true, false),
            "SASL_PLAINTEXT" => (false, true),
            "SASL_SSL" => (true, true),
            _ => return Err("security.protocol must be one of PLAINTEXT, SSL, SASL_PLAINTEXT and SASL_SSL".into()),
        };
        let tls = if has_tls { Some(ClientTls::load(&TlsSettings::for_client(get)?)?) } else { None };
        let sasl = if has_sasl { Some(SaslClient::read(get)?) } else { None };
        Ok(Arc::new(ClientSecurity { tls, sasl }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Mechanism;
    use std::collections::BTreeMap;

    fn read(settings: &[(&str, &str)]) -> Result<Arc<ClientSecurity>, String> {
        let settings: BTreeMap<&str, &str> = settings.iter().copied().collect();
        ClientSecurity::read(&|key| settings.get(key).map(|value| (*value).to_owned()))
    }

    #[test]
    fn java_and_librdkafka_properties_are_equivalent() {
        let java = [
            ("security.protocol", "SASL_PLAINTEXT"),
            ("sasl.mechanism", "PLAIN"),
            (
                "sasl.jaas.config",
                "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"alice\" password=\" a,b \";",
            ),
        ];
        let librdkafka = [
            ("security.protocol", "sasl_plaintext"),
            ("sasl.mechanisms", "PLAIN"),
            ("sasl.username", "alice"),
            ("sasl.password", " a,b "),
        ];
        for settings in [&java[..], &librdkafka] {
            let security = read(settings).unwrap();
            let sasl = security.sasl.as_ref().unwrap();
            assert_eq!(sasl.mechanism(), Mechanism::Plain);
            assert_eq!(sasl.start(0).unwrap().1, b"\0alice\0 a,b ");
            assert!(security.tls.is_none() && !format!("{sasl:?}").contains("a,b"));
        }
        for settings in [&[][..], &[("security.protocol", "PLAINTEXT"), ("sasl.mechanism", "GSSAPI")]] {
            assert!(read(settings).is_ok_and(|security| security.tls.is_none() && security.sasl.is_none()));
        }
    }

    #[test]
    fn missing_settings_are_reported_with_an_example() {
        let protocol = ("security.protocol", "SASL_PLAINTEXT");
        let mechanism = ("sasl.mechanism", "SCRAM-SHA-512");
        for (settings, reason) in [
            (vec![("security.protocol", "SASL")], "security.protocol must be one of PLAINTEXT, SSL,"),
            (vec![protocol], "sasl.mechanism is not set, and Kafka's default, GSSAPI, is not supported: set it to"),
            (vec![protocol, ("sasl.mechanism", "GSSAPI")], "sasl.mechanism: GSSAPI (Kerberos) is not supported"),
            (
                vec![protocol, mechanism],
                "the SASL username is missing: set \
                 sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=\"NAME\"",
            ),
            (
                vec![protocol, mechanism, ("sasl.username", "alice")],
                "the SASL password is missing: set sasl.jaas.config=",
            ),
            (
                vec![protocol, mechanism, ("sasl.jaas.config", "C required;")],
                "sasl.jaas.config: C is not a login module for",
            ),
            (
                vec![protocol, mechanism, ("sasl.jaas.config", "C required")],
                "sasl.jaas.config: line 1, column 11: expected ';'",
            ),
        ] {
            let error = read(&settings).err().unwrap();
            assert!(error.starts_with(reason), "{error}");
        }
    }
}
