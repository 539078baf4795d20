//! Plain-text tables with aligned columns.

use std::fmt;

use security::escape;

/// A column of a table. It holds its cells escaped, so that its width counts the characters that are printed.
pub struct Column {
    /// The heading, followed by the cells.
    texts: Vec<String>,
    /// The width in characters. A longer text moves the rest of its line to the right.
    width: usize,
    is_right_aligned: bool,
}

impl Column {
    /// A column that is padded to `width`.
    pub fn fixed(heading: &str, width: usize, cells: Vec<String>) -> Column {
        let texts = [heading].into_iter().chain(cells.iter().map(String::as_str));
        Column { texts: texts.map(|text| escape::line(text).into_owned()).collect(), width, is_right_aligned: false }
    }

    /// A column that is padded to its widest cell, and at least to `min_width`.
    pub fn fitted(heading: &str, min_width: usize, cells: Vec<String>) -> Column {
        let column = Column::fixed(heading, min_width, cells);
        let width = column.texts[1..].iter().map(|text| text.chars().count()).fold(min_width, usize::max);
        Column { width, ..column }
    }

    /// A column without padding, for the end of a line.
    pub fn unpadded(heading: &str, cells: Vec<String>) -> Column {
        Column::fixed(heading, 0, cells)
    }
}

/// Returns the lines of a table, without line breaks. The columns have equally many cells.
pub fn lines(columns: &[Column], separator: &str) -> Vec<String> {
    let line = |row: usize| {
        let padded = columns.iter().map(|Column { texts, width, is_right_aligned }| match is_right_aligned {
            true => format!("{:>width$}", texts[row]),
            false => format!("{:<width$}", texts[row]),
        });
        padded.collect::<Vec<_>>().join(separator)
    };
    (0..columns.first().map_or(0, |column| column.texts.len())).map(line).collect()
}

/// A table of Ottla's own commands. Numbers are right-aligned and text is left-aligned.
pub struct Table {
    headings: Vec<&'static str>,
    rows: Vec<Vec<String>>,
}

impl Table {
    pub fn new(headings: &[&'static str]) -> Table {
        Table { headings: headings.to_vec(), rows: Vec::new() }
    }

    /// Adds a row. Empty and missing cells are printed as a dash, so that the output can be split on whitespace.
    pub fn row<const N: usize>(&mut self, cells: [String; N]) {
        self.rows.push(cells.into());
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let column = |(index, heading): (usize, &&str)| {
            let cell =
                |row: &Vec<String>| row.get(index).filter(|cell| !cell.is_empty()).map_or("-".into(), String::clone);
            let cells: Vec<String> = self.rows.iter().map(cell).collect();
            let is_number = !cells.is_empty() && cells.iter().all(|cell| cell == "-" || cell.parse::<i64>().is_ok());
            Column { is_right_aligned: is_number, ..Column::fitted(heading, heading.len(), cells) }
        };
        let columns: Vec<Column> = self.headings.iter().enumerate().map(column).collect();
        lines(&columns, "  ").iter().try_for_each(|line| writeln!(f, "{}", line.trim_end()))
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
    fn long_cell_widens_only_a_fitted_column_and_is_escaped() {
        let cells = || vec!["a\nb".to_owned(), "c".to_owned()];
        let columns = [Column::fitted("A", 2, cells()), Column::fixed("B", 2, cells()), Column::unpadded("C", cells())];
        assert_eq!(lines(&columns, "|"), ["A   |B |C", r"a\nb|a\nb|a\nb", "c   |c |c"]);
    }

    #[test]
    fn empty_table_prints_only_headings() {
        assert_eq!(Table::new(&["NAME", "N"]).to_string(), "NAME  N\n");
    }
}
