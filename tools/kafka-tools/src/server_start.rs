//! `kafka-server-start FILE --override k=v`, and `kafka-server-stop`.

use std::fs::File;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::print_text;

use super::flags::{Flag, ParsedArgs, switch, value};

pub(crate) const FLAGS: &[Flag] = &[
    value("override", "key=value", "Override a property in the file; can be repeated"),
    switch(
        "daemon",
        "Run in the background, writing output to $LOG_DIR/kafkaServer.out (default: logs/kafkaServer.out)",
    ),
    switch("loggc", "No effect: Ottla has no garbage collector"),
    value("name", "text", "No effect: Ottla does not use a JVM"),
];

pub(crate) const STOP_FLAGS: &[Flag] = &[
    value("process-role", "role", "No effect: every Ottla process has all roles"),
    value("node-id", "n", "Not supported: stop that node's process with kill"),
];

/// Makes the broker print Kafka's startup lines to standard output, because scripts that run `kafka-server-start` wait
/// for those lines.
const READY_LINES_SETTING: &str = "ottla.ready.lines=true";

/// Returns the broker's config file and the `--override` settings; a later override takes precedence. Fails unless
/// exactly one file is given.
pub(crate) fn config_and_overrides(parsed: &ParsedArgs) -> Result<(PathBuf, Vec<String>), Failure> {
    match &parsed.positional[..] {
        [file] => {
            let settings = std::iter::once(READY_LINES_SETTING).chain(parsed.values("override"));
            Ok((file.into(), settings.map(str::to_owned).collect()))
        }
        _ => Err(Failure::Usage("USAGE: kafka-server-start server.properties [--override property=value]*".into())),
    }
}

/// Starts the broker in a detached process with its output redirected to a file. Like Kafka's script, does not check
/// that the broker started.
pub(crate) fn start_in_background(parsed: &ParsedArgs) -> Outcome {
    let logs = std::env::var_os("LOG_DIR").map_or_else(|| PathBuf::from("logs"), PathBuf::from);
    let path = logs.join("kafkaServer.out");
    let unwritable =
        |error| Failure::Input(format!("{}: {error}; set $LOG_DIR to use a different directory", path.display()));
    std::fs::create_dir_all(&logs).map_err(unwritable)?;
    let out = File::create(&path).map_err(unwritable)?;
    Command::new(std::env::current_exe()?)
        .arg("kafka-server-start")
        .args(foreground_args(parsed))
        .stdin(Stdio::null())
        .stderr(out.try_clone()?)
        .stdout(out)
        // Keep Ctrl-C in the terminal from reaching the broker.
        .process_group(0)
        .spawn()?;
    Ok(())
}

/// Returns the arguments of the background process. They are rebuilt from the parsed options so that `--daemon` is left
/// out however it was spelled; otherwise the background process would spawn yet another process.
fn foreground_args(parsed: &ParsedArgs) -> Vec<&str> {
    let settings = parsed.values("override").flat_map(|setting| ["--override", setting]);
    settings.chain(["--"]).chain(parsed.positional.iter().map(String::as_str)).collect()
}

/// Tells whether `ottla` arguments, including the program name, start a broker. Only the native command line's parser can.
pub type StartsBroker = fn(&[String]) -> bool;

/// Sends SIGTERM to all of this user's brokers on this machine. In a container, that is a single broker.
pub(crate) fn stop(parsed: &ParsedArgs, starts_broker: StartsBroker) -> Outcome {
    if parsed.has("node-id") {
        return Err(Failure::Input("--node-id is not supported; stop that node's process with kill".into()));
    }
    let own_pid = std::process::id();
    let mut stopped = 0;
    for (id, args) in platform::processes()? {
        if id != own_pid && is_broker(&args, starts_broker) {
            let process = i32::try_from(id).ok().and_then(Pid::from_raw);
            stopped += usize::from(process.is_some_and(|process| kill_process(process, Signal::TERM).is_ok()));
        }
    }
    match stopped {
        0 => {
            print_text("No kafka server to stop\n")?;
            Err(Failure::AlreadyReported)
        }
        _ => Ok(()),
    }
}

/// Returns whether a command line belongs to a broker. Options may precede a subcommand, so only the
/// argument parser can distinguish a broker from a client tool.
pub fn is_broker(args: &[String], starts_broker: StartsBroker) -> bool {
    let name = |arg: &String| {
        let name = arg.rsplit('/').next().unwrap_or_default();
        name.strip_suffix(".sh").unwrap_or(name).to_string()
    };
    let first = args.first().map(name).unwrap_or_default();
    let second = args.get(1).map(String::as_str).unwrap_or_default();
    let is_server_start = matches!(second, "kafka-server-start" | "kafka-server-start.sh");
    first == "kafka-server-start" || (first == "ottla" && (is_server_start || starts_broker(args)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn daemon_flag_is_not_passed_to_the_background_process() {
        let flags: Vec<&Flag> = FLAGS.iter().collect();
        let parsed = |args: &[&str]| {
            let args: Vec<String> = args.iter().map(|arg| arg.to_string()).collect();
            ParsedArgs::parse(&flags, &args).unwrap()
        };
        for written in ["-daemon", "--daemon", "--daem", "-d"] {
            let original = parsed(&[written, "-name", "daemon", "server.properties", "--override", "a=b"]);
            let started = parsed(&foreground_args(&original));
            assert!(original.has("daemon") && !started.has("daemon"), "{written}");
            assert_eq!(config_and_overrides(&started).unwrap(), config_and_overrides(&original).unwrap(), "{written}");
        }
    }
}
