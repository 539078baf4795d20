//! The server side of SASL authentication: turns each client message into a challenge or a result.

use crate::sasl_step::{AuthnFailure, SaslStep};
use crate::{CredentialStore, Mechanism, oauth, plain, scram};

/// The server's state for one SASL exchange.
pub struct ServerExchange {
    mechanism: Mechanism,
    /// "authentication" or "re-authentication", as in Kafka's error message.
    phase: &'static str,
    state: State,
}

enum State {
    Plain,
    Scram(scram::Server),
    Bearer(oauth::Server),
    Finished,
}

impl ServerExchange {
    /// Starts the initial authentication of a connection.
    pub fn new(mechanism: Mechanism) -> ServerExchange {
        let state = match mechanism {
            Mechanism::Plain => State::Plain,
            Mechanism::ScramSha256 | Mechanism::ScramSha512 => State::Scram(scram::Server::new(mechanism)),
            Mechanism::OAuthBearer => State::Bearer(oauth::Server::default()),
        };
        ServerExchange { mechanism, phase: "authentication", state }
    }

    /// Starts a re-authentication. It differs from `new` only in the wording of the failure message.
    pub fn reauthentication(mechanism: Mechanism) -> ServerExchange {
        ServerExchange { phase: "re-authentication", ..ServerExchange::new(mechanism) }
    }

    /// Processes the client's next message. Any result other than a challenge ends the exchange.
    pub fn next(&mut self, message: &[u8], credentials: &dyn CredentialStore) -> SaslStep {
        let step = match &mut self.state {
            State::Plain => plain::authenticate(message, credentials),
            State::Scram(server) => server.next(message, credentials),
            State::Bearer(server) => server.next(message, credentials),
            State::Finished => Err("unexpected message after the SASL exchange completed".to_owned().into()),
        };
        let step = step.and_then(reject_wildcard).unwrap_or_else(|rejection| self.failed(rejection));
        if !matches!(step, SaslStep::Challenge(_)) {
            self.state = State::Finished;
        }
        step
    }

    /// Returns the failure reason if the client has been sent a rejection and has not acknowledged it yet.
    pub fn pending_rejection(&self) -> Option<&str> {
        match &self.state {
            State::Bearer(server) => server.rejection(),
            _ => None,
        }
    }

    fn failed(&self, rejection: AuthnFailure) -> SaslStep {
        let client_message = rejection.client_message.unwrap_or_else(|| {
            let ServerExchange { mechanism, phase, .. } = self;
            format!("Authentication failed during {phase} due to invalid credentials with SASL mechanism {mechanism}")
        });
        SaslStep::Failed { client_message, reason: rejection.reason }
    }
}

/// Rejects the user name `*`, because `User:*` is the wildcard in ACLs.
fn reject_wildcard(step: SaslStep) -> Result<SaslStep, AuthnFailure> {
    match step {
        SaslStep::Done { user, .. } if user == "*" => Err("* is not a valid user name".to_owned().into()),
        step => Ok(step),
    }
}

#[cfg(test)]
pub(crate) mod tests;
