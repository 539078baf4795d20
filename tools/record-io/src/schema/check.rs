//! `ottla schema check`: tests whether a schema is compatible with a subject, and explains any conflicts.

use std::fmt;

use http_client::percent_encoded;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use toolkit::error::{Failure, Outcome};
use toolkit::registry_error::RegistryError;
use toolkit::terminal_output::print_as;

use super::arguments::SchemaCheckArgs;
use super::registry_client::RegistryClient;
use super::request_body;

/// The result of a compatibility check.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct CompatibilityReport {
    subject: String,
    pub compatible: bool,
    /// Whether the checked schema would be the subject's first version.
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
    #[serde(rename = "what")]
    description: String,
}

/// The registry's response to a compatibility check.
#[derive(Deserialize)]
struct CompatibilityResponse {
    is_compatible: bool,
    #[serde(default)]
    messages: Vec<String>,
}

pub(super) fn run(registry: &RegistryClient, args: &SchemaCheckArgs) -> Outcome {
    let mut report = check_compatibility(registry, &args.subject, &request_body(&args.file)?)?;
    // Tell the user if the subject has no versions, because a mistyped subject name would otherwise pass the check
    // unnoticed.
    report.first = report.compatible && registry.version_numbers(&args.subject)?.is_empty();
    print_as(args.output, &report, |report| format!("{report}\n"))?;
    if report.compatible { Ok(()) } else { Err(Failure::AlreadyReported) }
}

/// Runs a verbose compatibility check against the registry.
pub(super) fn check_compatibility(
    registry: &RegistryClient,
    subject: &str,
    body: &Value,
) -> Result<CompatibilityReport, RegistryError> {
    let target = format!("/compatibility/subjects/{}/versions?verbose=true", percent_encoded(subject));
    let response = match registry.send("POST", &target, Some(body)) {
        // Some registries return a not-found error for a subject without versions.
        Err(error) if error.is_not_found() => CompatibilityResponse { is_compatible: true, messages: Vec::new() },
        response => response?,
    };
    let mut report = CompatibilityReport {
        subject: subject.to_owned(),
        compatible: response.is_compatible,
        ..CompatibilityReport::default()
    };
    response.messages.iter().for_each(|message| report.add_message(message));
    Ok(report)
}

impl CompatibilityReport {
    /// Parses one of the registry's messages, such as `{errorType:'NAME', description:'TEXT', additionalInfo:'…'}`.
    fn add_message(&mut self, message: &str) {
        let inside = message.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')).unwrap_or(message);
        let unquote = |text: &str| {
            let text = text.trim();
            let text = text.strip_prefix(['\'', '"']).unwrap_or(text);
            text.strip_suffix(['\'', '"']).unwrap_or(text).to_owned()
        };
        if let Some(version) = inside.strip_prefix("oldSchemaVersion:") {
            self.version = version.trim().parse().ok();
        } else if let Some(advice) = inside.strip_prefix("advice:") {
            self.advice = Some(unquote(advice));
        } else if inside.starts_with("validateFields:") || inside.starts_with("compatibility:") {
            self.level = inside.rsplit_once("compatibility:").map(|(_, level)| unquote(level));
        } else if let Some((rule, description)) = inside.split_once("description:") {
            let rule = rule.trim_start_matches("errorType:").trim_end_matches([',', ' ']);
            let end = description.rfind(", additionalInfo:").unwrap_or(description.len());
            self.problems.push(Problem { rule: Some(unquote(rule)), description: unquote(&description[..end]) });
        } else if !inside.starts_with("oldSchema:") {
            self.problems.push(Problem { rule: None, description: inside.to_owned() });
        }
    }
}

/// Explains what a compatibility level requires.
fn explain_level(level: &str) -> &'static str {
    match level {
        "BACKWARD" | "BACKWARD_TRANSITIVE" => "the new schema must be able to read data written with earlier schemas",
        "FORWARD" | "FORWARD_TRANSITIVE" => "earlier schemas must be able to read data written with the new schema",
        "FULL" | "FULL_TRANSITIVE" => "the new and earlier schemas must be able to read each other's data",
        _ => "the subject's compatibility rules apply",
    }
}

impl fmt::Display for CompatibilityReport {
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
            write!(f, ": with {level} compatibility, {}", explain_level(level))?;
        }
        for Problem { rule, description } in &self.problems {
            write!(f, "\n  {description}")?;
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
    fn registry_messages_are_formatted_as_sentences() {
        let mut report = CompatibilityReport { subject: "s".into(), ..CompatibilityReport::default() };
        for message in [
            "{errorType:'READER_FIELD_MISSING_DEFAULT_VALUE', description:'There is no default for 'x'', additionalInfo:'x'}",
            "{errorType:\"PROPERTY_ADDED\", description:\"The schema is closed'}",
            "{oldSchemaVersion: 4}",
            "{oldSchema: '{\"type\":\"string\"}'}",
            "{advice: 'give 'x' a default'}",
            "{validateFields: 'false', compatibility: 'BACKWARD'}",
            "Incompatible because of different schema type",
        ] {
            report.add_message(message);
        }
        let expected = "the schema is incompatible with s version 4: with BACKWARD compatibility, the new schema must be able to read data written with earlier schemas\n  There is no default for 'x' (READER_FIELD_MISSING_DEFAULT_VALUE)\n  The schema is \
                        closed (PROPERTY_ADDED)\n  Incompatible because of different schema type\n  to fix: give 'x' \
                        a default";
        assert_eq!(report.to_string(), expected);
    }
}
