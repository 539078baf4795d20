//! The OAUTHBEARER client. It sends its token, and acknowledges a rejection so that the server can fail the exchange.

use super::message::{SEPARATOR, write};
use super::token_source::TokenSource;
use crate::exchange::shown;
use std::collections::BTreeMap;

/// A client's token source and SASL extensions.
#[derive(Debug)]
pub(crate) struct Identity {
    pub(super) source: TokenSource,
    /// The SASL extensions sent with the token.
    pub(super) extensions: BTreeMap<String, String>,
}

#[derive(Default)]
pub(crate) struct Client {
    /// The server's error challenge, if it rejected the token.
    refused: Option<String>,
}

impl Client {
    /// Starts an exchange and returns the first message.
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
