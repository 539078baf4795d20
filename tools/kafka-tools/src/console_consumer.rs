//! `kafka-console-consumer` and its schema-aware variants from Confluent.

use std::collections::BTreeSet;
use std::io::Write;
use std::time::Duration;

use client::{FetchedRecord, GroupProtocol, Isolation};
use ordered::CollectOrdered;
use record_io::consume::{self, ReadArgs, ReadSettings};
use toolkit::error::{Failure, Outcome};
use toolkit::properties::Properties;
use toolkit::terminal_output::print_text;
use toolkit::topic_pattern::TopicPattern;

use super::flags::{Flag, ParsedArgs, switch, value};
use super::formatter::Formatter;
use super::{BOOTSTRAP_SERVER, connect_with, iso8601};

pub(crate) const FLAGS: &[Flag] = &[
    BOOTSTRAP_SERVER,
    value("topic", "name", "Topic to consume from"),
    value("include", "regex", "Regular expression of the topics to consume from, including topics created later")
        .with_aliases(&["whitelist"]),
    value("partition", "n", "Partition to consume from"),
    value("offset", "n", "With --partition, the starting offset: a number, earliest or latest"),
    switch("from-beginning", "Start from the earliest offset if the group has no committed offset"),
    value("group", "name", "Consumer group to join and commit offsets for"),
    value("max-messages", "n", "Exit after this number of records"),
    value("timeout-ms", "ms", "Exit if no record arrives within this time"),
    value("command-property", "key=value", "Consumer property; can be repeated").with_aliases(&["consumer-property"]),
    value("command-config", "file", "Consumer properties file").with_aliases(&["consumer.config"]),
    value(
        "formatter",
        "class",
        "Built-in formatter: Default-, Logging-, NoOp-, Offsets-, GroupMetadata-, ShareGroupState- or \
         TransactionLogMessageFormatter",
    ),
    value(
        "formatter-property",
        "key=value",
        "Formatter property, such as print.key, print.timestamp or key.separator; can be repeated",
    )
    .with_aliases(&["property"]),
    value("formatter-config", "file", "Formatter properties file"),
    value("key-deserializer", "class", "Deserializer for keys"),
    value("value-deserializer", "class", "Deserializer for values"),
    value("isolation-level", "level", "Isolation level: read_uncommitted (default) or read_committed"),
    switch("skip-message-on-error", "Skip records that cannot be formatted instead of exiting"),
    switch("enable-systest-events", "Print shutdown_complete on exit"),
];

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    consume_and_print(parsed, "DefaultMessageFormatter").await
}

/// Runs Confluent's Avro, JSON Schema and Protobuf consumers. One formatter serves all three, because each schema
/// declares its own type.
pub(crate) async fn run_with_schemas(parsed: &ParsedArgs) -> Outcome {
    consume_and_print(parsed, "AvroMessageFormatter").await
}

async fn consume_and_print(parsed: &ParsedArgs, formatter: &str) -> Outcome {
    let mut settings = client_properties(parsed)?;
    let mut args = read_args(parsed, &mut settings)?;
    *args.settings = read_settings(parsed, &mut settings)?;
    let formatter = Formatter::new(parsed, formatter)?;
    let cluster = connect_with(parsed.required("bootstrap-server")?, &mut settings).await?;
    settings.warn_unused("kafka-console-consumer");
    let skip_on_error = parsed.has("skip-message-on-error");
    let mut write = |out: &mut dyn Write, record: &FetchedRecord| match formatter.write(out, record) {
        Err(error) if skip_on_error && error.kind() == std::io::ErrorKind::InvalidData => {
            eprintln!("Error processing message, skipping this message: {error}");
            Ok(true)
        }
        written => written.map(|()| true),
    };
    let (count, outcome) = consume::read(&cluster, &args, &mut write).await;
    eprintln!("Processed a total of {count} messages");
    if parsed.has("enable-systest-events") {
        print_text("shutdown_complete\n")?;
    }
    outcome
}

/// Loads the client properties from the config file and the command line.
pub(super) fn client_properties(parsed: &ParsedArgs) -> Result<Properties, Failure> {
    let file = Properties::load_unresolved_client(parsed.value("command-config")?)?;
    let raw_group_id = file.get("group.id").map(|id| id.trim().to_owned());
    let settings = file.with_settings(parsed.values("command-property"))?.resolve()?;
    // If the file's `group.id` is a config provider reference (`${...}`), compare its resolved value with `--group`.
    let from_file = raw_group_id
        .and_then(|id| if id.contains("${") { settings.get("group.id").map(str::to_owned) } else { Some(id) });
    check_single_group([from_file.as_deref(), settings.get("group.id"), parsed.value("group")?])?;
    Ok(settings)
}

/// Fails if the config file, the command-line properties and `--group` specify different group IDs.
fn check_single_group(group_ids: [Option<&str>; 3]) -> Outcome {
    let groups: BTreeSet<&str> = group_ids.into_iter().flatten().collect_set();
    if groups.len() < 2 {
        return Ok(());
    }
    let groups: Vec<String> = groups.into_iter().map(|group| format!("'{group}'")).collect();
    Err(Failure::Usage(format!(
        "The group ids provided in different places (directly using '--group', via '--consumer-property', or via \
         '--consumer.config') do not match. Detected group ids: {}",
        groups.join(", ")
    )))
}

