//! Resolves all network settings: the listeners for clients, brokers, controllers and HTTP, and the security of
//! outbound connections.

use std::collections::BTreeMap;
use std::path::Path;

use security::Secret;

use super::certificates::MadeCertificates;
use super::http_listener::{HEALTH, HttpAddress, HttpListener, HttpLogin, HttpService, HttpWish, SCHEMAS};
use super::key::split_list;
use super::layers::{Layers, Source};
use super::listeners::{self, Listener};
use super::membership::{Membership, USUAL_NAME};
use super::peer_security::PeerSecurity;
use super::reader::{Reader, or_told};
use super::roles::Roles;
use super::secured::Secured;
use super::security_config::{Listeners, SecurityConfig};
use super::source::Origin;

/// The resolved listener and security settings.
#[derive(Default)]
pub(super) struct Reach {
    pub(super) listeners: Vec<Listener>,
    pub(super) inter_broker_listener: Option<String>,
    pub(super) membership: Option<Membership>,
    pub(super) http: Option<HttpListener>,
    pub(super) registry: Option<HttpListener>,
    pub(super) security: SecurityConfig,
}

/// Returns the security protocol of each listener name (`listener.security.protocol.map`).
///
/// # Errors
/// A message that names the entry.
pub(super) fn protocols(layers: &Layers) -> Result<BTreeMap<String, String>, String> {
    let (map, source) = ("listener.security.protocol.map", layers.source());
    let text = layers.value(map).map(|value| value.to_string()).unwrap_or_default();
    let mut protocols =
        listeners::parse_protocols(&text).map_err(|problem| format!("{}: {problem}", source.place(map)))?;
    if source.get(map).is_none() {
        listeners::add_controllers(&mut protocols, &source.controller_names());
    }
    Ok(protocols)
}

