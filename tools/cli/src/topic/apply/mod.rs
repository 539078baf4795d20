//! `ottla topic apply`: idempotently creates and updates topics to match their declarations.
//!
//! The `config-files` crate reads the files and computes the changes, and `requests.rs` sends the requests. A failure for
//! one topic does not stop the others.

pub(crate) mod requests;

use std::path::PathBuf;

use clap::Args;
use client::Cluster;
use config_files::{Change, DeclaredTopic, KeptSetting, ParsedTopic, Plan};
use serde::Serialize;
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::{Format, OutputArgs, print_as, print_text};

use crate::declaration_files;

#[derive(Debug, Args)]
pub(crate) struct TopicApplyArgs {
    /// A YAML or JSON file, a directory of such files, or - for standard input (repeatable)
    #[arg(short, long = "file", value_name = "FILE|DIR|-", required = true)]
    pub(crate) files: Vec<PathBuf>,
    /// Print the changes without applying them
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

/// The result for one topic.
#[derive(Serialize)]
struct ApplyResult {
    topic: String,
    /// The location of the declaration, as `FILE:LINE`.
    source: String,
    result: ApplyStatus,
    /// The differences from the existing topic. For a new topic, all its declared settings.
    changes: Vec<Change>,
    kept: Vec<KeptSetting>,
    error: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum ApplyStatus {
    Created,
    Changed,
    Unchanged,
    Failed,
}

pub(crate) async fn run(cluster: &Cluster, args: &TopicApplyArgs) -> Outcome {
    let (topics, mut applied) = declarations(args)?;
    let is_text = args.output.output == Format::Table;
    for topic in topics {
        let entry = apply(cluster, &topic, args.dry_run).await;
        if is_text {
            print_result(&entry, args.dry_run)?;
            entry.kept.iter().try_for_each(|kept| print_text(&format!("{}: {kept}\n", entry.topic)))?;
        }
        applied.push(entry);
    }
    if !is_text {
        print_as(args.output, &applied, |_| String::new())?;
    }
    let failed = applied.iter().filter(|entry| entry.result == ApplyStatus::Failed).count();
    match (failed, applied.len()) {
        (0, 0) => Err(Failure::Input("the input declares no topics".into())),
        (0, _) => Ok(()),
        (failed, all) => Err(Failure::Input(format!("{failed} of {all} topics failed; the others were processed"))),
    }
}

/// Returns the valid topic declarations and the results for the invalid ones. Prints a notice for each skipped
/// resource.
fn declarations(args: &TopicApplyArgs) -> Result<(Vec<DeclaredTopic>, Vec<ApplyResult>), Failure> {
    let mut topics = Vec::new();
    let mut failed = Vec::new();
    let mut sources = Vec::new();
    for path in &args.files {
        sources.extend(declaration_files::read(path)?);
    }
    for found in config_files::read(&sources) {
        match found {
            ParsedTopic::Topic(topic) => topics.push(topic),
            ParsedTopic::Skipped { description, location } => eprintln!("ottla: skipped {description} ({location})"),
            ParsedTopic::Invalid { description, location, reason } => {
                let (result, source) = (ApplyStatus::Failed, location.to_string());
                let (changes, kept) = (Vec::new(), Vec::new());
                let entry = ApplyResult { topic: description, source, result, changes, kept, error: Some(reason) };
                if args.output.output == Format::Table {
                    print_failure(&entry);
                }
                failed.push(entry);
            }
        }
    }
    Ok((topics, failed))
}

async fn apply(cluster: &Cluster, topic: &DeclaredTopic, dry_run: bool) -> ApplyResult {
    let existing = requests::existing(cluster, topic).await;
    let kept = match &existing {
        Ok(Some((_, existing))) => config_files::kept_settings(topic, existing),
        _ => Vec::new(),
    };
    let (result, changes, error) = match existing {
        Err(error) => (ApplyStatus::Failed, Vec::new(), Some(Failure::from(error))),
        Ok(existing) => match config_files::plan(topic, existing.as_ref().map(|(_, existing)| existing)) {
            Plan::Unchanged => (ApplyStatus::Unchanged, Vec::new(), None),
            Plan::Reject(reason) => (ApplyStatus::Failed, Vec::new(), Some(Failure::Input(reason))),
            Plan::Create => {
                let error = requests::create(cluster, topic, dry_run).await.err().map(Failure::from);
                (ApplyStatus::Created, initial_settings(topic), error)
            }
            Plan::Change(changes) => {
                let error = requests::change(cluster, &topic.name, &changes, dry_run).await.err();
                (ApplyStatus::Changed, changes, error)
            }
        },
    };
    let result = if error.is_some() { ApplyStatus::Failed } else { result };
    let changes = if error.is_some() { Vec::new() } else { changes };
    let error = error.map(|failure| failure.with_remedy());
    ApplyResult { topic: topic.name.clone(), source: topic.location.to_string(), result, changes, kept, error }
}

/// Lists a new topic's declared settings as changes.
fn initial_settings(topic: &DeclaredTopic) -> Vec<Change> {
    let numbers = [
        (config_files::PARTITIONS, topic.partitions.map(|count| count.to_string())),
        (config_files::REPLICAS, topic.replicas.map(|count| count.to_string())),
    ];
    let numbers = numbers.into_iter().filter_map(|(name, to)| to.map(|to| (name.to_string(), to)));
    let settings = topic.config.iter().map(|(name, value)| (name.clone(), value.clone()));
    numbers.chain(settings).map(|(name, to)| Change { name, from: None, to: Some(to) }).collect()
}

/// Prints a topic's result on one line, followed by a diff in a dry run.
fn print_result(entry: &ApplyResult, dry_run: bool) -> Outcome {
    let name = &entry.topic;
    let changes = entry.changes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    match (entry.result, dry_run) {
        (ApplyStatus::Failed, _) => {
            print_failure(entry);
            Ok(())
        }
        (ApplyStatus::Unchanged, _) => print_text(&format!("{name}: unchanged\n")),
        (ApplyStatus::Created, false) => print_text(&format!("{name}: created\n")),
        (ApplyStatus::Changed, false) => print_text(&format!("{name}: changed: {changes}\n")),
        (ApplyStatus::Created, true) => {
            print_text(&format!("{name}: would be created\n{}", format_diff(&entry.changes)))
        }
        (ApplyStatus::Changed, true) => {
            print_text(&format!("{name}: would be changed\n{}", format_diff(&entry.changes)))
        }
    }
}

fn print_failure(entry: &ApplyResult) {
    eprintln!("ottla: {} ({}): {}", entry.topic, entry.source, entry.error.as_deref().unwrap_or_default());
}

fn format_diff(changes: &[Change]) -> String {
    let line = |sign: char, name: &str, value: &Option<String>| {
        value.as_ref().map_or_else(String::new, |value| format!("  {sign} {name}: {value}\n"))
    };
    changes.iter().map(|c| line('-', &c.name, &c.from) + &line('+', &c.name, &c.to)).collect()
}
