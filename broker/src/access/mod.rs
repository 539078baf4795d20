//! Authorization. Without an authorizer, every operation is allowed.
//!
//! `state::authorizer` evaluates ACLs. This module keeps the current ACLs in sync with the metadata image, and
//! `decisions.rs` logs denials.

mod decisions;

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwapOption;
use state::acl::{Operation, PatternType, Permission, Resource, ResourceType, WILDCARD};
use state::authorizer::Authorizer;
use state::cluster::{AclBinding, Image};

use crate::config::AuthorizerConfig;
use crate::principal::Principal;

pub(crate) use decisions::Verdict;
use decisions::{Decision, Decisions};

/// The operations that are always allowed for brokers.
const OF_BROKERS: u16 = Operation::ClusterAction.bit() | Operation::Describe.bit();

/// A placeholder API key for HTTP requests.
pub(crate) const BY_HTTP: i16 = -1;

/// The origin and API of a request being authorized.
#[derive(Clone, Copy)]
pub(crate) struct Caller<'a> {
    pub(crate) principal: &'a Principal,
    /// The client's address, as IPv4 where possible.
    pub(crate) host: IpAddr,
    pub(crate) api_key: i16,
}

/// The broker's authorizer, with the current ACLs.
pub(crate) struct Access {
    is_open: AtomicBool,
    /// `None` if no authorizer is configured.
    rules: ArcSwapOption<Rules>,
    decisions: Decisions,
}

struct Rules {
    authorizer: Authorizer,
    /// The config and image from which `authorizer` was built.
    config: AuthorizerConfig,
    image: Image,
}

impl Rules {
    fn operations(&self, caller: Caller<'_>, resource: Resource<'_>) -> u16 {
        let operations = self.authorizer.operations(caller.principal.as_str(), caller.host, resource);
        if caller.principal.is_broker { operations | OF_BROKERS } else { operations }
    }
}

impl Access {
    pub(crate) fn new(image: &Image, config: Option<&AuthorizerConfig>) -> Access {
        let access =
            Access { is_open: AtomicBool::new(true), rules: ArcSwapOption::empty(), decisions: Decisions::default() };
        access.follow(image, config);
        access
    }

    /// Applies the ACLs of a metadata image. They also take effect on open connections.
    pub(crate) fn follow(&self, image: &Image, config: Option<&AuthorizerConfig>) {
        let Some(config) = config else {
            self.is_open.store(true, Ordering::Relaxed);
            self.rules.store(None);
            return;
        };
        let old = self.rules.load();
        if old.as_ref().is_some_and(|old| old.config == *config && old.image.has_same_acls(image)) {
            return;
        }
        let authorizer = Authorizer::new(image.acls(), &config.super_users, config.everyone_if_no_acl_found);
        self.rules.store(Some(Arc::new(Rules { authorizer, config: config.clone(), image: image.clone() })));
        self.is_open.store(false, Ordering::Relaxed);
    }

    /// Whether authorization is disabled. This is a cheap check that lets callers skip the others.
    pub(crate) fn is_open(&self) -> bool {
        self.is_open.load(Ordering::Relaxed)
    }

    /// Returns whether the caller may perform the operation, and logs the decision.
    pub(crate) fn may(&self, caller: Caller<'_>, operation: Operation, resource: Resource<'_>) -> bool {
        let rules = self.rules.load();
        let Some(rules) = &*rules else { return true };
        let is_allowed = rules.operations(caller, resource) & operation.bit() != 0;
        self.decisions.tell(is_allowed, rules, caller, operation, resource);
        is_allowed
    }

    /// Like `may`, but does not log. Used to filter listings.
    pub(crate) fn may_see(&self, caller: Caller<'_>, operation: Operation, resource: Resource<'_>) -> bool {
        let rules = self.rules.load();
        rules.as_ref().is_none_or(|rules| rules.operations(caller, resource) & operation.bit() != 0)
    }

    /// Returns the decision and the rule behind it, without logging.
    pub(crate) fn explain(&self, caller: Caller<'_>, operation: Operation, resource: Resource<'_>) -> Verdict {
        let rules = self.rules.load();
        let Some(rules) = &*rules else { return Verdict::open() };
        let is_allowed = rules.operations(caller, resource) & operation.bit() != 0;
        Decision::new(is_allowed, rules, caller, operation, resource).verdict(rules)
    }

    /// Returns whether the caller may perform the operation on any resource of a type. For example, a
    /// non-transactional producer may get a producer id if it may write to some topic.
    pub(crate) fn may_with_any(&self, caller: Caller<'_>, operation: Operation, kind: ResourceType) -> bool {
        let rules = self.rules.load();
        let Some(rules) = &*rules else { return true };
        let principal = caller.principal.as_str();
        let is_allowed = rules.authorizer.is_allowed_for_any_resource(principal, caller.host, operation, kind);
        self.decisions.tell(is_allowed, rules, caller, operation, Resource { kind, name: WILDCARD });
        is_allowed
    }

