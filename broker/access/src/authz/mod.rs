//! Authorization. Without an authorizer, every operation is allowed.
//!
//! `state::authorizer` evaluates ACLs. This module keeps the current ACLs in sync with the cluster metadata, and
//! `decision_log.rs` logs denials.

mod decision_log;

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwapOption;
use config::AuthorizerConfig;
pub use decision_log::Verdict;
use decision_log::{Decision, DecisionLog};
use foundation::principal::Principal;
use state::acl::{Operation, PatternType, Permission, Resource, ResourceType, WILDCARD};
use state::authorizer::Authorizer;
use state::cluster::{AclBinding, Image};

/// The operations that are always allowed for brokers.
const BROKER_OPERATIONS: u16 = Operation::ClusterAction.bit() | Operation::Describe.bit();

/// A placeholder API key for HTTP requests.
pub const HTTP_API_KEY: i16 = -1;

/// The origin and API of a request being authorized.
#[derive(Clone, Copy)]
pub struct Caller<'a> {
    pub principal: &'a Principal,
    /// The client's address, as IPv4 where possible.
    pub host: IpAddr,
    pub api_key: i16,
}

/// The broker's authorizer, with the current ACLs.
pub struct AccessControl {
    is_disabled: AtomicBool,
    /// `None` if no authorizer is configured.
    acls: ArcSwapOption<AclSnapshot>,
    decision_log: DecisionLog,
}

struct AclSnapshot {
    authorizer: Authorizer,
    /// The configuration and metadata image from which `authorizer` was built.
    config: AuthorizerConfig,
    image: Image,
}

impl AclSnapshot {
    fn operations(&self, caller: Caller<'_>, resource: Resource<'_>) -> u16 {
        let operations = self.authorizer.operations(caller.principal.as_str(), caller.host, resource);
        if caller.principal.is_broker { operations | BROKER_OPERATIONS } else { operations }
    }
}

impl AccessControl {
    pub fn new(image: &Image, config: Option<&AuthorizerConfig>) -> AccessControl {
        let access = AccessControl {
            is_disabled: AtomicBool::new(true),
            acls: ArcSwapOption::empty(),
            decision_log: DecisionLog::default(),
        };
        access.update(image, config);
        access
    }

    /// Applies the ACLs of a metadata image. They also take effect on open connections.
    pub fn update(&self, image: &Image, config: Option<&AuthorizerConfig>) {
        let Some(config) = config else {
            self.is_disabled.store(true, Ordering::Relaxed);
            self.acls.store(None);
            return;
        };
        let old = self.acls.load();
        if old.as_ref().is_some_and(|old| old.config == *config && old.image.has_same_acls(image)) {
            return;
        }
        let authorizer = Authorizer::new(image.acls(), &config.super_users, config.allow_everyone_if_no_acl_found);
        self.acls.store(Some(Arc::new(AclSnapshot { authorizer, config: config.clone(), image: image.clone() })));
        self.is_disabled.store(false, Ordering::Relaxed);
    }

    /// Whether authorization is disabled. This check is cheap, and lets callers skip their per-resource checks.
    pub fn is_disabled(&self) -> bool {
        self.is_disabled.load(Ordering::Relaxed)
    }

    /// Returns whether the caller may perform the operation, and logs the decision.
    pub fn authorize(&self, caller: Caller<'_>, operation: Operation, resource: Resource<'_>) -> bool {
        let acls = self.acls.load();
        let Some(acls) = &*acls else { return true };
        let is_allowed = acls.operations(caller, resource) & operation.bit() != 0;
        self.decision_log.log(is_allowed, acls, caller, operation, resource);
        is_allowed
    }

    /// Like `authorize`, but does not log. Used to filter listings.
    pub fn authorize_quietly(&self, caller: Caller<'_>, operation: Operation, resource: Resource<'_>) -> bool {
        let acls = self.acls.load();
        acls.as_ref().is_none_or(|acls| acls.operations(caller, resource) & operation.bit() != 0)
    }

    /// Returns the decision and the rule behind it, without logging.
    pub fn explain(&self, caller: Caller<'_>, operation: Operation, resource: Resource<'_>) -> Verdict {
        let acls = self.acls.load();
        let Some(acls) = &*acls else { return Verdict::without_authorizer() };
        let is_allowed = acls.operations(caller, resource) & operation.bit() != 0;
        Decision::new(is_allowed, acls, caller, operation, resource).verdict(acls)
    }

    /// Returns whether the caller may perform the operation on any resource of a type. For example, a
    /// non-transactional producer may get a producer id if it may write to some topic.
    pub fn authorize_by_resource_type(&self, caller: Caller<'_>, operation: Operation, kind: ResourceType) -> bool {
        let acls = self.acls.load();
        let Some(acls) = &*acls else { return true };
        let principal = caller.principal.as_str();
        let is_allowed = acls.authorizer.is_allowed_for_any_resource(principal, caller.host, operation, kind);
        self.decision_log.log(is_allowed, acls, caller, operation, Resource { kind, name: WILDCARD });
        is_allowed
    }

