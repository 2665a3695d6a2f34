//! Members without a reference of their own are filed by their place in a list, and sources sort their lists as they like.

use super::Batch;
use crate::identity::{intent::Known, lore::Statement, standard::Standard};

impl Batch<'_> {
    /// Notes the names that stand in the lists of the batch's events.
    pub(in crate::identity) fn note_lists<'s>(&mut self, asked: impl Iterator<Item = &'s Standard>) {
        let listed = asked.filter(|asked| asked.is_in_list);
        self.listed.extend(listed.filter_map(|asked| Some((asked.event.clone(), asked.said.name.clone()?))));
    }

    /// Whether the member is not who had the place before, however alike the two are: that one is still listed, or this one was told from
    /// that one earlier.
    pub(super) fn takes_place(&self, asked: &Standard, statement: &Statement, before: &Known) -> bool {
        let is_filed = || other_name(asked, before).is_some() && self.by_reference.contains_key(&asked.named_id);
        asked.is_in_list && (self.is_still_listed(asked, before) || is_filed() || self.is_known_apart(statement, before))
    }

    /// Whether who had the place before cannot be this member under a former name: the two have two numbers, or stand in one list.
    pub(super) fn has_shifted(&self, asked: &Standard, statement: &Statement, before: &Known) -> bool {
        asked.is_in_list
            && (self.engine.has_another_number(&statement.record, self.root(before.person))
                || self.is_still_listed(asked, before))
    }

    fn is_still_listed(&self, asked: &Standard, before: &Known) -> bool {
        other_name(asked, before).is_some_and(|name| self.listed.contains(&(asked.event.clone(), name)))
    }

    /// Whether somebody is known by this very name and number, and who had the place has another number. Twins differ in nothing else.
    fn is_known_apart(&self, statement: &Statement, before: &Known) -> bool {
        let (Some(holder), Some((name, _))) = (self.holder(statement), statement.name) else { return false };
        self.person(holder).is_called(name)
            && !self.person(before.person).is_called(name)
            && self.engine.has_another_number(&statement.record, self.root(before.person))
    }
}

/// The name of who had the place, if it is not the member's.
fn other_name(asked: &Standard, before: &Known) -> Option<String> {
    before.statement.as_ref()?.said.name.clone().filter(|name| asked.said.name.as_ref() != Some(name))
}
