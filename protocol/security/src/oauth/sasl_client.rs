//! The OAUTHBEARER client. It sends its token, and acknowledges a rejection so that the server can fail the exchange.

use super::message::{SEPARATOR, write};
use super::token_source::TokenSource;
use crate::escape::sanitize_for_log;
use std::collections::BTreeMap;

/// A client's token source and SASL extensions.
#[derive(Debug)]
pub(crate) struct BearerCredentials {
    pub(super) source: TokenSource,
    /// The SASL extensions sent with the token.
    pub(super) extensions: BTreeMap<String, String>,
}

#[derive(Default)]
pub(crate) struct Client {
    /// The server's error challenge, if it rejected the token.
    rejection: Option<String>,
}

impl Client {
    /// Starts an exchange and returns the first message.
    pub(crate) fn start(credentials: &BearerCredentials, now_unix_ms: i64) -> Result<(Client, Vec<u8>), String> {
        let token = credentials.source.token(now_unix_ms)?;
        Ok((Client::default(), write(token.reveal(), &credentials.extensions)?))
    }

    pub(crate) fn next(&mut self, challenge: &[u8]) -> Result<Option<Vec<u8>>, String> {
        match self.rejection.take() {
            None if challenge.is_empty() => Ok(None),
            None => {
                self.rejection = Some(sanitize_for_log(&String::from_utf8_lossy(challenge)));
                Ok(Some(vec![SEPARATOR as u8]))
            }
            Some(reason) => Err(format!("the server rejected the token: {reason}")),
        }
    }
}
