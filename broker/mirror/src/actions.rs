//! Runs the operator's actions, on the broker that synchronizes the mirrors.

use std::time::Duration;

use client::join_address;
use client::mirror::{Action, MirrorStatus, Verb};
use futures_util::future::BoxFuture;
use protocol::ErrorCode;
use state::cluster::{
    ApiError, Command, MetadataVersion, Mirror, MirrorChange, MirrorSpec, PRODUCER_ID_FLOORS, check_topic_name,
};
use tokio::time::timeout;
use tracing::info;

use super::source::Source;
use super::steps::Step;
use super::topics::compile;
use super::{Mirrors, client_settings, coordinator};

const NAME_MAX_BYTES: usize = 64;
const ADDRESSES_MAX: usize = 32;
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long creating a mirror waits for its first topics. They follow in any case.
const FIRST_PASS_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) fn refusal(message: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::POLICY_VIOLATION, message)
}

impl Mirrors {
    /// Runs an authorized action. Only a description returns mirrors.
    pub fn act(&self, action: Action) -> BoxFuture<'_, Result<Vec<MirrorStatus>, ApiError>> {
        Box::pin(async move {
            let (image, is_description) = (self.cluster.image(), action.verb == Verb::Describe);
            let is_trivial = is_description && image.mirrors().next().is_none();
            let Some(broker_id) = coordinator(&image).filter(|id| *id != self.cluster.node_id() && !is_trivial) else {
                return self.act_here(action).await;
            };
            let limit = if is_description { DESCRIBE_TIMEOUT } else { action.timeout() };
            match self.ask(broker_id, Step::Act(action.clone()), limit).await {
                Err(_) if is_description => self.act_here(action).await,
                result => result.map(|result| result.mirrors),
            }
        })
    }

    pub(super) async fn act_here(&self, action: Action) -> Result<Vec<MirrorStatus>, ApiError> {
        let (limit, Action { name, verb }, image) = (action.timeout(), action, self.cluster.image());
        if !(matches!(verb, Verb::Create { .. }) || verb == Verb::Describe && name.is_empty()) {
            image.mirror(&name)?;
        }
        let act = async {
            match verb {
                Verb::Describe => {
                    let selected = image.mirrors().filter(|(other, _)| name.is_empty() || *other == name);
                    let all = selected.map(|(name, mirror)| self.describe(&image, name, mirror));
                    return Ok(futures_util::future::join_all(all).await);
                }
                Verb::Create { source, topics, excluded_topics, groups, may_update } => {
                    let spec = MirrorSpec { source, topics, excluded_topics, groups };
                    Box::pin(self.create(&name, spec, may_update)).await?;
                }
                Verb::Pause => {
                    self.change(&name, MirrorChange::SetPaused { name: name.clone(), is_paused: true }, "paused")
                        .await?
                }
                Verb::Resume => {
                    self.change(&name, MirrorChange::SetPaused { name: name.clone(), is_paused: false }, "resumed")
                        .await?
                }
                Verb::Delete => self.change(&name, MirrorChange::Delete { name: name.clone() }, "deleted").await?,
                Verb::Promote { topics, idle_ms } => {
                    Box::pin(self.promote(&name, topics.as_deref(), Duration::from_millis(idle_ms))).await?;
                }
                Verb::Failover { topics } => self.fail_over(&name, topics.as_deref()).await?,
            }
            Ok(Vec::new())
        };
        let timed_out =
            |_| ApiError::new(ErrorCode::REQUEST_TIMED_OUT, "The source or this cluster is too slow. Try again.");
        timeout(limit, Box::pin(act)).await.map_err(timed_out)?
    }

    pub(super) async fn change(&self, name: &str, change: MirrorChange, outcome: &str) -> Result<(), ApiError> {
        Box::pin(self.cluster.propose_single(Command::ChangeMirrors(change))).await?;
        info!(mirror = name, "mirror {outcome}");
        Ok(())
    }

    async fn create(&self, name: &str, spec: MirrorSpec, may_update: bool) -> Result<(), ApiError> {
        let invalid = |message: &str| Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
        // The name becomes that of a file.
        if check_topic_name(name).is_err() || name.len() > NAME_MAX_BYTES || name.starts_with(['.', '-']) {
            return invalid(
                "A mirror's name has up to 64 letters, digits, '.', '_' and '-', and starts with neither '.' nor '-'.",
            );
        }
        let addresses = client_settings::addresses(&spec.source);
        let has_port = |address: &String| address.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
        if !(1..=ADDRESSES_MAX).contains(&addresses.len())
            || !addresses.iter().all(has_port)
            || spec.source.contains('@')
        {
            return invalid("The source must be a list of up to 32 addresses, each HOST:PORT.");
        }
        [&spec.topics, &spec.excluded_topics, &spec.groups]
            .into_iter()
            .try_for_each(|pattern| compile(pattern).map(drop))?;
        let image = self.cluster.image();
        let source_cluster_id = match image.mirror(name) {
            // A repeated command must also succeed while the source is down, or after it has gone for good.
            Ok(old) if old.spec == spec => return Ok(()),
            Ok(_) if !may_update => {
                return Err(refusal(format!(
                    "Mirror '{name}' exists with another source or other patterns. Add --update to change it."
                )));
            }
            _ => self.identify_source(name, &spec).await.map_err(refusal)?,
        };
        self.cluster.require_metadata_version(MetadataVersion::V4, "a mirror is being created").await?;
        let random =
            getrandom::u64().map_err(|error| ApiError::new(ErrorCode::UNKNOWN_SERVER_ERROR, error.to_string()))?;
        let offset = random.cast_signed().rem_euclid(PRODUCER_ID_FLOORS.end - PRODUCER_ID_FLOORS.start);
        let producer_id_floor = PRODUCER_ID_FLOORS.start + offset;
        self.change(
            name,
            MirrorChange::Define { name: name.to_owned(), spec, source_cluster_id, producer_id_floor },
            "defined",
        )
        .await?;
        let runtime = self.runtime(name);
        let first_pass = async {
            let _turn = runtime.turn.lock().await;
            self.synchronize(&runtime, &mut None).await;
        };
        let _ = timeout(FIRST_PASS_TIMEOUT, first_pass).await;
        Ok(())
    }

    /// Returns the source's cluster ID.
    async fn identify_source(&self, name: &str, spec: &MirrorSpec) -> Result<String, String> {
        let mirror = Mirror { spec: spec.clone(), ..Mirror::default() };
        let view = Source::open(&self.cluster, name, &mirror)?.view(Some(&[])).await.map_err(|problem| {
            format!("{problem}. For TLS or SASL, each broker needs {name}.properties in its ottla.mirror.config.dir.")
        })?;
        // An imported or restored cluster has the ID of its original.
        let image = self.cluster.image();
        let mut own =
            image.brokers().flat_map(|broker| &broker.listeners).map(|one| join_address(&one.host, one.port.into()));
        if image.cluster_id() == Some(&view.cluster_id)
            && own.any(|own| view.brokers.iter().any(|(_, other)| *other == own))
        {
            return Err(
                "The source is this cluster itself. Name the other one with --from, and this one with -b.".to_owned()
            );
        }
        if view.cluster_id.is_empty() {
            return Err("The source has no cluster ID, so the mirror could not tell if it is replaced.".to_owned());
        }
        Ok(view.cluster_id)
    }
}
