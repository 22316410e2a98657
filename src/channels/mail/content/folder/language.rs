//! Chooses the folders for a language tag (BCP 47), with the data of Unicode CLDR that browsers use too.
//!
//! Cutting subtags off is not enough: `zh-TW` is written in `zh-Hant`, `es-MX` belongs to `es-419`, and `iw` is `he`.

use std::cmp::Reverse;

use icu_locale::fallback::LocaleFallbackConfig;
use icu_locale::subtags::Region;
use icu_locale::{LanguageIdentifier, Locale, LocaleCanonicalizer, LocaleExpander, LocaleFallbacker};

/// Bounds the work for a list that a stranger's browser sent.
const MAX_ACCEPTED_LANGUAGES: usize = 32;

/// A language tag as it is compared: `de_CH` and `de-ch` are the same.
pub(super) fn normalise_tag(language: &str) -> String {
    language.to_ascii_lowercase().replace('_', "-")
}

/// Whether the tag is one of the language of the built-in templates.
pub(super) fn is_english(tag: &str) -> bool {
    tag.split('-').next() == Some("en")
}

/// The best tag of a list as in `Accept-Language` (RFC 9110 12.5.4) that has templates.
///
/// `default` is the language of the default templates. If it is unknown, they may be in the reader's first language, so
/// only that counts.
pub(super) fn preferred_tag<'a>(list: &'a str, folders: &[&str], default: Option<&str>) -> &'a str {
    let weighted = list.split(',').take(MAX_ACCEPTED_LANGUAGES).filter_map(|entry| {
        let (tag, weight) = entry.split_once(';').unwrap_or((entry, "q=1"));
        let weight: f32 = weight.trim().strip_prefix("q=")?.parse().ok()?;
        (weight > 0.0).then_some((tag.trim(), weight))
    });
    let mut preferences: Vec<(&str, f32)> = weighted.collect();
    preferences.sort_by(|(_, weight_a), (_, weight_b)| weight_b.total_cmp(weight_a));
    let is_default = |tag: &str| default.is_none_or(|default| is_english(default) && is_english(tag));
    let has_templates =
        |tag: &&str| preferences.len() == 1 || is_default(tag) || closest_folders(tag, folders).len() > 1;
    preferences.iter().map(|(tag, _)| *tag).find(has_templates).unwrap_or_default()
}

/// The `folders` whose templates `tag` inherits, the closest first. The last is the empty language.
pub(super) fn inherited_folders<'a>(tag: &str, folders: &[&'a str]) -> Vec<&'a str> {
    choose_folders(tag, folders, false)
}

/// Like [`inherited_folders`]. If no folder is meant for the language, those of its other regions are next.
///
/// English is the exception: the built-in templates are English, and `en-GB` is there for the British.
pub(super) fn closest_folders<'a>(tag: &str, folders: &[&'a str]) -> Vec<&'a str> {
    choose_folders(tag, folders, !is_english(tag))
}

/// The `folders` that fit `tag`, each once and the closest first. The last is the empty language.
fn choose_folders<'a>(tag: &str, folders: &[&'a str], with_other_regions: bool) -> Vec<&'a str> {
    let prefixes: Vec<&str> = [tag].into_iter().chain(tag.rmatch_indices('-').map(|(at, _)| &tag[..at])).collect();
    // Extensions and private subtags, as in `de-x-formal`, match only as they are written.
    let parsable_at =
        prefixes.iter().position(|prefix| !fallback_chain(prefix).is_empty()).unwrap_or(prefixes.len() - 1);
    let (up_to_parsable, shorter_prefixes) = prefixes.split_at(parsable_at + 1);
    let tag_chain = fallback_chain(prefixes[parsable_at]);
    let folder_chains: Vec<(&str, Vec<LanguageIdentifier>)> =
        folders.iter().map(|name| (*name, fallback_chain(name))).collect();
    let folder_named = |prefix: &&str| folders.iter().copied().find(|name| name == prefix && !name.is_empty());

    let mut chosen: Vec<&str> = up_to_parsable.iter().filter_map(folder_named).collect();
    for ancestor in &tag_chain {
        chosen.extend(folder_chains.iter().filter(|(_, chain)| chain.first() == Some(ancestor)).map(|(name, _)| *name));
    }
    if let Some(root) = tag_chain.last().filter(|_| with_other_regions && chosen.is_empty()) {
        let mut related: Vec<_> = folder_chains.iter().filter(|(_, chain)| chain.last() == Some(root)).collect();
        // The folder with the most ancestors in common wins, and then that of the language's likeliest region.
        related.sort_by_key(|(_, chain)| {
            let shared = chain.iter().filter(|ancestor| tag_chain.contains(ancestor)).count();
            (Reverse(shared), chain[0].region != likely_region(root))
        });
        chosen.extend(related.into_iter().map(|(name, _)| *name));
    }

    // As a last resort, cut subtags off: `zh-TW` gets `zh`, although its script differs (RFC 4647 3.4).
    chosen.extend(shorter_prefixes.iter().filter_map(folder_named));
    chosen.push("");

    let is_first = |(at, name): &(usize, &&str)| !chosen[..*at].contains(name);
    chosen.iter().enumerate().filter(is_first).map(|(_, name)| *name).collect()
}

