//! Logs authorization decisions in the format of Kafka's authorizer, so that existing log searches work. A denial also
//! includes the command that would allow the operation.

use std::collections::HashMap;
use std::fmt::{self, Display};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use foundation::mutex::lock;
use protocol::messages::api_name;
use security::escape::{self, ShellOption, ShellWord};
use state::acl::{Operation, PatternType, Permission, Resource, ResourceType, WILDCARD};
use state::cluster::AclBinding;
use tracing::{Level, debug, enabled, info};

use super::{AclSnapshot, Caller, HTTP_API_KEY};

/// The log target. `logging/` maps Kafka's logger name, `kafka.authorizer.logger`, to it.
const LOGGER: &str = "kafka::authorizer";

/// The maximum number of denials of one `DenialKey` that are logged per `RATE_LIMIT_WINDOW`.
const MAX_LINES_PER_WINDOW: u32 = 10;
const RATE_LIMIT_WINDOW: Duration = Duration::from_secs(60);
/// The maximum number of tracked `DenialKey`s. Further keys are not logged at INFO until tracked ones expire.
const MAX_DENIAL_KEYS: usize = 1_000;

/// The principal, operation and resource type by which denial log lines are rate-limited. The limit is needed because a
/// denied client keeps retrying.
type DenialKey = (String, Operation, ResourceType);

#[derive(Default)]
pub(super) struct DecisionLog(Mutex<HashMap<DenialKey, DenialWindow>>);

struct DenialWindow {
    started_at: Instant,
    count: u32,
}

impl DecisionLog {
    /// Logs a decision. Denials are logged at INFO up to the rate limit, and everything else at DEBUG.
    pub(super) fn log(
        &self,
        is_allowed: bool,
        snapshot: &AclSnapshot,
        caller: Caller<'_>,
        operation: Operation,
        resource: Resource<'_>,
    ) {
        let is_enabled = match is_allowed {
            true => enabled!(target: LOGGER, Level::DEBUG),
            false => enabled!(target: LOGGER, Level::INFO),
        };
        if !is_enabled {
            return;
        }
        let key = || (caller.principal.as_str().to_owned(), operation, resource.kind);
        let admitted = if is_allowed { None } else { self.admit(key(), Instant::now()) };
        if admitted.is_none() && !enabled!(target: LOGGER, Level::DEBUG) {
            return;
        }
        let decision = Decision::new(is_allowed, snapshot, caller, operation, resource);
        match admitted {
            None => debug!(target: LOGGER, "{decision}"),
            Some(0) => info!(target: LOGGER, "{decision}; {}", decision.remedy(snapshot)),
            Some(suppressed) => {
                info!(target: LOGGER, "{decision}; {}; {suppressed} similar messages suppressed", decision.remedy(snapshot));
            }
        }
    }

    /// Applies the rate limit. Returns `None` to suppress the denial, or else the number of denials suppressed since
    /// the last logged one.
    fn admit(&self, key: DenialKey, now: Instant) -> Option<u32> {
        let mut windows = lock(&self.0);
        let is_expired = |window: &DenialWindow| now.saturating_duration_since(window.started_at) >= RATE_LIMIT_WINDOW;
        if windows.len() >= MAX_DENIAL_KEYS && !windows.contains_key(&key) {
            windows.retain(|_, window| !is_expired(window));
            if windows.len() >= MAX_DENIAL_KEYS {
                return None;
            }
        }
        let window = windows.entry(key).or_insert(DenialWindow { started_at: now, count: 0 });
        let mut suppressed = 0;
        if is_expired(window) {
            suppressed = window.count.saturating_sub(MAX_LINES_PER_WINDOW);
            *window = DenialWindow { started_at: now, count: 0 };
        }
        window.count = window.count.saturating_add(1);
        (window.count <= MAX_LINES_PER_WINDOW).then_some(suppressed)
    }
}

/// An authorization decision with its explanation.
pub struct Verdict {
    pub is_allowed: bool,
    /// The reason, as a sentence without final punctuation.
    pub reason: String,
    /// The ACL that determined the result, if any.
    pub rule: Option<AclBinding>,
    /// For a denial, the command that would allow the operation.
    pub remedy: Option<String>,
}

