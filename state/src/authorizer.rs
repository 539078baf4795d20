//! Authorization with the semantics of Kafka's `StandardAuthorizer`, over an index of all ACLs.
//!
//! Super users are always allowed. For other principals, every ACL that matches the resource, principal and host
//! applies, and any deny overrides all allows. Operations are stored as bit sets, so ACLs are combined with OR and one
//! lookup yields all operations permitted on a resource.

use core::net::IpAddr;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{BitOr, BitOrAssign};

use crate::acl::{EVERYBODY, Operation, PatternType, Permission, Resource, ResourceType, WILDCARD};
use crate::cluster::AclBinding;
use crate::text_table::TextTable;

const KINDS: usize = ResourceType::ALL.len();

/// Allowed and denied operations as bit sets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Bits {
    allowed: u16,
    denied: u16,
}

const ALL_OPERATIONS: u16 = u16::MAX;

impl Bits {
    const NONE: Bits = Bits { allowed: 0, denied: 0 };

    fn of(acl: &AclBinding) -> Bits {
        match acl.permission {
            Permission::Allow => Bits { allowed: allowed_by(acl.operation), denied: 0 },
            // Unlike an allow, a deny does not extend to implied operations.
            Permission::Deny if acl.operation == Operation::All => Bits { allowed: 0, denied: ALL_OPERATIONS },
            Permission::Deny => Bits { allowed: 0, denied: acl.operation.bit() },
        }
    }
}

impl BitOr for Bits {
    type Output = Bits;

    #[inline]
    fn bitor(self, other: Bits) -> Bits {
        Bits { allowed: self.allowed | other.allowed, denied: self.denied | other.denied }
    }
}

impl BitOrAssign for Bits {
    fn bitor_assign(&mut self, other: Bits) {
        *self = *self | other;
    }
}

/// Returns the operations that allowing `operation` implies: for example, Read, Write, Delete and Alter imply
/// Describe.
fn allowed_by(operation: Operation) -> u16 {
    match operation {
        Operation::All => ALL_OPERATIONS,
        Operation::Read | Operation::Write | Operation::Delete | Operation::Alter => {
            operation.bit() | Operation::Describe.bit()
        }
        Operation::AlterConfigs => operation.bit() | Operation::DescribeConfigs.bit(),
        _ => operation.bit(),
    }
}

/// Parses an ACL's host as an IP address. Host names and ranges are not supported and match no client.
fn address(host: &str) -> Option<IpAddr> {
    // Strip the `%interface` suffix that Java appends to scoped addresses.
    let text = host.split('%').next().unwrap_or(host);
    text.parse().ok().map(|address: IpAddr| address.to_canonical())
}

impl AclBinding {
    /// Whether this ACL allows or denies `operation` on `resource` from `host`, ignoring the principal.
    pub fn decides(&self, host: IpAddr, operation: Operation, resource: Resource<'_>) -> bool {
        let Bits { allowed, denied } = Bits::of(self);
        (allowed | denied) & operation.bit() != 0
            && self.covers(resource)
            && (self.host == WILDCARD || address(&self.host) == Some(host.to_canonical()))
    }

    /// Whether this ACL applies to `principal`.
    pub fn concerns(&self, principal: &str) -> bool {
        self.principal == principal || self.principal == EVERYBODY
    }
}

/// The permissions of one resource pattern, by host.
#[derive(Debug, Default)]
struct Grants {
    everywhere: Bits,
    /// Sorted by address.
    hosts: Box<[(IpAddr, Bits)]>,
}

impl Grants {
    #[inline]
    fn at(&self, host: IpAddr) -> Bits {
        match self.hosts.binary_search_by_key(&host, |(address, _)| *address) {
            Ok(found) => self.everywhere | self.hosts[found].1,
            Err(_) => self.everywhere,
        }
    }
}

/// ACLs by pattern and host while the index is being built. A `None` host is the wildcard.
type Draft<'a> = BTreeMap<(PatternType, &'a str), BTreeMap<Option<IpAddr>, Bits>>;
type Drafts<'a> = [Draft<'a>; KINDS];

