//! `ottla user apply`: idempotently creates and updates users to match their declarations.
//!
//! The `config-files` crate reads the files. Anything that a declaration omits is left unchanged. If it lists ACLs or
//! quotas, they replace all of the user's existing ones. A failure for one user does not stop the others.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use clap::Args;
use client::{Cluster, Connection};
use config_files::{DeclaredAcl, DeclaredAuthentication, DeclaredUser, SecretText};
use security::escape::ShellOperand;
use security::{Mechanism, Secret, base64};
use serde::Serialize;

use super::credentials;
use crate::admin::acls::{
    self, AccessControlEntry, AclBinding, AclFilter, CLUSTER_NAME, Operation, Pattern, Permission, Resource,
    ResourcePattern,
};
use crate::admin::quotas;
use crate::admin::scram::ITERATIONS;
use crate::declaration_files;
use crate::error::{Failure, Outcome};
use crate::terminal_output::{Format, OutputArgs, print_as, print_text};

/// The quota entity type of users.
const USER_ENTITY_TYPE: &str = "user";

#[derive(Debug, Args)]
pub(crate) struct UserApplyArgs {
    /// A YAML or JSON file, a directory of such files, or - for standard input (repeatable)
    #[arg(short, long = "file", value_name = "FILE|DIR|-", required = true)]
    files: Vec<PathBuf>,
    /// Print the changes without applying them
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: OutputArgs,
}

/// The result for one user.
#[derive(Serialize)]
struct ApplyResult {
    /// The principal, as used in ACLs.
    user: String,
    /// The location of the declaration, as `FILE:LINE`.
    source: String,
    changes: Vec<String>,
    /// Set only if the password was generated.
    password: Option<String>,
    error: Option<String>,
}

pub(crate) async fn run(cluster: &Cluster, args: &UserApplyArgs) -> Outcome {
    let mut sources = Vec::new();
    for path in &args.files {
        sources.extend(declaration_files::read(path)?);
    }
    let is_text = args.output.output == Format::Table;
    let mut applied = Vec::new();
    for found in config_files::read_users(&sources) {
        let result = match found {
            Ok(user) => apply(cluster, &user, args.dry_run).await,
            Err((location, reason)) => {
                let (user, source) = (String::new(), location.to_string());
                ApplyResult { user, source, changes: Vec::new(), password: None, error: Some(reason) }
            }
        };
        if is_text {
            print_result(&result, args.dry_run)?;
        }
        applied.push(result);
    }
    if !is_text {
        print_as(args.output, &applied, |_| String::new())?;
    }
    match (applied.iter().filter(|result| result.error.is_some()).count(), applied.len()) {
        (0, 0) => Err(Failure::Input("the input contains no KafkaUser resources".into())),
        (0, _) => Ok(()),
        (failed, all) => Err(Failure::Input(format!("{failed} of {all} users failed; the others were processed"))),
    }
}

fn print_result(result: &ApplyResult, dry_run: bool) -> Outcome {
    if let Some(error) = &result.error {
        eprintln!("ottla: {} ({}): {error}", result.user, result.source);
    }
    if result.changes.is_empty() && result.error.is_none() {
        return print_text(&format!("{}: unchanged\n", result.user));
    }
    let would = if dry_run { "would " } else { "" };
    for change in &result.changes {
        print_text(&format!("{}: {would}{change}\n", result.user))?;
    }
    match &result.password {
        Some(password) => print_text(&format!("{}: password: {password}\n", result.user)),
        None => Ok(()),
    }
}

async fn apply(cluster: &Cluster, declared: &DeclaredUser, dry_run: bool) -> ApplyResult {
    // A client that authenticates by certificate has the certificate's full subject as its principal, so add `CN=`.
    let name = match declared.authentication {
        DeclaredAuthentication::Certificate => format!("CN={}", declared.name),
        _ => declared.name.clone(),
    };
    let mut result = ApplyResult {
        user: format!("User:{name}"),
        source: declared.location.to_string(),
        changes: Vec::new(),
        password: None,
        error: None,
    };
    let outcome = async {
        let connection = cluster.any().await?;
        apply_credentials(cluster, declared, dry_run, &mut result).await?;
        if let Some(declared_acls) = &declared.acls {
            apply_acls(&connection, declared_acls, dry_run, &mut result).await?;
        }
        if let Some(limits) = &declared.quotas {
            apply_quotas(cluster, &name, limits, dry_run, &mut result).await?;
        }
        Ok::<(), Failure>(())
    };
    if let Err(failure) = outcome.await {
        result.error = Some(failure.with_remedy());
    }
    result
}

