//! The options of `ottla consume`. The Kafka-compatible consumers fill in the same structures.

use std::time::Duration;

use clap::{Args, ValueEnum};
use client::{AcknowledgeType, GroupProtocol, Isolation};
use record_view::Filter;
use toolkit::topic_pattern::TopicPattern;
use toolkit::value_parsers::{duration_ms, timestamp_ms};

use crate::record_printer::PrintArgs;
use crate::schema::RegistryArgs;

#[derive(Debug, Args)]
pub struct ConsumeArgs {
    #[command(flatten)]
    pub read: ReadArgs,
    /// Print only the records that match an expression, such as '$.customer.id == 17 && key contains "eu"'
    #[arg(long, value_name = "EXPRESSION", value_parser = Filter::parse)]
    pub filter: Option<Filter>,
    /// With --group and --filter, also commit the records that do not match; the group then never reads them
    #[arg(long, requires_all = ["group", "filter"])]
    pub(super) commit_filtered: bool,
    /// Print the newest N matching records (at most 10000), newest first, and exit
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=10_000),
        conflicts_with_all = ["from_beginning", "group", "offset", "since_ms", "max_messages", "timeout_ms"])]
    pub newest: Option<u16>,
    /// Exit at the end of every partition instead of waiting for new records
    ///
    /// Starts at the earliest offset unless --offset, --since-ms or a group's committed offset applies. Exits with 1 if a
    /// partition is unavailable.
    #[arg(short, long)]
    pub(crate) exit_at_end: bool,
    /// Stop before this offset in each partition; implies --exit-at-end
    #[arg(long, value_name = "N", conflicts_with = "group", value_parser = clap::value_parser!(i64).range(0..))]
    pub(crate) until_offset: Option<i64>,
    /// Stop before the first record at or after this time, written as for --since-ms; implies --exit-at-end
    #[arg(long, visible_alias = "until", value_name = "TIME", conflicts_with = "group", value_parser = timestamp_ms)]
    pub(crate) until_ms: Option<i64>,
    /// Whether to hide aborted and open transactions [default: read_uncommitted; read_committed with --newest]
    #[arg(long, value_enum, value_name = "LEVEL")]
    isolation_level: Option<IsolationLevel>,
    /// Join --group as a share group, and accept each record once it is printed
    ///
    /// The members of a share group get different records, even from one partition. A new group starts at the latest
    /// offset; to start elsewhere, run `ottla group reset GROUP --share --topic TOPIC --to earliest` first.
    #[arg(long, requires = "group",
        conflicts_with_all = ["from_beginning", "since_ms", "filter", "exit_at_end", "isolation_level"])]
    pub(super) share: bool,
    /// With --share, release each record for another delivery instead of accepting it
    #[arg(long, requires = "share", conflicts_with = "reject")]
    release: bool,
    /// With --share, reject each record instead of accepting it
    #[arg(long, requires = "share")]
    reject: bool,
    #[command(flatten)]
    pub print: PrintArgs,
    #[command(flatten)]
    pub registry: RegistryArgs,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
#[value(rename_all = "snake_case")]
enum IsolationLevel {
    ReadUncommitted,
    ReadCommitted,
}

impl ConsumeArgs {
    pub fn isolation(&self) -> Isolation {
        match (self.isolation_level, self.newest) {
            (Some(IsolationLevel::ReadCommitted), _) | (None, Some(_)) => Isolation::ReadCommitted,
            _ => Isolation::ReadUncommitted,
        }
    }

    /// How a share consumer acknowledges the records that it has printed.
    pub(super) fn verdict(&self) -> AcknowledgeType {
        match self {
            ConsumeArgs { release: true, .. } => AcknowledgeType::Release,
            ConsumeArgs { reject: true, .. } => AcknowledgeType::Reject,
            _ => AcknowledgeType::Accept,
        }
    }

    pub(super) fn is_bounded(&self) -> bool {
        self.exit_at_end || self.newest.is_some() || self.until_offset.is_some() || self.until_ms.is_some()
    }
}

/// The options that select which records to read.
#[derive(Clone, Debug, Default, Args)]
pub struct ReadArgs {
    /// Topics to consume
    #[arg(required = true, value_name = "TOPIC")]
    pub topics: Vec<String>,
    /// Start at the earliest offset instead of the latest; a group's committed offsets take precedence
    #[arg(long, conflicts_with = "offset")]
    pub from_beginning: bool,
    /// Join this consumer group and commit offsets
    #[arg(short, long, value_name = "GROUP", conflicts_with_all = ["offset", "partition"])]
    pub group: Option<String>,
    /// Start at this offset in each partition; a negative value counts back from the end
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub offset: Option<i64>,
    /// Start at this time: epoch milliseconds, 2026-01-31T12:00Z, or a duration ago such as 2h; a group's committed
    /// offsets take precedence
    #[arg(long, visible_alias = "since", value_name = "TIME", value_parser = timestamp_ms,
        conflicts_with_all = ["offset", "from_beginning"])]
    pub since_ms: Option<i64>,
    /// Consume only this partition (repeatable)
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(i32).range(0..))]
    pub partition: Vec<i32>,
    /// Exit after printing N records
    #[arg(short = 'n', long, visible_alias = "num", value_name = "N")]
    pub max_messages: Option<u64>,
    /// Exit if no record arrives for this long, in milliseconds or with a unit such as 5s
    #[arg(long, visible_alias = "timeout", value_name = "DURATION", value_parser = duration_ms)]
    pub timeout_ms: Option<u64>,
    /// Whether a group member stops when it has caught up.
    #[arg(skip)]
    pub stops_at_end: bool,
    /// Whether to allow the broker to auto-create a missing topic.
    #[arg(skip)]
    pub create: bool,
    /// Whether to wait for unavailable brokers and topics, as Kafka's tool does.
    #[arg(skip)]
    pub waits_for_cluster: bool,
    #[arg(skip)]
    pub settings: Box<ReadSettings>,
}

/// Consumer settings that the Kafka-compatible tools need in addition to the options of `ottla consume`.
#[derive(Clone, Debug, Default)]
pub struct ReadSettings {
    /// Subscribes to all matching topics, including those created later.
    pub include: Option<TopicPattern>,
    /// Whether `include` also matches internal topics.
    pub include_internal: bool,
    /// The metadata refresh interval.
    pub refresh_interval: Option<Duration>,
    pub isolation: Isolation,
    /// The group protocol, if the consumer joins a group.
    pub protocol: GroupProtocol,
}
