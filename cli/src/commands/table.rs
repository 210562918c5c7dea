//! Aligned columns without borders, for reading and for `awk`.

use std::io::{self, BufWriter, Write};

use tabwriter::TabWriter;

use crate::text::escape;

/// Prints a header and one line per row. Control characters in cells are escaped.
pub(super) fn print<const COLUMNS: usize>(
    out: &mut dyn Write,
    header: [&str; COLUMNS],
    rows: impl IntoIterator<Item = [impl AsRef<str>; COLUMNS]>,
) -> io::Result<()> {
    let mut table = TabWriter::new(Vec::new()).minwidth(0);
    write_row(&mut table, &header)?;
    for row in rows {
        write_row(&mut table, &row)?;
    }
    let aligned = table.into_inner().map_err(io::Error::other)?;
    let mut out = BufWriter::new(out);
    // Trim each line, because an empty last cell leaves the previous cell's padding at its end.
    for line in aligned.split_inclusive(|&byte| byte == b'\n') {
        out.write_all(line.trim_ascii_end())?;
        out.write_all(b"\n")?;
    }
    out.flush()
}

fn write_row(table: &mut impl Write, cells: &[impl AsRef<str>]) -> io::Result<()> {
    for (column, cell) in cells.iter().enumerate() {
        if column > 0 {
            table.write_all(b"\t")?;
        }
        table.write_all(escape::line(cell.as_ref()).as_bytes())?;
    }
    table.write_all(b"\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_line_up_whatever_the_cells_hold() {
        let rows = [["東京", "", "x"], ["a\tb\n", "1", ""]];
        let mut text = Vec::new();
        print(&mut text, ["NAME", "N", "TAGS"], rows).unwrap();
        assert_eq!(
            String::from_utf8(text).unwrap(),
            "NAME    N  TAGS\n東京       x\na\\tb\\n  1\n"
        );
    }
}
