//! `ottla import kafka`: takes over the data directory of a stopped Apache Kafka.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use client::health::size;
use kafka_import::{Removal, Report};
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::{OutputArgs, print_as, print_stderr};

/// Imports a directory with the broker's settings in a file, or only plans that. The last argument gets the progress.
pub type Importer = fn(Option<PathBuf>, &Path, bool, &dyn Fn(&str)) -> Result<Report, String>;

#[derive(Debug, Subcommand)]
pub(crate) enum ImportCommand {
    /// Take over the data directory of a stopped, single KRaft node of Kafka 3.3 to 4.4
    ///
    /// Ottla's files go into the same directory, mostly as hard links. Kafka's stay intact, so Kafka still starts on them.
    Kafka(ImportArgs),
}

/// The arguments of `ottla import kafka`.
#[derive(Debug, Args)]
pub struct ImportArgs {
    /// Kafka's data directory (log.dirs)
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    /// Check and describe, but change nothing
    #[arg(long)]
    dry_run: bool,
    /// The server.properties file that Ottla will run with, to check retention and other settings against
    #[arg(long, value_name = "FILE", conflicts_with = "remove_source")]
    config: Option<PathBuf>,
    /// After an import, delete Kafka's files; Kafka cannot start on the directory again
    #[arg(long)]
    remove_source: bool,
    /// Delete them even if Kafka has run since the import, or Ottla lacks a partition; what only Kafka has is lost
    #[arg(long, requires = "remove_source")]
    accept_loss: bool,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) fn run(args: &ImportArgs, import: Importer) -> Outcome {
    if args.remove_source {
        let removal = kafka_import::remove_source(&args.dir, args.dry_run, args.accept_loss);
        let failure =
            |error| Failure::Input(format!("cannot remove Kafka's files from {}: {error}", args.dir.display()));
        return print_as(args.output, &removal.map_err(failure)?, removal_text);
    }
    let report = import(args.config.clone(), &args.dir, args.dry_run, &|line| print_stderr(&format!("{line}\n")));
    print_as(args.output, &report.map_err(Failure::Input)?, |report| import_text(report, &args.dir))
}

fn import_text(report: &Report, dir: &Path) -> String {
    let Report { cluster_id, node_id, topics, partitions, users, acls, quotas, .. } = report;
    let (records, copied) = (size(report.size_bytes), size(report.copied_bytes));
    let mut text = format!(
        "cluster   {cluster_id}, node {node_id}\n\
         topics    {topics}, with {partitions} partitions and {records} of records\n\
         access    {users} users, {acls} ACLs, {quotas} quotas\n\
         new files {copied} in {}\n",
        report.data_dir.display()
    );
    for warning in &report.warnings {
        let _ = writeln!(text, "warning: {warning}");
    }
    text + &match report.imported {
        true => format!("Imported. Start Ottla with Kafka's settings, including log.dirs={}\n", dir.display()),
        false => "Nothing was changed. To import, repeat this without --dry-run.\n".to_owned(),
    }
}

fn removal_text(removal: &Removal) -> String {
    let verb = if removal.removed { "Removed" } else { "Would remove" };
    let mut text = format!("{verb} Kafka's metadata and {} partition directories.\n", removal.partitions);
    for name in &removal.kept {
        let _ = writeln!(text, "The directory {name:?} stays, because it was not imported.");
    }
    text
}
