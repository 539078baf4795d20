//! Sample client settings for a broker secured with `ottla.users`. Passwords appear only as placeholders.

use super::broker_config::BrokerConfig;

impl BrokerConfig {
    /// Returns client settings for connecting to `port`, or `None` unless the broker generates its own certificates.
    pub fn sample_client_settings(&self, port: u16) -> Option<String> {
        let ca_path = std::path::absolute(self.certificates.as_ref()?.ca_path()).ok()?;
        let (ca_path, user) = (ca_path.display(), self.users.keys().next()?);
        let listener = self.listeners.iter().find(|listener| listener.security.sasl.is_some())?;
        let address = match &listener.advertised {
            Some((host, port)) => format!("{host}:{port}"),
            None => format!("localhost:{port}"),
        };
        let mechanism = listener.security.sasl.as_ref()?.mechanisms.first()?;
        let (module, go_template, dapr) = match mechanism.name() {
            "SCRAM-SHA-512" => ("scram.Scram", "scram.Auth{User: USER, Pass: PASSWORD}.AsSha512Mechanism()", "SHA-512"),
            "SCRAM-SHA-256" => ("scram.Scram", "scram.Auth{User: USER, Pass: PASSWORD}.AsSha256Mechanism()", "SHA-256"),
            "PLAIN" => ("plain.Plain", "plain.Auth{User: USER, Pass: PASSWORD}.AsMechanism()", "PLAIN"),
            _ => return None,
        };
        let (java_user, go_auth) =
            (user.replace('\\', "\\\\").replace('"', "\\\""), go_template.replace("USER", &format!("{user:?}")));
        Some(format!(
            "clients authenticate as {user}; clients on other machines must use this host's name instead of localhost, and \
             need a copy of {ca_path}. Client settings:\n\
             Java, Kafka's tools (--command-config FILE):\n\
             \x20 bootstrap.servers={address}\n\
             \x20 security.protocol=SASL_SSL\n\
             \x20 sasl.mechanism={mechanism}\n\
             \x20 sasl.jaas.config=org.apache.kafka.common.security.{module}LoginModule required username=\"{java_user}\" \
             password=\"PASSWORD\";\n\
             \x20 ssl.truststore.type=PEM\n\
             \x20 ssl.truststore.location={ca_path}\n\
             librdkafka (C, Python, .NET, Node.js):\n\
             \x20 bootstrap.servers={address}\n\
             \x20 security.protocol=SASL_SSL\n\
             \x20 sasl.mechanisms={mechanism}\n\
             \x20 sasl.username={user}\n\
             \x20 sasl.password=PASSWORD\n\
             \x20 ssl.ca.location={ca_path}\n\
             Go (franz-go), where roots is an x509.CertPool with that file:\n\
             \x20 kgo.SeedBrokers(\"{address}\"), kgo.DialTLSConfig(&tls.Config{{RootCAs: roots}}), kgo.SASL({go_auth})\n\
             Dapr, in the metadata of pubsub.kafka, where CA is the content of that file:\n\
             \x20 - {{ name: brokers, value: \"{address}\" }}\n\
             \x20 - {{ name: authType, value: password }}\n\
             \x20 - {{ name: saslMechanism, value: {dapr} }}\n\
             \x20 - {{ name: saslUsername, value: {user:?} }}\n\
             \x20 - {{ name: saslPassword, value: PASSWORD }}\n\
             \x20 - {{ name: caCert, value: CA }}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use crate::resolved::broker_config::BrokerConfig;

    #[test]
    fn sample_settings_contain_everything_but_the_password() {
        let sample_for = |set: &[&str]| BrokerConfig::for_tests(set).sample_client_settings(7);
        let sample = sample_for(&["ottla.users=ann:hunter2", "sasl.enabled.mechanisms=PLAIN"]).unwrap();
        for line in [
            "  bootstrap.servers=localhost:7\n",
            "PlainLoginModule required username=\"ann\" password=\"PASSWORD\";\n",
            "kgo.SASL(plain.Auth{User: \"ann\", Pass: PASSWORD}.AsMechanism())\n",
            "  - { name: saslUsername, value: \"ann\" }\n",
        ] {
            assert!(sample.contains(line), "{line}{sample}");
        }
        assert!(!sample.contains("hunter2") && sample.len() < 4096, "the sample has no password and is short");
        assert_eq!(sample_for(&[]), None);
    }
}
