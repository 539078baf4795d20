//! `kafka-server-start FILE --override k=v`, and `kafka-server-stop`.

use std::fs::File;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use super::flags::{Flag, Parsed, switch, value};
use crate::failure::{Failure, Outcome};
use crate::output::say;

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

/// Scripts that run `kafka-server-start` wait for Kafka's startup lines on standard output.
const READY_LINES: &str = "ottla.ready.lines=true";

/// Returns the broker's config file and its overrides, of which later ones take precedence. Fails unless exactly one
/// file is given.
pub(crate) fn broker(parsed: &Parsed) -> Result<(PathBuf, Vec<String>), Failure> {
    match &parsed.words[..] {
        [file] => {
            let settings = std::iter::once(READY_LINES).chain(parsed.values("override"));
            Ok((file.into(), settings.map(str::to_owned).collect()))
        }
        _ => Err(Failure::Usage("USAGE: kafka-server-start server.properties [--override property=value]*".into())),
    }
}

/// Starts the broker in a detached process with its output redirected to a file. Like Kafka's script, does not check
/// that the broker started.
pub(crate) fn start_in_background(parsed: &Parsed) -> Outcome {
    let logs = std::env::var_os("LOG_DIR").map_or_else(|| PathBuf::from("logs"), PathBuf::from);
    let path = logs.join("kafkaServer.out");
    let unwritable =
        |error| Failure::Input(format!("{}: {error}; set $LOG_DIR to use a different directory", path.display()));
    std::fs::create_dir_all(&logs).map_err(unwritable)?;
    let out = File::create(&path).map_err(unwritable)?;
    Command::new(std::env::current_exe()?)
        .arg("kafka-server-start")
        .args(in_foreground(parsed))
        .stdin(Stdio::null())
        .stderr(out.try_clone()?)
        .stdout(out)
        // Keep Ctrl-C in the terminal from reaching the broker.
        .process_group(0)
        .spawn()?;
    Ok(())
}

/// Returns the arguments of the background process. They are rebuilt from the parsed options so that no spelling of
/// `--daemon` is passed on, which would spawn another process.
fn in_foreground(parsed: &Parsed) -> Vec<&str> {
    let settings = parsed.values("override").flat_map(|setting| ["--override", setting]);
    settings.chain(["--"]).chain(parsed.words.iter().map(String::as_str)).collect()
}

/// Sends SIGTERM to all of this user's brokers on this machine. A container has only one.
pub(crate) fn stop(parsed: &Parsed) -> Outcome {
    if parsed.has("node-id") {
        return Err(Failure::Input("--node-id is not supported; stop that node's process with kill".into()));
    }
    let own = std::process::id();
    let mut stopped = 0;
    for entry in std::fs::read_dir("/proc")?.flatten() {
        let Some(id) = entry.file_name().to_str().and_then(|name| name.parse::<u32>().ok()) else { continue };
        // A process may exit during the scan.
        let Ok(line) = std::fs::read(entry.path().join("cmdline")) else { continue };
        if id != own && is_broker(&line) {
            let process = i32::try_from(id).ok().and_then(Pid::from_raw);
            stopped += usize::from(process.is_some_and(|process| kill_process(process, Signal::TERM).is_ok()));
        }
    }
    match stopped {
        0 => {
            say("No kafka server to stop\n")?;
            Err(Failure::Said)
        }
        _ => Ok(()),
    }
}

/// Returns whether a NUL-separated command line belongs to a broker.
fn is_broker(line: &[u8]) -> bool {
    let words: Vec<String> =
        line.split(|byte| *byte == 0).map(|word| String::from_utf8_lossy(word).into_owned()).collect();
    let name = |word: &String| {
        let name = word.rsplit('/').next().unwrap_or_default();
        name.strip_suffix(".sh").unwrap_or(name).to_string()
    };
    let first = words.first().map(name).unwrap_or_default();
    let second = words.get(1).map(String::as_str).unwrap_or_default();
    let runs_broker = matches!(second, "" | "broker" | "kafka-server-start" | "kafka-server-start.sh");
    first == "kafka-server-start" || (first == "ottla" && (runs_broker || second.starts_with("--")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_process_in_the_background_starts_no_other_one() {
        let flags: Vec<&Flag> = FLAGS.iter().collect();
        let parsed = |words: &[&str]| {
            let words: Vec<String> = words.iter().map(|word| word.to_string()).collect();
            Parsed::parse(&flags, &words).unwrap()
        };
        for written in ["-daemon", "--daemon", "--daem", "-d"] {
            let asked = parsed(&[written, "-name", "daemon", "server.properties", "--override", "a=b"]);
            let started = parsed(&in_foreground(&asked));
            assert!(asked.has("daemon") && !started.has("daemon"), "{written}");
            assert_eq!(broker(&started).unwrap(), broker(&asked).unwrap(), "{written}");
        }
    }

    #[test]
    fn a_broker_is_told_from_a_tool() {
        for line in
            ["ottla\0", "/bin/ottla\0broker\0--set\0a=b\0", "bin/kafka-server-start.sh\0f\0", "ottla\0--config\0f\0"]
        {
            assert!(is_broker(line.as_bytes()), "{line:?}");
        }
        for line in ["ottla\0topic\0list\0", "kafka-topics\0--list\0", "/bin/sh\0", "ottla\0kafka-server-stop\0", ""] {
            assert!(!is_broker(line.as_bytes()), "{line:?}");
        }
    }
}
