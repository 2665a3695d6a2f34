//! Whom a notice must not name, by what the cases say: a list no household that has left dibao, and no notice a child.
//!
//! A line has a village and a name and no number, so all cases of that name in the village count: one of a child hides the name,
//! and one that gives dibao keeps it on the list, which the law wants whole. Notices stay as they came and are screened when they are
//! read, so it does not matter which comes first. They stand for years: a case also counts for every village and name that it has had.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{Notice, item::WITHHELD};
use base::{
    clock,
    config::keys::Keys,
    domain::{division, keyed_hash::KeyedHash, text::nfkc},
    envelope::Event,
};
use store::{Arg, Error, Store, Tx};

/// A record that says nothing of an end or of the age (NULL) leaves what is known. Last in a row stands the case that it is of.
const UPSERT: &str = "INSERT INTO notice_head (object_id, head, in_dibao, left_on, child_until) \
     SELECT value ->> 0, value ->> 1, CAST(value ->> 2 AS BIGINT), \
     COALESCE(value ->> 3, (SELECT h.left_on FROM notice_head h WHERE h.object_id = value ->> 0), ''), \
     COALESCE(value ->> 4, (SELECT h.child_until FROM notice_head h WHERE h.object_id = value ->> 5), '') FROM {rows} WHERE true \
     ON CONFLICT (object_id) DO UPDATE SET head = excluded.head, in_dibao = excluded.in_dibao, left_on = excluded.left_on, \
     child_until = excluded.child_until";

/// A case that gets another village or name leaves a row behind, under its id and the head that it had, with nothing but the age.
const FORMER: &str = "INSERT INTO notice_head (object_id, head, in_dibao, left_on, child_until) \
     SELECT DISTINCT h.object_id || '/' || h.head, h.head, 0, '', h.child_until FROM {rows} CROSS JOIN notice_head h \
     WHERE h.object_id = value ->> 0 AND h.head <> value ->> 1 ON CONFLICT (object_id) DO UPDATE SET child_until = excluded.child_until";

/// A deleted case keeps nobody on a list, and puts nobody back on one.
const DELETED: &str = "UPDATE notice_head SET in_dibao = 0 WHERE object_id IN (SELECT value ->> 0 FROM {rows})";

/// Dibao is as it is under the village and name that the case has today: where a village has become a community, the rural case ends
/// and an urban one goes on. The age stays with the name: a guardian may have taken the place of a child.
const KNOWN: &str = "SELECT h.head, c.left_on, h.child_until, c.head \
     FROM (SELECT value ->> 0 AS id FROM {rows}) g CROSS JOIN notice_head h CROSS JOIN notice_head c \
     WHERE h.head = g.id AND c.object_id = replace(h.object_id, '/' || h.head, '')";

/// Asked once for a name, not for each of its cases: a filler may stand in thousands.
const IN_DIBAO: &str = "SELECT DISTINCT head FROM notice_head WHERE head IN (SELECT value ->> 0 FROM {rows}) AND in_dibao <> 0";

