//! `/api/users`: manages users that authenticate with a password. Passwords are never returned, logged or stored; only
//! the derived SCRAM credentials are kept.

use std::collections::BTreeMap;

use access::authn::run_limited;
use bytes::Bytes;
use config::BrokerConfig;
use protocol::ErrorCode;
use protocol::messages::alter_user_scram_credentials::{ScramCredentialDeletion, ScramCredentialUpsertion};
use protocol::messages::describe_user_scram_credentials::UserName;
use protocol::messages::{AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest};
use security::{Mechanism, Secret, salted_password};
use serde::Deserialize;
use serde_json::{Value, json};
use state::acl::{Operation, Resource};

use super::json_list::Listing;
use super::kafka_client::ConsoleSession;
use super::{ApiError, acls, check_code};

/// The SCRAM mechanisms with their wire protocol ids.
const MECHANISMS: [(i8, Mechanism); 2] = [(1, Mechanism::ScramSha256), (2, Mechanism::ScramSha512)];
/// The PBKDF2 iteration count that Kafka's tools use.
const ITERATIONS: u32 = 4096;
const SALT_BYTES: usize = 24;

/// The SCRAM mechanisms for which each user has a credential, as wire protocol ids.
type Users = BTreeMap<String, Vec<i8>>;

/// `GET /api/users`
pub(super) async fn list(session: &ConsoleSession) -> Result<Listing, ApiError> {
    let mut scram_users = scram_users(session, None).await?;
    let config = session.broker().config();
    let listeners = || config.listeners.iter().filter_map(|listener| listener.security.sasl.as_ref());
    let configured = config.users.keys().chain(listeners().flat_map(|sasl| sasl.plain_users.keys()));
    for name in configured {
        scram_users.entry(name.clone()).or_default();
    }
    let to_row = |(name, mechanism_ids): (&String, &Vec<i8>)| {
        let known = MECHANISMS.iter().filter(|(mechanism_id, _)| mechanism_ids.contains(mechanism_id));
        let mechanisms: Vec<&str> = known.map(|(_, mechanism)| mechanism.name()).collect();
        json!({ "name": name, "mechanisms": mechanisms, "in_settings": is_configured(&config, name) })
    };
    Ok(Listing::new(
        &json!({ "clients_log_in": listeners().next().is_some() }),
        "users",
        scram_users.iter().map(to_row),
    ))
}

/// Returns the users with SCRAM credentials in the cluster metadata: all of them, or only `name`.
async fn scram_users(session: &ConsoleSession, name: Option<&str>) -> Result<Users, ApiError> {
    let users = name.map(|name| vec![UserName { name: name.to_owned() }]);
    let response = session.send(&DescribeUserScramCredentialsRequest { users }).await?;
    check_code(response.error_code, response.error_message)?;
    let mut users = Users::new();
    for user in response.results {
        check_code(user.error_code, user.error_message)?;
        users.insert(user.user, user.credential_infos.iter().map(|info| info.mechanism).collect());
    }
    Ok(users)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PasswordBody {
    password: String,
}

/// `PUT /api/users/NAME`: sets a user's password, creating the user if necessary.
pub(super) async fn set(session: &ConsoleSession, name: &str, body: &[u8]) -> Result<Value, ApiError> {
    // Discard the parser's error, which may contain the password.
    let parsed = serde_json::from_slice::<PasswordBody>(body).ok().filter(|parsed| !parsed.password.is_empty());
    let Some(PasswordBody { password }) = parsed else {
        return Err(ApiError::invalid("the request body must be {\"password\": \"…\"} with a non-empty password"));
    };
    // Authorize before the CPU-intensive key derivation.
    session.require(Operation::Alter, Resource::CLUSTER)?;
    let mut salt = [0; SALT_BYTES];
    let derive_error = |error: String| {
        ApiError::new(500, "UNKNOWN_SERVER_ERROR", format!("cannot derive the SCRAM credential: {error}"))
    };
    getrandom::fill(&mut salt).map_err(|error| derive_error(error.to_string()))?;
    let (owner, password) = (name.to_owned(), Secret::new(password));
    let salted = run_limited(async move {
        let upsertion = |(mechanism_id, mechanism): (i8, Mechanism)| ScramCredentialUpsertion {
            name: owner.clone(),
            mechanism: mechanism_id,
            iterations: ITERATIONS.cast_signed(),
            salt: Bytes::copy_from_slice(&salt),
            salted_password: salted_password(mechanism, &password, &salt, ITERATIONS).into(),
        };
        Vec::from(MECHANISMS.map(upsertion))
    });
    let upsertions = salted.await.map_err(|error| derive_error(error.to_string()))?;
    alter(session, &AlterUserScramCredentialsRequest { upsertions, ..Default::default() }).await?;
    Ok(json!({ "name": name, "mechanisms": MECHANISMS.map(|(_, mechanism)| mechanism.name()) }))
}

/// `DELETE /api/users/NAME`: deletes a user's credentials, which closes the user's connections, and its ACLs, which the next
/// user of that name would inherit.
pub(super) async fn delete(session: &ConsoleSession, name: &str) -> Result<Value, ApiError> {
    let mechanisms = scram_users(session, Some(name)).await?.remove(name).unwrap_or_default();
    let deletion = |mechanism| ScramCredentialDeletion { name: name.to_owned(), mechanism };
    let deletions = mechanisms.into_iter().map(deletion).collect();
    alter(session, &AlterUserScramCredentialsRequest { deletions, ..Default::default() }).await?;
    let (config, principal) = (session.broker().config(), format!("User:{name}"));
    // Without its last ACL, a resource would be open to everyone if the authorizer allows that.
    let is_safe = config.authorizer.as_ref().is_some_and(|authorizer| !authorizer.allow_everyone_if_no_acl_found);
    if is_safe && !is_configured(&config, name) {
        return Ok(
            json!({ "name": name, "removed_acls": acls::remove_all_of(session, principal).await?, "kept_acls": 0 }),
        );
    }
    let kept = session.image().acls().filter(|acl| acl.principal == principal).count();
    Ok(json!({ "name": name, "removed_acls": 0, "kept_acls": kept }))
}

/// Whether the broker's settings define the user.
fn is_configured(config: &BrokerConfig, name: &str) -> bool {
    let mut listeners = config.listeners.iter().filter_map(|listener| listener.security.sasl.as_ref());
    config.users.contains_key(name) || listeners.any(|sasl| sasl.plain_users.contains_key(name))
}

async fn alter(session: &ConsoleSession, request: &AlterUserScramCredentialsRequest) -> Result<(), ApiError> {
    match session.send(request).await?.results.into_iter().next() {
        Some(result) => check_code(result.error_code, result.error_message),
        None => Err(ApiError::from_code(ErrorCode::RESOURCE_NOT_FOUND, None)),
    }
}
