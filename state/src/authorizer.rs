//! Who may do what: the decision of Kafka's StandardAuthorizer, over an index of all access rules.
//!
//! A super user may do everything. For all others each rule counts that fits the resource, the principal and the host;
//! one that denies wins, however many allow. Operations are bits, so that what several rules say is joined by an OR,
//! and one look finds all that somebody may do with a resource.

use core::net::IpAddr;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{BitOr, BitOrAssign};

use crate::acl::{EVERYBODY, Operation, PatternType, Permission, Resource, ResourceType, WILDCARD};
use crate::cluster::AclBinding;
use crate::text_table::TextTable;

const KINDS: usize = ResourceType::ALL.len();

/// What rules say of operations, a bit each.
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
            // It denies what it says, and nothing that would follow from it.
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

/// Who may read, write, delete or alter something may also see that it is there.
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

/// The address that a rule names. What is none fits nobody: there are neither names nor ranges.
fn address(host: &str) -> Option<IpAddr> {
    // Java writes the interface behind addresses that need one.
    let text = host.split('%').next().unwrap_or(host);
    text.parse().ok().map(|address: IpAddr| address.to_canonical())
}

impl AclBinding {
    /// Whether it says anything of that, if it concerns who asks.
    pub fn decides(&self, host: IpAddr, operation: Operation, resource: Resource<'_>) -> bool {
        let Bits { allowed, denied } = Bits::of(self);
        (allowed | denied) & operation.bit() != 0
            && self.covers(resource)
            && (self.host == WILDCARD || address(&self.host) == Some(host.to_canonical()))
    }

    /// Whether it concerns that principal.
    pub fn concerns(&self, principal: &str) -> bool {
        self.principal == principal || self.principal == EVERYBODY
    }
}

/// What the rules of one pattern say, by host.
#[derive(Debug, Default)]
struct Grants {
    everywhere: Bits,
    /// Addresses ascending.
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

/// Rules by pattern and host while an index is made; no host is every host.
type Draft<'a> = BTreeMap<(PatternType, &'a str), BTreeMap<Option<IpAddr>, Bits>>;
type Drafts<'a> = [Draft<'a>; KINDS];

/// What the rules of one principal say of resources of one kind.
#[derive(Debug)]
struct OfKind {
    /// Of all of them.
    every: Grants,
    literals: TextTable<Grants>,
    prefixes: TextTable<Grants>,
    /// Each length that a prefix has, ascending, bytes.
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

/// The rules of one principal.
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

/// All rules, ready to decide. A change of the rules makes another one.
#[derive(Debug)]
pub struct Authorizer {
    principals: TextTable<Principal>,
    everybody: Rules,
    /// Every pattern that any rule has, whomever it concerns: where what no rule is about is open to everybody.
    patterns: Option<Rules>,
}

impl Authorizer {
    /// `super_users` are principals, letter for letter.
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

    /// Whether the principal may do that from there.
    #[inline]
    pub fn may(&self, principal: &str, host: IpAddr, operation: Operation, resource: Resource<'_>) -> bool {
        self.operations(principal, host, resource) & operation.bit() != 0
    }

    /// All that the principal may do with it from there, a bit for each operation. `host` is an IPv4 address where it
    /// can be.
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

    /// Whether there could be a resource of that kind with which the principal may do that.
    pub fn may_with_any(&self, principal: &str, host: IpAddr, operation: Operation, kind: ResourceType) -> bool {
        let own = self.principals.get(principal.as_bytes());
        if own.is_some_and(|own| own.is_super) {
            return true;
        }
        // Among endlessly many names there is always one more that no rule is about, if none is about all.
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
