//! Parses `listeners` and `advertised.listeners`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::{fmt, io};

use ordered::CollectOrdered;
use state::cluster::SecurityProtocol;

use super::list::split_list;
use super::listener_security::ListenerSecurity;

/// The default listener. `localhost` binds both ::1 and 127.0.0.1, although the documentation of `listeners` shows only
/// 127.0.0.1.
pub(crate) const DEFAULT_LISTENER: &str = "PLAINTEXT://localhost:9092";
pub(crate) const NO_CLIENT_LISTENER: &str = "no client listener is configured; add one such as PLAINTEXT://:9092";

/// One entry of `listeners`.
#[derive(Clone, Debug, PartialEq)]
pub struct Listener {
    /// The listener's name, in upper case as in Kafka.
    pub name: String,
    /// A host name or address; empty for all interfaces.
    pub host: String,
    /// 0 for any free port.
    pub port: u16,
    /// The advertised address. If `None`, the broker advertises to each client the address that it connected to.
    pub advertised: Option<(String, u16)>,
    /// The addresses whose clients are sent to `localhost` (`ottla.port.forwarders`).
    pub port_forwarders: Vec<IpAddr>,
    /// The TLS and SASL settings.
    pub security: Arc<ListenerSecurity>,
    /// Whether another listener uses the same port in the other address family. If so, this listener binds only its
    /// own family.
    pub(crate) shares_port: bool,
}

impl fmt::Display for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "{}://[{}]:{}", self.name, self.host, self.port),
            false => write!(f, "{}://{}:{}", self.name, self.host, self.port),
        }
    }
}

impl Listener {
    pub fn new(name: &str, host: &str, port: u16) -> Listener {
        let (name, host, security) = (name.into(), host.into(), Arc::default());
        Listener { name, host, port, advertised: None, port_forwarders: Vec::new(), security, shares_port: false }
    }

    /// Returns the addresses to bind, IPv4 first. A wildcard host and `localhost` yield one address per family, and
    /// the machine may support only one of the two.
    ///
    /// # Errors
    /// If the host name cannot be resolved.
    pub fn addresses(&self) -> io::Result<Vec<SocketAddr>> {
        let is_wildcard =
            self.host.is_empty() || self.host.parse().is_ok_and(|address: IpAddr| address.is_unspecified());
        let both: [IpAddr; 2] = if is_wildcard {
            [Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()]
        } else if self.host.eq_ignore_ascii_case("localhost") {
            [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()]
        } else {
            return first_address(&self.host, self.port).map(|address| vec![address]);
        };
        let is_own_family = |address: &IpAddr| !self.shares_port || address.is_ipv6() == self.is_ipv6();
        Ok(both.into_iter().filter(is_own_family).map(|address| SocketAddr::new(address, self.port)).collect())
    }

    /// Whether the host is written as an IPv6 address.
    fn is_ipv6(&self) -> bool {
        self.host.contains(':')
    }

    /// Whether the listener binds only loopback addresses.
    pub fn is_loopback_only(&self) -> bool {
        self.addresses().is_ok_and(|all| all.iter().all(|address| address.ip().to_canonical().is_loopback()))
    }
}

fn first_address(host: &str, port: u16) -> io::Result<SocketAddr> {
    let addresses: Vec<_> = (host, port).to_socket_addrs()?.collect();
    // Prefer an IPv4 address, as Java does.
    let address = addresses.iter().find(|address| address.is_ipv4()).or(addresses.first());
    address.copied().ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, format!("cannot resolve host {host}")))
}

/// Parses `listeners`, skipping the names in `unopened`, such as the controller listeners of a single node. Of the
/// security settings, only the protocol is filled in.
///
/// # Errors
/// A message that names the entry and the remedy.
pub(crate) fn parse_listeners(
    text: &str,
    protocols: &BTreeMap<String, String>,
    unopened: &[String],
) -> Result<Vec<Listener>, String> {
    let mut listeners: Vec<Listener> = Vec::new();
    for entry in entries(text) {
        let (name, host, port) = parse_entry(&entry)?;
        if contains_name(unopened, &name) {
            continue;
        }
        let protocol = protocol_of(&name, protocols)?;
        if listeners.iter().any(|other| other.name == name) {
            return Err(format!("listener name {name} is used twice; give each listener a unique name"));
        }
        let mut listener = Listener::new(&name, &host, port);
        if protocol != SecurityProtocol::Plaintext {
            listener.security = Arc::new(ListenerSecurity { protocol, ..ListenerSecurity::default() });
        }
        for other in listeners.iter_mut().filter(|other| port != 0 && other.port == port) {
            if other.is_ipv6() == listener.is_ipv6() {
                return Err(format!("port {port} is used by two listeners; give each listener a different port"));
            }
            (other.shares_port, listener.shares_port) = (true, true);
        }
        listeners.push(listener);
    }
    if listeners.is_empty() {
        return Err(NO_CLIENT_LISTENER.into());
    }
    Ok(listeners)
}

