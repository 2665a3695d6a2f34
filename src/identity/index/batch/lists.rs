//! Detects reordered member lists. A member without a reference is filed by list position, but sources may sort their lists
//! in any order.

use super::Batch;
use crate::index::{batch_types::LinkedRecord, match_context::Statement, standard::NormalisedQuery};

impl Batch<'_> {
    /// Remembers which names appear in each event's member list, so that a reordered list is not mistaken for a renamed member.
    pub(in crate::index) fn record_member_names<'s>(&mut self, normalised: impl Iterator<Item = &'s NormalisedQuery>) {
        let listed = normalised.filter(|normalised| normalised.is_in_list);
        self.listed.extend(listed.filter_map(|normalised| Some((normalised.event.clone(), normalised.attributes.name.clone()?))));
    }

    /// Returns whether the member in `query` is a different person from `previous`, who was stored at the same position of a
    /// member list, however similar they are. That holds if `previous` is still in the event's list, or the index already
    /// stores the two separately. False if `query` is not from a list.
    pub(super) fn replaces_list_member(&self, query: &NormalisedQuery, statement: &Statement, previous: &LinkedRecord) -> bool {
        let is_filed = || other_name(query, previous).is_some() && self.by_reference.contains_key(&query.named_id);
        query.is_in_list && (self.is_still_listed(query, previous) || is_filed() || self.is_known_apart(statement, previous))
    }

    /// Returns whether a position in a member list has certainly passed to another person, which rules out a name change. That
    /// holds if the new member (`query`) and the stored one (`previous`) have different ID numbers, or both are in the event's
    /// list. False if `query` is not from a list.
    pub(super) fn has_shifted(&self, query: &NormalisedQuery, statement: &Statement, previous: &LinkedRecord) -> bool {
        query.is_in_list
            && (self.engine.has_another_number(&statement.record, self.root(previous.person))
                || self.is_still_listed(query, previous))
    }

    fn is_still_listed(&self, query: &NormalisedQuery, previous: &LinkedRecord) -> bool {
        other_name(query, previous).is_some_and(|name| self.listed.contains(&(query.event.clone(), name)))
    }

    /// Returns whether the index already knows a list member (`statement`) as a different person from `previous`, who was
    /// stored at the same list position. The holder of the member's resident ID number must have exactly the member's name, and
    /// `previous` another name and number. Twins differ in nothing else.
    fn is_known_apart(&self, statement: &Statement, previous: &LinkedRecord) -> bool {
        let (Some(holder), Some((name, _))) = (self.holder(statement), statement.name) else { return false };
        self.person(holder).has_name(name)
            && !self.person(previous.person).has_name(name)
            && self.engine.has_another_number(&statement.record, self.root(previous.person))
    }
}

/// Returns the name in `previous`, the record stored for a member list position, if it differs from the name that `query` now
/// gives at that position.
fn other_name(query: &NormalisedQuery, previous: &LinkedRecord) -> Option<String> {
    previous.statement.as_ref()?.attributes.name.clone().filter(|name| query.attributes.name.as_ref() != Some(name))
}
