//! Standard output and standard error. Names and server messages are untrusted, so control characters are escaped here.

use std::io::{self, BufWriter, IsTerminal, Write};

use clap::{Args, ValueEnum};
use security::escape;
use serde::Serialize;
use serde_json::Value;

use crate::error::Outcome;

#[derive(Clone, Copy, Debug, Args)]
pub struct OutputArgs {
    /// Output format
    #[arg(short, long, value_enum, default_value_t = Format::Table)]
    pub output: Format,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    Table,
    Json,
}

/// Prints `items` as a table or as JSON, according to `--output`.
pub fn print_as<T: Serialize>(args: OutputArgs, items: &T, table: impl FnOnce(&T) -> String) -> Outcome {
    let text = match args.output {
        Format::Table => table(items),
        Format::Json => {
            let mut json = serde_json::to_string_pretty(items).map_err(io::Error::from)?;
            json.push('\n');
            json
        }
    };
    print_text(&text)
}

/// Prints the result of a change as `text`, or as JSON.
pub fn print_result(args: OutputArgs, result: &Value, text: &str) -> Outcome {
    print_as(args, result, |_| text.to_owned())
}

/// The results of a command that makes several changes. As text, each is printed at once. As JSON, they form an array, which
/// is printed even if the command fails, because those changes were made.
pub struct Results {
    args: OutputArgs,
    items: Vec<Value>,
}

impl Results {
    pub fn new(args: OutputArgs) -> Results {
        Results { args, items: Vec::new() }
    }

    pub fn add(&mut self, result: Value, line: &str) -> Outcome {
        self.items.push(result);
        self.add_detail(line)
    }

    /// Adds a line that only the text has.
    pub fn add_detail(&self, line: &str) -> Outcome {
        if self.args.output == Format::Table { print_line(line) } else { Ok(()) }
    }

    pub fn finish(self, outcome: Outcome) -> Outcome {
        let printed = print_as(self.args, &self.items, |_| String::new());
        outcome.and(printed)
    }
}

/// Prints text with its control characters escaped. Unlike `print!`, returns an error on a closed pipe instead of
/// panicking.
pub fn print_text(text: &str) -> Outcome {
    let mut stdout = io::stdout().lock();
    stdout.write_all(escape::lines(text).as_bytes())?;
    Ok(stdout.flush()?)
}

/// Prints exactly one line, escaping any line breaks in `text`.
pub fn print_line(text: &str) -> Outcome {
    print_text(&format!("{}\n", escape::line(text)))
}

/// Prints machine-readable text through [`data_writer`].
pub fn print_data(text: &str) -> Outcome {
    let mut out = data_writer();
    out.write_all(text.as_bytes())?;
    Ok(out.flush()?)
}

/// Prints to standard error, with control characters escaped.
pub fn print_stderr(text: &str) {
    let _ = io::stderr().write_all(escape::lines(text).as_bytes());
}

/// Standard output for records and other data: byte-exact into a pipe or a file, escaped on a terminal.
pub fn data_writer() -> BufWriter<Box<dyn Write + Send>> {
    match io::stdout().is_terminal() {
        true => BufWriter::new(Box::new(EscapingWriter(io::stdout()))),
        false => BufWriter::new(Box::new(io::stdout())),
    }
}

struct EscapingWriter<W>(W);

impl<W: Write> Write for EscapingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(bytes).replace("\r\n", "\n");
        self.0.write_all(escape::lines(&text).as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Joins numbers with commas.
pub fn commas(numbers: &[i32]) -> String {
    numbers.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

/// Formats a value, or returns an empty string for `None`.
pub fn or_empty<T: ToString>(value: Option<T>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_in_records_are_escaped_on_a_terminal() {
        let mut terminal = EscapingWriter(Vec::new());
        terminal.write_all(b"k\t\x1b]0;title\x07\x9b\xc3\xbc\r\n").unwrap();
        assert_eq!(String::from_utf8(terminal.0).unwrap(), "k\t\\u001b]0;title\\u0007\u{fffd}ü\n");
    }
}
