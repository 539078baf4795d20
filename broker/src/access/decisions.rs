//! Logs authorization decisions in the format of Kafka's authorizer, so that existing log searches work. A denial also
//! includes the command that would allow the operation.

use std::collections::HashMap;
use std::fmt::{self, Display};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use protocol::messages::api_name;
use security::escape::{self, ShellOption, ShellWord};
use state::acl::{Operation, PatternType, Permission, Resource, ResourceType, WILDCARD};
use state::cluster::AclBinding;
use tracing::{Level, debug, enabled, info};

use super::{BY_HTTP, Caller, Rules};
use crate::mutex::lock;

/// The log target. `logging/` maps Kafka's logger name, `kafka.authorizer.logger`, to it.
const LOGGER: &str = "kafka::authorizer";

/// The maximum number of denials of one `Kind` that are logged per `WHILE`.
const LINES: u32 = 10;
const WHILE: Duration = Duration::from_secs(60);
/// The maximum number of tracked kinds. Further kinds are not logged at INFO until tracked ones expire.
const KINDS_MAX: usize = 1_000;

/// The key for rate limiting denials, which is needed because a denied client keeps retrying.
type Kind = (String, Operation, ResourceType);

#[derive(Default)]
pub(super) struct Decisions(Mutex<HashMap<Kind, Told>>);

struct Told {
    since: Instant,
    count: u32,
}

impl Decisions {
    /// Logs a decision. Denials are logged at INFO up to the rate limit, and everything else at DEBUG.
    pub(super) fn tell(
        &self,
        is_allowed: bool,
        rules: &Rules,
        caller: Caller<'_>,
        operation: Operation,
        resource: Resource<'_>,
    ) {
        let is_told = match is_allowed {
            true => enabled!(target: LOGGER, Level::DEBUG),
            false => enabled!(target: LOGGER, Level::INFO),
        };
        if !is_told {
            return;
        }
        let kind = || (caller.principal.as_str().to_owned(), operation, resource.kind);
        let admitted = if is_allowed { None } else { self.admit(kind(), Instant::now()) };
        if admitted.is_none() && !enabled!(target: LOGGER, Level::DEBUG) {
            return;
        }
        let decision = Decision::new(is_allowed, rules, caller, operation, resource);
        match admitted {
            None => debug!(target: LOGGER, "{decision}"),
            Some(0) => info!(target: LOGGER, "{decision}; {}", decision.cure(rules)),
            Some(left_out) => {
                info!(target: LOGGER, "{decision}; {}; {left_out} similar messages suppressed", decision.cure(rules));
            }
        }
    }

    /// Applies the rate limit. Returns `None` to suppress the denial, or else the number of denials suppressed since
    /// the last logged one.
    fn admit(&self, kind: Kind, now: Instant) -> Option<u32> {
        let mut kinds = lock(&self.0);
        let is_over = |told: &Told| now.saturating_duration_since(told.since) >= WHILE;
        if kinds.len() >= KINDS_MAX && !kinds.contains_key(&kind) {
            kinds.retain(|_, told| !is_over(told));
            if kinds.len() >= KINDS_MAX {
                return None;
            }
        }
        let told = kinds.entry(kind).or_insert(Told { since: now, count: 0 });
        let mut left_out = 0;
        if is_over(told) {
            left_out = told.count.saturating_sub(LINES);
            *told = Told { since: now, count: 0 };
        }
        told.count = told.count.saturating_add(1);
        (told.count <= LINES).then_some(left_out)
    }
}

/// An authorization decision with its explanation.
pub(crate) struct Verdict {
    pub(crate) is_allowed: bool,
    /// The reason, as a sentence without final punctuation.
    pub(crate) reason: String,
    /// The ACL that determined the result, if any.
    pub(crate) rule: Option<AclBinding>,
    /// For a denial, the command that would allow the operation.
    pub(crate) cure: Option<String>,
}

impl Verdict {
    /// The verdict when no authorizer is configured.
    pub(super) fn open() -> Verdict {
        let reason = "no authorizer is configured, so all operations are allowed".to_owned();
        Verdict { is_allowed: true, reason, rule: None, cure: None }
    }
}