    /// Returns the caller's authorized operations on the resource as a bit field (KIP-430).
    pub fn operations(&self, caller: Caller<'_>, resource: Resource<'_>) -> i32 {
        let all = supported_operations(resource.kind).iter().fold(0, |bits, operation| bits | operation.bit());
        let acls = self.acls.load();
        let allowed = acls.as_ref().map_or(all, |acls| acls.operations(caller, resource) & all);
        match resource.kind {
            // As in Kafka, a caller without Describe on the cluster gets an empty set.
            ResourceType::Cluster if allowed & Operation::Describe.bit() == 0 => 0,
            _ => allowed.into(),
        }
    }

    /// Whether adding this wildcard ACL would end the open access that `allow.everyone.if.no.acl.found` gives to
    /// resources of its type.
    pub fn would_end_open_access(&self, acl: &AclBinding) -> bool {
        let acls = self.acls.load();
        let Some(acls) = acls.as_ref().filter(|acls| acls.config.allow_everyone_if_no_acl_found) else { return false };
        let is_wildcard = |acl: &AclBinding| acl.name == WILDCARD && acl.pattern == PatternType::Literal;
        let is_same_type_wildcard = |other: &AclBinding| other.kind == acl.kind && is_wildcard(other);
        is_wildcard(acl) && acl.permission == Permission::Allow && !acls.image.acls().any(is_same_type_wildcard)
    }
}

/// Returns the operations that apply to a resource type.
fn supported_operations(kind: ResourceType) -> &'static [Operation] {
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
        AuthorizerConfig {
            super_users: BTreeSet::from(["User:root".to_owned()]),
            allow_everyone_if_no_acl_found: everyone_if_no_acl_found,
        }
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
    fn without_an_authorizer_every_operation_is_allowed() {
        let access = AccessControl::new(&Image::default(), None);
        let anonymous = caller(Principal::shared_anonymous());
        assert!(access.is_disabled() && access.authorize(anonymous, Operation::Alter, Resource::CLUSTER));
        assert_eq!(access.operations(anonymous, TOPIC), 0b1101_1111_1000);
    }

    #[test]
    fn acl_changes_apply_immediately() {
        let (mut image, config) = (Image::default(), config(false));
        let access = AccessControl::new(&image, Some(&config));
        let (alice, root) = (Principal::user("alice"), Principal::user("root"));
        let may_read = |principal| access.authorize(caller(principal), Operation::Read, TOPIC);
        assert!(!access.is_disabled() && !may_read(&alice) && may_read(&root));
        image.apply(&Command::CreateAcls(vec![acl("t", "User:alice", Operation::Read)]));
        access.update(&image, Some(&config));
        assert!(may_read(&alice) && !access.authorize(caller(&alice), Operation::Write, TOPIC));
        assert_eq!(access.operations(caller(&alice), TOPIC), 0b1_0000_1000, "READ, which implies DESCRIBE");
        assert!(access.authorize_by_resource_type(caller(&alice), Operation::Read, ResourceType::Topic));
        image.apply(&Command::DeleteAcls(vec![AclFilter::default()]));
        access.update(&image, Some(&config));
        assert!(!may_read(&alice));
    }

    #[test]
    fn user_named_like_a_broker_gets_no_broker_permissions() {
        let access = AccessControl::new(&Image::default(), Some(&config(false)));
        let broker = Principal::broker();
        let same_name_user = Principal::user(broker.name());
        let is_allowed = |principal, operation| access.authorize(caller(principal), operation, Resource::CLUSTER);
        assert!(is_allowed(&broker, Operation::ClusterAction) && !is_allowed(&broker, Operation::Alter));
        assert!(!is_allowed(&same_name_user, Operation::ClusterAction));
        assert_eq!(access.operations(caller(&same_name_user), Resource::CLUSTER), 0);
    }

    #[test]
    fn wildcard_acl_ends_allow_everyone_if_no_acl_found() {
        let mut image = Image::default();
        let access = AccessControl::new(&image, Some(&config(true)));
        let (all, single) = (acl("*", "User:a", Operation::Read), acl("t", "User:a", Operation::Read));
        let bob = Principal::user("bob");
        assert!(access.would_end_open_access(&all) && !access.would_end_open_access(&single));
        assert!(access.authorize(caller(&bob), Operation::Read, TOPIC));
        image.apply(&Command::CreateAcls(vec![all.clone()]));
        access.update(&image, Some(&config(true)));
        assert!(!access.would_end_open_access(&all) && !access.authorize(caller(&bob), Operation::Read, TOPIC));
        assert!(!AccessControl::new(&image, Some(&config(false))).would_end_open_access(&all));
    }
}
