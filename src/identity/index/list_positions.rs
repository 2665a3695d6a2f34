//! Keeps a household member without a reference at the list position under which they were first filed.
//!
//! Sources may reorder their lists, and without an ID number nothing else would identify the member again.

use std::{collections::BTreeMap, sync::Arc};

use rustc_hash::FxHashMap;

use super::{
    PersonQuery,
    match_context::{MatchContext, Statement},
    source_records::{self, StoredRecords},
    standard::NormalisedQuery,
};
use crate::linkage::value::Value;
use db::{Error, Store};

/// Maximum number of members in a household.
const MAX_MEMBERS: usize = 20;

/// The person attributes stored for each source record, by record ID.
type StatementsByRecord = FxHashMap<String, Arc<Statement>>;

/// One mention of a member.
struct Member<'a> {
    /// Index of the query in the batch.
    at: usize,
    /// Position in the member list.
    position: usize,
    normalised: &'a NormalisedQuery,
}

/// The members of one household, across all its versions in a batch.
struct MemberList<'a> {
    system: &'a str,
    /// The common prefix of the members' references, before the position.
    path: &'a str,
    members: Vec<Member<'a>>,
    /// The record ID of each list position.
    ids: Vec<String>,
}

/// Finds the queries about household members who are stored under a different position of their member list, because the source
/// reordered it. Returns each such query's index in `batch`, and the query normalised with the stored position.
pub(super) async fn filed_positions(
    store: &Store,
    context: &MatchContext,
    batch: &[PersonQuery],
    normalised: &[NormalisedQuery],
    stored: &StoredRecords,
) -> Result<Vec<(usize, NormalisedQuery)>, Error> {
    let lists = changed(context, batch, normalised, stored);
    let ids: Vec<String> = lists.iter().flat_map(|list| list.ids.clone()).collect();
    let mut statements = source_records::statements(store, context, &ids).await?;
    let named: Vec<String> = lists.iter().flat_map(|list| list.named(context, &statements)).map(|(_, id)| id).collect();
    let more = source_records::statements(store, context, &named).await?;
    statements.extend(more);
    let mut repositioned = Vec::new();
    for list in &lists {
        for (at, position) in list.moved(context, &statements) {
            let query = PersonQuery { reference: list.reference(position), ..batch[at].clone() };
            repositioned.push((at, NormalisedQuery::of(&query, &context.keys)));
        }
    }
    Ok(repositioned)
}

/// Groups the batch's queries into household member lists, and returns the lists in which some member's name is not stored at
/// that member's current position.
fn changed<'a>(
    context: &MatchContext,
    batch: &'a [PersonQuery],
    normalised: &'a [NormalisedQuery],
    stored: &StoredRecords,
) -> Vec<MemberList<'a>> {
    let mut all: BTreeMap<(&str, &str), Vec<Member<'a>>> = BTreeMap::new();
    for (at, (query, normalised)) in batch.iter().zip(normalised).enumerate() {
        if let Some((path, position)) = split_reference(&query.reference) {
            all.entry((query.system.as_str(), path)).or_default().push(Member { at, position, normalised });
        }
    }
    let mut lists = Vec::new();
    for ((system, path), members) in all {
        if !members.iter().all(|member| stored.has_name_of(member.normalised)) {
            let mut list = MemberList { system, path, members, ids: Vec::new() };
            list.ids = (0..MAX_MEMBERS).map(|position| context.keys.reference_id(system, &list.reference(position))).collect();
            lists.push(list);
        }
    }
    lists
}

/// Splits a household member's reference, such as `household:F1#/members/2/person_key`, into its prefix and list position.
/// Returns `None` for any other kind of list, because unrelated persons there may share a name.
fn split_reference(reference: &str) -> Option<(&str, usize)> {
    let (path, position) = reference.strip_suffix("/person_key")?.rsplit_once('/')?;
    (path.starts_with("household:") && path.ends_with("#/members")).then_some((path, position.parse().ok()?))
}

impl MemberList<'_> {
    fn reference(&self, position: usize) -> String {
        format!("{}/{position}/person_key", self.path)
    }

    /// Returns the (list position, record ID) pairs to look up in order to find this household's members by name. Combines
    /// every position that has a stored record in `statements` with every current member's name, and derives the record ID from
    /// the two.
    fn named(&self, context: &MatchContext, statements: &StatementsByRecord) -> Vec<(usize, String)> {
        let mut named = Vec::new();
        for position in (0..MAX_MEMBERS).filter(|position| statements.contains_key(&self.ids[*position])) {
            for name in self.members.iter().filter_map(|member| member.normalised.attributes.name.as_deref()) {
                named.push((position, context.keys.named_id(self.system, &self.reference(position), name)));
            }
        }
        named
    }

    /// Returns the query's index in the batch and the stored list position of each household member who now appears at another
    /// position. The member's name must occur once in the list and be stored at only that position.
    fn moved(&self, context: &MatchContext, statements: &StatementsByRecord) -> Vec<(usize, usize)> {
        let ids = self.ids.iter().cloned().enumerate().chain(self.named(context, statements));
        let mut filed: Vec<(usize, Arc<Statement>)> =
            ids.filter_map(|(position, id)| Some((position, Arc::clone(statements.get(&id)?)))).collect();
        let mut moved = Vec::new();
        for member in &self.members {
            let now = context.statement_of(member.normalised);
            let namesakes: Vec<_> = filed.iter().filter(|(_, before)| before.attributes.name == now.attributes.name).collect();
            let is_hers = |position: &usize| namesakes.iter().all(|(other, before)| other == position && fits(before, &now));
            let former = namesakes.first().map(|(position, _)| *position).filter(is_hers);
            let position = former.filter(|_| self.is_alone(member)).unwrap_or(member.position);
            moved.extend((position != member.position).then_some((member.at, position)));
            // The list's next version may be in this batch too, and is compared with this one.
            filed.retain(|(other, before)| *other != position || before.attributes.name != now.attributes.name);
            filed.push((position, now));
        }
        moved
    }

    fn is_alone(&self, member: &Member<'_>) -> bool {
        let mut others = self
            .members
            .iter()
            .filter(|other| other.normalised.event == member.normalised.event && other.position != member.position);
        others.all(|other| other.normalised.attributes.name != member.normalised.attributes.name)
    }
}

/// Returns whether `before` and `now`, two sets of attributes with the same name, describe the same household member. No field
/// may conflict, and the name must be a real name. A description such as 新生儿 (newborn) or 王丽之子 would fit the next baby too.
///
/// Returns false if both have an ID number, because they are then matched by number instead.
fn fits(before: &Statement, now: &Statement) -> bool {
    let is_real_name =
        |value: &Value| matches!(value, Value::Name(name) if name.kin.is_own() && !name.is_partial() && !name.is_surname());
    let differ = |pair: (&Option<Value>, &Option<Value>)| matches!(pair, (Some(one), Some(other)) if one.term() != other.term());
    (before.number.is_none() || now.number.is_none())
        && now.record.values.iter().flatten().any(is_real_name)
        && !before.record.values.iter().zip(now.record.values.iter()).any(differ)
}
