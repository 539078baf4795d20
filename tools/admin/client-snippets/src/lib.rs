//! Generates short connection examples for common Kafka clients, with the listener's address and security settings
//! filled in. Passwords are left as placeholders. Does no I/O.
//!
//! Each example is a file in `templates/`. A line that starts with `@condition` is included only if `ConnectionSettings::has` is
//! true for that condition, and `{name}` placeholders are substituted.

/// The settings that a client needs to connect.
#[derive(Clone, Copy, Debug)]
pub struct ConnectionSettings<'a> {
    /// The bootstrap servers, as `host:port`.
    pub brokers: &'a [String],
    /// Whether the listener uses TLS.
    pub has_tls: bool,
    /// The authentication method.
    pub authn: ClientAuthn<'a>,
    /// The PEM certificate of the CA that signed the broker's certificate, if known.
    pub ca_pem: Option<&'a str>,
    /// The topic that the example produces to.
    pub topic: &'a str,
}

/// How a client authenticates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientAuthn<'a> {
    /// No authentication.
    None,
    /// SASL with a user name and password.
    Password {
        /// The SASL mechanism name, as in `sasl.mechanism`.
        mechanism: &'a str,
        /// The user name, if known.
        user: Option<&'a str>,
    },
    /// A TLS client certificate.
    Certificate,
}

/// A generated example.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snippet {
    /// The one-word name that selects the example.
    pub name: &'static str,
    /// The display name of the client or tool.
    pub title: &'static str,
    /// The conventional file name.
    pub file: &'static str,
    /// The file's content.
    pub text: String,
}

/// The name, title, file name and template of each example.
const TEMPLATES: [[&str; 4]; 10] = [
    ["properties", "Kafka's tools, ottla", "client.properties", include_str!("../templates/client.properties")],
    ["java", "Java", "Produce.java", include_str!("../templates/Produce.java")],
    ["spring", "Spring Boot", "application.properties", include_str!("../templates/application.properties")],
    ["python", "Python (confluent-kafka)", "produce.py", include_str!("../templates/produce.py")],
    ["go", "Go (franz-go)", "main.go", include_str!("../templates/main.go")],
    ["node", "Node.js (kafkajs)", "produce.js", include_str!("../templates/produce.js")],
    ["csharp", "C# (Confluent.Kafka)", "Program.cs", include_str!("../templates/Program.cs")],
    ["dapr", "Dapr", "pubsub.yaml", include_str!("../templates/pubsub.yaml")],
    ["kcat", "kcat", "kcat.sh", include_str!("../templates/kcat.sh")],
    ["compose", "Docker Compose", "compose.yaml", include_str!("../templates/compose.yaml")],
];

/// The names of all examples.
pub fn names() -> impl Iterator<Item = &'static str> {
    TEMPLATES.iter().map(|[name, ..]| *name)
}

/// Generates all examples for the given connection settings.
pub fn all(settings: &ConnectionSettings<'_>) -> Vec<Snippet> {
    let filled =
        |[name, title, file, template]: [&'static str; 4]| Snippet { name, title, file, text: settings.fill(template) };
    TEMPLATES.map(filled).into()
}

/// Picks the strongest password-based SASL mechanism that a listener offers. Token mechanisms are skipped, because
/// obtaining a token depends on the identity provider.
pub fn strongest_mechanism<'a>(offered: impl Iterator<Item = &'a str> + Clone) -> Option<&'a str> {
    ["SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"].iter().find_map(|wanted| offered.clone().find(|name| name == wanted))
}

/// Whether the text can be embedded in any language's string literal without escaping.
fn needs_no_escaping(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.@".contains(c))
}

