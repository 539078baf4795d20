//! Progress output on standard error: a single updating line on a terminal, otherwise one line per second.

use std::io::{self, IsTerminal, Write};

use load::{IntervalStats, Phase, Progress};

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
        let text = format!("{}{}", self.label, line(progress));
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

fn line(progress: &Progress) -> String {
    let phase = match progress.phase {
        Phase::WarmingUp => "warming up",
        Phase::Measuring => "measuring",
        Phase::Draining => "draining",
    };
    let side = |name: &str, pace: &Option<IntervalStats>| match pace {
        None => String::new(),
        Some(pace) => {
            let errors =
                if pace.errors > 0 { format!(", {} errors", with_separators(pace.errors)) } else { String::new() };
            let records = with_separators(pace.records as u64);
            format!("   {name} {records} records/s, {:.1} MB/s, p99 {:.2} ms{errors}", pace.megabytes, pace.p99)
        }
    };
    let (produced, consumed) = (side("produce", &progress.produced), side("consume", &progress.consumed));
    format!("{:>4} s  {phase:<10}{produced}{consumed}", progress.elapsed.as_secs())
}
