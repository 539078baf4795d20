//! `/api/users`: manages users that authenticate with a password. Passwords are never returned, logged or stored; only
//! the derived SCRAM credentials are kept.

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol::ErrorCode;
use protocol::messages::alter_user_scram_credentials::{ScramCredentialDeletion, ScramCredentialUpsertion};
use protocol::messages::describe_user_scram_credentials::UserName;
use protocol::messages::{AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest};
use security::{Mechanism, Secret, salted_password};
use serde::Deserialize;
use serde_json::{Value, json};
use state::acl::{Operation, Resource};

use super::asker::Asker;
use super::listing::Listing;
use super::{Problem, checked};
use crate::login::calculate;

/// The SCRAM mechanisms with their wire protocol ids.
const MECHANISMS: [(i8, Mechanism); 2] = [(1, Mechanism::ScramSha256), (2, Mechanism::ScramSha512)];
/// The PBKDF2 iteration count that Kafka's tools use.
const ITERATIONS: u32 = 4096;
const SALT_BYTES: usize = 24;

/// The mechanism ids of each user.
type Users = BTreeMap<String, Vec<i8>>;

/// `GET /api/users`
pub(super) async fn list(asker: &Asker) -> Result<Listing, Problem> {
    let mut stored = stored(asker, None).await?;
    let config = asker.broker().config();
    let listeners = || config.listeners.iter().filter_map(|listener| listener.security.sasl.as_ref());
    let of_settings = config.users.keys().chain(listeners().flat_map(|sasl| sasl.plain_users.keys()));
    for name in of_settings {
        stored.entry(name.clone()).or_default();
    }
    let is_of_settings =
        |name: &str| config.users.contains_key(name) || listeners().any(|sasl| sasl.plain_users.contains_key(name));
    let told = |(name, numbers): (&String, &Vec<i8>)| {
        let known = MECHANISMS.iter().filter(|(number, _)| numbers.contains(number));
        let mechanisms: Vec<&str> = known.map(|(_, mechanism)| mechanism.name()).collect();
        json!({ "name": name, "mechanisms": mechanisms, "in_settings": is_of_settings(name) })
    };
    Ok(Listing::new(&json!({ "clients_log_in": listeners().next().is_some() }), "users", stored.iter().map(told)))
}

/// Returns the users with SCRAM credentials in the cluster metadata: all of them, or only `name`.
async fn stored(asker: &Asker, name: Option<&str>) -> Result<Users, Problem> {
    let users = name.map(|name| vec![UserName { name: name.to_owned() }]);
    let answer = asker.ask(&DescribeUserScramCredentialsRequest { users }).await?;
    checked(answer.error_code, answer.error_message)?;
    let mut users = Users::new();
    for user in answer.results {
        checked(user.error_code, user.error_message)?;
        users.insert(user.user, user.credential_infos.iter().map(|info| info.mechanism).collect());
    }
    Ok(users)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Given {
    password: String,
}

/// `PUT /api/users/NAME`: sets a user's password, creating the user if necessary.
pub(super) async fn set(asker: &Asker, name: &str, body: &[u8]) -> Result<Value, Problem> {
    // Discard the parser's error, which may contain the password.
    let given = serde_json::from_slice::<Given>(body).ok().filter(|given| !given.password.is_empty());
    let Some(Given { password }) = given else {
        return Err(Problem::invalid("the request body must be {\"password\": \"…\"} with a non-empty password"));
    };
    // Authorize before the CPU-intensive key derivation.
    asker.demand(Operation::Alter, Resource::CLUSTER)?;
    let mut salt = [0; SALT_BYTES];
    let no_salt = |error: String| {
        Problem::new(500, "UNKNOWN_SERVER_ERROR", format!("cannot derive the SCRAM credential: {error}"))
    };
    getrandom::fill(&mut salt).map_err(|error| no_salt(error.to_string()))?;
    let (owner, password) = (name.to_owned(), Secret::new(password));
    let salted = calculate(async move {
        let upsertion = |(number, mechanism): (i8, Mechanism)| ScramCredentialUpsertion {
            name: owner.clone(),
            mechanism: number,
            iterations: ITERATIONS.cast_signed(),
            salt: Bytes::copy_from_slice(&salt),
            salted_password: salted_password(mechanism, &password, &salt, ITERATIONS).into(),
        };
        Vec::from(MECHANISMS.map(upsertion))
    });
    let upsertions = salted.await.map_err(|error| no_salt(error.to_string()))?;
    alter(asker, &AlterUserScramCredentialsRequest { upsertions, ..Default::default() }).await?;
    Ok(json!({ "name": name, "mechanisms": MECHANISMS.map(|(_, mechanism)| mechanism.name()) }))
}

/// `DELETE /api/users/NAME`: deletes a user's credentials, which closes the user's connections.
pub(super) async fn delete(asker: &Asker, name: &str) -> Result<Value, Problem> {
    let mechanisms = stored(asker, Some(name)).await?.remove(name).unwrap_or_default();
    let deletion = |mechanism| ScramCredentialDeletion { name: name.to_owned(), mechanism };
    let deletions = mechanisms.into_iter().map(deletion).collect();
    alter(asker, &AlterUserScramCredentialsRequest { deletions, ..Default::default() }).await?;
    Ok(json!({ "name": name }))
}

async fn alter(asker: &Asker, request: &AlterUserScramCredentialsRequest) -> Result<(), Problem> {
    match asker.ask(request).await?.results.into_iter().next() {
        Some(result) => checked(result.error_code, result.error_message),
        None => Err(Problem::of(ErrorCode::RESOURCE_NOT_FOUND, None)),
    }
}
