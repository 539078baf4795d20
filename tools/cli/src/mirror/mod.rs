//! `ottla mirror`. The brokers do all the work, so a command can be interrupted and repeated.

mod report;

use std::time::Duration;

use clap::{Args, Subcommand};
use client::mirror::{Action, METADATA_VERSION, MirrorStatus, State, TopicStatus, Verb};
use client::{ClientError, Cluster, Connection};
use protocol::ErrorCode;
use re2::Pattern;
use serde_json::json;
use tokio::time::{Instant, sleep};
use toolkit::admin::max_metadata_version;
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::{OutputArgs, print_as, print_result};
use toolkit::value_parsers::duration_ms;

const RETRY_BACKOFF: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long an action is retried while a broker fails over.
const FAILOVER_TIME: Duration = Duration::from_secs(30);

#[derive(Debug, Subcommand)]
pub(crate) enum MirrorCommand {
    /// Start copying a cluster; its topics are read-only here until they are promoted
    ///
    /// For TLS or SASL, each broker needs the client properties file NAME.properties in its ottla.mirror.config.dir.
    Create(CreateArgs),
    /// Show the lag of each topic, and what is stuck and why
    #[command(visible_alias = "list")]
    Describe {
        /// The mirror [default: all]
        name: Option<String>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Stop copying for now
    Pause(NameArgs),
    /// Continue copying
    Resume(NameArgs),
    /// Make the topics writable, once they have everything that the source has; otherwise change nothing
    ///
    /// Stop the source's producers and consumers first: this command cannot.
    Promote {
        #[command(flatten)]
        args: PromoteArgs,
        /// How long the source must not change
        #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = duration_ms)]
        idle_time: u64,
    },
    /// Make the topics writable at once, without the source, and list what may be lost
    Failover(PromoteArgs),
    /// Delete a mirror that has no read-only topics left; its promoted topics stay
    Delete(NameArgs),
}

#[derive(Debug, Args)]
pub(crate) struct NameArgs {
    /// The mirror
    name: String,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct CreateArgs {
    #[command(flatten)]
    mirror: NameArgs,
    /// The source's bootstrap servers, as the brokers reach them
    #[arg(long, value_name = "HOST:PORT,…")]
    from: String,
    /// Copy the topics whose whole name matches, also those created later, and _schemas
    ///
    /// Names that start with __ match only if the pattern contains __.
    #[arg(long, value_name = "REGEX", default_value = ".*")]
    topics: String,
    /// Leave out the topics whose whole name matches
    #[arg(long, value_name = "REGEX")]
    exclude: Option<String>,
    /// Copy the offsets of the groups whose whole name matches
    #[arg(long, value_name = "REGEX", default_value = ".*")]
    groups: String,
    /// Change the address and the patterns if the mirror exists; the topics that it has are still copied
    #[arg(long)]
    update: bool,
}

#[derive(Debug, Args)]
pub(crate) struct PromoteArgs {
    #[command(flatten)]
    mirror: NameArgs,
    /// Only the topics whose whole name matches
    #[arg(long, value_name = "REGEX")]
    topics: Option<String>,
    /// How long to keep trying
    #[arg(long, value_name = "DURATION", default_value = "1m", value_parser = duration_ms)]
    timeout: u64,
}

/// Describes all mirrors. Returns none for Apache Kafka and for earlier releases.
pub(crate) async fn all(connection: &Connection) -> Result<Vec<MirrorStatus>, ClientError> {
    match max_metadata_version(connection).await? >= Some(METADATA_VERSION) {
        true => Action { name: String::new(), verb: Verb::Describe }.send(connection).await,
        false => Ok(Vec::new()),
    }
}

pub(crate) async fn run(cluster: &Cluster, command: &MirrorCommand) -> Outcome {
    if max_metadata_version(&*cluster.any().await?).await? < Some(METADATA_VERSION) {
        let remedy = "connect to the destination with -b, and upgrade it if it is an earlier release of Ottla";
        return Err(Failure::Input(format!("this cluster does not support mirrors\n  {remedy}")));
    }
    let (NameArgs { name, output }, verb, outcome) = match command {
        MirrorCommand::Describe { name, output } => {
            let mirrors = act(cluster, name.as_deref().unwrap_or_default(), Verb::Describe, Duration::ZERO).await?;
            return print_as(*output, &mirrors, |mirrors| report::describe(mirrors));
        }
        MirrorCommand::Promote { args, idle_time } => {
            return promote(cluster, args, Verb::Promote { topics: args.topics.clone(), idle_ms: *idle_time }).await;
        }
        MirrorCommand::Failover(args) => {
            return promote(cluster, args, Verb::Failover { topics: args.topics.clone() }).await;
        }
        MirrorCommand::Create(CreateArgs { mirror, from, topics, exclude, groups, update }) => {
            let (source, topics, groups) = (from.clone(), topics.clone(), groups.clone());
            let excluded_topics = exclude.clone().unwrap_or_default();
            let verb = Verb::Create { source, topics, excluded_topics, groups, may_update: *update };
            act(cluster, &mirror.name, verb, FAILOVER_TIME).await?;
            let created = act(cluster, &mirror.name, Verb::Describe, FAILOVER_TIME).await?;
            return print_as(mirror.output, &created, |created| report::describe(created));
        }
        MirrorCommand::Pause(args) => (args, Verb::Pause, "paused"),
        MirrorCommand::Resume(args) => (args, Verb::Resume, "resumed"),
        MirrorCommand::Delete(args) => (args, Verb::Delete, "deleted"),
    };
    act(cluster, name, verb, FAILOVER_TIME).await?;
    print_result(*output, &json!({ "name": name }), &format!("{outcome} mirror {name}\n"))
}

/// Sends an action, and repeats it for `patience` while it may still succeed.
async fn act(cluster: &Cluster, name: &str, verb: Verb, patience: Duration) -> Result<Vec<MirrorStatus>, Failure> {
    let (action, started, mut shown) = (Action { name: name.to_owned(), verb }, Instant::now(), String::new());
    loop {
        let error = match async { action.send(&*cluster.any().await?).await }.await {
            Ok(mirrors) => return Ok(mirrors),
            Err(error) => error,
        };
        let is_not_ready = error.code() == Some(ErrorCode::OFFSET_NOT_AVAILABLE);
        let reasons = error.kafka_message().replace('\n', "\n  ");
        let may_pass = error.is_retriable() || error.code() == Some(ErrorCode::INVALID_UPDATE_VERSION);
        if !may_pass || started.elapsed() >= patience {
            return Err(match error.code() {
                _ if is_not_ready => Failure::Input(format!(
                    "mirror {name} was not promoted, because records or offsets could be lost\n  {reasons}\n  if the source is \
                     gone for good, run `ottla mirror failover {name}`"
                )),
                Some(ErrorCode::POLICY_VIOLATION | ErrorCode::RESOURCE_NOT_FOUND | ErrorCode::INVALID_REQUEST) => {
                    Failure::Input(reasons)
                }
                _ => error.into(),
            });
        }
        if is_not_ready && shown != reasons {
            eprintln!("waiting:\n  {reasons}");
            shown = reasons;
        }
        sleep(RETRY_BACKOFF).await;
    }
}

async fn promote(cluster: &Cluster, args: &PromoteArgs, verb: Verb) -> Outcome {
    let (NameArgs { name, output }, patience) = (&args.mirror, Duration::from_millis(args.timeout));
    let pattern = args.topics.as_deref().map(Pattern::new).transpose();
    let pattern = pattern.map_err(|error| Failure::Input(format!("--topics is invalid: {error}")))?;
    let is_planned = matches!(verb, Verb::Promote { .. });
    act(cluster, name, verb, patience).await?;
    let started = Instant::now();
    let mirror = loop {
        let mirror = act(cluster, name, Verb::Describe, FAILOVER_TIME).await?.pop();
        let mut mirror = mirror.ok_or_else(|| Failure::Input(format!("mirror {name} has been deleted")))?;
        mirror.topics.retain(|topic| pattern.as_ref().is_none_or(|pattern| pattern.matches(&topic.name)));
        if mirror.topics.iter().all(|topic| topic.state == State::Promoted)
            || started.elapsed() > patience.max(FAILOVER_TIME)
        {
            break mirror;
        }
        sleep(POLL_INTERVAL).await;
    };
    // Another command may have failed over before or while this one waited.
    let is_failed_over = mirror.topics.iter().any(|topic| topic.is_failed_over);
    print_as(*output, &mirror, |mirror| report::promoted(mirror, is_planned && !is_failed_over))?;
    if mirror.topics.iter().any(|topic| topic.state != State::Promoted) {
        return Err(Failure::Input(
            "some partitions are not writable yet\n  the cluster finishes once their replicas are online; run `ottla doctor`".to_owned()
        ));
    }
    // A repeated command also gets here once a producer that was not stopped has written again.
    let is_lossy = |topic: &TopicStatus| {
        topic.lag() > Some(0) || topic.partitions.iter().any(|partition| !partition.open_transactions.is_empty())
    };
    let lacks_topics = args.topics.is_none() && mirror.problems.iter().any(|problem| problem.topic.is_some());
    match is_planned && (lacks_topics || mirror.topics.iter().any(is_lossy)) {
        true => Err(Failure::Input("the topics are writable, but the source has records that they lack".to_owned())),
        false if is_planned && is_failed_over => Err(Failure::Input(
            "the topics are writable, but a failover has ended their copying\n  compare their end offsets with the source's".to_owned(),
        )),
        false => Ok(()),
    }
}
