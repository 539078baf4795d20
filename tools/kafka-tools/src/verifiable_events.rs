//! Helpers shared by the verifiable tools: JSON event lines and argparse-style errors.

use std::str::FromStr;

use serde::Serialize;
use toolkit::clock::now_ms;
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::print_text;

use super::flags::ParsedArgs;

#[derive(Serialize)]
struct EventLine<'a, T: Serialize> {
    timestamp: i64,
    name: &'a str,
    #[serde(flatten)]
    fields: T,
}

/// An event without additional fields.
#[derive(Serialize)]
pub(crate) struct EmptyEvent {}

/// Prints an event immediately as one line of JSON.
pub(crate) fn print_event(name: &str, fields: impl Serialize) -> Outcome {
    let mut line =
        serde_json::to_string(&EventLine { timestamp: now_ms(), name, fields }).map_err(std::io::Error::from)?;
    line.push('\n');
    print_text(&line)
}

/// Builds a usage error in the format of Kafka's argparse-based tools.
pub(crate) fn argument_error(tool: &str, text: &str) -> Failure {
    Failure::Usage(format!("{tool}: error: {text}"))
}

/// Parses a numeric option, with an argparse-style error.
pub(crate) fn number<T: FromStr>(parsed: &ParsedArgs, tool: &str, flag: &str) -> Result<Option<T>, Failure> {
    let number = |text: &str| {
        let invalid = || argument_error(tool, &format!("argument --{flag}: could not convert '{text}' to a number"));
        text.parse().map_err(|_| invalid())
    };
    parsed.value(flag)?.map(number).transpose()
}
