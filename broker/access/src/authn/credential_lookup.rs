//! Credential lookup for SASL: configured accounts, SCRAM credentials and delegation tokens in the cluster metadata,
//! and OAuth tokens.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use config::{BrokerConfig, SaslSettings};
use foundation::clock::wall_ms;
use foundation::mutex::lock;
use foundation::principal::{BROKER, Principal};
use ordered::CollectOrdered;
use partition::Partitions;
use security::{
    BearerIdentity, DelegationTokenCredential, HmacAlgorithm, Mechanism, PasswordCheck, ScramCredential, ScramDecoys,
    ScramParameters, Secret, base64,
};
use state::cluster::{Image, ScramCredentials, StoredScramCredential};

use super::jwks_cache::JwksCache;

const USER_PREFIX: &str = "User:";
/// The mechanism with which brokers authenticate using the cluster secret. See `broker/cluster/src/peer_credentials.rs`.
const INTER_BROKER_MECHANISM: Mechanism = Mechanism::ScramSha512;

/// The accounts that are valid on every SASL listener.
pub(super) struct CommonAccounts {
    /// Provides the metadata image with the SCRAM credentials and delegation tokens.
    partitions: Arc<Partitions>,
    /// The users and passwords from the `ottla.users` setting.
    users: BTreeMap<String, Password>,
    /// The secret shared by all nodes of the cluster.
    cluster_secret: Option<Password>,
    previous_cluster_secret: Option<Password>,
    /// The key from which the passwords of delegation tokens are derived (`delegation.token.secret.key`).
    token_secret: Option<Secret>,
    decoys: Mutex<Decoys>,
}

/// The salt formats and iteration counts of the stored SCRAM credentials, as of one metadata log index. The fake
/// (decoy) salt and iteration count sent for an unknown user imitate them, so that a client cannot tell which users
/// exist.
#[derive(Default)]
struct Decoys {
    applied_index: u64,
    by_mechanism: [ScramDecoys; 2],
}

/// A plaintext password, whose SCRAM credentials are derived on demand and cached.
struct Password {
    password: Secret,
    credentials: [Mutex<Option<ScramCredential>>; 2],
}

/// One listener's SASL settings and accounts.
pub(super) struct ListenerAccounts {
    pub(super) common: Arc<CommonAccounts>,
    settings: SaslSettings,
    pub(super) bearer: Option<Arc<JwksCache>>,
}

impl CommonAccounts {
    pub(super) fn new(partitions: &Arc<Partitions>, config: &BrokerConfig) -> CommonAccounts {
        let users = config.users.iter().map(|(name, password)| (name.clone(), Password::new(password.clone())));
        let cluster_secret = config.peer_secret();
        CommonAccounts {
            partitions: Arc::clone(partitions),
            users: users.collect_map(),
            cluster_secret: cluster_secret.map(Password::new),
            previous_cluster_secret: config.previous_secret().map(Password::new),
            token_secret: config.delegation_tokens.as_ref().map(|tokens| tokens.secret.clone()),
            decoys: Mutex::default(),
        }
    }

    /// Whether `user` is the reserved name with which brokers authenticate to each other.
    pub(super) fn is_broker(&self, user: &str) -> bool {
        user == BROKER && self.cluster_secret.is_some()
    }

    /// Whether the cluster metadata still has the user's credential for `mechanism`. For PLAIN, any SCRAM credential
    /// counts.
    pub(super) fn has_stored_credential(&self, mechanism: Mechanism, user: &str) -> bool {
        let image = self.partitions.image();
        match mechanism_id(mechanism) {
            Some(mechanism_id) => image.scram_credential(user, mechanism_id).is_some(),
            None => image.scram_credentials(user).is_some(),
        }
    }

    /// Returns all of a user's SCRAM credentials in the cluster metadata.
    pub(super) fn stored_credentials(&self, user: &str) -> Option<ScramCredentials> {
        self.partitions.image().scram_credentials(user).cloned()
    }

    /// Returns the last metadata log index that is visible to requests.
    pub(super) fn applied_index(&self) -> u64 {
        self.partitions.applied_index()
    }

    fn credential(&self, mechanism: Mechanism, user: &str) -> Option<ScramCredential> {
        let configured = if self.is_broker(user) { self.cluster_secret.as_ref() } else { self.users.get(user) };
        match configured {
            Some(password) => mechanism_id(mechanism)
                .map(|_| password.credential(mechanism, self.derived_parameters(mechanism, user))),
            None => self.partitions.image().scram_credential(user, mechanism_id(mechanism)?).map(credential),
        }
    }

