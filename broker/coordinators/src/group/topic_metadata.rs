//! External inputs of the coordinator: topic metadata and regular expression matching.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use protocol::Uuid;

use state::cluster::Image;

/// A predicate for whether the requester is authorized to see a topic.
pub type TopicVisibility = Arc<dyn Fn(&str) -> bool + Send + Sync>;

/// A snapshot of the cluster's topics as seen by a requester. Two values are equal if they share the same metadata
/// image.
#[derive(Clone, Default)]
pub struct Topics {
    image: Arc<Image>,
    /// `None` means that all topics are visible.
    visibility: Option<TopicVisibility>,
}

impl Topics {
    /// Creates a view of all topics in the metadata image.
    pub fn new(image: Arc<Image>) -> Topics {
        Topics { image, visibility: None }
    }

    /// Restricts regular expression subscriptions to the topics that `visibility` allows.
    #[must_use]
    pub fn with_visibility(self, visibility: TopicVisibility) -> Topics {
        Topics { visibility: Some(visibility), ..self }
    }

    /// Returns a copy without the requester's visibility filter, suitable for storing.
    pub(crate) fn without_visibility(&self) -> Topics {
        Topics::new(Arc::clone(&self.image))
    }

    /// Whether this is another snapshot than `other`, and not an older one.
    pub(crate) fn is_newer_than(&self, other: &Topics) -> bool {
        self != other && self.image.applied_index() >= other.image.applied_index()
    }

    /// Returns a topic's ID and partition count.
    pub(crate) fn get(&self, name: &str) -> Option<(Uuid, usize)> {
        self.image.topic(name).map(|topic| (topic.id, topic.partitions.len()))
    }

    /// A hash (FNV-1a) of the IDs and partition counts of the named topics, which changes when they must be reassigned.
    pub(crate) fn hash(&self, names: &BTreeSet<&String>) -> i64 {
        let mut hash = 0xcbf2_9ce4_8422_2325_u64;
        let mut has_topics = false;
        for (name, (id, partitions)) in names.iter().filter_map(|name| Some((name, self.get(name)?))) {
            has_topics = true;
            for byte in name.bytes().chain(id.0).chain((partitions as u64).to_be_bytes()) {
                hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
            }
        }
        // As in Kafka, the hash is 0 if none of the subscribed topics exists.
        if has_topics { hash.cast_signed() } else { 0 }
    }

    /// The name of a topic.
    pub(crate) fn topic_name(&self, id: Uuid) -> Option<&str> {
        self.image.topic_by_id(id).map(|topic| &*topic.name)
    }

    /// Returns the visible topic names that match, sorted.
    pub(crate) fn matching(&self, matches: impl Fn(&str) -> bool) -> Vec<String> {
        let is_visible = |name: &str| self.visibility.as_ref().is_none_or(|visibility| visibility(name));
        let names = self.image.topics().map(|topic| &*topic.name);
        names.filter(|name| matches(name) && is_visible(name)).map(str::to_owned).collect()
    }
}

impl PartialEq for Topics {
    fn eq(&self, other: &Topics) -> bool {
        Arc::ptr_eq(&self.image, &other.image)
    }
}

impl Eq for Topics {}

impl fmt::Debug for Topics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} topics", self.image.topic_count())
    }
}

/// A predicate for whether a whole topic name matches a pattern.
pub type TopicMatcher = Box<dyn Fn(&str) -> bool>;

/// Compiles a regular expression in RE2 syntax into a matcher. Must be a pure function.
///
/// # Errors
/// A description of the syntax error.
pub type PatternCompiler = fn(&str) -> Result<TopicMatcher, String>;
