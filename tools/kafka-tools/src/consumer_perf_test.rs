//! `kafka-consumer-perf-test`: measures consumer throughput.

use std::time::{Duration, Instant};

use client::{Consumer, GroupConfig, GroupConsumer, StartOffset};
use record_io::consume::leave;
use toolkit::admin::topics;
use toolkit::clock::now_ms;
use toolkit::error::{Failure, Outcome};
use toolkit::properties::Properties;
use toolkit::terminal_output::print_text;
use toolkit::topic_pattern::TopicPattern;

use super::BOOTSTRAP_SERVER;
use super::connect_with;
use super::console_consumer::group_protocol;
use super::date_format::DateFormat;
use super::flags::{Flag, ParsedArgs, java_only, switch, value};

pub(crate) const FLAGS: &[Flag] = &[
    BOOTSTRAP_SERVER,
    value("topic", "name", "Topic to consume from"),
    value("include", "regex", "Regular expression of the topics to consume from"),
    value("num-records", "n", "Number of records to consume").with_aliases(&["messages"]),
    value("group", "name", "Consumer group to join (default: no group)"),
    switch("from-latest", "Start from the latest offset"),
    value("timeout", "ms", "Exit if no record arrives within this time (default: 10000)"),
    switch("hide-header", "Do not print the header line"),
    value("command-property", "key=value", "Consumer property; can be repeated"),
    value("command-config", "file", "Consumer properties file").with_aliases(&["consumer.config"]),
    value("date-format", "pattern", "Date format for timestamps (default: yyyy-MM-dd HH:mm:ss:SSS)"),
    switch("show-detailed-stats", "Print statistics at each reporting interval instead of a final summary"),
    value("reporting-interval", "ms", "With --show-detailed-stats, the reporting interval (default: 5000)"),
    switch("print-metrics", "Not supported: these metrics exist only in the Java client"),
    java_only("fetch-size"),
    java_only("socket-buffer-size"),
];

const DEFAULT_TIMEOUT_MS: u64 = 10_000;
const DEFAULT_INTERVAL: Duration = Duration::from_secs(5);
const DETAILED_HEADINGS: &str = "time, threadId, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, \
                                 rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec\n";
const HEADINGS: &str = "start.time, end.time, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, \
                        rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec\n";

/// Returns the number of records to consume.
pub(super) fn record_count(parsed: &ParsedArgs) -> Result<u64, Failure> {
    let usage_error = || {
        let text = "Exactly one of the following arguments is required: [messages], [num-records]";
        Failure::Usage(text.into())
    };
    // `--messages` is an alias of `--num-records` here, so giving both yields two values. Reject that, as Kafka's tool
    // does.
    if parsed.values("num-records").nth(1).is_some() {
        return Err(usage_error());
    }
    parsed.number("num-records")?.ok_or_else(usage_error)
}

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    if parsed.has("print-metrics") {
        let text = "--print-metrics is not supported: these metrics exist only in the Java client; use the broker's \
             /metrics instead";
        return Err(Failure::Input(text.into()));
    }
    let format = DateFormat::new(parsed.value("date-format")?.unwrap_or("yyyy-MM-dd HH:mm:ss:SSS"))?;
    let interval = parsed.number("reporting-interval")?.map_or(DEFAULT_INTERVAL, Duration::from_millis);
    if interval.is_zero() {
        return Err(Failure::Usage("Reporting interval must be greater than 0.".into()));
    }
    let detailed_stats = parsed.has("show-detailed-stats").then_some((&format, interval));
    if parsed.has("topic") == parsed.has("include") {
        return Err(Failure::Usage("Exactly one of the following arguments is required: [topic], [include]".into()));
    }
    let mut settings = Properties::load_unresolved_client(parsed.value("command-config")?)?
        .with_settings(parsed.values("command-property"))?
        .resolve()?;
    let count = record_count(parsed)?;
    let record_timeout = Duration::from_millis(parsed.number("timeout")?.unwrap_or(DEFAULT_TIMEOUT_MS));
    let protocol = group_protocol(settings.take("group.protocol").as_deref())?;
    let cluster = connect_with(parsed.required("bootstrap-server")?, &mut settings).await?;
    settings.warn_unused("kafka-consumer-perf-test");
    let names: Vec<String> = match parsed.value("include")? {
        None => parsed.values("topic").map(str::to_owned).collect(),
        Some(text) => {
            let pattern = TopicPattern::new(text)?;
            let all = topics::list(&cluster).await?.into_iter().map(|topic| topic.name);
            all.filter(|name| pattern.matches(name)).collect()
        }
    };
    if !parsed.has("hide-header") {
        print_text(if detailed_stats.is_some() { DETAILED_HEADINGS } else { HEADINGS })?;
    }
    let start = if parsed.has("from-latest") { StartOffset::Latest } else { StartOffset::Earliest };
    let measured = match parsed.value("group")? {
        Some(group) => {
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            let config = GroupConfig { start, protocol, ..GroupConfig::new(group, &names) };
            let mut source = Source::Group(Box::new(GroupConsumer::new(&cluster, config)));
            let measured = measure(&mut source, count, record_timeout, detailed_stats).await?;
            if let Source::Group(consumer) = source {
                leave(*consumer).await?;
            }
            measured
        }
        None => {
            let mut partitions = Vec::new();
            for name in &names {
                partitions.extend(topics::partitions(&cluster, name).await?);
            }
            let mut consumer = Consumer::new(&cluster);
            consumer.assign(&partitions, start).await?;
            measure(&mut Source::Standalone(Box::new(consumer)), count, record_timeout, detailed_stats).await?
        }
    };
    if measured.records < count {
        print_text(&format!(
            "WARNING: Exiting before consuming the expected number of records: timeout ({} ms) exceeded. You can use \
             the --timeout option to increase the timeout.\n",
            record_timeout.as_millis()
        ))?;
    }
    match detailed_stats {
        Some(_) => Ok(()),
        None => print_text(&measured.line(&format)),
    }
}

