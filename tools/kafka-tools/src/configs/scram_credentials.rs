//! The SCRAM part of `kafka-configs`, which presents credentials as user configs.

use client::Cluster;
use security::{Mechanism, Secret};
use toolkit::admin::configs::Change;
use toolkit::admin::scram::{self, ITERATIONS, NewCredential};
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::{print_line, print_text};

use super::SelectedEntity;
use crate::{errors, joined};

/// Returns whether a config key names a SCRAM mechanism.
pub(super) fn is_credential(key: &str) -> bool {
    scram::parse_mechanism(key).is_some()
}

/// Sets or deletes a user's SCRAM credentials.
///
/// # Errors
/// Fails with Kafka's error message if the changes include quotas or no user is named.
pub(super) async fn alter(cluster: &Cluster, user: &str, changes: Vec<Change>) -> Outcome {
    let input = |text: &str| Err(Failure::Input(text.into()));
    if user.is_empty() {
        return input(
            "The use of --entity-default or --user-defaults is not allowed with User SCRAM Credentials using \
             --bootstrap-server.",
        );
    }
    if changes.iter().any(|(key, _)| !is_credential(key)) {
        return input(
            "Cannot alter both quota and SCRAM credential configs simultaneously for 'users' using --bootstrap-server.",
        );
    }
    let (mut passwords, mut removed) = (Vec::new(), Vec::new());
    for (key, value) in changes {
        let Some(mechanism) = scram::parse_mechanism(&key) else { continue };
        match value {
            Some(text) => passwords.push(password(mechanism, &text)?),
            None => removed.push(mechanism),
        }
    }
    scram::alter(&*cluster.any().await?, user, &passwords, &removed).await
}

/// Parses `iterations=8192,password=secret`. `iterations` is optional, and the password is everything after
/// `password=`.
fn password(mechanism: Mechanism, text: &str) -> Result<NewCredential, Failure> {
    // The error omits the input, because it may contain the password.
    let invalid = || {
        let name = mechanism.name();
        Failure::Input(format!("Invalid credential property {name}: write it as {name}=[iterations=8192,password=…]"))
    };
    let (iterations, password) = match text.strip_prefix("iterations=") {
        Some(rest) => rest.split_once(",password=").ok_or_else(invalid)?,
        None => ("-1", text.strip_prefix("password=").ok_or_else(invalid)?),
    };
    if password.is_empty() {
        return Err(Failure::Input("Password must not be empty".into()));
    }
    let iterations = match iterations.parse::<i64>().map_err(|_| invalid())? {
        -1 => ITERATIONS,
        count if count < i64::from(ITERATIONS) => {
            return Err(Failure::Input(format!(
                "Iterations {count} is less than the minimum {ITERATIONS} required for {mechanism}"
            )));
        }
        count => u32::try_from(count).map_err(|_| invalid())?,
    };
    Ok(NewCredential { mechanism, password: Secret::new(password), iterations })
}

/// Prints the credentials of the selected users. Does nothing unless `users` is the only entity type.
pub(super) async fn describe(cluster: &Cluster, entities: &[SelectedEntity<'_>]) -> Outcome {
    let [SelectedEntity { entity_type: "users", name: user, .. }] = entities else { return Ok(()) };
    if *user == Some("") {
        return Ok(());
    }
    let user = user.map(|user| [user]);
    let described = scram::describe(&*cluster.any().await?, user.as_ref().map(|user| &user[..])).await?;
    for (user, credentials) in described {
        match credentials {
            Ok(credentials) => {
                let formatted = credentials.iter().map(|(mechanism, count)| format!("{mechanism}=iterations={count}"));
                let formatted = joined(formatted, ", ");
                print_line(&format!("SCRAM credential configs for user-principal '{user}' are {formatted}"))?;
            }
            Err(error) if scram::is_not_found(&error) => {}
            Err(error) => print_text(&format!(
                "Error retrieving SCRAM credential configs for user-principal '{user}': {}\n",
                errors::exception(&error)
            ))?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn password_may_contain_commas_and_never_appears_in_errors() {
        let read = |text| password(Mechanism::ScramSha512, text);
        let parse = |text| read(text).map(|read| (read.iterations, read.password.reveal().to_owned())).unwrap();
        assert_eq!(parse("iterations=8192,password=a,b=c"), (8192, "a,b=c".into()));
        assert_eq!(parse("password=x,iterations=1"), (ITERATIONS, "x,iterations=1".into()));
        assert_eq!(parse("iterations=-1,password=x"), (ITERATIONS, "x".into()));
        assert_eq!(read("password=").err().unwrap().to_string(), "Password must not be empty");
        for wrong in ["hunter2", "iterations=x,password=hunter2", "iterations=100,password=hunter2"] {
            let error = read(wrong).err().unwrap().to_string();
            assert!(!error.contains("hunter2"), "{error}");
        }
        let error = read("iterations=100,password=p").err().unwrap().to_string();
        assert_eq!(error, "Iterations 100 is less than the minimum 4096 required for SCRAM-SHA-512");
    }
}
