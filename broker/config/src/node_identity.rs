//! Determines this node's identity when it is not configured. All nodes get the same controller list, and each finds
//! its own entry by host name and address.

use std::net::{IpAddr, ToSocketAddrs, UdpSocket};
use std::path::Path;

use client::health::is_loopback_host as is_loopback;
use config_files::properties;
use platform::hostname;
use raft::MemberAddress;
use state::cluster::Image;

use super::resolved::broker_config::BrokerConfig;
use super::resolved::membership::Membership;
use super::sources::quorum_settings::{DEFAULT_CLIENT_PORT, DEFAULT_CONTROLLER_PORT, VOTERS_KEY, parse_node};
use super::sources::roles::Roles;
use super::sources::setting::{Origin, Setting};
use super::sources::static_config::{ConfigSource, UnlistedEndpoint};
use super::values::listeners::{self, Listener};

/// The maximum size of `meta.properties`, the file that stores the node id.
const MAX_META_FILE_BYTES: u64 = 64 << 10;

/// This node's role in the cluster according to the settings alone, before the data directory is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterLayout {
    /// A combined node (broker and controller) without a list of controllers.
    Single,
    /// A combined node whose controller list names only itself. Broker-only nodes may join it.
    OnlyVoter,
    /// A combined node with a list of several controllers.
    MultiVoter,
    /// A broker-only or controller-only node, or a combined node whose controller list names only another node.
    Dependent,
    /// A node with `ottla.join`.
    Joining,
}

/// The name and addresses that identify this machine.
struct LocalMachine<'a> {
    name: &'a str,
    /// Returns whether a host resolves to one of this machine's addresses.
    owns_host: &'a dyn Fn(&str) -> bool,
}

/// The parts of this node's identity that are configured or stored.
#[derive(Clone, Copy, Default)]
struct IdentityHints<'a> {
    /// The configured `node.id`, if any.
    node_id: Option<i32>,
    /// The node id stored in the data directory.
    stored_id: Option<i32>,
    /// The port of the controller listener.
    port: Option<u16>,
    /// The host of the controller listener, as configured.
    host: &'a str,
    /// The advertised listeners.
    advertised: &'a [Listener],
}

impl ConfigSource {
    /// Finds this node in the controller list, and derives its id if none is configured. Does nothing on a single
    /// node. Blocks on DNS.
    ///
    /// # Errors
    /// If the id cannot be determined. The message includes the remedy.
    pub fn resolve_identity(mut self) -> Result<ConfigSource, String> {
        let config = self.resolve(&Image::default(), -1)?;
        let Some(membership) = &config.membership else { return Ok(self) };
        let id = || Some(config.node_id);
        let listener = membership.listeners.first();
        let advertised = self.endpoints("advertised.listeners");
        let hints = IdentityHints {
            advertised: &advertised,
            node_id: if config.has_node_id { id() } else { None },
            stored_id: stored_id(config.data_dir()),
            port: listener.map(|listener| listener.port),
            host: listener.map_or("", |listener| &listener.host),
        };
        let name = hostname();
        let machine = LocalMachine { name: &name, owns_host: &is_local };
        let is_listed = match self.running_roles() {
            _ if self.is_joining() || self.lists_own_address => false,
            Roles::Broker => false,
            _ => membership.nodes.len() > 1 || self.lists_itself(&config),
        };
        let (node_id, own_entry) = match (is_listed, &membership.nodes[..]) {
            (true, [only]) => (hints.node_id.or(hints.stored_id).or(only.node_id).unwrap_or(1), Some(only.clone())),
            (true, _) => identify(membership, hints, &machine)?,
            (false, _) => (unlisted_id(membership, hints, &machine)?, None),
        };
        // An observer with a list of several controllers advertises its host name, unless its listener is elsewhere.
        let is_elsewhere =
            |host: &str| !is_wildcard(host) && !resolve_host(&name).iter().any(|ip| resolve_host(host).contains(ip));
        let needs_endpoint = !is_listed || own_entry.is_none() && is_elsewhere(hints.host);
        self.unlisted_endpoint = needs_endpoint.then(|| unlisted_endpoint(&config, membership, &machine));
        self.own_node = own_entry;
        self.hostname = machine.name.to_owned();
        if self.is_joining() || self.lists_own_address {
            self.adjust_joined_endpoint(&config, &membership.nodes[0]);
        }
        if hints.node_id.is_none() {
            let setting = Setting { value: node_id.to_string(), origin: Origin::NodeList };
            self.settings.insert("node.id", setting);
        }
        Ok(self)
    }

