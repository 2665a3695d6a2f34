//! Finds locations in `adapter.toml` and converts loader errors into findings.

use std::{ops::Range, path::Path};

use toml::de::{DeTable, DeValue};

use super::{Finding, LintFile};
use errors::Fault;

/// One step of a TOML path: a key, or an index into an array of tables.
#[derive(Debug, Clone, Copy)]
pub(super) enum TomlStep<'a> {
    Key(&'a str),
    Item(usize),
}

/// Returns the byte range in the TOML `text` of the key at the path `steps`, or of the last step that exists. Returns `None` if
/// the TOML is invalid or the first step is missing.
pub(super) fn key_span(text: &str, steps: &[TomlStep<'_>]) -> Option<Range<usize>> {
    let root = DeTable::parse(text).ok()?.into_inner();
    let mut found = None;
    let mut value = DeValue::Table(root);
    for step in steps {
        value = match (step, value) {
            (TomlStep::Key(name), DeValue::Table(table)) => {
                let Some((key, inner)) = table.into_iter().find(|(key, _)| key.get_ref() == name) else { break };
                found = Some(key.span());
                inner.into_inner()
            }
            (TomlStep::Item(index), DeValue::Array(items)) => {
                let Some(item) = items.into_iter().nth(*index) else { break };
                // For a table, which may span many lines, point at the preceding key instead.
                if !matches!(item.get_ref(), DeValue::Table(_)) {
                    found = Some(item.span());
                }
                item.into_inner()
            }
            _ => break,
        };
    }
    found
}

/// Converts an error from loading an adapter into a lint finding with a byte range in its file. The range is the error's
/// column, or else the first name quoted in the message, or else the whole line.
pub(super) fn locate_load_error(fault: Fault) -> Finding {
    let name = fault.place.file.clone().unwrap_or_default();
    let file = LintFile::read(Path::new(&name));
    let Some(line) = fault.place.row else { return Finding { span: None, file, fault } };
    let start = line_start(&file.text, line);
    let line_text = file.text.get(start..).unwrap_or_default().lines().next().unwrap_or_default();
    let column = fault.place.column.as_deref().and_then(|column| column.parse::<usize>().ok());
    let named = fault.message.split('`').nth(1).and_then(|name| Some((line_text.find(name)?, name.len())));
    let at = |column: usize| (line_text.char_indices().nth(column.saturating_sub(1)).map_or(0, |(byte, _)| byte), 1);
    let (offset, length) = column.map(at).or(named).unwrap_or_else(|| (0, line_text.len().max(1)));
    let length = named.filter(|(byte, _)| *byte == offset).map_or(length, |(_, length)| length);
    let end = (start + offset + length).min(file.text.len());
    let span = (start + offset).min(end)..end;
    Finding { fault, span: Some(span), file }
}

fn line_start(text: &str, line: u64) -> usize {
    let ends = text.match_indices('\n').map(|(at, _)| at + 1);
    let before = usize::try_from(line.saturating_sub(2)).unwrap_or(usize::MAX);
    if line <= 1 { 0 } else { ends.into_iter().nth(before).unwrap_or(text.len()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_found_by_their_steps() {
        let text = "[system]\nslug = \"a\"\n[[object]]\nname = \"A\"\n[[object]]\nname = \"B\"\ndatasets = [\"x\", \"yy\"]\n";
        let steps = [TomlStep::Key("object"), TomlStep::Item(1), TomlStep::Key("datasets"), TomlStep::Item(1)];
        assert_eq!(&text[key_span(text, &steps).unwrap()], "\"yy\"");
        let steps = [TomlStep::Key("object"), TomlStep::Item(1), TomlStep::Key("name"), TomlStep::Key("further")];
        assert_eq!(key_span(text, &steps).unwrap(), 53..57);
        assert_eq!(key_span(text, &[TomlStep::Key("none")]), None);
        assert_eq!((line_start(text, 1), line_start(text, 2)), (0, 9));
    }
}
