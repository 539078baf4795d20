//! The text that `ottla mirror` prints.

use client::health::duration;
use client::mirror::{MirrorStatus, PartitionStatus, TopicStatus};
use security::escape;
use toolkit::table::Table;
use toolkit::terminal_output::or_empty;

pub(super) fn describe(mirrors: &[MirrorStatus]) -> String {
    match mirrors {
        [] => "no mirrors\n".to_owned(),
        mirrors => mirrors.iter().map(describe_one).collect::<Vec<_>>().join("\n"),
    }
}

fn describe_one(mirror: &MirrorStatus) -> String {
    let MirrorStatus { name, source, source_cluster_id, .. } = mirror;
    let heading =
        format!("mirror {name}: {}; its source is {source}, cluster {source_cluster_id}", mirror.state.name());
    let mut table = Table::new(&["TOPIC", "STATE", "PARTITIONS", "STOPPED", "LAG", "LAG-SECONDS"]);
    let mut notes: Vec<_> = mirror.problems.iter().map(ToString::to_string).collect();
    for topic in &mirror.topics {
        let stopped = topic.partitions.iter().filter(|partition| partition.is_stopped).count();
        let lag_ms =
            topic.partitions.iter().map(|partition| partition.lag_ms).try_fold(0, |max, ms| Some(ms?.max(max)));
        // A source that is not being read may have grown since it was last seen.
        let bound = if topic.partitions.iter().all(|partition| partition.is_copying) { "" } else { ">=" };
        table.row([
            topic.name.clone(),
            topic.state.name().to_owned(),
            topic.partitions.len().to_string(),
            stopped.to_string(),
            or_empty(topic.lag().map(|lag| format!("{bound}{lag}"))),
            or_empty(lag_ms.map(|ms| ms / 1000)),
        ]);
        notes.extend(if topic.state.has_ended() { losses(topic) } else { problems(topic) });
    }
    if mirror.topics.is_empty() && mirror.problems.is_empty() && !mirror.state.has_ended() {
        notes.push(format!("no topic that is visible at the source matches {}", mirror.topic_pattern));
    }
    notes.extend(groups(mirror));
    format!("{}{table}{}", lines(&[heading]), lines(&notes))
}

/// One line for each problem that adjacent partitions share.
fn problems(topic: &TopicStatus) -> Vec<String> {
    let describe = |same: &[PartitionStatus]| {
        let (first, last) = (&same[0], same[same.len() - 1].partition);
        let others = if last > first.partition { format!(" to {last}") } else { String::new() };
        Some(format!("{}-{}{others}: {}", topic.name, first.partition, first.problem.as_ref()?))
    };
    topic.partitions.chunk_by(|one, next| one.problem == next.problem).filter_map(describe).collect()
}

/// What a promoted topic is known to lack.
fn losses(topic: &TopicStatus) -> Vec<String> {
    let mut losses = problems(topic);
    for partition in &topic.partitions {
        let name = format!("{}-{}", topic.name, partition.partition);
        match (partition.end_offset, partition.source_end_offset) {
            (Some(end), Some(source_end)) if end < source_end => {
                losses.push(format!("{name}: offsets {end} to {} of the source were not copied", source_end - 1));
            }
            (Some(end), None) => losses.push(format!("{name}: it is unknown what the source has from offset {end} on")),
            _ => {}
        }
        for (producer_id, offset) in &partition.open_transactions {
            losses.push(format!(
                "{name}: the transaction of producer {producer_id} from offset {offset} on was aborted; the source, or another \
                 partition, may have it committed"
            ));
        }
    }
    losses
}

fn groups(mirror: &MirrorStatus) -> Vec<String> {
    let mut notes = Vec::new();
    if !mirror.groups.is_empty() {
        let age = mirror.offsets_age_ms.map(|ms| format!(", {} ago", duration(ms))).unwrap_or_default();
        notes.push(format!("groups whose offsets were copied{age}: {}", mirror.groups.join(", ")));
    }
    if !mirror.local_groups.is_empty() {
        notes.push(format!("groups that keep their local offsets: {}", mirror.local_groups.join(", ")));
    }
    notes
}

/// The result of a promotion or a failover.
pub(super) fn promoted(mirror: &MirrorStatus, is_planned: bool) -> String {
    let mut table = Table::new(&["TOPIC", "STATE", "PARTITION", "END-OFFSET", "SOURCE-END-OFFSET"]);
    for topic in &mirror.topics {
        for one in &topic.partitions {
            let (name, state) = (topic.name.clone(), topic.state.name().to_owned());
            table.row([
                name,
                state,
                one.partition.to_string(),
                or_empty(one.end_offset),
                or_empty(one.source_end_offset),
            ]);
        }
    }
    let mut notes: Vec<_> = mirror.topics.iter().flat_map(losses).chain(groups(mirror)).collect();
    notes.extend(mirror.problems.iter().map(ToString::to_string));
    if !is_planned {
        notes.push(
            "whatever the source accepted after it was last seen is missing too, and groups may read records again"
                .to_owned(),
        );
    }
    notes.push(
        "restart the clients with this cluster's address; what they still write to the source is not copied".to_owned(),
    );
    format!("{table}{}", lines(&notes))
}

/// The source chooses some of this text.
fn lines(notes: &[String]) -> String {
    notes.iter().map(|note| escape::line(note) + "\n").collect()
}
