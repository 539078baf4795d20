//! `ottla user apply`: idempotently creates and updates users to match their declarations.
//!
//! The `config-files` crate reads the files. Anything that a declaration omits is left unchanged. If it lists ACLs or
//! quotas, they replace all of the user's existing ones. A failure for one user does not stop the others.

use std::path::PathBuf;

use clap::Args;
use client::Cluster;
use config_files::{DeclaredAuthentication, DeclaredUser, SecretText};
use security::escape::ShellOperand;
use security::{Mechanism, Secret, base64};
use serde::Serialize;
use toolkit::admin::scram::ITERATIONS;
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::{Format, OutputArgs, print_as, print_text};

use super::{access, credentials};
use crate::declaration_files;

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
    let name = declared.user_name();
    let mut result = ApplyResult {
        user: format!("User:{name}"),
        source: declared.location.to_string(),
        changes: Vec::new(),
        password: None,
        error: None,
    };
    let outcome = async {
        apply_credentials(cluster, declared, dry_run, &mut result).await?;
        if let Some(declared_acls) = &declared.acls {
            access::set_acls(cluster, &name, &access::expand(declared_acls, &name)?, dry_run, &mut result.changes)
                .await?;
        }
        if let Some(limits) = &declared.quotas {
            access::set_quotas(cluster, &name, limits, dry_run, &mut result.changes).await?;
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
            credentials::set(cluster, name, &password, &[Mechanism::ScramSha512], ITERATIONS).await.map(drop)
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