/// A decision that displays as a log line of Kafka's authorizer.
pub(super) struct Decision<'a> {
    is_allowed: bool,
    caller: Caller<'a>,
    operation: Operation,
    resource: Resource<'a>,
    rule: Rule<'a>,
}

/// The rule that determined a decision, named as in Kafka.
enum Rule<'a> {
    SuperUser,
    MatchingAcl(&'a AclBinding),
    /// No ACL matched.
    Default,
}

impl<'a> Decision<'a> {
    /// Finds the deciding rule by scanning all ACLs, so use this only for logs and explanations.
    pub(super) fn new(
        is_allowed: bool,
        rules: &'a Rules,
        caller: Caller<'a>,
        operation: Operation,
        resource: Resource<'a>,
    ) -> Decision<'a> {
        let principal = caller.principal.as_str();
        let decision = Decision { is_allowed, caller, operation, resource, rule: Rule::SuperUser };
        if rules.config.super_users.contains(principal) {
            return decision;
        }
        let permission = if is_allowed { Permission::Allow } else { Permission::Deny };
        let decided = |acl: &&AclBinding| {
            acl.permission == permission && acl.matches_principal(principal) && decision.is_about(acl)
        };
        let rule = rules.image.acls().find(decided).map_or(Rule::Default, Rule::MatchingAcl);
        Decision { rule, ..decision }
    }

    fn is_about(&self, acl: &AclBinding) -> bool {
        acl.matches_action(self.caller.host, self.operation, self.resource)
    }

    pub(super) fn verdict(&self, rules: &Rules) -> Verdict {
        let reason = match &self.rule {
            Rule::SuperUser => "the principal is a super user".to_owned(),
            Rule::MatchingAcl(acl) => format!("an ACL matches: {}", sentence(acl)),
            Rule::Default if self.is_allowed => {
                "the resource has no ACLs, and allow.everyone.if.no.acl.found is true".to_owned()
            }
            Rule::Default => "no ACL allows it".to_owned(),
        };
        let rule = if let Rule::MatchingAcl(acl) = self.rule { Some(acl.clone()) } else { None };
        Verdict { is_allowed: self.is_allowed, reason, rule, cure: (!self.is_allowed).then(|| self.cure(rules)) }
    }

    /// Returns the command that would allow the denied operation, and mentions any ACL that was probably meant for
    /// this principal.
    fn cure(&self, rules: &Rules) -> String {
        let principal = self.caller.principal.as_str();
        if let Rule::MatchingAcl(acl) = self.rule {
            let (who, host) = (ShellOption("--deny-principal", &acl.principal), ShellOption("--deny-host", &acl.host));
            let what = Flags { operation: acl.operation, kind: acl.kind, name: &acl.name, pattern: acl.pattern };
            return format!("`kafka-acls --remove {who} {host} {what}` would remove the deny ACL");
        }
        let Resource { kind, name } = self.resource;
        // The wildcard means that any resource would do, so an ACL for a single name is enough.
        let name = if name == WILDCARD { "NAME" } else { name };
        let what = Flags { operation: self.operation, kind, name, pattern: PatternType::Literal };
        let mut cure =
            format!("`kafka-acls --add {} {what}` would allow it", ShellOption("--allow-principal", principal));
        let meant = |acl: &&AclBinding| {
            acl.permission == Permission::Allow
                && self.is_about(acl)
                && common_name(&acl.principal) == common_name(principal)
        };
        if let Some(acl) = rules.image.acls().find(meant) {
            cure +=
                &format!("; a matching ACL exists for {}, which is a different principal", ShellWord(&acl.principal));
        }
        cure
    }
}

