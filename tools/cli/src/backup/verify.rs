//! `ottla backup verify`.

use archive::{Archive, DamagedRecords, PointKey, Verification, format_time};
use client::Target;
use client::health::size;
use serde_json::json;
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::{Format, OutputArgs, print_line, print_result};

use super::cluster_requests;
use super::progress::Progress;

pub(super) async fn run(target: &Target, archive: &Archive, key: &PointKey, output: OutputArgs) -> Outcome {
    let (mut progress, mut damage) = (None, Vec::new());
    let on_block = |found: &Verification, damaged: Option<DamagedRecords<'_>>| {
        let start = || Progress::new(format!("of about {} verified", size(found.total_bytes)));
        progress.get_or_insert_with(start).update(found.bytes);
        let Some(DamagedRecords { topic, partition, offsets, problem }) = damaged else { return };
        let (first, last) = (offsets.start, offsets.end - 1);
        match output.output {
            // The exit code reports the damage too.
            Format::Table => drop(print_line(&format!("{topic}-{partition}, offsets {first} to {last}: {problem}"))),
            Format::Json => damage.push(
                json!({ "topic": topic, "partition": partition, "first_offset": first, "last_offset": last, "problem": problem }),
            ),
        }
    };
    let found = archive.verify(key, on_block).await;
    match &found {
        Ok(found) if found.damaged_blocks > 0 => cluster_requests::report_damage(target, key, &found.suspects).await,
        Err(error) if error.is_damage() => cluster_requests::report_damage(target, key, &[]).await,
        _ => {}
    }
    let found = found.map_err(|error| Failure::Input(format!("the verification is incomplete: {error}")))?;
    found.excluded_topics.iter().for_each(|topic| eprintln!("topic {topic} is excluded from the backup"));
    let result = json!({
        "time": format_time(key.time_ms),
        "generation": key.generation,
        "intact": found.damaged_blocks == 0 && found.lacks.is_none(),
        "partial": found.lacks.is_some(),
        "topics": found.topic_count,
        "excluded_topics": found.excluded_topics,
        "records": found.records,
        "bytes": found.bytes,
        "damage": damage,
    });
    let verdict =
        verdict(&format!("restore point {} of generation {}", format_time(key.time_ms), key.generation), &found);
    let printed = print_result(output, &result, verdict.as_deref().unwrap_or_default());
    verdict.and(printed)
}

fn verdict(name: &str, found: &Verification) -> Result<String, Failure> {
    if found.damaged_blocks > 0 {
        return Err(Failure::Input(format!(
            "{name} is damaged\n  put the objects back, or run `ottla backup now --full` to upload the local logs again"
        )));
    } else if let Some(lacks) = &found.lacks {
        return Err(Failure::Input(format!(
            "{name} lacks the newest records of {lacks}, which were unavailable\n  `ottla backup list --points` shows the \
             complete ones"
        )));
    }
    if found.keys.iter().any(Option::is_some) {
        let names: Vec<_> = found.keys.iter().map(|key| key.map_or("none".to_owned(), |id| id.to_string())).collect();
        eprintln!("encryption keys in use: {}", names.join(", "));
    }
    let count = |count: i64, noun: &str| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
    let (topics, records) = (count(found.topic_count as i64, "topic"), count(found.records, "record"));
    Ok(format!("{name} is intact: {topics}, {records}, {}\n", size(found.bytes)))
}