async fn apply_credentials(
    cluster: &Cluster,
    declared: &DeclaredUser,
    dry_run: bool,
    result: &mut ApplyResult,
) -> Outcome {
    let name = &declared.name;
    match &declared.authentication {
        DeclaredAuthentication::Certificate | DeclaredAuthentication::Unspecified => Ok(()),
        // Always set the password: the cluster stores only a SCRAM hash, so the tool cannot tell whether the password
        // changed.
        DeclaredAuthentication::PasswordFromSecret { secret, password: Some(password) } => {
            let password = decode_password(secret, password)?;
            result.changes.push(format!("set the SCRAM-SHA-512 password from secret {secret}"));
            if dry_run {
                return Ok(());
            }
            credentials::set(cluster, name, &password, &[Mechanism::ScramSha512], ITERATIONS).await
        }
        _ if credentials::exists(cluster, name).await? => Ok(()),
        DeclaredAuthentication::PasswordFromSecret { secret, password: None } => Err(Failure::Input(format!(
            "the password is in secret {secret}, which is not in the input; add its file, or run `ottla user \
             create --password-file - {}` and apply again",
            ShellOperand(name)
        ))),
        DeclaredAuthentication::GeneratedPassword => {
            result.changes.push("generate a SCRAM-SHA-512 password".into());
            if !dry_run {
                let password = credentials::generate_password()?;
                credentials::set(cluster, name, &password, &[Mechanism::ScramSha512], ITERATIONS).await?;
                result.password = Some(password.reveal().to_owned());
            }
            Ok(())
        }
    }
}

fn decode_password(secret: &str, password: &SecretText) -> Result<Secret, Failure> {
    let text = match password {
        SecretText::Plain(text) => Some(text.clone()),
        // Remove whitespace first, because the `base64` command breaks its output into lines.
        SecretText::Base64(text) => {
            base64::decode(&text.split_whitespace().collect::<String>()).and_then(|bytes| String::from_utf8(bytes).ok())
        }
    };
    let text = text.filter(|text| !text.is_empty());
    text.map(Secret::new).ok_or_else(|| {
        Failure::Input(format!(
            "secret {secret} does not contain a valid password under the referenced key; values under data must be \
         base64"
        ))
    })
}

async fn apply_acls(
    connection: &Connection,
    declared: &[DeclaredAcl],
    dry_run: bool,
    result: &mut ApplyResult,
) -> Outcome {
    let mut desired = BTreeSet::new();
    for acl in declared {
        desired.extend(expand_rule(acl, &result.user)?);
    }
    let existing: BTreeSet<AclBinding> = acls::describe(connection, &AclFilter::default())
        .await?
        .into_iter()
        .filter(|acl| acl.entry.principal == result.user)
        .collect();
    let new: Vec<AclBinding> = desired.difference(&existing).cloned().collect();
    let old: Vec<AclBinding> = existing.difference(&desired).cloned().collect();
    result.changes.extend(new.iter().map(|acl| format!("add ACL: {}", crate::acl::format_acl(acl))));
    result.changes.extend(old.iter().map(|acl| format!("remove ACL: {}", crate::acl::format_acl(acl))));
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

async fn apply_quotas(
    cluster: &Cluster,
    name: &str,
    desired: &BTreeMap<&'static str, f64>,
    dry_run: bool,
    result: &mut ApplyResult,
) -> Outcome {
    let existing = quotas::describe(cluster, &[(USER_ENTITY_TYPE, Some(name))]).await?.into_iter().next();
    let existing = existing.map(|existing| existing.values).unwrap_or_default();
    let new = desired.iter().filter(|(key, value)| existing.get(**key) != Some(*value));
    let mut changes: Vec<(String, Option<f64>)> = new.map(|(key, value)| ((*key).to_owned(), Some(*value))).collect();
    let old = existing.keys().filter(|key| !desired.contains_key(key.as_str()));
    changes.extend(old.map(|key| (key.clone(), None)));
    result.changes.extend(changes.iter().map(|(key, value)| match value {
        Some(value) => format!("set quota {key}={value}"),
        None => format!("remove quota {key}"),
    }));
    if dry_run || changes.is_empty() {
        return Ok(());
    }
    Ok(quotas::alter(cluster, &[(USER_ENTITY_TYPE, name)], changes).await?)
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
