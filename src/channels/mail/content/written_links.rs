//! Finds the links in a text that a person wrote.
//!
//! A link to a part of the written address leads somewhere else, so a link is whole or is not made. `linkify` knows
//! where a link ends in ASCII, but takes every other character for a part of it. So it gets one word at a time.

use std::ops::Range;

use linkify::{LinkFinder, LinkKind};
use url::Url;

/// Chinese and Japanese need no space after these.
const CJK_PUNCTUATION: &str = "。、，．！？：；）」』】》〉";

/// The positions of the `http` and `https` links in a line.
pub(super) fn find_links(line: &str) -> impl Iterator<Item = Range<usize>> {
    let mut next_start = 0;
    line.split_inclusive(ends_word).filter_map(move |word| {
        let start = next_start;
        next_start += word.len();
        let link = find_whole_link(word).filter(|_| !may_continue(word, &line[next_start..]))?;
        Some(start + link.start..start + link.end)
    })
}

/// Whether the punctuation at the end of `word` may stand inside a file's name, as in `Q1、Q2.pdf`.
fn may_continue(word: &str, rest: &str) -> bool {
    let next_word = rest.split(ends_word).next().unwrap_or_default();
    word.ends_with(['、', '，', '．', '：', '；', '？'])
        && next_word.starts_with(|c: char| c.is_ascii_alphanumeric())
        && !next_word.contains("://")
}

fn find_whole_link(word: &str) -> Option<Range<usize>> {
    let separator = word.find("://")?;
    let end = word[separator..].find(|c| !may_be_in_link(c)).map_or(word.len(), |at| separator + at);
    let link = LinkFinder::new().kinds(&[LinkKind::Url]).links(&word[..end]).next()?;

    let is_whole = word[link.end()..].chars().all(may_follow_link);
    let has_prose =
        link.as_str().contains(",http") || link.as_str().matches('(').count() > link.as_str().matches(')').count();
    (is_whole && !has_prose && leads_where_it_seems(link.as_str())).then(|| link.start()..link.end())
}

fn ends_word(c: char) -> bool {
    c.is_whitespace() || CJK_PUNCTUATION.contains(c)
}

/// The scripts from Thai on write the next word or ending without a space, so their letters may be no part of a link.
/// The second range has the letters of Vietnamese.
fn may_be_in_link(c: char) -> bool {
    c.is_ascii() || c.is_alphanumeric() && matches!(c, ..'\u{0e00}' | '\u{1e00}'..='\u{1eff}')
}

/// The range has curly quotes, dashes and the marks of direction.
fn may_follow_link(c: char) -> bool {
    ends_word(c) || ".,:;!?*'\"`)]}>«»›،؛؟।".contains(c) || matches!(c, '\u{2000}'..='\u{206f}')
}

/// A user name before the host, a backslash, or a letter that only looks Latin can hide the real host.
fn leads_where_it_seems(link: &str) -> bool {
    let authority = link.split(['/', '?', '#']).nth(2).unwrap_or_default();
    let is_plain = !authority.is_empty() && authority.is_ascii() && !authority.contains('@') && !link.contains('\\');
    is_plain && Url::parse(link).is_ok_and(|url| matches!(url.scheme(), "http" | "https"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn links(line: &str) -> Vec<&str> {
        find_links(line).map(|link| &line[link]).collect()
    }

    #[test]
    fn a_link_is_whole_whatever_stands_around_it() {
        let sentences = [
            "{}",
            "See {}.",
            "({}), and",
            "[terms]({})",
            "<{}>",
            "**{}**",
            "\"{}\"",
            "Read {}\u{a0}before Monday",
            "“{}”.",
            "«{}»",
            "{}…",
            "詳細は{}。次に",
            "詳細は{}。10月1日から",
            "（{}）2027年",
            "「{}」を",
            "ראו \u{2066}{}\u{2069}.",
            "{}، ثم",
        ];
        let urls = [
            "https://a.example",
            "http://a.example:8080/b?c=d&e=f#g",
            "Https://a.example/",
            "https://a.example/Guide(EU)_v2.pdf",
            "https://a.example/wiki/Mill_(building)",
            "https://a.example/?ids[]=1&b={2}",
            "https://a.example/@ada",
            "https://a.example/Grüße",
        ];
        for (sentence, url) in sentences.iter().flat_map(|sentence| urls.map(|url| (sentence, url))) {
            assert_eq!(links(&sentence.replace("{}", url)), [url], "{sentence}");
        }
        assert_eq!(links("https://a.example/b, https://c.example!"), ["https://a.example/b", "https://c.example"]);
        assert_eq!(links("https://a.example/b、https://c.example"), ["https://a.example/b", "https://c.example"]);
    }

    #[test]
    fn a_link_whose_end_is_in_doubt_is_not_made() {
        for line in [
            "https://a.example/?fields=a|b",
            "https://a.example/a)b",
            "https://a.example/page(in English)",
            "https://a.example/Q1、Q2.pdf",
            "https://a.example/form？id=3",
            "https://a.example/x,https://b.example/y",
            "https://a.example/wiki/L’Express",
            "https://a.example/wiki/1939–45",
            "https://a.example/newsをご覧ください",
            "https://a.example/doc（1）.pdf",
            "https://a.example/menu\u{308}",
        ] {
            assert_eq!(links(line), [] as [&str; 0], "{line}");
        }
    }

    #[test]
    fn a_deceptive_url_does_not_become_a_link() {
        for line in [
            "https://bank.example@evil.example/",
            "https://bank.example\\@evil.example",
            "https://bänk.example/",
            "javascript://a.example/%0aalert(1)",
            "xhttps://a.example/",
            "https:///x?",
            "https://",
        ] {
            assert_eq!(links(line), [] as [&str; 0], "{line}");
        }
    }
}
