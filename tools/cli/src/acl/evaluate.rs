//! Client-side ACL evaluation. Follows the logic of Kafka's StandardAuthorizer and reports the deciding ACL.

use std::net::IpAddr;

use toolkit::admin::acls::{AccessControlEntry, AclBinding, Operation, Permission, WILDCARD};

/// The access to check against the ACLs of one resource.
pub(super) struct AccessRequest<'a> {
    /// For example, `User:alice`.
    pub(super) principal: &'a str,
    /// The client's address. If `None`, only ACLs for all hosts match.
    pub(super) host: Option<&'a str>,
    pub(super) operation: Operation,
}

/// The authorization result, with the deciding ACL.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Decision<'a> {
    Allowed(&'a AclBinding),
    Denied(&'a AclBinding),
    /// No ACL matches. `has_no_acls` is true if the resource has no ACLs at all.
    NoMatch {
        has_no_acls: bool,
    },
}

/// Evaluates `access` against `acls`, which must be all the ACLs that apply to the resource.
pub(super) fn evaluate<'a>(acls: &'a [AclBinding], access: &AccessRequest<'_>) -> Decision<'a> {
    let applies_to = |acl: &&AclBinding| applies_to(&acl.entry, access);
    if let Some(acl) = acls.iter().filter(applies_to).find(|acl| denies(&acl.entry, access.operation)) {
        return Decision::Denied(acl);
    }
    match acls.iter().filter(applies_to).find(|acl| allows(&acl.entry, access.operation)) {
        Some(acl) => Decision::Allowed(acl),
        None => Decision::NoMatch { has_no_acls: acls.is_empty() },
    }
}

fn applies_to(entry: &AccessControlEntry, access: &AccessRequest<'_>) -> bool {
    let is_wildcard = entry.principal == "User:*" && access.principal.starts_with("User:");
    (is_wildcard || entry.principal == access.principal) && host_matches(&entry.host, access.host)
}

/// Whether an ACL's host matches the client's. Compares parsed addresses too, because an IP address has several textual
/// forms.
fn host_matches(acl_host: &str, host: Option<&str>) -> bool {
    let address = |text: &str| text.parse::<IpAddr>().ok().map(|address| address.to_canonical());
    acl_host == WILDCARD
        || host.is_some_and(|host| host == acl_host || (address(host).is_some() && address(host) == address(acl_host)))
}

fn denies(entry: &AccessControlEntry, operation: Operation) -> bool {
    entry.permission == Permission::DENY && (entry.operation == operation || entry.operation == Operation::ALL)
}

/// Whether `entry` allows `operation`. Read, Write, Delete and Alter imply Describe. AlterConfigs implies
/// DescribeConfigs.
fn allows(entry: &AccessControlEntry, operation: Operation) -> bool {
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
    use toolkit::admin::acls::{Pattern, Resource, ResourcePattern};

    use super::*;

    fn acl(principal: &str, host: &str, operation: Operation, permission: Permission) -> AclBinding {
        let pattern =
            ResourcePattern { resource_type: Resource::TOPIC, name: "t".into(), pattern_type: Pattern::LITERAL };
        let entry = AccessControlEntry { principal: principal.into(), host: host.into(), operation, permission };
        AclBinding { pattern, entry }
    }

    #[test]
    fn deny_overrides_allow_and_some_operations_imply_describe() {
        use Operation as O;
        use Permission as P;
        let acls = [
            acl("User:a", "*", O::WRITE, P::ALLOW),
            acl("User:*", "*", O::READ, P::ALLOW),
            acl("User:b", "*", O::READ, P::DENY),
            acl("User:c", "*", O::DESCRIBE, P::DENY),
            acl("User:d", "::ffff:10.0.0.1", O::ALL, P::ALLOW),
        ];
        let check = |principal, host, operation| evaluate(&acls, &AccessRequest { principal, host, operation });
        assert_eq!(check("User:a", None, O::WRITE), Decision::Allowed(&acls[0]));
        assert_eq!(check("User:a", None, O::DESCRIBE), Decision::Allowed(&acls[0]));
        assert_eq!(check("User:a", None, O::DELETE), Decision::NoMatch { has_no_acls: false });
        assert_eq!(check("User:b", None, O::READ), Decision::Denied(&acls[2]));
        assert_eq!(
            check("User:b", None, O::DESCRIBE),
            Decision::Allowed(&acls[1]),
            "a DENY implies no other operation"
        );
        assert_eq!(check("User:c", None, O::DESCRIBE), Decision::Denied(&acls[3]));
        assert_eq!(check("User:c", None, O::READ), Decision::Allowed(&acls[1]));
        assert_eq!(check("Group:x", None, O::READ), Decision::NoMatch { has_no_acls: false });
        assert_eq!(check("User:d", Some("10.0.0.1"), O::DELETE), Decision::Allowed(&acls[4]));
        assert_eq!(check("User:d", None, O::DELETE), Decision::NoMatch { has_no_acls: false });
        assert_eq!(
            evaluate(&[], &AccessRequest { principal: "User:a", host: None, operation: O::READ }),
            Decision::NoMatch { has_no_acls: true }
        );
    }
}
