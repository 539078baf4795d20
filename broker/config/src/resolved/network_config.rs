//! Resolves all network settings: the listeners for clients, brokers, controllers and HTTP, and the security of
//! outbound connections.

use std::collections::BTreeMap;
use std::path::Path;

use security::Secret;

use super::membership::Membership;
use super::typed_reader::{TypedReader, or_report};
use crate::security::generated_certificates::GeneratedCertificates;
use crate::security::http_listener::{HttpListener, UnresolvedHttpListener};
use crate::security::peer_security::PeerSecurity;
use crate::security::resolver::SecurityResolver;
use crate::security::security_config::{SecurityConfig, UnresolvedListeners};
use crate::sources::layers::{Layers, ValueSource};
use crate::sources::quorum_settings::DEFAULT_CONTROLLER_LISTENER;
use crate::sources::roles::Roles;
use crate::sources::setting::Origin;
use crate::values::http::{HEALTH_SERVICE, HttpAddress, HttpAuthnLevel, HttpService, REGISTRY_SERVICE};
use crate::values::list::split_list;
use crate::values::listeners::{self, Listener};

/// The resolved listener and security settings.
#[derive(Default)]
pub(super) struct NetworkConfig {
    pub listeners: Vec<Listener>,
    pub inter_broker_listener: Option<String>,
    pub membership: Option<Membership>,
    pub http: Option<HttpListener>,
    pub registry: Option<HttpListener>,
    pub security: SecurityConfig,
}

/// Returns the security protocol of each listener name (`listener.security.protocol.map`).
///
/// # Errors
/// A message that names the entry.
pub(crate) fn protocols(layers: &Layers) -> Result<BTreeMap<String, String>, String> {
    let (map_key, source) = ("listener.security.protocol.map", layers.source());
    let text = layers.value(map_key).map(|value| value.to_string()).unwrap_or_default();
    let mut protocols = listeners::parse_protocols(&text)
        .map_err(|problem| format!("{}: {problem}", source.name_with_origin(map_key)))?;
    if source.get(map_key).is_none() {
        listeners::add_controllers(&mut protocols, &source.controller_names());
        // Files for the image confluent-local rely on this default.
        protocols.insert("PLAINTEXT_HOST".into(), "PLAINTEXT".into());
    }
    Ok(protocols)
}

