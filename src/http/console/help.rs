//! The help text of each page, taken from the page table in `docs/console.md` and its Chinese translation.

use std::{collections::BTreeMap, sync::LazyLock};

use super::i18n::Lang;

type Texts = BTreeMap<&'static str, String>;

static CHINESE: LazyLock<Texts> = LazyLock::new(|| read(include_str!("../../../docs/console.zh-CN.md")));
static ENGLISH: LazyLock<Texts> = LazyLock::new(|| read(include_str!("../../../docs/console.md")));

/// Returns the help text of the page with this Chinese name, or an empty string if the manual has none.
pub(super) fn page_help(lang: Lang, name: &str) -> &'static str {
    let texts: &'static Texts = if lang == Lang::Zh { &CHINESE } else { &ENGLISH };
    texts.get(name).map_or("", String::as_str)
}

/// Parses the manual's table rows of the form `| name, name | description | roles |` into a map from each page name to its
/// description.
fn read(manual: &'static str) -> Texts {
    let rows = manual.lines().filter_map(|line| line.strip_prefix("| ")?.split_once(" | "));
    rows.flat_map(|(names, rest)| {
        let text = rest.split(" | ").next().unwrap_or_default().replace('`', "");
        names.split([',', '、']).map(move |name| (name.trim(), text.clone()))
    })
    .collect()
}

#[cfg(test)]
mod tests {
    use super::{super::view::ENTRIES, *};

    #[test]
    fn the_manual_has_every_page_in_both_languages() {
        let names = ENTRIES.iter().flat_map(|(.., entries)| entries.iter().map(|(_, name, ..)| *name));
        // A Markdown link would be shown as raw text.
        let is_unusable = |text: &str| text.is_empty() || text.contains("](");
        let missing: Vec<&str> =
            names.filter(|name| is_unusable(page_help(Lang::Zh, name)) || is_unusable(page_help(Lang::En, name))).collect();
        assert!(missing.is_empty(), "{missing:?}");
    }
}
