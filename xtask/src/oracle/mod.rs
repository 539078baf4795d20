//! Runs Apache Kafka from Maven Central as the reference for schema, differential and client tests.
//!
//! The jars are downloaded once per release into `target/oracle/<version>`; `KAFKA_VERSION` selects the release. This
//! module does not depend on Ottla.

mod cluster;
mod jars;
mod message_schemas;
mod tools;

use std::path::PathBuf;

const USAGE: &str = "\
usage: cargo xtask oracle <command>            (KAFKA_VERSION picks the release, default 4.3.1)

  fetch                                        download the jars (about 100 MB, once) and print their directory
  schemas [DIR]                                write Kafka's message schemas: DIR/RELEASE/*.json for 4.4.0, 4.3.1 and 3.9.1
                                               (DIR defaults to target/oracle/schemas)
  start DIR [--port N] [--nodes N] [--heap 1g] [key=value...]
                                               start a cluster on loopback, state in DIR; prints host:port when it
                                               serves. Node i listens on N+2(i-1), its controller on the port after;
                                               port 0 (the default) picks free ports
  stop DIR                                     SIGTERM, then SIGKILL after 15 s; keeps DIR
  kill DIR NODE                                SIGKILL one node
  restart DIR NODE [--heap 1g]                 restart a killed node with its port and data; prints
                                               host:port when it serves
  tool NAME ARGS...                            run kafka-NAME.sh as shipped: topics, console-producer, dump-log...
                                               (run-class CLASS ARGS... runs any class of the release)
";

/// A result with a one-line error message.
type Outcome<T> = Result<T, String>;

pub(crate) fn run(args: &[String]) -> Outcome<()> {
    let Some((command, rest)) = args.split_first() else {
        return Err(format!("oracle: no command\n{USAGE}"));
    };
    let path = |index: usize| {
        rest.get(index).map(PathBuf::from).ok_or_else(|| format!("oracle {command}: missing argument\n{USAGE}"))
    };
    match command.as_str() {
        "fetch" => {
            println!("{}", jars::fetch(&jars::selected_version())?.display());
            Ok(())
        }
        "schemas" => message_schemas::write(rest.first().map(PathBuf::from)),
        "start" => cluster::start(&path(0)?, &rest[1..]),
        "stop" => cluster::stop(&path(0)?),
        "kill" => {
            let node = path(1)?;
            cluster::kill(&path(0)?.join(node))
        }
        "restart" => {
            let node = path(1)?;
            cluster::restart(&path(0)?.join(node), &rest[2..])
        }
        "tool" => tools::run(rest),
        other => Err(format!("oracle: unknown command {other}\n{USAGE}")),
    }
}