impl ConnectionSettings<'_> {
    /// Evaluates a template line's condition.
    fn has(&self, condition: &str) -> bool {
        let (is_unauthenticated, uses_certificate) =
            (self.authn == ClientAuthn::None, self.authn == ClientAuthn::Certificate);
        match condition {
            "tls" => self.has_tls,
            "clear" => !self.has_tls,
            "password" => matches!(self.authn, ClientAuthn::Password { .. }),
            "certificate" => uses_certificate,
            "uncertified" => self.has_tls && !uses_certificate,
            "open" => is_unauthenticated && !self.has_tls,
            "trusting" => is_unauthenticated && self.has_tls,
            "secured" => self.has_tls || !is_unauthenticated,
            "local" => self.brokers.iter().any(|broker| is_local(broker)),
            _ => false,
        }
    }

    fn fill(&self, template: &str) -> String {
        let (mut filled, values) = (String::new(), self.values());
        for line in template.lines() {
            let line = match line.strip_prefix('@').and_then(|line| line.split_once(' ')) {
                Some((condition, line)) if self.has(condition) => line,
                Some(_) => continue,
                None => line,
            };
            let fill = |line: String, (name, value): &(&str, String)| line.replace(&format!("{{{name}}}"), value);
            let line = values.iter().fold(line.to_owned(), fill);
            match line.strip_suffix("{authority}") {
                // Indent every line of the certificate like the placeholder.
                Some(indentation) => {
                    let ca_pem = self.ca_pem.unwrap_or("PASTE THE CONTENTS OF ca.pem").lines();
                    ca_pem.for_each(|line| filled.extend([indentation, line, "\n"]));
                }
                None => filled.extend([&line, "\n"]),
            }
        }
        filled
    }

    /// The placeholder names and their values.
    fn values(&self) -> [(&'static str, String); 15] {
        let (mechanism, user) = match self.authn {
            ClientAuthn::Password { mechanism, user } => {
                (mechanism, user.filter(|user| needs_no_escaping(user)).unwrap_or("NAME"))
            }
            _ => ("", ""),
        };
        let protocol = match (self.has("password"), self.has_tls) {
            (false, false) => ["PLAINTEXT", "Plaintext"],
            (false, true) => ["SSL", "Ssl"],
            (true, false) => ["SASL_PLAINTEXT", "SaslPlaintext"],
            (true, true) => ["SASL_SSL", "SaslSsl"],
        };
        let (java, go_package, go, net, dapr) = match mechanism {
            "SCRAM-SHA-512" => {
                ("scram.ScramLoginModule", "scram", "scram.Auth{…}.AsSha512Mechanism()", "ScramSha512", "SHA-512")
            }
            "SCRAM-SHA-256" => {
                ("scram.ScramLoginModule", "scram", "scram.Auth{…}.AsSha256Mechanism()", "ScramSha256", "SHA-256")
            }
            _ => ("plain.PlainLoginModule", "plain", "plain.Auth{…}.AsMechanism()", "Plain", "PLAINTEXT"),
        };
        let quoted: Vec<String> = self.brokers.iter().map(|broker| format!("\"{broker}\"")).collect();
        let container_brokers: Vec<String> = self.brokers.iter().map(|broker| for_containers(broker)).collect();
        let port = self.brokers.first().and_then(|broker| broker.rsplit_once(':')).map_or("9092", |(_, port)| port);
        [
            ("brokers", self.brokers.join(",")),
            ("quoted_brokers", quoted.join(", ")),
            ("brokers_of_containers", container_brokers.join(",")),
            ("port", port.to_owned()),
            ("topic", self.topic.to_owned()),
            ("protocol", protocol[0].to_owned()),
            ("net_protocol", protocol[1].to_owned()),
            ("mechanism", mechanism.to_owned()),
            ("js_mechanism", mechanism.to_lowercase()),
            ("net_mechanism", net.to_owned()),
            ("dapr_mechanism", dapr.to_owned()),
            ("java_module", java.to_owned()),
            ("go_package", go_package.to_owned()),
            ("go_login", go.replace('…', &format!("User: \"{user}\", Pass: \"PASSWORD\""))),
            ("user", user.to_owned()),
        ]
    }
}

