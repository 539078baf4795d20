//! Creates the source's topics here, and follows their partition counts and settings.

use client::mirror::Problem;
use cluster::default_schemas_cleanup_policy;
use config::{check_protected_retention, mirrored_keys, validate_topic_configs};
use foundation::clock::wall_ms;
use ordered::{CollectOrdered, OrderBy};
use protocol::ErrorCode;
use protocol::messages::metadata::MetadataResponseTopic;
use re2::Pattern;
use state::cluster::{
    ApiError, Command, ConfigAlteration, ConfigChange, ConfigOperation, ConfigResource, Image, Mirror, MirrorChange,
    NewMirroredTopic, SCHEMAS_TOPIC, Topic, TopicLayout, place_new_partitions,
};
use tracing::info;

use super::Mirrors;
use super::settings::Settings;
use super::source::{Source, SourceView};
use super::status::LeaderStatuses;

/// How many topics one request describes, and one command creates.
const CHUNK_SIZE: usize = 100;

/// Compiles one of a mirror's patterns.
pub(super) fn compile(pattern: &str) -> Result<Pattern, ApiError> {
    let invalid = |error| ApiError::new(ErrorCode::INVALID_REGULAR_EXPRESSION, format!("Invalid pattern: {error}"));
    Pattern::new(pattern).map_err(invalid)
}

/// The source's topics that the mirror has, or should have, sorted by name.
fn selected<'a>(
    image: &Image,
    name: &str,
    mirror: &Mirror,
    view: &'a SourceView,
) -> Vec<(&'a str, &'a MetadataResponseTopic)> {
    // The patterns were checked when they were set.
    let [included, excluded] = [&mirror.spec.topics, &mirror.spec.excluded_topics].map(|pattern| compile(pattern).ok());
    let matches =
        |pattern: &Option<Pattern>, topic: &str| pattern.as_ref().is_some_and(|pattern| pattern.matches(topic));
    let is_selected = |(topic, source): &(&str, &MetadataResponseTopic)| {
        let own = image.topic(topic).and_then(|local| image.mirrored_topic(local.id)).filter(|own| own.mirror == name);
        // Brokers and their tools use this prefix for their own topics, without always marking them as internal.
        let is_internal = source.is_internal || topic.starts_with("__") && !mirror.spec.topics.contains("__");
        // Records refer to schemas by their IDs, so those are needed with any topic.
        let is_matched = *topic == SCHEMAS_TOPIC || matches(&included, topic) && !is_internal;
        match own {
            Some(own) => !own.is_promoted && view.topic(topic, own.source_id).is_ok(),
            None => is_matched && !matches(&excluded, topic) && !mirror.promoted_topics.contains(*topic),
        }
    };
    let mut topics: Vec<_> =
        view.topics.iter().map(|(name, topic)| (name.as_str(), topic)).filter(is_selected).collect();
    topics.order_by_key(|(name, _)| *name);
    topics
}

/// The topics and partitions of the source that a promoted mirror does not have.
pub(super) fn uncopied(image: &Image, name: &str, view: &SourceView) -> Vec<Problem> {
    let problem = |topic: &str, message| Problem { topic: Some(topic.to_owned()), group: None, message };
    let topics = image.mirror(name).map(|mirror| selected(image, name, mirror, view)).unwrap_or_default();
    let mut problems: Vec<_> = topics.iter().map(|(topic, _)| problem(topic, "it was not copied".to_owned())).collect();
    for (topic, mirrored) in image.topics_of_mirror(name) {
        let count = view.topic(&topic.name, mirrored.source_id).map_or(0, |source| source.partitions.len());
        if !topic.is_mirrored() && count > mirrored.ends.len() {
            problems.push(problem(
                &topic.name,
                format!("only {} of its {count} partitions were copied", mirrored.ends.len()),
            ));
        }
    }
    problems
}