impl TypedReader<'_> {
    /// Gives a single node's port forwarders to the listeners that `localhost` reaches too.
    fn add_port_forwarders(&self, listeners: &mut [Listener]) {
        if self.text("advertised.listeners").is_some_and(|text| !text.is_empty()) {
            return;
        }
        let forwarders = self.list("ottla.port.forwarders");
        for listener in listeners.iter_mut().filter(|listener| ["", "0.0.0.0"].contains(&listener.host.as_str())) {
            listener.port_forwarders = forwarders.iter().filter_map(|address| address.parse().ok()).collect();
        }
    }

    /// Reads all listener and security settings. Errors are added to `problems`, each with its remedy.
    pub(super) fn network(&self, data_dir: &Path, problems: &mut Vec<String>) -> NetworkConfig {
        let problem_count = problems.len();
        let (mut listeners, mut controller_listeners) = or_report(self.listeners(), problems);
        let inter_broker_listener = or_report(self.inter_broker_listener(&listeners), problems);
        let to_secure = UnresolvedListeners {
            clients: &mut listeners,
            controllers: &mut controller_listeners,
            inter_broker: inter_broker_listener.as_deref(),
        };
        let security = SecurityConfig::read(self.0, to_secure, data_dir, problems);
        let is_security_resolved = problems.len() == problem_count;
        let membership = or_report(self.membership(controller_listeners, is_security_resolved), problems);
        if membership.is_none() {
            self.add_port_forwarders(&mut listeners);
        }
        let http = if self.0.source().running_roles() == Roles::Controller {
            let quorum_listener = membership.as_ref().and_then(|membership| membership.listeners().into_iter().next());
            [or_report(self.http(HEALTH_SERVICE, quorum_listener.as_ref()), problems), None]
        } else {
            [HEALTH_SERVICE, REGISTRY_SERVICE].map(|service| or_report(self.http(service, listeners.first()), problems))
        };
        let http_listeners = http.iter().flatten().map(|unresolved| &*unresolved.listener.listener);
        let generated = GeneratedCertificates::for_listeners(data_dir, listeners.iter().chain(http_listeners));
        let secure = |unresolved: UnresolvedHttpListener| {
            unresolved.resolve_security(
                &SecurityResolver { layers: self.0, certificates: None },
                generated.clone(),
                &listeners,
            )
        };
        // Skip the HTTP listeners' security settings if those of the Kafka listeners had errors, to avoid reporting the
        // same errors twice.
        let [http, registry] = http
            .map(|unresolved| or_report(unresolved.filter(|_| is_security_resolved).map(secure).transpose(), problems));
        NetworkConfig { listeners, inter_broker_listener, membership, http, registry, security }
    }

    /// Returns the client listeners and the controller listeners.
    fn listeners(&self) -> Result<(Vec<Listener>, Vec<Listener>), String> {
        let source = self.0.source();
        let controllers = source.controller_listeners();
        let is_client_listener = |listener: &Listener| !listeners::contains_name(&controllers, &listener.name);
        let with_origin =
            |name: &'static str| move |problem: String| format!("{}: {problem}", source.name_with_origin(name));
        let advertised = source.get("advertised.listeners").filter(|setting| !setting.value.trim().is_empty());
        let text = match (source.get("listeners"), advertised) {
            (None, Some(setting)) => match setting.origin {
                Origin::Environment(_) => listeners::listeners_from_advertised(&setting.value),
                _ if source.accounts.enables_secure_defaults => listeners::listeners_from_advertised(&setting.value),
                _ => "PLAINTEXT://:9092".into(),
            },
            (None, None) => source.default_listeners().into(),
            _ => self.text("listeners").unwrap_or_default(),
        };
        // A single node does not open controller listeners.
        let unopened = if source.nodes()?.is_empty() { &controllers[..] } else { &[] };
        let parsed =
            listeners::parse_listeners(&text, &protocols(self.0)?, unopened).map_err(with_origin("listeners"))?;
        if source.running_roles() == Roles::Controller {
            return self.controller_only_listeners(parsed, &controllers).map(|parsed| (Vec::new(), parsed));
        }
        if !parsed.iter().any(is_client_listener) {
            return Err(with_origin("listeners")(listeners::NO_CLIENT_LISTENER.to_owned()));
        }
        let mut outcome = Ok(());
        for (advertised, source) in self.0.values_by_name("advertised.listeners") {
            let mut candidate = parsed.clone();
            outcome = listeners::advertise(&advertised.to_string(), &mut candidate, &controllers);
            if outcome.is_ok() {
                return Ok(candidate.into_iter().partition(is_client_listener));
            }
            if source == ValueSource::StaticBroker {
                break;
            }
            // Ignore a dynamic `advertised.listeners` value that does not match the current listeners, because it must
            // not prevent startup.
            outcome = Ok(());
        }
        outcome.map_err(with_origin("advertised.listeners"))?;
        Ok(parsed.into_iter().partition(is_client_listener))
    }

    /// Returns the controller listeners of a controller-only node. Client listeners are dropped, because Compose files
    /// often give such a node the same listener settings as the brokers.
    fn controller_only_listeners(&self, mut parsed: Vec<Listener>, names: &[String]) -> Result<Vec<Listener>, String> {
        const KEY: &str = "advertised.listeners";
        let source = self.0.source();
        parsed.retain(|listener| listeners::contains_name(names, &listener.name));
        let advertised = source.get(KEY).map_or("", |setting| &setting.value);
        listeners::advertise(advertised, &mut parsed, &listeners::names(advertised))
            .map_err(|problem| format!("{}: {problem}", source.name_with_origin(KEY)))?;
        Ok(parsed)
    }

    /// Returns the name of the inter-broker listener. Always `None` on a single node.
    fn inter_broker_listener(&self, listeners: &[Listener]) -> Result<Option<String>, String> {
        const KEY: &str = "inter.broker.listener.name";
        const PROTOCOL_KEY: &str = "security.inter.broker.protocol";
        const DEFAULT_NAME: &str = "PLAINTEXT";
        let source = self.0.source();
        if listeners.is_empty() || source.nodes().is_ok_and(|nodes| nodes.is_empty()) {
            return Ok(None);
        }
        let find = |name: &str| listeners.iter().find(|listener| listener.name.eq_ignore_ascii_case(name));
        let protocol = source.get(PROTOCOL_KEY).map(|setting| &*setting.value).filter(|protocol| !protocol.is_empty());
        let Some(name) = self.text(KEY).filter(|name| !name.is_empty()) else {
            let name = protocol.unwrap_or(DEFAULT_NAME);
            return match find(name) {
                Some(_) => Ok(Some(name.to_owned())),
                None if name == DEFAULT_NAME => Ok(None),
                None => Err(format!(
                    "{}: no listener is named {name}; set {KEY} to the inter-broker listener",
                    source.name_with_origin(PROTOCOL_KEY)
                )),
            };
        };
        let Some(listener) = find(&name) else {
            let names: Vec<&str> = listeners.iter().map(|listener| &*listener.name).collect();
            let names = names.join(", ");
            return Err(format!(
                "{}: {name} is not the name of a client listener; the client listeners are {names}",
                source.name_with_origin(KEY)
            ));
        };
        match protocol.filter(|protocol| *protocol != listener.security.protocol.name()) {
            Some(protocol) => Err(format!(
                "{} is {protocol}, but listener {name}, selected by {KEY}, uses {}; remove the first setting",
                source.name_with_origin(PROTOCOL_KEY),
                listener.security.protocol.name()
            )),
            None => Ok(Some(name.to_uppercase())),
        }
    }

    fn membership(&self, listeners: Vec<Listener>, is_security_resolved: bool) -> Result<Option<Membership>, String> {
        let source = self.0.source();
        let nodes = source.nodes().unwrap_or_default();
        if nodes.is_empty() {
            // This is a single node, or the controller list is invalid. `Self::listeners` has already reported that
            // error.
            return Ok(None);
        }
        let (interval_key, session_key) = ("broker.heartbeat.interval.ms", "broker.session.timeout.ms");
        if self.unsigned(interval_key) == 0
            || self.unsigned(interval_key).saturating_mul(2) > self.unsigned(session_key)
        {
            return Err(format!(
                "{} must be at least 1, and at most half of {session_key}",
                source.name_with_origin(interval_key)
            ));
        }
        let secret = self.text("ottla.cluster.secret").filter(|secret| !secret.is_empty()).map(Secret::new);
        let (own_node, hostname) = (source.own_node.clone(), source.hostname.clone());
        let (default_listener, unlisted, security) =
            (self.default_quorum_listener()?, source.unlisted_endpoint.clone(), PeerSecurity::default());
        let mut membership = Membership {
            nodes,
            own_node,
            listeners,
            default_listener,
            unlisted,
            hostname,
            secret,
            password: None,
            requires_certificates: false,
            security,
        };
        if is_security_resolved {
            membership.resolve_security(self.0)?;
        }
        Ok(Some(membership))
    }

    /// Returns the quorum listener to use if the `listeners` setting has no controller listener. As in Kafka, a
    /// broker-only node takes the controllers' security protocol from `controller.listener.names` and
    /// `listener.security.protocol.map`.
    fn default_quorum_listener(&self) -> Result<Listener, String> {
        let source = self.0.source();
        let names = source.controller_names();
        let name = names.first().map_or(DEFAULT_CONTROLLER_LISTENER.to_owned(), |name| name.to_uppercase());
        let protocols = protocols(self.0)?;
        if source.running_roles() != Roles::Broker || !protocols.contains_key(&name) {
            return Ok(Listener::new(DEFAULT_CONTROLLER_LISTENER, "", 0));
        }
        Ok(listeners::parse_listeners(&format!("{name}://:0"), &protocols, &[])?.remove(0))
    }

    /// Returns the address of an HTTP service. The default is its usual port on the host of the first listener.
    fn http(
        &self,
        service: HttpService,
        kafka_listener: Option<&Listener>,
    ) -> Result<Option<UnresolvedHttpListener>, String> {
        let source = self.0.source();
        let (setting, authn_level) = (self.text(service.key), self.text("ottla.http.login"));
        // A standalone node must not expose more because another node has joined it.
        let has_no_cluster_setting = source.is_standalone() || source.lists_own_address;
        // With `ottla.users`, a standalone broker's default Kafka listener is open to other machines. Do not let the
        // HTTP listeners inherit that host: by default they stay on loopback.
        let stays_on_loopback =
            source.accounts.enables_secure_defaults && has_no_cluster_setting && source.get("listeners").is_none();
        let loopback = kafka_listener
            .filter(|_| stays_on_loopback)
            .map(|kafka_listener| Listener::new(service.listener_name, "localhost", kafka_listener.port));
        let address = match &setting {
            Some(text) => HttpAddress::parse(text)
                .map_err(|problem| format!("{}: {problem}", source.name_with_origin(service.key)))?,
            None => loopback
                .as_ref()
                .or(kafka_listener)
                .map(|kafka_listener| HttpAddress::default_for(kafka_listener, service.default_port)),
        };
        let hosts = self.text("ottla.http.hosts").map(|text| split_list(&text)).unwrap_or_default();
        let unresolved = |address: HttpAddress| UnresolvedHttpListener {
            listener: HttpListener::unauthenticated(service, &address, setting.is_some()).with_hosts(hosts),
            authn_level: authn_level.as_deref().and_then(HttpAuthnLevel::parse),
            address,
        };
        Ok(address.map(unresolved))
    }
}