    /// Returns the caller's authorized operations on the resource as a bit field (KIP-430).
    pub(crate) fn operations(&self, caller: Caller<'_>, resource: Resource<'_>) -> i32 {
        let all = operations_of(resource.kind).iter().fold(0, |bits, operation| bits | operation.bit());
        let rules = self.rules.load();
        let allowed = rules.as_ref().map_or(all, |rules| rules.operations(caller, resource) & all);
        match resource.kind {
            // As in Kafka, a caller without Describe on the cluster gets an empty set.
            ResourceType::Cluster if allowed & Operation::Describe.bit() == 0 => 0,
            _ => allowed.into(),
        }
    }

    /// Whether adding this wildcard ACL would end the open access that `allow.everyone.if.no.acl.found` gives to
    /// resources of its type.
    pub(crate) fn closes_to_others(&self, acl: &AclBinding) -> bool {
        let rules = self.rules.load();
        let Some(rules) = rules.as_ref().filter(|rules| rules.config.everyone_if_no_acl_found) else { return false };
        let is_about_all = |acl: &AclBinding| acl.name == WILDCARD && acl.pattern == PatternType::Literal;
        let same = |other: &AclBinding| other.kind == acl.kind && is_about_all(other);
        is_about_all(acl) && acl.permission == Permission::Allow && !rules.image.acls().any(same)
    }
}

/// Returns the operations that apply to a resource type.
fn operations_of(kind: ResourceType) -> &'static [Operation] {
    use Operation::*;
    match kind {
        ResourceType::Topic => &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs],
        ResourceType::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
        ResourceType::Cluster => {
            &[Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite]
        }
        ResourceType::TransactionalId => &[Describe, Write],
        ResourceType::DelegationToken => &[Describe],
        ResourceType::User => &[CreateTokens, DescribeTokens],
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use state::cluster::{AclFilter, Command};

    use super::*;

    const TOPIC: Resource<'static> = Resource::topic("t");

    fn config(everyone_if_no_acl_found: bool) -> AuthorizerConfig {
        AuthorizerConfig { super_users: BTreeSet::from(["User:root".to_owned()]), everyone_if_no_acl_found }
    }

    fn acl(name: &str, principal: &str, operation: Operation) -> AclBinding {
        AclBinding {
            kind: ResourceType::Topic,
            name: name.to_owned(),
            pattern: PatternType::Literal,
            principal: principal.to_owned(),
            host: WILDCARD.to_owned(),
            operation,
            permission: Permission::Allow,
        }
    }

    fn caller(principal: &Principal) -> Caller<'_> {
        Caller { principal, host: IpAddr::from([10, 0, 0, 1]), api_key: 1 }
    }

    #[test]
    fn without_an_authorizer_everybody_may_do_everything() {
        let access = Access::new(&Image::default(), None);
        let nobody = caller(Principal::nobody());
        assert!(access.is_open() && access.may(nobody, Operation::Alter, Resource::CLUSTER));
        assert_eq!(access.operations(nobody, TOPIC), 0b1101_1111_1000);
    }

    #[test]
    fn a_change_of_the_rules_is_in_force_at_once() {
        let (mut image, config) = (Image::default(), config(false));
        let access = Access::new(&image, Some(&config));
        let (alice, root) = (Principal::user("alice"), Principal::user("root"));
        let may_read = |principal| access.may(caller(principal), Operation::Read, TOPIC);
        assert!(!access.is_open() && !may_read(&alice) && may_read(&root));
        image.apply(&Command::CreateAcls(vec![acl("t", "User:alice", Operation::Read)]));
        access.follow(&image, Some(&config));
        assert!(may_read(&alice) && !access.may(caller(&alice), Operation::Write, TOPIC));
        assert_eq!(access.operations(caller(&alice), TOPIC), 0b1_0000_1000, "READ, and DESCRIBE for it");
        assert!(access.may_with_any(caller(&alice), Operation::Read, ResourceType::Topic));
        image.apply(&Command::DeleteAcls(vec![AclFilter::default()]));
        access.follow(&image, Some(&config));
        assert!(!may_read(&alice));
    }

    #[test]
    fn a_broker_is_known_by_the_secret_and_not_by_its_name() {
        let access = Access::new(&Image::default(), Some(&config(false)));
        let broker = Principal::broker();
        let namesake = Principal::user(broker.name());
        let may = |principal, operation| access.may(caller(principal), operation, Resource::CLUSTER);
        assert!(may(&broker, Operation::ClusterAction) && !may(&broker, Operation::Alter));
        assert!(!may(&namesake, Operation::ClusterAction));
        assert_eq!(access.operations(caller(&namesake), Resource::CLUSTER), 0);
    }

    #[test]
    fn a_rule_for_all_topics_locks_out_others_where_everybody_was_in() {
        let mut image = Image::default();
        let access = Access::new(&image, Some(&config(true)));
        let (all, one) = (acl("*", "User:a", Operation::Read), acl("t", "User:a", Operation::Read));
        let bob = Principal::user("bob");
        assert!(access.closes_to_others(&all) && !access.closes_to_others(&one));
        assert!(access.may(caller(&bob), Operation::Read, TOPIC));
        image.apply(&Command::CreateAcls(vec![all.clone()]));
        access.follow(&image, Some(&config(true)));
        assert!(!access.closes_to_others(&all) && !access.may(caller(&bob), Operation::Read, TOPIC));
        assert!(!Access::new(&image, Some(&config(false))).closes_to_others(&all));
    }
}
