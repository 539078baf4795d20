//! `kafka-transactions` with open transactions.

use std::time::{Duration, SystemTime};

use client::{Cluster, OutgoingRecord, TransactionalProducer};
use protocol::records::Codec;
use test_support::tool_broker::ToolBroker;

use super::{ToolOutput, command_lines, run_tool};

/// The transaction timeout: close to the broker's maximum, and longer than any test.
const TIMEOUT: Duration = Duration::from_secs(600);

/// Starts a transaction, writes a record to the first partition of `topic`, and leaves the transaction open.
pub(crate) fn leave_open(address: &str, id: &str, topic: &str) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let cluster = Cluster::connect(address, "kafka-tools-test").await.unwrap();
        let mut producer = TransactionalProducer::new(&cluster, Codec::None, id, TIMEOUT).await.unwrap();
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap();
        let value = Some(id.as_bytes().to_vec().into());
        let record = OutgoingRecord { value, timestamp_ms: now.as_millis() as i64, ..Default::default() };
        producer.send(topic, 0, &[record]).await.unwrap();
    });
}

fn run_transactions_tool(broker: &ToolBroker, arguments: &str) -> ToolOutput {
    run_tool("kafka-transactions", &command_lines::split_args(&format!("@ {arguments}"), &broker.address), "")
}

/// Runs the tool and returns the trimmed cells of its table.
fn table(broker: &ToolBroker, arguments: &str) -> Vec<Vec<String>> {
    let output = run_transactions_tool(broker, arguments);
    assert_eq!(output.code, 0, "{arguments}: {output:?}");
    let cells = |line: &str| line.split('\t').map(|cell| cell.trim_end().to_owned()).collect();
    output.stdout.lines().skip(1).map(cells).collect()
}

fn read_committed(broker: &ToolBroker) -> String {
    let consumer_args = "@ --topic t --from-beginning --timeout-ms 1000 --isolation-level read_committed";
    run_tool("kafka-console-consumer", &command_lines::split_args(consumer_args, &broker.address), "").stdout
}

#[test]
fn abort_ends_open_transaction_by_producer_id_and_epoch() {
    let broker = ToolBroker::start(&["broker"]);
    assert_eq!(
        run_tool("kafka-topics", &command_lines::split_args("@ --create --topic t", &broker.address), "").code,
        0
    );
    leave_open(&broker.address, "id", "t");
    let write = command_lines::split_args("@ --topic t", &broker.address);
    assert_eq!(run_tool("kafka-console-producer", &write, "after\n").code, 0);
    let open = table(&broker, "describe-producers --topic t --partition 0");
    let open = open.iter().find(|producer| producer[5] != "None").unwrap();
    let (producer_id, epoch) = (&open[0], open[1].parse::<i32>().unwrap());
    assert_eq!(read_committed(&broker), "", "an open transaction blocks read_committed");
    let abort = format!("abort --topic t --partition 0 --coordinator-epoch {} --producer-id {producer_id}", open[2]);
    let rejected = run_transactions_tool(&broker, &format!("{abort} --producer-epoch {}", epoch - 1));
    assert_eq!(rejected.code, 1);
    assert!(rejected.stderr.starts_with("Failed to abort transaction AbortTransactionSpec("), "{rejected:?}");
    let aborted = run_transactions_tool(&broker, &format!("{abort} --producer-epoch {epoch}"));
    assert_eq!((aborted.code, aborted.stdout.as_str(), aborted.stderr.as_str()), (0, "", ""));
    assert!(table(&broker, "describe-producers --topic t --partition 0").iter().all(|producer| producer[5] == "None"));
    assert_eq!(read_committed(&broker), "after\n");
}

#[test]
fn force_terminate_ends_open_transaction_by_transactional_id() {
    let broker = ToolBroker::start(&["broker"]);
    assert_eq!(
        run_tool("kafka-topics", &command_lines::split_args("@ --create --topic t", &broker.address), "").code,
        0
    );
    leave_open(&broker.address, "id", "t");
    assert_eq!(table(&broker, "list --transactional-id-pattern i.")[0][3], "Ongoing");
    let terminated = run_transactions_tool(&broker, "forceTerminateTransaction --transactionalId id");
    assert_eq!((terminated.code, terminated.stdout.as_str(), terminated.stderr.as_str()), (0, "", ""));
    let described = table(&broker, "describe --transactional-id id");
    assert_eq!(described[0][4..], ["Empty", "30000", "None", "None", "", ""]);
    assert_eq!(table(&broker, "describe-producers --topic t --partition 0")[0][5], "None");
}