/// Keeps what the last record of each case says of its applicant.
pub(super) async fn note(tx: &mut Tx, keys: &Keys, cases: &[&Event]) -> Result<(), Error> {
    if cases.is_empty() {
        return Ok(());
    }
    let (hash, year) = (KeyedHash::new(&keys.hmac), clock::today().year());
    let (mut rows, mut deleted) = (BTreeMap::<String, Value>::new(), BTreeSet::new());
    // Not only the last of a case: it may have had another in between.
    let mut heads = BTreeSet::new();
    for event in cases {
        let object = event.object_id();
        if event.is_deletion() {
            deleted.insert(object.clone());
        } else {
            deleted.remove(&object);
        }
        // A deletion may have nothing but the key.
        let Some(mut row) = row(&hash, &object, event, year) else { continue };
        heads.insert((object.clone(), row[1].as_str().unwrap_or_default().to_owned()));
        // What `UPSERT` does with the end and the age that an earlier batch has said.
        for at in [3_usize, 4] {
            if let Some(former) = rows.get(&object).filter(|_| row[at].is_null()) {
                row[at] = former[at].clone();
            }
        }
        // What `FORMER` does for a record of an earlier batch.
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
    let in_dibao = is_dibao && (base::cases::is_granted(status) || status == "SUSPENDED");
    let ends = record["history"].as_array().into_iter().flatten().filter(|step| step["step"] == "TERMINATED");
    let ended = || ends.filter_map(|step| step["at"].as_str()?.get(..10)).max().map_or_else(|| event.day(), str::to_owned);
    // A new application may reuse the row of the case that has ended: only dibao, or another kind of aid, takes the end back.
    let left_on = if in_dibao || !is_dibao { Some(String::new()) } else { (status == "TERMINATED").then(ended) };
    let born = text("applicant_id_number").get(6..10).and_then(|born| born.parse::<i32>().ok());
    let child_until = born.map(|born| born + 18).map(|until| if until >= year { until.to_string() } else { String::new() });
    let head = head(hash, text("division_code"), name);
    Some(json!([object, head, i64::from(in_dibao), left_on, child_until, object]))
}

fn head(hash: &KeyedHash, village: &str, name: &str) -> String {
    hash.hex(&format!("head/{village}/{}", nfkc(name)))[..32].to_owned()
}

/// The code of a village, and its last digits under the other codes of its county or township: systems take up a new code months
/// apart. That the village has kept its digits is a guess, good enough to hide a name and not to end a line.
fn villages(code: &str) -> BTreeSet<String> {
    let mut all = BTreeSet::from([code.to_owned()]);
    for length in [6_usize, 9] {
        if let Some((above, rest)) = code.split_at_checked(length) {
            all.extend(division::stems(above).into_iter().map(|stem| format!("{stem:0<length$}{rest}")));
        }
    }
    all
}

/// What all cases of one village and name say together.
#[derive(Default)]
struct Cases {
    child_until: String,
    left_on: BTreeSet<String>,
    in_dibao: bool,
}

async fn known(store: &Store, heads: &BTreeSet<String>) -> Result<BTreeMap<String, Cases>, Error> {
    let rows = store.read(KNOWN, &[Arg::rows(heads)]).await?;
    let today: BTreeSet<&str> = rows.iter().map(|row| row.str(3)).collect();
    let in_dibao = store.read(IN_DIBAO, &[Arg::rows(today)]).await?;
    let in_dibao: BTreeSet<&str> = in_dibao.iter().map(|row| row.str(0)).collect();
    let mut known: BTreeMap<String, Cases> = BTreeMap::new();
    for row in &rows {
        let cases = known.entry(row.text(0)).or_default();
        cases.left_on.insert(row.text(1));
        cases.child_until = row.str(2).max(&cases.child_until).to_owned();
        cases.in_dibao |= in_dibao.contains(row.str(3));
    }
    Ok(known)
}

/// The notices as they may be shown on a day, `yyyy-mm-dd`. A list whose households have all left is none.
pub(super) async fn screened(store: &Store, keys: &Keys, day: &str, mut notices: Vec<Notice>) -> Result<Vec<Notice>, Error> {
    let hash = KeyedHash::new(&keys.hmac);
    let mut heads = BTreeSet::new();
    for notice in &notices {
        for village in villages(&notice.division) {
            heads.extend(notice.items.iter().map(|item| head(&hash, &village, &item.head_name)));
        }
    }
    if heads.is_empty() {
        return Ok(notices);
    }
    let known = known(store, &heads).await?;
    let year = day.get(..4).unwrap_or_default();
    notices.retain_mut(|notice| {
        let had_lines = !notice.items.is_empty();
        let codes = villages(&notice.division);
        notice.items.retain_mut(|item| {
            let own = known.get(&head(&hash, &notice.division, &item.head_name));
            let mut near = codes.iter().filter_map(|village| known.get(&head(&hash, village, &item.head_name)));
            let is_child = near.any(|cases| cases.child_until.as_str() >= year);
            if is_child {
                WITHHELD.clone_into(&mut item.head_name);
            }
            let Some(cases) = own else { return true };
            // A list that begins after the end of a case is of a new one. The day of the end counts: sources date an end by the
            // last change of their row, so it is today again whenever a clerk touches the case.
            let has_left = cases.left_on.range(notice.from.clone()..).next().is_some_and(|first| first.as_str() <= day);
            notice.kind != "LIST" || !has_left || cases.in_dibao
        });
        !had_lines || !notice.items.is_empty()
    });
    Ok(notices)
}