/// One principal's ACLs for one resource type.
#[derive(Debug)]
struct OfKind {
    /// The ACLs for the wildcard resource name.
    every: Grants,
    literals: TextTable<Grants>,
    prefixes: TextTable<Grants>,
    /// The distinct prefix lengths in bytes, ascending.
    prefix_lengths: Box<[usize]>,
}

impl OfKind {
    fn new(draft: Draft<'_>) -> Option<Box<OfKind>> {
        if draft.is_empty() {
            return None;
        }
        let (mut every, mut literals, mut prefixes) = (Grants::default(), Vec::new(), Vec::new());
        for ((pattern, name), mut hosts) in draft {
            let everywhere = hosts.remove(&None).unwrap_or_default();
            let hosts = hosts.into_iter().filter_map(|(host, bits)| Some((host?, bits))).collect();
            let grants = Grants { everywhere, hosts };
            match pattern {
                PatternType::Literal if name == WILDCARD => every = grants,
                PatternType::Literal => literals.push((name, grants)),
                PatternType::Prefixed => prefixes.push((name, grants)),
            }
        }
        let lengths: BTreeSet<usize> = prefixes.iter().map(|(name, _)| name.len()).collect();
        Some(Box::new(OfKind {
            every,
            literals: TextTable::new(literals),
            prefixes: TextTable::new(prefixes),
            prefix_lengths: lengths.into_iter().collect(),
        }))
    }

    #[inline]
    fn of_literal(&self, host: IpAddr, name: &[u8]) -> Bits {
        self.literals.get(name).map_or(Bits::NONE, |grants| grants.at(host))
    }

    #[inline]
    fn of_prefixes(&self, host: IpAddr, name: &[u8]) -> Bits {
        let lengths = self.prefix_lengths.iter().take_while(|length| **length <= name.len());
        let found = lengths.filter_map(|length| self.prefixes.get(&name[..*length]));
        found.fold(Bits::NONE, |bits, grants| bits | grants.at(host))
    }

    #[inline]
    fn of_name(&self, host: IpAddr, name: &[u8]) -> Bits {
        self.every.at(host) | self.of_literal(host, name) | self.of_prefixes(host, name)
    }
}

/// One principal's ACLs, by resource type.
#[derive(Debug, Default)]
struct Rules([Option<Box<OfKind>>; KINDS]);

impl Rules {
    fn new(drafts: Drafts<'_>) -> Rules {
        Rules(drafts.map(OfKind::new))
    }

    fn of_acls(acls: &[&AclBinding]) -> Rules {
        let mut drafts = Drafts::default();
        for acl in acls {
            let host = if acl.host == WILDCARD { None } else { address(&acl.host) };
            if host.is_some() || acl.host == WILDCARD {
                let hosts = drafts[acl.kind as usize].entry((acl.pattern, acl.name.as_str())).or_default();
                *hosts.entry(host).or_default() |= Bits::of(acl);
            }
        }
        Rules::new(drafts)
    }

    #[inline]
    fn of_kind(&self, kind: ResourceType) -> Option<&OfKind> {
        self.0[kind as usize].as_deref()
    }

    #[inline]
    fn of(&self, host: IpAddr, resource: Resource<'_>) -> Bits {
        self.of_kind(resource.kind).map_or(Bits::NONE, |rules| rules.of_name(host, resource.name.as_bytes()))
    }
}

#[derive(Debug)]
struct Principal {
    is_super: bool,
    rules: Rules,
}

/// An immutable index of all ACLs, rebuilt whenever they change.
#[derive(Debug)]
pub struct Authorizer {
    principals: TextTable<Principal>,
    everybody: Rules,
    /// The resource patterns of all ACLs, for any principal. Present only with `allow.everyone.if.no.acl.found`.
    patterns: Option<Rules>,
}

