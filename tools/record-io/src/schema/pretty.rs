//! Pretty-prints JSON schemas. Short values stay on one line and each field gets its own line, so that a diff shows
//! which field changed.

use schemas::json_parser::{Quoted, Value};

const WIDTH: usize = 100;
const INDENT: usize = 2;
/// The maximum indentation depth. Deeper indentation would not be readable and would make up most of the output.
const INDENT_DEPTH_MAX: usize = 40;

/// Pretty-prints JSON and leaves any other text unchanged. The result ends with a newline.
pub(crate) fn pretty_print(text: &str) -> String {
    let Ok(document) = Value::parse(text) else { return format!("{}\n", text.trim_end()) };
    let mut out = String::with_capacity(text.len() * 2);
    write(&document, 0, 0, &mut out);
    out.push('\n');
    out
}

/// Appends `value` to `out`, on one line if it fits. `used_width` is the width already used on the current line after
/// its indentation.
fn write(value: &Value, depth: usize, used_width: usize, out: &mut String) {
    let start = out.len();
    if write_flat(value, start + WIDTH.saturating_sub(depth * INDENT + used_width), out) {
        return;
    }
    out.truncate(start);
    let new_line = |out: &mut String, depth: usize| {
        out.push('\n');
        out.extend(std::iter::repeat_n(' ', depth.min(INDENT_DEPTH_MAX) * INDENT));
    };
    match value {
        Value::Array(items) if !items.is_empty() => {
            out.push('[');
            for (index, item) in items.iter().enumerate() {
                out.push_str(if index > 0 { "," } else { "" });
                new_line(out, depth + 1);
                write(item, depth + 1, 0, out);
            }
            new_line(out, depth);
            out.push(']');
        }
        Value::Object(members) if !members.is_empty() => {
            out.push('{');
            for (index, (name, member)) in members.iter().enumerate() {
                out.push_str(if index > 0 { "," } else { "" });
                new_line(out, depth + 1);
                let name = format!("{}: ", Quoted(name));
                out.push_str(&name);
                write(member, depth + 1, name.len(), out);
            }
            new_line(out, depth);
            out.push('}');
        }
        scalar => out.push_str(&scalar.to_string()),
    }
}

/// Tries to write a value on one line without growing `out` beyond `end`. If this returns false, the caller must
/// discard the partial output.
fn write_flat(value: &Value, end: usize, out: &mut String) -> bool {
    match value {
        Value::Array(items) => {
            out.push('[');
            for (index, item) in items.iter().enumerate() {
                out.push_str(if index > 0 { ", " } else { "" });
                if matches!(item, Value::Object(_)) || !write_flat(item, end, out) {
                    return false;
                }
            }
            out.push(']');
        }
        Value::Object(members) => {
            out.push('{');
            let mut objects = 0;
            for (index, (name, member)) in members.iter().enumerate() {
                out.push_str(if index > 0 { ", " } else { "" });
                out.push_str(&format!("{}: ", Quoted(name)));
                objects += usize::from(matches!(member, Value::Object(_)));
                if objects > 1 || !write_flat(member, end, out) {
                    return false;
                }
            }
            out.push('}');
        }
        Value::String(text) if text.len() > WIDTH => return false,
        scalar => out.push_str(&scalar.to_string()),
    }
    out.len() <= end
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_values_stay_on_one_line_and_keep_their_order() {
        let long = "x".repeat(90);
        let text =
            format!(r#"{{"type":"record","name":"{long}","fields":[{{"name":"b","type":["null","long"]}}],"a":1.0}}"#);
        let expected = format!(
            "{{\n  \"type\": \"record\",\n  \"name\": \"{long}\",\n  \"fields\": [\n    {{\"name\": \"b\", \"type\": [\"null\", \"long\"]}}\n  ],\n  \"a\": 1.0\n}}\n"
        );
        assert_eq!(pretty_print(&text), expected);
        assert_eq!(pretty_print("\"string\""), "\"string\"\n");
        assert_eq!(pretty_print("syntax = \"proto3\";\n\n"), "syntax = \"proto3\";\n");
    }

    #[test]
    fn deep_and_large_schemas_are_printed_in_linear_time() {
        let depth = 250;
        let deep = format!(
            "{}{}{}",
            "[".repeat(depth),
            format!("{},1", "1,".repeat(300_000)).replace(",,", ","),
            "]".repeat(depth)
        );
        let lines = pretty_print(&deep).lines().count();
        assert!(lines > 300_000, "{lines}");
    }
}
