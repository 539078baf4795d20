//! `ottla backup now` and `restore-topic`. The cluster does the work, so it continues if the command is interrupted.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use archive::{PointKey, Suspect, damage_report, format_time};
use clap::Args;
use client::health::backup_summary::{INCOMPLETE_POINT, PARTIAL_POINT, UNCHECKED_TIERED_STORAGE};
use client::{
    ClientError, Cluster, Connection, Retries, StartOffset, Target, TopicMetadata, TopicPartition, list_offsets,
};
use protocol::ErrorCode;
use protocol::messages::backup::{BackupProblem, BackupRequest, BackupResponse};
use tokio::time::sleep;
use toolkit::CLIENT_ID;
use toolkit::admin::configs::topic_overrides;
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::{OutputArgs, print_result};

use super::progress::Progress;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const HOLD_KEY: &str = "ottla.retention.hold.until";

#[derive(Debug, Args)]
pub(crate) struct NowArgs {
    /// Upload all logs again, and accept that earlier restore points are lost; of tiered topics, only what the bucket lacks
    #[arg(long)]
    full: bool,
    #[command(flatten)]
    wait: WaitArgs,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreTopicArgs {
    /// The topic's name in the backup
    topic: String,
    /// The name of the restored topic [default: the original name, which must be unused]
    #[arg(long = "as", value_name = "NAME")]
    new_name: Option<String>,
    /// Use the newest restore point that has the topic and is not after this time, such as 2026-03-01T14:30:00Z
    #[arg(long, value_name = "TIME", default_value = "latest", value_parser = archive::parse_time)]
    at: i64,
    /// The generation to restore from [default: the cluster's, and those that it was restored from]
    #[arg(long, value_name = "NAME")]
    generation: Option<String>,
    #[command(flatten)]
    wait: WaitArgs,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, Args)]
struct WaitArgs {
    /// Stop waiting after this many milliseconds of failures or without progress
    #[arg(long, value_name = "MS", default_value_t = 60_000)]
    stall_timeout_ms: u64,
}

/// Describes the backup. Returns `None` for Apache Kafka and for earlier releases, which would close the connection.
pub(crate) async fn status(connection: &Connection) -> Result<Option<BackupResponse>, ClientError> {
    // The release that added the request also added this version.
    const METADATA_VERSION: i16 = 3;
    match toolkit::admin::max_metadata_version(connection).await? >= Some(METADATA_VERSION) {
        true => send(connection, &BackupRequest::default()).await.map(Some),
        false => Ok(None),
    }
}

pub(super) async fn enabled_status(cluster: &Cluster) -> Result<BackupResponse, Failure> {
    let status = status(&*cluster.any().await?).await?.filter(|status| !status.bucket.is_empty());
    let message = "the cluster has no backup\n  set ottla.bucket to an unused prefix on all nodes";
    status.ok_or_else(|| Failure::Input(message.to_owned()))
}

async fn send(connection: &Connection, request: &BackupRequest) -> Result<BackupResponse, ClientError> {
    // The previous release closes the connection on version 1.
    let mut response = connection.send_version(request, i16::from(!request.damaged_point.is_empty())).await?;
    ClientError::check("the backup", response.error_code, response.error_message.take())?;
    Ok(response)
}

/// Has the cluster that writes `point` confirm its damage, mark it, and upload the records again. Says whether it did.
pub(super) async fn report_damage(target: &Target, point: &PointKey, suspects: &[Suspect]) {
    let report = async {
        let cluster = target.connect(CLIENT_ID).await?;
        enabled_status(&cluster).await?;
        Ok::<_, Failure>(send(&*cluster.any().await?, &damage_report(point, suspects)).await?)
    };
    match report.await {
        Ok(_) => eprintln!("the cluster has audited the backup, and uploads again what its replicas have"),
        Err(failure) => eprintln!("no cluster has been told of the damage: {failure}"),
    }
}

pub(super) async fn now(cluster: &Cluster, args: &NowArgs) -> Outcome {
    let mut before = enabled_status(cluster).await?;
    if args.full {
        before = send(&*cluster.any().await?, &BackupRequest { is_full: true, ..Default::default() }).await?;
    }
    let wait = Wait {
        request: BackupRequest { point_after_ms: before.now_ms, ..Default::default() },
        progress: Progress::new("uploaded"),
        bytes: &|status| status.uploaded_bytes - before.uploaded_bytes,
        is_blocking: |problem| problem.blocks_restore_points,
        // The point before may be from a time when the clock was ahead.
        is_done: &|status| {
            status.point_started_ms > before.now_ms && status.point_started_ms != before.point_started_ms
        },
    };
    let after = wait.run(cluster, &args.wait).await?;
    // That answer may have collected the problems just before the point was completed.
    let problems = enabled_status(cluster).await?.problems;
    // A failover, or the next point, may have ended this problem since.
    let partial = after.problems.iter().filter(|problem| problem.summary == PARTIAL_POINT);
    let is_lacking = |problem: &&BackupProblem| match problem.summary.as_str() {
        INCOMPLETE_POINT | PARTIAL_POINT => true,
        UNCHECKED_TIERED_STORAGE => args.full,
        _ => false,
    };
    // The cause comes before its effect, whose remedy is this command.
    let lacking = problems.iter().chain(partial).filter(is_lacking);
    if let Some(BackupProblem { summary, detail, .. }) = lacking.min_by_key(|it| it.summary != UNCHECKED_TIERED_STORAGE)
    {
        return Err(Failure::Input(format!("{summary}\n  {detail}")));
    }
    eprintln!("created a restore point in generation {}", after.generation);
    let time = format_time(after.point_completed_ms);
    print_result(
        args.output,
        &serde_json::json!({ "time": time, "generation": after.generation }),
        &format!("{time}\n"),
    )
}

