//! Escaping of untrusted text for terminals, logs and shells.
//!
//! Clients choose group ids, client ids and user names freely. Printed raw, such a name can rewrite an operator's screen,
//! forge a log line, or run a command when a suggested command line is pasted into a shell.

use std::borrow::Cow;
use std::fmt::{self, Display, Write};

/// Whether `c` is a control character, a line or paragraph separator, or a character that reorders bidirectional text.
fn is_unsafe(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Escapes everything that a terminal would act on, including line feeds and tabs.
///
/// The escapes are those of JSON, so compact JSON keeps its meaning.
pub fn line(text: &str) -> Cow<'_, str> {
    escape(text, is_unsafe)
}

/// Like [`line()`], but keeps line feeds and tabs: for text that is already laid out.
pub fn lines(text: &str) -> Cow<'_, str> {
    escape(text, |c| is_unsafe(c) && !matches!(c, '\n' | '\t'))
}

fn escape(text: &str, needs_escape: impl Fn(char) -> bool) -> Cow<'_, str> {
    if !text.contains(&needs_escape) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len() + 8);
    for c in text.chars() {
        match c {
            _ if !needs_escape(c) => escaped.push(c),
            '\n' | '\r' | '\t' => escaped.extend(c.escape_default()),
            _ => escaped.push_str(&format!("\\u{:04x}", u32::from(c))),
        }
    }
    Cow::Owned(escaped)
}

/// Escapes and truncates an untrusted name for logging.
pub(crate) fn sanitize_for_log(name: &str) -> String {
    const CHARACTERS_MAX: usize = 100;
    let end = name.char_indices().nth(CHARACTERS_MAX).map(|(end, _)| end);
    format!("{}{}", name[..end.unwrap_or(name.len())].escape_debug(), if end.is_some() { "…" } else { "" })
}

/// Displays a text as one shell word.
///
/// Text with control characters is written in the `$'...'` form. So is text with backticks, because Ottla's messages
/// put suggested commands between backticks.
#[derive(Clone, Copy, Debug)]
pub struct ShellWord<'a>(pub &'a str);

impl Display for ShellWord<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_bare = |c: char| c.is_ascii_alphanumeric() || "-_.:,=/@%+".contains(c);
        // Leave simple words unquoted, except those that start with `=`, which zsh expands to the path of a command.
        if !self.0.is_empty() && !self.0.starts_with('=') && self.0.chars().all(is_bare) {
            return f.write_str(self.0);
        }
        if !self.0.contains(|c| is_unsafe(c) || c == '`') {
            return write!(f, "'{}'", self.0.replace('\'', r"'\''"));
        }
        // Escape quotes and backslashes by their codes, so that a shell that does not support `$'...'` still sees one
        // harmless word.
        f.write_str("$'")?;
        for byte in self.0.bytes() {
            match byte {
                b'\n' => f.write_str(r"\n")?,
                b' '..=b'~' if !b"'\\`".contains(&byte) => f.write_char(char::from(byte))?,
                _ => write!(f, "\\{byte:03o}")?,
            }
        }
        f.write_char('\'')
    }
}

/// Displays a command's first positional argument, preceded by `--` if it would be taken for an option. All options
/// must come before this argument.
#[derive(Clone, Copy, Debug)]
pub struct ShellOperand<'a>(pub &'a str);

impl Display for ShellOperand<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", if self.0.starts_with('-') { "-- " } else { "" }, ShellWord(self.0))
    }
}

/// Displays a long option and its value, joined by `=` if the value would be taken for another option.
#[derive(Clone, Copy, Debug)]
pub struct ShellOption<'a>(pub &'a str, pub &'a str);

impl Display for ShellOption<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ShellOption(option, value) = self;
        write!(f, "{option}{}{}", if value.starts_with('-') { '=' } else { ' ' }, ShellWord(value))
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn control_characters_are_escaped_and_json_keeps_its_meaning() {
        assert_eq!(line("a\u{1b}[2J\r\n\tb\u{9b}\u{202e}ü"), r"a\u001b[2J\r\n\tb\u009b\u202eü");
        assert_eq!(lines("a\u{7}\n\tb\r"), "a\\u0007\n\tb\\r");
        let name = "\\\u{7f}\u{85}\u{1b}\u{2066}";
        let json = serde_json::to_string(name).unwrap();
        assert!(line(&json).is_ascii());
        assert_eq!(serde_json::from_str::<String>(&line(&json)).unwrap(), name);
    }

    #[test]
    fn logged_names_are_escaped_and_truncated() {
        assert_eq!(sanitize_for_log("a\nb"), "a\\nb");
        assert_eq!(sanitize_for_log(&"é".repeat(101)), format!("{}…", "é".repeat(100)));
    }

    #[test]
    fn a_shell_reads_each_name_as_one_unchanged_word() {
        let names =
            ["orders", "", "x;echo f", "$(echo f)", "`echo f`", "it's", "a\nb'\\", "\u{1b}1ü", "*", "~", "#", "=ls"];
        for name in names {
            let word = ShellWord(name).to_string();
            assert!(!word.contains(|c| is_unsafe(c) || c == '`'), "{word}");
            let output = Command::new("bash").args(["-c", &format!("printf '<%s>' {word}")]).output().unwrap();
            assert_eq!(String::from_utf8_lossy(&output.stdout), format!("<{name}>"), "{word}");
        }
    }

    #[test]
    fn a_leading_hyphen_is_not_taken_for_an_option() {
        assert_eq!([ShellOperand("g").to_string(), ShellOperand("-a b").to_string()], ["g", "-- '-a b'"]);
        assert_eq!(ShellOption("--topic", "t").to_string(), "--topic t");
        assert_eq!(ShellOption("--topic", "-t").to_string(), "--topic=-t");
    }
}
