//! The SCRAM server. To prevent user enumeration, an unknown user goes through the same steps as a wrong password.

use super::messages::{ClientFinal, ClientFirst};
use super::{Hash, ScramCredential, ScramParameters, nonce, xor};
use crate::exchange::{Accounts, Refusal, Step, shown};
use crate::secret::is_equal;
use crate::{Mechanism, base64};

pub(crate) struct Server {
    mechanism: Mechanism,
    /// The state after the first round trip.
    begun: Option<Begun>,
}

struct Begun {
    header: String,
    /// The client's first message without its header, a comma, and the server's first message.
    messages: String,
    nonce: String,
    /// The length of the client's part of the nonce.
    client_bytes: usize,
    credential: ScramCredential,
    /// The account being authenticated, or the reason that the lookup failed.
    account: Result<Account, String>,
}

struct Account {
    user: String,
    by_token: bool,
    expires_unix_ms: Option<i64>,
}

impl Server {
    pub(crate) fn new(mechanism: Mechanism) -> Server {
        Server { mechanism, begun: None }
    }

    pub(crate) fn next(&mut self, message: &[u8], accounts: &dyn Accounts) -> Result<Step, Refusal> {
        match self.begun.take() {
            None => self.begin(message, accounts, &nonce()?),
            Some(begun) => self.finish(message, begun),
        }
    }

    pub(super) fn begin(
        &mut self,
        message: &[u8],
        accounts: &dyn Accounts,
        server_nonce: &str,
    ) -> Result<Step, Refusal> {
        let first = ClientFirst::read(message).map_err(|what| format!("the first message is malformed: {what}"))?;
        if first.authorization.as_ref().is_some_and(|other| *other != first.user) {
            return Err(Refusal::other_identity(&first.user));
        }
        // Computed for existing users too, so that the response time is the same.
        let decoy = accounts.decoy(self.mechanism, &first.user);
        let (account, credential) = match self.look_up(&first, accounts) {
            Ok((account, credential)) => (Ok(account), credential),
            Err(reason) => (Err(reason), self.decoy(decoy)),
        };
        let nonce = format!("{}{server_nonce}", first.nonce);
        let answer = format!("r={nonce},s={},i={}", base64::encode(&credential.salt), credential.iterations);
        let messages = format!("{},{answer}", first.bare);
        let (header, client_bytes) = (first.header.to_owned(), first.nonce.len());
        self.begun = Some(Begun { header, messages, nonce, client_bytes, credential, account });
        Ok(Step::Challenge(answer.into_bytes()))
    }

    fn look_up(&self, first: &ClientFirst<'_>, accounts: &dyn Accounts) -> Result<(Account, ScramCredential), String> {
        if first.is_token {
            let token = accounts.token(self.mechanism, &first.user);
            let token = token.ok_or_else(|| format!("unknown delegation token {}", shown(&first.user)))?;
            let expires_unix_ms = Some(token.expires_unix_ms);
            return Ok((Account { user: token.owner, by_token: true, expires_unix_ms }, token.credential));
        }
        if let Some(credential) = accounts.scram(self.mechanism, &first.user) {
            return Ok((Account { user: first.user.clone(), by_token: false, expires_unix_ms: None }, credential));
        }
        let other = match self.mechanism {
            Mechanism::ScramSha512 => Mechanism::ScramSha256,
            _ => Mechanism::ScramSha512,
        };
        Err(match accounts.scram(other, &first.user) {
            Some(_) => format!("{} has credentials for {other} only", shown(&first.user)),
            None => format!("unknown user {}, or the user has no {} credentials", shown(&first.user), self.mechanism),
        })
    }

    /// Builds a fake credential for an unknown user. No proof matches it.
    fn decoy(&self, ScramParameters { salt, iterations }: ScramParameters) -> ScramCredential {
        let key = vec![0; Hash::of(self.mechanism).digest.output_len()];
        ScramCredential { salt, stored_key: key.clone(), server_key: key, iterations }
    }

    fn finish(&self, message: &[u8], begun: Begun) -> Result<Step, Refusal> {
        let last = ClientFinal::read(message).map_err(|what| format!("the last message is malformed: {what}"))?;
        if last.header != begun.header.as_bytes() {
            return Err("the header of the final message (c=) does not match the first message".to_owned().into());
        }
        // librdkafka before 2.6.1, still shipped by Debian and many images, prepends its own nonce a second time.
        // Accepting that is safe, because the proof still covers the server's nonce.
        let before = last.nonce.strip_suffix(&begun.nonce);
        if !before.is_some_and(|before| before.is_empty() || before == &begun.nonce[..begun.client_bytes]) {
            return Err("the nonce of the final message (r=) does not match the negotiated nonce".to_owned().into());
        }
        let hash = Hash::of(self.mechanism);
        let all = format!("{},{}", begun.messages, last.without_proof);
        let signature = hash.hmac(&begun.credential.stored_key, all.as_bytes());
        let client_key = xor(&signature, &last.proof);
        let is_right =
            last.proof.len() == signature.len() && is_equal(&hash.digest(&client_key), &begun.credential.stored_key);
        let answer = format!("v={}", base64::encode(&hash.hmac(&begun.credential.server_key, all.as_bytes())));
        let Account { user, by_token, expires_unix_ms } = begun.account?;
        if !is_right {
            let whose = if by_token { "a delegation token of " } else { "" };
            return Err(format!("wrong password for {whose}{}", shown(&user)).into());
        }
        Ok(Step::Done { answer: answer.into_bytes(), user, by_token, expires_unix_ms })
    }
}
