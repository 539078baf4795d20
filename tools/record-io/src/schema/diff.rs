//! `ottla schema diff`: shows the differences between two schemas, and whether each can read the other's data.

use schemas::{Difference, Schema};
use toolkit::error::{Failure, Outcome};
use toolkit::small_file;
use toolkit::terminal_output::print_result;

use super::arguments::SchemaDiffArgs;
use super::pretty::pretty_print;
use super::references::load_schema;
use super::registry_client::RegistryClient;
use super::version_json::SchemaVersion;

/// The number of context lines around a change.
const CONTEXT_LINES: usize = 3;
/// The maximum number of line pairs to compare. Beyond it, the whole differing range is shown as changed.
const PAIRS_MAX: usize = 4_000_000;
const DIFFERENCES_SHOWN: usize = 20;

pub(super) fn run(registry: &RegistryClient, args: &SchemaDiffArgs) -> Outcome {
    let SchemaDiffArgs { subject, first, second, output } = args;
    let fetch_labeled = |version: &str| {
        let version = registry.version(subject, version)?;
        Ok::<_, Failure>((format!("{subject} version {}", version.version), version))
    };
    let (old, new) = match (first.parse::<u32>(), second) {
        (Ok(_), second) => (
            fetch_labeled(first)?,
            fetch_labeled(&second.map_or_else(|| "latest".to_owned(), |version| version.to_string()))?,
        ),
        (Err(_), Some(_)) => {
            return Err(Failure::Input(format!("{first} is not a version number; specify two versions, or a file")));
        }
        (Err(_), None) => {
            let old = fetch_labeled("latest")?;
            let new = SchemaVersion { schema: small_file::read_text(first)?, ..old.1.clone() };
            (old, (first.clone(), new))
        }
    };
    let parse = |(name, version): &(String, SchemaVersion)| {
        load_schema(registry, version).map_err(|reason| Failure::Input(format!("{name}: {reason}")))
    };
    let (old_schema, new_schema) = (parse(&old)?, parse(&new)?);
    let diff = format_diff(&pretty_print(&old_schema.text()), &pretty_print(&new_schema.text()));
    let result = serde_json::json!({
        "old": old.0,
        "new": new.0,
        "diff": diff,
        "backward_compatible": new_schema.differences(&old_schema).is_empty(),
        "forward_compatible": old_schema.differences(&new_schema).is_empty(),
    });
    if diff.is_empty() {
        return print_result(*output, &result, &format!("{} and {} are identical\n", old.0, new.0));
    }
    let compatibility = describe_compatibility(&new.0, &new_schema, &old.0, &old_schema)
        + &describe_compatibility(&old.0, &old_schema, &new.0, &new_schema);
    print_result(*output, &result, &format!("--- {}\n+++ {}\n{diff}\n{compatibility}", old.0, new.0))
}

/// Describes whether `reader` can read data written with `writer`.
fn describe_compatibility(reader_name: &str, reader: &Schema, writer_name: &str, writer: &Schema) -> String {
    let differences = reader.differences(writer);
    if differences.is_empty() {
        return format!("{reader_name} can read data written with {writer_name}\n");
    }
    let mut text = format!("{reader_name} cannot read data written with {writer_name}\n");
    for Difference { error_type, description, advice, .. } in differences.iter().take(DIFFERENCES_SHOWN) {
        let description = description.replacen("%s", "reader's", 1).replacen("%s", "writer's", 1);
        text.push_str(&format!("  {description} ({error_type})\n"));
        text.push_str(&advice.as_ref().map(|advice| format!("    to fix: {advice}\n")).unwrap_or_default());
    }
    text
}