impl Authorizer {
    /// Builds the index. `super_users` are principals and are matched exactly.
    pub fn new<'a>(
        acls: impl Iterator<Item = &'a AclBinding>,
        super_users: &BTreeSet<String>,
        everyone_if_no_acl_found: bool,
    ) -> Authorizer {
        let mut acls: Vec<&AclBinding> = acls.collect();
        let patterns = everyone_if_no_acl_found.then(|| {
            let mut patterns = Drafts::default();
            for acl in &acls {
                let hosts = patterns[acl.kind as usize].entry((acl.pattern, acl.name.as_str())).or_default();
                hosts.insert(None, Bits { allowed: ALL_OPERATIONS, denied: 0 });
            }
            Rules::new(patterns)
        });
        // One principal at a time, because its drafts take several times the memory of its finished rules.
        acls.sort_unstable_by_key(|acl| acl.principal.as_str());
        let (mut principals, mut everybody) = (BTreeMap::<&str, Rules>::new(), Rules::default());
        for acls in acls.chunk_by(|a, b| a.principal == b.principal) {
            match acls[0].principal.as_str() {
                EVERYBODY => everybody = Rules::of_acls(acls),
                name => drop(principals.insert(name, Rules::of_acls(acls))),
            }
        }
        for user in super_users {
            principals.entry(user).or_default();
        }
        let principals = principals
            .into_iter()
            .map(|(name, rules)| (name, Principal { is_super: super_users.contains(name), rules }));
        Authorizer { principals: TextTable::new(principals.collect()), everybody, patterns }
    }

    /// Whether `principal` may perform `operation` on `resource` from `host`.
    #[inline]
    pub fn may(&self, principal: &str, host: IpAddr, operation: Operation, resource: Resource<'_>) -> bool {
        self.operations(principal, host, resource) & operation.bit() != 0
    }

    /// Returns the bit set of operations that `principal` may perform on `resource` from `host`. `host` must be
    /// canonical: IPv4 rather than IPv4-mapped IPv6.
    #[inline]
    pub fn operations(&self, principal: &str, host: IpAddr, resource: Resource<'_>) -> u16 {
        let own = self.principals.get(principal.as_bytes());
        if own.is_some_and(|own| own.is_super) {
            return ALL_OPERATIONS;
        }
        let bits = own.map_or(Bits::NONE, |own| own.rules.of(host, resource)) | self.everybody.of(host, resource);
        let is_open = |patterns: &Rules| bits == Bits::NONE && patterns.of(host, resource) == Bits::NONE;
        if self.patterns.as_ref().is_some_and(is_open) { ALL_OPERATIONS } else { bits.allowed & !bits.denied }
    }

    /// Whether `principal` may perform `operation` on at least one possible resource of type `kind`.
    pub fn may_with_any(&self, principal: &str, host: IpAddr, operation: Operation, kind: ResourceType) -> bool {
        let own = self.principals.get(principal.as_bytes());
        if own.is_some_and(|own| own.is_super) {
            return true;
        }
        // Unless there is a wildcard ACL, some name is always covered by no ACL.
        let is_open = |patterns: &Rules| patterns.of_kind(kind).is_none_or(|all| all.every.at(host) == Bits::NONE);
        if self.patterns.as_ref().is_some_and(is_open) {
            return true;
        }
        let sets = [own.and_then(|own| own.rules.of_kind(kind)), self.everybody.of_kind(kind)];
        let sets = || sets.iter().copied().flatten();
        let joined = |of: &dyn Fn(&OfKind) -> Bits| sets().fold(Bits::NONE, |bits, rules| bits | of(rules));
        let every = joined(&|rules| rules.every.at(host));
        if (every.allowed | every.denied) & operation.bit() != 0 {
            return every.denied & operation.bit() == 0;
        }
        let is_allowed = |grants: &Grants| grants.at(host).allowed & operation.bit() != 0;
        let is_denied = |bits: Bits| bits.denied & operation.bit() != 0;
        let any_prefix = sets()
            .flat_map(|rules| rules.prefixes.iter())
            .any(|(prefix, grants)| is_allowed(grants) && !is_denied(joined(&|rules| rules.of_prefixes(host, prefix))));
        any_prefix
            || sets()
                .flat_map(|rules| rules.literals.iter())
                .any(|(name, grants)| is_allowed(grants) && !is_denied(joined(&|rules| rules.of_name(host, name))))
    }
}