/// Applies the entries of `advertised.listeners` to the listeners that they name. An entry that matches no listener is
/// an error, unless its name is in `unopened`, the listeners that this node may leave closed.
///
/// # Errors
/// A message that names the entry and the remedy.
pub(crate) fn advertise(text: &str, listeners: &mut [Listener], unopened: &[String]) -> Result<(), String> {
    let listener_names: Vec<_> = listeners.iter().map(|listener| listener.name.clone()).collect();
    let mut advertised_names = BTreeSet::new();
    for entry in entries(text) {
        let (name, host, port) = parse_entry(&entry)?;
        let Some(listener) = listeners.iter_mut().find(|listener| listener.name == name) else {
            if contains_name(unopened, &name) {
                continue;
            }
            return Err(format!(
                "{name} is not the name of a listener; the listeners are {}",
                listener_names.join(", ")
            ));
        };
        if !advertised_names.insert(name.clone()) {
            return Err(format!("listener name {name} is advertised twice"));
        }
        if host.parse().is_ok_and(|address: IpAddr| address.is_unspecified()) {
            return Err(format!("{entry} is not an address that clients can connect to; use a routable address"));
        }
        // Kafka container images use an empty host, as in `PLAINTEXT://:9092`, to request host detection. Leaving
        // `advertised` unset has that effect: each client is given the address that it connected to.
        if host.is_empty() && (port == 0 || port == listener.port) {
            continue;
        }
        if host.is_empty() || port == 0 {
            return Err(format!("{entry} needs a host and a port"));
        }
        listener.advertised = Some((host, port));
    }
    Ok(())
}

pub(crate) fn contains_name(names: &[String], name: &str) -> bool {
    names.iter().any(|known| known.eq_ignore_ascii_case(name))
}

/// Parses `listener.security.protocol.map`.
///
/// # Errors
/// A message that names the entry.
pub(crate) fn parse_protocols(text: &str) -> Result<BTreeMap<String, String>, String> {
    let pair = |entry: String| match entry.split_once(':') {
        Some((name, protocol)) => Ok((name.trim().to_uppercase(), protocol.trim().to_uppercase())),
        None => Err(format!("{entry} is not in the form NAME:PROTOCOL")),
    };
    entries(text).map(pair).try_collect_map()
}

/// Adds each controller listener that is missing from the default `listener.security.protocol.map` as PLAINTEXT. A
/// listener named after a protocol, such as `SSL`, is already in that map and keeps its protocol.
pub(crate) fn add_controllers(protocols: &mut BTreeMap<String, String>, controllers: &[String]) {
    for name in controllers {
        protocols.entry(name.to_uppercase()).or_insert_with(|| "PLAINTEXT".into());
    }
}

/// Checks a list of IP addresses.
pub(crate) fn check_ip_addresses(text: &str) -> Result<(), String> {
    let invalid = entries(text).find(|entry| entry.parse::<IpAddr>().is_err());
    invalid.map_or(Ok(()), |entry| Err(format!("{entry} is not an IP address")))
}

/// Derives `listeners` from `advertised.listeners` as Apache Kafka's container image does: the same names and ports, on
/// all interfaces.
pub(crate) fn listeners_from_advertised(advertised: &str) -> String {
    let on_all_interfaces = |entry: String| match parse_entry(&entry) {
        Ok((name, _, port)) => format!("{name}://0.0.0.0:{port}"),
        Err(_) => entry,
    };
    entries(advertised).map(on_all_interfaces).collect::<Vec<_>>().join(",")
}

/// Splits a list, ignoring empty entries. Testcontainers for .NET writes a trailing comma.
fn entries(text: &str) -> impl Iterator<Item = String> {
    split_list(text).into_iter().filter(|entry| !entry.is_empty())
}

/// Returns the names in a listener list, in their original case.
pub(crate) fn names(text: &str) -> Vec<String> {
    entries(text).filter_map(|entry| Some(entry.split_once("://")?.0.to_owned())).collect()
}

/// Returns the name, host and port of each well-formed entry in a listener list.
pub(crate) fn endpoints(text: &str) -> Vec<Listener> {
    let parsed = entries(text).filter_map(|entry| parse_entry(&entry).ok());
    parsed.map(|(name, host, port)| Listener::new(&name, &host, port)).collect()
}

fn parse_entry(entry: &str) -> Result<(String, String, u16), String> {
    let malformed = |hint: &str| format!("{entry} is not in the form NAME://host:port{hint}");
    let (name, address) =
        entry.split_once("://").filter(|(name, _)| is_listener_name(name)).ok_or_else(|| malformed(""))?;
    let (host, port) = split_address(address).map_err(malformed)?;
    Ok((name.to_uppercase(), host, port))
}

