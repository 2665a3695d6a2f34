//! Explains a review task in plain words, without weights and levels.

use super::remark::{ACCOUNT_OF_SIMILAR_NAME, AMBIGUOUS, NUMBER_EMPTIED, OTHER_NAME, OTHER_REFERENCE_NAME, TWO_NUMBERS};

/// The compared fields, each with its display name.
const FIELDS: [(&str, &str); 6] = [
    ("name", "name"),
    ("id_number", "identity number"),
    ("birth_date", "birth date"),
    ("sex", "sex"),
    ("address", "address"),
    ("phone", "telephone"),
];

/// Builds the plain-English explanation of an identity review task: one sentence for `reason`, then the same, similar and
/// different fields. It contains no personal values.
///
/// Each item of `fields` is a field name, its similarity level, and whether it supports a match.
pub fn explain_review<'a>(reason: &str, fields: impl Iterator<Item = (&'a str, &'a str, bool)>) -> String {
    let mut fields = fields.peekable();
    let summary = match reason {
        TWO_NUMBERS if fields.peek().is_none() => {
            "A known record gives another identity number: the citizen has two, or either the new or the earlier one is a \
             mistake."
        }
        TWO_NUMBERS => {
            "Two valid identity numbers, and much else in common: one citizen with two numbers, or two similar citizens."
        }
        OTHER_NAME => "One identity number under two names: a changed name, or somebody else's number.",
        OTHER_REFERENCE_NAME => {
            "One account, family or case under several names or birthdays: one person whose record changed, or several."
        }
        NUMBER_EMPTIED => {
            "A known record no longer gives its identity number: it was somebody else's, or it was cleared by mistake."
        }
        ACCOUNT_OF_SIMILAR_NAME => {
            "A bank pays a benefit's account under the same or a similar name: the beneficiary, a relative or a namesake."
        }
        AMBIGUOUS => "The record matches two persons who cannot be the same.",
        _ => "Possibly the same person.",
    };
    let (mut same, mut similar, mut other) = (Vec::new(), Vec::new(), Vec::new());
    for (field, level, supports) in fields {
        let label = FIELDS.iter().find(|(name, _)| *name == field).map_or(field, |(_, label)| *label);
        match (level, supports) {
            ("equal", _) => same.push(label),
            // A disputed number is scored like one with a typo, but is equal.
            ("one-edit", _) if reason == OTHER_NAME && field == "id_number" => same.push(label),
            (_, true) => similar.push(label),
            (_, false) => other.push(label),
        }
    }
    let groups = [("Same", same), ("Similar", similar), ("Different", other)];
    let groups = groups
        .into_iter()
        .filter(|(_, fields)| !fields.is_empty())
        .map(|(heading, fields)| format!(" {heading}: {}.", fields.join(", ")));
    groups.fold(summary.to_owned(), |text, more| text + &more)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn explains_a_review_task_in_plain_words() {
        let fields = [("name", "equal", true), ("birth_date", "lunar", true), ("address", "none", false), ("xm", "equal", true)];
        assert_eq!(
            explain_review("uncertain-match", fields.into_iter()),
            "Possibly the same person. Same: name, xm. Similar: birth date. Different: address."
        );
        assert!(explain_review(OTHER_NAME, [("id_number", "one-edit", true)].into_iter()).ends_with(" Same: identity number."));
        assert!(explain_review(OTHER_REFERENCE_NAME, std::iter::empty()).ends_with("or several."));
    }
}
