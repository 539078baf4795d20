//! Formats log lines as text or JSON.

use std::borrow::Cow;
use std::fmt::{self, Debug};
use std::time::Instant;

use security::escape;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::fmt::format::{Format, Full, Writer};
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

use super::rate_limit::RateLimiter;

/// Log events with this `tracing` name keep their line breaks. Such events must contain no client-supplied text.
pub const MULTILINE: &str = "multiline";

/// The maximum length of a text line or a JSON string field, in bytes. Clients control some logged values, and a
/// client id alone can be 32 KiB.
const TEXT_MAX_BYTES: usize = 4096;

/// The event formatter, which also rate-limits repeated lines.
pub(super) struct LineFormatter {
    text: Format<Full, SystemTime>,
    is_json: bool,
    rate_limiter: RateLimiter,
}

impl LineFormatter {
    pub(super) fn new(is_json: bool) -> LineFormatter {
        LineFormatter { text: Format::default().with_target(false), is_json, rate_limiter: RateLimiter::default() }
    }

    fn write_suppressed_notice(&self, writer: &mut Writer<'_>, count: u64) -> fmt::Result {
        let message = format!("suppressed {count} log lines like the next one");
        if self.is_json {
            write!(writer, "{{\"time\":\"")?;
            SystemTime.format_time(writer)?;
            return writeln!(
                writer,
                "\",\"level\":\"WARN\",\"target\":\"broker::logging\",\"message\":\"{message}\"}}"
            );
        }
        SystemTime.format_time(writer)?;
        writeln!(writer, "  WARN {message}")
    }
}

impl<S, N> FormatEvent<S, N> for LineFormatter
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(&self, context: &FmtContext<'_, S, N>, mut writer: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        let metadata = event.metadata();
        // Do not rate-limit DEBUG and TRACE: an operator who enables them wants every line.
        if *metadata.level() <= Level::INFO {
            match self.rate_limiter.admit(metadata.callsite(), Instant::now()) {
                None => return Ok(()),
                Some(0) => {}
                Some(suppressed) => self.write_suppressed_notice(&mut writer, suppressed)?,
            }
        }
        if !self.is_json {
            let mut line = String::new();
            self.text.format_event(context, Writer::new(&mut line), event)?;
            // Prevents log injection: client-supplied text must not add line breaks or terminal escape sequences.
            let escape = if metadata.name() == MULTILINE { escape::lines } else { escape::line };
            return writeln!(writer, "{}", truncate(&escape(line.trim_end_matches('\n'))));
        }
        write!(writer, "{{\"time\":\"")?;
        SystemTime.format_time(&mut writer)?;
        write!(writer, "\",\"level\":\"{}\",\"target\":\"{}\"", metadata.level(), metadata.target())?;
        let mut fields = JsonFields { writer: &mut writer, result: Ok(()) };
        event.record(&mut fields);
        fields.result?;
        writeln!(writer, "}}")
    }
}

/// Truncates `text` to `TEXT_MAX_BYTES`, noting how much was omitted.
fn truncate(text: &str) -> Cow<'_, str> {
    if text.len() <= TEXT_MAX_BYTES {
        return Cow::Borrowed(text);
    }
    let kept = text.floor_char_boundary(TEXT_MAX_BYTES);
    Cow::Owned(format!("{}… and {} more bytes", &text[..kept], text.len() - kept))
}

/// Writes an event's fields, including the message, into an open JSON object.
struct JsonFields<'a, 'w> {
    writer: &'a mut Writer<'w>,
    result: fmt::Result,
}

impl JsonFields<'_, '_> {
    fn write_field(&mut self, field: &Field, value: fmt::Arguments<'_>) {
        if self.result.is_ok() {
            self.result = write!(self.writer, ",\"{}\":{value}", field.name());
        }
    }

    fn write_string(&mut self, field: &Field, write_string: &str) {
        // Serializing a string cannot fail.
        let quoted = serde_json::to_string(&truncate(write_string)).unwrap_or_default();
        self.write_field(field, format_args!("{}", escape::line(&quoted)));
    }
}

impl Visit for JsonFields<'_, '_> {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.write_string(field, &format!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.write_string(field, value);
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.write_field(field, format_args!("{value}"));
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.write_field(field, format_args!("{value}"));
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.write_field(field, format_args!("{value}"));
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        // JSON has no numbers for infinity and NaN.
        if value.is_finite() {
            self.write_field(field, format_args!("{value}"))
        } else {
            self.write_string(field, &value.to_string())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_text_is_truncated_at_char_boundary_with_note() {
        assert_eq!(truncate("short"), "short");
        let long = format!("x{}", "ä".repeat(TEXT_MAX_BYTES));
        let truncated = truncate(&long);
        assert!(
            truncated.len() < TEXT_MAX_BYTES + 40 && truncated.ends_with("… and 4098 more bytes"),
            "{}",
            truncated.len()
        );
    }
}