impl Mirrors {
    /// Returns what could not be copied.
    pub(super) async fn copy_topics(&self, name: &str, source: &Source, view: &SourceView) -> Vec<Problem> {
        let (image, mut problems) = (self.cluster.image(), Vec::new());
        let Ok(mirror) = image.mirror(name) else { return problems };
        let mut report =
            |topic: &str, message| problems.push(Problem { topic: Some(topic.to_owned()), group: None, message });
        for chunk in selected(&image, name, mirror, view).chunks(CHUNK_SIZE) {
            let (mut new, mut leaders) = (Vec::<NewMirroredTopic>::new(), None);
            for ((topic, found), settings) in chunk.iter().zip(self.source_settings(&image, source, view, chunk).await)
            {
                let outcome = match (image.topic(topic), settings) {
                    (Some(local), _) if image.mirrored_topic(local.id).is_none_or(|own| own.mirror != name) => {
                        Err("a topic of that name exists here; delete it, or leave it out with --exclude".to_owned())
                    }
                    (Some(local), settings) => {
                        let followed = self.follow_settings(&image, local, settings, &mut leaders).await;
                        self.follow_partitions(&image, local, found).await.and(followed)
                    }
                    (None, Ok(settings)) => {
                        let preceding = new.iter().map(|new| new.topic.assignments.len()).sum();
                        let partitions = i32::try_from(found.partitions.len()).unwrap_or(i32::MAX);
                        let layout = TopicLayout { partitions, replication_factor: -1, assignments: &[] };
                        let planned = self.cluster.plan_topic(topic, &layout, settings, preceding);
                        let planned = planned.map(|topic| NewMirroredTopic { topic, source_id: found.topic_id });
                        planned.map(|planned| new.push(planned)).map_err(|error| error.message)
                    }
                    (None, Err(problem)) => Err(problem),
                };
                outcome.unwrap_or_else(|message| report(topic, message));
            }
            if new.is_empty() {
                continue;
            }
            let names: Vec<_> = new.iter().map(|new| new.topic.name.clone()).collect();
            let change = MirrorChange::AddTopics { name: name.to_owned(), topics: new, now_ms: wall_ms() };
            let results = self.cluster.propose(Command::ChangeMirrors(change)).await.map(|result| result.into_items());
            for (index, topic) in names.iter().enumerate() {
                match results.as_ref().map(|results| results.get(index)) {
                    Ok(Some(Err(error))) => report(topic, error.message.clone()),
                    Ok(_) => info!(mirror = name, topic, "mirrored topic created"),
                    Err(code) => report(topic, format!("it cannot be created now: {code}")),
                }
            }
        }
        problems
    }

    async fn follow_partitions(
        &self,
        image: &Image,
        local: &Topic,
        source: &MetadataResponseTopic,
    ) -> Result<(), String> {
        let (cluster, name) = (&self.cluster, local.name.to_string());
        let count = i32::try_from(source.partitions.len()).unwrap_or(i32::MAX);
        if count > local.partition_count() {
            let rules = cluster.config().topic_rules.check_partitions(&name, source.partitions.len());
            let placed =
                rules.and_then(|()| place_new_partitions(image, local, count, None, image.partition_count() as u64));
            let change = MirrorChange::AddPartitions {
                topic_id: local.id,
                count,
                assignments: placed.map_err(|error| error.message)?,
            };
            cluster.propose_single(Command::ChangeMirrors(change)).await.map_err(|error| error.message)?;
            info!(topic = name, partitions = count, "partitions added, as at the mirror's source");
        }
        Ok(())
    }

    /// `leaders` keeps their statuses, which must be newer than `settings`, for the next topic.
    async fn follow_settings(
        &self,
        image: &Image,
        local: &Topic,
        settings: Result<Settings, String>,
        leaders: &mut Option<LeaderStatuses>,
    ) -> Result<(), String> {
        let (cluster, name) = (&self.cluster, local.name.to_string());
        let (settings, old) = (settings?, image.topic_configs(&name));
        let change = |key: &str| match (settings.get(key), old.and_then(|old| old.get(key))) {
            (new, old) if new == old => None,
            (new, _) => Some((key.to_owned(), new.cloned().map_or(ConfigOperation::Delete, ConfigOperation::Set))),
        };
        let changes = mirrored_keys().filter_map(change).collect_map();
        if changes.is_empty() {
            return Ok(());
        }
        if let Some(mirrored) = image.mirrored_topic(local.id).filter(|_| leaders.is_none()) {
            *leaders = Some(self.gather_statuses(image, &mirrored.mirror).await);
        }
        // The settings of a source that has another history could compact or delete what only the copy has.
        let is_copying = |index| {
            leaders.as_ref().and_then(|all| all.get(&(local.id, index))).is_some_and(|one| one.status.is_copying)
        };
        if !(0..local.partition_count()).all(is_copying) {
            return Err("its changed settings wait until all its partitions are being copied".to_owned());
        }
        let alteration =
            ConfigAlteration { resource: ConfigResource::Topic(name.clone()), change: ConfigChange::Update(changes) };
        let alter = async {
            let new = image.altered_configs(&alteration)?;
            validate_topic_configs(&cluster.config(), &new)?;
            check_protected_retention(&cluster.config(), image, &name, &new)?;
            default_schemas_cleanup_policy(&name, &mut new.clone())?;
            cluster.propose_single(Command::AlterConfigs(vec![alteration.clone()])).await
        };
        alter.await.map_err(|error| format!("its settings cannot follow the source's: {}", error.message))
    }
}