    fn token(&self, mechanism: Mechanism, id: &str) -> Option<DelegationTokenCredential> {
        let secret = self.token_secret.as_ref()?;
        let image = self.partitions.image();
        let token = image.token(id).filter(|token| !token.is_expired(wall_ms()))?;
        let password = Secret::new(base64::encode(&HmacAlgorithm::Sha512.sign(secret, id.as_bytes())));
        let ScramParameters { salt, iterations } = self.derived_parameters(mechanism, id);
        Some(DelegationTokenCredential {
            credential: ScramCredential::from_password(mechanism, &password, salt, iterations),
            owner: token.owner.strip_prefix(USER_PREFIX)?.to_owned(),
            expires_unix_ms: token.expiry_timestamp_ms.min(token.max_timestamp_ms),
        })
    }

    /// Derives the salt and iteration count for a name without a stored credential: a configured user, a delegation
    /// token or an unknown user. The derivation key is the same on all brokers, and unauthenticated clients do not know
    /// it.
    fn derived_parameters(&self, mechanism: Mechanism, user: &str) -> ScramParameters {
        let image = self.partitions.image();
        let key = image.brokers().next().map(|broker| broker.directory_id.to_string()).unwrap_or_default();
        let mut decoys = lock(&self.decoys);
        if decoys.applied_index != image.applied_index() {
            *decoys = Decoys::from_image(&image);
        }
        decoys.by_mechanism[mechanism_index(mechanism)].parameters(&Secret::new(key), mechanism, user)
    }
}

impl Decoys {
    fn from_image(image: &Image) -> Decoys {
        let mut decoys = Decoys { applied_index: image.applied_index(), ..Decoys::default() };
        for (_, credentials) in image.all_scram_credentials() {
            for (decoys, [own, other]) in decoys.by_mechanism.iter_mut().zip([[SHA_256, SHA_512], [SHA_512, SHA_256]]) {
                if let Some(stored) = credentials.get(&own) {
                    decoys.observe(
                        &stored.salt,
                        stored.iterations,
                        credentials.get(&other).map(|other| &other.salt[..]),
                    );
                }
            }
        }
        decoys
    }
}

impl Password {
    fn new(password: Secret) -> Password {
        Password { password, credentials: Default::default() }
    }

    fn credential(
        &self,
        mechanism: Mechanism,
        ScramParameters { salt, iterations }: ScramParameters,
    ) -> ScramCredential {
        let mut cached = lock(&self.credentials[mechanism_index(mechanism)]);
        cached.take_if(|cached| cached.salt != salt || cached.iterations != iterations);
        cached
            .get_or_insert_with(|| ScramCredential::from_password(mechanism, &self.password, salt, iterations))
            .clone()
    }
}

impl ListenerAccounts {
    pub(super) fn new(common: &Arc<CommonAccounts>, settings: &SaslSettings) -> ListenerAccounts {
        ListenerAccounts {
            common: Arc::clone(common),
            settings: settings.clone(),
            bearer: settings.bearer.clone().map(JwksCache::new),
        }
    }

    /// Waits for a JWKS refresh if the token may be signed with a new key.
    pub(super) async fn await_signing_key(&self, token: &str) {
        if let Some(jwks) = &self.bearer {
            jwks.await_signing_key(token).await;
        }
    }

    /// Returns the mechanisms advertised to clients.
    pub(super) fn mechanisms(&self) -> &[Mechanism] {
        &self.settings.mechanisms
    }

    /// Returns the maximum frame size before authentication.
    pub(super) fn receive_max_bytes(&self) -> usize {
        self.settings.receive_max_bytes
    }

    /// Whether `mechanism` can be used. Brokers can use the inter-broker mechanism even if the listener does not
    /// advertise it.
    pub(super) fn supports(&self, mechanism: Mechanism) -> bool {
        self.settings.mechanisms.contains(&mechanism) || self.is_broker_only(mechanism)
    }

    /// Whether `mechanism` is accepted only so that brokers can authenticate with the cluster secret, and is not
    /// advertised to clients.
    fn is_broker_only(&self, mechanism: Mechanism) -> bool {
        let is_offered = self.settings.mechanisms.contains(&mechanism);
        !is_offered && mechanism == INTER_BROKER_MECHANISM && self.common.cluster_secret.is_some()
    }

    /// Returns the principal of an authenticated user.
    pub(super) fn principal(&self, mechanism: Mechanism, user: &str, by_token: bool) -> Principal {
        match by_token {
            true => Principal::token_owner(user),
            false if self.common.is_broker(user) && mechanism_id(mechanism).is_some() => Principal::broker(),
            false => Principal::user(user),
        }
    }

