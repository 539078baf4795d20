//! Which node of its cluster this one is, where nobody says so: all are told the same list, and the machine's name and
//! addresses tell who is meant.

use std::net::{IpAddr, ToSocketAddrs, UdpSocket};
use std::path::Path;

use declared::properties;
use raft::MemberAddress;
use state::cluster::Image;

use super::membership::Membership;
use super::source::{ConfigSource, Origin, Setting};

/// The name of the machine, or of the container or pod.
const NAME_FILE: &str = "/proc/sys/kernel/hostname";
/// A larger file of ids is something else.
const MAX_IDS_BYTES: u64 = 64 << 10;

/// What tells this machine from others.
struct Machine<'a> {
    name: &'a str,
    /// Whether a host's address is one of its own.
    has: &'a dyn Fn(&str) -> bool,
}

/// What is known of this node before it looks around.
#[derive(Clone, Copy, Default)]
struct Known<'a> {
    /// `node.id`.
    node_id: Option<i32>,
    /// The number that its data directory has.
    stored_id: Option<i32>,
    /// The port of its controller listener.
    port: Option<u16>,
    /// The host of that listener, as it is written.
    host: &'a str,
}

impl ConfigSource {
    /// Finds this node among those of its cluster, and its number if it was given none. A node that is alone needs neither.
    /// Blocks on the resolver.
    ///
    /// # Errors
    /// When the number cannot be found; with the cure.
    pub(crate) fn find_itself(mut self) -> Result<ConfigSource, String> {
        let config = self.resolve(&Image::default(), -1)?;
        let Some(membership) = &config.membership else { return Ok(self) };
        let id = || Some(config.node_id);
        let listener = membership.listeners.first();
        let known = Known {
            node_id: if config.has_node_id { id() } else { None },
            stored_id: stored_id(config.data_dir()),
            port: listener.map(|listener| listener.port),
            host: listener.map_or("", |listener| &listener.host),
        };
        let name = std::fs::read_to_string(NAME_FILE).unwrap_or_default();
        let machine = Machine { name: name.trim(), has: &is_local };
        let (node_id, own) = find(membership, known, &machine)?;
        self.own_node = own;
        self.machine = machine.name.to_owned();
        if known.node_id.is_none() {
            let setting = Setting { value: node_id.to_string(), origin: Origin::Nodes };
            self.settings.insert("node.id", setting);
        }
        Ok(self)
    }
}

/// The number of this node, and its entry in the list, if it has one.
fn find(
    membership: &Membership,
    known: Known<'_>,
    machine: &Machine<'_>,
) -> Result<(i32, Option<MemberAddress>), String> {
    let nodes = &membership.nodes;
    let own = place(nodes, known, machine);
    let entry = own.map(|at| nodes[at].clone());
    let numbered = own.map(|at| nodes[at].node_id.unwrap_or(i32::try_from(at + 1).unwrap_or(i32::MAX)));
    // A list may change; what the directory says stays.
    let node_id = known.node_id.or(known.stored_id).or(numbered).or_else(|| ordinal(machine.name).map(|n| n + 1));
    match node_id {
        Some(node_id) => Ok((node_id, entry)),
        None => Err(format!(
            "node.id is not set, and it does not follow which of {membership} is this machine, {}: set node.id, another number \
                 on each node",
            machine.name
        )),
    }
}

/// Which entry is meant: by its number, or else the one with this machine's name or address. Of several on one machine it is
/// the one where it listens, or the one that stands where the number says.
fn place(nodes: &[MemberAddress], known: Known<'_>, machine: &Machine<'_>) -> Option<usize> {
    if let Some(node_id) = known.node_id.or(known.stored_id)
        && nodes[0].node_id.is_some()
    {
        return nodes.iter().position(|node| node.node_id == Some(node_id));
    }
    let all = |is_own: &dyn Fn(&MemberAddress) -> bool| -> Vec<usize> {
        (0..nodes.len()).filter(|at| is_own(&nodes[*at])).collect()
    };
    let has_port = |node: &MemberAddress| known.port == Some(node.port);
    if let [only] = all(&|node| has_port(node) && node.host.eq_ignore_ascii_case(known.host))[..] {
        return Some(only);
    }
    let mut own = all(&|node| is_named(&node.host, machine.name));
    if own.is_empty() {
        own = all(&|node| (machine.has)(&node.host));
    }
    if let [only] = own[..] {
        return Some(only);
    }
    let by_port: Vec<usize> = own.iter().copied().filter(|at| has_port(&nodes[*at])).collect();
    let by_number = |among: &[usize]| {
        let at = usize::try_from(known.node_id.or(known.stored_id)?).ok()?.checked_sub(1)?;
        among.contains(&at).then_some(at)
    };
    by_number(&by_port).or(by_port.first().copied()).or_else(|| by_number(&own))
}

/// Whether `host` is the machine `name`, one of them perhaps with its domain.
fn is_named(host: &str, name: &str) -> bool {
    let first = |name: &str| name.split('.').next().unwrap_or_default().to_lowercase();
    let is_address = host.parse::<IpAddr>().is_ok();
    !is_address && !name.is_empty() && first(host) == first(name)
}

