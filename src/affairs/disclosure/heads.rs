//! Whom a notice must not name, by what the cases say: a list no household that has left dibao, and no notice a child.
//!
//! A line has a village and a name and no number, so a namesake in the village is taken for the same: better a name too few in
//! public than one too many. Notices stay as they came and are screened when they are read, so it does not matter which comes first.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{Notice, item::WITHHELD};
use base::{
    clock,
    config::keys::Keys,
    domain::{keyed_hash::KeyedHash, text::nfkc},
    envelope::Event,
};
use store::{Arg, Error, Row, Store, Tx};

const UPSERT: &str = "INSERT INTO notice_head (object_id, event_id, head, left_on, child_until) \
     SELECT value ->> 0, value ->> 1, value ->> 2, value ->> 3, value ->> 4 FROM {rows} WHERE true \
     ON CONFLICT (object_id) DO UPDATE SET event_id = excluded.event_id, head = excluded.head, left_on = excluded.left_on, \
     child_until = excluded.child_until";

/// A later record of the case takes a row back by being its fact: so a case that goes on costs the router no statement.
const KNOWN: &str = "SELECT h.head, h.left_on, h.child_until FROM (SELECT value ->> 0 AS id FROM {rows}) g CROSS JOIN notice_head h \
     WHERE h.head = g.id AND NOT EXISTS \
     (SELECT 1 FROM fact f WHERE f.object_id = h.object_id AND f.event_id <> h.event_id AND f.deleted = 0)";

/// Keeps those of the cases that have ended, or are a child's.
pub(super) async fn note(tx: &mut Tx, keys: &Keys, cases: &[&Event]) -> Result<(), Error> {
    let year = clock::today().year();
    let last: BTreeMap<String, Value> = cases.iter().filter_map(|event| row(keys, event, year)).collect();
    if last.is_empty() {
        return Ok(());
    }
    let rows = Value::Array(last.into_values().collect()).to_string();
    tx.put(UPSERT, [Arg::from(rows)]).await
}

fn row(keys: &Keys, event: &Event, year: i32) -> Option<(String, Value)> {
    let record = &event.data.record;
    let text = |field: &str| record[field].as_str().unwrap_or_default();
    let has_left = text("status") == "TERMINATED" && matches!(text("category"), "UD" | "RD");
    let born = text("applicant_id_number").get(6..10).and_then(|born| born.parse::<i32>().ok());
    let child_until = born.map(|born| born + 18).filter(|until| *until >= year);
    if !has_left && child_until.is_none() {
        return None;
    }
    let ends = record["history"].as_array().into_iter().flatten().filter(|step| step["step"] == "TERMINATED");
    let ended = ends.filter_map(|step| step["at"].as_str()).max().unwrap_or(event.time.as_str());
    let left_on = ended.get(..10).filter(|_| has_left).unwrap_or_default();
    let child_until = child_until.map(|until| until.to_string()).unwrap_or_default();
    let head = head(&KeyedHash::new(&keys.hmac), text("division_code"), text("applicant_name"));
    let object = event.object_id();
    let row = json!([object, event.id.as_str(), head, left_on, child_until]);
    Some((object, row))
}

fn head(hash: &KeyedHash, village: &str, name: &str) -> String {
    hash.hex(&format!("head/{village}/{}", nfkc(name)))
}

/// The notices as they may be shown on a day, `yyyy-mm-dd`. A list whose households have all left is none.
pub(super) async fn screened(store: &Store, keys: &Keys, day: &str, mut notices: Vec<Notice>) -> Result<Vec<Notice>, Error> {
    let hash = KeyedHash::new(&keys.hmac);
    let mut heads = BTreeSet::new();
    for notice in &notices {
        heads.extend(notice.items.iter().map(|item| head(&hash, &notice.division, &item.head_name)));
    }
    if heads.is_empty() {
        return Ok(notices);
    }
    let asked = [Arg::rows(&heads)];
    let rows = store.read(KNOWN, &asked).await?;
    let mut known: BTreeMap<&str, Vec<&Row>> = BTreeMap::new();
    for row in &rows {
        known.entry(row.str(0)).or_default().push(row);
    }
    let year = day.get(..4).unwrap_or_default();
    notices.retain_mut(|notice| {
        let had_lines = !notice.items.is_empty();
        notice.items.retain_mut(|item| {
            let Some(cases) = known.get(head(&hash, &notice.division, &item.head_name).as_str()) else { return true };
            if cases.iter().any(|case| case.str(2) >= year) {
                WITHHELD.clone_into(&mut item.head_name);
            }
            // A list that begins after the end of a case is of a new one.
            notice.kind != "LIST" || !cases.iter().any(|case| (notice.from.as_str()..day).contains(&case.str(1)))
        });
        !had_lines || !notice.items.is_empty()
    });
    Ok(notices)
}
