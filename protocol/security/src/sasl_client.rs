//! The client side of SASL authentication.

use crate::{JaasModule, Mechanism, Secret, SettingLookup, oauth, parse_jaas, plain, scram};

/// A client's SASL mechanism and credentials, used on each of its connections.
#[derive(Debug)]
pub struct SaslClient {
    mechanism: Mechanism,
    credentials: Credentials,
}

#[derive(Debug)]
enum Credentials {
    /// A user name and password, or a delegation token's id and HMAC.
    Password {
        user: String,
        password: Secret,
        is_token: bool,
    },
    Bearer(oauth::BearerCredentials),
}

impl SaslClient {
    /// PLAIN credentials. The password is sent to the server.
    pub fn plain(user: impl Into<String>, password: Secret) -> SaslClient {
        SaslClient::password(Mechanism::Plain, user.into(), password, false)
    }

    /// SCRAM credentials. The password is not sent to the server.
    pub fn scram(mechanism: Mechanism, user: impl Into<String>, password: Secret) -> SaslClient {
        SaslClient::password(mechanism, user.into(), password, false)
    }

    /// A delegation token's id and base64 HMAC. Requires a SCRAM mechanism.
    pub fn token(mechanism: Mechanism, id: impl Into<String>, hmac: Secret) -> SaslClient {
        SaslClient::password(mechanism, id.into(), hmac, true)
    }

    /// Reads `sasl.mechanism` and `sasl.jaas.config`, or librdkafka's `sasl.username` and `sasl.password`.
    ///
    /// # Errors
    /// A message that names the missing or invalid setting and the remedy.
    pub(crate) fn read(get: SettingLookup<'_>) -> Result<SaslClient, String> {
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
            let credentials = oauth::BearerCredentials::read(get, module.as_ref())?;
            return Ok(SaslClient { mechanism, credentials: Credentials::Bearer(credentials) });
        }
        let option = |name: &str| module.as_ref().and_then(|module| module.option(name)).cloned();
        let find = |name: &str| {
            let found =
                option(name).or_else(|| get(&format!("sasl.{name}")).filter(|text| !text.is_empty()).map(Secret::new));
            found.ok_or_else(|| {
                let class = JaasModule::login_module_class(mechanism);
                format!(
                    "the SASL {name} is missing: set sasl.jaas.config={class} required username=\"NAME\" \
                     password=\"PASSWORD\";"
                )
            })
        };
        let (user, password) = (find("username")?, find("password")?);
        let is_token = option("tokenauth").is_some_and(|value| value.reveal().eq_ignore_ascii_case("true"));
        Ok(SaslClient::password(mechanism, user.reveal().to_owned(), password, is_token))
    }

    fn password(mechanism: Mechanism, user: String, password: Secret, is_token: bool) -> SaslClient {
        SaslClient { mechanism, credentials: Credentials::Password { user, password, is_token } }
    }

    /// The mechanism to request in SaslHandshake.
    pub fn mechanism(&self) -> Mechanism {
        self.mechanism
    }

    /// The user name, if it is known before authentication.
    pub fn user(&self) -> Option<&str> {
        match &self.credentials {
            Credentials::Password { user, is_token: false, .. } => Some(user),
            _ => None,
        }
    }

    /// Starts an exchange and returns the first message. Call it from a thread that may block, because it may fetch a
    /// token over the network. The same applies to [`ClientExchange::next`], which takes milliseconds of CPU time.
    ///
    /// # Errors
    /// If the first message cannot be built, for example because no token is available.
    pub fn start(&self, now_unix_ms: i64) -> Result<(ClientExchange, Vec<u8>), String> {
        match &self.credentials {
            Credentials::Password { user, password, .. } if self.mechanism == Mechanism::Plain => {
                Ok((ClientExchange(State::AwaitingAcceptance), plain::message(user, password)))
            }
            Credentials::Password { user, password, is_token } => {
                let (client, message) = scram::Client::start(self.mechanism, user, password.clone(), *is_token)?;
                Ok((ClientExchange(State::Scram(Box::new(client))), message))
            }
            Credentials::Bearer(credentials) => {
                let (client, message) = oauth::Client::start(credentials, now_unix_ms)?;
                Ok((ClientExchange(State::Bearer(client)), message))
            }
        }
    }
}

/// A client's SASL exchange in progress.
pub struct ClientExchange(State);

enum State {
    /// The client has sent its last message and awaits the server's acceptance.
    AwaitingAcceptance,
    Scram(Box<scram::Client>),
    Bearer(oauth::Client),
}

impl ClientExchange {
    /// Processes a successful server response. Returns the next message, or `None` when authentication is complete.
    ///
    /// # Errors
    /// If the server's message is invalid. The connection must then not be used.
    pub fn next(&mut self, challenge: &[u8]) -> Result<Option<Vec<u8>>, String> {
        match &mut self.0 {
            State::AwaitingAcceptance if challenge.is_empty() => Ok(None),
            State::AwaitingAcceptance => {
                Err("the server sent an unexpected message after authentication completed".into())
            }
            State::Scram(client) => client.next(challenge),
            State::Bearer(client) => client.next(challenge),
        }
    }
}
