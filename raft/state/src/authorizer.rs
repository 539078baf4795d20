//! Authorization with the semantics of Kafka's `StandardAuthorizer`, over an index of all ACLs.
//!
//! Super users are always allowed. For other principals, every ACL that matches the resource, principal and host
//! applies, and any deny overrides all allows. Operations are stored as bit sets, so ACLs are combined with OR and one
//! lookup yields all operations permitted on a resource.

use core::net::IpAddr;
use ordered::{CollectOrdered, OrderBy};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{BitOr, BitOrAssign};

use crate::acl::{Operation, PatternType, Permission, Resource, ResourceType, WILDCARD, WILDCARD_PRINCIPAL};
use crate::cluster::AclBinding;
use crate::host_range::HostRange;
use crate::string_table::StringTable;

const RESOURCE_TYPE_COUNT: usize = ResourceType::ALL.len();

/// Allowed and denied operations as bit sets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct OperationBits {
    allowed: u16,
    denied: u16,
}

const ALL_OPERATIONS: u16 = u16::MAX;

impl OperationBits {
    const NONE: OperationBits = OperationBits { allowed: 0, denied: 0 };

    fn of(acl: &AclBinding) -> OperationBits {
        match acl.permission {
            Permission::Allow => OperationBits { allowed: implied_operations(acl.operation), denied: 0 },
            // Unlike an allow, a deny does not extend to implied operations.
            Permission::Deny if acl.operation == Operation::All => OperationBits { allowed: 0, denied: ALL_OPERATIONS },
            Permission::Deny => OperationBits { allowed: 0, denied: acl.operation.bit() },
        }
    }
}

impl BitOr for OperationBits {
    type Output = OperationBits;

    #[inline]
    fn bitor(self, other: OperationBits) -> OperationBits {
        OperationBits { allowed: self.allowed | other.allowed, denied: self.denied | other.denied }
    }
}

impl BitOrAssign for OperationBits {
    fn bitor_assign(&mut self, other: OperationBits) {
        *self = *self | other;
    }
}

/// Returns the operations that allowing `operation` implies: for example, Read, Write, Delete and Alter imply
/// Describe.
fn implied_operations(operation: Operation) -> u16 {
    match operation {
        Operation::All => ALL_OPERATIONS,
        Operation::Read | Operation::Write | Operation::Delete | Operation::Alter => {
            operation.bit() | Operation::Describe.bit()
        }
        Operation::AlterConfigs => operation.bit() | Operation::DescribeConfigs.bit(),
        _ => operation.bit(),
    }
}

impl AclBinding {
    /// Whether this ACL allows or denies `operation` on `resource` from `host`, ignoring the principal.
    pub fn matches_action(&self, host: IpAddr, operation: Operation, resource: Resource<'_>) -> bool {
        let OperationBits { allowed, denied } = OperationBits::of(self);
        (allowed | denied) & operation.bit() != 0
            && self.matches_resource(resource)
            && (self.host == WILDCARD
                || HostRange::parse(&self.host).is_some_and(|range| range.contains(host.to_canonical())))
    }

    /// Whether this ACL applies to `principal`.
    pub fn matches_principal(&self, principal: &str) -> bool {
        self.principal == principal || self.principal == WILDCARD_PRINCIPAL
    }
}

/// The permissions of one resource pattern, by host.
#[derive(Debug, Default)]
struct HostPermissions {
    any_host: OperationBits,
    /// Sorted, so that the ranges of one prefix length are adjacent.
    hosts: Box<[(HostRange, OperationBits)]>,
}

impl HostPermissions {
    #[inline]
    fn for_host(&self, host: IpAddr) -> OperationBits {
        let (mut bits, mut rest) = (self.any_host, &*self.hosts);
        while let Some(prefix_bits) = rest.first().map(|(range, _)| range.prefix_bits()) {
            let (same_length, longer) =
                rest.split_at(rest.partition_point(|(range, _)| range.prefix_bits() == prefix_bits));
            if let Some(wanted) = HostRange::around(host, prefix_bits)
                && let Ok(found) = same_length.binary_search_by_key(&wanted, |(range, _)| *range)
            {
                bits |= same_length[found].1;
            }
            rest = longer;
        }
        bits
    }
}

/// ACLs by pattern and host while the index is being built. A `None` host is the wildcard.
type PendingAcls<'a> = BTreeMap<(PatternType, &'a str), BTreeMap<Option<HostRange>, OperationBits>>;
type PendingAclsByType<'a> = [PendingAcls<'a>; RESOURCE_TYPE_COUNT];