/// Whether `name` is a valid listener name. A quote indicates that the whole list was quoted by mistake.
fn is_listener_name(name: &str) -> bool {
    !name.is_empty() && !name.contains(['"', '\'', '“', '”'])
}

/// Splits `host:port`. As in Kafka, an IPv6 address without brackets is accepted if a port follows it.
///
/// # Errors
/// A possibly empty hint to append to the caller's error message.
pub(crate) fn split_address(address: &str) -> Result<(String, u16), &'static str> {
    let is_ipv6 = address.matches(':').count() > 1;
    let hint = if is_ipv6 { "; an IPv6 address needs brackets and a port, as in [::1]:9092" } else { "" };
    let (host, port) = address.rsplit_once(':').ok_or(hint)?;
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    let legal = |c: char| c.is_ascii_alphanumeric() || "-%._:".contains(c);
    // Ignore a zone ID such as `%eth0`, which `Ipv6Addr` cannot parse.
    let is_address = |host: &str| host.split('%').next().is_some_and(|address| address.parse::<Ipv6Addr>().is_ok());
    // As in Java, `::ffff:10.0.0.1` is treated as 10.0.0.1.
    let mapped_ipv4 =
        host.parse().ok().and_then(|address: Ipv6Addr| address.to_ipv4_mapped()).map(|address| address.to_string());
    let host = mapped_ipv4.as_deref().unwrap_or(host);
    match port.parse() {
        Ok(port) if host.chars().all(legal) && (!host.contains(':') || is_address(host)) => Ok((host.into(), port)),
        _ => Err(hint),
    }
}

