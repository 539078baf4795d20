//! Resolves members' subscriptions, including regular expressions, and computes the target assignment from them.

use ordered::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use protocol::{ErrorCode, Uuid};

use super::state::{ConsumerGroup, Member};
use crate::group::assignor::{Assignor, GroupSpec, MemberSpec};
use crate::group::record::{Assignment, ConsumerMemberMetadata, ResolvedPattern};
use crate::group::topic_metadata::{PatternCompiler, Topics};
use state::cluster::ApiError;

/// A view of the group's members as they will be once the current request's records are applied.
pub(super) struct MembershipView<'a> {
    pub(super) group: &'a ConsumerGroup,
    /// The requesting member.
    pub(super) member_id: &'a str,
    pub(super) metadata: &'a ConsumerMemberMetadata,
    /// The requesting member's previous target assignment.
    pub(super) target: &'a Assignment,
    /// The static member that the requesting member replaces.
    pub(super) replaced: Option<&'a str>,
}

impl<'a> MembershipView<'a> {
    /// Iterates over each member's ID, metadata and previous target, in member ID order.
    fn iter(&self) -> impl Iterator<Item = (&'a str, &'a ConsumerMemberMetadata, &'a Assignment)> {
        let replaced = self.replaced;
        let is_retained = move |(id, _): &(&Arc<str>, &Member)| Some(&***id) != replaced;
        let member = |(id, member): (&'a Arc<str>, &'a Member)| (&**id, &member.metadata, &member.target);
        let before =
            self.group.members.range::<str, _>((Unbounded, Excluded(self.member_id))).filter(is_retained).map(member);
        let after =
            self.group.members.range::<str, _>((Excluded(self.member_id), Unbounded)).filter(is_retained).map(member);
        before.chain(std::iter::once((self.member_id, self.metadata, self.target))).chain(after)
    }

    /// Resolves every subscribed regular expression to the topics that it matches.
    ///
    /// # Errors
    /// `INVALID_REGULAR_EXPRESSION` if the requesting member's expression is invalid. An invalid expression of another
    /// member, which a different release may have accepted, is not an error and matches nothing.
    pub(super) fn resolve_patterns(
        &self,
        topics: &Topics,
        compile: PatternCompiler,
        timestamp_ms: i64,
    ) -> Result<BTreeMap<String, ResolvedPattern>, ApiError> {
        let mut resolved = BTreeMap::new();
        for (member_id, metadata, _) in self.iter() {
            let Some(pattern) = &metadata.subscribed_topic_regex else { continue };
            if resolved.contains_key(pattern) {
                continue;
            }
            let topics = match compile(pattern) {
                Ok(matches) => topics.matching(matches),
                Err(reason) if member_id == self.member_id => {
                    let message =
                        format!("SubscribedTopicRegex `{pattern}` is not a valid regular expression: {reason}.");
                    return Err(ApiError::new(ErrorCode::INVALID_REGULAR_EXPRESSION, message));
                }
                Err(_) => Vec::new(),
            };
            resolved.insert(pattern.clone(), ResolvedPattern { topics, timestamp_ms });
        }
        Ok(resolved)
    }

    /// An FNV-1a hash that changes when a subscribed topic is created, deleted or given more partitions.
    pub(super) fn metadata_hash(&self, topics: &Topics, patterns: &BTreeMap<String, ResolvedPattern>) -> i64 {
        let by_name = self.iter().flat_map(|(_, metadata, _)| &metadata.subscribed_topic_names);
        let by_pattern = patterns.values().flat_map(|pattern| &pattern.topics);
        topics.hash(&by_name.chain(by_pattern).collect_set())
    }

    /// Whether the request makes the group use another assignor.
    pub(super) fn changes_assignor(&self, default: Assignor) -> bool {
        let preferred = most_preferred_assignor(self.iter().map(|(_, metadata, _)| metadata));
        preferred.unwrap_or(default) != self.group.preferred_assignor().unwrap_or(default)
    }