    /// Gives a node of a cluster that grew by `--join` the controller address at which the other members expect it.
    fn adjust_joined_endpoint(&mut self, config: &BrokerConfig, first_listed: &MemberAddress) {
        let Some(endpoint) = &mut self.unlisted_endpoint else { return };
        endpoint.port = self.stored_controller_port.unwrap_or_else(|| config.automatic_controller_port());
        if self.lists_own_address {
            (endpoint.advertised_host, endpoint.port) = (first_listed.host.clone(), first_listed.port);
        }
        // Other machines need not be able to resolve this one's host name, so clients and brokers get the same host.
        self.hostname.clone_from(&endpoint.advertised_host);
    }

    /// Whether the only entry of the controller list names this node. A malformed entry counts as this node. May block
    /// on DNS.
    fn lists_itself(&self, config: &BrokerConfig) -> bool {
        if self.has_shared_name {
            return false;
        }
        let Some((key, entries)) = self.controller_list() else { return true };
        let Ok(entry) = parse_node(&entries[0], key == VOTERS_KEY) else { return true };
        if entry.node_id.is_some_and(|id| !config.has_node_id || id == config.node_id) {
            return true;
        }
        let names = self.controller_names();
        let is_controller = |listener: &&Listener| listeners::contains_name(&names, &listener.name);
        let is_entry = |listener: &Listener| listener.host.eq_ignore_ascii_case(&entry.host);
        let (bound, advertised) = (self.endpoints("listeners"), self.endpoints("advertised.listeners"));
        if advertised.iter().filter(is_controller).any(|listener| is_entry(listener) && listener.port == entry.port) {
            return true;
        }
        let is_this_machine =
            || advertised.iter().any(is_entry) || is_same_host_name(&entry.host, &hostname()) || is_local(&entry.host);
        match bound.iter().find(is_controller) {
            Some(bound_listener) if bound_listener.port != entry.port => false,
            Some(bound_listener) if !is_wildcard(&bound_listener.host) => {
                let own_addresses = resolve_host(&bound_listener.host);
                is_entry(bound_listener)
                    || resolve_host(&entry.host).iter().any(|address| own_addresses.contains(address))
            }
            _ => is_this_machine(),
        }
    }

    /// Determines the layout. `config` must be built from these settings. May block on DNS.
    pub fn layout(&self, config: &BrokerConfig) -> ClusterLayout {
        match (self.roles(), self.controller_count()) {
            _ if self.is_joining() => ClusterLayout::Joining,
            (Roles::Combined, 0) => ClusterLayout::Single,
            (Roles::Combined, 1) if self.lists_itself(config) => ClusterLayout::OnlyVoter,
            (Roles::Combined, 2..) => ClusterLayout::MultiVoter,
            _ => ClusterLayout::Dependent,
        }
    }
}

impl BrokerConfig {
    /// Returns `node.id` if it is set, or else the id stored in the data directory.
    pub fn configured_or_stored_node_id(&self) -> i32 {
        if self.has_node_id { self.node_id } else { stored_id(self.data_dir()).unwrap_or(self.node_id) }
    }

    /// Whether `node.id` is neither set nor stored in the data directory.
    pub fn lacks_node_id(&self) -> bool {
        !self.has_node_id && stored_id(self.data_dir()).is_none()
    }

