//! In which households somebody lives: one answer for the window of a hospital and for the rules that check it.

use std::collections::BTreeSet;

/// A record that is not deleted, and speaks of a household.
pub(crate) struct Word<'a> {
    pub household: &'a str,
    pub dataset: &'a str,
    /// It names the person.
    pub own: bool,
}

/// A household says who its members are. Only where none is described does the applicant of a case count as one: an old case still
/// names who has left, and a filing names an official.
pub(crate) fn lived_in<'a>(words: impl Iterator<Item = Word<'a>> + Clone) -> BTreeSet<&'a str> {
    let described: BTreeSet<&str> = words.clone().filter(|word| word.dataset == "household").map(|word| word.household).collect();
    let tells =
        |word: &Word<'_>| word.dataset == if described.contains(word.household) { "household" } else { "assistance-case" };
    words.filter(|word| word.own && tells(word)).map(|word| word.household).collect()
}
