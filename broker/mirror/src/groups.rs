//! Reads the offsets of the source's groups, and hands them to their coordinators here.

use std::collections::HashMap;
use std::time::Duration;

use client::mirror::Problem;
use client::{ClientError, Connection, fetch_committed_from};
use futures_util::future::join_all;
use ordered::OrderBy;
use partition::PartitionKey;
use protocol::messages::ListGroupsRequest;
use protocol::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
};
use protocol::messages::list_groups::ListedGroup;
use protocol::{ErrorCode, Uuid};
use state::cluster::{Image, PartitionId};

use super::Mirrors;
use super::group_commits::{GroupOffsets, GroupOutcome, MirroredOffset};
use super::source::{Source, SourceView, describe_code, within_timeout};
use super::status::LeaderStatuses;
use super::steps::Step;
use super::topics::compile;

/// How many groups are read and committed at a time.
const CHUNK_SIZE: usize = 32;
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// The groups that have offsets for mirrored topics.
#[derive(Clone, Default)]
pub(super) struct GroupReport {
    /// Sorted.
    pub(super) copied: Vec<String>,
    /// Of each group's offsets at the source, for each topic.
    pub(super) checksums: HashMap<(String, Uuid), u32>,
    /// Those in which local consumers have taken over.
    pub(super) local: Vec<String>,
    /// For each partition with an offset, the end to which that was lowered, or `None` if it was left out.
    pub(super) limits: HashMap<PartitionKey, Option<i64>>,
}

/// A topic, a partition, an offset and its metadata.
type SourceOffset = (String, i32, i64, String);

/// One pass over the groups.
struct Pass<'a> {
    mirrors: &'a Mirrors,
    name: &'a str,
    image: &'a Image,
    view: &'a SourceView,
    leaders: LeaderStatuses,
    report: GroupReport,
    problems: Vec<Problem>,
}

impl Mirrors {
    pub(super) async fn copy_groups(
        &self,
        name: &str,
        source: &Source,
        view: &SourceView,
        require_stable: bool,
    ) -> (GroupReport, Vec<Problem>) {
        let (image, report) = (self.cluster.image(), GroupReport::default());
        let pattern = image.mirror(name).ok().map(|mirror| &mirror.spec.groups).filter(|pattern| !pattern.is_empty());
        let Some(Ok(pattern)) = pattern.map(|pattern| compile(pattern)) else { return (report, Vec::new()) };
        let leaders = self.gather_statuses(&image, name).await;
        let mut pass = Pass { mirrors: self, name, image: &image, view, leaders, report, problems: Vec::new() };
        for (_, address) in &view.brokers {
            let copy_all = async {
                let mut listed = source.ask(address, &ListGroupsRequest::default()).await?;
                if listed.error_code.is_error() {
                    return Err(describe_code(listed.error_code));
                }
                listed.groups.retain(|group| pattern.matches(&group.group_id));
                for chunk in listed.groups.chunks(CHUNK_SIZE) {
                    let connection = source.shared(address).await?;
                    let read_all = join_all(chunk.iter().map(|group| read(&connection, group, require_stable)));
                    pass.commit(chunk, within_timeout(address, async { Ok(read_all.await) }).await?).await;
                }
                Ok(())
            };
            if let Err(problem) = Box::pin(copy_all).await {
                pass.problems.push(Problem {
                    message: format!("group offsets are not copied: {problem}"),
                    ..Problem::default()
                });
            }
        }
        pass.report.copied.order();
        pass.report.local.order();
        (pass.report, pass.problems)
    }
}

fn is_share_group(group: &ListedGroup) -> bool {
    group.protocol_type == "share"
}

async fn read(
    connection: &Connection,
    group: &ListedGroup,
    require_stable: bool,
) -> Result<Vec<SourceOffset>, ClientError> {
    if !is_share_group(group) {
        let committed = fetch_committed_from(connection, &group.group_id, require_stable).await?.into_iter();
        return Ok(committed
            .map(|(key, one)| (key.topic.to_string(), key.partition, one.offset, one.metadata))
            .collect());
    }
    let groups = vec![DescribeShareGroupOffsetsRequestGroup { group_id: group.group_id.clone(), topics: None }];
    let mut offsets = Vec::new();
    for described in connection.send(&DescribeShareGroupOffsetsRequest { groups }).await?.groups {
        ClientError::check("its offsets", described.error_code, None)?;
        for topic in &described.topics {
            for partition in &topic.partitions {
                ClientError::check("its offsets", partition.error_code, None)?;
                offsets.push((
                    topic.topic_name.clone(),
                    partition.partition_index,
                    partition.start_offset,
                    String::new(),
                ));
            }
        }
    }
    offsets.retain(|(_, _, offset, _)| *offset >= 0);
    offsets.order();
    Ok(offsets)
}

