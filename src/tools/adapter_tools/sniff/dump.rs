//! Detects text files written as database dumps. Backslashes alone prove nothing, since offices use them in paths and to mark
//! a cell as not applicable.

use super::FileFormat;
use formats::csv::{
    dialect::{Dialect, NULL, unescaped},
    report::{is_decoration, is_remark, is_rule},
};

/// Hive's delimiter. By default, Hive neither escapes nor quotes fields.
pub const HIVE: u8 = 1;
/// The markers for a null value. The last is how `bcp` writes an empty string.
const NULLS: [&str; 3] = [NULL, "NULL", "\0"];
/// The number of leading lines searched for a row of dashes under the header.
const HEAD: usize = 3;

/// Detects how a delimited text file writes escapes, quotes, nulls and report decoration. Also returns the text with escapes
/// and non-data lines removed.
pub fn read(text: &str, delimiter: u8) -> (Dialect, String) {
    let mut head = text.lines().filter(|line| !line.trim().is_empty()).take(HEAD);
    let report = head.any(|line| line.contains("--") && is_rule(line, delimiter)) || text.lines().any(is_remark);
    let backslash = has_escapes(text, delimiter);
    let null = NULLS.into_iter().find(|null| pieces(text, delimiter).any(|piece| piece == *null));
    let mut bare: String =
        text.split_inclusive('\n').filter(|line| !(report && is_decoration(line.trim_end(), delimiter))).collect();
    if backslash {
        bare = without_escapes(&bare);
    }
    let is_stray = pieces(&bare, delimiter).any(has_stray_quote);
    let may_enclose = !is_stray && pieces(&bare, delimiter).any(|piece| piece.starts_with('"'));
    // In a comma-separated file, assume quoting, since the next file may quote a field.
    let is_bare = backslash || report || delimiter == HIVE || (delimiter != b',' && (is_stray || null.is_some()));
    let null = null.filter(|null| !(backslash && *null == NULL)).map(str::to_owned);
    (Dialect { backslash, quotes: may_enclose || !is_bare, null, report }, bare)
}

/// Returns `form` with the options `backslash`, `quotes`, `report` and `null` set wherever `dialect` differs from their
/// defaults.
pub fn with(mut form: FileFormat, dialect: &Dialect) -> FileFormat {
    for (name, value, default) in
        [("backslash", dialect.backslash, false), ("quotes", dialect.quotes, true), ("report", dialect.report, false)]
    {
        if value != default {
            form = form.with(name, value);
        }
    }
    match &dialect.null {
        Some(null) => form.with("null", null.as_str()),
        None => form,
    }
}

/// Splits the text at delimiters and line ends, ignoring quotes.
fn pieces(text: &str, delimiter: u8) -> impl Iterator<Item = &str> {
    text.split([char::from(delimiter), '\n']).map(str::trim)
}

/// Returns whether a delimited field starts with a quote and has another unescaped quote before its end, as in `"五保"户`. A
/// program that quotes its fields would never write that.
fn has_stray_quote(piece: &str) -> bool {
    let inside = piece.strip_prefix('"').filter(|inside| !inside.starts_with('"'));
    inside.is_some_and(|inside| inside.replace("\"\"", "").trim_end_matches('"').contains('"'))
}

/// Returns whether a delimited file uses backslash escapes: every backslash in `text` could be an escape, and at least one
/// almost certainly is.
fn has_escapes(text: &str, delimiter: u8) -> bool {
    let is_edge = |c: Option<char>| c.is_none_or(|c| c == char::from(delimiter) || matches!(c, '\r' | '\n'));
    let (mut from, mut is_sure) = (0, false);
    while let Some(at) = text[from..].find('\\').map(|at| from + at) {
        let mut rest = text[at + 1..].chars();
        let Some(next) = rest.next() else { break };
        let (before, after) = (&text[..at], rest.next());
        let begins = is_edge(before.chars().next_back());
        let is_drive = before.strip_suffix(':').is_some_and(|name| name.ends_with(|c: char| c.is_ascii_alphabetic()));
        is_sure |= match next {
            'N' if begins && is_edge(after) => delimiter != HIVE,
            _ if unescaped(next).is_none() || (is_drive && next != '\\') => return false,
            '"' => !is_edge(after) && after != Some('"'),
            '\\' | '\t' | '\r' | '\n' => delimiter == b'\t' && !begins,
            'n' | 'r' | 't' => delimiter == b'\t',
            _ => false,
        };
        from = at + 1 + next.len_utf8();
    }
    is_sure
}

/// Replaces each backslash escape with `_` and removes `\N`, so that no escaped delimiter can end a field. Only the table's
/// shape matters here, not its values.
fn without_escapes(text: &str) -> String {
    let (mut bare, mut chars) = (String::with_capacity(text.len()), text.chars());
    while let Some(c) = chars.next() {
        match c {
            '\\' => bare.extend(chars.next().filter(|next| *next != 'N').map(|_| '_')),
            _ => bare.push(c),
        }
    }
    bare
}

#[cfg(test)]
mod tests {
    use encoding_rs::GB18030;

    use crate::sniff::sniff;

    /// Returns the options detected for a GBK text, and asserts that it has two rows.
    fn proposed(text: &str) -> String {
        let bytes = GB18030.encode(text).0;
        let form = sniff(&bytes, None).unwrap();
        assert_eq!(form.rows(&bytes).unwrap().len(), 2, "{text}");
        let flags = ["backslash", "quotes", "report"].into_iter().filter(|name| form.options.contains_key(*name));
        flags.chain(form.option("null")).chain(form.option("trailer")).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn database_dumps_get_their_dialect_options() {
        for (text, expected) in [
            ("1\t王錦\t\\N\n2\t\"五保\"户\t甲\\\n乙\n", "backslash quotes"),
            ("1,王錦,\\N\n2,NULL,甲\\,乙\n", "backslash quotes"),
            ("1,\"王錦\",\"\"\r\n2,\"李四\",\"\\\"五保\\\"户\"\r\n", "backslash"),
            ("bh\txm\tbz\n1\t王錦\tNULL\n2\t李四\t甲\\n乙\n", "backslash quotes NULL"),
            ("1\x01王錦\x01\\N\n2\x01李四\x01无\n", "quotes \\N"),
            ("bh,xm,bz\n1,\"王,錦\",\\N\n2,李四,C:\\new\n", "\\N"),
            ("1|王錦|\n2|李四|\"五保\"户\n", "quotes"),
            ("1\t王錦\t\0\r\n2\t李四\t无\r\n", "quotes \0"),
            ("bh,xm,bz\r\n--,--,--\r\n1,王錦,NULL\r\n2,李四,无\r\n\r\n(2 rows affected)\r\n", "quotes report NULL count"),
            ("bh,xm,bz\n--,--,--\n1,王錦,无\n2,李四,无\n", "quotes report"),
        ] {
            assert_eq!(proposed(text), expected, "{text}");
        }
    }

    #[test]
    fn backslashes_in_office_files_are_not_escapes() {
        for cell in ["錦", "\\", "\"\\\"", "D:\\temp\\new", "\\\\server\\files", "农\\非农"] {
            for delimiter in [",", "\t"] {
                let text = format!("编号,姓名,备注\n1,张三,{cell}\n2,李四,无\n").replace(',', delimiter);
                assert_eq!(proposed(&text), "", "{text}");
            }
        }
    }
}
