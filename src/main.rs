//! The `ottla` binary, which contains the broker and the command-line tools. The `cli` crate parses the arguments.

#[cfg(target_os = "linux")]
mod allocator;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;

use broker::config::ConfigInput;
use cli::Invocation;

fn main() -> ExitCode {
    platform::disable_huge_pages();
    broker::abort_on_panic();
    #[cfg(target_os = "linux")]
    broker::set_allocator_purge(allocator::purge);
    match cli::parse() {
        Invocation::Broker { config, set } => broker::run(ConfigInput::from_process(set, config)),
        Invocation::Healthcheck { address, config, set, is_quorum_optional, is_json } => {
            let input = ConfigInput::from_process(set, config);
            let code = match is_quorum_optional {
                true => broker::healthcheck_without_quorum(&input),
                false => broker::healthcheck(address.as_deref(), &input),
            };
            if is_json {
                // The exit code reports the broker's health, even if the line cannot be written.
                let _ = cli::print_lines(&[&format!("{{\"healthy\": {}}}", code == ExitCode::SUCCESS)]);
            }
            code
        }
        Invocation::DevNode => broker::run_dev_node(),
        Invocation::Import(args) => cli::run_import(&args, |config, dir, is_dry_run, progress| {
            broker::import_kafka(&ConfigInput::from_process(Vec::new(), config), dir, is_dry_run, progress)
        }),
        Invocation::Native(tool) => cli::run(tool, broker_settings, broker::config::check_setting),
        Invocation::KafkaTool(call) => cli::run_kafka_tool(&call, broker_settings),
        Invocation::Completion(shell) => cli::print_completion(shell),
        Invocation::CompletionNames(words) => cli::print_completion_names(&words),
        Invocation::KafkaToolNames(names) => cli::print_lines(&names),
    }
}

/// Loads the broker's settings for the tools that need them.
fn broker_settings(file: Option<PathBuf>) -> Result<BTreeMap<String, String>, String> {
    ConfigInput::from_process(Vec::new(), file).settings().map_err(|error| error.to_string())
}
