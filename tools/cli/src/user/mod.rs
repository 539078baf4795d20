//! `ottla user`: manages SCRAM users. The cluster stores only SCRAM credentials, never passwords.

pub(crate) mod access;
mod apply;
pub(crate) mod credentials;

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use client::Cluster;
use security::escape::ShellOperand;
use security::{Mechanism, Secret};
use serde::Serialize;
use toolkit::admin::scram::{self, ITERATIONS};
use toolkit::error::{Failure, Outcome, add_failure};
use toolkit::small_file::read_text;
use toolkit::table::Table;
use toolkit::terminal_output::{OutputArgs, Results, or_empty, print_as};

use self::apply::UserApplyArgs;
use self::credentials::{exists, generate_password};
use crate::static_users;

/// The maximum size of a password read from standard input.
const PASSWORD_MAX_BYTES: u64 = 64 << 10;

#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// List the users that have SCRAM credentials
    #[command(visible_alias = "ls")]
    List(OutputArgs),
    /// Create a SCRAM user; generates and prints a password if none is given
    Create(PasswordArgs),
    /// Change a user's password; generates and prints one if none is given
    SetPassword(PasswordArgs),
    /// Delete users' SCRAM credentials and their ACLs
    #[command(visible_alias = "rm")]
    Delete {
        /// User names
        #[arg(required = true, value_name = "NAME")]
        names: Vec<String>,
        /// Keep the ACLs, which then apply to the next user of the same name
        #[arg(long)]
        keep_acls: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Create and update users, ACLs and quotas from Strimzi KafkaUser resources
    Apply(UserApplyArgs),
}

#[derive(Debug, Args)]
pub(crate) struct PasswordArgs {
    /// User name
    pub(crate) name: String,
    /// Read the password from this file, or - for standard input; a trailing newline is ignored
    #[arg(long, value_name = "FILE|-")]
    pub(crate) password_file: Option<PathBuf>,
    /// The password; other users of this machine can see it in the process list, so prefer --password-file
    #[arg(long, value_name = "TEXT", conflicts_with = "password_file")]
    pub(crate) password: Option<String>,
    /// Add a credential only for this mechanism (repeatable); existing ones always get the new password [default: both]
    #[arg(long, value_enum, value_name = "MECHANISM")]
    pub(crate) mechanism: Vec<Scram>,
    /// PBKDF2 iterations, from 4096 to 16384; more iterations slow down both password guessing and authentication
    #[arg(long, value_name = "N", default_value_t = ITERATIONS, value_parser = clap::value_parser!(u32).range(4096..=16_384))]
    pub(crate) iterations: u32,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

/// The SCRAM mechanisms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Scram {
    #[value(name = "SCRAM-SHA-256")]
    Sha256,
    #[value(name = "SCRAM-SHA-512")]
    Sha512,
}

impl Scram {
    const ALL: [Scram; 2] = [Scram::Sha256, Scram::Sha512];

    fn mechanism(self) -> Mechanism {
        match self {
            Scram::Sha256 => Mechanism::ScramSha256,
            Scram::Sha512 => Mechanism::ScramSha512,
        }
    }
}

pub(crate) async fn run(cluster: &Cluster, subcommand: &UserCommand) -> Outcome {
    match subcommand {
        UserCommand::List(output) => list(cluster, *output).await,
        UserCommand::Create(args) => {
            if exists(cluster, &args.name).await? {
                let name = &args.name;
                return Err(Failure::Input(format!(
                    "user {name} already exists; to change the password, run `ottla user set-password {}`",
                    ShellOperand(name)
                )));
            }
            if let Some(notice) =
                static_users::static_user_error(cluster, &args.name, "change the configured password").await
            {
                eprintln!("ottla: warning: {notice}");
            }
            set_password(cluster, args, "created").await
        }
        UserCommand::SetPassword(args) => match exists(cluster, &args.name).await? {
            true => set_password(cluster, args, "changed").await,
            false => Err(unknown_user_error(cluster, &args.name, "change the password").await),
        },
        UserCommand::Delete { names, keep_acls, output } => {
            let mut results = Results::new(*output);
            let outcome = delete(cluster, names, *keep_acls, &mut results).await;
            results.finish(outcome)
        }
        UserCommand::Apply(args) => apply::run(cluster, args).await,
    }
}

#[derive(Serialize)]
struct ListedUser {
    name: String,
    /// The PBKDF2 iteration count; `None` if the user has no credential for the mechanism.
    scram_sha_256: Option<i32>,
    scram_sha_512: Option<i32>,
}

async fn list(cluster: &Cluster, output: OutputArgs) -> Outcome {
    let mut users = Vec::new();
    for (name, credentials) in scram::describe(&*cluster.any().await?, None).await? {
        let credentials = credentials?;
        let iterations_for =
            |mechanism| credentials.iter().find(|(known, _)| *known == mechanism).map(|(_, count)| *count);
        let (scram_sha_256, scram_sha_512) =
            (iterations_for(Mechanism::ScramSha256), iterations_for(Mechanism::ScramSha512));
        users.push(ListedUser { name, scram_sha_256, scram_sha_512 });
    }
    let configured = static_users::names(cluster).await;
    if !configured.is_empty() {
        eprintln!("ottla: not listed, because they are defined in OTTLA_USERS: {}", configured.join(", "));
    }
    print_as(output, &users, |users| {
        let mut table = Table::new(&["NAME", "SCRAM-SHA-256", "SCRAM-SHA-512"]);
        for user in users {
            table.row([user.name.clone(), or_empty(user.scram_sha_256), or_empty(user.scram_sha_512)]);
        }
        table.to_string()
    })
}

