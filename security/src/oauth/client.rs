//! The client's side: it shows its token, and answers a refusal so that the server can end the login.

use super::message::{SEPARATOR, write};
use super::token_source::TokenSource;
use crate::exchange::shown;
use std::collections::BTreeMap;

/// What a client shows.
#[derive(Debug)]
pub(crate) struct Identity {
    pub(super) source: TokenSource,
    /// Sent along, for servers that want to know more.
    pub(super) extensions: BTreeMap<String, String>,
}

#[derive(Default)]
pub(crate) struct Client {
    /// What the server answered, if that was no yes.
    refused: Option<String>,
}

impl Client {
    /// With the first message.
    pub(crate) fn begin(identity: &Identity, now_unix_ms: i64) -> Result<(Client, Vec<u8>), String> {
        let token = identity.source.token(now_unix_ms)?;
        Ok((Client::default(), write(token.reveal(), &identity.extensions)?))
    }

    pub(crate) fn next(&mut self, challenge: &[u8]) -> Result<Option<Vec<u8>>, String> {
        match self.refused.take() {
            None if challenge.is_empty() => Ok(None),
            None => {
                self.refused = Some(shown(&String::from_utf8_lossy(challenge)));
                Ok(Some(vec![SEPARATOR as u8]))
            }
            Some(refusal) => Err(format!("the server rejected the token: {refusal}")),
        }
    }
}
