//! Per-host connection limits (`max.connections.per.ip.overrides`).
//!
//! The configuration is rebuilt whenever the cluster metadata changes, so each host name is resolved once and cached
//! until the broker stops.

use std::collections::BTreeMap;
use std::net::{IpAddr, ToSocketAddrs};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// How long a failed lookup is cached. With an unreachable DNS server, every attempt takes seconds.
const NEGATIVE_CACHE_TTL: Duration = Duration::from_secs(10);

/// The lookup cache: each name's addresses and the time of the lookup.
static DNS_CACHE: Mutex<BTreeMap<String, (Vec<IpAddr>, Instant)>> = Mutex::new(BTreeMap::new());

/// Connection limits by address. Addresses without an override get `max.connections.per.ip`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConnectionsPerIp {
    pub(crate) default_limit: usize,
    overrides: BTreeMap<IpAddr, usize>,
    /// Host names that could not be resolved.
    unresolved: Vec<String>,
}

impl ConnectionsPerIp {
    /// Builds the limits. `overrides` must have passed [`check`].
    pub fn new(default_limit: usize, overrides: &str) -> ConnectionsPerIp {
        ConnectionsPerIp::with_resolver(default_limit, overrides, resolve_cached)
    }

    fn with_resolver(default_limit: usize, overrides: &str, resolve: impl Fn(&str) -> Vec<IpAddr>) -> ConnectionsPerIp {
        let mut limits = ConnectionsPerIp { default_limit, ..ConnectionsPerIp::default() };
        for (host, count) in entries(overrides).filter_map(|entry| parse(entry).ok()) {
            let ips = match host {
                Host::Addresses(ips) => ips,
                Host::Name(name) => {
                    let ips = resolve(name);
                    if ips.is_empty() {
                        limits.unresolved.push(name.to_owned());
                    }
                    ips
                }
            };
            limits.overrides.extend(ips.into_iter().map(|ip| (ip.to_canonical(), count)));
        }
        limits
    }

    /// Returns the host names that could not be resolved, whose overrides do not apply.
    pub(crate) fn unresolved_names(&self) -> &[String] {
        &self.unresolved
    }

    /// Returns the connection limit for an address.
    pub fn limit_for(&self, ip: IpAddr) -> usize {
        self.overrides.get(&ip.to_canonical()).copied().unwrap_or(self.default_limit)
    }

    /// Whether the limits block all connections.
    pub(crate) fn blocks_all(&self) -> bool {
        self.default_limit == 0 && self.overrides.is_empty()
    }
}

/// Validates a list such as `10.0.0.7:100,batch.example:200`.
pub(crate) fn check(text: &str) -> Result<(), String> {
    entries(text).try_for_each(|entry| parse(entry).map(|_| ()))
}

fn entries(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|entry| !entry.is_empty())
}

/// The host part of an entry.
enum Host<'a> {
    Addresses(Vec<IpAddr>),
    Name(&'a str),
}

/// Parses `host:count`. An IPv6 address may be in brackets.
fn parse(entry: &str) -> Result<(Host<'_>, usize), String> {
    let malformed = || format!("{entry} is not in the form host:count, such as 10.0.0.7:100");
    let (address, count) = entry.rsplit_once(':').ok_or_else(malformed)?;
    let count = count.trim().parse().map_err(|_| malformed())?;
    let address = address.trim();
    if address == "localhost" {
        let both = vec![IpAddr::from([127, 0, 0, 1]), IpAddr::from([0, 0, 0, 0, 0, 0, 0, 1])];
        return Ok((Host::Addresses(both), count));
    }
    let bare = address.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(address);
    match bare.parse::<IpAddr>() {
        Ok(ip) => Ok((Host::Addresses(vec![ip]), count)),
        Err(_) if is_host_name(address) => Ok((Host::Name(address), count)),
        Err(_) => Err(format!("{address} is not a valid IP address or host name")),
    }
}

/// Whether `text` is a valid host name. Underscores are accepted because they are common, although not standard.
fn is_host_name(text: &str) -> bool {
    let is_label = |label: &str| {
        !label.is_empty() && label.chars().all(|letter| letter.is_alphanumeric() || letter == '-' || letter == '_')
    };
    text.strip_suffix('.').unwrap_or(text).split('.').all(is_label)
}

/// Resolves a host name through the cache. May block on DNS.
fn resolve_cached(name: &str) -> Vec<IpAddr> {
    let cache = || DNS_CACHE.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some((ips, resolved_at)) = cache().get(name)
        && (!ips.is_empty() || resolved_at.elapsed() < NEGATIVE_CACHE_TTL)
    {
        return ips.clone();
    }
    let resolved = (name, 0).to_socket_addrs().map(|resolved| resolved.map(|address| address.ip()).collect());
    let ips: Vec<IpAddr> = resolved.unwrap_or_default();
    cache().insert(name.to_owned(), (ips.clone(), Instant::now()));
    ips
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overrides_apply_per_address() {
        let limits = ConnectionsPerIp::new(7, " 10.0.0.1:1, localhost:2,[::2]:3,fe80::1:4 ");
        for (address, count) in [
            ("10.0.0.1", 1),
            ("::ffff:10.0.0.1", 1),
            ("127.0.0.1", 2),
            ("::1", 2),
            ("::2", 3),
            ("fe80::1", 4),
            ("10.0.0.2", 7),
        ] {
            assert_eq!(limits.limit_for(address.parse().unwrap()), count, "{address}");
        }
        assert!(!limits.blocks_all() && ConnectionsPerIp::new(0, "").blocks_all());
        assert!(!ConnectionsPerIp::new(0, "::1:1").blocks_all());
    }

    #[test]
    fn overrides_apply_per_host_name() {
        let resolve = |name: &str| match name {
            "kafka.example" => vec![IpAddr::from([10, 0, 0, 1]), "::ffff:10.0.0.2".parse().unwrap()],
            _ => Vec::new(),
        };
        let limits = ConnectionsPerIp::with_resolver(7, "kafka.example:5, nowhere_1:6,10.0.0.2:3", resolve);
        for (address, count) in [("10.0.0.1", 5), ("10.0.0.2", 3), ("10.0.0.3", 7)] {
            assert_eq!(limits.limit_for(address.parse().unwrap()), count, "{address}");
        }
        assert_eq!(limits.unresolved_names(), ["nowhere_1"]);
    }

    #[test]
    fn host_names_use_the_system_resolver() {
        // `127.2` is shorthand for 127.0.0.2. Only the system resolver parses it, and does so without a DNS query.
        let limits = ConnectionsPerIp::new(7, "127.2:5");
        assert_eq!((limits.limit_for("127.0.0.2".parse().unwrap()), limits.unresolved_names().len()), (5, 0));
    }

    #[test]
    fn malformed_overrides_are_rejected() {
        for text in
            ["10.0.0.1", "10.0.0.1:", "10.0.0.1:-1", "10.0.0.1:many", "kafka..example:5", ":5", "a b:5", "a/b:5"]
        {
            assert!(check(text).is_err(), "{text}");
        }
        for text in ["", "kafka.example:5", "kafka.example.:5", "batch_1:5, ::1:3"] {
            assert_eq!(check(text), Ok(()), "{text}");
        }
    }
}