    /// The controller port of a node without a configured one: the default if the node serves clients on the default port,
    /// or else 0 for any port, because other nodes may share its machine.
    pub(super) fn automatic_controller_port(&self) -> u16 {
        let has_port = |port: u16| self.listeners.iter().any(|listener| listener.port == port);
        let uses_defaults =
            self.listeners.is_empty() || has_port(DEFAULT_CLIENT_PORT) && !has_port(DEFAULT_CONTROLLER_PORT);
        if uses_defaults { DEFAULT_CONTROLLER_PORT } else { 0 }
    }
}

/// Returns the id of a node that is not in the controller list.
fn unlisted_id(membership: &Membership, hints: IdentityHints<'_>, machine: &LocalMachine<'_>) -> Result<i32, String> {
    let is_free = |id: &i32| membership.nodes.iter().all(|node| node.node_id != Some(*id));
    let by_name = || pod_ordinal(machine.name).map(|n| n + 1).filter(is_free);
    hints.node_id.or(hints.stored_id).or_else(by_name).ok_or_else(|| {
        format!("node.id is not set, and this node is not one of {membership}: set a unique node.id on each node")
    })
}

/// Chooses the bind address and advertised host of the controller listener for a node that is not in the controller
/// list.
fn unlisted_endpoint(config: &BrokerConfig, membership: &Membership, machine: &LocalMachine<'_>) -> UnlistedEndpoint {
    let first = &membership.nodes[0];
    let is_inter_broker =
        |name: &str| config.inter_broker_listener.as_deref().is_none_or(|configured| configured == name);
    let inter_broker =
        config.listeners.iter().map(|listener| &**listener).find(|listener| is_inter_broker(&listener.name));
    let all_loopback = membership.nodes.iter().all(|node| is_loopback(&node.host));
    let is_routable = |host: &&str| !is_wildcard(host) && (all_loopback || !is_loopback(host));
    let bound = membership.listeners.first().or(inter_broker).map(|listener| &*listener.host).filter(is_routable);
    // A shared name may stand for loopback addresses, and a listener that is bound to one address has no other.
    let is_shared = config.layers.source().has_shared_name;
    let controller_host = membership.listeners.first().map(|listener| &*listener.host);
    let bound = bound.or(controller_host.filter(|host| is_shared && !is_wildcard(host)));
    let bound = bound.or(all_loopback.then_some("localhost"));
    // Without TLS, prefer the bound address: the advertised name may belong to a proxy or the Docker host, which
    // forward only the client port. With TLS, prefer the advertised name, because certificates are verified against the
    // name rather than the address.
    let has_tls = membership.listeners().iter().any(|listener| listener.security.tls.is_some());
    let advertised = inter_broker.and_then(|listener| listener.advertised.as_ref()).map(|(host, _)| &**host);
    let advertised = advertised.filter(is_routable).filter(|host| has_tls || (machine.owns_host)(host));
    let name = if has_tls { advertised.or(bound).or(Some(machine.name)) } else { bound.or(advertised) };
    let advertised_host = name.map(str::to_owned).or_else(|| own_address(membership, machine.name));
    // Bind an ephemeral port instead of the listed controller port if another listener uses that port, or if a listed
    // controller runs on this machine. That controller needs the port, and may start later.
    // A shared name may stand for this very node, which the others then expect on that port.
    let is_port_taken = !is_shared && membership.nodes.iter().any(|node| (machine.owns_host)(&node.host))
        || config.listeners.iter().any(|listener| listener.port == first.port);
    UnlistedEndpoint {
        bind_host: bound.unwrap_or_default().to_owned(),
        port: if is_port_taken { 0 } else { first.port },
        advertised_host: advertised_host.unwrap_or_else(|| machine.name.to_owned()),
    }
}

