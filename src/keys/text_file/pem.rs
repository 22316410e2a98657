//! Finds the sections of a PEM text (RFC 7468).

use pem::Pem;

const BEGIN_MARKER: &str = "-----BEGIN ";
const END_MARKER: &str = "-----END ";
const DASHES: &str = "-----";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct MalformedSectionError {
    /// The number of the section's first line.
    pub(crate) line: usize,
}

/// Decodes all sections, each with the number of its first line. Text around them is ignored, and so are indents. A
/// text from a JSON file, whose line ends are written `\\n`, counts too.
pub(crate) fn parse_sections(text: &str) -> Result<Vec<(usize, Pem)>, MalformedSectionError> {
    let text = text.replace("\\n", "\n");
    let mut sections = Vec::new();
    let mut at = 0;
    while let Some(begin) = text[at..].find(BEGIN_MARKER).map(|found| at + found) {
        let line = 1 + text[..begin].matches('\n').count();
        let end = section_length(&text[begin..]).map(|length| begin + length).ok_or(MalformedSectionError { line })?;
        let section: Vec<&str> = text[begin..end].lines().map(str::trim).collect();
        sections.push((line, pem::parse(section.join("\n")).map_err(|_| MalformedSectionError { line })?));
        at = end;
    }
    Ok(sections)
}

/// The length of the section at the start of `text`. `None` if its end is missing, or another section begins first.
fn section_length(text: &str) -> Option<usize> {
    let end = text.find(END_MARKER)?;
    let closed = end + END_MARKER.len() + text[end + END_MARKER.len()..].find(DASHES)? + DASHES.len();
    let only = !text[BEGIN_MARKER.len()..end].contains(BEGIN_MARKER);
    only.then_some(closed)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAMPLE_SECTION: &str = "-----BEGIN A KEY-----\nAAEC\n-----END A KEY-----";

    fn parse_lines_and_tags(text: &str) -> Result<Vec<(usize, String)>, MalformedSectionError> {
        let name = |(line, section): (usize, Pem)| {
            assert_eq!(section.contents(), [0, 1, 2]);
            (line, section.tag().to_owned())
        };
        parse_sections(text).map(|sections| sections.into_iter().map(name).collect())
    }

    #[test]
    fn sections_are_found_with_their_lines_however_they_stand() {
        let two = format!("a name\n\n{SAMPLE_SECTION}\nin between\n{}", SAMPLE_SECTION.replace('\n', "\n    "));
        assert_eq!(parse_lines_and_tags(&two), Ok(vec![(3, "A KEY".to_owned()), (7, "A KEY".to_owned())]));
        for text in [format!("\"{}\\n\"", SAMPLE_SECTION.replace('\n', "\\n")), SAMPLE_SECTION.replace('\n', " ")] {
            assert_eq!(parse_lines_and_tags(&text), Ok(vec![(1, "A KEY".to_owned())]), "{text}");
        }
        assert_eq!(parse_lines_and_tags("no section"), Ok(Vec::new()));
    }

    #[test]
    fn a_damaged_section_is_named_by_its_line() {
        let cut = format!("{SAMPLE_SECTION}\n-----BEGIN A KEY-----\nAAEC\n");
        for (text, line) in [(cut.clone(), 4), (cut + SAMPLE_SECTION, 4), (SAMPLE_SECTION.replace("AAEC", "\nA*"), 1)] {
            assert_eq!(parse_lines_and_tags(&text), Err(MalformedSectionError { line }), "{text}");
        }
    }
}
