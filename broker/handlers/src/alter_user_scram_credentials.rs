//! AlterUserScramCredentials: sets and deletes SCRAM credentials (KIP-554). Credentials can be created before any
//! listener enables SCRAM.

use std::collections::BTreeMap;

use context::Context;
use foundation::error::not_committed;
use protocol::ErrorCode;
use protocol::messages::alter_user_scram_credentials::*;
use protocol::messages::{AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse};
use security::{Mechanism, ScramCredential};
use state::acl::Operation;
use state::cluster::{ApiError, Command, ScramAlteration, StoredScramCredential};
use tracing::info;

type Changes = BTreeMap<i8, Option<StoredScramCredential>>;
type ChangesByUser = BTreeMap<String, Result<Changes, ApiError>>;

/// Applies each user's changes atomically. Unlike Kafka, this accepts changes to several mechanisms of one user in a
/// single request, which Kafka's own tool sends.
pub(crate) async fn handle(
    context: Context,
    request: AlterUserScramCredentialsRequest,
) -> AlterUserScramCredentialsResponse {
    let mut users = ChangesByUser::new();
    for ScramCredentialDeletion { name, mechanism } in request.deletions {
        add_change(&mut users, name, mechanism, Ok(None));
    }
    for upsertion in request.upsertions {
        let credential = credential(&upsertion);
        add_change(&mut users, upsertion.name, upsertion.mechanism, credential.map(Some));
    }
    match context.check_cluster(Operation::Alter) {
        Ok(()) => reject_statically_configured_users(&context, &mut users),
        Err(error) => users.values_mut().for_each(|outcome| *outcome = Err(error.clone())),
    }
    let results = alter(&context, users).await.into_iter().map(|(user, outcome)| match outcome {
        Ok(()) => AlterUserScramCredentialsResult { user, ..Default::default() },
        Err(ApiError { error: error_code, message }) => {
            AlterUserScramCredentialsResult { user, error_code, error_message: Some(message) }
        }
    });
    AlterUserScramCredentialsResponse { results: results.collect(), ..Default::default() }
}

/// Rejects new credentials for users whose password is in the broker configuration. That password takes precedence,
/// and the caller would wrongly assume that it had been replaced.
fn reject_statically_configured_users(context: &Context, users: &mut ChangesByUser) {
    let config = context.broker.config();
    for (user, outcome) in users.iter_mut().filter(|(user, _)| config.users.contains_key(*user)) {
        if outcome.as_ref().is_ok_and(|changes| changes.values().any(Option::is_some)) {
            let message = format!("The password of {user} is defined in the broker configuration; change it there");
            *outcome = Err(ApiError::new(ErrorCode::UNACCEPTABLE_CREDENTIAL, message));
        }
    }
}

fn add_change(
    users: &mut ChangesByUser,
    user: String,
    mechanism: i8,
    change: Result<Option<StoredScramCredential>, ApiError>,
) {
    let outcome = users.entry(user).or_insert_with(|| Ok(Changes::new()));
    let Ok(changes) = outcome else { return };
    match change {
        Err(error) => *outcome = Err(error),
        Ok(change) if !changes.contains_key(&mechanism) => drop(changes.insert(mechanism, change)),
        Ok(_) => {
            let message = "A user credential cannot be altered twice in the same request";
            *outcome = Err(ApiError::new(ErrorCode::DUPLICATE_RESOURCE, message));
        }
    }
}

/// Derives the stored credential. The salted password is equivalent to the password, so it is not stored.
fn credential(upsertion: &ScramCredentialUpsertion) -> Result<StoredScramCredential, ApiError> {
    let iterations = u32::try_from(upsertion.iterations).unwrap_or(0);
    let (mechanism, length) = match upsertion.mechanism {
        1 => (Mechanism::ScramSha256, 32),
        2 => (Mechanism::ScramSha512, 64),
        // An unknown mechanism is rejected later, after the user name has been validated.
        _ => return Ok(StoredScramCredential { salt: vec![], stored_key: vec![], server_key: vec![], iterations }),
    };
    let salted = &upsertion.salted_password;
    if salted.len() != length {
        let message = format!("A {mechanism} salted password must be {length} bytes long, not {}", salted.len());
        return Err(ApiError::new(ErrorCode::UNACCEPTABLE_CREDENTIAL, message));
    }
    let derived = ScramCredential::from_salted_password(mechanism, salted, upsertion.salt.to_vec(), iterations);
    let ScramCredential { salt, stored_key, server_key, iterations } = derived;
    Ok(StoredScramCredential { salt, stored_key, server_key, iterations })
}

async fn alter(context: &Context, users: ChangesByUser) -> BTreeMap<String, Result<(), ApiError>> {
    let (mut outcomes, mut alterations) = (BTreeMap::new(), Vec::new());
    for (user, changes) in users {
        match changes {
            Ok(changes) => alterations.push(ScramAlteration { user, changes }),
            Err(error) => drop(outcomes.insert(user, Err(error))),
        }
    }
    if alterations.is_empty() {
        return outcomes;
    }
    let results = match context.broker.cluster().propose(Command::AlterScramCredentials(alterations.clone())).await {
        Ok(applied) => applied.into_items(),
        Err(code) => {
            vec![Err(not_committed(code)); alterations.len()]
        }
    };
    let requester = context.connection.principal();
    for (ScramAlteration { user, changes }, result) in alterations.into_iter().zip(results) {
        if result.is_ok() {
            let (set, removed): (Vec<_>, Vec<_>) = changes.iter().partition(|(_, change)| change.is_some());
            let names = |changes: &[(&i8, &Option<StoredScramCredential>)]| {
                changes
                    .iter()
                    .map(|(id, _)| if **id == 1 { "SCRAM-SHA-256" } else { "SCRAM-SHA-512" })
                    .collect::<Vec<_>>()
            };
            let (set, removed) = (names(&set).join(","), names(&removed).join(","));
            info!(user, set, removed, by = %requester, "SCRAM credentials changed");
        }
        outcomes.insert(user, result);
    }
    outcomes
}
