//! Looks up the title and remedy of an error code in `docs/errors.md`, for errors that have no hint of their own.

use errors::Code;

const PAGES: &str = include_str!("../../../docs/errors.md");

/// Returns the section of `docs/errors.md` for an error code, or an empty string. Its first line is the title.
fn page(code: Code) -> &'static str {
    let page = PAGES.split_once(&format!("\n### {code} ")).map_or("", |(_, page)| page);
    page.split("\n### ").next().unwrap_or_default()
}

/// Returns the title of an error code.
pub fn title(code: Code) -> &'static str {
    page(code).lines().next().unwrap_or_default()
}

/// Returns the "What to do" paragraph of an error code as plain text.
pub fn what_to_do(code: Code) -> String {
    let page = page(code);
    let advice = page.split_once("**What to do:** ").map_or("", |(_, advice)| advice.split("\n\n").next().unwrap_or_default());
    let advice = strip_links(advice).replace(['\n', '`'], " ");
    if advice.is_empty() {
        format!("see docs/errors.md, {code}")
    } else {
        advice.split_whitespace().collect::<Vec<_>>().join(" ")
    }
}

/// Replaces each Markdown link by its text, followed by the target path in parentheses.
fn strip_links(text: &str) -> String {
    let mut parts = text.split("](");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (page, rest) = part.split_once(')').unwrap_or((part, ""));
        if let Some(at) = plain.rfind('[') {
            plain.remove(at);
        }
        plain.push_str(&format!(" (docs/{page}){rest}"));
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::{strip_links, title, what_to_do};
    use errors::Code;

    #[test]
    fn finds_the_title_and_advice_of_a_code() {
        assert!(what_to_do(Code::new(8242)).starts_with("chmod 600"));
        assert_eq!((title(Code::new(8306)), title(Code::new(7777))), ("no reason", ""));
        assert_eq!(what_to_do(Code::new(7777)), "see docs/errors.md, CH-7777");
    }

    #[test]
    fn markdown_links_become_plain_text() {
        let text = "See [keys](keys.md#rotate-the-keys), or [this](books.md).";
        assert_eq!(strip_links(text), "See keys (docs/keys.md#rotate-the-keys), or this (docs/books.md).");
        assert_eq!(strip_links("[x] stays"), "[x] stays");
    }
}