fn protocol_of(name: &str, protocols: &BTreeMap<String, String>) -> Result<SecurityProtocol, String> {
    use SecurityProtocol::{Plaintext, SaslPlaintext, SaslSsl, Ssl};
    match protocols.get(name) {
        Some(protocol) => [Plaintext, Ssl, SaslPlaintext, SaslSsl]
            .into_iter()
            .find(|known| known.name() == protocol)
            .ok_or_else(|| {
                format!(
                    "listener {name} has the unknown security protocol {protocol}; use PLAINTEXT, SSL, SASL_PLAINTEXT \
                 or SASL_SSL"
                )
            }),
        None => {
            let known = [Plaintext, Ssl, SaslPlaintext, SaslSsl].into_iter().find(|known| known.name() == name);
            let protocol = known.unwrap_or(Plaintext).name();
            let others: Vec<&str> = protocols.keys().map(String::as_str).collect();
            Err(format!(
                "listener {name} has no security protocol; add {name}:{protocol} to listener.security.protocol.map, \
                 or use a name from that map: {}",
                others.join(", ")
            ))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROTOCOL_MAP: &str = "PLAINTEXT:PLAINTEXT,inner:PLAINTEXT,SSL:SSL,TC-0:PLAINTEXT,ODD:tls";

    fn parse(text: &str) -> Result<Vec<(String, String, u16)>, String> {
        let listeners = parse_listeners(text, &parse_protocols(PROTOCOL_MAP).unwrap(), &["CONTROLLER".into()])?;
        Ok(listeners.iter().map(|l| (l.name.clone(), l.host.clone(), l.port)).collect())
    }

    fn entry(name: &str, host: &str, port: u16) -> (String, String, u16) {
        (name.into(), host.into(), port)
    }

    #[test]
    fn parses_common_listener_forms() {
        assert_eq!(parse("PLAINTEXT://:9092"), Ok(vec![entry("PLAINTEXT", "", 9092)]));
        assert_eq!(parse("plaintext://0.0.0.0:9092,"), Ok(vec![entry("PLAINTEXT", "0.0.0.0", 9092)]));
        assert_eq!(
            parse(" Inner://[::1]:19092 , TC-0://host-1.x_y:0"),
            Ok(vec![entry("INNER", "::1", 19092), entry("TC-0", "host-1.x_y", 0)])
        );
        assert_eq!(
            parse("PLAINTEXT://::1:9092,INNER://fe80::1%eth0:9093"),
            Ok(vec![entry("PLAINTEXT", "::1", 9092), entry("INNER", "fe80::1%eth0", 9093)])
        );
        assert_eq!(parse("PLAINTEXT://[::ffff:127.0.0.1]:1"), Ok(vec![entry("PLAINTEXT", "127.0.0.1", 1)]));
        assert_eq!(
            parse("PLAINTEXT://:9092,CONTROLLER://:9093"),
            Ok(vec![entry("PLAINTEXT", "", 9092)]),
            "controller listeners are not opened"
        );
    }

    #[test]
    fn invalid_listeners_are_rejected() {
        for (text, expected) in [
            ("", "no client listener"),
            ("CONTROLLER://:9093", "no client listener"),
            (":9092", "NAME://host:port"),
            ("PLAINTEXT://:port", "NAME://host:port"),
            ("PLAINTEXT://:70000", "NAME://host:port"),
            ("PLAINTEXT://a b:1", "NAME://host:port"),
            ("://:1", "NAME://host:port"),
            ("\"PLAINTEXT://:1\"", "NAME://host:port"),
            ("PLAINTEXT://::1", "needs brackets and a port, as in [::1]:9092"),
            ("PLAINTEXT://fe80::1", "needs brackets and a port"),
            ("PLAINTEXT://2001:db8:0:0:0:0:0:1", "needs brackets and a port"),
            ("PLAINTEXT://[::1]", "needs brackets and a port"),
            ("PLAINTEXT://[::1:9092", "needs brackets and a port"),
            ("PLAINTEXT://:1,plaintext://:2", "used twice"),
            ("PLAINTEXT://:1,INNER://:1", "two listeners"),
            ("ODD://:9093", "unknown security protocol TLS"),
            ("OUTER://:9093", "add OUTER:PLAINTEXT to listener.security.protocol.map"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
        assert!(parse_protocols("A").is_err());
    }

    #[test]
    fn advertised_listeners_are_matched_by_name_and_validated() {
        let advertised = |text: &str| {
            let mut listeners =
                parse_listeners("PLAINTEXT://:1,INNER://:2", &parse_protocols(PROTOCOL_MAP).unwrap(), &[]).unwrap();
            advertise(text, &mut listeners, &["CONTROLLER".into()])?;
            Ok(listeners.into_iter().map(|listener| listener.advertised).collect::<Vec<_>>())
        };
        assert_eq!(
            advertised("plaintext://kafka.example:19092,INNER://[::1]:7,"),
            Ok(vec![Some(("kafka.example".into(), 19092)), Some(("::1".into(), 7))])
        );
        assert_eq!(advertised("PLAINTEXT://:1,INNER://:0"), Ok(vec![None, None]));
        assert_eq!(
            advertised("INNER://fe80::7:9092,controller://localhost:9093"),
            Ok(vec![None, Some(("fe80::7".into(), 9092))])
        );
        for (text, expected) in [
            ("OUTER://x:1", "listeners are PLAINTEXT, INNER"),
            ("PLAINTEXT://0.0.0.0:1", "not an address"),
            ("PLAINTEXT://[::]:1", "not an address"),
            ("PLAINTEXT://fe80::1", "needs brackets"),
            ("PLAINTEXT://:9", "needs a host"),
            ("PLAINTEXT://x:0", "needs a host"),
            ("PLAINTEXT://x:1,PLAINTEXT://y:1", "advertised twice"),
            ("x:1", "NAME://host:port"),
        ] {
            let error: String = advertised(text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn listeners_are_derived_from_advertised_listeners() {
        assert_eq!(
            listeners_from_advertised("PLAINTEXT://kafka:29092,HOST://localhost:9092,"),
            "PLAINTEXT://0.0.0.0:29092,HOST://0.0.0.0:9092"
        );
    }

    fn addresses(host: &str) -> Vec<String> {
        Listener::new("A", host, 7).addresses().unwrap().iter().map(ToString::to_string).collect()
    }

    #[test]
    fn wildcard_and_localhost_bind_ipv4_and_ipv6() {
        for host in ["", "0.0.0.0", "::", "0:0:0:0:0:0:0:0"] {
            assert_eq!(addresses(host), ["0.0.0.0:7", "[::]:7"], "{host:?}");
        }
        assert_eq!(addresses("localhost"), ["127.0.0.1:7", "[::1]:7"]);
        assert_eq!(addresses("127.0.0.1"), ["127.0.0.1:7"]);
        assert_eq!(addresses("::1"), ["[::1]:7"]);
    }

    #[test]
    fn ipv4_and_ipv6_listeners_can_share_a_port() {
        let bound = |text: &str| {
            let listeners = parse_listeners(text, &parse_protocols(PROTOCOL_MAP).unwrap(), &[]).unwrap();
            listeners.iter().flat_map(|l| l.addresses().unwrap()).map(|a| a.to_string()).collect::<Vec<_>>()
        };
        assert_eq!(bound("PLAINTEXT://1.2.3.4:1,INNER://[::1]:1"), ["1.2.3.4:1", "[::1]:1"]);
        assert_eq!(bound("PLAINTEXT://:1,INNER://[::]:1"), ["0.0.0.0:1", "[::]:1"]);
        assert_eq!(bound("PLAINTEXT://[::1]:1,INNER://localhost:1"), ["[::1]:1", "127.0.0.1:1"]);
    }
}