pub(super) async fn restore_topic(cluster: &Cluster, args: &RestoreTopicArgs) -> Outcome {
    if args.topic.is_empty() {
        return Err(Failure::Input("the topic's name is empty".to_owned()));
    }
    let (before, name) = (enabled_status(cluster).await?, args.new_name.as_ref().unwrap_or(&args.topic));
    let request = BackupRequest {
        restore_topic: args.topic.clone(),
        restore_as: name.clone(),
        restore_time_ms: args.at,
        restore_generation: args.generation.clone().unwrap_or_default(),
        ..Default::default()
    };
    let started = send(&*cluster.any().await?, &request).await.map_err(|error| match error.code() {
        // The broker's message has the remedy, and the usual one for these codes does not apply.
        Some(ErrorCode::TOPIC_ALREADY_EXISTS | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {
            Failure::Input(error.to_string())
        }
        _ => error.into(),
    })?;
    eprintln!("restoring topic {} as of {}", args.topic, format_time(started.restored_point_ms));
    let mut retries = Retries::default();
    let created = loop {
        match cluster.topic(name).await {
            Ok(topic) => break topic,
            Err(error) => retries.after(error).await?,
        }
    };
    let wait = Wait {
        request: BackupRequest::default(),
        progress: Progress::new("downloaded"),
        bytes: &|status| status.downloaded_bytes - before.downloaded_bytes,
        is_blocking: |problem| problem.blocks_restores,
        is_done: &|status| !status.restoring_topics.contains(name),
    };
    wait.run(cluster, &args.wait).await?;
    check_not_cancelled(cluster, &created, started.restored_point_ms).await?;
    eprintln!("restored topic {name}");
    // This fails without DescribeConfigs on the topic. The broker logs the hold too.
    let overrides = topic_overrides(cluster, name).await.unwrap_or_default();
    let is_future = |time: &&String| archive::parse_time(time).is_ok_and(|time_ms| time_ms > before.now_ms);
    if let Some(until) = overrides.get(HOLD_KEY).and_then(Option::as_ref).filter(is_future) {
        eprintln!(
            "it has records that are past their retention, or soon will be; {HOLD_KEY} keeps them until {until}\n  to keep \
             them longer, run `ottla config set --topic {name} retention.ms=-1`"
        );
    }
    print_result(args.output, &serde_json::json!({ "name": name, "time": format_time(started.restored_point_ms) }), "")
}

/// A restore also ends if the topic is deleted, or an unclean election chooses a replica that a reassignment has added.
async fn check_not_cancelled(cluster: &Cluster, created: &TopicMetadata, point_ms: i64) -> Outcome {
    let current = cluster.topic(&created.name).await?;
    let cancelled = |reason: String| {
        let remedy = format!("repeat the command with another name in --as, and --at {}", format_time(point_ms));
        Err(Failure::Input(format!("{reason} during the restore\n  {remedy}")))
    };
    if current.id != created.id {
        return cancelled(format!("topic {} was deleted and created again", created.name));
    }
    let pairs = created.partitions.iter().zip(&current.partitions);
    let moved = pairs.filter(|(before, after)| after.leader.is_some_and(|leader| !before.replicas.contains(&leader)));
    let moved: Vec<_> = moved.map(|(before, _)| TopicPartition::new(Arc::clone(&created.name), before.index)).collect();
    match list_offsets(cluster, &moved, StartOffset::Latest).await?.into_iter().find(|(_, end)| *end == 0) {
        Some((partition, _)) => {
            cancelled(format!("{partition} is empty, and may have lost its records when it was moved"))
        }
        None => Ok(()),
    }
}

struct Wait<'a> {
    request: BackupRequest,
    progress: Progress,
    bytes: &'a dyn Fn(&BackupResponse) -> i64,
    is_blocking: fn(&BackupProblem) -> bool,
    is_done: &'a dyn Fn(&BackupResponse) -> bool,
}

impl Wait<'_> {
    /// Polls through broker restarts, and prints each problem once.
    async fn run(mut self, cluster: &Cluster, args: &WaitArgs) -> Result<BackupResponse, Failure> {
        let (timeout, mut healthy_at, mut printed) =
            (Duration::from_millis(args.stall_timeout_ms), Instant::now(), BTreeSet::new());
        while healthy_at.elapsed().max(self.progress.stalled_for()) <= timeout {
            match async { send(&*cluster.any().await?, &self.request).await }.await {
                Ok(status) if (self.is_done)(&status) => return Ok(status),
                Ok(status) => {
                    self.progress.update(u64::try_from((self.bytes)(&status)).unwrap_or(0));
                    if !status.problems.iter().any(self.is_blocking) {
                        healthy_at = Instant::now();
                    }
                    for BackupProblem { broker_id, summary, detail, .. } in status.problems {
                        if printed.insert((broker_id, summary.clone())) {
                            eprintln!("broker {broker_id}: {summary}: {detail}");
                        }
                    }
                }
                Err(error) if error.is_retriable() => {}
                Err(error) => return Err(error.into()),
            }
            sleep(POLL_INTERVAL).await;
        }
        let waited_ms = args.stall_timeout_ms;
        Err(Failure::Input(format!(
            "no progress for {waited_ms} ms\n  the cluster keeps trying; run `ottla doctor` to see why"
        )))
    }
}
