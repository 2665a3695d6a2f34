//! Recognizes strikethrough and hidden rows in HTML and in the XML of Excel 2003 (SpreadsheetML).

use std::collections::HashSet;

use super::markup::{attribute, find_ignore_case, split_tag};

/// The HTML elements that strike out their content. SpreadsheetML uses `S` too.
pub const STRIKE_ELEMENTS: [&str; 3] = ["s", "strike", "del"];

/// The named styles of a document that strike out text.
#[derive(Default)]
pub struct Styles {
    /// CSS class names and element ids.
    classes: HashSet<String>,
    ids: HashSet<String>,
    /// The ids of SpreadsheetML styles.
    sheet_styles: HashSet<String>,
}

impl Styles {
    /// Parses a `style` element, which is either a CSS style sheet or one SpreadsheetML style, and remembers the styles in it
    /// that strike out text.
    pub fn define(&mut self, start_tag: &str, content: &str) {
        if let Some(id) = attribute(start_tag, "ss:id") {
            let font = find_ignore_case(content, "font ")
                .or_else(|| find_ignore_case(content, "font/"))
                .map(|at| split_tag(&content[at..]).0);
            let inherits = || attribute(start_tag, "parent").is_some_and(|parent| self.sheet_styles.contains(parent));
            if font.map_or_else(inherits, |font| attribute(font, "strikethrough") == Some("1")) {
                self.sheet_styles.insert(id.to_owned());
            }
            return;
        }
        for (selectors, declarations) in content.split('}').filter_map(|rule| rule.rsplit_once('{')) {
            if strikes_out(declarations) {
                selectors.split(',').for_each(|selector| self.add_selector(selector));
            }
        }
    }

    /// Remembers the class or id that a CSS selector ends with, as in `.xl65` or `tr.cancelled > td`, as striking out text. The
    /// selector's other conditions are ignored, which can reject a row that is not struck out but never accepts one that is.
    fn add_selector(&mut self, selector: &str) {
        let mut steps = selector.rsplit(|c: char| c.is_whitespace() || c == '>').filter(|step| !step.is_empty());
        let is_content = |step: &str| ["*", "tr", "td", "th", "span", "font"].iter().any(|name| step.eq_ignore_ascii_case(name));
        let Some(step) = steps.find(|step| !is_content(step)) else { return };
        if let Some((_, class)) = step.rsplit_once('.') {
            self.classes.insert(class.to_owned());
        } else if let Some((_, id)) = step.rsplit_once('#') {
            self.ids.insert(id.to_owned());
        }
    }

    /// Returns whether the attributes of a start tag strike out its content.
    pub fn is_struck(&self, tag: &str) -> bool {
        let names = |known: &HashSet<String>, name: &str| {
            !known.is_empty() && attribute(tag, name).is_some_and(|names| names.split_whitespace().any(|one| known.contains(one)))
        };
        tag.contains('=')
            && (attribute(tag, "style").is_some_and(strikes_out)
                || names(&self.classes, "class")
                || names(&self.ids, "id")
                || names(&self.sheet_styles, "styleid"))
    }
}

/// Returns whether the start tag of a row hides it.
pub fn is_hidden(tag: &str) -> bool {
    let is_none = |(name, value): (String, String)| name == "display" && value.starts_with("none");
    attribute(tag, "style").is_some_and(|style| declarations(style).any(is_none))
        || attribute(tag, "hidden").is_some_and(|value| value != "0")
        || tag.split_whitespace().any(|word| word.eq_ignore_ascii_case("hidden"))
}

/// Returns whether CSS declarations strike out text. Microsoft Office writes its own property `text-line-through`, usually
/// with the value `none`.
fn strikes_out(style: &str) -> bool {
    declarations(style).any(|(name, value)| match name.as_str() {
        "text-decoration" | "text-decoration-line" => value.contains("line-through"),
        "text-line-through" => value != "none",
        _ => false,
    })
}

/// Iterates over the names and values of CSS declarations, in lowercase.
fn declarations(style: &str) -> impl Iterator<Item = (String, String)> {
    let pairs = style.split(';').filter_map(|declaration| declaration.split_once(':'));
    pairs.map(|(name, value)| (name.trim().to_ascii_lowercase(), value.trim().to_ascii_lowercase()))
}
