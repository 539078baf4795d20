//! Plain-text tables with aligned columns.

use std::fmt;

use security::escape;

const GAP: &str = "  ";

/// A table with headings. Numbers are right-aligned and text is left-aligned.
pub(crate) struct Table {
    headings: Vec<&'static str>,
    rows: Vec<Vec<String>>,
}

impl Table {
    pub(crate) fn new(headings: &[&'static str]) -> Table {
        Table { headings: headings.to_vec(), rows: Vec::new() }
    }

    /// Adds a row. Empty and missing cells are printed as a dash, so that the output can be split on whitespace.
    pub(crate) fn row<const N: usize>(&mut self, cells: [String; N]) {
        self.rows.push(cells.iter().map(|cell| escape::line(cell).into_owned()).collect());
    }

    fn cell(row: &[String], column: usize) -> &str {
        row.get(column).map(String::as_str).filter(|cell| !cell.is_empty()).unwrap_or("-")
    }

    fn write_line<'a>(f: &mut fmt::Formatter<'_>, columns: &[Column], cell: impl Fn(usize) -> &'a str) -> fmt::Result {
        let mut line = String::new();
        for (index, column) in columns.iter().enumerate() {
            let width = column.width;
            let text = cell(index);
            let padded = if column.is_number { format!("{text:>width$}") } else { format!("{text:<width$}") };
            line.push_str(if index == 0 { "" } else { GAP });
            line.push_str(&padded);
        }
        writeln!(f, "{}", line.trim_end())
    }
}

struct Column {
    /// The column's width in characters.
    width: usize,
    is_number: bool,
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let column = |(index, heading): (usize, &&str)| {
            let cells = || self.rows.iter().map(|row| Table::cell(row, index));
            let widest = cells().map(|cell| cell.chars().count()).max().unwrap_or(0);
            let is_number = cells().all(|cell| cell == "-" || cell.parse::<i64>().is_ok());
            Column { width: widest.max(heading.len()), is_number: is_number && !self.rows.is_empty() }
        };
        let columns: Vec<Column> = self.headings.iter().enumerate().map(column).collect();
        Table::write_line(f, &columns, |index| self.headings[index])?;
        self.rows.iter().try_for_each(|row| Table::write_line(f, &columns, |index| Table::cell(row, index)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_align_right_text_left_and_empty_cells_are_dashes() {
        let mut table = Table::new(&["NAME", "N", "NOTE"]);
        table.row(["a".into(), "7".into(), String::new()]);
        table.row(["größer".into(), "100".into(), "x".into()]);
        table.row(["b".into()]);
        let expected = ["NAME      N  NOTE", "a         7  -", "größer  100  x", "b         -  -", ""];
        assert_eq!(table.to_string(), expected.join("\n"));
    }

    #[test]
    fn empty_table_prints_only_headings() {
        assert_eq!(Table::new(&["NAME", "N"]).to_string(), "NAME  N\n");
    }
}