    /// Computes every member's target assignment, in member ID order.
    pub(super) fn assign(
        &self,
        topics: &Topics,
        patterns: &BTreeMap<String, ResolvedPattern>,
        default: Assignor,
    ) -> Vec<(&'a str, Assignment)> {
        let members: Vec<_> = self.iter().collect();
        let subscribed = self.subscribed_topics(&members, topics, patterns);
        let all_topics: BTreeSet<(Uuid, usize)> =
            subscribed.iter().flat_map(|topics| topics.iter().copied()).collect_set();
        let all_topics: Vec<(Uuid, usize)> = all_topics.into_iter().collect();
        let mut member_specs: Vec<MemberSpec<'_>> = Vec::with_capacity(members.len());
        for (index, (member_id, metadata, previous)) in members.iter().enumerate() {
            let topics = match member_specs.last() {
                Some(last) if Arc::ptr_eq(&subscribed[index], &subscribed[index - 1]) => Arc::clone(&last.topics),
                _ => subscribed[index].iter().filter_map(|topic| all_topics.binary_search(topic).ok()).collect(),
            };
            let instance_id = metadata.instance_id.as_deref();
            member_specs.push(MemberSpec { member_id, instance_id, topics, previous });
        }
        let assignor = most_preferred_assignor(members.iter().map(|(_, metadata, _)| *metadata)).unwrap_or(default);
        let assignments = assignor.assign(&GroupSpec { members: member_specs, topics: all_topics });
        members.into_iter().map(|(member_id, _, _)| member_id).zip(assignments).collect()
    }

    /// Returns each member's topics, sorted by ID. Consecutive members with the same subscription share one list.
    fn subscribed_topics(
        &self,
        members: &[(&str, &ConsumerMemberMetadata, &Assignment)],
        topics: &Topics,
        patterns: &BTreeMap<String, ResolvedPattern>,
    ) -> Vec<Arc<[(Uuid, usize)]>> {
        let mut subscribed: Vec<Arc<[(Uuid, usize)]>> = Vec::with_capacity(members.len());
        for (index, (_, metadata, _)) in members.iter().enumerate() {
            let has_same_subscription = |before: &ConsumerMemberMetadata| {
                before.subscribed_topic_names == metadata.subscribed_topic_names
                    && before.subscribed_topic_regex == metadata.subscribed_topic_regex
            };
            let topics = match subscribed.last() {
                Some(last) if has_same_subscription(members[index - 1].1) => Arc::clone(last),
                _ => {
                    let matched = metadata.subscribed_topic_regex.as_ref().and_then(|pattern| patterns.get(pattern));
                    let matched = matched.iter().flat_map(|pattern| &pattern.topics);
                    let names = metadata.subscribed_topic_names.iter().chain(matched);
                    let ids: BTreeSet<(Uuid, usize)> = names.filter_map(|name| topics.get(name)).collect_set();
                    ids.into_iter().collect()
                }
            };
            subscribed.push(topics);
        }
        subscribed
    }
}

impl ConsumerGroup {
    /// The assignor that most members prefer, or `None` if no member has a preference.
    pub(crate) fn preferred_assignor(&self) -> Option<Assignor> {
        most_preferred_assignor(self.members.values().map(|member| &member.metadata))
    }
}

/// The assignor that the largest number of `members` request.
fn most_preferred_assignor<'a>(members: impl Iterator<Item = &'a ConsumerMemberMetadata>) -> Option<Assignor> {
    let mut votes = BTreeMap::<Assignor, usize>::new();
    for assignor in members.filter_map(|metadata| Assignor::from_name(metadata.server_assignor.as_deref()?)) {
        *votes.entry(assignor).or_default() += 1;
    }
    votes
        .into_iter()
        .max_by_key(|(assignor, votes)| (*votes, std::cmp::Reverse(*assignor)))
        .map(|(assignor, _)| assignor)
}

/// Whether a member subscribes to the topic, by name or by regular expression.
pub(super) fn is_subscribed(
    metadata: &ConsumerMemberMetadata,
    patterns: &BTreeMap<String, ResolvedPattern>,
    name: &str,
) -> bool {
    let contains = |names: &[String]| names.binary_search_by(|known| known.as_str().cmp(name)).is_ok();
    let matched = metadata.subscribed_topic_regex.as_ref().and_then(|pattern| patterns.get(pattern));
    contains(&metadata.subscribed_topic_names) || matched.is_some_and(|pattern| contains(&pattern.topics))
}