impl Display for Decision<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Decision { is_allowed, caller, operation, resource, rule } = self;
        let outcome = if *is_allowed { "Allowed" } else { "Denied" };
        let (principal, name) = (escape::line(caller.principal.as_str()), escape::line(resource.name));
        write!(f, "Principal = {principal} is {outcome} operation = {} from host = {}", operation.name(), caller.host)?;
        write!(f, " on resource = {}:LITERAL:{name} for request = ", resource.kind.name())?;
        let request = if caller.api_key == BY_HTTP { "HTTP" } else { api_name(caller.api_key) };
        write!(f, "{request} with resourceRefCount = 1 based on rule ")?;
        match rule {
            Rule::SuperUser => f.write_str("SuperUser"),
            Rule::MatchingAcl(acl) => write!(
                f,
                "MatchingAcl(acl=StandardAcl(resourceType={}, resourceName={}, patternType={}, principal={}, host={}, \
                 operation={}, permissionType={}))",
                constant(acl.kind),
                acl.name,
                acl.pattern.name(),
                acl.principal,
                acl.host,
                acl.operation.name(),
                acl.permission.name()
            ),
            Rule::Default => write!(f, "Default{}", if *is_allowed { "Allow" } else { "Deny" }),
        }
    }
}

/// Formats an ACL on one line, using the terms of `kafka-acls`.
fn sentence(acl: &AclBinding) -> String {
    let AclBinding { permission, principal, operation, kind, name, pattern, host } = acl;
    let (permission, operation, kind, pattern) = (permission.name(), operation.name(), kind.name(), pattern.name());
    format!("{permission} {principal} {operation} on {kind} {name} ({pattern}) from host {host}")
}

/// Returns the name of Kafka's `ResourceType` constant.
fn constant(kind: ResourceType) -> &'static str {
    match kind {
        ResourceType::Topic => "TOPIC",
        ResourceType::Group => "GROUP",
        ResourceType::Cluster => "CLUSTER",
        ResourceType::TransactionalId => "TRANSACTIONAL_ID",
        ResourceType::DelegationToken => "DELEGATION_TOKEN",
        ResourceType::User => "USER",
    }
}

/// Extracts a principal's lowercase common name (or its whole name, if it has no CN) for approximate matching.
fn common_name(principal: &str) -> String {
    let name = principal.split_once(':').map_or(principal, |(_, name)| name).to_lowercase();
    let common = name.split([',', '/']).find_map(|part| part.trim().strip_prefix("cn="));
    common.unwrap_or(&name).trim().to_owned()
}

/// Displays an ACL's operation and resource as `kafka-acls` flags.
struct Flags<'a> {
    operation: Operation,
    kind: ResourceType,
    name: &'a str,
    pattern: PatternType,
}

