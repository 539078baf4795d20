//! The CSV format of `--reset-offsets --from-file` and `--export`. Accepts files written by Kafka's tool, editors and
//! spreadsheets.
//!
//! A single invalid row rejects the whole file, because a partial reset is worse than none.

use std::collections::BTreeMap;

use client::TopicPartition;
use client::offset_reset::Plan;

/// The accepted cell separators. Spreadsheets write semicolons in locales with a decimal comma, and tabs when copying
/// to the clipboard.
const SEPARATORS: [char; 3] = [',', ';', '\t'];

/// Parses rows of `group,topic,partition,offset`, or of `topic,partition,offset` if `only_group` is given.
///
/// # Errors
/// Returns the first invalid line and the reason.
pub(super) fn read(text: &str, only_group: Option<&str>) -> Result<BTreeMap<String, Plan>, String> {
    let mut plans: BTreeMap<String, Plan> = BTreeMap::new();
    // The first row decides the separator and the number of columns.
    let (mut separator, mut columns) = (None, None);
    for (index, line) in config_files::lines(text).enumerate() {
        let is_empty = line.chars().all(|c| c.is_whitespace() || SEPARATORS.contains(&c) || c == '"');
        let is_excel_hint = separator.is_none() && line.len() == "sep=;".len() && line.starts_with("sep=");
        if is_empty || is_excel_hint {
            continue;
        }
        let invalid = |cause: &str| format!("line {}: {cause}: {line}", index + 1);
        let separator = *separator.get_or_insert_with(|| detect_separator(line));
        let cells = cells(line, separator).ok_or_else(|| invalid("a quoted field is missing its closing quote"))?;
        let is_first = columns.is_none();
        let columns = *columns.get_or_insert(cells.len());
        let (group, topic, partition, offset) = match (&cells[..], only_group) {
            _ if cells.len() != columns => {
                return Err(invalid(&format!("the row has {} columns, but the first row has {columns}", cells.len())));
            }
            ([topic, partition, offset], Some(group)) => (group, topic, partition, offset),
            ([group, topic, partition, offset], _) => (group.as_str(), topic, partition, offset),
            (_, Some(_)) => return Err(invalid("expected topic,partition,offset")),
            (_, None) => return Err(invalid("expected group,topic,partition,offset")),
        };
        let matches_any = |cell: &str, names: &[&str]| names.iter().any(|name| cell.eq_ignore_ascii_case(name));
        let is_header = matches_any(topic, &["topic"]) && matches_any(partition, &["partition"]);
        if is_first && is_header && matches_any(offset, &["offset", "new-offset"]) {
            continue;
        }
        let not_an_integer = |field: &str| invalid(&format!("the {field} must be an integer without separators"));
        let topic_partition =
            TopicPartition::new(topic.as_str(), partition.parse().map_err(|_| not_an_integer("partition"))?);
        let offset = offset.parse().map_err(|_| not_an_integer("offset"))?;
        if plans
            .entry(group.into())
            .or_default()
            .insert(topic_partition, offset)
            .is_some_and(|earlier| earlier != offset)
        {
            return Err(invalid("an earlier row sets a different offset for this partition"));
        }
    }
    Ok(plans)
}

/// Returns the separator that splits a row into at least three cells. The comma is tried last, because it may also be a
/// thousands separator.
fn detect_separator(line: &str) -> char {
    let fits = |separator: &char| cells(line, *separator).is_some_and(|cells| cells.len() >= 3);
    SEPARATORS.into_iter().rev().find(fits).unwrap_or(',')
}

