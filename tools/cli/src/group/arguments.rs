//! The command-line arguments of `ottla group`.

use clap::{Args, Subcommand};
use client::StartOffset;
use toolkit::clock::parse_timestamp_ms;
use toolkit::terminal_output::OutputArgs;

#[derive(Debug, Subcommand)]
pub(crate) enum GroupCommand {
    /// List consumer groups and share groups; exits with 1 if an unavailable coordinator leaves the list incomplete
    #[command(visible_alias = "ls")]
    List(OutputArgs),
    /// Show the members, offsets and lag of a group; exits with 1 if a partition is unavailable
    Describe(GroupDescribeArgs),
    /// Show the lag of a consumer group over the last hour
    History(GroupDescribeArgs),
    /// Reset the offsets of an inactive group; commits them immediately unless you pass --dry-run
    #[command(visible_alias = "reset-offsets")]
    Reset(GroupResetArgs),
    /// Delete inactive groups and their offsets
    #[command(visible_alias = "rm")]
    Delete(GroupDeleteArgs),
    /// Delete a group's committed offsets for topics that it no longer consumes
    DeleteOffsets(GroupDeleteOffsetsArgs),
}

#[derive(Debug, Args)]
pub(crate) struct GroupDescribeArgs {
    /// Group ID
    pub(crate) group: String,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct GroupResetArgs {
    /// Group ID
    pub(crate) group: String,
    /// New offset: earliest, latest, an offset, a shift such as +100 or -100, or a UTC time such as 2026-01-31T12:00;
    /// a target outside the log is moved to its start or end, with a warning
    #[arg(long, value_name = "TARGET", required = true, allow_hyphen_values = true, value_parser = parse_reset_target)]
    pub(crate) to: ResetTarget,
    /// Reset only this topic or these partitions (repeatable) [default: all partitions with a committed offset]
    #[arg(long = "topic", value_name = "TOPIC[:0,1]")]
    pub(crate) topics: Vec<String>,
    /// Create the group as a share group if it does not exist
    #[arg(long)]
    pub(crate) share: bool,
    /// Show the new offsets, and how many records would be replayed or skipped, without committing
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct GroupDeleteArgs {
    /// Group IDs
    #[arg(required = true, value_name = "GROUP")]
    pub(crate) groups: Vec<String>,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct GroupDeleteOffsetsArgs {
    /// Group ID
    pub(crate) group: String,
    /// Topics, each optionally with a list of partitions
    #[arg(required = true, value_name = "TOPIC[:0,1]")]
    pub(crate) topics: Vec<String>,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

/// The target of an offset reset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ResetTarget {
    Absolute(StartOffset),
    /// A shift by this many records, forward or backward.
    Shift(i64),
}

fn parse_reset_target(text: &str) -> Result<ResetTarget, String> {
    let number = text.parse::<i64>();
    Ok(match text {
        "earliest" => ResetTarget::Absolute(StartOffset::Earliest),
        "latest" => ResetTarget::Absolute(StartOffset::Latest),
        _ if text.starts_with(['+', '-']) => {
            ResetTarget::Shift(number.map_err(|_| "expected a number of records after the sign, such as -100")?)
        }
        _ => match (number, parse_timestamp_ms(text)) {
            (Ok(offset), _) => ResetTarget::Absolute(StartOffset::At(offset)),
            (_, Some(timestamp_ms)) => ResetTarget::Absolute(StartOffset::Time(timestamp_ms.max(0))),
            _ => {
                return Err("expected earliest, latest, an offset, a shift such as +100 or -100, or a time such as \
                 2026-01-31T12:00"
                    .into());
            }
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reset_target_is_a_keyword_offset_shift_or_time() {
        assert_eq!(parse_reset_target("earliest"), Ok(ResetTarget::Absolute(StartOffset::Earliest)));
        assert_eq!(parse_reset_target("7"), Ok(ResetTarget::Absolute(StartOffset::At(7))));
        assert_eq!(
            [parse_reset_target("+7"), parse_reset_target("-7")],
            [Ok(ResetTarget::Shift(7)), Ok(ResetTarget::Shift(-7))]
        );
        assert_eq!(
            parse_reset_target("2000-02-29T12:30:15Z"),
            Ok(ResetTarget::Absolute(StartOffset::Time(951_827_415_000)))
        );
        for wrong in ["", "now", "+", "-x", "7.5", "2000-02-29"] {
            assert!(parse_reset_target(wrong).is_err(), "{wrong}");
        }
    }
}