/// Returns the local address used to reach a controller, or else the address of this machine's host name. No packet is
/// sent.
fn own_address(membership: &Membership, hostname: &str) -> Option<String> {
    let route_to = |address: IpAddr| {
        let any = if address.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" };
        let socket = UdpSocket::bind(any).ok()?;
        socket.connect((address, membership.nodes[0].port)).ok()?;
        Some(socket.local_addr().ok()?.ip())
    };
    let routed = membership.nodes.iter().flat_map(|node| resolve_host(&node.host)).filter_map(route_to);
    let named = std::iter::once(hostname).flat_map(resolve_host);
    routed.chain(named).find(|address| !address.is_loopback()).map(|address| address.to_string())
}

pub(super) fn resolve_host(host: &str) -> Vec<IpAddr> {
    (host, 0).to_socket_addrs().map(|all| all.map(|address| address.ip()).collect()).unwrap_or_default()
}

pub(super) fn is_wildcard(host: &str) -> bool {
    host.is_empty() || host.parse().is_ok_and(|address: IpAddr| address.is_unspecified())
}

/// Returns this node's id and its entry in the controller list, if it has one.
fn identify(
    membership: &Membership,
    hints: IdentityHints<'_>,
    machine: &LocalMachine<'_>,
) -> Result<(i32, Option<MemberAddress>), String> {
    let nodes = &membership.nodes;
    let entry_index = own_index(nodes, hints, machine);
    let entry = entry_index.map(|index| nodes[index].clone());
    let listed_id =
        entry_index.map(|index| nodes[index].node_id.unwrap_or(i32::try_from(index + 1).unwrap_or(i32::MAX)));
    // The stored id takes precedence over the position in the list, because the list may change.
    let node_id = hints.node_id.or(hints.stored_id).or(listed_id).or_else(|| pod_ordinal(machine.name).map(|n| n + 1));
    match node_id {
        Some(node_id) => Ok((node_id, entry)),
        None => Err(format!(
            "node.id is not set, and it is unclear which of {membership} is this machine ({}): set a unique node.id \
             on each node",
            machine.name
        )),
    }
}

/// Returns the index of this node's entry in the controller list. The entry is matched by id if possible, or else by
/// this machine's name or address. Several entries on one machine are distinguished by the listener's port, or by the
/// position that the node id implies.
fn own_index(nodes: &[MemberAddress], hints: IdentityHints<'_>, machine: &LocalMachine<'_>) -> Option<usize> {
    if let Some(node_id) = hints.node_id.or(hints.stored_id)
        && nodes[0].node_id.is_some()
    {
        return nodes.iter().position(|node| node.node_id == Some(node_id));
    }
    let indexes_matching = |is_own: &dyn Fn(&MemberAddress) -> bool| -> Vec<usize> {
        (0..nodes.len()).filter(|index| is_own(&nodes[*index])).collect()
    };
    let has_port = |node: &MemberAddress| hints.port == Some(node.port);
    if let [only] = indexes_matching(&|node| has_port(node) && node.host.eq_ignore_ascii_case(hints.host))[..] {
        return Some(only);
    }
    let mut candidates = indexes_matching(&|node| is_same_host_name(&node.host, machine.name));
    if candidates.is_empty() {
        // Prefer the settings to DNS, which may still give this machine's address to another node's name.
        let is_advertised = |host: &str| hints.advertised.iter().any(|own| own.host.eq_ignore_ascii_case(host));
        candidates = indexes_matching(&|node| !is_loopback(&node.host) && is_advertised(&node.host));
    }
    if candidates.is_empty() {
        candidates = indexes_matching(&|node| (machine.owns_host)(&node.host));
    }
    if let [only] = candidates[..] {
        return Some(only);
    }
    let by_port: Vec<usize> = candidates.iter().copied().filter(|index| has_port(&nodes[*index])).collect();
    let by_node_id = |among: &[usize]| {
        let index = usize::try_from(hints.node_id.or(hints.stored_id)?).ok()?.checked_sub(1)?;
        among.contains(&index).then_some(index)
    };
    by_node_id(&by_port).or(by_port.first().copied()).or_else(|| by_node_id(&candidates))
}

