//! Normalization of the names and numbers that users type or paste.

use model::china::text::{half_width, visible_text};

/// Normalizes a typed number or name. Converts full-width characters from Chinese keyboards, and removes whitespace and
/// invisible characters from pasted text.
pub(super) fn normalize_input(text: &str) -> String {
    visible_text(text).chars().filter(|c| !c.is_whitespace()).map(half_width).collect()
}

/// Look-alikes that users type for the final `X` of an ID number: the multiplication sign, Roman ten, and Cyrillic and Greek
/// letters.
pub(super) const X_LOOKALIKES: [char; 7] = ['×', 'Ⅹ', 'ⅹ', 'Х', 'х', 'Χ', 'χ'];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn normalizes_typed_and_pasted_input() {
        for text in ["UD20260901", "ＵＤ２０２６\u{3000}０９０１", "UD2026\u{a0}0901\u{200b}", "\u{202d}UD2026\u{ad}0901\u{202c}"]
        {
            assert_eq!(normalize_input(text), "UD20260901");
        }
        assert_eq!(normalize_input("ｌｉ．ｗｅｉ"), "li.wei");
    }
}