/// Splits a row into cells (RFC 4180), trimming whitespace and dropping trailing empty cells.
fn cells(line: &str, separator: char) -> Option<Vec<String>> {
    let is_padding = |c: char| c.is_whitespace() && c != separator;
    let (mut cells, mut rest) = (Vec::new(), Some(line));
    while let Some(text) = rest.map(|text| text.trim_start_matches(is_padding)) {
        let (cell, after) = match text.strip_prefix('"') {
            Some(inside) => parse_quoted_cell(inside)?,
            None => {
                let (cell, after) = text.split_at(text.find(separator).unwrap_or(text.len()));
                (cell.trim_end().to_owned(), after)
            }
        };
        cells.push(cell);
        rest = match after.trim_start_matches(is_padding) {
            "" => None,
            after => Some(after.strip_prefix(separator)?),
        };
    }
    while cells.pop_if(|cell| cell.is_empty()).is_some() {}
    Some(cells)
}

/// Parses a quoted cell, starting after its opening quote. Returns the cell and the text after its closing quote.
fn parse_quoted_cell(mut text: &str) -> Option<(String, &str)> {
    let mut cell = String::new();
    loop {
        let (part, after) = text.split_once('"')?;
        cell.push_str(part);
        let Some(after) = after.strip_prefix('"') else { return Some((cell, after)) };
        cell.push('"');
        text = after;
    }
}

/// Formats the plans as CSV that [`read`] accepts.
pub(crate) fn write(plans: &BTreeMap<String, Plan>, has_groups: bool) -> String {
    let mut text = String::new();
    for (id, plan) in plans {
        let group = match has_groups {
            false => String::new(),
            true if id.contains(SEPARATORS) || id.contains(['"', '\n', '\r']) || id.trim() != id => {
                format!("\"{}\",", id.replace('"', "\"\""))
            }
            true => format!("{id},"),
        };
        for (topic_partition, offset) in plan {
            text.push_str(&format!("{group}{},{},{offset}\n", topic_partition.topic, topic_partition.partition));
        }
    }
    text + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan() -> Plan {
        [(TopicPartition::new("t", 0), 1200), (TopicPartition::new("t", 1), 3)].into()
    }

    #[test]
    fn editor_and_spreadsheet_csv_variants_parse_to_the_same_plan() {
        for text in [
            "t,0,1200\nt,1,3",
            "t,0,1200\r\nt,1,3\r\n\r\n",
            "t,0,1200\rt,1,3\r",
            "sep=;\nt;0;1200;\n;;;\nt;1;3;\n",
            "Topic\tPartition\tOffset\nt\t0\t1200\nt\t1\t3\n",
            "\"t\", \"0\" ,\"1200\" \n t , 1 , 3 \nt,1,3",
            "g,t,0,1200\ng,t,1,3\n",
        ] {
            assert_eq!(read(text, Some("g")), Ok([("g".to_owned(), plan())].into()), "{text:?}");
        }
    }

    #[test]
    fn one_invalid_row_rejects_the_file() {
        for (text, cause) in [
            ("orders,0,\"1,200\"\norders,1,3\n", "line 1: the offset must be an integer"),
            ("t,1,3\nt,0,1,200\n", "line 2: the row has 4 columns"),
            ("t,0,1,200\nt,1,3\n", "line 2: the row has 3 columns"),
            ("t;0;1,200,000\n", "line 1: the offset must be"),
            ("t,0,1.2E+03\n", "line 1: the offset must be"),
            ("t,0,\"1\"2\n", "line 1: a quote"),
            ("t,0,1\n\nt,0,2\n", "line 3: an earlier row"),
            ("topic,offset,partition\nt,5,0\n", "line 1: the partition must be"),
            ("t,0\n", "line 1: expected topic,partition,offset"),
        ] {
            let error = read(text, Some("g")).unwrap_err();
            assert!(error.starts_with(cause), "{text:?}: {error}");
        }
        assert!(read("t,0,5\n", None).unwrap_err().contains("expected group,topic"));
    }

    #[test]
    fn exported_csv_round_trips() {
        for group in ["g", "a,b", "a;b;c", " \"x\" "] {
            let plans = [(group.to_owned(), plan()), ("z".to_owned(), plan())].into();
            assert_eq!(read(&write(&plans, true), None), Ok(plans));
        }
    }
}
