//! Suppresses names in public notices, based on assistance cases. A list must not show a household that has left dibao (the
//! minimum living allowance), and no notice may name a child.
//!
//! A notice line has only a village and a name, so every case with that name in the village is considered. A child's case
//! hides the name. An active dibao case keeps the line, because the law requires complete lists.
//!
//! Notices are stored unchanged and filtered on read, so it does not matter whether the notice or the case arrives first.
//! Notices stay up for years, so a case also applies to every village and name that it has had.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{Notice, item::WITHHELD};
use db::{Arg, Error, Store, Tx};
use model::{
    china::{division, keyed_hash::KeyedHash, text::nfkc},
    clock,
    event::Event,
};
use settings::keys::Keys;

/// Upserts case rows. A NULL end date or age keeps the stored value. The last element of a row is the ID of the case that it
/// belongs to.
const UPSERT: &str = "INSERT INTO notice_head (object_id, head, in_dibao, left_on, child_until) \
     SELECT value ->> 0, value ->> 1, CAST(value ->> 2 AS BIGINT), \
     COALESCE(value ->> 3, (SELECT h.left_on FROM notice_head h WHERE h.object_id = value ->> 0), ''), \
     COALESCE(value ->> 4, (SELECT h.child_until FROM notice_head h WHERE h.object_id = value ->> 5), '') FROM {rows} WHERE true \
     ON CONFLICT (object_id) DO UPDATE SET head = excluded.head, in_dibao = excluded.in_dibao, left_on = excluded.left_on, \
     child_until = excluded.child_until";

/// When a case changes its village or name, keeps a row for the old household key (ID `<case>/<key>`) that carries only the
/// age.
const FORMER: &str = "INSERT INTO notice_head (object_id, head, in_dibao, left_on, child_until) \
     SELECT DISTINCT h.object_id || '/' || h.head, h.head, 0, '', h.child_until FROM {rows} CROSS JOIN notice_head h \
     WHERE h.object_id = value ->> 0 AND h.head <> value ->> 1 ON CONFLICT (object_id) DO UPDATE SET child_until = excluded.child_until";

/// A deleted case no longer keeps a household on a list, but its deletion does not restore a removed line either.
const DELETED: &str = "UPDATE notice_head SET in_dibao = 0 WHERE object_id IN (SELECT value ->> 0 FROM {rows})";

/// Loads the cases for household keys. Dibao status comes from each case's current village and name, because when a village
/// becomes a community, the rural case ends and an urban case continues. The age stays with the name, because a guardian may
/// have replaced a child as applicant.
const CASES_BY_HOUSEHOLD: &str = "SELECT h.head, c.left_on, h.child_until, c.head \
     FROM (SELECT value ->> 0 AS id FROM {rows}) g CROSS JOIN notice_head h CROSS JOIN notice_head c \
     WHERE h.head = g.id AND c.object_id = replace(h.object_id, '/' || h.head, '')";

/// Finds the household keys with active dibao. Queried per name and not per case, because a placeholder name may appear in
/// thousands of cases.
const IN_DIBAO: &str = "SELECT DISTINCT head FROM notice_head WHERE head IN (SELECT value ->> 0 FROM {rows}) AND in_dibao <> 0";

/// Stores the applicant facts needed for suppression from the latest record of each case.
pub(super) async fn store_applicants(tx: &mut Tx, keys: &Keys, cases: &[&Event]) -> Result<(), Error> {
    if cases.is_empty() {
        return Ok(());
    }
    let (hash, year) = (KeyedHash::new(&keys.hmac), clock::today().year());
    let (mut rows, mut deleted) = (BTreeMap::<String, Value>::new(), BTreeSet::new());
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
        let Some(mut row) = row(&hash, &object, event, year) else { continue };
        heads.insert((object.clone(), row[1].as_str().unwrap_or_default().to_owned()));
        // Mirror `UPSERT` within the batch: keep the earlier end date and age.
        for at in [3_usize, 4] {
            if let Some(former) = rows.get(&object).filter(|_| row[at].is_null()) {
                row[at] = former[at].clone();
            }
        }
        // Mirror `FORMER` within the batch.
        if let Some(former) = rows.remove(&object).filter(|former| former[1] != row[1]) {
            let id = format!("{object}/{}", former[1].as_str().unwrap_or_default());
            rows.insert(id.clone(), json!([id, former[1], 0, "", former[4], object]));
        }
        rows.insert(object, row);
    }
    if !rows.is_empty() {
        let rows = Value::Array(rows.into_values().collect()).to_string();
        tx.put(FORMER, [Arg::rows(heads)]).await?;
        tx.put(UPSERT, [Arg::from(rows)]).await?;
    }
    if !deleted.is_empty() {
        let deleted = Arg::rows(&deleted);
        tx.put(DELETED, [deleted]).await?;
    }
    Ok(())
}

fn row(hash: &KeyedHash, object: &str, event: &Event, year: i32) -> Option<Value> {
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
    Some(json!([object, head, i64::from(in_dibao), left_on, child_until, object]))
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
    let rows = store.read(CASES_BY_HOUSEHOLD, &[Arg::rows(heads)]).await?;
    let current_keys: BTreeSet<&str> = rows.iter().map(|row| row.str(3)).collect();
    let in_dibao = store.read(IN_DIBAO, &[Arg::rows(current_keys)]).await?;
    let in_dibao: BTreeSet<&str> = in_dibao.iter().map(|row| row.str(0)).collect();
    let mut facts: BTreeMap<String, CaseFacts> = BTreeMap::new();
    for row in &rows {
        let cases = facts.entry(row.text(0)).or_default();
        cases.left_on.insert(row.text(1));
        cases.child_until = row.str(2).max(&cases.child_until).to_owned();
        cases.in_dibao |= in_dibao.contains(row.str(3));
    }
    Ok(facts)
}

/// Filters notices for display on `day` (`yyyy-mm-dd`): hides children's names and removes households that have left dibao. A
/// list that loses all its lines is dropped.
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
