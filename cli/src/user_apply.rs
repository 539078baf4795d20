//! `ottla user apply`: idempotently creates and updates users to match their declarations.
//!
//! The `declared` crate reads the files. Anything that a declaration omits is left unchanged. If it lists ACLs or
//! quotas, they replace all of the user's existing ones. A failure for one user does not stop the others.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use clap::Args;
use client::{Cluster, Connection};
use declared::{DeclaredAcl, DeclaredAuthentication, DeclaredUser, SecretText};
use security::escape::ShellOperand;
use security::{Mechanism, Secret, base64};
use serde::Serialize;

use crate::admin::acls::{self, CLUSTER_NAME, Entry, Filter, Operation, Pattern, Permission, Place, Resource, Rule};
use crate::admin::quotas;
use crate::admin::scram::ITERATIONS;
use crate::arguments::{Format, OutputArgs};
use crate::failure::{Failure, Outcome};
use crate::output::{print_as, say};
use crate::{topic_apply, user};

/// The quota entity type of users.
const USER: &str = "user";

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
struct Applied {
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
        sources.extend(topic_apply::read(path)?);
    }
    let is_text = args.output.output == Format::Table;
    let mut applied = Vec::new();
    for found in declared::read_users(&sources) {
        let done = match found {
            Ok(user) => apply(cluster, &user, args.dry_run).await,
            Err((place, reason)) => {
                let (user, source) = (String::new(), place.to_string());
                Applied { user, source, changes: Vec::new(), password: None, error: Some(reason) }
            }
        };
        if is_text {
            report(&done, args.dry_run)?;
        }
        applied.push(done);
    }
    if !is_text {
        print_as(args.output, &applied, |_| String::new())?;
    }
    match (applied.iter().filter(|done| done.error.is_some()).count(), applied.len()) {
        (0, 0) => Err(Failure::Input("the input contains no KafkaUser resources".into())),
        (0, _) => Ok(()),
        (failed, all) => Err(Failure::Input(format!("{failed} of {all} users failed; the others were processed"))),
    }
}

fn report(done: &Applied, dry_run: bool) -> Outcome {
    if let Some(error) = &done.error {
        eprintln!("ottla: {} ({}): {error}", done.user, done.source);
    }
    if done.changes.is_empty() && done.error.is_none() {
        return say(&format!("{}: unchanged\n", done.user));
    }
    let would = if dry_run { "would " } else { "" };
    for change in &done.changes {
        say(&format!("{}: {would}{change}\n", done.user))?;
    }
    match &done.password {
        Some(password) => say(&format!("{}: password: {password}\n", done.user)),
        None => Ok(()),
    }
}

async fn apply(cluster: &Cluster, declared: &DeclaredUser, dry_run: bool) -> Applied {
    // The principal of a TLS client is its certificate's full subject.
    let name = match declared.authentication {
        DeclaredAuthentication::Certificate => format!("CN={}", declared.name),
        _ => declared.name.clone(),
    };
    let mut done = Applied {
        user: format!("User:{name}"),
        source: declared.location.to_string(),
        changes: Vec::new(),
        password: None,
        error: None,
    };
    let outcome = async {
        let connection = cluster.any().await?;
        log_in(cluster, declared, dry_run, &mut done).await?;
        if let Some(rules) = &declared.rules {
            rule(&connection, rules, dry_run, &mut done).await?;
        }
        if let Some(limits) = &declared.quotas {
            limit(cluster, &name, limits, dry_run, &mut done).await?;
        }
        Ok::<(), Failure>(())
    };
    if let Err(failure) = outcome.await {
        done.error = Some(failure.with_cure());
    }
    done
}

async fn log_in(cluster: &Cluster, declared: &DeclaredUser, dry_run: bool, done: &mut Applied) -> Outcome {
    let name = &declared.name;
    match &declared.authentication {
        DeclaredAuthentication::Certificate | DeclaredAuthentication::Unspecified => Ok(()),
        // The current password cannot be compared, so it is always set.
        DeclaredAuthentication::PasswordFromSecret { secret, password: Some(password) } => {
            let password = plain(secret, password)?;
            done.changes.push(format!("set the SCRAM-SHA-512 password from secret {secret}"));
            if dry_run {
                return Ok(());
            }
            user::set(cluster, name, &password, &[Mechanism::ScramSha512], ITERATIONS).await
        }
        _ if user::exists(cluster, name).await? => Ok(()),
        DeclaredAuthentication::PasswordFromSecret { secret, password: None } => Err(Failure::Input(format!(
            "the password is in secret {secret}, which is not in the input; add its file, or run `ottla user \
             create --password-file - {}` and apply again",
            ShellOperand(name)
        ))),
        DeclaredAuthentication::GeneratedPassword => {
            done.changes.push("generate a SCRAM-SHA-512 password".into());
            if !dry_run {
                let password = user::make_password()?;
                user::set(cluster, name, &password, &[Mechanism::ScramSha512], ITERATIONS).await?;
                done.password = Some(password.reveal().to_owned());
            }
            Ok(())
        }
    }
}

