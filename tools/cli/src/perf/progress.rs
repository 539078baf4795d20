//! Progress output on standard error: a single updating line on a terminal, otherwise one line per second.

use std::io::{self, IsTerminal, Write};

use loadgen::{IntervalStats, Phase, Progress};

use super::report::with_separators;

/// Moves the cursor to the start of the line and clears the line.
const CLEAR_LINE: &str = "\r\x1b[2K";

pub(super) struct ProgressPrinter {
    /// The prefix of each line.
    label: String,
    is_quiet: bool,
    is_terminal: bool,
    has_line: bool,
}

impl ProgressPrinter {
    pub(super) fn new(label: &str, is_quiet: bool) -> ProgressPrinter {
        ProgressPrinter { label: label.into(), is_quiet, is_terminal: io::stderr().is_terminal(), has_line: false }
    }

    pub(super) fn print(&mut self, progress: &Progress) {
        if self.is_quiet {
            return;
        }
        let text = format!("{}{}", self.label, format_progress(progress));
        // Progress output is best effort, because standard error may be closed.
        let _ = match self.is_terminal {
            true => write!(io::stderr(), "{CLEAR_LINE}{text}").and_then(|()| io::stderr().flush()),
            false => writeln!(io::stderr(), "{text}"),
        };
        self.has_line = self.is_terminal;
    }

    /// Clears the progress line from the terminal.
    pub(super) fn clear(&mut self) {
        if self.has_line {
            let _ = write!(io::stderr(), "{CLEAR_LINE}");
        }
    }
}

fn format_progress(progress: &Progress) -> String {
    let phase = match progress.phase {
        Phase::WarmingUp => "warming up",
        Phase::Measuring => "measuring",
        Phase::Draining => "draining",
    };
    let format_stats = |name: &str, stats: &Option<IntervalStats>| match stats {
        None => String::new(),
        Some(stats) => {
            let errors =
                if stats.errors > 0 { format!(", {} errors", with_separators(stats.errors)) } else { String::new() };
            let records = with_separators(stats.records as u64);
            format!("   {name} {records} records/s, {:.1} MB/s, p99 {:.2} ms{errors}", stats.megabytes, stats.p99)
        }
    };
    let (produced, consumed) =
        (format_stats("produce", &progress.produced), format_stats("consume", &progress.consumed));
    format!("{:>4} s  {phase:<10}{produced}{consumed}", progress.elapsed.as_secs())
}
