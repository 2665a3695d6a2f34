//! Suppresses names in public notices, based on assistance cases. A list must not show a household that has left dibao (the
//! minimum living allowance), and no notice may name a child.
//!
//! A notice line has only a village and a name, so every case with that name in the village is considered. A child's case
//! hides the name. An active dibao case keeps the line, because the law requires complete lists.
//!
//! Notices are stored unchanged and filtered on read, so it does not matter whether the notice or the case arrives first.
//! Notices stay up for years, so a case also applies to every village and name that it has had.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Notice,
    item::WITHHELD,
    repository::{self, Applicant},
};
use db::{Error, Store, Tx};
use model::{
    china::{division, keyed_hash::KeyedHash, text::nfkc},
    clock,
    event::Event,
};
use settings::keys::Keys;

/// Stores, from the latest version of each assistance case, the data that decides which names public notices hide: a hash of
/// village and name, the status of the minimum living allowance (dibao), and the year in which a child applicant turns 18.
pub(super) async fn store_applicants(tx: &mut Tx, keys: &Keys, cases: &[&Event]) -> Result<(), Error> {
    if cases.is_empty() {
        return Ok(());
    }
    let (hash, year) = (KeyedHash::new(&keys.hmac), clock::today().year());
    let (mut rows, mut deleted) = (BTreeMap::<String, Applicant>::new(), BTreeSet::new());
    // Collect every household key of a case, because it may change within the batch.
    let mut heads = BTreeSet::new();
    for event in cases {
        let object = event.object_id();
        if event.is_deletion() {
            deleted.insert(object.clone());
        } else {
            deleted.remove(&object);
        }
        // A deletion may carry only the key.
        let Some(mut row) = applicant(&hash, &object, event, year) else { continue };
        heads.insert((object.clone(), row.household_key.clone()));
        // Within the batch, do as the database does: keep the earlier end date and age.
        if let Some(former) = rows.get(&object) {
            row.left_on = row.left_on.or_else(|| former.left_on.clone());
            row.child_until = row.child_until.or_else(|| former.child_until.clone());
        }
        // Also keep a row for a former household key, which carries only the age.
        if let Some(former) = rows.remove(&object).filter(|former| former.household_key != row.household_key) {
            let id = format!("{object}/{}", former.household_key);
            rows.insert(id.clone(), Applicant { id, in_dibao: false, left_on: Some(String::new()), ..former });
        }
        rows.insert(object, row);
    }
    if !rows.is_empty() {
        let applicants: Vec<Applicant> = rows.into_values().collect();
        repository::save_applicants(tx, &applicants, heads).await?;
    }
    if !deleted.is_empty() {
        repository::mark_cases_deleted(tx, &deleted).await?;
    }
    Ok(())
}

fn applicant(hash: &KeyedHash, object: &str, event: &Event, year: i32) -> Option<Applicant> {
    let record = &event.data.record;
    let text = |field: &str| record[field].as_str().unwrap_or_default();
    let (name, status) = (record["applicant_name"].as_str()?, record["status"].as_str()?);
    let is_dibao = matches!(text("category"), "UD" | "RD");
    let in_dibao = is_dibao && (model::cases::is_granted(status) || status == "SUSPENDED");
    let ends = record["history"].as_array().into_iter().flatten().filter(|step| step["step"] == "TERMINATED");
    let ended = || ends.filter_map(|step| step["at"].as_str()?.get(..10)).max().map_or_else(|| event.day(), str::to_owned);
    // A new application may reuse the row of an ended case. Only granted dibao, or a different kind of aid, clears the end
    // date.
    let left_on = if in_dibao || !is_dibao { Some(String::new()) } else { (status == "TERMINATED").then(ended) };
    let born = text("applicant_id_number").get(6..10).and_then(|born| born.parse::<i32>().ok());
    let child_until = born.map(|born| born + 18).map(|until| if until >= year { until.to_string() } else { String::new() });
    let head = household_key(hash, text("division_code"), name);
    Some(Applicant { id: object.to_owned(), household_key: head, in_dibao, left_on, child_until, case: object.to_owned() })
}

fn household_key(hash: &KeyedHash, village: &str, name: &str) -> String {
    hash.hex(&format!("head/{village}/{}", nfkc(name)))[..32].to_owned()
}

/// Returns a village's code and its equivalents under the other codes of its county or township, because systems adopt a new
/// code months apart.
///
/// This assumes that the village kept its last digits, which is reliable enough to hide a name but not to remove a line.
fn equivalent_village_codes(code: &str) -> BTreeSet<String> {
    let mut all = BTreeSet::from([code.to_owned()]);
    for length in [6_usize, 9] {
        if let Some((above, rest)) = code.split_at_checked(length) {
            all.extend(division::stems(above).into_iter().map(|stem| format!("{stem:0<length$}{rest}")));
        }
    }
    all
}

/// The combined facts of all cases with the same village and name.
#[derive(Default)]
struct CaseFacts {
    child_until: String,
    left_on: BTreeSet<String>,
    in_dibao: bool,
}

async fn load_case_facts(store: &Store, heads: &BTreeSet<String>) -> Result<BTreeMap<String, CaseFacts>, Error> {
    let found = repository::cases_of_households(store, heads).await?;
    let in_dibao = repository::households_in_dibao(store, found.iter().map(|case| case.current_key.as_str()).collect()).await?;
    let mut facts: BTreeMap<String, CaseFacts> = BTreeMap::new();
    for case in found {
        let cases = facts.entry(case.household_key).or_default();
        cases.left_on.insert(case.left_on);
        cases.child_until = case.child_until.max(std::mem::take(&mut cases.child_until));
        cases.in_dibao |= in_dibao.contains(&case.current_key);
    }
    Ok(facts)
}

/// Filters public notices for display on `day` (`yyyy-mm-dd`): hides children's names, and removes from recipient lists the
/// households that have left dibao (the minimum living allowance). A list that loses all its lines is dropped.
pub(super) async fn apply_suppression(
    store: &Store,
    keys: &Keys,
    day: &str,
    mut notices: Vec<Notice>,
) -> Result<Vec<Notice>, Error> {
    let hash = KeyedHash::new(&keys.hmac);
    let mut heads = BTreeSet::new();
    for notice in &notices {
        for village in equivalent_village_codes(&notice.division) {
            heads.extend(notice.items.iter().map(|item| household_key(&hash, &village, &item.head_name)));
        }
    }
    if heads.is_empty() {
        return Ok(notices);
    }
    let facts = load_case_facts(store, &heads).await?;
    let year = day.get(..4).unwrap_or_default();
    notices.retain_mut(|notice| {
        let had_lines = !notice.items.is_empty();
        let codes = equivalent_village_codes(&notice.division);
        notice.items.retain_mut(|item| {
            let own = facts.get(&household_key(&hash, &notice.division, &item.head_name));
            let mut near = codes.iter().filter_map(|village| facts.get(&household_key(&hash, village, &item.head_name)));
            let is_child = near.any(|cases| cases.child_until.as_str() >= year);
            if is_child {
                WITHHELD.clone_into(&mut item.head_name);
            }
            let Some(cases) = own else { return true };
            // A list that starts after a case ended refers to a new case. The end date itself counts, because sources date an
            // end by the row's last change, so it becomes today whenever a clerk edits the case.
            let has_left = cases.left_on.range(notice.from.clone()..).next().is_some_and(|first| first.as_str() <= day);
            notice.kind != "LIST" || !has_left || cases.in_dibao
        });
        !had_lines || !notice.items.is_empty()
    });
    Ok(notices)
}
