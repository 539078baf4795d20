//! The SCRAM client. It also verifies that the server knows the credential.

use super::messages::{ServerFirst, read_server_final, write_name};
use super::{ITERATIONS_MIN, nonce, xor};
use crate::scram_credential::{ScramHash, client_key, salted_password, server_key};
use crate::secret::constant_time_eq;
use crate::{Mechanism, Secret, base64};

/// The maximum PBKDF2 iteration count, which limits the CPU time that a server can make the client spend. Kafka stores
/// at most 16384 iterations.
const ITERATIONS_MAX: u32 = 1_000_000;
/// The GS2 header: no channel binding and no authorization id.
const GS2_HEADER: &str = "n,,";

pub(crate) struct Client {
    mechanism: Mechanism,
    password: Secret,
    nonce: String,
    first_bare: String,
    state: State,
}

enum State {
    AwaitingServerFirst,
    /// Holds the expected server signature.
    AwaitingServerFinal(Vec<u8>),
    Finished,
}

impl Client {
    /// Starts an exchange and returns the first message. `is_token` means that `user` is a delegation token id.
    pub(crate) fn start(
        mechanism: Mechanism,
        user: &str,
        password: Secret,
        is_token: bool,
    ) -> Result<(Client, Vec<u8>), String> {
        Ok(Client::with_nonce(mechanism, user, password, is_token, nonce()?))
    }

    pub(super) fn with_nonce(
        mechanism: Mechanism,
        user: &str,
        password: Secret,
        is_token: bool,
        nonce: String,
    ) -> (Client, Vec<u8>) {
        let extension = if is_token { ",tokenauth=true" } else { "" };
        let first_bare = format!("n={},r={nonce}{extension}", write_name(user));
        let message = format!("{GS2_HEADER}{first_bare}").into_bytes();
        (Client { mechanism, password, nonce, first_bare, state: State::AwaitingServerFirst }, message)
    }

    /// Returns the next message, or `None` once the server's signature is verified.
    pub(crate) fn next(&mut self, challenge: &[u8]) -> Result<Option<Vec<u8>>, String> {
        match std::mem::replace(&mut self.state, State::Finished) {
            State::AwaitingServerFirst => self.prove(challenge).map(Some),
            State::AwaitingServerFinal(expected) => {
                let signature = read_server_final(challenge).map_err(|problem| self.malformed("last", &problem))?;
                if !constant_time_eq(&signature, &expected) {
                    return Err(
                        "the server's signature is invalid: it does not know the password and may be an impostor"
                            .into(),
                    );
                }
                Ok(None)
            }
            State::Finished => Err(format!("the server sent an unexpected message after {} completed", self.mechanism)),
        }
    }

    fn prove(&mut self, challenge: &[u8]) -> Result<Vec<u8>, String> {
        let first = ServerFirst::read(challenge).map_err(|problem| self.malformed("first", problem))?;
        if first.nonce.strip_prefix(&self.nonce).is_none_or(str::is_empty) {
            return Err(self.malformed("first", "its nonce does not start with the client's nonce"));
        }
        if !(ITERATIONS_MIN..=ITERATIONS_MAX).contains(&first.iterations) {
            let problem =
                format!("{} iterations are not between {ITERATIONS_MIN} and {ITERATIONS_MAX}", first.iterations);
            return Err(self.malformed("first", &problem));
        }
        let hash = ScramHash::for_mechanism(self.mechanism);
        let salted = salted_password(self.mechanism, &self.password, &first.salt, first.iterations);
        let client_key = client_key(hash, &salted);
        let without_proof = format!("c={},r={}", base64::encode(GS2_HEADER.as_bytes()), first.nonce);
        let challenge = String::from_utf8_lossy(challenge);
        let auth_message = format!("{},{challenge},{without_proof}", self.first_bare);
        let proof = xor(&client_key, &hash.hmac(&hash.digest(&client_key), auth_message.as_bytes()));
        self.state = State::AwaitingServerFinal(hash.hmac(&server_key(hash, &salted), auth_message.as_bytes()));
        Ok(format!("{without_proof},p={}", base64::encode(&proof)).into_bytes())
    }

    fn malformed(&self, which: &str, problem: &str) -> String {
        format!("the server's {which} {} message is invalid: {problem}", self.mechanism)
    }
}
