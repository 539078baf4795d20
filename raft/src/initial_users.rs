//! The `ottla-first-users` file: the initial SCRAM credentials of a cluster.
//!
//! Creating the first user through the API would require an authenticated user, so `kafka-storage format --add-scram`
//! writes the credentials to the data directory. The first start commits them to the metadata log and deletes the
//! file.

use std::collections::BTreeMap;

use security::{Mechanism, ScramCredential};
use state::cluster::{Image, ScramAlteration, StoredScramCredential};
use storage::file_io;

use crate::config::QuorumConfig;
use crate::data_dir;
use crate::error::RaftError;

const FILE_NAME: &str = "ottla-first-users";

/// An initial user and its SCRAM credential.
pub struct InitialUser {
    /// The user name, without the `User:` prefix.
    pub name: String,
    /// The SCRAM mechanism.
    pub mechanism: Mechanism,
    /// The credential for `mechanism`.
    pub credential: ScramCredential,
}

/// Writes the initial users to an already formatted directory.
///
/// # Errors
/// If a credential is invalid, or I/O fails.
pub fn write_initial_users(config: &QuorumConfig, users: Vec<InitialUser>) -> Result<(), RaftError> {
    let mut alterations: BTreeMap<String, ScramAlteration> = BTreeMap::new();
    for InitialUser { name, mechanism, credential } in users {
        let mechanism_id = match mechanism {
            Mechanism::ScramSha256 => 1,
            Mechanism::ScramSha512 => 2,
            other => return Err(RaftError::Config(format!("{other} is not a valid SCRAM mechanism"))),
        };
        let ScramCredential { salt, stored_key, server_key, iterations } = credential;
        let new = || ScramAlteration { user: name.clone(), changes: BTreeMap::new() };
        let alteration = alterations.entry(name.clone()).or_insert_with(new);
        alteration
            .changes
            .insert(mechanism_id, Some(StoredScramCredential { salt, stored_key, server_key, iterations }));
    }
    let alterations: Vec<ScramAlteration> = alterations.into_values().collect();
    for alteration in &alterations {
        Image::default().check_scram(alteration).map_err(|rejection| RaftError::Config(rejection.message))?;
    }
    let path = config.dir.join(FILE_NAME);
    let content = serde_json::to_vec(&alterations).map_err(|error| RaftError::Config(error.to_string()))?;
    let _lock = data_dir::lock(&*config.disk, &config.dir)?;
    file_io::write_file(&*config.disk, &path, &content).map_err(RaftError::io("write", &path))?;
    config.disk.restrict_permissions(&path);
    Ok(())
}

/// Reads the initial users. Returns an empty list if there is no file.
pub(crate) fn read(config: &QuorumConfig) -> Result<Vec<ScramAlteration>, RaftError> {
    let path = config.dir.join(FILE_NAME);
    let Some(content) = file_io::read_file(&*config.disk, &path).map_err(RaftError::io("read", &path))? else {
        return Ok(Vec::new());
    };
    serde_json::from_slice(&content).map_err(|error| RaftError::Corrupt {
        path,
        position: error.column() as u64,
        reason: "the file is not a valid list of users; remove it, or format the directory again".into(),
    })
}

/// Deletes the file once the users are committed.
pub(crate) fn remove_file(config: &QuorumConfig) -> Result<(), RaftError> {
    let path = config.dir.join(FILE_NAME);
    file_io::remove_if_exists(&*config.disk, &path).map_err(RaftError::io("remove", &path))
}

/// Returns the credentials that are not in `image` yet. An interrupted start may have committed some of them.
pub(crate) fn missing_from_image(users: Vec<ScramAlteration>, image: &Image) -> Vec<ScramAlteration> {
    let missing = users.into_iter().map(|mut user| {
        user.changes.retain(|mechanism, _| image.scram_credential(&user.user, *mechanism).is_none());
        user
    });
    missing.filter(|user| !user.changes.is_empty()).collect()
}