/// The canonical form of a tag, and then its parents. Empty if the tag is malformed or has extensions.
fn fallback_chain(tag: &str) -> Vec<LanguageIdentifier> {
    let Ok(mut locale) = LanguageIdentifier::try_from_str(tag).map(Locale::from) else { return Vec::new() };
    LocaleCanonicalizer::new_common().canonicalize(&mut locale);
    let mut parents =
        LocaleFallbacker::new().for_config(LocaleFallbackConfig::default()).fallback_for(locale.id.into());
    let mut lineage = Vec::new();
    while !parents.get().language.is_unknown() {
        lineage.push(parents.get().into_locale().id);
        parents.step();
    }
    lineage
}

fn likely_region(language: &LanguageIdentifier) -> Option<Region> {
    let mut likely = language.clone();
    LocaleExpander::new_common().maximize(&mut likely);
    likely.region
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_best_language_of_a_list_that_has_templates_is_chosen() {
        for (list, folders, default, expected) in [
            ("rm,de;q=0.9", "de", Some("en"), "de"),
            ("rm, de-ch, fr", "de fr", Some("en"), "de-ch"),
            ("rm,en-us;q=0.9,de;q=0.8", "de", Some("en"), "en-us"),
            ("fr;q=0.5, de ; q=0.8", "de fr", None, "de"),
            ("rm,de;q=0,*;q=0.1", "de", Some("en"), ""),
            (",;,fr;q=x,de", "de fr", Some("en"), "de"),
            ("de,en", "en", None, "de"),
            ("de-ch,de;q=0.9,fr;q=0.8", "fr", None, "de-ch"),
            ("rm,en,de", "de en", Some("de"), "en"),
            ("en,fr", "de fr", Some("de"), "fr"),
        ] {
            let folders: Vec<&str> = folders.split(' ').chain([""]).collect();
            assert_eq!(preferred_tag(list, &folders, default), expected, "{list} among {folders:?}");
        }
    }

    #[test]
    fn a_tag_finds_the_folders_that_its_reader_expects() {
        for (tag, folders, expected) in [
            ("de-ch", "de de-at de-ch fr", "de-ch de"),
            ("de", "de de-de", "de"),
            ("de-ch-1996", "de de-ch", "de-ch de"),
            ("de-ch-u-co-phonebk", "de de-ch", "de-ch de"),
            ("de-x-formal", "de de-x-formal", "de-x-formal de"),
            ("de-at", "de-x-formal", ""),
            ("zh-cn", "zh-hans zh-hant", "zh-hans"),
            ("zh", "zh-hans zh-hant", "zh-hans"),
            ("zh-tw", "zh-hans zh-hant", "zh-hant"),
            ("zh-hans-cn", "zh-cn zh-tw", "zh-cn"),
            ("zh-hant", "zh-cn zh-hk zh-tw", "zh-tw zh-hk"),
            ("zh-mo", "zh-cn zh-tw", "zh-tw"),
            ("zh-hk", "zh zh-tw", "zh-tw zh"),
            ("zh-tw", "zh-hans", ""),
            ("sr-me", "sr-cyrl sr-latn", "sr-latn"),
            ("es-mx", "es es-419 es-es", "es-419 es"),
            ("es-mx", "es-ar es-es", "es-ar es-es"),
            ("pt", "pt-ao pt-br", "pt-br pt-ao"),
            ("pt-ao", "pt-br pt-pt", "pt-pt"),
            ("iw-il", "he", "he"),
            ("nb-no", "no", "no"),
            ("no", "nb", "nb"),
            ("en-us", "en-gb", ""),
            ("fr", "de", ""),
            ("klingon", "de", ""),
            ("und-latn", "de", ""),
            ("", "de", ""),
        ] {
            let folders: Vec<&str> = folders.split(' ').chain([""]).collect();
            let expected: Vec<&str> = expected.split_whitespace().chain([""]).collect();
            assert_eq!(closest_folders(tag, &folders), expected, "{tag} among {folders:?}");
        }
        assert_eq!(inherited_folders("de-at", &["", "de-de"]), [""]);
    }
}
