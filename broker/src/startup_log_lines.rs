//! Prints the startup lines that Kafka logs, because Testcontainers, start scripts and CI jobs wait for them on
//! standard output. They are printed once, when the broker is ready.

use std::io::{self, Write};

/// Prints the ready lines. Write errors are ignored.
pub(crate) fn print(node_id: i32) {
    let lines = lines(node_id);
    let mut out = io::stdout().lock();
    let _ = out.write_all(lines.as_bytes()).and_then(|()| out.flush());
}

fn lines(node_id: i32) -> String {
    // Tools written for ZooKeeper-based brokers wait for the first two lines.
    format!(
        "[LogManager id={node_id}] Creating new log file where there was none: done\n\
         [Controller id={node_id}] Checking need to trigger auto leader balancing: none\n\
         [BrokerLifecycleManager id={node_id}] Transitioning from RECOVERY to RUNNING\n\
         [KafkaRaftServer nodeId={node_id}] Kafka Server started\n\
         [KafkaServer id={node_id}] started\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_awaited_line_is_printed_once() {
        for awaited in [
            "Transitioning from RECOVERY to RUNNING",
            "[KafkaServer id=7] started",
            "Kafka Server started",
            "Creating new log file",
            "Checking need to trigger auto leader balancing",
        ] {
            assert_eq!(lines(7).matches(awaited).count(), 1, "{awaited}");
        }
    }
}