/// Whether `host` and `name` are the same host name, ignoring domains.
pub(super) fn is_same_host_name(host: &str, name: &str) -> bool {
    let first_label = |name: &str| name.split('.').next().unwrap_or_default().to_lowercase();
    let is_address = host.parse::<IpAddr>().is_ok();
    !is_address && !name.is_empty() && first_label(host) == first_label(name)
}

/// Returns the ordinal at the end of a pod name.
fn pod_ordinal(name: &str) -> Option<i32> {
    name.split('.').next()?.rsplit_once('-')?.1.parse().ok().filter(|n| (0..i32::MAX).contains(n))
}

pub(super) fn is_local(host: &str) -> bool {
    // An address is local if it can be bound.
    (host, 0).to_socket_addrs().is_ok_and(|mut all| all.any(|address| UdpSocket::bind(address).is_ok()))
}

fn stored_id(data_dir: &Path) -> Option<i32> {
    stored_property(data_dir, "node.id")?.parse().ok()
}

/// Reads a value from `meta.properties`. Returns `None` on any error, because a later startup step validates the file.
pub(super) fn stored_property(data_dir: &Path, key: &str) -> Option<String> {
    let file = std::fs::File::open(data_dir.join("meta.properties")).ok()?;
    let bytes = config_files::read_limited(file, MAX_META_FILE_BYTES).ok()??;
    let ids = properties::parse(&bytes).ok()?;
    Some(ids.iter().find(|property| property.key == key)?.value.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ConfigInput;
    use crate::sources::quorum_settings::address;

    fn membership(list: &str) -> Membership {
        let key = if list.contains('@') { "voters" } else { "bootstrap.servers" };
        let set = vec![format!("controller.quorum.{key}={list}")];
        let (source, _) = ConfigSource::load(&ConfigInput { set, ..Default::default() }).unwrap();
        source.resolve(&Image::default(), -1).unwrap().membership.unwrap().as_ref().clone()
    }

    /// Runs `identify` on a machine with the address 10.0.0.2.
    fn identify_with(list: &str, hints: IdentityHints<'_>, name: &str) -> Result<(i32, Option<String>), String> {
        let machine =
            LocalMachine { name, owns_host: &|host| ["10.0.0.2", "localhost", "two.example"].contains(&host) };
        let (node_id, own) = identify(&membership(list), hints, &machine)?;
        Ok((node_id, own.as_ref().map(address)))
    }

    fn identity(node_id: i32, own: &str) -> Result<(i32, Option<String>), String> {
        Ok((node_id, Some(own.to_owned()).filter(|own| !own.is_empty())))
    }

    #[test]
    fn node_is_identified_by_host_name_or_address() {
        let no_hints = IdentityHints::default();
        assert_eq!(identify_with("a,b,c", no_hints, "b"), identity(2, "b:9093"));
        assert_eq!(identify_with("k-0.k.svc,k-1.k.svc,k-2.k.svc", no_hints, "k-0"), identity(1, "k-0.k.svc:9093"));
        assert_eq!(identify_with("a,B,c", no_hints, "b.example.org"), identity(2, "B:9093"));
        assert_eq!(identify_with("10.0.0.1:1,10.0.0.2:1,10.0.0.3:1", no_hints, "10"), identity(2, "10.0.0.2:1"));
        assert_eq!(identify_with("one.example,two.example", no_hints, "x"), identity(2, "two.example:9093"));
        assert_eq!(identify_with("7@a:1,9@b:1", no_hints, "b"), identity(9, "b:1"));
        // Pod k-3 was added after the controller list was written.
        assert_eq!(identify_with("k-0.k,k-1.k,k-2.k", no_hints, "k-3"), identity(4, ""));
        let error = identify_with("a,b,c", no_hints, "x").unwrap_err();
        assert!(error.contains("a:9093, b:9093, c:9093 is this machine (x): set a unique node.id"), "{error}");
    }

    #[test]
    fn broker_only_node_binds_and_advertises_an_address_controllers_can_reach() {
        let machine = LocalMachine { name: "box.invalid", owns_host: &|host| ["localhost", "kafka-4"].contains(&host) };
        let advertised =
            |host: &str| format!("listeners=PLAINTEXT://:9092 advertised.listeners=PLAINTEXT://{host}:9092");
        let (remote, bound) = ("1@c.invalid:9093", |address: &str| format!("listeners=PLAINTEXT://{address}"));
        for (voters, listeners, expected) in [
            (remote, advertised("kafka-4"), ("", 9093, "kafka-4")),
            (remote, advertised("localhost"), ("", 9093, "box.invalid")),
            (remote, advertised("proxy"), ("", 9093, "box.invalid")),
            (remote, bound("10.0.0.2:9092"), ("10.0.0.2", 9093, "10.0.0.2")),
            (remote, bound("10.0.0.2:9093"), ("10.0.0.2", 0, "10.0.0.2")),
            ("1@localhost:9093", advertised("kafka-4"), ("localhost", 0, "localhost")),
        ] {
            let settings = format!("process.roles=broker node.id=4 controller.quorum.voters={voters} {listeners}");
            let set = settings.split(' ').map(str::to_owned).collect();
            let (source, _) = ConfigSource::load(&ConfigInput { set, ..Default::default() }).unwrap();
            let config = source.resolve(&Image::default(), -1).unwrap();
            let endpoint = unlisted_endpoint(&config, config.membership.as_ref().unwrap(), &machine);
            assert_eq!((&*endpoint.bind_host, endpoint.port, &*endpoint.advertised_host), expected, "{settings}");
        }
    }

    #[test]
    fn configured_or_stored_node_id_takes_precedence() {
        let hints = |node_id, stored_id| IdentityHints { node_id, stored_id, ..IdentityHints::default() };
        assert_eq!(identify_with("a,b,c", hints(Some(7), None), "b"), identity(7, "b:9093"));
        assert_eq!(identify_with("a,b,c", hints(None, Some(7)), "b"), identity(7, "b:9093"));
        assert_eq!(
            identify_with("1@a:1,2@b:1", hints(Some(1), None), "b"),
            identity(1, "a:1"),
            "the host name may differ"
        );
        assert_eq!(identify_with("1@a:1,2@b:1", hints(Some(4), None), "x"), identity(4, ""), "the node is not a voter");
        assert_eq!(identify_with("a,b,c", hints(Some(4), None), "x"), identity(4, ""));
    }

    #[test]
    fn nodes_on_one_machine_are_distinguished_by_port_or_id() {
        let list = "localhost:1,localhost:2,localhost:3";
        let hints = |node_id, port| IdentityHints { node_id, port, ..IdentityHints::default() };
        assert_eq!(identify_with(list, hints(None, Some(3)), "x"), identity(3, "localhost:3"));
        assert_eq!(identify_with(list, hints(Some(2), None), "x"), identity(2, "localhost:2"));
        assert_eq!(identify_with(list, hints(Some(9), Some(1)), "x"), identity(9, "localhost:1"));
        assert!(identify_with(list, hints(None, None), "x").is_err());
    }

    #[test]
    fn nodes_with_one_port_are_distinguished_by_address_or_id() {
        let list = "10.0.0.2,localhost,two.example";
        let hints = |node_id, host| IdentityHints { node_id, port: Some(9093), host, ..IdentityHints::default() };
        assert_eq!(identify_with(list, hints(None, "Two.Example"), "x"), identity(3, "two.example:9093"));
        assert_eq!(identify_with(list, hints(Some(1), "localhost"), "x"), identity(1, "localhost:9093"));
        assert_eq!(identify_with(list, hints(Some(2), "127.0.0.1"), "x"), identity(2, "localhost:9093"));
        assert_eq!(
            identify_with(list, hints(None, "localhost"), "two"),
            identity(2, "localhost:9093"),
            "the host name does not matter"
        );
    }
}
