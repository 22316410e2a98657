//! Finds the sections of a PEM text (RFC 7468).

use pem::Pem;

const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
const DASHES: &str = "-----";

/// A section that cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Damaged {
    /// The number of the section's first line.
    pub(crate) line: usize,
}

/// Decodes all sections, each with the number of its first line. Text around them is ignored, and so are indents. A text
/// from a JSON file, whose line ends are written `\\n`, counts too.
pub(crate) fn sections(text: &str) -> Result<Vec<(usize, Pem)>, Damaged> {
    let text = text.replace("\\n", "\n");
    let mut sections = Vec::new();
    let mut at = 0;
    while let Some(begin) = text[at..].find(BEGIN).map(|found| at + found) {
        let line = 1 + text[..begin].matches('\n').count();
        let end = end_of(&text[begin..]).map(|length| begin + length).ok_or(Damaged { line })?;
        let section: Vec<&str> = text[begin..end].lines().map(str::trim).collect();
        sections.push((line, pem::parse(section.join("\n")).map_err(|_| Damaged { line })?));
        at = end;
    }
    Ok(sections)
}

/// The length of the section at the start of `text`. `None` if its end is missing, or another section begins first.
fn end_of(text: &str) -> Option<usize> {
    let end = text.find(END)?;
    let closed = end + END.len() + text[end + END.len()..].find(DASHES)? + DASHES.len();
    let only = !text[BEGIN.len()..end].contains(BEGIN);
    only.then_some(closed)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: &str = "-----BEGIN A KEY-----\nAAEC\n-----END A KEY-----";

    fn found(text: &str) -> Result<Vec<(usize, String)>, Damaged> {
        let name = |(line, section): (usize, Pem)| {
            assert_eq!(section.contents(), [0, 1, 2]);
            (line, section.tag().to_owned())
        };
        sections(text).map(|sections| sections.into_iter().map(name).collect())
    }

    #[test]
    fn sections_are_found_with_their_lines_however_they_stand() {
        let two = format!("a name\n\n{ONE}\nin between\n{}", ONE.replace('\n', "\n    "));
        assert_eq!(found(&two), Ok(vec![(3, "A KEY".to_owned()), (7, "A KEY".to_owned())]));
        for text in [format!("\"{}\\n\"", ONE.replace('\n', "\\n")), ONE.replace('\n', " ")] {
            assert_eq!(found(&text), Ok(vec![(1, "A KEY".to_owned())]), "{text}");
        }
        assert_eq!(found("no section"), Ok(Vec::new()));
    }

    #[test]
    fn a_damaged_section_is_named_by_its_line() {
        let cut = format!("{ONE}\n-----BEGIN A KEY-----\nAAEC\n");
        for (text, line) in [(cut.clone(), 4), (cut + ONE, 4), (ONE.replace("AAEC", "\nA*"), 1)] {
            assert_eq!(found(&text), Err(Damaged { line }), "{text}");
        }
    }
}