impl Pass<'_> {
    fn fail(&mut self, group: &str, message: String) {
        self.problems.push(Problem { topic: None, group: Some(group.to_owned()), message });
    }

    /// Keeps the offsets of the partitions that are being copied, each lowered to the copy's end: a consumer beyond that would
    /// reset its position.
    fn select(&mut self, group: &str, offsets: Vec<SourceOffset>) -> Vec<MirroredOffset> {
        let mut selected = Vec::new();
        for (name, partition, offset, metadata) in offsets {
            let Some(topic_id) = self.image.topic(&name).map(|topic| topic.id) else { continue };
            let mirrored =
                self.image.mirrored_topic(topic_id).filter(|one| one.mirror == self.name && !one.is_promoted);
            let Some(mirrored) = mirrored else { continue };
            // The offsets of a truncated or recreated topic refer to other records.
            let leader = self.leaders.get(&(topic_id, partition)).filter(|leader| leader.status.is_copying);
            let leader = leader.filter(|_| self.view.topic(&name, mirrored.source_id).is_ok());
            let end_offset = leader.and_then(|leader| leader.status.end_offset);
            self.report.limits.insert((topic_id, partition), end_offset);
            let checksum = self.report.checksums.entry((group.to_owned(), topic_id)).or_default();
            *checksum = crc32c::crc32c_append(*checksum, format!("{partition} {offset},").as_bytes());
            let partition = PartitionId { topic_id, partition };
            selected.extend(end_offset.map(|end| MirroredOffset { partition, offset: offset.min(end), metadata }));
        }
        selected
    }

    async fn commit(&mut self, groups: &[ListedGroup], offsets: Vec<Result<Vec<SourceOffset>, ClientError>>) {
        let mut by_broker: Vec<(i32, Vec<_>, Vec<_>)> = Vec::new();
        for (listed, offsets) in groups.iter().zip(offsets) {
            let group = &listed.group_id;
            let offsets = match offsets {
                Ok(offsets) => self.select(group, offsets),
                Err(error) if error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND) => continue,
                Err(error) => {
                    self.fail(group, error.code().map_or_else(|| error.to_string(), describe_code));
                    continue;
                }
            };
            if offsets.is_empty() {
                continue;
            }
            let Ok(broker_id) = self.mirrors.groups.coordinator_broker(group).await else {
                self.fail(group, "its coordinator here is unavailable".to_owned());
                continue;
            };
            let position = by_broker.iter().position(|(id, ..)| *id == broker_id).unwrap_or_else(|| {
                by_broker.push((broker_id, Vec::new(), Vec::new()));
                by_broker.len() - 1
            });
            by_broker[position].1.push(GroupOffsets {
                group: group.clone(),
                is_share_group: is_share_group(listed),
                offsets,
            });
            by_broker[position].2.push(group.clone());
        }
        for (broker_id, offsets, names) in by_broker {
            let result = self.mirrors.ask(broker_id, Step::Commit(offsets), COMMIT_TIMEOUT).await;
            for (index, group) in names.into_iter().enumerate() {
                match result.as_ref().map(|result| result.groups.get(index)) {
                    Ok(Some(GroupOutcome::Copied)) => self.report.copied.push(group),
                    Ok(Some(GroupOutcome::Local)) => self.report.local.push(group),
                    Ok(Some(GroupOutcome::Failed(reason))) => {
                        self.fail(&group, format!("its offsets cannot be committed here: {reason}"))
                    }
                    Ok(None) => self.fail(&group, "its coordinator here has not answered for it".to_owned()),
                    Err(error) => self.fail(&group, error.message.clone()),
                }
            }
        }
    }
}