/// One principal's ACLs for one resource type.
#[derive(Debug)]
struct PatternIndex {
    /// The ACLs for the wildcard resource name.
    wildcard: HostPermissions,
    literals: StringTable<HostPermissions>,
    prefixes: StringTable<HostPermissions>,
    /// The distinct prefix lengths in bytes, ascending.
    prefix_lengths: Box<[usize]>,
}

impl PatternIndex {
    fn new(pending: PendingAcls<'_>) -> Option<Box<PatternIndex>> {
        if pending.is_empty() {
            return None;
        }
        let (mut wildcard, mut literals, mut prefixes) = (HostPermissions::default(), Vec::new(), Vec::new());
        for ((pattern, name), mut hosts) in pending {
            let any_host = hosts.remove(&None).unwrap_or_default();
            let hosts = hosts.into_iter().filter_map(|(host, bits)| Some((host?, bits))).collect();
            let permissions = HostPermissions { any_host, hosts };
            match pattern {
                PatternType::Literal if name == WILDCARD => wildcard = permissions,
                PatternType::Literal => literals.push((name, permissions)),
                PatternType::Prefixed => prefixes.push((name, permissions)),
            }
        }
        let lengths: BTreeSet<usize> = prefixes.iter().map(|(name, _)| name.len()).collect_set();
        Some(Box::new(PatternIndex {
            wildcard,
            literals: StringTable::new(literals),
            prefixes: StringTable::new(prefixes),
            prefix_lengths: lengths.into_iter().collect(),
        }))
    }

    #[inline]
    fn literal_bits(&self, host: IpAddr, name: &[u8]) -> OperationBits {
        self.literals.get(name).map_or(OperationBits::NONE, |permissions| permissions.for_host(host))
    }

    #[inline]
    fn prefix_bits(&self, host: IpAddr, name: &[u8]) -> OperationBits {
        let lengths = self.prefix_lengths.iter().take_while(|length| **length <= name.len());
        let found = lengths.filter_map(|length| self.prefixes.get(&name[..*length]));
        found.fold(OperationBits::NONE, |bits, permissions| bits | permissions.for_host(host))
    }

    #[inline]
    fn name_bits(&self, host: IpAddr, name: &[u8]) -> OperationBits {
        self.wildcard.for_host(host) | self.literal_bits(host, name) | self.prefix_bits(host, name)
    }
}

/// One principal's ACLs, by resource type.
#[derive(Debug, Default)]
struct AclIndex([Option<Box<PatternIndex>>; RESOURCE_TYPE_COUNT]);

impl AclIndex {
    fn new(pending_by_type: PendingAclsByType<'_>) -> AclIndex {
        AclIndex(pending_by_type.map(PatternIndex::new))
    }

    fn from_acls(acls: &[&AclBinding]) -> AclIndex {
        let mut pending_by_type = PendingAclsByType::default();
        for acl in acls {
            let host = if acl.host == WILDCARD { None } else { HostRange::parse(&acl.host) };
            if host.is_some() || acl.host == WILDCARD {
                let hosts = pending_by_type[acl.kind as usize].entry((acl.pattern, acl.name.as_str())).or_default();
                *hosts.entry(host).or_default() |= OperationBits::of(acl);
            }
        }
        AclIndex::new(pending_by_type)
    }

    #[inline]
    fn for_type(&self, kind: ResourceType) -> Option<&PatternIndex> {
        self.0[kind as usize].as_deref()
    }

    #[inline]
    fn resource_bits(&self, host: IpAddr, resource: Resource<'_>) -> OperationBits {
        self.for_type(resource.kind)
            .map_or(OperationBits::NONE, |rules| rules.name_bits(host, resource.name.as_bytes()))
    }
}

#[derive(Debug)]
struct PrincipalAcls {
    is_super_user: bool,
    index: AclIndex,
}

/// An immutable index of all ACLs, rebuilt whenever they change.
#[derive(Debug)]
pub struct Authorizer {
    principals: StringTable<PrincipalAcls>,
    any_principal: AclIndex,
    /// The resource patterns of all ACLs, for any principal. Present only with `allow.everyone.if.no.acl.found`.
    patterns: Option<AclIndex>,
}

