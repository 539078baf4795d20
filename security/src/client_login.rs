//! One login as the client sees it: who it is, and what it says until the server believes it.

use crate::{Get, JaasModule, Mechanism, Secret, oauth, parse_jaas, plain, scram};

/// With what a client logs in, on each of its connections anew.
#[derive(Debug)]
pub struct ClientLogin {
    mechanism: Mechanism,
    identity: Identity,
}

#[derive(Debug)]
enum Identity {
    /// A user, or a delegation token's id and hmac.
    Password {
        user: String,
        password: Secret,
        is_token: bool,
    },
    Bearer(oauth::Identity),
}

impl ClientLogin {
    /// A name and a password, which the server gets to see.
    pub fn plain(user: impl Into<String>, password: Secret) -> ClientLogin {
        ClientLogin::password(Mechanism::Plain, user.into(), password, false)
    }

    /// A name and a password, which the server does not get to see.
    pub fn scram(mechanism: Mechanism, user: impl Into<String>, password: Secret) -> ClientLogin {
        ClientLogin::password(mechanism, user.into(), password, false)
    }

    /// A delegation token: its id, and its hmac in base64. By SCRAM only.
    pub fn token(mechanism: Mechanism, id: impl Into<String>, hmac: Secret) -> ClientLogin {
        ClientLogin::password(mechanism, id.into(), hmac, true)
    }

    /// Reads `sasl.mechanism` and `sasl.jaas.config`, or librdkafka's `sasl.username` and `sasl.password`.
    ///
    /// # Errors
    /// One sentence with the missing or wrong setting, and the cure.
    pub(crate) fn read(get: Get<'_>) -> Result<ClientLogin, String> {
        let value = |key: &str| get(key).filter(|value| !value.trim().is_empty());
        let name = value("sasl.mechanism").or_else(|| value("sasl.mechanisms")).ok_or(
            "sasl.mechanism is not set, and Kafka's default, GSSAPI, is not supported: set it to SCRAM-SHA-512, \
             SCRAM-SHA-256, PLAIN or OAUTHBEARER, whichever the broker enables",
        )?;
        let mechanism: Mechanism = name.parse().map_err(|problem| format!("sasl.mechanism: {problem}"))?;
        let read = |text: String| parse_jaas(&text).and_then(|module| module.check(mechanism).map(|()| module));
        let module = value("sasl.jaas.config").map(read).transpose();
        let module = module.map_err(|problem| format!("sasl.jaas.config: {problem}"))?;
        if mechanism == Mechanism::OAuthBearer {
            let identity = oauth::Identity::read(get, module.as_ref())?;
            return Ok(ClientLogin { mechanism, identity: Identity::Bearer(identity) });
        }
        let option = |name: &str| module.as_ref().and_then(|module| module.option(name)).cloned();
        let find = |name: &str| {
            let found =
                option(name).or_else(|| get(&format!("sasl.{name}")).filter(|text| !text.is_empty()).map(Secret::new));
            found.ok_or_else(|| {
                let class = JaasModule::class_of(mechanism);
                format!(
                    "the SASL {name} is missing: set sasl.jaas.config={class} required username=\"NAME\" \
                     password=\"PASSWORD\";"
                )
            })
        };
        let (user, password) = (find("username")?, find("password")?);
        let is_token = option("tokenauth").is_some_and(|value| value.reveal().eq_ignore_ascii_case("true"));
        Ok(ClientLogin::password(mechanism, user.reveal().to_owned(), password, is_token))
    }

    fn password(mechanism: Mechanism, user: String, password: Secret, is_token: bool) -> ClientLogin {
        ClientLogin { mechanism, identity: Identity::Password { user, password, is_token } }
    }

    /// What SaslHandshake has to ask for.
    pub fn mechanism(&self) -> Mechanism {
        self.mechanism
    }

    /// As whom, where that is known before.
    pub fn user(&self) -> Option<&str> {
        match &self.identity {
            Identity::Password { user, is_token: false, .. } => Some(user),
            _ => None,
        }
    }

    /// Begins a login, with what to say first. It may ask for a token over the network, and so belongs on a thread that
    /// may block; so does [`ClientExchange::next`], which takes milliseconds.
    ///
    /// # Errors
    /// Why there is nothing to say.
    pub fn begin(&self, now_unix_ms: i64) -> Result<(ClientExchange, Vec<u8>), String> {
        match &self.identity {
            Identity::Password { user, password, .. } if self.mechanism == Mechanism::Plain => {
                Ok((ClientExchange(State::LastWord), plain::message(user, password)))
            }
            Identity::Password { user, password, is_token } => {
                let (client, message) = scram::Client::begin(self.mechanism, user, password.clone(), *is_token)?;
                Ok((ClientExchange(State::Scram(Box::new(client))), message))
            }
            Identity::Bearer(identity) => {
                let (client, message) = oauth::Client::begin(identity, now_unix_ms)?;
                Ok((ClientExchange(State::Bearer(client)), message))
            }
        }
    }
}

/// A login that has begun.
pub struct ClientExchange(State);

enum State {
    /// Everything is said; the server has to agree.
    LastWord,
    Scram(Box<scram::Client>),
    Bearer(oauth::Client),
}

impl ClientExchange {
    /// Takes what the server answered without an error. `None`: there is nothing more to say, and the login is done.
    ///
    /// # Errors
    /// What is wrong with the server. The connection must not be used.
    pub fn next(&mut self, challenge: &[u8]) -> Result<Option<Vec<u8>>, String> {
        match &mut self.0 {
            State::LastWord if challenge.is_empty() => Ok(None),
            State::LastWord => Err("the server sent an unexpected message after authentication completed".into()),
            State::Scram(client) => client.next(challenge),
            State::Bearer(client) => client.next(challenge),
        }
    }
}
