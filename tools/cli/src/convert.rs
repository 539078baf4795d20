//! `ottla convert`: turns the configuration of another Kafka distribution into values for the Helm chart.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use config_files::strimzi::{self, SettingCheck};
use security::escape;
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::{OutputArgs, print_result};

use crate::declaration_files;

#[derive(Debug, Subcommand)]
pub(crate) enum ConvertCommand {
    /// Print Helm values for Strimzi's Kafka and KafkaNodePool resources
    ///
    /// Every field that is not carried over unchanged is listed in comments above the values, and on standard error.
    Strimzi(StrimziArgs),
}

#[derive(Debug, Args)]
pub(crate) struct StrimziArgs {
    /// YAML or JSON files, directories of them, or - for standard input
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// The Kafka resource to convert, if the input has several
    #[arg(long, value_name = "[NAMESPACE/]NAME")]
    name: Option<String>,
    /// Fail, and print no values, if a broker setting would be dropped
    #[arg(long)]
    strict: bool,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) fn run(ConvertCommand::Strimzi(args): &ConvertCommand, check_setting: SettingCheck) -> Outcome {
    let sources = declaration_files::read_all(&args.files)?;
    let conversion = strimzi::convert(&sources, args.name.as_deref(), check_setting).map_err(Failure::Input)?;
    let mut text =
        format!("# Values for Ottla's Helm chart, from the Strimzi cluster {}.\n", comment(&conversion.cluster_name));
    let dropped = (!conversion.dropped_settings.is_empty())
        .then(|| comment(&format!("DROPPED broker settings: {}", conversion.dropped_settings.join(", "))));
    text.extend(dropped.iter().map(|dropped| format!("# {dropped}\n")));
    if !conversion.omissions.is_empty() {
        text.push_str("# Not carried over, or changed:\n");
    }
    for omission in &conversion.omissions {
        let line = comment(&omission.to_string());
        eprintln!("ottla: warning: {line}");
        text.push_str(&format!("# - {line}\n"));
    }
    // This is the last line on a terminal, where the warnings before it may have scrolled away.
    match dropped {
        Some(dropped) if args.strict => return Err(Failure::Input(format!("{dropped}; correct or remove them"))),
        Some(dropped) => eprintln!("ottla: {dropped}"),
        None => {}
    }
    let omissions: Vec<String> = conversion.omissions.iter().map(ToString::to_string).collect();
    let result = serde_json::json!({
        "cluster": conversion.cluster_name,
        "values_yaml": conversion.values,
        "omissions": omissions,
        "dropped_settings": conversion.dropped_settings,
    });
    print_result(args.output, &result, &(text + &conversion.values))
}

/// Escapes everything that would end a YAML comment. YAML 1.1 also ends a line at Unicode's line and paragraph separators.
fn comment(text: &str) -> String {
    escape::line(text).replace(['\u{2028}', '\u{2029}'], " ")
}
