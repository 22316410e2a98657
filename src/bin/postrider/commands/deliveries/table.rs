//! Formats tables for people: aligned, and fitted to the width of a terminal.

use std::io::{self, IsTerminal};

use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

use crate::shell::escape_controls;

/// A column's heading, and the minimum width at which its cells are still of use.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Column {
    pub(crate) heading: &'static str,
    pub(crate) min_width: usize,
}

const COLUMN_GAP: &str = "  ";
/// Stands before each further line of a row.
const CONTINUATION_INDENT: &str = "  ";

/// A table whose rows have a cell for each column.
#[derive(Debug)]
pub(crate) struct Table<const N: usize> {
    columns: [Column; N],
    rows: Vec<[String; N]>,
}

/// The width of the terminal, or `None` if stdout is not a terminal.
pub(crate) fn terminal_width() -> Option<usize> {
    if !io::stdout().is_terminal() {
        return None;
    }
    terminal_size::terminal_size().map(|(width, _)| usize::from(width.0))
}

impl<const N: usize> Table<N> {
    pub(crate) fn new(columns: [Column; N]) -> Self {
        Self { columns, rows: Vec::new() }
    }

    pub(crate) fn push(&mut self, cells: [String; N]) {
        self.rows.push(cells.map(|cell| escape_controls(&cell)));
    }

    /// Returns the lines, fitted to the terminal. Without a terminal, nothing is cut.
    pub(crate) fn render_to_fit(&self) -> String {
        self.render(terminal_width())
    }

    /// Returns the lines, headings first. If `width` is given, no line is longer, and empty columns are left out.
    pub(crate) fn render(&self, width: Option<usize>) -> String {
        let whole = (0..N).filter_map(|column| {
            let widest = self.rows.iter().map(|row| row[column].width()).max().unwrap_or(0);
            (widest > 0 || width.is_none()).then(|| (column, widest.max(self.columns[column].heading.len())))
        });
        let lines = self.lay_out(whole.collect(), width.unwrap_or(usize::MAX));
        let headings = self.columns.map(|column| column.heading.to_owned());
        let mut text = String::new();
        for row in std::iter::once(&headings).chain(&self.rows) {
            for (nth, line) in lines.iter().enumerate() {
                let cells: Vec<String> = line.iter().map(|&(column, width)| pad(&row[column], width)).collect();
                text.push_str(
                    format!("{}{}", if nth > 0 { CONTINUATION_INDENT } else { "" }, cells.join(COLUMN_GAP)).trim_end(),
                );
                text.push('\n');
            }
        }
        text
    }

    /// Spreads the columns over the lines of a row. If they cannot shrink enough for one line, that line takes those
    /// that fit whole, and the others go to the next.
    fn lay_out(&self, mut rest: LineLayout, width: usize) -> Vec<LineLayout> {
        let mut lines = Vec::new();
        let mut max_width = width;
        while !rest.is_empty() {
            let line = self.shrink_to_fit(rest.clone(), max_width).unwrap_or_else(|| {
                let count = (1..=rest.len()).take_while(|&count| line_width(&rest[..count]) <= max_width).count();
                rest[..count.max(1)].iter().map(|&(column, width)| (column, width.min(max_width))).collect()
            });
            rest.drain(..line.len());
            lines.push(line);
            max_width = width.saturating_sub(CONTINUATION_INDENT.len());
        }
        lines
    }

    /// Shrinks the column with the most to spare until the line fits. Returns `None` if the minimum widths do not fit.
    fn shrink_to_fit(&self, mut line: LineLayout, max_width: usize) -> Option<LineLayout> {
        let spare = |&(column, width): &(usize, usize)| width.saturating_sub(self.columns[column].min_width);
        while line_width(&line) > max_width {
            line.iter_mut().filter(|cell| spare(cell) > 0).max_by_key(|cell| spare(cell))?.1 -= 1;
        }
        Some(line)
    }
}

/// The index and the width of each column on one line of a row.
type LineLayout = Vec<(usize, usize)>;

fn line_width(line: &[(usize, usize)]) -> usize {
    line.iter().map(|(_, width)| width + COLUMN_GAP.len()).sum::<usize>().saturating_sub(COLUMN_GAP.len())
}

fn pad(text: &str, width: usize) -> String {
    let text = truncate(text, width);
    format!("{text}{}", " ".repeat(width.saturating_sub(text.width())))
}

/// Shortens a text to `width` columns. An ellipsis marks the cut.
pub(crate) fn truncate(text: &str, width: usize) -> String {
    if text.width() <= width {
        return text.to_owned();
    }
    let mut used = 0;
    let kept = text.chars().take_while(|&character| {
        used += character.width().unwrap_or(0);
        used < width
    });
    kept.chain(['…']).collect()
}

/// Breaks a text into lines of `width` columns. A longer word stays whole, so that a URL can be copied.
pub(crate) fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match lines.last_mut().filter(|line| line.width() + word.width() < width) {
            Some(line) => line.extend([" ", word]),
            None => lines.push(word.to_owned()),
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample_table() -> Table<3> {
        let mut table = Table::new([
            Column { heading: "ID", min_width: 3 },
            Column { heading: "NOTE", min_width: 4 },
            Column { heading: "URL", min_width: 15 },
        ]);
        table.push(["1", "", "https://client.example/backchannel"].map(str::to_owned));
        table.push(["222", "", "https://b.example/\u{1b}[2J"].map(str::to_owned));
        table
    }

    #[test]
    fn columns_are_aligned_and_nothing_is_cut_without_a_terminal() {
        let expected =
            "ID   NOTE  URL\n1          https://client.example/backchannel\n222        https://b.example/\\u{1b}[2J\n";
        assert_eq!(sample_table().render(None), expected);
    }

    #[test]
    fn a_terminal_gets_no_empty_column_and_the_widest_one_is_cut() {
        assert_eq!(sample_table().render(Some(20)), "ID   URL\n1    https://client…\n222  https://b.exam…\n");
    }

    #[test]
    fn a_combining_mark_takes_no_column_and_a_wide_character_takes_two() {
        assert_eq!(pad("e\u{301}製", 4), "e\u{301}製 ");
    }

    #[test]
    fn a_row_wraps_if_the_minimum_widths_do_not_fit() {
        assert_eq!(sample_table().render(Some(19)), "ID\n  URL\n1\n  https://client.e…\n222\n  https://b.exampl…\n");
    }

    #[test]
    fn no_line_is_longer_than_the_terminal() {
        let mut table = sample_table();
        table.push(["3", "株式会社の請求書", "https://c.example/"].map(str::to_owned));
        for width in 3..70 {
            let text = table.render(Some(width));
            let columns =
                |line: &str| line.chars().map(|c| if c.is_ascii() || c == '…' { 1 } else { 2 }).sum::<usize>();
            assert!(text.lines().all(|line| columns(line) <= width), "{width}:\n{text}");
        }
    }

    #[test]
    fn a_text_breaks_between_its_words() {
        assert_eq!(wrap("see it at https://a.example now", 6), ["see it", "at", "https://a.example", "now"]);
    }
}
