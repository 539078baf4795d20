//! The SCRAM server. To prevent user enumeration, an unknown user goes through the same steps as a wrong password.

use super::messages::{ClientFinal, ClientFirst};
use super::{nonce, xor};
use crate::credential_store::CredentialStore;
use crate::escape::sanitize_for_log;
use crate::sasl_step::{AuthnFailure, SaslStep};
use crate::scram_credential::{ScramCredential, ScramHash, ScramParameters};
use crate::secret::constant_time_eq;
use crate::{Mechanism, base64};

pub(crate) struct Server {
    mechanism: Mechanism,
    /// What the server needs to verify the client's proof; set once it has responded to the client's first message.
    pending: Option<PendingProof>,
}

struct PendingProof {
    header: String,
    /// The start of SCRAM's `AuthMessage`: the client's first message without its GS2 header and the server's first
    /// message, joined by a comma.
    messages: String,
    nonce: String,
    /// The length of the client's part of the nonce.
    client_nonce_bytes: usize,
    credential: ScramCredential,
    /// See [`CredentialStore::previous_scram`].
    previous_credential: Option<Box<ScramCredential>>,
    /// The account being authenticated, or the reason that the lookup failed.
    account: Result<Account, String>,
}

struct Account {
    user: String,
    is_token_authenticated: bool,
    expires_unix_ms: Option<i64>,
}

impl Server {
    pub(crate) fn new(mechanism: Mechanism) -> Server {
        Server { mechanism, pending: None }
    }

    pub(crate) fn next(&mut self, message: &[u8], credentials: &dyn CredentialStore) -> Result<SaslStep, AuthnFailure> {
        match self.pending.take() {
            None => self.start(message, credentials, &nonce()?),
            Some(pending) => self.finish(message, pending),
        }
    }

    pub(super) fn start(
        &mut self,
        message: &[u8],
        credentials: &dyn CredentialStore,
        server_nonce: &str,
    ) -> Result<SaslStep, AuthnFailure> {
        let first =
            ClientFirst::read(message).map_err(|problem| format!("the first message is malformed: {problem}"))?;
        if first.authorization_id.as_ref().is_some_and(|other| *other != first.user) {
            return Err(AuthnFailure::mismatched_authorization_id(&first.user));
        }
        // Compute the decoy salt for existing users too, so that the response time does not reveal whether a user
        // exists.
        let decoy_credential = credentials.decoy(self.mechanism, &first.user);
        let (account, credential) = match self.look_up(&first, credentials) {
            Ok((account, credential)) => (Ok(account), credential),
            Err(reason) => (Err(reason), self.decoy_credential(decoy_credential)),
        };
        let nonce = format!("{}{server_nonce}", first.nonce);
        let response = format!("r={nonce},s={},i={}", base64::encode(&credential.salt), credential.iterations);
        let messages = format!("{},{response}", first.bare);
        let (header, client_nonce_bytes) = (first.header.to_owned(), first.nonce.len());
        let previous_credential =
            credentials.previous_scram(self.mechanism, &first.user).filter(|_| !first.is_token).map(Box::new);
        self.pending = Some(PendingProof {
            header,
            messages,
            nonce,
            client_nonce_bytes,
            credential,
            previous_credential,
            account,
        });
        Ok(SaslStep::Challenge(response.into_bytes()))
    }

    fn look_up(
        &self,
        first: &ClientFirst<'_>,
        credentials: &dyn CredentialStore,
    ) -> Result<(Account, ScramCredential), String> {
        if first.is_token {
            let token = credentials.token(self.mechanism, &first.user);
            let token = token.ok_or_else(|| format!("unknown delegation token {}", sanitize_for_log(&first.user)))?;
            let expires_unix_ms = Some(token.expires_unix_ms);
            return Ok((
                Account { user: token.owner, is_token_authenticated: true, expires_unix_ms },
                token.credential,
            ));
        }
        if let Some(credential) = credentials.scram(self.mechanism, &first.user) {
            return Ok((
                Account { user: first.user.clone(), is_token_authenticated: false, expires_unix_ms: None },
                credential,
            ));
        }
        let other = match self.mechanism {
            Mechanism::ScramSha512 => Mechanism::ScramSha256,
            _ => Mechanism::ScramSha512,
        };
        Err(match credentials.scram(other, &first.user) {
            Some(_) => format!("{} has credentials for {other} only", sanitize_for_log(&first.user)),
            None => format!(
                "unknown user {}, or the user has no {} credentials",
                sanitize_for_log(&first.user),
                self.mechanism
            ),
        })
    }

    /// Builds a fake credential for an unknown user. No proof matches it.
    fn decoy_credential(&self, ScramParameters { salt, iterations }: ScramParameters) -> ScramCredential {
        let key = vec![0; ScramHash::for_mechanism(self.mechanism).digest.output_len()];
        ScramCredential { salt, stored_key: key.clone(), server_key: key, iterations }
    }

    fn finish(&self, message: &[u8], pending: PendingProof) -> Result<SaslStep, AuthnFailure> {
        let client_final =
            ClientFinal::read(message).map_err(|problem| format!("the last message is malformed: {problem}"))?;
        if client_final.header != pending.header.as_bytes() {
            return Err("the header of the final message (c=) does not match the first message".to_owned().into());
        }
        // librdkafka before 2.6.1, still shipped by Debian and many container images, repeats its own nonce in front of
        // the combined nonce. Accepting that is safe, because the proof still covers the server's nonce.
        let nonce_prefix = client_final.nonce.strip_suffix(&pending.nonce);
        if !nonce_prefix.is_some_and(|nonce_prefix| {
            nonce_prefix.is_empty() || nonce_prefix == &pending.nonce[..pending.client_nonce_bytes]
        }) {
            return Err("the nonce of the final message (r=) does not match the negotiated nonce".to_owned().into());
        }
        let hash = ScramHash::for_mechanism(self.mechanism);
        let auth_message = format!("{},{}", pending.messages, client_final.without_proof);
        let is_proven = |credential: &&ScramCredential| {
            let signature = hash.hmac(&credential.stored_key, auth_message.as_bytes());
            let client_key = xor(&signature, &client_final.proof);
            client_final.proof.len() == signature.len()
                && constant_time_eq(&hash.digest(&client_key), &credential.stored_key)
        };
        let proven = [&pending.credential].into_iter().chain(pending.previous_credential.as_deref()).find(is_proven);
        let (is_valid, server_key) = (proven.is_some(), &proven.unwrap_or(&pending.credential).server_key);
        let response = format!("v={}", base64::encode(&hash.hmac(server_key, auth_message.as_bytes())));
        let Account { user, is_token_authenticated, expires_unix_ms } = pending.account?;
        if !is_valid {
            let prefix = if is_token_authenticated { "a delegation token of " } else { "" };
            return Err(format!("wrong password for {prefix}{}", sanitize_for_log(&user)).into());
        }
        Ok(SaslStep::Done { response: response.into_bytes(), user, is_token_authenticated, expires_unix_ms })
    }
}
