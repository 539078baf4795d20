//! Looks up, sets and removes a user's SCRAM credentials, and generates passwords.

use client::Cluster;
use security::{Mechanism, Secret};
use toolkit::admin::scram::{self, NewCredential};
use toolkit::error::Failure;

/// The length of a generated password, which gives about 139 bits of entropy.
const PASSWORD_LENGTH: usize = 24;
/// The alphabet of generated passwords, without look-alike characters.
const ALPHABET: &[u8; 56] = b"abcdefghijkmnopqrstuvwxyzABCDEFGHJKLMNPQRSTUVWXYZ2345678";

type UserCredentials = (String, Result<scram::Credentials, client::ClientError>);

/// Returns whether the user has a SCRAM credential.
pub(super) async fn exists(cluster: &Cluster, name: &str) -> Result<bool, Failure> {
    Ok(matches!(describe_user(cluster, name).await?, Some((_, Ok(_)))))
}

/// Describes one user's SCRAM credentials. A "not found" error is returned inside the result; any other error fails the
/// call.
async fn describe_user(cluster: &Cluster, name: &str) -> Result<Option<UserCredentials>, Failure> {
    let found = scram::describe(&*cluster.any().await?, Some(&[name])).await?.into_iter().next();
    match found {
        Some((_, Err(error))) if !scram::is_not_found(&error) => Err(error.into()),
        found => Ok(found),
    }
}

/// Returns the mechanisms for which the user has a credential.
pub(crate) async fn mechanisms(cluster: &Cluster, name: &str) -> Result<Vec<Mechanism>, Failure> {
    let found = describe_user(cluster, name).await?.and_then(|(_, found)| found.ok()).unwrap_or_default();
    Ok(found.into_iter().map(|(mechanism, _)| mechanism).collect())
}

/// Sets the user's password for the `wanted` mechanisms, and for any other that it has, where the old password would stay
/// valid. Returns them all.
pub(crate) async fn set(
    cluster: &Cluster,
    name: &str,
    password: &Secret,
    wanted: &[Mechanism],
    iterations: u32,
) -> Result<Vec<Mechanism>, Failure> {
    let (connection, existing) = (cluster.any().await?, mechanisms(cluster, name).await?);
    let all = Mechanism::ALL.into_iter().filter(|mechanism| wanted.contains(mechanism) || existing.contains(mechanism));
    let all: Vec<Mechanism> = all.collect();
    for mechanism in &all {
        // Send one request per mechanism, because Kafka accepts only one change per user in a request.
        let password = NewCredential { mechanism: *mechanism, password: password.clone(), iterations };
        scram::alter(&connection, name, &[password], &[]).await?;
    }
    Ok(all)
}

/// Removes all of the user's credentials. Returns whether it had any.
pub(crate) async fn remove(cluster: &Cluster, name: &str) -> Result<bool, Failure> {
    let (connection, existing) = (cluster.any().await?, mechanisms(cluster, name).await?);
    for mechanism in &existing {
        scram::alter(&connection, name, &[], &[*mechanism]).await?;
    }
    Ok(!existing.is_empty())
}

pub(crate) fn generate_password() -> Result<Secret, Failure> {
    let mut password = String::new();
    while password.len() < PASSWORD_LENGTH {
        let mut random = [0; PASSWORD_LENGTH];
        getrandom::fill(&mut random)
            .map_err(|error| Failure::Input(format!("cannot generate a random password: {error}")))?;
        // Rejection sampling avoids modulo bias.
        let unbiased = random.iter().filter(|byte| usize::from(**byte) < 256 / ALPHABET.len() * ALPHABET.len());
        let letters = unbiased.map(|byte| char::from(ALPHABET[usize::from(*byte) % ALPHABET.len()]));
        password.extend(letters.take(PASSWORD_LENGTH - password.len()));
    }
    Ok(Secret::new(password))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_long_and_differ() {
        let (one, other) = (generate_password().unwrap(), generate_password().unwrap());
        assert!(one.reveal().len() == PASSWORD_LENGTH && one != other);
        assert!(one.reveal().bytes().all(|byte| ALPHABET.contains(&byte)));
    }
}
