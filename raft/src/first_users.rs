//! `ottla-first-users`: who can log in to a cluster from its beginning. `kafka-storage format --add-scram` leaves them in the
//! data directory, since nobody could log in to make the first one; the first start tells the cluster, and removes the file.

use std::collections::BTreeMap;

use security::{Mechanism, ScramCredential};
use state::cluster::{Image, ScramAlteration, StoredScram};
use storage::files;

use crate::config::QuorumConfig;
use crate::error::RaftError;

const FILE_NAME: &str = "ottla-first-users";

/// A user, and what the password is checked with.
pub struct FirstUser {
    /// Without `User:`.
    pub name: String,
    /// Of SCRAM.
    pub mechanism: Mechanism,
    /// For that.
    pub credential: ScramCredential,
}

/// Leaves users for the first start. The directory is this node's already.
///
/// # Errors
/// When the cluster would not take one of them; the disk's.
pub fn leave_users(config: &QuorumConfig, users: Vec<FirstUser>) -> Result<(), RaftError> {
    let mut alterations: BTreeMap<String, ScramAlteration> = BTreeMap::new();
    for FirstUser { name, mechanism, credential } in users {
        let number = match mechanism {
            Mechanism::ScramSha256 => 1,
            Mechanism::ScramSha512 => 2,
            other => return Err(RaftError::Config(format!("{other} is not a valid SCRAM mechanism"))),
        };
        let ScramCredential { salt, stored_key, server_key, iterations } = credential;
        let new = || ScramAlteration { user: name.clone(), changes: BTreeMap::new() };
        let alteration = alterations.entry(name.clone()).or_insert_with(new);
        alteration.changes.insert(number, Some(StoredScram { salt, stored_key, server_key, iterations }));
    }
    let alterations: Vec<ScramAlteration> = alterations.into_values().collect();
    for alteration in &alterations {
        Image::default().check_scram(alteration).map_err(|refusal| RaftError::Config(refusal.message))?;
    }
    let path = config.dir.join(FILE_NAME);
    let content = serde_json::to_vec(&alterations).map_err(|error| RaftError::Config(error.to_string()))?;
    files::write_file(&*config.disk, &path, &content).map_err(RaftError::io("write", &path))?;
    config.disk.close_to_others(&path);
    Ok(())
}

/// The users that wait for the cluster to know them.
///
/// # Errors
/// When the file is not what was written; the disk's.
pub(crate) fn read(config: &QuorumConfig) -> Result<Vec<ScramAlteration>, RaftError> {
    let path = config.dir.join(FILE_NAME);
    let Some(content) = files::read_file(&*config.disk, &path).map_err(RaftError::io("read", &path))? else {
        return Ok(Vec::new());
    };
    serde_json::from_slice(&content).map_err(|error| RaftError::Corrupt {
        path,
        position: error.column() as u64,
        reason: "the file is not a valid list of users; remove it, or format the directory again".into(),
    })
}

/// They need not wait any more.
///
/// # Errors
/// The disk's.
pub(crate) fn forget(config: &QuorumConfig) -> Result<(), RaftError> {
    let path = config.dir.join(FILE_NAME);
    files::remove_if_there(&*config.disk, &path).map_err(RaftError::io("remove", &path))
}

/// What the cluster does not know yet of them. A start that was killed may have told it some.
pub(crate) fn unknown(users: Vec<ScramAlteration>, image: &Image) -> Vec<ScramAlteration> {
    let news = users.into_iter().map(|mut user| {
        user.changes.retain(|mechanism, _| image.scram_credential(&user.user, *mechanism).is_none());
        user
    });
    news.filter(|user| !user.changes.is_empty()).collect()
}
