//! Whom a valid number that ends in 000 finds. A spreadsheet may have left the same of several numbers, so nobody holds it: it stands
//! beside each person who claims it, is derived anew with the golden record, and finds the only one of them who has a name.

mod second;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde_json::Value as Json;

use super::{
    IdentityKeys, StoreIndex, decision_lock,
    golden::{self, GoldenRecord},
    load,
    match_context::MatchContext,
    memory_index::{MemoryIndex, seq_index},
    number::uncut,
    person_state::{PersonState, SourcedStatement},
    prepare, write,
};
use crate::linkage::{
    PersonNo,
    profile::Profile,
    trailing_zeros::{claimed, is_whole_name, proves_truncation},
    value::{Kind, Number, Value},
};
use db::{Arg, Error, Rows, Store, Tx};

pub use second::seconds;

/// Numbers that a start looks at in one transaction.
const PAGE: usize = 500;

/// A number that no record gives any more is held still, and is the better one.
const CLAIMANTS: &str = "SELECT u.number_hash, p.person_key, p.profile FROM {rows} CROSS JOIN person_uncut u CROSS JOIN person p \
     WHERE u.number_hash = value ->> 0 AND p.person_key = u.person_key AND p.state = 'active' AND NOT EXISTS \
     (SELECT 1 FROM person_identifier i WHERE i.person_key = p.person_key AND i.active = 1 AND i.class <> 'document')";
pub(super) const CLAIM: &str = "INSERT INTO person_uncut (person_key, number_hash) SELECT value ->> 0, value ->> 1 FROM {rows} \
     WHERE 1 = 1 ON CONFLICT (person_key) DO UPDATE SET number_hash = excluded.number_hash";
/// Rows: the places of persons.
const UNFILED: &str = "SELECT p.seq FROM {rows} JOIN person p ON p.seq = CAST(value ->> 0 AS BIGINT) \
     WHERE NOT EXISTS (SELECT 1 FROM person_uncut u WHERE u.person_key = p.person_key)";
/// An event that speaks of each person: a merge names what showed it.
const EVENTS: &str = "SELECT s.person_key, MIN(s.event_id) FROM {rows} CROSS JOIN source_record s WHERE s.person_key = value ->> 0 \
     GROUP BY s.person_key";

/// Whom such a number finds.
pub struct Bearer {
    /// Of the number.
    pub hash: String,
    pub key: String,
    /// Empty where no record gives one.
    pub name: String,
    is_named: bool,
    is_cut: bool,
}

/// The bearers of those among the numbers that are valid and end in 000; without any the store is not asked. Who holds a number in
/// `person_identifier` comes first: fifteen digits of the old kind were not cut.
///
/// # Errors
/// The store failed.
pub async fn bearers(store: &Store, keys: &IdentityKeys, numbers: &[&str]) -> Result<Vec<Bearer>, Error> {
    let hash_of = |number: Number| keys.number_hash(number.text());
    let hashes: BTreeSet<String> = numbers.iter().copied().filter_map(uncut).map(hash_of).collect();
    if hashes.is_empty() {
        return Ok(Vec::new());
    }
    let mut claimants: BTreeMap<String, Vec<Bearer>> = BTreeMap::new();
    for row in store.read(CLAIMANTS, &[Arg::rows(hashes)]).await? {
        let golden = golden::open(keys, row.str(2))?;
        // The row outlasts the records that gave the number.
        let Some(number) = of_golden(&golden).filter(|number| keys.number_hash(number.text()) == row.str(0)) else { continue };
        let text = |field: &str| golden.0.get(field).map(|word| word.value.clone()).unwrap_or_default();
        let is_named = Value::read(Kind::Name, &text("name")).is_some_and(|name| is_whole_name(&name));
        let is_cut = Value::read(Kind::Category, &text("sex")).is_some_and(|sex| proves_truncation(&number, &sex));
        let claimant = Bearer { hash: row.text(0), key: row.text(1), name: text("name"), is_named, is_cut };
        claimants.entry(row.text(0)).or_default().push(claimant);
    }
    Ok(claimants.into_values().filter_map(sole).collect())
}

fn sole(mut claimants: Vec<Bearer>) -> Option<Bearer> {
    if claimants.iter().any(|claimant| claimant.is_named) {
        claimants.retain(|claimant| claimant.is_named);
    }
    let last = claimants.pop()?;
    (claimants.is_empty() && !last.is_cut).then_some(last)
}

/// The number in a person's sealed profile, if it is such a one. Others may claim it too.
pub fn of_profile(keys: &IdentityKeys, profile: &str) -> Option<String> {
    Some(of_golden(&golden::open(keys, profile).ok()?)?.text().to_owned())
}

pub(super) fn of_golden(golden: &GoldenRecord) -> Option<Number> {
    uncut(&golden.0.get("id_number")?.value)
}

