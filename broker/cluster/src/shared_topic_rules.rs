//! Makes a topic rule in one broker's own settings hold on all of them. Clients create topics through any broker.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use state::cluster::{Command, ConfigAlteration, ConfigChange, ConfigOperation, ConfigResource};
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::{info, warn};

use super::Cluster;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Publishes this broker's rules as cluster-wide defaults, whenever there is none, until `stop` changes. At first it also
/// replaces a default that is the broker's own rule of its last run, which is in `previous`.
pub fn share_topic_rules(
    cluster: Arc<Cluster>,
    mut previous: BTreeMap<String, String>,
    mut stop: watch::Receiver<bool>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let (own, mut images) = (cluster.config_source().topic_rules(), cluster.applied_images());
        let share = async {
            while !own.is_empty() {
                let defaults = images.borrow_and_update().configs(&ConfigResource::DefaultBroker).cloned();
                let is_outdated = |(key, value): &(&String, &String)| {
                    let shared = defaults.as_ref().and_then(|defaults| defaults.get(*key));
                    shared.is_none_or(|shared| shared != *value && previous.get(*key) == Some(shared))
                };
                let outdated: Vec<_> = own.iter().filter(is_outdated).collect();
                if outdated.is_empty() {
                    previous.clear();
                    let Ok(()) = images.changed().await else { return };
                    continue;
                }
                let changes =
                    outdated.iter().map(|(key, value)| ((*key).clone(), ConfigOperation::Set((*value).clone())));
                let (resource, change) = (ConfigResource::DefaultBroker, ConfigChange::Update(ordered::map(changes)));
                match cluster.propose(Command::AlterConfigs(vec![ConfigAlteration { resource, change }])).await {
                    Ok(_) => info!(rules = ?outdated, "this broker's topic rules now hold on all brokers"),
                    Err(error) => warn!(%error, "failed to share this broker's topic rules with the others; retrying"),
                }
                sleep(RETRY_INTERVAL).await;
            }
        };
        tokio::select! {
            () = share => {}
            _ = stop.changed() => {}
        }
    })
}
