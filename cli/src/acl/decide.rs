//! Client-side ACL evaluation. Follows the logic of Kafka's StandardAuthorizer and reports the deciding ACL.

use std::net::IpAddr;

use crate::admin::acls::{EVERYTHING, Entry, Operation, Permission, Rule};

/// The access to check against the ACLs of one resource.
pub(super) struct Wish<'a> {
    /// For example, `User:alice`.
    pub(super) principal: &'a str,
    /// The client's address. If `None`, only ACLs for all hosts match.
    pub(super) host: Option<&'a str>,
    pub(super) operation: Operation,
}

/// The authorization result, with the deciding ACL.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict<'a> {
    Allowed(&'a Rule),
    Denied(&'a Rule),
    /// No ACL matches. `is_free` is true if the resource has no ACLs at all.
    Unsaid {
        is_free: bool,
    },
}

/// Evaluates `wish` against `rules`, which must be all the ACLs that apply to the resource.
pub(super) fn decide<'a>(rules: &'a [Rule], wish: &Wish<'_>) -> Verdict<'a> {
    let fits = |(_, entry): &&Rule| fits(entry, wish);
    if let Some(rule) = rules.iter().filter(fits).find(|(_, entry)| denies(entry, wish.operation)) {
        return Verdict::Denied(rule);
    }
    match rules.iter().filter(fits).find(|(_, entry)| allows(entry, wish.operation)) {
        Some(rule) => Verdict::Allowed(rule),
        None => Verdict::Unsaid { is_free: rules.is_empty() },
    }
}

fn fits(entry: &Entry, wish: &Wish<'_>) -> bool {
    let is_for_all = entry.principal == "User:*" && wish.principal.starts_with("User:");
    (is_for_all || entry.principal == wish.principal) && fits_host(&entry.host, wish.host)
}

/// Compares parsed addresses too, because an IP address has several textual forms.
fn fits_host(rule: &str, host: Option<&str>) -> bool {
    let address = |text: &str| text.parse::<IpAddr>().ok().map(|address| address.to_canonical());
    rule == EVERYTHING
        || host.is_some_and(|host| host == rule || (address(host).is_some() && address(host) == address(rule)))
}

fn denies(entry: &Entry, operation: Operation) -> bool {
    entry.permission == Permission::DENY && (entry.operation == operation || entry.operation == Operation::ALL)
}

/// Read, Write, Delete and Alter imply Describe. AlterConfigs implies DescribeConfigs.
fn allows(entry: &Entry, operation: Operation) -> bool {
    use Operation as O;
    let implied = match operation {
        O::DESCRIBE => [O::READ, O::WRITE, O::DELETE, O::ALTER].contains(&entry.operation),
        O::DESCRIBE_CONFIGS => entry.operation == O::ALTER_CONFIGS,
        _ => false,
    };
    entry.permission == Permission::ALLOW && (entry.operation == operation || entry.operation == O::ALL || implied)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::acls::{Pattern, Place, Resource};

    fn rule(principal: &str, host: &str, operation: Operation, permission: Permission) -> Rule {
        let place = Place { resource: Resource::TOPIC, name: "t".into(), pattern: Pattern::LITERAL };
        (place, Entry { principal: principal.into(), host: host.into(), operation, permission })
    }

    #[test]
    fn a_denial_wins_and_some_permissions_imply_others() {
        use Operation as O;
        use Permission as P;
        let rules = [
            rule("User:a", "*", O::WRITE, P::ALLOW),
            rule("User:*", "*", O::READ, P::ALLOW),
            rule("User:b", "*", O::READ, P::DENY),
            rule("User:c", "*", O::DESCRIBE, P::DENY),
            rule("User:d", "::ffff:10.0.0.1", O::ALL, P::ALLOW),
        ];
        let ask = |principal, host, operation| decide(&rules, &Wish { principal, host, operation });
        assert_eq!(ask("User:a", None, O::WRITE), Verdict::Allowed(&rules[0]));
        assert_eq!(ask("User:a", None, O::DESCRIBE), Verdict::Allowed(&rules[0]));
        assert_eq!(ask("User:a", None, O::DELETE), Verdict::Unsaid { is_free: false });
        assert_eq!(ask("User:b", None, O::READ), Verdict::Denied(&rules[2]));
        assert_eq!(ask("User:b", None, O::DESCRIBE), Verdict::Allowed(&rules[1]), "a denial implies nothing");
        assert_eq!(ask("User:c", None, O::DESCRIBE), Verdict::Denied(&rules[3]));
        assert_eq!(ask("User:c", None, O::READ), Verdict::Allowed(&rules[1]));
        assert_eq!(ask("Group:x", None, O::READ), Verdict::Unsaid { is_free: false });
        assert_eq!(ask("User:d", Some("10.0.0.1"), O::DELETE), Verdict::Allowed(&rules[4]));
        assert_eq!(ask("User:d", None, O::DELETE), Verdict::Unsaid { is_free: false });
        assert_eq!(
            decide(&[], &Wish { principal: "User:a", host: None, operation: O::READ }),
            Verdict::Unsaid { is_free: true }
        );
    }
}
