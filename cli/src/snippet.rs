//! `ottla snippet`: prints client code or configuration that connects with this tool's settings. Works offline.

use std::path::Path;

use clap::Args;
use clap::builder::PossibleValuesParser;
use client::Target;
use security::Mechanism;
use snippets::{ClientAuthn, ConnectionSettings};

use crate::faces::Properties;
use crate::failure::{Failure, Outcome};
use crate::output::say;
use crate::small_file::read_text;

#[derive(Debug, Args)]
pub(crate) struct SnippetArgs {
    /// Client library or tool
    #[arg(value_name = "CLIENT", value_parser = PossibleValuesParser::new(snippets::names()))]
    client: String,
    /// Topic name to use in the snippet
    #[arg(long, value_name = "NAME", default_value = "orders")]
    topic: String,
}

pub(crate) fn run(args: &SnippetArgs, properties: &Properties, target: &Target) -> Outcome {
    let (tls, login) = (&target.security.tls, &target.security.sasl);
    let login = match login {
        Some(login) if login.mechanism() == Mechanism::OAuthBearer => {
            return Err(Failure::Input(
                "no snippet is available for OAUTHBEARER, because obtaining a token depends on your identity \
                 provider"
                    .into(),
            ));
        }
        Some(login) => ClientAuthn::Password { mechanism: login.mechanism().name(), user: login.user() },
        None if tls.is_some() && has_certificate(properties) => ClientAuthn::Certificate,
        None => ClientAuthn::None,
    };
    let brokers: Vec<String> = target.bootstrap.split(',').map(|broker| broker.trim().to_owned()).collect();
    let authority = tls.as_ref().and_then(|_| authority(properties));
    let (has_tls, topic) = (tls.is_some(), args.topic.as_str());
    let access = ConnectionSettings { brokers: &brokers, has_tls, authn: login, ca_pem: authority.as_deref(), topic };
    let wanted = snippets::all(&access).into_iter().find(|snippet| snippet.name == args.client);
    let text = wanted.map(|snippet| snippet.text).unwrap_or_default();
    say(&text)?;
    let left = left_to_do(&text, properties, access.ca_pem.is_some());
    if !left.is_empty() {
        // Use standard error, so that redirected output contains only the snippet.
        eprintln!("\nottla: next steps: {}", left.join("; "));
    }
    Ok(())
}

/// Lists the manual steps that the snippet requires.
fn left_to_do(text: &str, properties: &Properties, is_authority_pem: bool) -> Vec<String> {
    let has = |word: &str| text.contains(word);
    let named = properties.get("ssl.truststore.location").or_else(|| properties.get("ssl.ca.location"));
    let authority = named.filter(|_| is_authority_pem).unwrap_or("the CA certificate");
    let all = [
        has("PASSWORD").then(|| "replace PASSWORD with the user's password".to_owned()),
        has("ca.pem").then(|| format!("copy {authority} to ca.pem in the same directory")),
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
fn authority(properties: &Properties) -> Option<String> {
    let given = properties.get("ssl.truststore.certificates").or_else(|| properties.get("ssl.ca.pem"));
    let file = || properties.get("ssl.truststore.location").or_else(|| properties.get("ssl.ca.location"));
    let text = given.map(str::to_owned).or_else(|| read_text(Path::new(file()?)).ok());
    text.filter(|text| text.contains("-----BEGIN CERTIFICATE-----"))
}