    /// Returns the configured session lifetime, after which a client must re-authenticate.
    pub(super) fn session_max_ms(&self, mechanism: Mechanism) -> Option<u64> {
        self.settings.session_max_ms(mechanism)
    }

    /// Whether the user's credential is in the cluster metadata, and can therefore be revoked.
    pub(super) fn is_stored_user(&self, mechanism: Mechanism, user: &str) -> bool {
        let is_listener_user = mechanism == Mechanism::Plain && self.settings.plain_users.contains_key(user);
        let is_broker_wide = self.common.is_broker(user) || self.common.users.contains_key(user);
        mechanism != Mechanism::OAuthBearer && !is_listener_user && !is_broker_wide
    }
}

impl security::CredentialStore for ListenerAccounts {
    /// Checks a SASL PLAIN password. A failure costs the same PBKDF2 work whether or not the user exists, so timing
    /// does not reveal user names.
    fn plain(&self, user: &str, password: &Secret) -> PasswordCheck {
        let broker_wide = || self.common.users.get(user).map(|configured| &configured.password);
        let configured_password = self.settings.plain_users.get(user).or_else(broker_wide);
        if configured_password.is_some_and(|configured| configured == password) {
            return PasswordCheck::Correct;
        }
        let image = self.common.partitions.image();
        let mut is_known = configured_password.is_some();
        for mechanism in [Mechanism::ScramSha512, Mechanism::ScramSha256] {
            let mechanism_id = mechanism_id(mechanism).unwrap_or_default();
            let stored =
                image.scram_credential(user, mechanism_id).filter(|_| configured_password.is_none()).map(credential);
            is_known |= stored.is_some();
            let is_stored_user = stored.is_some();
            let credential =
                stored.unwrap_or_else(|| decoy_credential(self.common.derived_parameters(mechanism, user)));
            if credential.matches_password(mechanism, password) && is_stored_user {
                return PasswordCheck::Correct;
            }
        }
        if is_known { PasswordCheck::Wrong } else { PasswordCheck::UnknownUser }
    }

    fn scram(&self, mechanism: Mechanism, user: &str) -> Option<ScramCredential> {
        let is_allowed = !self.is_broker_only(mechanism) || self.common.is_broker(user);
        is_allowed.then(|| self.common.credential(mechanism, user))?
    }

    fn previous_scram(&self, mechanism: Mechanism, user: &str) -> Option<ScramCredential> {
        let previous = self.common.previous_cluster_secret.as_ref().filter(|_| self.common.is_broker(user))?;
        Some(previous.credential(mechanism, self.common.derived_parameters(mechanism, user)))
    }

    fn token(&self, mechanism: Mechanism, id: &str) -> Option<DelegationTokenCredential> {
        let is_allowed = !self.is_broker_only(mechanism);
        is_allowed.then(|| self.common.token(mechanism, id))?
    }

    fn bearer(&self, token: &str) -> Result<BearerIdentity, String> {
        let jwks = self.bearer.as_ref().ok_or("this listener is not configured to verify tokens")?;
        jwks.verifier.verify(token, wall_ms()).map_err(|reason| format!("token rejected: {reason}"))
    }

    fn decoy(&self, mechanism: Mechanism, user: &str) -> ScramParameters {
        self.common.derived_parameters(mechanism, user)
    }
}

/// Kafka's ids for the SCRAM mechanisms.
const SHA_256: i8 = 1;
const SHA_512: i8 = 2;

fn mechanism_id(mechanism: Mechanism) -> Option<i8> {
    match mechanism {
        Mechanism::ScramSha256 => Some(SHA_256),
        Mechanism::ScramSha512 => Some(SHA_512),
        Mechanism::Plain | Mechanism::OAuthBearer => None,
    }
}

/// The index of a SCRAM mechanism in arrays that have an entry for each.
fn mechanism_index(mechanism: Mechanism) -> usize {
    usize::from(mechanism != Mechanism::ScramSha256)
}

fn credential(stored: &StoredScramCredential) -> ScramCredential {
    let StoredScramCredential { salt, stored_key, server_key, iterations } = stored.clone();
    ScramCredential { salt, stored_key, server_key, iterations }
}

/// Returns a decoy credential that matches no password.
fn decoy_credential(ScramParameters { salt, iterations }: ScramParameters) -> ScramCredential {
    ScramCredential { salt, stored_key: Vec::new(), server_key: Vec::new(), iterations }
}