impl Display for Flags<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("--operation ")?;
        for word in self.operation.name().split('_') {
            write!(f, "{}{}", &word[..1], word[1..].to_lowercase())?;
        }
        let named = |option| ShellOption(option, self.name);
        match self.kind {
            ResourceType::Topic => write!(f, " {}", named("--topic")),
            ResourceType::Group => write!(f, " {}", named("--group")),
            ResourceType::Cluster => f.write_str(" --cluster"),
            ResourceType::TransactionalId => write!(f, " {}", named("--transactional-id")),
            ResourceType::DelegationToken => write!(f, " {}", named("--delegation-token")),
            ResourceType::User => write!(f, " {}", named("--user-principal")),
        }?;
        if self.pattern == PatternType::Prefixed { f.write_str(" --resource-pattern-type prefixed") } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use state::authorizer::Authorizer;
    use state::cluster::{Command, Image};

    use super::*;
    use crate::config::AuthorizerConfig;
    use crate::principal::Principal;

    fn rules(acls: Vec<AclBinding>) -> Rules {
        let (mut image, config) = (Image::default(), AuthorizerConfig::default());
        assert!(image.apply(&Command::CreateAcls(acls)).into_items().iter().all(Result::is_ok));
        Rules { authorizer: Authorizer::new(image.acls(), &config.super_users, false), config, image }
    }

    fn told(acls: Vec<AclBinding>, user: &str, resource: Resource<'_>) -> String {
        let (rules, principal) = (rules(acls), Principal::user(user));
        let caller = Caller { principal: &principal, host: IpAddr::from([10, 0, 0, 1]), api_key: 1 };
        let decision = Decision::new(false, &rules, caller, Operation::Read, resource);
        format!("{decision}; {}", decision.cure(&rules))
    }

    fn acl(name: &str, principal: &str, permission: Permission) -> AclBinding {
        AclBinding {
            kind: ResourceType::Topic,
            name: name.to_owned(),
            pattern: PatternType::Prefixed,
            principal: principal.to_owned(),
            host: WILDCARD.to_owned(),
            operation: Operation::All,
            permission,
        }
    }

    #[test]
    fn a_refusal_has_kafkas_words_and_its_cure() {
        assert_eq!(
            told(Vec::new(), "a", Resource::topic("t")),
            "Principal = User:a is Denied operation = READ from host = 10.0.0.1 on resource = Topic:LITERAL:t for request = \
             Fetch with resourceRefCount = 1 based on rule DefaultDeny; `kafka-acls --add --allow-principal User:a \
             --operation Read --topic t` would allow it"
        );
        let denied = told(vec![acl("t", "User:*", Permission::Deny)], "a", Resource::topic("t1"));
        let expected = "based on rule MatchingAcl(acl=StandardAcl(resourceType=TOPIC, resourceName=t, patternType=PREFIXED, \
                        principal=User:*, host=*, operation=ALL, permissionType=DENY)); `kafka-acls --remove \
                        --deny-principal 'User:*' --deny-host '*' --operation All --topic t --resource-pattern-type \
                        prefixed` would remove the deny ACL";
        assert!(denied.ends_with(expected), "{denied}");
    }

    #[test]
    fn a_rule_for_almost_the_same_principal_is_named() {
        let acls = || vec![acl("t", "User:bob", Permission::Allow), acl("t", "User:Alice", Permission::Allow)];
        let line = told(acls(), "CN=alice,O=b", Resource::topic("t1"));
        assert!(line.ends_with("; a matching ACL exists for User:Alice, which is a different principal"), "{line}");
        for (user, topic) in [("CN=carol", "t"), ("CN=alice", "other")] {
            let line = told(acls(), user, Resource::topic(topic));
            assert!(line.ends_with("would allow it"), "{line}");
        }
    }

    #[test]
    fn people_are_told_which_rule_decides() {
        let allowed = acl("t", "User:a", Permission::Allow);
        let rules = rules(vec![allowed]);
        let told = |user: &str, is_allowed| {
            let principal = Principal::user(user);
            let caller = Caller { principal: &principal, host: IpAddr::from([10, 0, 0, 1]), api_key: BY_HTTP };
            let verdict =
                Decision::new(is_allowed, &rules, caller, Operation::Read, Resource::topic("t1")).verdict(&rules);
            (verdict.reason, verdict.cure)
        };
        assert_eq!(
            told("a", true),
            ("an ACL matches: ALLOW User:a ALL on Topic t (PREFIXED) from host *".to_owned(), None)
        );
        let (reason, cure) = told("b", false);
        assert_eq!(reason, "no ACL allows it");
        assert!(cure.unwrap().starts_with("`kafka-acls --add --allow-principal User:b --operation Read --topic t1`"));
    }

    /// Clients choose the names, so they must be escaped.
    #[test]
    fn names_are_one_line_and_one_word() {
        let line = told(Vec::new(), "it's $(me)", Resource::group("a\nPrincipal = User:b"));
        assert!(!line.contains('\n') && line.contains(r"--allow-principal 'User:it'\''s $(me)'"), "{line}");
        assert!(line.contains(r"--group $'a\nPrincipal = User:b'"), "{line}");
    }

    #[test]
    fn the_same_refusal_is_told_so_often_and_then_counted() {
        let (decisions, start) = (Decisions::default(), Instant::now());
        let kind = |user: &str| (user.to_owned(), Operation::Read, ResourceType::Topic);
        for _ in 0..LINES {
            assert_eq!(decisions.admit(kind("a"), start), Some(0));
        }
        assert_eq!([(); 3].map(|()| decisions.admit(kind("a"), start)), [None; 3]);
        assert_eq!(decisions.admit(kind("b"), start), Some(0), "others are told");
        assert_eq!(decisions.admit(kind("a"), start + WHILE), Some(3));
        for user in 0..2 * KINDS_MAX {
            decisions.admit(kind(&user.to_string()), start + WHILE);
        }
        assert_eq!(lock(&decisions.0).len(), KINDS_MAX);
        assert_eq!(decisions.admit(kind("new"), start + 2 * WHILE), Some(0));
    }
}
