//! `ottla cluster recover`: recovers a cluster from one data directory, and shows what the recovery may lose.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use clap::Args;
use kafka_import::real_dir;
use raft::{RecoveredPartition, RecoveryOutcome, RecoveryPlan};
use serde::Serialize;
use toolkit::error::{Failure, Outcome};
use toolkit::table::Table;
use toolkit::terminal_output::{OutputArgs, commas, print_as};

#[derive(Debug, Args)]
pub(crate) struct RecoverArgs {
    /// The data directory (log.dirs) of a stopped node
    #[arg(value_name = "DATA_DIR")]
    dir: PathBuf,
    /// The node's other directories; required unless all are where the node last used them
    #[arg(value_name = "OTHER_DIR")]
    other_dirs: Vec<PathBuf>,
    /// Perform the recovery; without this flag, the command only prints the plan
    #[arg(long)]
    execute: bool,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Serialize)]
struct RecoveryReport {
    executed: bool,
    cluster_id: String,
    node_id: i32,
    fenced_nodes: Vec<i32>,
    last_metadata_entry: u64,
    unreadable_metadata_entries: u64,
    partitions: Vec<PartitionReport>,
    stray_partitions: Vec<String>,
    old_metadata: Option<PathBuf>,
}

#[derive(Serialize)]
struct PartitionReport {
    topic: String,
    partition: i32,
    start_offset: i64,
    end_offset: i64,
    /// The risks of recovering this partition, such as lost records. Empty if nothing is known to be missing.
    risks: Vec<String>,
}

pub(crate) fn run(args: &RecoverArgs) -> Outcome {
    let step = if args.execute { raft::recover } else { raft::plan_recovery };
    let mut dirs: Vec<PathBuf> = [&args.dir].into_iter().chain(&args.other_dirs).flat_map(|dir| split(dir)).collect();
    let data_dir = dirs.remove(dirs.iter().position(|dir| dir.join(raft::METADATA_DIR).exists()).unwrap_or(0));
    // If Kafka has appended to an imported segment, recovery would keep its records instead of Ottla's.
    let _kafka_lock = kafka_import::lock_source(&data_dir).map_err(|error| Failure::Input(error.to_string()))?;
    let plan = step(&raft::OsDisk, &data_dir, &dirs).map_err(|error| Failure::Input(error.to_string()))?;
    print_as(args.output, &RecoveryReport::from_plan(plan, args.execute), RecoveryReport::text)
}

/// Splits a value of `log.dirs` into its directories. Returns at least one path.
fn split(dir: &Path) -> Vec<PathBuf> {
    match dir.to_str().filter(|_| !dir.exists()) {
        Some(list) => list.split(',').map(|dir| real_dir(dir.trim())).collect(),
        None => vec![real_dir(dir)],
    }
}

impl PartitionReport {
    fn from_plan(plan: RecoveredPartition) -> PartitionReport {
        let mut risks = Vec::new();
        match plan.outcome {
            RecoveryOutcome::InSync => {}
            RecoveryOutcome::OutOfSync => {
                risks.push("this replica was out of sync: acknowledged records may be lost".to_owned())
            }
            RecoveryOutcome::AwaitsOtherBrokers => {
                risks.push(format!("offline until brokers {} rejoin", commas(&plan.replicas)))
            }
        }
        if plan.known_end_offset > plan.end_offset {
            risks.push(format!(
                "offsets {} to {} are not in this directory",
                plan.end_offset,
                plan.known_end_offset - 1
            ));
        }
        if plan.set_aside_bytes > 0 {
            risks.push(format!("{} damaged or incomplete bytes move to a -salvaged directory", plan.set_aside_bytes));
        }
        let RecoveredPartition { topic, partition, start_offset, end_offset, .. } = plan;
        PartitionReport { topic, partition, start_offset, end_offset, risks }
    }
}

impl RecoveryReport {
    fn from_plan(plan: RecoveryPlan, executed: bool) -> RecoveryReport {
        RecoveryReport {
            executed,
            cluster_id: plan.cluster_id,
            node_id: plan.node_id,
            fenced_nodes: plan.fenced,
            last_metadata_entry: plan.last_entry,
            unreadable_metadata_entries: plan.unreadable_entries,
            partitions: plan.partitions.into_iter().map(PartitionReport::from_plan).collect(),
            stray_partitions: plan.orphaned_dirs,
            old_metadata: plan.old_metadata,
        }
    }

    fn text(&self) -> String {
        let RecoveryReport { node_id, cluster_id, last_metadata_entry, .. } = self;
        let mut text =
            format!("Node {node_id} of cluster {cluster_id}, with metadata up to entry {last_metadata_entry}.\n\n");
        let mut table = Table::new(&["TOPIC", "PARTITION", "START-OFFSET", "END-OFFSET", "RISK"]);
        for row in self.partitions.iter().filter(|row| row.end_offset > 0 || !row.risks.is_empty()) {
            let (start, end) = (row.start_offset.to_string(), row.end_offset.to_string());
            table.row([row.topic.clone(), row.partition.to_string(), start, end, row.risks.join("; ")]);
        }
        let _ = writeln!(text, "{table}\nWhat may be lost:");
        text.extend(self.losses().iter().map(|loss| format!("  - {loss}\n")));
        let fenced = match self.fenced_nodes.as_slice() {
            [] => String::new(),
            nodes => format!(", and nodes {} are fenced", commas(nodes)),
        };
        let _ = match &self.old_metadata {
            None => writeln!(
                text,
                "\nNothing was changed. With --execute, node {node_id} becomes the only voter{fenced}. Stop the other nodes first."
            ),
            Some(path) => writeln!(
                text,
                "\nNode {node_id} is now the only voter{fenced}. The old metadata log is in {}.\nStart this node. Start other \
                 nodes with empty data directories; until they are in sync, each partition has one replica.\nIf a \
                 partition above may have lost records, other nodes may have the only copies: keep their files, as \
                 docs/troubleshooting.md describes.",
                path.display()
            ),
        };
        text
    }

    fn losses(&self) -> Vec<String> {
        let mut losses = vec![
            "records and metadata changes that were acknowledged after this directory was last written".to_owned(),
        ];
        let at_risk = self.partitions.iter().filter(|partition| !partition.risks.is_empty()).count();
        if at_risk > 0 {
            losses.push(format!("records in the partitions that have a risk listed above ({at_risk})"));
        }
        if self.unreadable_metadata_entries > 0 {
            losses.push(format!(
                "unreadable metadata entries ({}): check topics, settings, users and ACLs afterwards",
                self.unreadable_metadata_entries
            ));
        }
        if !self.stray_partitions.is_empty() {
            losses.push(format!(
                "partitions of topics that are missing from the metadata (their files are moved aside): {}",
                self.stray_partitions.join(", ")
            ));
        }
        losses
    }
}
