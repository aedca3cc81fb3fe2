//! Aligns text in columns.

/// The alignment of a column.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Align {
    Left,
    Right,
}

/// Formats rows as lines with aligned columns, separated by two spaces. Lines have no trailing
/// spaces.
pub(crate) fn columns<const N: usize>(align: [Align; N], rows: &[[String; N]]) -> Vec<String> {
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..N).map(width).collect();
    let cell = |(column, text): (usize, &String)| match align[column] {
        Align::Left => format!("{text:<width$}", width = widths[column]),
        Align::Right => format!("{text:>width$}", width = widths[column]),
    };
    rows.iter().map(|row| Vec::from_iter(row.iter().enumerate().map(cell)).join("  ").trim_end().to_owned()).collect()
}

/// Like [`columns`], below a line of titles. A title that begins with `>` aligns its column right.
pub(crate) fn titled<const N: usize>(titles: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> Vec<String> {
    let align = titles.map(|title| if title.starts_with('>') { Align::Right } else { Align::Left });
    let head = titles.map(|title| title.trim_start_matches('>').to_owned());
    columns(align, &Vec::from_iter([head].into_iter().chain(rows)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_stand_below_each_other() {
        let rows = [["n1", "0"], ["žluť-7", "1000"]].map(|row| row.map(str::to_owned));
        assert_eq!(titled(["NODE", ">LAG"], rows), ["NODE     LAG", "n1         0", "žluť-7  1000"]);
    }
}