async fn unknown_user_error(cluster: &Cluster, name: &str, action: &str) -> Failure {
    static_users::static_user_error(cluster, name, action).await.unwrap_or_else(|| {
        Failure::Input(format!("user {name} does not exist; run `ottla user list` to see the SCRAM users"))
    })
}

#[derive(Serialize)]
struct PasswordResult<'a> {
    name: &'a str,
    mechanisms: Vec<&'static str>,
    /// Set only if the password was generated.
    password: Option<&'a str>,
}

async fn set_password(cluster: &Cluster, args: &PasswordArgs, action: &str) -> Outcome {
    let given = match (&args.password, &args.password_file) {
        (Some(password), _) => Some(Secret::new(password)),
        (None, Some(file)) => Some(read_password(file)?),
        (None, None) => None,
    };
    let is_generated = given.is_none();
    let password = given.map_or_else(generate_password, Ok)?;
    let chosen = if args.mechanism.is_empty() { &Scram::ALL[..] } else { &args.mechanism };
    let wanted: Vec<Mechanism> = chosen.iter().map(|scram| scram.mechanism()).collect();
    let mechanisms = credentials::set(cluster, &args.name, &password, &wanted, args.iterations).await?;
    let result = PasswordResult {
        name: &args.name,
        mechanisms: mechanisms.iter().map(|mechanism| mechanism.name()).collect(),
        password: is_generated.then(|| password.reveal()),
    };
    print_as(args.output, &result, |result| {
        let password_line = result.password.map(|password| format!("password: {password}\n"));
        format!(
            "{action} user {} for {}\n{}",
            result.name,
            result.mechanisms.join(" and "),
            password_line.unwrap_or_default()
        )
    })
}

fn read_password(file: &PathBuf) -> Result<Secret, Failure> {
    let text = match file.to_str() {
        Some("-") => {
            let source = config_files::read_stream("standard input", std::io::stdin().lock(), PASSWORD_MAX_BYTES);
            source.map_err(|error| Failure::Input(error.to_string()))?.text
        }
        _ => read_text(file)?,
    };
    let invalid = |cause: &str| Err(Failure::Input(format!("{}: {cause}", file.display())));
    let password = config_files::trim_trailing_blank_lines(&text);
    if config_files::is_blank(password) {
        return invalid("the password is empty");
    }
    if password.contains(['\n', '\r']) {
        return invalid("found more than one line; the file must contain only the password");
    }
    if password.trim() != password {
        eprintln!("ottla: warning: {}: leading and trailing whitespace is part of the password", file.display());
    }
    Ok(Secret::new(password))
}

async fn delete(cluster: &Cluster, names: &[String], keeps_acls: bool, results: &mut Results) -> Outcome {
    let mut outcome = Ok(());
    for name in names {
        if !credentials::remove(cluster, name).await? {
            add_failure(&mut outcome, unknown_user_error(cluster, name, "delete the user").await);
            continue;
        }
        results.add(serde_json::json!({ "name": name }), &format!("deleted user {name}"))?;
        if !keeps_acls {
            remove_acls(cluster, name, results).await?;
        }
    }
    outcome
}

/// Keeps the next user of this name from inheriting the deleted one's rights.
async fn remove_acls(cluster: &Cluster, name: &str, results: &Results) -> Outcome {
    let reason_to_keep = if static_users::names(cluster).await.iter().any(|known| known == name) {
        Some("OTTLA_USERS has a user of this name")
    } else if crate::acl::may_allow_everyone(cluster).await? {
        Some("allow.everyone.if.no.acl.found may open their resources to everyone")
    } else {
        None
    };
    let mut removals = Vec::new();
    match access::set_acls(cluster, name, &BTreeSet::new(), reason_to_keep.is_some(), &mut removals).await {
        Err(failure) if access::is_authorizer_disabled(&failure) => {}
        outcome => outcome?,
    }
    match reason_to_keep.filter(|_| !removals.is_empty()) {
        Some(reason) => eprintln!(
            "ottla: warning: kept the ACLs of {name}, because {reason}; to remove them, run `ottla acl remove {}`",
            ShellOperand(crate::acl::short_principal(&format!("User:{name}")))
        ),
        None => removals.iter().try_for_each(|removal| results.add_detail(removal))?,
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn password_file_may_end_with_line_breaks() {
        for (written, read) in [("a b", "a b"), ("a\n", "a"), ("a\r\n", "a"), ("a\n\n", "a"), ("\u{feff}a\r \r", "a")] {
            let mut file = tempfile::NamedTempFile::new().unwrap();
            file.write_all(written.as_bytes()).unwrap();
            assert_eq!(read_password(&file.path().to_owned()).unwrap().reveal(), read);
        }
        for (written, cause) in
            [("", "password is empty"), (" \n", "password is empty"), ("# mine\na\n", "more than one line")]
        {
            let mut file = tempfile::NamedTempFile::new().unwrap();
            file.write_all(written.as_bytes()).unwrap();
            assert!(read_password(&file.path().to_owned()).unwrap_err().to_string().contains(cause), "{written:?}");
        }
    }
}