enum Source {
    Standalone(Box<Consumer>),
    Group(Box<GroupConsumer>),
}

/// The totals of a run.
struct Measurement {
    start_ms: i64,
    end_ms: i64,
    /// The time until a group consumer's first record; zero without a group.
    join_time: Duration,
    elapsed: Duration,
    bytes: u64,
    records: u64,
}

async fn measure(
    source: &mut Source,
    count: u64,
    record_timeout: Duration,
    detailed_stats: DetailedStats<'_>,
) -> Result<Measurement, Failure> {
    let (started, start_ms) = (Instant::now(), now_ms());
    let (mut bytes, mut records, mut first_record_at, mut last_record_at) = (0, 0, None, started);
    let mut last_report = LastReport { at: started, bytes: 0, records: 0 };
    while records < count {
        let record = match source {
            Source::Standalone(consumer) => consumer.next(record_timeout).await?,
            Source::Group(consumer) => consumer.next(record_timeout).await?,
        };
        let Some(record) = record else { break };
        last_record_at = Instant::now();
        let join_time = match source {
            Source::Group(_) if first_record_at.is_none() => last_record_at - started,
            _ => Duration::ZERO,
        };
        first_record_at.get_or_insert(last_record_at);
        records += 1;
        bytes += [&record.key, &record.value].into_iter().flatten().map(|part| part.len() as u64).sum::<u64>();
        if let Some((format, interval)) = detailed_stats
            && last_record_at - last_report.at >= interval
        {
            let line = last_report.line(bytes, records, last_record_at - last_report.at, join_time);
            print_text(&format!("{}, 0, {line}\n", format.format(now_ms())))?;
            last_report = LastReport { at: last_record_at, bytes, records };
        }
    }
    let elapsed = last_record_at - started;
    let join_time = match source {
        Source::Standalone(_) => Duration::ZERO,
        Source::Group(_) => first_record_at.map_or(elapsed, |first_record_at| first_record_at - started),
    };
    Ok(Measurement { start_ms, end_ms: start_ms + elapsed.as_millis() as i64, join_time, elapsed, bytes, records })
}

/// The date format and reporting interval for `--show-detailed-stats`.
type DetailedStats<'a> = Option<(&'a DateFormat, Duration)>;

/// The totals at the time of the last report.
struct LastReport {
    at: Instant,
    bytes: u64,
    records: u64,
}

impl LastReport {
    /// Formats the statistics of an interval of length `elapsed`, of which `join_time` passed before the first record.
    fn line(&self, bytes: u64, records: u64, elapsed: Duration, join_time: Duration) -> String {
        let megabytes = bytes as f64 / f64::from(1 << 20);
        let new_megabytes = (bytes - self.bytes) as f64 / f64::from(1 << 20);
        let new_records = (records - self.records) as f64;
        let fetch_time = elapsed.saturating_sub(join_time);
        let [seconds, fetch_seconds] = [elapsed, fetch_time].map(|time| time.as_secs_f64().max(0.001));
        format!(
            "{megabytes:.4}, {:.4}, {records}, {:.4}, {}, {}, {:.4}, {:.4}",
            new_megabytes / seconds,
            new_records / seconds,
            join_time.as_millis(),
            fetch_time.as_millis(),
            new_megabytes / fetch_seconds,
            new_records / fetch_seconds
        )
    }
}

impl Measurement {
    fn line(&self, format: &DateFormat) -> String {
        let megabytes = self.bytes as f64 / f64::from(1 << 20);
        let seconds = self.elapsed.as_secs_f64().max(0.001);
        let fetch_time = self.elapsed.saturating_sub(self.join_time);
        let fetch_seconds = fetch_time.as_secs_f64().max(0.001);
        let records = self.records as f64;
        format!(
            "{}, {}, {megabytes:.4}, {:.4}, {}, {:.4}, {}, {}, {:.4}, {:.4}\n",
            format.format(self.start_ms),
            format.format(self.end_ms),
            megabytes / seconds,
            self.records,
            records / seconds,
            self.join_time.as_millis(),
            fetch_time.as_millis(),
            megabytes / fetch_seconds,
            records / fetch_seconds
        )
    }
}
