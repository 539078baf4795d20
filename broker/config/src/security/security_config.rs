//! The broker's resolved security settings.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use security::Secret;

use super::authz::{AuthorizerConfig, DelegationTokenConfig};
use super::generated_certificates::GeneratedCertificates;
use super::peer_security::PeerSecurity;
use super::resolver::SecurityResolver;
use crate::keys::key::Value;
use crate::sources::layers::Layers;
use crate::values::listeners::Listener;

const SHARED_CA_REQUIRED: &str = "\
    the nodes of a cluster need certificates signed by the same CA: create one certificate for all nodes with \
    `ottla cert server NAME…`, and set ssl.keystore.location and ssl.truststore.location on each; if clients already trust \
    a CA that a broker has generated, first copy its certificates/ca.pem to certs/ca.crt, and its ca.key to certs \
    (docs/security.md)";

/// The security settings that are not specific to one listener.
#[derive(Clone, Debug, Default)]
pub(crate) struct SecurityConfig {
    /// `None` if authorization is disabled.
    pub authorizer: Option<AuthorizerConfig>,
    /// SCRAM and PLAIN accounts for every SASL listener, independent of the cluster metadata.
    pub users: BTreeMap<String, Secret>,
    /// The delay before responding to a failed authentication.
    pub failed_authentication_delay: Duration,
    /// `None` if delegation tokens are disabled.
    pub tokens: Option<DelegationTokenConfig>,
    /// The client security settings for connections to other brokers.
    pub inter_broker: PeerSecurity,
    /// Certificates to generate before the listeners open.
    pub certificates: Option<GeneratedCertificates>,
}

/// The broker's listeners, before their security settings are filled in.
pub(crate) struct UnresolvedListeners<'a> {
    pub clients: &'a mut Vec<Listener>,
    pub controllers: &'a mut Vec<Listener>,
    /// The name of the inter-broker listener. `None` means the first listener.
    pub inter_broker: Option<&'a str>,
}

impl SecurityConfig {
    /// Reads the security settings and fills in those of `listeners`. Errors are added to `problems`, each with its
    /// remedy.
    pub(crate) fn read(
        layers: &Layers,
        mut listeners: UnresolvedListeners<'_>,
        data_dir: &Path,
        problems: &mut Vec<String>,
    ) -> SecurityConfig {
        let source = layers.source();
        let certificates = source
            .accounts
            .enables_secure_defaults
            .then(|| GeneratedCertificates::for_listeners(data_dir, listeners.clients.iter()));
        let resolver = SecurityResolver { layers, certificates: certificates.as_ref() };
        let problem_count = problems.len();
        problems.extend(listeners.iter_mut().filter_map(|listener| resolver.resolve_listener(listener).err()));
        let (mut users, mut inter_broker) = (source.accounts.users.clone(), PeerSecurity::default());
        let needs_certificates = listeners.iter_mut().any(|listener| resolver.uses_generated_certificate(listener));
        if source.nodes().is_ok_and(|nodes| !nodes.is_empty()) && problems.len() == problem_count {
            match listeners
                .inter_broker_listener()
                .map(|listener| resolver.inter_broker_security(listener, has_secret(layers)))
            {
                _ if needs_certificates => problems.push(SHARED_CA_REQUIRED.to_owned()),
                Some(Ok(peers)) => inter_broker = peers,
                Some(Err(problem)) => problems.push(problem),
                None => {}
            }
            // Add the inter-broker user to the configured users, so that brokers can authenticate to each other without
            // that user being created first.
            if let Some((user, password)) = inter_broker.get("sasl.username").zip(inter_broker.get("sasl.password")) {
                users.entry(user).or_insert_with(|| Secret::new(password));
            }
        }
        let authorizer = AuthorizerConfig::read(layers).unwrap_or_else(|problem| {
            problems.push(problem);
            None
        });
        let delay_ms = match layers.value("connection.failed.authentication.delay.ms") {
            Some(Value::Integer(ms)) => u64::try_from(ms).unwrap_or(0),
            _ => 0,
        };
        SecurityConfig {
            authorizer,
            users,
            failed_authentication_delay: Duration::from_millis(delay_ms),
            tokens: DelegationTokenConfig::read(layers),
            inter_broker,
            certificates: certificates.filter(|_| needs_certificates),
        }
    }
}

impl UnresolvedListeners<'_> {
    fn iter_mut(&mut self) -> impl Iterator<Item = &mut Listener> {
        self.clients.iter_mut().chain(self.controllers.iter_mut())
    }

    fn inter_broker_listener(&self) -> Option<&Listener> {
        let named = self.clients.iter().find(|listener| Some(&*listener.name) == self.inter_broker);
        named.or(self.clients.first())
    }
}

/// Whether `ottla.cluster.secret` is set.
fn has_secret(layers: &Layers) -> bool {
    layers.value("ottla.cluster.secret").is_some_and(|secret| !secret.to_string().is_empty())
}