impl Verdict {
    /// The verdict when no authorizer is configured.
    pub(super) fn without_authorizer() -> Verdict {
        let reason = "no authorizer is configured, so all operations are allowed".to_owned();
        Verdict { is_allowed: true, reason, rule: None, remedy: None }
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
        snapshot: &'a AclSnapshot,
        caller: Caller<'a>,
        operation: Operation,
        resource: Resource<'a>,
    ) -> Decision<'a> {
        let principal = caller.principal.as_str();
        let decision = Decision { is_allowed, caller, operation, resource, rule: Rule::SuperUser };
        if snapshot.config.super_users.contains(principal) {
            return decision;
        }
        let permission = if is_allowed { Permission::Allow } else { Permission::Deny };
        let decides = |acl: &&AclBinding| {
            acl.permission == permission && acl.matches_principal(principal) && decision.applies(acl)
        };
        let rule = snapshot.image.acls().find(decides).map_or(Rule::Default, Rule::MatchingAcl);
        Decision { rule, ..decision }
    }

    fn applies(&self, acl: &AclBinding) -> bool {
        acl.matches_action(self.caller.host, self.operation, self.resource)
    }

    pub(super) fn verdict(&self, snapshot: &AclSnapshot) -> Verdict {
        let reason = match &self.rule {
            Rule::SuperUser => "the principal is a super user".to_owned(),
            Rule::MatchingAcl(acl) => format!("an ACL matches: {}", format_acl(acl)),
            Rule::Default if self.is_allowed => {
                "the resource has no ACLs, and allow.everyone.if.no.acl.found is true".to_owned()
            }
            Rule::Default => "no ACL allows it".to_owned(),
        };
        let rule = if let Rule::MatchingAcl(acl) = self.rule { Some(acl.clone()) } else { None };
        Verdict { is_allowed: self.is_allowed, reason, rule, remedy: (!self.is_allowed).then(|| self.remedy(snapshot)) }
    }

    /// Returns the command that would allow the denied operation, and mentions any ACL that was probably meant for
    /// this principal.
    fn remedy(&self, snapshot: &AclSnapshot) -> String {
        let principal = self.caller.principal.as_str();
        if let Rule::MatchingAcl(acl) = self.rule {
            let (principal_flag, host) =
                (ShellOption("--deny-principal", &acl.principal), ShellOption("--deny-host", &acl.host));
            let resource_flags =
                AclFlags { operation: acl.operation, kind: acl.kind, name: &acl.name, pattern: acl.pattern };
            return format!("`kafka-acls --remove {principal_flag} {host} {resource_flags}` would remove the deny ACL");
        }
        let Resource { kind, name } = self.resource;
        // A check on the name `*` asks whether the principal may access at least one resource of this type. An ACL for
        // any single resource satisfies it, so suggest a placeholder name instead of `*`.
        let name = if name == WILDCARD { "NAME" } else { name };
        let resource_flags = AclFlags { operation: self.operation, kind, name, pattern: PatternType::Literal };
        let mut remedy = format!(
            "`kafka-acls --add {} {resource_flags}` would allow it",
            ShellOption("--allow-principal", principal)
        );
        let is_near_match = |acl: &&AclBinding| {
            acl.permission == Permission::Allow
                && self.applies(acl)
                && common_name(&acl.principal) == common_name(principal)
        };
        if let Some(acl) = snapshot.image.acls().find(is_near_match) {
            remedy +=
                &format!("; a matching ACL exists for {}, which is a different principal", ShellWord(&acl.principal));
        }
        remedy
    }
}

