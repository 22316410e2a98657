//! The "relaxed" canonical forms of a message. They survive changes that relays make to white space (RFC 6376 3.4.2 and
//! 3.4.4).

use crate::channels::mail::message::fields::HeaderField;

/// The name in lower case, a colon, the unfolded value with single spaces, and a line end.
pub(super) fn canonicalize_header(field: &HeaderField<'_>) -> Vec<u8> {
    let mut value = Vec::new();
    push_single_spaced(&field.unfolded_value(), &mut value);
    [&field.name.trim_ascii_end().to_ascii_lowercase(), &b":"[..], value.trim_ascii_start(), b"\r\n"].concat()
}

/// Passes the body to `write` line by line: with single spaces, no spaces at line ends and no empty lines at its end.
pub(super) fn canonicalize_body(body: &[u8], mut write: impl FnMut(&[u8])) {
    let mut canonical = Vec::new();
    let mut empty_lines = 0;
    for line in body.split(|byte| *byte == b'\n') {
        canonical.clear();
        push_single_spaced(line.strip_suffix(b"\r").unwrap_or(line), &mut canonical);
        if canonical.is_empty() {
            empty_lines += 1;
            continue;
        }
        (0..std::mem::take(&mut empty_lines)).for_each(|_| write(b"\r\n"));
        canonical.extend_from_slice(b"\r\n");
        write(&canonical);
    }
}

/// Replaces each run of white space by one space, and removes it at the end.
fn push_single_spaced(line: &[u8], output: &mut Vec<u8>) {
    for (index, word) in line.split(|byte| matches!(byte, b' ' | b'\t')).enumerate() {
        if index > 0 && !word.is_empty() {
            output.push(b' ');
        }
        output.extend_from_slice(word);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::channels::mail::message::fields::split_message;

    fn canonical_body(given: &[u8]) -> Vec<u8> {
        let mut canonical = Vec::new();
        super::canonicalize_body(given, |line| canonical.extend_from_slice(line));
        canonical
    }

    #[test]
    fn example_of_rfc_6376_3_4_5() {
        let (fields, rest) = split_message(b"A: X\r\nB : Y\t\r\n\tZ  \r\n\r\n C \r\nD \t E\r\n\r\n\r\n");
        let header: Vec<u8> = fields.iter().flat_map(canonicalize_header).collect();
        assert_eq!(header, b"a:X\r\nb:Y Z\r\n");
        assert_eq!(canonical_body(rest), b" C\r\nD E\r\n");
        assert!(fields[1].has_name("b") && fields[1].has_name("B") && !fields[1].has_name("a"));
    }

    #[test]
    fn bodies_end_in_one_line_end_or_are_empty() {
        for (given, canonical) in [
            (&b""[..], &b""[..]),
            (b"\r\n", b""),
            (b" \t\r\n\r\n", b""),
            (b"a", b"a\r\n"),
            (b"a\r\n", b"a\r\n"),
            (b"a\r\n\r\n \r\n", b"a\r\n"),
            (b"\r\na\r\n\t\r\nb  ", b"\r\na\r\n\r\nb\r\n"),
        ] {
            assert_eq!(canonical_body(given), canonical, "{given:?}");
        }
    }
}
