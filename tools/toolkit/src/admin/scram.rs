//! Sets, deletes and lists SCRAM credentials (KIP-554). Passwords are salted and hashed locally and never sent to the
//! broker.

use bytes::Bytes;
use client::{ClientError, Connection};
use ordered::OrderBy;
use protocol::ErrorCode;
use protocol::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use protocol::messages::describe_user_scram_credentials::{DescribeUserScramCredentialsRequest, UserName};
use security::{Mechanism, Secret, salted_password};

use crate::error::Failure;

/// The default and minimum PBKDF2 iteration count, as in Kafka.
pub const ITERATIONS: u32 = 4096;
const SALT_BYTES: usize = 24;

/// The mechanism and iteration count of each of a user's credentials.
pub type Credentials = Vec<(Mechanism, i32)>;

/// A credential to set.
pub struct NewCredential {
    pub mechanism: Mechanism,
    pub password: Secret,
    pub iterations: u32,
}

/// Returns the protocol code of a SCRAM mechanism, or 0 for any other mechanism.
fn mechanism_code(mechanism: Mechanism) -> i8 {
    match mechanism {
        Mechanism::ScramSha256 => 1,
        Mechanism::ScramSha512 => 2,
        _ => 0,
    }
}

/// Parses a SCRAM mechanism name such as `SCRAM-SHA-256`.
pub fn parse_mechanism(name: &str) -> Option<Mechanism> {
    name.parse().ok().filter(|mechanism| mechanism_code(*mechanism) > 0)
}

/// Sets the user's credentials in `passwords` and deletes those for the mechanisms in `removed`.
pub async fn alter(
    connection: &Connection,
    user: &str,
    passwords: &[NewCredential],
    removed: &[Mechanism],
) -> Result<(), Failure> {
    let mut request = AlterUserScramCredentialsRequest::default();
    for mechanism in removed {
        request.deletions.push(ScramCredentialDeletion { name: user.into(), mechanism: mechanism_code(*mechanism) });
    }
    for NewCredential { mechanism, password, iterations } in passwords {
        let mut salt = [0; SALT_BYTES];
        getrandom::fill(&mut salt)
            .map_err(|error| Failure::Input(format!("cannot generate a random salt: {error}")))?;
        request.upsertions.push(ScramCredentialUpsertion {
            name: user.into(),
            mechanism: mechanism_code(*mechanism),
            iterations: i32::try_from(*iterations).unwrap_or(i32::MAX),
            salt: Bytes::copy_from_slice(&salt),
            salted_password: salted_password(*mechanism, password, &salt, *iterations).into(),
        });
    }
    for result in connection.send(&request).await?.results {
        ClientError::check(format!("user {user}"), result.error_code, result.error_message)?;
    }
    Ok(())
}

/// Describes the credentials of the given users, or of all users if `None`, sorted by name. A user without credentials
/// gets an error entry.
pub async fn describe(
    connection: &Connection,
    users: Option<&[&str]>,
) -> Result<Vec<(String, Result<Credentials, ClientError>)>, ClientError> {
    let name = |name: &&str| UserName { name: (*name).into() };
    let request = DescribeUserScramCredentialsRequest { users: users.map(|users| users.iter().map(name).collect()) };
    let response = connection.send(&request).await?;
    ClientError::check("the users", response.error_code, response.error_message)?;
    let described = response.results.into_iter().map(|result| {
        let known = result.credential_infos.iter().filter_map(|info| {
            let mechanism =
                Mechanism::ALL.into_iter().find(|mechanism| mechanism_code(*mechanism) == info.mechanism)?;
            Some((mechanism, info.iterations))
        });
        let checked = ClientError::check(format!("user {}", result.user), result.error_code, result.error_message);
        (result.user, checked.map(|()| known.collect()))
    });
    let mut described: Vec<_> = described.collect();
    described.order_by(|(one, _), (other, _)| one.cmp(other));
    Ok(described)
}

/// Returns whether the error only means that the user has no credentials.
pub fn is_not_found(error: &ClientError) -> bool {
    error.code() == Some(ErrorCode::RESOURCE_NOT_FOUND)
}