impl Reader<'_> {
    /// Reads all listener and security settings. Errors are added to `problems`, each with its remedy.
    pub(super) fn reach(&self, data_dir: &Path, problems: &mut Vec<String>) -> Reach {
        let before = problems.len();
        let (mut listeners, mut of_controllers) = or_told(self.listeners(), problems);
        let inter_broker_listener = or_told(self.inter_broker_listener(&listeners), problems);
        let to_secure = Listeners {
            of_clients: &mut listeners,
            of_controllers: &mut of_controllers,
            inter_broker: inter_broker_listener.as_deref(),
        };
        let security = SecurityConfig::read(self.0, to_secure, data_dir, problems);
        let is_secured = problems.len() == before;
        let membership = or_told(self.membership(of_controllers, is_secured), problems);
        let http = if self.0.source().running_roles() == Roles::Controller {
            let beside = membership.as_ref().and_then(|membership| membership.listeners().into_iter().next());
            [or_told(self.http(HEALTH, beside.as_ref()), problems), None]
        } else {
            [HEALTH, SCHEMAS].map(|service| or_told(self.http(service, listeners.first()), problems))
        };
        let over_http = http.iter().flatten().map(|wish| &*wish.listener.listener);
        let made = MadeCertificates::for_listeners(data_dir, listeners.iter().chain(over_http));
        let secure =
            |wish: HttpWish| wish.secure(&Secured { layers: self.0, certificates: None }, made.clone(), &listeners);
        // Skip this if the Kafka listeners had errors, which would be reported twice.
        let [http, registry] = http.map(|wish| or_told(wish.filter(|_| is_secured).map(secure).transpose(), problems));
        Reach { listeners, inter_broker_listener, membership, http, registry, security }
    }

    /// Returns the client listeners and the controller listeners.
    fn listeners(&self) -> Result<(Vec<Listener>, Vec<Listener>), String> {
        let source = self.0.source();
        let controllers = source.controller_listeners();
        let is_of_clients = |listener: &Listener| !listeners::is_among(&controllers, &listener.name);
        let place = |name: &'static str| move |problem: String| format!("{}: {problem}", source.place(name));
        let advertised = source.get("advertised.listeners").filter(|setting| !setting.value.trim().is_empty());
        let text = match (source.get("listeners"), advertised) {
            (None, Some(setting)) => match setting.origin {
                Origin::Environment(_) => listeners::listeners_for(&setting.value),
                _ if source.accounts.are_owners => listeners::listeners_for(&setting.value),
                _ => "PLAINTEXT://:9092".into(),
            },
            (None, None) => source.default_listeners().into(),
            _ => self.text("listeners").unwrap_or_default(),
        };
        // A single node does not open controller listeners.
        let unopened = if source.nodes()?.is_empty() { &controllers[..] } else { &[] };
        let found = listeners::parse_listeners(&text, &protocols(self.0)?, unopened).map_err(place("listeners"))?;
        if source.running_roles() == Roles::Controller {
            return self.controller_only_listeners(found, &controllers).map(|found| (Vec::new(), found));
        }
        if !found.iter().any(is_of_clients) {
            return Err(place("listeners")(listeners::NO_CLIENTS.to_owned()));
        }
        let mut outcome = Ok(());
        for (advertised, source) in self.0.values_of("advertised.listeners") {
            let mut advertising = found.clone();
            outcome = listeners::advertise(&advertised.to_string(), &mut advertising, &controllers);
            if outcome.is_ok() {
                return Ok(advertising.into_iter().partition(is_of_clients));
            }
            if source == Source::StaticBroker {
                break;
            }
            // A dynamic value that was set for different listeners is ignored, because it must not prevent startup.
            outcome = Ok(());
        }
        outcome.map_err(place("advertised.listeners"))?;
        Ok(found.into_iter().partition(is_of_clients))
    }

    /// A controller-only node serves no clients. Compose files often share the listener settings of the brokers with it.
    fn controller_only_listeners(&self, mut found: Vec<Listener>, names: &[String]) -> Result<Vec<Listener>, String> {
        const KEY: &str = "advertised.listeners";
        let source = self.0.source();
        found.retain(|listener| listeners::is_among(names, &listener.name));
        let advertised = source.get(KEY).map_or("", |setting| &setting.value);
        listeners::advertise(advertised, &mut found, &listeners::names(advertised))
            .map_err(|problem| format!("{}: {problem}", source.place(KEY)))?;
        Ok(found)
    }

    /// Returns the name of the inter-broker listener. Always `None` on a single node.
    fn inter_broker_listener(&self, listeners: &[Listener]) -> Result<Option<String>, String> {
        const KEY: &str = "inter.broker.listener.name";
        const PROTOCOL: &str = "security.inter.broker.protocol";
        const DEFAULT: &str = "PLAINTEXT";
        let source = self.0.source();
        if listeners.is_empty() || source.nodes().is_ok_and(|nodes| nodes.is_empty()) {
            return Ok(None);
        }
        let find = |name: &str| listeners.iter().find(|listener| listener.name.eq_ignore_ascii_case(name));
        let protocol = source.get(PROTOCOL).map(|setting| &*setting.value).filter(|protocol| !protocol.is_empty());
        let Some(name) = self.text(KEY).filter(|name| !name.is_empty()) else {
            let name = protocol.unwrap_or(DEFAULT);
            return match find(name) {
                Some(_) => Ok(Some(name.to_owned())),
                None if name == DEFAULT => Ok(None),
                None => Err(format!(
                    "{}: no listener is named {name}; set {KEY} to the inter-broker listener",
                    source.place(PROTOCOL)
                )),
            };
        };
        let Some(listener) = find(&name) else {
            let names: Vec<&str> = listeners.iter().map(|listener| &*listener.name).collect();
            let names = names.join(", ");
            return Err(format!(
                "{}: {name} is not the name of a client listener; the client listeners are {names}",
                source.place(KEY)
            ));
        };
        match protocol.filter(|protocol| *protocol != listener.security.protocol.name()) {
            Some(protocol) => Err(format!(
                "{} is {protocol}, but listener {name}, selected by {KEY}, uses {}; remove the first setting",
                source.place(PROTOCOL),
                listener.security.protocol.name()
            )),
            None => Ok(Some(name.to_uppercase())),
        }
    }

    fn membership(&self, listeners: Vec<Listener>, is_secured: bool) -> Result<Option<Membership>, String> {
        let source = self.0.source();
        let nodes = source.nodes().unwrap_or_default();
        if nodes.is_empty() {
            // Errors in the controller list were already reported by `listeners`.
            return Ok(None);
        }
        let (interval, session) = ("broker.heartbeat.interval.ms", "broker.session.timeout.ms");
        if self.unsigned(interval) == 0 || self.unsigned(interval).saturating_mul(2) > self.unsigned(session) {
            return Err(format!("{} must be at least 1, and at most half of {session}", source.place(interval)));
        }
        let secret = self.text("ottla.cluster.secret").filter(|secret| !secret.is_empty()).map(Secret::new);
        let (own, machine) = (source.own_node.clone(), source.machine.clone());
        let (usual, unlisted, security) = (self.usual_listener()?, source.unlisted.clone(), PeerSecurity::default());
        let mut membership = Membership {
            nodes,
            own,
            listeners,
            usual,
            unlisted,
            machine,
            secret,
            password: None,
            requires_certificates: false,
            security,
        };
        if is_secured {
            membership.secure(self.0)?;
        }
        Ok(Some(membership))
    }

    /// The quorum listener if `listeners` has none. As in Kafka, a broker-only node takes the security protocol of the
    /// controllers from `controller.listener.names` and the protocol map.
    fn usual_listener(&self) -> Result<Listener, String> {
        let source = self.0.source();
        let names = source.controller_names();
        let name = names.first().map_or(USUAL_NAME.to_owned(), |name| name.to_uppercase());
        let protocols = protocols(self.0)?;
        if source.running_roles() != Roles::Broker || !protocols.contains_key(&name) {
            return Ok(Listener::new(USUAL_NAME, "", 0));
        }
        Ok(listeners::parse_listeners(&format!("{name}://:0"), &protocols, &[])?.remove(0))
    }

    /// Returns the address of an HTTP service. The default is its usual port on the host of the first listener.
    fn http(&self, service: HttpService, kafka: Option<&Listener>) -> Result<Option<HttpWish>, String> {
        let source = self.0.source();
        let (setting, login) = (self.text(service.key), self.text("ottla.http.login"));
        // `ottla.users` opens the Kafka listener to other machines, but the HTTP listeners stay on loopback by
        // default.
        let is_opened = source.accounts.are_owners && source.is_alone() && source.get("listeners").is_none();
        let here = kafka.filter(|_| is_opened).map(|kafka| Listener::new(service.listener, "localhost", kafka.port));
        let address = match &setting {
            Some(text) => {
                HttpAddress::parse(text).map_err(|problem| format!("{}: {problem}", source.place(service.key)))?
            }
            None => here.as_ref().or(kafka).map(|kafka| HttpAddress::beside(kafka, service.usual_port)),
        };
        let hosts = self.text("ottla.http.hosts").map(|text| split_list(&text)).unwrap_or_default();
        let wish = |address: HttpAddress| HttpWish {
            listener: HttpListener::open(service, &address, setting.is_some()).by_names(hosts),
            login: login.as_deref().and_then(HttpLogin::parse),
            address,
        };
        Ok(address.map(wish))
    }
}
