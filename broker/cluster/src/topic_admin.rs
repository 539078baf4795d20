//! Creates topics, adds partitions and alters configs, for request handlers and for the broker itself.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use config::{
    BrokerConfig, BrokerConfigChange, DeadLetterQueue, InitialTopic, StateTopicConfig, check_dead_letter_topic,
    check_mirrored_settings, check_protected_retention, no_effect_changes, validate_group_configs,
    validate_tiering_change, validate_topic_configs,
};
use foundation::error::{no_controller_result, not_committed};
use futures_util::future::BoxFuture;
use ordered::CollectOrdered;
use protocol::ErrorCode;
use state::cluster::{
    ApiError, Command, ConfigAlteration, ConfigResource, Image, MetadataVersion, NewPartitions, NewTopic,
    OFFSETS_TOPIC, SCHEMAS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC, Topic, TopicDefaults, TopicLayout,
    is_internal, place_new_partitions, place_topic,
};
use telemetry::Subscription;
use tracing::{info, warn};

use super::schemas_topic_guard::{check_schemas_cleanup_policy, default_schemas_cleanup_policy};
use super::{Cluster, new_id};

/// The replication factor that other schema registries use for the schemas topic.
pub(super) const SCHEMAS_REPLICATION_FACTOR: i16 = 3;
/// The smallest cluster that keeps accepting `acks=all` writes with two in-sync replicas when a broker fails.
pub(super) const FAULT_TOLERANT_BROKERS: usize = 3;
/// Selects the broker's default partition count and replication factor (KIP-464).
const DEFAULT_LAYOUT: TopicLayout<'static> = TopicLayout { partitions: -1, replication_factor: -1, assignments: &[] };

