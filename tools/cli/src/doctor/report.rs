//! Prints the findings of `ottla doctor`, one line each or as JSON.

pub(super) use client::health::{Finding, Level};
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::{Format, OutputArgs, print_as, print_text};

/// Returns the label at the start of a finding's line.
fn level_label(level: Level) -> &'static str {
    match level {
        Level::Ok => "ok",
        Level::Warn => "warn",
        Level::Fail => "FAIL",
    }
}

fn format_finding(finding: &Finding) -> String {
    let remedy = finding.cure.as_ref().map(|remedy| format!("; fix: {remedy}")).unwrap_or_default();
    // Replace line breaks and tabs, so that text received from the network cannot inject lines.
    let text = format!("{}{remedy}", finding.what).replace(['\n', '\r', '\t'], " ");
    format!("{:<4}  {:<10}  {text}\n", level_label(finding.level), finding.check)
}

/// The findings so far. In table format, each finding is printed as soon as it is added.
pub(super) struct Report {
    output: OutputArgs,
    findings: Vec<Finding>,
}

impl Report {
    pub(super) fn new(output: OutputArgs) -> Report {
        Report { output, findings: Vec::new() }
    }

    pub(super) fn add(&mut self, finding: Finding) -> Outcome {
        if self.output.output == Format::Table {
            print_text(&format_finding(&finding))?;
        }
        self.findings.push(finding);
        Ok(())
    }

    pub(super) fn add_all(&mut self, findings: impl IntoIterator<Item = Finding>) -> Outcome {
        findings.into_iter().try_for_each(|finding| self.add(finding))
    }

    /// Prints the JSON output, if requested. Returns an error if any check failed.
    pub(super) fn finish(self) -> Outcome {
        if self.output.output == Format::Json {
            print_as(self.output, &self.findings, |_| String::new())?;
        }
        match self.findings.iter().filter(|finding| finding.level == Level::Fail).count() {
            0 => Ok(()),
            failed => Err(Failure::Input(format!("{failed} of {} checks failed", self.findings.len()))),
        }
    }
}
