//! Decides which objects a fault may remove from the bucket, without destroying the last copy of a tiered record.

use std::fs;
use std::ops::Range;
use std::path::Path;

use protocol::records::batches;

use super::node::Node;
use super::plan::TIERED;
use super::world::World;

/// The key of a slice, or of a manifest, whose offsets are empty.
struct SliceKey<'key> {
    /// Ends with the topic ID and the partition index.
    partition: &'key str,
    revision: i64,
    offsets: Range<i64>,
}

impl SliceKey<'_> {
    fn parse(key: &str) -> Option<SliceKey<'_>> {
        let (partition, name) = key.rsplit_once('/')?;
        let mut numbers = name.split('-').map(|number| number.parse::<i64>().ok());
        Some(SliceKey { partition, revision: numbers.next()??, offsets: numbers.next()??..numbers.next()?? })
    }
}

pub(super) fn losable(world: &World, mut keys: Vec<String>) -> Vec<String> {
    if !world.plan.topics.contains(&TIERED) {
        return keys;
    }
    // A replica that starts at the end of tiered storage has given up its earlier records, as after an eviction.
    let mut holders = world.nodes();
    holders.retain(|node| !world.has_replicas() || node.id != world.victim.get());
    let intact_count = holders.len();
    holders.retain(|node| !node.has_printed("replica starts at the end of tiered storage"));
    if world.has_replicas() && holders.is_empty() {
        world.irreplaceable_objects.replace(keys.clone());
    } else if world.has_replicas() && holders.len() < intact_count {
        keys.retain(|key| {
            SliceKey::parse(key).is_none_or(|slice| holders.iter().any(|node| reaches(world, node, &slice)))
        });
    }
    let irreplaceable = world.irreplaceable_objects.borrow();
    keys.retain(|key| !irreplaceable.iter().any(|old| old == key || is_uploaded_again(old, key)));
    keys
}

/// Whether the slice `new` starts before `old` ends. The replica that uploaded it may have been the last to have the records.
fn is_uploaded_again(old: &str, new: &str) -> bool {
    SliceKey::parse(old).zip(SliceKey::parse(new)).is_some_and(|(old, new)| {
        (old.partition, old.revision) == (new.partition, new.revision) && new.offsets.start < old.offsets.end
    })
}

/// Whether the node has a replica that goes beyond the slice. One that lags may never have had its records.
fn reaches(world: &World, node: &Node, slice: &SliceKey<'_>) -> bool {
    let mut names = slice.partition.rsplit('/');
    let (suffix, topic_id) = (format!("-{}", names.next().unwrap_or_default()), names.next().unwrap_or_default());
    let is_replica = |dir: &Path| {
        dir.to_string_lossy().ends_with(&suffix)
            && fs::read_to_string(dir.join("partition.metadata")).is_ok_and(|text| text.contains(topic_id))
    };
    let paths = node.paths(&world.plan);
    node.machine.tamper(|| {
        let segments = paths.iter().filter(|path| path.extension().is_some_and(|extension| extension == "log"));
        segments.filter(|path| path.parent().is_some_and(is_replica)).any(|path| {
            let bytes = fs::read(path).unwrap_or_default();
            batches(&bytes).map_while(Result::ok).any(|batch| batch.base_offset() >= slice.offsets.end)
        })
    })
}
