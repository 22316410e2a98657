//! Removes the empty lines that a template's conditions and lists leave behind.
//!
//! Lines are not wrapped, because that cuts codes and tables apart. The transfer encoding keeps them short on the wire.

/// Keeps one of several empty lines, and none at the start or the end. Every other line stays as it is.
pub(super) fn collapse_empty_lines(text: &str) -> String {
    let lines: Vec<&str> = text.lines().collect();
    let paragraphs = lines.split(|line| line.trim().is_empty()).filter(|paragraph| !paragraph.is_empty());
    paragraphs.map(|paragraph| paragraph.join("\n")).collect::<Vec<_>>().join("\n\n") + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_empty_lines_change() {
        let table = format!("  a{}b", " ".repeat(100));
        let text = format!("\r\n{table}\r\n\n \n\n-- \nAda\n\n");
        assert_eq!(collapse_empty_lines(&text), format!("{table}\n\n-- \nAda\n"));
    }
}
