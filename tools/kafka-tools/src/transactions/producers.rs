//! `kafka-transactions describe-producers`.

use toolkit::admin::transactions::{self, ProducerState};
use toolkit::error::Outcome;
use toolkit::terminal_output::print_text;

use super::super::flags::ParsedArgs;
use super::super::table::tabbed;
use super::{NONE, connect, number, topic_partition, with_context};

pub(super) async fn run(parsed: &ParsedArgs) -> Outcome {
    let partition = topic_partition(parsed)?;
    let broker: Option<i32> = number(parsed, "broker-id")?;
    let cluster = connect(parsed).await?;
    let found = transactions::partition_producers(&cluster, &partition, broker).await.map_err(|error| {
        let source = broker.map_or_else(|| "leader".to_owned(), |id| format!("broker {id}"));
        with_context(&format!("Failed to describe producers for partition {partition} on {source}"), error)
    })?;
    print_text(&format_table(&found))
}

fn format_table(producers: &[ProducerState]) -> String {
    let columns = [
        "ProducerId",
        "ProducerEpoch",
        "LatestCoordinatorEpoch",
        "LastSequence",
        "LastTimestamp",
        "CurrentTransactionStartOffset",
    ];
    let row = |producer: &ProducerState| {
        let open = match producer.current_txn_start_offset {
            ..0 => NONE.to_owned(),
            offset => offset.to_string(),
        };
        [
            producer.producer_id.to_string(),
            producer.producer_epoch.to_string(),
            producer.coordinator_epoch.max(-1).to_string(),
            producer.last_sequence.to_string(),
            producer.last_timestamp.to_string(),
            open,
        ]
    };
    let rows: Vec<_> = std::iter::once(columns.map(str::to_owned)).chain(producers.iter().map(row)).collect();
    tabbed(&rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn producer_without_an_open_transaction_has_no_start_offset() {
        let idle = ProducerState { producer_id: 3, coordinator_epoch: -1, ..Default::default() };
        let open = ProducerState { last_sequence: 4, last_timestamp: 99, current_txn_start_offset: 0, ..idle };
        let text = format_table(&[idle, open]);
        let cells = |line: usize| -> Vec<&str> { text.lines().nth(line).unwrap().split('\t').map(str::trim).collect() };
        assert_eq!(cells(1), ["3", "0", "-1", "-1", "-1", "None", ""]);
        assert_eq!(cells(2), ["3", "0", "-1", "4", "99", "0", ""]);
    }
}
