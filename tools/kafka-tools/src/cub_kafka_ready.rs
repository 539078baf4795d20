//! `cub kafka-ready`: waits until a cluster has enough brokers.

use std::time::Duration;

use client::Target;
use tokio::time::{Instant, sleep};
use toolkit::admin::nodes;
use toolkit::error::{Failure, Outcome};
use toolkit::properties::Properties;

use super::flags::{Flag, ParsedArgs, value};
use super::security_settings;

/// The polling interval.
const INTERVAL: Duration = Duration::from_millis(200);

pub(crate) const FLAGS: &[Flag] = &[
    value("bootstrap-server", "host:port", "Brokers to connect to").with_aliases(&["b"]),
    value("config", "file", "Client properties file").with_aliases(&["c"]),
    value("zookeeper_connect", "host:port", "Not supported: use -b").with_aliases(&["z"]),
    value("security-protocol", "name", "PLAINTEXT").with_aliases(&["s"]),
];

pub(crate) async fn run(parsed: &ParsedArgs) -> Outcome {
    let (count, seconds) = match &parsed.positional[..] {
        [command, count, seconds] if command == "kafka-ready" => (count, seconds),
        _ => return Err(Failure::Usage("cub kafka-ready -b HOST:PORT BROKERS TIMEOUT_SECONDS".into())),
    };
    let number = |text: &String| text.parse::<u32>().map_err(|_| Failure::Usage(format!("{text} is not a number")));
    let (count, seconds) = (number(count)? as usize, number(seconds)?);
    let mut properties = Properties::load_client(parsed.value("config")?)?;
    if let Some(protocol) = parsed.value("security-protocol")? {
        properties = properties.with_settings(std::iter::once(format!("security.protocol={protocol}").as_str()))?;
    }
    let security = security_settings(&mut properties)?;
    let target = Target { bootstrap: parsed.required("bootstrap-server")?.into(), security };
    let deadline = Instant::now() + Duration::from_secs(seconds.into());
    loop {
        let found = match target.connect(toolkit::CLIENT_ID).await {
            Ok(cluster) => nodes::describe(&cluster).await.map(|cluster| cluster.brokers.len()),
            Err(error) => Err(error),
        };
        let text = match found {
            Ok(found) if found >= count => return Ok(()),
            Ok(found) => format!("Expected {count} brokers but found only {found}."),
            Err(error) => error.to_string(),
        };
        if Instant::now() >= deadline {
            return Err(Failure::Input(text));
        }
        sleep(INTERVAL).await;
    }
}
