//! Maps the tasks of a streams group (KIP-1071) to the partitions that they read.

use ordered::CollectOrdered;
use std::collections::BTreeMap;

use protocol::messages::streams_group_describe::{Assignment, DescribedGroup, Subtopology};

/// The input topics of a described streams group.
pub struct StreamsInputs(BTreeMap<String, Vec<String>>);

impl StreamsInputs {
    /// Collects the source and repartition topics of each subtopology.
    pub fn of(group: &DescribedGroup) -> StreamsInputs {
        let inputs = |subtopology: &Subtopology| {
            let repartitioned = subtopology.repartition_source_topics.iter().map(|topic| &topic.name);
            (
                subtopology.subtopology_id.clone(),
                subtopology.source_topics.iter().chain(repartitioned).cloned().collect(),
            )
        };
        StreamsInputs(
            group
                .topology
                .iter()
                .flat_map(|topology| topology.subtopologies.iter().flatten())
                .map(inputs)
                .collect_map(),
        )
    }

    /// The names of all input topics.
    pub fn topics(&self) -> impl Iterator<Item = &String> {
        self.0.values().flatten()
    }

    /// Returns the partitions that the active tasks of `assignment` read, by topic. `partition_count` is needed because an
    /// input topic may have fewer partitions than its subtopology has tasks.
    pub fn partitions(
        &self,
        assignment: &Assignment,
        partition_count: impl Fn(&str) -> i32,
    ) -> BTreeMap<String, Vec<i32>> {
        let mut topics = BTreeMap::new();
        for tasks in &assignment.active_tasks {
            for name in self.0.get(&tasks.subtopology_id).into_iter().flatten() {
                let count = partition_count(name);
                let partitions: Vec<i32> = tasks.partitions.iter().copied().filter(|index| *index < count).collect();
                topics.extend((!partitions.is_empty()).then(|| (name.clone(), partitions)));
            }
        }
        topics
    }
}