impl Display for Decision<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Decision { is_allowed, caller, operation, resource, rule } = self;
        let outcome = if *is_allowed { "Allowed" } else { "Denied" };
        let (principal, name) = (escape::line(caller.principal.as_str()), escape::line(resource.name));
        write!(f, "Principal = {principal} is {outcome} operation = {} from host = {}", operation.name(), caller.host)?;
        write!(f, " on resource = {}:LITERAL:{name} for request = ", resource.kind.name())?;
        let request = if caller.api_key == HTTP_API_KEY { "HTTP" } else { api_name(caller.api_key) };
        write!(f, "{request} with resourceRefCount = 1 based on rule ")?;
        match rule {
            Rule::SuperUser => f.write_str("SuperUser"),
            Rule::MatchingAcl(acl) => write!(
                f,
                "MatchingAcl(acl=StandardAcl(resourceType={}, resourceName={}, patternType={}, principal={}, host={}, \
                 operation={}, permissionType={}))",
                kafka_constant_name(acl.kind),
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
fn format_acl(acl: &AclBinding) -> String {
    let AclBinding { permission, principal, operation, kind, name, pattern, host } = acl;
    let (permission, operation, kind, pattern) = (permission.name(), operation.name(), kind.name(), pattern.name());
    format!("{permission} {principal} {operation} on {kind} {name} ({pattern}) from host {host}")
}

/// Returns the name of Kafka's `ResourceType` constant.
fn kafka_constant_name(kind: ResourceType) -> &'static str {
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
struct AclFlags<'a> {
    operation: Operation,
    kind: ResourceType,
    name: &'a str,
    pattern: PatternType,
}

impl Display for AclFlags<'_> {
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

    use config::AuthorizerConfig;
    use foundation::principal::Principal;
    use state::authorizer::Authorizer;
    use state::cluster::{Command, Image};

    use super::*;

    fn rules(acls: Vec<AclBinding>) -> AclSnapshot {
        let (mut image, config) = (Image::default(), AuthorizerConfig::default());
        assert!(image.apply(&Command::CreateAcls(acls)).into_items().iter().all(Result::is_ok));
        AclSnapshot { authorizer: Authorizer::new(image.acls(), &config.super_users, false), config, image }
    }

    fn denial_line(acls: Vec<AclBinding>, user: &str, resource: Resource<'_>) -> String {
        let (rules, principal) = (rules(acls), Principal::user(user));
        let caller = Caller { principal: &principal, host: IpAddr::from([10, 0, 0, 1]), api_key: 1 };
        let decision = Decision::new(false, &rules, caller, Operation::Read, resource);
        format!("{decision}; {}", decision.remedy(&rules))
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
    fn denial_is_logged_in_kafka_format_with_a_remedy() {
        assert_eq!(
            denial_line(Vec::new(), "a", Resource::topic("t")),
            "Principal = User:a is Denied operation = READ from host = 10.0.0.1 on resource = Topic:LITERAL:t for request = \
             Fetch with resourceRefCount = 1 based on rule DefaultDeny; `kafka-acls --add --allow-principal User:a \
             --operation Read --topic t` would allow it"
        );
        let denied = denial_line(vec![acl("t", "User:*", Permission::Deny)], "a", Resource::topic("t1"));
        let expected = "based on rule MatchingAcl(acl=StandardAcl(resourceType=TOPIC, resourceName=t, patternType=PREFIXED, \
                        principal=User:*, host=*, operation=ALL, permissionType=DENY)); `kafka-acls --remove \
                        --deny-principal 'User:*' --deny-host '*' --operation All --topic t --resource-pattern-type \
                        prefixed` would remove the deny ACL";
        assert!(denied.ends_with(expected), "{denied}");
    }

    #[test]
    fn denial_mentions_acl_of_a_similar_principal() {
        let acls = || vec![acl("t", "User:bob", Permission::Allow), acl("t", "User:Alice", Permission::Allow)];
        let line = denial_line(acls(), "CN=alice,O=b", Resource::topic("t1"));
        assert!(line.ends_with("; a matching ACL exists for User:Alice, which is a different principal"), "{line}");
        for (user, topic) in [("CN=carol", "t"), ("CN=alice", "other")] {
            let line = denial_line(acls(), user, Resource::topic(topic));
            assert!(line.ends_with("would allow it"), "{line}");
        }
    }

    #[test]
    fn verdict_names_the_deciding_acl() {
        let allowed = acl("t", "User:a", Permission::Allow);
        let rules = rules(vec![allowed]);
        let explain = |user: &str, is_allowed| {
            let principal = Principal::user(user);
            let caller = Caller { principal: &principal, host: IpAddr::from([10, 0, 0, 1]), api_key: HTTP_API_KEY };
            let verdict =
                Decision::new(is_allowed, &rules, caller, Operation::Read, Resource::topic("t1")).verdict(&rules);
            (verdict.reason, verdict.remedy)
        };
        assert_eq!(
            explain("a", true),
            ("an ACL matches: ALLOW User:a ALL on Topic t (PREFIXED) from host *".to_owned(), None)
        );
        let (reason, remedy) = explain("b", false);
        assert_eq!(reason, "no ACL allows it");
        assert!(remedy.unwrap().starts_with("`kafka-acls --add --allow-principal User:b --operation Read --topic t1`"));
    }

    /// Clients choose user and resource names, so the log line and the suggested shell command must escape them.
    #[test]
    fn names_are_escaped_for_the_log_and_the_shell() {
        let line = denial_line(Vec::new(), "it's $(me)", Resource::group("a\nPrincipal = User:b"));
        assert!(!line.contains('\n') && line.contains(r"--allow-principal 'User:it'\''s $(me)'"), "{line}");
        assert!(line.contains(r"--group $'a\nPrincipal = User:b'"), "{line}");
    }

    #[test]
    fn repeated_denials_are_rate_limited_and_counted() {
        let (decisions, start) = (DecisionLog::default(), Instant::now());
        let key = |user: &str| (user.to_owned(), Operation::Read, ResourceType::Topic);
        for _ in 0..MAX_LINES_PER_WINDOW {
            assert_eq!(decisions.admit(key("a"), start), Some(0));
        }
        assert_eq!([(); 3].map(|()| decisions.admit(key("a"), start)), [None; 3]);
        assert_eq!(decisions.admit(key("b"), start), Some(0), "other denials are logged");
        assert_eq!(decisions.admit(key("a"), start + RATE_LIMIT_WINDOW), Some(3));
        for user in 0..2 * MAX_DENIAL_KEYS {
            decisions.admit(key(&user.to_string()), start + RATE_LIMIT_WINDOW);
        }
        assert_eq!(lock(&decisions.0).len(), MAX_DENIAL_KEYS);
        assert_eq!(decisions.admit(key("new"), start + 2 * RATE_LIMIT_WINDOW), Some(0));
    }
}