impl Authorizer {
    /// Builds the index. `super_users` are principals and are matched exactly.
    pub fn new<'a>(
        acls: impl Iterator<Item = &'a AclBinding>,
        super_users: &BTreeSet<String>,
        allow_everyone_if_no_acl_found: bool,
    ) -> Authorizer {
        let mut acls: Vec<&AclBinding> = acls.collect();
        let patterns = allow_everyone_if_no_acl_found.then(|| {
            let mut patterns = PendingAclsByType::default();
            for acl in &acls {
                let hosts = patterns[acl.kind as usize].entry((acl.pattern, acl.name.as_str())).or_default();
                hosts.insert(None, OperationBits { allowed: ALL_OPERATIONS, denied: 0 });
            }
            AclIndex::new(patterns)
        });
        // Index one principal at a time, because a principal's `PendingAcls` take several times the memory of its
        // finished index.
        acls.order_by_key(|acl| acl.principal.as_str());
        let (mut principals, mut any_principal) = (BTreeMap::<&str, AclIndex>::new(), AclIndex::default());
        for acls in acls.chunk_by(|a, b| a.principal == b.principal) {
            match acls[0].principal.as_str() {
                WILDCARD_PRINCIPAL => any_principal = AclIndex::from_acls(acls),
                name => drop(principals.insert(name, AclIndex::from_acls(acls))),
            }
        }
        for user in super_users {
            principals.entry(user).or_default();
        }
        let principals = principals
            .into_iter()
            .map(|(name, rules)| (name, PrincipalAcls { is_super_user: super_users.contains(name), index: rules }));
        Authorizer { principals: StringTable::new(principals.collect()), any_principal, patterns }
    }

    /// Whether `principal` may perform `operation` on `resource` from `host`.
    #[inline]
    pub fn is_allowed(&self, principal: &str, host: IpAddr, operation: Operation, resource: Resource<'_>) -> bool {
        self.operations(principal, host, resource) & operation.bit() != 0
    }

    /// Returns the bit set of operations that `principal` may perform on `resource` from `host`. `host` must be
    /// canonical: IPv4 rather than IPv4-mapped IPv6.
    #[inline]
    pub fn operations(&self, principal: &str, host: IpAddr, resource: Resource<'_>) -> u16 {
        let principal_acls = self.principals.get(principal.as_bytes());
        if principal_acls.is_some_and(|principal_acls| principal_acls.is_super_user) {
            return ALL_OPERATIONS;
        }
        let bits = principal_acls
            .map_or(OperationBits::NONE, |principal_acls| principal_acls.index.resource_bits(host, resource))
            | self.any_principal.resource_bits(host, resource);
        let has_no_acl = |patterns: &AclIndex| {
            bits == OperationBits::NONE && patterns.resource_bits(host, resource) == OperationBits::NONE
        };
        if self.patterns.as_ref().is_some_and(has_no_acl) { ALL_OPERATIONS } else { bits.allowed & !bits.denied }
    }

    /// Whether `principal` may perform `operation` on at least one possible resource of type `kind`.
    pub fn is_allowed_for_any_resource(
        &self,
        principal: &str,
        host: IpAddr,
        operation: Operation,
        kind: ResourceType,
    ) -> bool {
        let principal_acls = self.principals.get(principal.as_bytes());
        if principal_acls.is_some_and(|principal_acls| principal_acls.is_super_user) {
            return true;
        }
        // With `allow.everyone.if.no.acl.found`, any resource without an ACL is allowed. Unless a wildcard ACL covers
        // all names, some possible name has no ACL, so the answer is yes.
        let has_no_acl = |patterns: &AclIndex| {
            patterns.for_type(kind).is_none_or(|all| all.wildcard.for_host(host) == OperationBits::NONE)
        };
        if self.patterns.as_ref().is_some_and(has_no_acl) {
            return true;
        }
        let sets = [
            principal_acls.and_then(|principal_acls| principal_acls.index.for_type(kind)),
            self.any_principal.for_type(kind),
        ];
        let sets = || sets.iter().copied().flatten();
        let combined = |of: &dyn Fn(&PatternIndex) -> OperationBits| {
            sets().fold(OperationBits::NONE, |bits, rules| bits | of(rules))
        };
        let wildcard = combined(&|rules| rules.wildcard.for_host(host));
        if (wildcard.allowed | wildcard.denied) & operation.bit() != 0 {
            return wildcard.denied & operation.bit() == 0;
        }
        let is_allowed = |permissions: &HostPermissions| permissions.for_host(host).allowed & operation.bit() != 0;
        let is_denied = |bits: OperationBits| bits.denied & operation.bit() != 0;
        let any_prefix = sets().flat_map(|rules| rules.prefixes.iter()).any(|(prefix, permissions)| {
            is_allowed(permissions) && !is_denied(combined(&|rules| rules.prefix_bits(host, prefix)))
        });
        any_prefix
            || sets().flat_map(|rules| rules.literals.iter()).any(|(name, permissions)| {
                is_allowed(permissions) && !is_denied(combined(&|rules| rules.name_bits(host, name)))
            })
    }
}
