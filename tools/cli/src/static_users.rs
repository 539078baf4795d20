//! Users that the broker's configuration defines (`OTTLA_USERS`), as opposed to SCRAM credentials stored in the cluster.

use client::Cluster;
use toolkit::admin::nodes;
use toolkit::error::Failure;

use crate::health::broker_settings;

/// A read-only broker config that lists the user names, separated by semicolons.
pub(crate) const NAMES_KEY: &str = "ottla.users.names";

/// Returns the names of the static users. The list is empty if the caller may not describe the broker's configuration.
pub(crate) async fn names(cluster: &Cluster) -> Vec<String> {
    let Some((id, connection)) = nodes::connect_to_reachable_broker(cluster, "").await else { return Vec::new() };
    let value = broker_settings(&connection, id, &[NAMES_KEY]).await.concat();
    split(&value).map(str::to_owned).collect()
}

/// Splits a semicolon-separated list.
pub(crate) fn split(value: &str) -> impl Iterator<Item = &str> {
    value.split(';').map(str::trim).filter(|name| !name.is_empty())
}

/// If `name` is a static user, returns an error that explains how to perform `action` in the configuration.
pub(crate) async fn static_user_error(cluster: &Cluster, name: &str, action: &str) -> Option<Failure> {
    names(cluster).await.iter().any(|known| known == name).then(|| {
        Failure::Input(format!(
            "user {name} is defined in OTTLA_USERS (ottla.users or ottla.users.file), not stored in the cluster; to \
             {action}, edit that setting on every broker and restart the brokers"
        ))
    })
}
