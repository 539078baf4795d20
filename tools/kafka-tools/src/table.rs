//! The table formats of Kafka's tools.

use toolkit::table::{Column, lines};

/// The minimum width of a column of names.
pub(crate) const NAME_WIDTH: usize = 15;

/// The format of the group tools, whose columns are separated by a space.
pub(crate) fn spaced(columns: &[Column]) -> String {
    lines(columns, " ").join("\n") + "\n"
}

/// Like [`spaced`], after an empty line.
pub(crate) fn paragraph(columns: &[Column]) -> String {
    format!("\n{}", spaced(columns))
}

/// The format of the newer tools, which follow each cell with a tab. The first row has the headings.
pub(crate) fn tabbed<const N: usize>(rows: &[[String; N]]) -> String {
    let Some((headings, rows)) = rows.split_first() else { return String::new() };
    let column = |(index, heading): (usize, &String)| {
        Column::fitted(heading, heading.len(), rows.iter().map(|row| row[index].clone()).collect())
    };
    lines(&headings.iter().enumerate().map(column).collect::<Vec<_>>(), "\t").join("\t\n") + "\t\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_padded_to_the_widest_cell() {
        let rows = [["Id", "Lag"], ["10000", "0"]].map(|row| row.map(str::to_owned));
        assert_eq!(tabbed(&rows), "Id   \tLag\t\n10000\t0  \t\n");
    }
}