fn plain(secret: &str, password: &SecretText) -> Result<Secret, Failure> {
    let text = match password {
        SecretText::Plain(text) => Some(text.clone()),
        // The `base64` command wraps its output.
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

async fn rule(connection: &Connection, declared: &[DeclaredAcl], dry_run: bool, done: &mut Applied) -> Outcome {
    let mut wanted = BTreeSet::new();
    for rule in declared {
        wanted.extend(rules(rule, &done.user)?);
    }
    let there: BTreeSet<Rule> = acls::describe(connection, &Filter::default())
        .await?
        .into_iter()
        .filter(|(_, entry)| entry.principal == done.user)
        .collect();
    let new: Vec<Rule> = wanted.difference(&there).cloned().collect();
    let old: Vec<Rule> = there.difference(&wanted).cloned().collect();
    done.changes.extend(new.iter().map(|rule| format!("add ACL: {}", crate::acl::sentence(rule))));
    done.changes.extend(old.iter().map(|rule| format!("remove ACL: {}", crate::acl::sentence(rule))));
    if dry_run {
        return Ok(());
    }
    if !new.is_empty() {
        acls::create(connection, &new).await?;
    }
    if !old.is_empty() {
        let filter = |(place, entry)| Filter { place: Some(place), entry: Some(entry) };
        acls::delete(connection, &old.into_iter().map(filter).collect::<Vec<_>>()).await?;
    }
    Ok(())
}

/// Expands a declared rule into one ACL per operation.
fn rules(declared: &DeclaredAcl, principal: &str) -> Result<Vec<Rule>, Failure> {
    let wrong = |reason: String| Failure::Input(format!("{}: {reason}", declared.location));
    // The parser also accepts Strimzi's spelling, such as `transactionalId`.
    let resource =
        Resource::parse(&declared.kind).ok_or_else(|| wrong(format!("unknown resource type {}", declared.kind)))?;
    let name = if resource == Resource::CLUSTER { CLUSTER_NAME.into() } else { declared.name.clone() };
    let pattern = if declared.is_prefix { Pattern::PREFIXED } else { Pattern::LITERAL };
    let place = Place { resource, name, pattern };
    let rule = |text: &String| {
        let known = |operation: &Operation| *operation == Operation::ALL || resource.operations().contains(operation);
        let operation = Operation::parse(text).filter(known);
        let operation =
            operation.ok_or_else(|| wrong(format!("operation {text} is not valid for resource type {resource}")))?;
        let permission = if declared.denies { Permission::DENY } else { Permission::ALLOW };
        let entry = Entry { principal: principal.into(), host: declared.host.clone(), operation, permission };
        Ok((place.clone(), entry))
    };
    declared.operations.iter().map(rule).collect()
}

async fn limit(
    cluster: &Cluster,
    name: &str,
    wanted: &BTreeMap<&'static str, f64>,
    dry_run: bool,
    done: &mut Applied,
) -> Outcome {
    let there = quotas::describe(cluster, &[(USER, Some(name))]).await?.into_iter().next();
    let there = there.map(|there| there.values).unwrap_or_default();
    let new = wanted.iter().filter(|(key, limit)| there.get(**key) != Some(*limit));
    let mut changes: Vec<(String, Option<f64>)> = new.map(|(key, limit)| ((*key).to_owned(), Some(*limit))).collect();
    let old = there.keys().filter(|key| !wanted.contains_key(key.as_str()));
    changes.extend(old.map(|key| (key.clone(), None)));
    done.changes.extend(changes.iter().map(|(key, limit)| match limit {
        Some(limit) => format!("set quota {key}={limit}"),
        None => format!("remove quota {key}"),
    }));
    if dry_run || changes.is_empty() {
        return Ok(());
    }
    Ok(quotas::alter(cluster, &[(USER, name)], changes).await?)
}

#[cfg(test)]
mod tests {
    use declared::{Source, read_users};

    use super::*;

    #[test]
    fn strimzis_words_are_kafkas_rules() {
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
        let declared = found[0].as_ref().unwrap().rules.clone().unwrap();
        let told = |place: usize| {
            let rules = rules(&declared[place], "User:a").map_err(|failure| failure.to_string());
            rules.map(|rules| rules.iter().map(crate::acl::sentence).collect::<Vec<_>>())
        };
        assert_eq!(told(0).unwrap(), ["allow a describe transactional-id:x*", "allow a write transactional-id:x*"]);
        assert_eq!(told(1).unwrap(), ["deny a idempotent-write cluster"]);
        assert_eq!(told(2).unwrap_err(), "f:13: operation Write is not valid for resource type GROUP");
    }
}
