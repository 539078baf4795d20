//! `ottla schema check`: tests whether a schema is compatible with a subject, and explains any conflicts.

use std::fmt;

use security::percent_encoded;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::arguments::SchemaCheckArgs;
use super::refusal::Refusal;
use super::registry::Registry;
use super::submission;
use crate::failure::{Failure, Outcome};
use crate::output::print_as;

/// The result of a compatibility check.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Verdict {
    subject: String,
    pub(crate) compatible: bool,
    /// Whether this would be the first version.
    first: bool,
    /// The subject's compatibility level, if the registry reported it.
    level: Option<String>,
    /// The version that the schema is incompatible with.
    version: Option<u32>,
    problems: Vec<Problem>,
    /// A suggested change that would make the schema compatible.
    advice: Option<String>,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct Problem {
    /// The error type reported by the registry.
    rule: Option<String>,
    what: String,
}

/// The registry's response to a compatibility check.
#[derive(Deserialize)]
struct Answer {
    is_compatible: bool,
    #[serde(default)]
    messages: Vec<String>,
}

pub(super) fn run(registry: &Registry, args: &SchemaCheckArgs) -> Outcome {
    let mut verdict = ask(registry, &args.subject, &submission(&args.file)?)?;
    // Report a subject without versions, so that a mistyped name is noticed.
    verdict.first = verdict.compatible && registry.numbers(&args.subject)?.is_empty();
    print_as(args.output, &verdict, |verdict| format!("{verdict}\n"))?;
    if verdict.compatible { Ok(()) } else { Err(Failure::Said) }
}

/// Runs a verbose compatibility check against the registry.
pub(super) fn ask(registry: &Registry, subject: &str, submission: &Value) -> Result<Verdict, Refusal> {
    let target = format!("/compatibility/subjects/{}/versions?verbose=true", percent_encoded(subject));
    let answer = match registry.send("POST", &target, Some(submission)) {
        // Some registries return a not-found error for a subject without versions.
        Err(refusal) if refusal.is_unknown() => Answer { is_compatible: true, messages: Vec::new() },
        answer => answer?,
    };
    let mut verdict = Verdict { subject: subject.to_owned(), compatible: answer.is_compatible, ..Verdict::default() };
    answer.messages.iter().for_each(|message| verdict.read(message));
    Ok(verdict)
}

impl Verdict {
    /// Parses one of the registry's messages, such as `{errorType:'NAME', description:'Words', additionalInfo:'…'}`.
    fn read(&mut self, message: &str) {
        let inside = message.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')).unwrap_or(message);
        let quoted = |text: &str| {
            let text = text.trim();
            let text = text.strip_prefix(['\'', '"']).unwrap_or(text);
            text.strip_suffix(['\'', '"']).unwrap_or(text).to_owned()
        };
        if let Some(version) = inside.strip_prefix("oldSchemaVersion:") {
            self.version = version.trim().parse().ok();
        } else if let Some(advice) = inside.strip_prefix("advice:") {
            self.advice = Some(quoted(advice));
        } else if inside.starts_with("validateFields:") || inside.starts_with("compatibility:") {
            self.level = inside.rsplit_once("compatibility:").map(|(_, level)| quoted(level));
        } else if let Some((rule, description)) = inside.split_once("description:") {
            let rule = rule.trim_start_matches("errorType:").trim_end_matches([',', ' ']);
            let end = description.rfind(", additionalInfo:").unwrap_or(description.len());
            self.problems.push(Problem { rule: Some(quoted(rule)), what: quoted(&description[..end]) });
        } else if !inside.starts_with("oldSchema:") {
            self.problems.push(Problem { rule: None, what: inside.to_owned() });
        }
    }
}

/// Explains what a compatibility level requires.
fn meaning(level: &str) -> &'static str {
    match level {
        "BACKWARD" | "BACKWARD_TRANSITIVE" => "the new schema must be able to read data written with earlier schemas",
        "FORWARD" | "FORWARD_TRANSITIVE" => "earlier schemas must be able to read data written with the new schema",
        "FULL" | "FULL_TRANSITIVE" => "the new and earlier schemas must be able to read each other's data",
        _ => "the subject's compatibility rules apply",
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let subject = &self.subject;
        if self.first {
            return write!(f, "{subject} has no versions yet, so this schema can be registered as its first version");
        }
        if self.compatible {
            return write!(f, "the schema is compatible with {subject}");
        }
        write!(f, "the schema is incompatible with {subject}")?;
        if let Some(version) = self.version {
            write!(f, " version {version}")?;
        }
        if let Some(level) = &self.level {
            write!(f, ": with {level} compatibility, {}", meaning(level))?;
        }
        for Problem { rule, what } in &self.problems {
            write!(f, "\n  {what}")?;
            if let Some(rule) = rule {
                write!(f, " ({rule})")?;
            }
        }
        if let Some(advice) = &self.advice {
            write!(f, "\n  to fix: {advice}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_become_sentences() {
        let mut verdict = Verdict { subject: "s".into(), ..Verdict::default() };
        for message in [
            "{errorType:'READER_FIELD_MISSING_DEFAULT_VALUE', description:'There is no default for 'x'', additionalInfo:'x'}",
            "{errorType:\"PROPERTY_ADDED\", description:\"The schema is closed'}",
            "{oldSchemaVersion: 4}",
            "{oldSchema: '{\"type\":\"string\"}'}",
            "{advice: 'give 'x' a default'}",
            "{validateFields: 'false', compatibility: 'BACKWARD'}",
            "Incompatible because of different schema type",
        ] {
            verdict.read(message);
        }
        let expected = "the schema is incompatible with s version 4: with BACKWARD compatibility, the new schema must be able to read data written with earlier schemas\n  There is no default for 'x' (READER_FIELD_MISSING_DEFAULT_VALUE)\n  The schema is \
                        closed (PROPERTY_ADDED)\n  Incompatible because of different schema type\n  to fix: give 'x' \
                        a default";
        assert_eq!(verdict.to_string(), expected);
    }
}
