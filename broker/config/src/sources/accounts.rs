//! Accounts defined in the configuration: `ottla.users` and the users of Bitnami's container image. They can
//! authenticate on every SASL listener.

use std::collections::BTreeMap;

use security::Secret;

/// A user name and password.
pub(crate) type Account = (String, Secret);

/// The configured client accounts, and the accounts that nodes authenticate with.
#[derive(Clone, Debug, Default)]
pub struct Accounts {
    /// Passwords by user name, for password-based mechanisms.
    pub users: BTreeMap<String, Secret>,
    /// Whether the users come from `ottla.users`. That setting also makes other settings default to secure values, such
    /// as a SASL_SSL listener.
    pub(crate) enables_secure_defaults: bool,
    /// The account for inter-broker authentication, if no JAAS config provides one.
    pub inter_broker: Option<Account>,
    /// The account for controller authentication, if no JAAS config provides one.
    pub controllers: Option<Account>,
}

impl Accounts {
    /// Whether at least one user or controller account exists.
    pub(crate) fn has_any(&self) -> bool {
        !self.users.is_empty() || self.controllers.is_some()
    }
}
