//! Makes a user's ACLs and quotas match their declaration. Each function describes what it changes in `changes`.

use std::collections::{BTreeMap, BTreeSet};

use client::Cluster;
use config_files::DeclaredAcl;
use protocol::ErrorCode;
use toolkit::admin::acls::{
    self, AccessControlEntry, AclBinding, CLUSTER_NAME, Operation, Pattern, Permission, Resource, ResourcePattern,
};
use toolkit::admin::quotas;
use toolkit::error::{Failure, Outcome};

/// The quota entity type of users.
const USER_ENTITY_TYPE: &str = "user";

/// Returns the ACLs that the rules declare for a user.
pub(crate) fn expand(rules: &[DeclaredAcl], name: &str) -> Result<BTreeSet<AclBinding>, Failure> {
    let mut bindings = BTreeSet::new();
    for rule in rules {
        bindings.extend(expand_rule(rule, &format!("User:{name}"))?);
    }
    Ok(bindings)
}

/// Replaces all ACLs of a user.
pub(crate) async fn set_acls(
    cluster: &Cluster,
    name: &str,
    desired: &BTreeSet<AclBinding>,
    dry_run: bool,
    changes: &mut Vec<String>,
) -> Outcome {
    let connection = &*cluster.any().await?;
    let existing = ordered::set(acls::of_principal(connection, &format!("User:{name}")).await?);
    let new: Vec<AclBinding> = desired.difference(&existing).cloned().collect();
    let old: Vec<AclBinding> = existing.difference(desired).cloned().collect();
    changes.extend(new.iter().map(|acl| format!("add ACL: {}", crate::acl::format_acl(acl))));
    changes.extend(old.iter().map(|acl| format!("remove ACL: {}", crate::acl::format_acl(acl))));
    if dry_run {
        return Ok(());
    }
    if !new.is_empty() {
        acls::create(connection, &new).await?;
    }
    if !old.is_empty() {
        acls::delete(connection, &old.into_iter().map(AclBinding::into_filter).collect::<Vec<_>>()).await?;
    }
    Ok(())
}

pub(crate) fn is_authorizer_disabled(failure: &Failure) -> bool {
    matches!(failure, Failure::Client(error) if error.code() == Some(ErrorCode::SECURITY_DISABLED))
}

/// Expands a declared rule into one ACL per operation.
fn expand_rule(declared: &DeclaredAcl, principal: &str) -> Result<Vec<AclBinding>, Failure> {
    let invalid = |reason: String| Failure::Input(format!("{}: {reason}", declared.location));
    // The parser also accepts Strimzi's spelling, such as `transactionalId`.
    let resource = Resource::parse(&declared.resource_type)
        .ok_or_else(|| invalid(format!("unknown resource type {}", declared.resource_type)))?;
    let name = if resource == Resource::CLUSTER { CLUSTER_NAME.into() } else { declared.name.clone() };
    let pattern = if declared.is_prefix { Pattern::PREFIXED } else { Pattern::LITERAL };
    let resource_pattern = ResourcePattern { resource_type: resource, name, pattern_type: pattern };
    let to_acl = |text: &String| {
        let is_valid =
            |operation: &Operation| *operation == Operation::ALL || resource.operations().contains(operation);
        let operation = Operation::parse(text).filter(is_valid);
        let operation =
            operation.ok_or_else(|| invalid(format!("operation {text} is not valid for resource type {resource}")))?;
        let permission = if declared.denies { Permission::DENY } else { Permission::ALLOW };
        let entry =
            AccessControlEntry { principal: principal.into(), host: declared.host.clone(), operation, permission };
        Ok(AclBinding { pattern: resource_pattern.clone(), entry })
    };
    declared.operations.iter().map(to_acl).collect()
}

/// Replaces all quotas of a user.
pub(crate) async fn set_quotas(
    cluster: &Cluster,
    name: &str,
    desired: &BTreeMap<&'static str, f64>,
    dry_run: bool,
    changes: &mut Vec<String>,
) -> Outcome {
    let existing = quotas::describe(cluster, &[(USER_ENTITY_TYPE, Some(name))]).await?.into_iter().next();
    let existing = existing.map(|existing| existing.values).unwrap_or_default();
    let new = desired.iter().filter(|(key, value)| existing.get(**key) != Some(*value));
    let mut updates: Vec<(String, Option<f64>)> = new.map(|(key, value)| ((*key).to_owned(), Some(*value))).collect();
    let old = existing.keys().filter(|key| !desired.contains_key(key.as_str()));
    updates.extend(old.map(|key| (key.clone(), None)));
    changes.extend(updates.iter().map(|(key, value)| match value {
        Some(value) => format!("set quota {key}={value}"),
        None => format!("remove quota {key}"),
    }));
    if dry_run || updates.is_empty() {
        return Ok(());
    }
    Ok(quotas::alter(cluster, &[(USER_ENTITY_TYPE, name)], updates).await?)
}

#[cfg(test)]
mod tests {
    use config_files::{Source, read_users};

    use super::*;

    #[test]
    fn strimzi_acl_rules_map_to_kafka_acls() {
        let text = "\
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata: {name: a}
spec:
  authorization:
    type: simple
    acls:
      - resource: {type: transactionalId, name: x, patternType: prefix}
        operations: [Describe, Write]
      - resource: {type: cluster}
        operations: [IdempotentWrite]
        type: deny
      - resource: {type: group, name: g}
        operations: [Write]
";
        let found = read_users(&[Source { name: "f".into(), text: text.into() }]);
        let declared = found[0].as_ref().unwrap().acls.clone().unwrap();
        let formatted = |index: usize| {
            let bindings = expand_rule(&declared[index], "User:a").map_err(|failure| failure.to_string());
            bindings.map(|bindings| bindings.iter().map(crate::acl::format_acl).collect::<Vec<_>>())
        };
        assert_eq!(
            formatted(0).unwrap(),
            ["allow a describe transactional-id:x*", "allow a write transactional-id:x*"]
        );
        assert_eq!(formatted(1).unwrap(), ["deny a idempotent-write cluster"]);
        assert_eq!(formatted(2).unwrap_err(), "f:13: operation Write is not valid for resource type GROUP");
    }
}
