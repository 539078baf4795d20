//! `ottla perf transactions`.

use client::Target;
use loadgen::{TransactionBenchmark, TransactionResults, TransactionSize, Values};
use toolkit::error::Outcome;
use toolkit::interrupts::Interrupts;
use toolkit::terminal_output::print_as;

use super::arguments::PerfTransactionsArgs;
use super::report::{latency, with_separators};
use super::topic_name;

pub(super) async fn run(target: &Target, args: &PerfTransactionsArgs) -> Outcome {
    let topic = topic_name(args.topic.topic.as_deref())?;
    let size = match args.transaction_duration {
        Some(age) => TransactionSize::Age(age),
        None => TransactionSize::Records(args.transaction_records as usize),
    };
    let workload = TransactionBenchmark {
        topics: args.topic.topics(&topic, true),
        producers: args.producers as usize,
        transactional_id: args.transactional_id.clone().unwrap_or(topic),
        size,
        batch_records: args.batch_records as usize,
        rate: args.rate,
        values: Values::random(args.record_size, 1.0),
        codec: args.compression,
        warmup: args.warmup,
        duration: args.duration,
    };
    let mut interrupts = Interrupts::new()?;
    let results = loadgen::run_transactions(target, &workload, interrupts.next()).await?;
    print_as(args.common.output, &results, format_results)
}

fn format_results(results: &TransactionResults) -> String {
    let mut notes = String::new();
    if results.unsent > 0 {
        let unsent = with_separators(results.unsent);
        notes.push_str(&format!("TARGET RATE NOT REACHED: {unsent} scheduled records were not sent\n"));
    }
    if results.interrupted {
        notes.push_str("interrupted; the results are partial\n");
    }
    format!(
        "committed   {} transactions in {:.2} s by {} producers: {:.1} transactions/s, {} records/s\n{:<11} {}   \
         from begin to commit\n{:<11} {}   per commit\n{notes}",
        with_separators(results.transactions),
        results.seconds,
        results.producers,
        results.transactions_per_second,
        with_separators(results.records_per_second as u64),
        "",
        latency(&results.begin_to_commit, "ms"),
        "",
        latency(&results.commit, "ms"),
    )
}
