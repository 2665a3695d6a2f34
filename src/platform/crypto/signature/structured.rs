//! Structured field values (RFC 8941) for signatures and digests. `sfv` parses them, and this module adds stricter limits.

use std::cell::Cell;

use sfv::{
    BareItemFromInput, FieldType, KeyRef, ListSerializer, Parser, Version,
    visitor::{BareItemVisitor, DictionaryVisitor, EntryVisitor, Ignored, InnerListVisitor, ItemVisitor, ParameterVisitor},
};

pub use sfv::{BareItem, Dictionary, Item, ListEntry as Member, Parameters};

/// The maximum number of members, items or parameters.
const MAX_MEMBERS: usize = 64;

/// Parses a header value as a structured field dictionary (RFC 8941), or returns `None` if it is malformed or has more than 64
/// members, items or parameters.
///
/// Duplicate keys are rejected although the standard lets the last one win, because attackers exploit parsers that disagree.
/// Decimals are rejected, because signature and digest headers never use them.
pub fn dictionary(text: &str) -> Option<Dictionary> {
    let parser = || Parser::new(text).with_version(Version::Rfc8941);
    let members: Dictionary = parser().parse().ok()?;
    let mut distinct_keys = members.len();
    for member in members.values() {
        let (items, list_parameters) = match member {
            Member::Item(item) => (std::slice::from_ref(item), None),
            Member::InnerList(list) => (list.items.as_slice(), Some(&list.params)),
        };
        if items.len() > MAX_MEMBERS || items.iter().any(|item| is_decimal(&item.bare_item)) {
            return None;
        }
        for parameters in items.iter().map(|item| &item.params).chain(list_parameters) {
            if parameters.len() > MAX_MEMBERS || parameters.values().any(is_decimal) {
                return None;
            }
            distinct_keys += parameters.len();
        }
    }
    let written_keys = Cell::new(0);
    parser().parse_dictionary_with_visitor(KeyCounter(&written_keys)).ok()?;
    (members.len() <= MAX_MEMBERS && written_keys.get() == distinct_keys).then_some(members)
}

fn is_decimal(value: &BareItem) -> bool {
    matches!(value, BareItem::Decimal(_))
}

/// Counts the keys of all members and parameters as they are written, including duplicates.
#[derive(Clone, Copy)]
struct KeyCounter<'a>(&'a Cell<usize>);

impl<'de> DictionaryVisitor<'de> for KeyCounter<'_> {
    type Out = ();

    fn entry(&mut self, _: &'de KeyRef) -> impl EntryVisitor<'de> {
        self.0.update(|count| count + 1);
        *self
    }

    fn finish(self) {}
}

impl<'de> ParameterVisitor<'de> for KeyCounter<'_> {
    type Out = ();

    fn parameter(&mut self, _: &'de KeyRef) -> impl BareItemVisitor<'de> {
        self.0.update(|count| count + 1);
        Ignored
    }

    fn finish(self) {}
}

impl<'de> EntryVisitor<'de> for KeyCounter<'_> {
    fn item(self) -> impl ItemVisitor<'de> {
        self
    }

    fn inner_list(self) -> impl InnerListVisitor<'de> {
        self
    }
}

impl<'de> InnerListVisitor<'de> for KeyCounter<'_> {
    fn item(&mut self) -> impl ItemVisitor<'de> {
        *self
    }

    fn finish(self) -> impl ParameterVisitor<'de> {
        self
    }
}

impl<'de> BareItemVisitor<'de> for KeyCounter<'_> {
    type Out = Self;

    fn bare_item(self, _: BareItemFromInput<'de>) -> Self {
        self
    }
}

/// Serializes a structured field dictionary (RFC 8941) as a header value. An empty dictionary gives an empty string.
pub fn write_dictionary(members: &Dictionary) -> String {
    members.serialize().unwrap_or_default()
}

/// Serializes a structured field inner list (RFC 8941) with its parameters, such as `("@method" "@path");created=1`.
pub fn write_list(items: &[Item], parameters: &Parameters) -> String {
    let mut serializer = ListSerializer::new();
    let mut list = serializer.inner_list();
    list.items(items);
    list.finish().parameters(parameters);
    serializer.finish().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dictionary_round_trips() {
        let text = r#"("date" "@query-param";name="Pet" "x";sf);created=1618884473;keyid="a\"b";alg="ed25519";tag=tok;ok=?0"#;
        let members = dictionary(&format!("sig1={text}, other=:AQI=:")).unwrap();
        let Member::InnerList(list) = &members[0] else { panic!("no list") };
        assert_eq!(write_list(&list.items, &list.params), text);
        assert_eq!(members[1], Member::Item(Item::new(vec![1_u8, 2])));
        assert!(dictionary("").unwrap().is_empty());
    }

    #[test]
    fn byte_sequences_tolerate_missing_padding_and_trailing_bits() {
        let padded = dictionary("a=:AQI=:").unwrap();
        for text in ["a=:AQI:", "a=:AQJ=:"] {
            assert_eq!(dictionary(text).as_ref(), Some(&padded), "{text}");
        }
        assert_eq!((dictionary("a=:A:"), dictionary("a=:AQ=I:")), (None, None));
    }

    #[test]
    fn limits_members_items_and_parameters() {
        for (count, is_accepted) in [(MAX_MEMBERS, true), (MAX_MEMBERS + 1, false)] {
            let keys: Vec<String> = (0..count).map(|index| format!("k{index}")).collect();
            for text in [keys.join(", "), format!("a=({})", keys.join(" ")), format!("a;{}", keys.join(";"))] {
                assert_eq!(dictionary(&text).is_some(), is_accepted, "{text}");
            }
        }
    }

    #[test]
    fn rejects_malformed_dictionaries() {
        for text in [
            "=1",
            "a=",
            "a=(",
            "a=(\"x\"",
            "a=(\"x\"\"y\")",
            "a=\"",
            "a=\"\u{e9}\"",
            "a=:AQI",
            "a=:!:",
            "a=1.5",
            "a=1 b=2",
            "a=1,",
            "a=1, a=2",
            "a=1;p;p",
            "a=(1;p=1;p=2)",
            "a=();p;p",
            "a=1;p=1.5",
            "a=@1",
            "a=%\"x\"",
            "A=1",
            "a=?2",
            "a=1;;",
            "a=9999999999999999",
        ] {
            assert_eq!(dictionary(text), None, "{text}");
        }
    }
}