impl Cluster {
    /// Auto-creates the missing topics in `names`. Returns an error code for each topic that could not be created.
    pub fn auto_create<'a>(
        self: &'a Arc<Self>,
        names: &'a BTreeSet<String>,
    ) -> BoxFuture<'a, BTreeMap<String, ErrorCode>> {
        Box::pin(async move {
            let mut errors = BTreeMap::new();
            let image = self.image();
            // The metadata budget and the rules for partitions and replicas refuse every further topic too.
            let mut are_all_refused = false;
            for name in names.iter().filter(|name| image.topic(name).is_none()) {
                let created = if is_internal(name) || name == SCHEMAS_TOPIC {
                    self.internal_topic(name)
                        .await
                        .map(drop)
                        .map_err(|code| ApiError::new(code, code.default_message()))
                } else if are_all_refused {
                    errors.insert(name.clone(), ErrorCode::POLICY_VIOLATION);
                    continue;
                } else {
                    self.create_topic(name, &DEFAULT_LAYOUT, BTreeMap::new()).await
                };
                if let Err(ApiError { error: code, message }) = created {
                    are_all_refused |=
                        code == ErrorCode::POLICY_VIOLATION && self.config().topic_rules.check_name(name).is_ok();
                    warn!(topic = name, error = %code, reason = message, "failed to auto-create topic");
                    errors.insert(name.clone(), code);
                }
            }
            errors
        })
    }

    /// Creates the missing topics listed in `create.topics`. A failure is logged and skipped, because the broker is
    /// still useful without the topic.
    pub fn create_initial_topics(self: &Arc<Self>) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let topics = &self.config_source().initial_topics;
            for topic in topics.iter().filter(|topic| self.image().topic(&topic.name).is_none()) {
                let InitialTopic { name, partitions, replication_factor, cleanup_policy } = topic;
                let layout = layout(*partitions, *replication_factor);
                let configs =
                    cleanup_policy.iter().map(|policy| ("cleanup.policy".to_string(), policy.clone())).collect_map();
                if let Err(error) = self.create_topic(name, &layout, configs).await {
                    warn!(
                        topic = name, partitions, replication_factor, %error,
                        "failed to create a topic listed in create.topics"
                    );
                }
            }
        })
    }

    /// Returns a coordinator or Schema Registry topic, creating it if necessary.
    ///
    /// # Errors
    /// The creation error, or `UNKNOWN_TOPIC_OR_PARTITION` if `name` is not such a topic.
    pub fn internal_topic<'a>(self: &'a Arc<Self>, name: &'a str) -> BoxFuture<'a, Result<Arc<Topic>, ErrorCode>> {
        Box::pin(async move {
            if let Some(topic) = self.image().topic(name) {
                return Ok(Arc::clone(topic));
            }
            let image = self.image();
            let spec =
                internal_topic_spec(name, &self.config(), |spec, key| self.cap_replication_factor(&image, spec, key));
            let (layout, configs) = spec.ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
            self.create_topic(name, &layout, configs).await.map_err(|error| error.error)?;
            self.image().topic(name).map(Arc::clone).ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)
        })
    }

    /// Creates a share group's dead-letter topic, with the settings that Kafka gives it.
    ///
    /// # Errors
    /// As [`Cluster::create_topic`].
    pub fn create_dead_letter_topic<'a>(self: &'a Arc<Self>, name: &'a str) -> BoxFuture<'a, Result<(), ApiError>> {
        Box::pin(async move {
            let configs = [("errors.deadletterqueue.group.enable", "true"), ("message.timestamp.type", "CreateTime")];
            self.create_topic(name, &DEFAULT_LAYOUT, configs.map(|(key, value)| (key.into(), value.into())).into())
                .await
        })
    }

    /// Creates a topic. Succeeds if the topic already exists.
    ///
    /// # Errors
    /// A validation error, or a failure to commit to the metadata log.
    pub(super) async fn create_topic(
        self: &Arc<Self>,
        name: &str,
        layout: &TopicLayout<'_>,
        configs: BTreeMap<String, String>,
    ) -> Result<(), ApiError> {
        let topic = self.plan_topic(name, layout, configs, 0)?;
        let partitions = topic.assignments.len();
        match self.propose_single(Command::CreateTopics(vec![topic])).await {
            Ok(()) => {
                info!(topic = name, partitions, "topic created");
                Ok(())
            }
            Err(error) if error.error == ErrorCode::TOPIC_ALREADY_EXISTS => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Validates and places a new topic. `preceding_partitions` is as for [`Cluster::assign_replicas`].
    ///
    /// # Errors
    /// A validation error.
    pub fn plan_topic(
        &self,
        name: &str,
        layout: &TopicLayout<'_>,
        mut configs: BTreeMap<String, String>,
        preceding_partitions: usize,
    ) -> Result<NewTopic, ApiError> {
        default_schemas_cleanup_policy(name, &mut configs)?;
        let assignments = self.assign_replicas(&self.image(), layout, preceding_partitions)?;
        let id = new_id().map_err(|code| ApiError::new(code, "failed to generate a random topic id"))?;
        let follows_default_factor = follows_default_factor(&self.image(), layout);
        let topic = NewTopic { name: name.into(), id, assignments, configs, follows_default_factor };
        validate_topic_configs(&self.config(), &topic.configs)?;
        self.config().topic_rules.check(&topic)?;
        Ok(topic)
    }

    /// Assigns replicas for a new topic. A partition count or replication factor of −1 in `layout` selects the broker's
    /// default. `preceding_partitions` counts the partitions that will be created before this topic, so that topics
    /// created together do not all start on the same broker.
    ///
    /// # Errors
    /// Fails if `layout` is invalid.
    pub fn assign_replicas(
        &self,
        image: &Image,
        layout: &TopicLayout<'_>,
        preceding_partitions: usize,
    ) -> Result<Vec<Vec<i32>>, ApiError> {
        let config = self.config();
        let replicas = config.default_replication_factor;
        let defaults = TopicDefaults {
            partitions: config.num_partitions,
            replication_factor: match uses_default_factor(layout) {
                true => self.cap_replication_factor(image, replicas, Some("default.replication.factor")),
                false => replicas,
            },
        };
        place_topic(image, layout, defaults, placement_seed(image) + preceding_partitions as u64)
    }

    /// Caps a replication factor at the number of brokers, because a topic with fewer replicas is better than no
    /// topic. `key` names the setting that `requested` came from, if any.
    ///
    /// In a multi-node cluster, fenced brokers count too. Otherwise a broker that starts slightly late would never get
    /// its replicas. An observer that has joined and left without getting any does not count, because it may never return.
    fn cap_replication_factor(&self, image: &Image, requested: i16, key: Option<&str>) -> i16 {
        let usable = image.brokers().filter(|broker| image.accepts_replicas(broker.broker_id));
        let has_vanished = |id: i32| {
            let is_observer = self.quorum.status().observers.iter().any(|observer| observer.node_id == id);
            is_observer && self.quorum.has_dynamic_membership() && !image.has_replicas(id)
        };
        let is_gone = |id: i32| self.quorum.is_single_node() || has_vanished(id);
        let brokers = usable.filter(|broker| !(broker.fenced && is_gone(broker.broker_id))).count();
        // Clearing `key` suppresses the warning below. Do so if the user did not set the key and the number of brokers
        // is not known in advance, because the default replication factor is then meant only as an upper bound.
        let key =
            key.filter(|key| self.config_source.expected_brokers().is_some() || self.config_source.get(key).is_some());
        let max_replicas = i16::try_from(brokers).unwrap_or(i16::MAX).max(1);
        if let Some(key) = key.filter(|_| requested > max_replicas) {
            warn!("{key}={requested} exceeds the number of brokers; using {max_replicas} for the new topic");
        }
        requested.min(max_replicas)
    }

    /// Increases a topic's partition count to `count`. `manual_assignments` gives the replicas of each new partition.
    ///
    /// # Errors
    /// A validation error, or a failure to commit to the metadata log.
    pub fn create_partitions<'a>(
        self: &'a Arc<Self>,
        name: &'a str,
        count: i32,
        manual_assignments: Option<&'a [Vec<i32>]>,
        validate_only: bool,
    ) -> BoxFuture<'a, Result<(), ApiError>> {
        Box::pin(async move {
            let image = self.image();
            let topic = image.topic(name).ok_or_else(|| {
                ApiError::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, format!("The topic '{name}' does not exist."))
            })?;
            image.check_not_mirrored(topic)?;
            let assignments = place_new_partitions(&image, topic, count, manual_assignments, placement_seed(&image))?;
            self.config().topic_rules.check_partitions(name, topic.partitions.len() + assignments.len())?;
            if validate_only {
                return Ok(());
            }
            let new_partitions = NewPartitions { topic_id: topic.id, count, assignments };
            self.propose_single(Command::CreatePartitions(vec![new_partitions])).await
        })
    }

    /// Validates the resulting configuration and, unless `validate_only` is set, applies the change.
    ///
    /// # Errors
    /// A validation error, or a failure to commit to the metadata log. Nothing is changed.
    pub fn alter_configs(
        self: &Arc<Self>,
        mut alteration: ConfigAlteration,
        validate_only: bool,
    ) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async move {
            let image = self.image();
            self.config().remove_unchanged_passwords(&mut alteration);
            let new_configs = image.altered_configs(&alteration)?;
            match &alteration.resource {
                ConfigResource::Topic(name) => {
                    validate_topic_configs(&self.config(), &new_configs)?;
                    validate_tiering_change(&image, name, &new_configs)?;
                    check_schemas_cleanup_policy(name, &new_configs)?;
                    check_protected_retention(&self.config(), &image, name, &new_configs)?;
                    check_mirrored_settings(&image, name, &new_configs)?;
                }
                resource @ (ConfigResource::Broker(_) | ConfigResource::DefaultBroker) => {
                    BrokerConfigChange { config: &self.config(), image: &image, resource, configs: &new_configs }
                        .validate()?;
                }
                ConfigResource::Group(group_id) => {
                    validate_group_configs(&self.config(), &new_configs)?;
                    check_dead_letter_topic(&self.config().share, DeadLetterQueue::of(&image, group_id), &new_configs)?;
                }
                ConfigResource::ClientMetrics(_) => {
                    Subscription::parse(&new_configs)?;
                }
            }
            if validate_only {
                return Ok(());
            }
            let resource = alteration.resource.clone();
            let ineffective: Vec<_> =
                no_effect_changes(&alteration).into_iter().map(|(key, reason)| (key.to_owned(), reason)).collect();
            self.propose_single(Command::AlterConfigs(vec![alteration])).await?;
            if resource == ConfigResource::Broker(self.node_id()) {
                // Make a change of `cordoned.log.dirs` effective before responding. A background task retries a failure.
                let _ = self.publish_cordon().await;
            }
            for (key, reason) in ineffective {
                warn!(resource = resource.to_string(), key, reason, "setting is stored but has no effect");
            }
            Ok(())
        })
    }

    /// Proposes a single-item command and returns that item's result.
    pub async fn propose_single(self: &Arc<Self>, command: Command) -> Result<(), ApiError> {
        let result = self.propose(command).await.map_err(not_committed)?;
        result.into_items().into_iter().next().unwrap_or_else(|| Err(no_controller_result()))
    }
}

