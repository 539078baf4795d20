//! Which cluster a tool talks to, and how it is let in: from the command line, the environment, or a file of properties as
//! Kafka's clients have them.

use client::Target;

use crate::arguments::Tool;
use crate::faces::Properties;
use crate::failure::Failure;

/// Where the tools look for a broker when they are not told.
pub(crate) const DEFAULT_BOOTSTRAP: &str = "127.0.0.1:9092";

/// What our own verbs were told: the cluster, and all properties, which may say where else to go.
///
/// # Errors
/// When the file cannot be read, or does not say how to connect.
pub(crate) fn of_tool(tool: &Tool) -> Result<(Target, Properties), Failure> {
    let path = tool.config.as_ref().map(|path| path.to_string_lossy());
    let mut properties = Properties::of_client(path.as_deref())?;
    let all = properties.clone();
    let security = properties.take_security()?;
    // As Java has it, and as librdkafka.
    let of_file = properties.take("bootstrap.servers").or_else(|| properties.take("metadata.broker.list"));
    let bootstrap = tool.bootstrap.clone().or(of_file).unwrap_or_else(|| DEFAULT_BOOTSTRAP.into());
    Ok((Target { bootstrap, security }, all))
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;
    use crate::arguments::{Format, OutputArgs, Verb};

    #[test]
    fn a_file_says_where_unless_somebody_else_does() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        writeln!(file, "bootstrap.servers = k:1").unwrap();
        let target = |bootstrap: Option<&str>, config: bool| {
            let verb = Verb::Cluster(OutputArgs { output: Format::Table });
            let config = config.then(|| file.path().to_owned());
            of_tool(&Tool { bootstrap: bootstrap.map(str::to_owned), config, verb }).unwrap().0.bootstrap
        };
        assert_eq!(target(None, false), DEFAULT_BOOTSTRAP);
        assert_eq!(target(None, true), "k:1");
        assert_eq!(target(Some("k:2"), true), "k:2");
    }
}