fn read_settings(parsed: &ParsedArgs, settings: &mut Properties) -> Result<ReadSettings, Failure> {
    let from_settings = settings.take("isolation.level");
    let isolation = match parsed.value("isolation-level")?.or(from_settings.as_deref()) {
        None | Some("read_uncommitted") => Isolation::ReadUncommitted,
        Some("read_committed") => Isolation::ReadCommitted,
        Some(other) => {
            return Err(Failure::Input(format!(
                "Invalid value {other} for configuration isolation.level: String must be one of: read_committed, \
                 read_uncommitted"
            )));
        }
    };
    let refresh_interval = settings.take("metadata.max.age.ms").map(|age| {
        let invalid =
            |_| Failure::Input(format!("invalid metadata.max.age.ms={age}: expected a number of milliseconds"));
        age.parse().map(Duration::from_millis).map_err(invalid)
    });
    Ok(ReadSettings {
        include: parsed.value("include")?.map(TopicPattern::new).transpose()?,
        include_internal: settings.take_flag("exclude.internal.topics") == Some(false),
        refresh_interval: refresh_interval.transpose()?,
        isolation,
        protocol: group_protocol(settings.take("group.protocol").as_deref())?,
    })
}

/// Parses `group.protocol`. An invalid value fails with Kafka's error message.
pub(super) fn group_protocol(name: Option<&str>) -> Result<GroupProtocol, Failure> {
    match name.map(str::to_ascii_lowercase).as_deref() {
        None | Some("classic") => Ok(GroupProtocol::Classic),
        Some("consumer") => Ok(GroupProtocol::Consumer),
        Some(_) => Err(Failure::Input(format!(
            "Invalid value {} for configuration group.protocol: String must be one of (case insensitive): CONSUMER, CLASSIC",
            name.unwrap_or_default()
        ))),
    }
}

fn read_args(parsed: &ParsedArgs, settings: &mut Properties) -> Result<ReadArgs, Failure> {
    let usage = |text: &str| Failure::Usage(text.into());
    if parsed.has("topic") == parsed.has("include") {
        return Err(usage("Exactly one of the following arguments is required: [topic], [include]"));
    }
    let partition = parsed.number::<i32>("partition")?;
    if partition.is_some() && !parsed.has("topic") {
        return Err(usage("The topic is required when partition is specified."));
    }
    if parsed.has("offset") && parsed.has("from-beginning") {
        return Err(usage("Options from-beginning and offset cannot be specified together."));
    }
    if parsed.has("offset") && partition.is_none() {
        return Err(usage("The partition is required when offset is specified."));
    }
    let from_settings = settings.take("group.id");
    let group = parsed.value("group")?.map(str::to_owned).or(from_settings);
    if group.is_some() && partition.is_some() {
        return Err(usage("Options group and partition cannot be specified together."));
    }
    let mut args = ReadArgs {
        topics: parsed.value("topic")?.map(str::to_owned).into_iter().collect(),
        partition: partition.into_iter().collect(),
        from_beginning: parsed.has("from-beginning"),
        // A negative value means no limit.
        max_messages: parsed.number::<i64>("max-messages")?.and_then(|count| u64::try_from(count).ok()),
        timeout_ms: parsed.number::<i64>("timeout-ms")?.and_then(|timeout_ms| u64::try_from(timeout_ms).ok()),
        group,
        create: true,
        waits_for_cluster: true,
        ..ReadArgs::default()
    };
    match settings.take("auto.offset.reset").as_deref() {
        Some(other) if other != "earliest" && parsed.has("from-beginning") => {
            return Err(Failure::Input(format!(
                "Can't simultaneously specify --from-beginning and 'auto.offset.reset={other}', please remove one option"
            )));
        }
        None | Some("latest") => {}
        Some("earliest") => args.from_beginning = true,
        Some(other) => match other.strip_prefix("by_duration:") {
            Some(duration) => args.since_ms = Some(iso8601::ago_ms(duration)?),
            None => {
                return Err(Failure::Input(format!(
                    "unsupported auto.offset.reset={other}: use earliest, latest or a duration such as \
                     by_duration:PT1H"
                )));
            }
        },
    }
    match parsed.value("offset")? {
        None => {}
        Some(text) if text.eq_ignore_ascii_case("earliest") => args.from_beginning = true,
        Some(text) if text.eq_ignore_ascii_case("latest") => args.from_beginning = false,
        Some(text) => {
            let invalid = || {
                Failure::Usage(format!(
                    "The provided offset value '{text}' is incorrect. Valid values are 'earliest', 'latest', or a \
                     non-negative long."
                ))
            };
            args.offset = Some(text.parse().ok().filter(|offset| *offset >= 0).ok_or_else(invalid)?);
        }
    }
    Ok(args)
}