/// Whether the address is a loopback address.
fn is_local(broker: &str) -> bool {
    let host = broker.rsplit_once(':').map_or(broker, |(host, _)| host);
    host.eq_ignore_ascii_case("localhost") || host.starts_with("127.") || host == "[::1]"
}

/// Rewrites a loopback address so that containers on the same host can reach it.
fn for_containers(broker: &str) -> String {
    match broker.rsplit_once(':') {
        Some((_, port)) if is_local(broker) => format!("host.docker.internal:{port}"),
        _ => broker.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CA_PEM: &str = "-----BEGIN CERTIFICATE-----\nMII=\n-----END CERTIFICATE-----\n";

    fn snippets(has_tls: bool, authn: ClientAuthn<'_>) -> Vec<Snippet> {
        let brokers = ["localhost:9092".to_owned(), "kafka-2:9092".to_owned()];
        all(&ConnectionSettings { brokers: &brokers, has_tls, authn, ca_pem: Some(CA_PEM), topic: "orders" })
    }

    #[test]
    fn all_placeholders_are_filled_for_every_authn_method() {
        let password = |mechanism| ClientAuthn::Password { mechanism, user: Some("alice") };
        let methods = [
            (false, ClientAuthn::None),
            (true, ClientAuthn::None),
            (true, ClientAuthn::Certificate),
            (false, password("PLAIN")),
            (true, password("SCRAM-SHA-256")),
            (true, password("SCRAM-SHA-512")),
        ];
        for (has_tls, authn) in methods {
            for Snippet { name, text, .. } in snippets(has_tls, authn) {
                let snippet_count = snippets(false, ClientAuthn::None).len();
                assert_eq!(snippet_count, TEMPLATES.len());
                let is_unfilled = |placeholder: &str| text.contains(&format!("{{{placeholder}}}"));
                let settings = ConnectionSettings { brokers: &[], has_tls, authn, ca_pem: None, topic: "" };
                assert!(!settings.values().iter().any(|(placeholder, _)| is_unfilled(placeholder)), "{name}: {text}");
                assert!(
                    !text.lines().any(|line| line.starts_with('@')) && !text.contains("{authority}"),
                    "{name}: {text}"
                );
                assert!(text.contains("9092"), "{name}: {text}");
                let has_password = matches!(authn, ClientAuthn::Password { .. });
                assert_eq!(text.contains("PASSWORD"), has_password, "{name}: {text}");
                assert_eq!(text.contains("alice"), has_password, "{name}: {text}");
                let mentions_ca = text.contains("ca.pem") || text.contains("MII=");
                assert_eq!(mentions_ca, has_tls, "{name}: {text}");
            }
        }
    }

    #[test]
    fn multiline_certificate_keeps_the_placeholder_indentation() {
        let text = snippets(true, ClientAuthn::None).into_iter().find(|snippet| snippet.name == "dapr").unwrap().text;
        assert!(text.ends_with(
            "value: |\n        -----BEGIN CERTIFICATE-----\n        MII=\n        -----END CERTIFICATE-----\n"
        ));
    }

    #[test]
    fn unsafe_user_name_is_replaced_with_a_placeholder() {
        let authn = ClientAuthn::Password { mechanism: "PLAIN", user: Some("a\"; rm -rf /") };
        assert!(
            snippets(false, authn)
                .iter()
                .all(|snippet| !snippet.text.contains("rm -rf") && snippet.text.contains("NAME"))
        );
    }

    #[test]
    fn strongest_password_mechanism_is_chosen() {
        let chosen = |offered: &str| strongest_mechanism(offered.split(',')).map(str::to_owned);
        assert_eq!(chosen("PLAIN,SCRAM-SHA-256").as_deref(), Some("SCRAM-SHA-256"));
        assert_eq!(chosen("OAUTHBEARER"), None);
    }
}
