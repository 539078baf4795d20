//! Users that the broker's configuration defines (`OTTLA_USERS`), as opposed to SCRAM credentials stored in the cluster.

use client::Cluster;

use crate::admin::nodes;
use crate::condition::broker_settings;
use crate::failure::Failure;

/// A read-only entry of the broker's configuration: the names, separated by semicolons.
pub(crate) const NAMES_KEY: &str = "ottla.users.names";

/// Their names. Empty if there are none, or if this user may not describe the broker's configuration.
pub(crate) async fn names(cluster: &Cluster) -> Vec<String> {
    let Some((id, connection)) = nodes::reachable(cluster, "").await else { return Vec::new() };
    let value = broker_settings(&connection, id, &[NAMES_KEY]).await.concat();
    split(&value).map(str::to_owned).collect()
}

/// The entries of a list that is separated by semicolons.
pub(crate) fn split(value: &str) -> impl Iterator<Item = &str> {
    value.split(';').map(str::trim).filter(|name| !name.is_empty())
}

/// Explains how to do `action` to `name`, if the configuration defines that user.
pub(crate) async fn refusal(cluster: &Cluster, name: &str, action: &str) -> Option<Failure> {
    names(cluster).await.iter().any(|known| known == name).then(|| {
        Failure::Input(format!(
            "user {name} is defined in OTTLA_USERS (ottla.users or ottla.users.file), not stored in the cluster; to \
             {action}, edit that setting on every broker and restart the brokers"
        ))
    })
}