/// The number at the end of a pod's name.
fn ordinal(name: &str) -> Option<i32> {
    name.split('.').next()?.rsplit_once('-')?.1.parse().ok().filter(|n| (0..i32::MAX).contains(n))
}

fn is_local(host: &str) -> bool {
    // Whoever may use an address has it.
    (host, 0).to_socket_addrs().is_ok_and(|mut all| all.any(|address| UdpSocket::bind(address).is_ok()))
}

/// What `meta.properties` says; whether it may is for the start to find out.
fn stored_id(data_dir: &Path) -> Option<i32> {
    let file = std::fs::File::open(data_dir.join("meta.properties")).ok()?;
    let bytes = declared::read_small(file, MAX_IDS_BYTES).ok()??;
    let ids = properties::parse(&bytes).ok()?;
    ids.iter().find(|property| property.key == "node.id")?.value.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::super::membership::address;
    use super::*;
    use crate::config::ConfigInput;

    fn membership(list: &str) -> Membership {
        let key = if list.contains('@') { "voters" } else { "bootstrap.servers" };
        let set = vec![format!("controller.quorum.{key}={list}")];
        let (source, _) = ConfigSource::load(&ConfigInput { set, ..Default::default() }).unwrap();
        source.resolve(&Image::default(), -1).unwrap().membership.unwrap().as_ref().clone()
    }

    /// On a machine with the address 10.0.0.2.
    fn found(list: &str, known: Known<'_>, name: &str) -> Result<(i32, Option<String>), String> {
        let machine = Machine { name, has: &|host| ["10.0.0.2", "localhost", "two.example"].contains(&host) };
        let (node_id, own) = find(&membership(list), known, &machine)?;
        Ok((node_id, own.as_ref().map(address)))
    }

    fn told(node_id: i32, own: &str) -> Result<(i32, Option<String>), String> {
        Ok((node_id, Some(own.to_owned()).filter(|own| !own.is_empty())))
    }

    #[test]
    fn the_name_or_the_address_tells_which_node_it_is() {
        let nothing = Known::default();
        assert_eq!(found("a,b,c", nothing, "b"), told(2, "b:9093"));
        assert_eq!(found("k-0.k.svc,k-1.k.svc,k-2.k.svc", nothing, "k-0"), told(1, "k-0.k.svc:9093"));
        assert_eq!(found("a,B,c", nothing, "b.example.org"), told(2, "B:9093"));
        assert_eq!(found("10.0.0.1:1,10.0.0.2:1,10.0.0.3:1", nothing, "10"), told(2, "10.0.0.2:1"));
        assert_eq!(found("one.example,two.example", nothing, "x"), told(2, "two.example:9093"));
        assert_eq!(found("7@a:1,9@b:1", nothing, "b"), told(9, "b:1"));
        // A pod that came when the list was written already.
        assert_eq!(found("k-0.k,k-1.k,k-2.k", nothing, "k-3"), told(4, ""));
        let error = found("a,b,c", nothing, "x").unwrap_err();
        assert!(error.contains("a:9093, b:9093, c:9093 is this machine, x: set node.id"), "{error}");
    }

    #[test]
    fn a_number_that_was_given_stays() {
        let known = |node_id, stored_id| Known { node_id, stored_id, ..Known::default() };
        assert_eq!(found("a,b,c", known(Some(7), None), "b"), told(7, "b:9093"));
        assert_eq!(found("a,b,c", known(None, Some(7)), "b"), told(7, "b:9093"));
        assert_eq!(found("1@a:1,2@b:1", known(Some(1), None), "b"), told(1, "a:1"), "it may be called otherwise here");
        assert_eq!(found("1@a:1,2@b:1", known(Some(4), None), "x"), told(4, ""), "it is not among those that vote");
        assert_eq!(found("a,b,c", known(Some(4), None), "x"), told(4, ""));
    }

    #[test]
    fn several_on_one_machine_differ_by_port_or_number() {
        let list = "localhost:1,localhost:2,localhost:3";
        let known = |node_id, port| Known { node_id, port, ..Known::default() };
        assert_eq!(found(list, known(None, Some(3)), "x"), told(3, "localhost:3"));
        assert_eq!(found(list, known(Some(2), None), "x"), told(2, "localhost:2"));
        assert_eq!(found(list, known(Some(9), Some(1)), "x"), told(9, "localhost:1"));
        assert!(found(list, known(None, None), "x").is_err());
    }

    #[test]
    fn several_with_one_port_differ_by_address_or_number() {
        let list = "10.0.0.2,localhost,two.example";
        let known = |node_id, host| Known { node_id, stored_id: None, port: Some(9093), host };
        assert_eq!(found(list, known(None, "Two.Example"), "x"), told(3, "two.example:9093"));
        assert_eq!(found(list, known(Some(1), "localhost"), "x"), told(1, "localhost:9093"));
        assert_eq!(found(list, known(Some(2), "127.0.0.1"), "x"), told(2, "localhost:9093"));
        assert_eq!(found(list, known(None, "localhost"), "two"), told(2, "localhost:9093"), "whatever it is called");
    }
}
