//! `kafka-console-share-consumer`.

use std::io::{ErrorKind, Write};

use client::{AcknowledgeType, AcquiredRecord};
use record_io::consume::{ReadArgs, share};
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::print_text;

use super::console_consumer::client_properties;
use super::flags::{Flag, ParsedArgs, switch, value};
use super::formatter::Formatter;
use super::{BOOTSTRAP_SERVER, connect_with};

/// The default group ID and client ID.
const DEFAULT_ID: &str = "console-share-consumer";

pub(crate) const FLAGS: &[Flag] = &[
    BOOTSTRAP_SERVER,
    value("topic", "name", "Topic to consume from"),
    value("group", "name", "Share group to join (default: console-share-consumer)"),
    value("max-messages", "n", "Exit after this number of records"),
    value("timeout-ms", "ms", "Exit if no record arrives within this time"),
    switch("reject", "Reject the records instead of accepting them"),
    switch("release", "Release the records for another delivery instead of accepting them"),
    switch("reject-message-on-error", "Reject records that cannot be formatted instead of exiting"),
    value("command-property", "key=value", "Consumer property; can be repeated").with_aliases(&["consumer-property"]),
    value("command-config", "file", "Consumer properties file").with_aliases(&["consumer-config"]),
    value("formatter", "class", "Built-in formatter: Default-, Logging- or NoOpMessageFormatter"),
    value(
        "formatter-property",
        "key=value",
        "Formatter property, such as print.key or print.delivery; can be repeated",
    )
    .with_aliases(&["property"]),
    value("formatter-config", "file", "Formatter properties file"),
    value("key-deserializer", "class", "Deserializer for keys"),
    value("value-deserializer", "class", "Deserializer for values"),
    switch("enable-systest-events", "Print shutdown_complete on exit"),
];

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    let topic = parsed.value("topic")?.ok_or_else(|| Failure::Usage("--topic is a required argument".into()))?;
    parsed.ensure_present("bootstrap-server")?;
    let verdict = match (parsed.has("reject"), parsed.has("release")) {
        (true, true) => return Err(Failure::Usage("At most one of --reject and --release may be specified.".into())),
        (true, false) => AcknowledgeType::Reject,
        (false, true) => AcknowledgeType::Release,
        (false, false) => AcknowledgeType::Accept,
    };
    let mut settings = client_properties(parsed)?;
    let configured_group = settings.take("group.id");
    let group_id = parsed.value("group")?.or(configured_group.as_deref()).unwrap_or(DEFAULT_ID);
    if settings.get("client.id").is_none() {
        settings.set("client.id", DEFAULT_ID);
    }
    // A negative value means no limit.
    let limit = |flag| Ok::<_, Failure>(parsed.number::<i64>(flag)?.and_then(|number| u64::try_from(number).ok()));
    let args = ReadArgs {
        topics: vec![topic.to_owned()],
        max_messages: limit("max-messages")?,
        timeout_ms: limit("timeout-ms")?,
        create: true,
        waits_for_cluster: true,
        ..ReadArgs::default()
    };
    let formatter = Formatter::new(parsed, "DefaultMessageFormatter")?;
    let cluster = connect_with(parsed.required("bootstrap-server")?, &mut settings).await?;
    settings.warn_unused("kafka-console-share-consumer");
    let mut write = |out: &mut dyn Write, acquired: &AcquiredRecord| match formatter.write_acquired(out, acquired) {
        Err(error) if parsed.has("reject-message-on-error") && error.kind() == ErrorKind::InvalidData => {
            eprintln!("Error processing message, rejecting this message: {error}");
            Ok(AcknowledgeType::Reject)
        }
        written => written.map(|()| verdict),
    };
    let (count, outcome) = share::read(&cluster, group_id, &args, &mut write).await;
    eprintln!("Processed a total of {count} messages");
    if parsed.has("enable-systest-events") {
        print_text("shutdown_complete\n")?;
    }
    outcome
}