/// Whether a new topic gains replicas as the cluster grows: it has the default replication factor, and the cluster is too
/// small to tolerate a failure.
pub fn follows_default_factor(image: &Image, layout: &TopicLayout<'_>) -> bool {
    let brokers = image.brokers().filter(|broker| image.accepts_replicas(broker.broker_id)).count();
    image.metadata_version() >= MetadataVersion::V3 && uses_default_factor(layout) && brokers < FAULT_TOLERANT_BROKERS
}

fn uses_default_factor(layout: &TopicLayout<'_>) -> bool {
    layout.replication_factor == -1 && layout.assignments.is_empty()
}

/// A topic layout with automatic replica assignment.
pub(super) fn layout(partitions: i32, replication_factor: i16) -> TopicLayout<'static> {
    TopicLayout { partitions, replication_factor, assignments: &[] }
}

/// Returns the layout and configs of an internal topic.
fn internal_topic_spec(
    name: &str,
    config: &BrokerConfig,
    cap_replication_factor: impl Fn(i16, Option<&str>) -> i16,
) -> Option<(TopicLayout<'static>, BTreeMap<String, String>)> {
    let state_topic = |topic: StateTopicConfig, factor_key| {
        (
            layout(topic.partitions, cap_replication_factor(topic.replication_factor, Some(factor_key))),
            vec![
                ("cleanup.policy", "compact".to_owned()),
                ("compression.type", "uncompressed".to_owned()),
                ("min.insync.replicas", topic.min_isr.to_string()),
                ("segment.bytes", topic.segment_bytes.to_string()),
                ("unclean.leader.election.enable", "false".to_owned()),
            ],
        )
    };
    let (layout, configs) = match name {
        OFFSETS_TOPIC => (
            layout(
                config.offsets_topic_num_partitions,
                cap_replication_factor(
                    config.offsets_topic_replication_factor,
                    Some("offsets.topic.replication.factor"),
                ),
            ),
            vec![
                ("cleanup.policy", "compact".to_owned()),
                ("compression.type", "producer".to_owned()),
                ("segment.bytes", config.offsets_topic_segment_bytes.to_string()),
            ],
        ),
        TRANSACTIONS_TOPIC => state_topic(config.transactions_topic, "transaction.state.log.replication.factor"),
        SHARE_STATE_TOPIC => state_topic(config.share.state_topic, "share.coordinator.state.topic.replication.factor"),
        SCHEMAS_TOPIC => (
            layout(1, cap_replication_factor(SCHEMAS_REPLICATION_FACTOR, None)),
            // Never elect an unclean leader: losing schemas would make records undecodable and let their schema ids be
            // reused.
            vec![("cleanup.policy", "compact".to_owned()), ("unclean.leader.election.enable", "false".to_owned())],
        ),
        _ => return None,
    };
    Some((layout, configs.into_iter().map(|(key, value)| (key.to_owned(), value)).collect_map()))
}

/// The starting point for replica placement. It advances with every topic, which spreads the leaders.
fn placement_seed(image: &Image) -> u64 {
    image.partition_count() as u64
}
