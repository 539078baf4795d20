//! The table format of Kafka's newer tools.

use security::escape;

/// Pads each cell to its column's width and follows it with a tab.
pub(crate) fn table<const N: usize>(rows: &[[String; N]]) -> String {
    let width = |column: usize| rows.iter().map(|row| escape::line(&row[column]).chars().count()).max().unwrap_or(0);
    let widths: [usize; N] = std::array::from_fn(width);
    let line = |row: &[String; N]| {
        let cells = row.iter().zip(widths).map(|(cell, width)| format!("{:<width$}\t", escape::line(cell)));
        cells.chain(std::iter::once("\n".to_string())).collect::<String>()
    };
    rows.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_padded_to_the_widest_cell() {
        let rows = [["Id", "Lag"], ["10000", "0"]].map(|row| row.map(str::to_owned));
        assert_eq!(table(&rows), "Id   \tLag\t\n10000\t0  \t\n");
    }
}