/// Rows for [`CLAIM`], of the few among these persons in whose records such a number stands.
pub(super) fn claims<'s>(seats: impl Iterator<Item = &'s PersonState>, lore: &MatchContext) -> Rows {
    let has_one = |heard: &SourcedStatement| heard.statement.said.number.as_deref().and_then(uncut).is_some();
    let seats = seats.filter(|seat| seat.heard.iter().any(has_one));
    let claims: BTreeMap<_, _> = seats.map(|seat| (&seat.key, claim(seat, lore))).collect();
    claims.into_iter().collect()
}

/// The hash that stands beside a person; empty where the number cannot be the only one of that person.
fn claim(seat: &PersonState, lore: &MatchContext) -> String {
    let mut profile = Profile::default();
    seat.heard.iter().filter(|heard| !heard.doubted).for_each(|heard| profile.absorb(&heard.statement.record));
    claimed(&lore.rules, &profile).map(|number| lore.keys.number_hash(number.text())).unwrap_or_default()
}

impl StoreIndex {
    /// Earlier versions took each such number for a cut one: they filed nobody under it, and made a person of each record that has no name.
    /// It is looked for at every start, since a router of theirs may have gone on beside the new ones.
    pub(super) async fn file_bearers(&self) -> Result<(), Error> {
        let numbers = self.unfiled().await?;
        for page in numbers.chunks(PAGE) {
            let mut hot = self.lock_memory_index(&|_, _| {}).await?;
            let mut tx = self.store.begin().await?;
            let turn = decision_lock::lock(&mut tx).await?;
            if prepare::forget_if_ahead(&self.lore, &mut hot, turn) {
                return Err(Error::Taken("the store is behind the person index".to_owned()));
            }
            prepare::catch_up(&mut tx, &self.lore, &mut hot, turn).await?;
            file(&mut tx, (&self.lore, &*hot), page).await?;
            tx.commit().await?;
        }
        Ok(())
    }

    /// The terms of the numbers that somebody gives who has no row. As a rule there are none, and no router has waited for that.
    async fn unfiled(&self) -> Result<Vec<u64>, Error> {
        let givers = self.hot.lock().await.all_number_persons();
        let mut numbers: BTreeSet<u64> = BTreeSet::new();
        for page in givers.chunks(load::PAGE) {
            let places = [Arg::rows(page.iter().map(|(_, person)| *person))];
            let rows = self.store.read(UNFILED, &places).await?;
            let unfiled: BTreeSet<u32> = rows.iter().map(|row| seq_index(row.int(0))).collect();
            numbers.extend(page.iter().filter(|(_, person)| unfiled.contains(person)).map(|(number, _)| *number));
        }
        Ok(Vec::from_iter(numbers))
    }
}

/// Joins the givers of these numbers, and gives each who is left a row. A second time it changes nothing.
async fn file(tx: &mut Tx, (lore, hot): (&MatchContext, &MemoryIndex), numbers: &[u64]) -> Result<(), Error> {
    let places = Vec::from_iter(hot.persons_with_numbers(numbers.iter().copied()));
    let seats = load::read(tx, lore, &places).await?;
    let joined = joined(tx, lore, &seats, numbers).await?;
    let keys = [Arg::rows(joined.iter().map(|[old, _]| &old.key))];
    let events: BTreeMap<String, String> = tx.read(EVENTS, &keys).await?.iter().map(|row| (row.text(0), row.text(1))).collect();
    decision_lock::lock_and_increment(tx).await?;
    let at = decision_lock::next_timestamp(tx).await?;
    let mut left = BTreeSet::from_iter(places);
    let mut retired: Vec<Json> = Vec::new();
    for [old, new] in joined {
        let event = events.get(old.key.as_str()).map_or("", String::as_str);
        retired.push(write::retired_row(old.key.as_str(), new.key.as_str(), "evidence", event, at));
        left.remove(&seq_index(old.seq));
    }
    write::retire(tx, retired).await?;
    let seats = load::read(tx, lore, &Vec::from_iter(left)).await?;
    let profiles = write::golden_rows(seats.iter().map(|seat| &**seat), lore)?;
    // Also of who gives the number no more, or each start would look again.
    let rows: Rows = seats.iter().map(|seat| (&seat.key, claim(seat, lore))).collect();
    write::execute_rows(tx, write::CHANGE_PERSONS, profiles, &[]).await?;
    write::execute_rows(tx, CLAIM, rows, &[]).await
}

/// Who turns out to be whom by these numbers. The seats are in the order of their age.
async fn joined<'s>(
    tx: &mut Tx,
    lore: &MatchContext,
    seats: &'s [Arc<PersonState>],
    numbers: &[u64],
) -> Result<Vec<[&'s PersonState; 2]>, Error> {
    let mut engine = lore.engine();
    let places: BTreeMap<&str, PersonNo> =
        seats.iter().map(|seat| (seat.key.as_str(), engine.add_stored_person(seat.to_engine_person()))).collect();
    load::load_cannot_links(tx, &mut engine, &places).await?;
    numbers.iter().for_each(|number| engine.merge_by_zero_number(*number));
    let retired = places.into_values().filter(|person| engine.root(*person) != *person);
    Ok(retired.map(|person| [&*seats[person as usize], &*seats[engine.root(person) as usize]]).collect())
}