/// Formats a diff with `-` for removed lines and `+` for added lines. Returns an empty string if the texts are equal.
fn format_diff(old: &str, new: &str) -> String {
    let (old, new): (Vec<&str>, Vec<&str>) = (old.lines().collect(), new.lines().collect());
    let lines = diff_lines(&old, &new);
    let is_change = |line: &(char, &str)| line.0 != ' ';
    let mut text = String::new();
    let mut next_change = 0;
    let mut last_change = None;
    let mut has_gap = false;
    for (index, line) in lines.iter().enumerate() {
        if next_change < index || index == 0 {
            let next = lines[index..].iter().position(is_change);
            next_change = next.map_or(usize::MAX, |next| index + next);
        }
        if is_change(line) {
            last_change = Some(index);
        }
        let is_near = next_change.saturating_sub(index) <= CONTEXT_LINES
            || last_change.is_some_and(|last| index - last <= CONTEXT_LINES);
        if !is_near {
            has_gap = true;
            continue;
        }
        if std::mem::take(&mut has_gap) {
            text.push_str("  …\n");
        }
        text.push_str(&format!("{} {}\n", line.0, line.1));
    }
    text
}

/// Returns all lines, each tagged with `-`, `+` or a space.
fn diff_lines<'a>(old: &[&'a str], new: &[&'a str]) -> Vec<(char, &'a str)> {
    let prefix_len = old.iter().zip(new).take_while(|(old, new)| old == new).count();
    let (old_rest, new_rest) = (&old[prefix_len..], &new[prefix_len..]);
    let suffix_len = old_rest.iter().rev().zip(new_rest.iter().rev()).take_while(|(old, new)| old == new).count();
    let (old_middle, new_middle) = (&old_rest[..old_rest.len() - suffix_len], &new_rest[..new_rest.len() - suffix_len]);
    let mut lines: Vec<(char, &str)> = old[..prefix_len].iter().map(|line| (' ', *line)).collect();
    lcs_diff(old_middle, new_middle, &mut lines);
    lines.extend(old_rest[old_rest.len() - suffix_len..].iter().map(|line| (' ', *line)));
    lines
}

/// Diffs the lines using their longest common subsequence (LCS).
fn lcs_diff<'a>(old: &[&'a str], new: &[&'a str], lines: &mut Vec<(char, &'a str)>) {
    if old.len().saturating_mul(new.len()) > PAIRS_MAX {
        lines.extend(old.iter().map(|line| ('-', *line)));
        lines.extend(new.iter().map(|line| ('+', *line)));
        return;
    }
    let width = new.len() + 1;
    // The LCS length for each pair of suffixes.
    let mut lcs_lengths = vec![0_u32; (old.len() + 1) * width];
    for old_index in (0..old.len()).rev() {
        for new_index in (0..new.len()).rev() {
            lcs_lengths[old_index * width + new_index] = if old[old_index] == new[new_index] {
                lcs_lengths[(old_index + 1) * width + new_index + 1] + 1
            } else {
                lcs_lengths[(old_index + 1) * width + new_index].max(lcs_lengths[old_index * width + new_index + 1])
            };
        }
    }
    let (mut old_index, mut new_index) = (0, 0);
    while old_index < old.len() || new_index < new.len() {
        if old_index < old.len() && new_index < new.len() && old[old_index] == new[new_index] {
            lines.push((' ', old[old_index]));
            (old_index, new_index) = (old_index + 1, new_index + 1);
        } else if new_index == new.len()
            || old_index < old.len()
                && lcs_lengths[(old_index + 1) * width + new_index] >= lcs_lengths[old_index * width + new_index + 1]
        {
            lines.push(('-', old[old_index]));
            old_index += 1;
        } else {
            lines.push(('+', new[new_index]));
            new_index += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn diff_shows_context_lines() {
        let old = "0\n1\n2\n3\n4\n5\n6\n7\n8\n9\n";
        let new = old.replace("5\n", "x\n5\n").replace("9\n", "");
        assert_eq!(format_diff(old, &new), "  …\n  2\n  3\n  4\n+ x\n  5\n  6\n  7\n  8\n- 9\n");
        assert_eq!(format_diff(old, old), "");
        assert_eq!(format_diff("a\nb\nc\n", "b\nc\nd\n"), "- a\n  b\n  c\n+ d\n");
    }

    #[test]
    fn diff_of_large_schemas_is_bounded() {
        let text = |prefix: &str| (0..20_000).map(|line| format!("{prefix}{line}\n")).collect::<String>();
        assert_eq!(format_diff(&text("a"), &text("b")).lines().count(), 40_000);
    }
}
