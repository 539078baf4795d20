//! `ottla perf rebalance`: measures how long a consumer group takes to rebalance when members join and leave.

use client::Target;
use loadgen::{RebalanceBenchmark, RebalanceResults};
use ordered::OrderBy;
use toolkit::error::Outcome;
use toolkit::interrupts::Interrupts;
use toolkit::table::Table;
use toolkit::terminal_output::print_as;

use super::arguments::PerfRebalanceArgs;
use super::topic_name;

pub(super) async fn run(target: &Target, args: &PerfRebalanceArgs) -> Outcome {
    let workload = RebalanceBenchmark {
        topics: args.topic.topics(&topic_name(args.topic.topic.as_deref())?, true),
        members: args.members as usize,
        rounds: args.rounds as usize,
        heartbeat: args.heartbeat,
    };
    let mut report = |partial_results: &RebalanceResults| {
        if !args.common.quiet {
            eprintln!("round {} of {}", partial_results.one_leaves.len(), args.rounds);
        }
    };
    let mut interrupts = Interrupts::new()?;
    let results = loadgen::rebalance(target, &workload, &mut report, interrupts.next()).await?;
    print_as(args.common.output, &results, format_results)
}

fn format_results(results: &RebalanceResults) -> String {
    let mut table = Table::new(&["REBALANCE TIME (MS)", "ROUNDS", "MEDIAN", "MIN", "MAX"]);
    let RebalanceResults { members, partitions, all_join, one_joins, one_leaves, interrupted } = results;
    for (label, times) in
        [("all members join", all_join), ("one member joins", one_joins), ("one member leaves", one_leaves)]
    {
        let mut sorted = times.clone();
        sorted.order_by(f64::total_cmp);
        let at = |index: usize| sorted.get(index).map(|ms| format!("{ms:.1}")).unwrap_or_default();
        let (middle, last) = (sorted.len() / 2, sorted.len().saturating_sub(1));
        table.row([label.into(), sorted.len().to_string(), at(middle), at(0), at(last)]);
    }
    let note = if *interrupted { "interrupted; the results are partial\n" } else { "" };
    format!("{members} members, {partitions} partitions\n{table}{note}")
}
