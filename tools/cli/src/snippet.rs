//! `ottla snippet`: prints client code or configuration that connects with this tool's settings. Works offline.

use std::path::Path;

use clap::Args;
use clap::builder::PossibleValuesParser;
use client::Target;
use client_snippets::{ClientAuthn, ConnectionSettings};
use security::Mechanism;
use toolkit::error::{Failure, Outcome};
use toolkit::properties::Properties;
use toolkit::small_file::read_text;
use toolkit::terminal_output::{OutputArgs, print_result};

#[derive(Debug, Args)]
pub(crate) struct SnippetArgs {
    /// Client library or tool
    #[arg(value_name = "CLIENT", value_parser = PossibleValuesParser::new(client_snippets::names()))]
    client: String,
    /// Topic name to use in the snippet
    #[arg(long, value_name = "NAME", default_value = "orders")]
    topic: String,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) fn run(args: &SnippetArgs, properties: &Properties, target: &Target) -> Outcome {
    let (tls, authentication) = (&target.security.tls, &target.security.sasl);
    let authentication = match authentication {
        Some(authentication) if authentication.mechanism() == Mechanism::OAuthBearer => {
            return Err(Failure::Input(
                "no snippet is available for OAUTHBEARER, because obtaining a token depends on your identity \
                 provider"
                    .into(),
            ));
        }
        Some(authentication) => {
            ClientAuthn::Password { mechanism: authentication.mechanism().name(), user: authentication.user() }
        }
        None if tls.is_some() && has_certificate(properties) => ClientAuthn::Certificate,
        None => ClientAuthn::None,
    };
    let brokers: Vec<String> = target.bootstrap.split(',').map(|broker| broker.trim().to_owned()).collect();
    let ca_certificate = tls.as_ref().and_then(|_| ca_certificate(properties));
    let (has_tls, topic) = (tls.is_some(), args.topic.as_str());
    let settings = ConnectionSettings {
        brokers: &brokers,
        has_tls,
        authn: authentication,
        ca_pem: ca_certificate.as_deref(),
        topic,
    };
    let wanted = client_snippets::all(&settings).into_iter().find(|snippet| snippet.name == args.client);
    let text = wanted.map(|snippet| snippet.text).unwrap_or_default();
    let steps = next_steps(&text, properties, settings.ca_pem.is_some());
    print_result(args.output, &serde_json::json!({ "client": args.client, "text": text, "next_steps": steps }), &text)?;
    if !steps.is_empty() {
        // Use standard error, so that redirected output contains only the snippet.
        eprintln!("\nottla: next steps: {}", steps.join("; "));
    }
    Ok(())
}

/// Lists the manual steps that the snippet requires.
fn next_steps(text: &str, properties: &Properties, is_ca_pem: bool) -> Vec<String> {
    let has = |word: &str| text.contains(word);
    let truststore_path = properties.get("ssl.truststore.location").or_else(|| properties.get("ssl.ca.location"));
    let ca_certificate = truststore_path.filter(|_| is_ca_pem).unwrap_or("the CA certificate");
    let all = [
        has("PASSWORD").then(|| "replace PASSWORD with the user's password".to_owned()),
        has("ca.pem").then(|| format!("copy {ca_certificate} to ca.pem in the same directory")),
        has("client.pem").then(|| "copy the client's certificate and key to client.pem".to_owned()),
        has("client.crt").then(|| "copy the client's certificate to client.crt and its key to client.key".to_owned()),
    ];
    all.into_iter().flatten().collect()
}

fn has_certificate(properties: &Properties) -> bool {
    ["ssl.keystore.location", "ssl.keystore.key", "ssl.certificate.location"]
        .iter()
        .any(|key| properties.get(key).is_some())
}

/// Returns the CA certificate named by the properties, if it is in PEM format.
fn ca_certificate(properties: &Properties) -> Option<String> {
    let given = properties.get("ssl.truststore.certificates").or_else(|| properties.get("ssl.ca.pem"));
    let file = || properties.get("ssl.truststore.location").or_else(|| properties.get("ssl.ca.location"));
    let text = given.map(str::to_owned).or_else(|| read_text(Path::new(file()?)).ok());
    text.filter(|text| text.contains("-----BEGIN CERTIFICATE-----"))
}
