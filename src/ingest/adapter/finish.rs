//! The end of a full load: nothing, deletions, or a halt until somebody decides.
//!
//! Every step can be repeated: what a load has come to stands in `full_load`, and deletions go out in batches under ids
//! that are derived from the load and the key, before their keys are forgotten. They are [kept](gone) until a router has them.

use crate::ingest::Ingestor;
use db::{Arg, Error, Slices};
use errors::Fault;
use model::clock;
use sources::{
    BadRow, Batch,
    load::{LOAD_HELD, Load, gone, held},
};
use telemetry::record;

mod ahead;
mod delete;
mod lists;
mod parts;
mod release;

use delete::delete;
use parts::OTHERS;
use release::released;

/// So many keys may vanish from a small source whatever share they are, but never more than half of it: one death in a township
/// of sixteen is no broken export.
const FEW: i64 = 3;

/// A load that has come to its end.
#[derive(Clone)]
struct Ended {
    id: String,
    keys: String,
    file: String,
    state: String,
    sequence: i64,
    occurred_at: String,
    /// In the name of its file, if there is one.
    day: String,
    unread: i64,
    max_drop: i64,
    /// It has a record, or a refused row with a key.
    has_rows: bool,
    /// Its file came after a full file of a later day, whose time, limit and unread rows these are.
    is_late: bool,
}

impl Ended {
    /// Whether so many may not vanish unless somebody says so.
    fn is_too_many(&self, vanished: i64, known: i64) -> bool {
        let few = self.max_drop > 0 && vanished <= FEW && vanished * 2 <= known;
        !few && i128::from(vanished) * 1_000_000 > i128::from(self.max_drop) * i128::from(known)
    }

    /// The load that a key must have come with to vanish, and no full file may have had it since; empty for any key.
    fn only_of(&self) -> Arg {
        Arg::from(if self.is_late { self.id.as_str() } else { "" })
    }
}

/// Takes every ended or released load of an object to its end, but one that goes on in the `next`. False if cancelled before.
pub async fn finish(hand_over: &mut Ingestor, object: &str, next: Option<&Load>) -> Result<bool, Error> {
    let mut loads = ended(hand_over, object).await?;
    loads.retain(|load| !next.is_some_and(|next| parts::goes_on(load, next)));
    for load in loads {
        let deleting = if load.state == "ended" {
            decide(hand_over, object, &load).await?
        } else {
            released(hand_over, object, load).await?
        };
        if let Some(load) = deleting
            && !delete(hand_over, object, &load).await?
        {
            return Ok(false);
        }
    }
    let system = hand_over.spec.slug.clone();
    gone::sweep(&hand_over.shared.store, system.as_str()).await?;
    record::loads_held(&system, held::count(&hand_over.shared.store, system.as_str()).await?);
    Ok(true)
}

/// Makes the deletions that are decided, unless a load waits to know what follows it: the source may take long to answer, and they
/// do not need it. Whether anything is left to [`finish`].
pub async fn is_left(hand_over: &mut Ingestor, object: &str) -> Result<bool, Error> {
    let waits = ended(hand_over, object).await?.iter().any(|load| load.state == "ended");
    Ok(waits || !finish(hand_over, object, None).await?)
}

async fn ended(hand_over: &Ingestor, object: &str) -> Result<Vec<Ended>, Error> {
    let sql = "SELECT id, keys, file, state, sequence, occurred_at, unread, max_drop, behind, day, refused, oldest \
               FROM full_load WHERE system = $1 AND object = $2 AND state IN ('ended', 'deleting') ORDER BY sequence, id";
    let rows = hand_over.shared.store.read(sql, &[hand_over.spec.slug.as_str().into(), object.into()]).await?;
    let load = |row: &db::Row| Ended {
        id: row.text(0),
        keys: row.text(1),
        file: row.text(2),
        state: row.text(3),
        sequence: if row.int(8) == 0 { row.int(4) } else { row.int(8) },
        occurred_at: row.text(5),
        day: row.text(9),
        unread: row.int(6),
        max_drop: row.int(7),
        // Earlier versions left `oldest` at 0.
        has_rows: row.int(10) > 0 || !matches!(row.int(11), 0 | i64::MAX),
        is_late: row.int(8) != 0,
    };
    Ok(rows.iter().map(load).collect())
}

/// Compares a load with what was known. Gives it back when its deletions may be made.
async fn decide(hand_over: &mut Ingestor, object: &str, load: &Ended) -> Result<Option<Ended>, Error> {
    let Some(load) = lists::whole(hand_over, object, load).await? else { return Ok(None) };
    let is_undated = load.sequence == i64::MIN;
    let (sequence, occurred_at) = match load.sequence {
        i64::MIN => {
            let time = time_without_rows(&load.day, newest_key(hand_over, &load).await?, clock::millis());
            (time, clock::rfc3339_of(time))
        }
        known => (known, load.occurred_at.clone()),
    };
    let mut load = Ended { sequence, occurred_at, ..load };
    load.unread = load.unread.max(parts::unread(hand_over, &load).await?);
    if !ahead::tell(hand_over, object, &load).await? {
        return Ok(None);
    }
    let [known, vanished, _] = count(hand_over, &load).await?;
    let too_many = load.is_too_many(vanished, known);
    // It has rows and no time: nobody knows which keys are newer than it.
    let is_refused = is_undated && (load.has_rows || vanished < known);
    let state = match (vanished, too_many || is_refused || load.unread > 0) {
        (0, _) => "done",
        (_, true) => "held",
        (_, false) => "deleting",
    };
    if state == "held" {
        let halt = Batch { bad: vec![alert(object, &load, (known, vanished), is_refused)], ..Batch::default() };
        if !hand_over.ingest_batch(&halt, None).await? {
            return Ok(None);
        }
        tracing::warn!(system = %hand_over.spec.slug, object, code = %LOAD_HELD, rows = vanished, "a full load is held");
    }
    settle(hand_over, object, &load, state, (known, vanished)).await?;
    Ok((state == "deleting").then_some(load))
}

/// The time of a file that has none of its own: the day in its name, but later than the `newest` key, which it does not have either.
/// The clock alone would make it newer than the files that wait behind it.
fn time_without_rows(day: &str, newest: i64, now: i64) -> i64 {
    let day = day.get(..4).zip(day.get(4..6)).and_then(|(year, month)| {
        let of_month = day.get(6..8).unwrap_or("01");
        clock::beginning_of(&format!("{year}-{month}-{of_month}"))
    });
    day.map_or(now, |day| day.max(newest.saturating_add(1)).min(now))
}

async fn newest_key(hand_over: &Ingestor, load: &Ended) -> Result<i64, Error> {
    let sql = "SELECT MAX(id), MAX(sequence) \
               FROM (SELECT id, sequence FROM load_key WHERE system = $1 AND keys = $2 AND id > $3 ORDER BY id LIMIT $4) AS slice";
    let args: [Arg; 2] = [hand_over.spec.slug.as_str().into(), load.keys.as_str().into()];
    let (mut slices, mut newest) = (Slices::new(&hand_over.shared.store, sql, &args), None);
    while let Some(row) = slices.read().await? {
        newest = newest.max(Some(row.int(1)));
    }
    Ok(newest.unwrap_or_default())
}

/// Keys before the load; those of them that neither it nor another part had and that are older than it; and how many of these only a
/// late file has had.
async fn count(hand_over: &Ingestor, load: &Ended) -> Result<[i64; 3], Error> {
    let vanished = format!(
        "(first_load <> $3 OR first_load = $5) AND load_id <> $3 AND sequence < $4 AND load_id NOT IN ({OTHERS}) \
         AND ($5 = '' OR (first_load = $5 AND load_id = ''))"
    );
    let sql = format!(
        "SELECT MAX(id), COUNT(CASE WHEN first_load <> $3 OR first_load = $5 THEN 1 END), COUNT(CASE WHEN {vanished} THEN 1 END), \
         COUNT(CASE WHEN load_id = '' AND first_load <> '' AND {vanished} THEN 1 END) \
         FROM (SELECT id, first_load, load_id, sequence FROM load_key WHERE system = $1 AND keys = $2 AND id > $6 \
         ORDER BY id LIMIT $7) AS slice"
    );
    let args = [
        hand_over.spec.slug.as_str().into(),
        load.keys.as_str().into(),
        load.id.as_str().into(),
        load.sequence.into(),
        load.only_of(),
    ];
    let (mut slices, mut counts) = (Slices::new(&hand_over.shared.store, &sql, &args), [0; 3]);
    while let Some(row) = slices.read().await? {
        counts.iter_mut().zip(1..).for_each(|(count, column)| *count += row.int(column));
    }
    Ok(counts)
}

/// Stores the decision; older loads of the same keys that are still held have lost their meaning, and so have those of the other
/// objects of its list.
async fn settle(
    hand_over: &Ingestor,
    object: &str,
    load: &Ended,
    state: &str,
    (known, vanished): (i64, i64),
) -> Result<(), Error> {
    let system = hand_over.spec.slug.as_str();
    let mut tx = hand_over.shared.store.begin().await?;
    let args: [Arg; 9] = [
        system.into(),
        object.into(),
        load.id.as_str().into(),
        state.into(),
        known.into(),
        vanished.into(),
        load.sequence.into(),
        load.occurred_at.as_str().into(),
        clock::millis().into(),
    ];
    let sql = "UPDATE full_load SET state = $4, known = $5, vanished = $6, occurred_at = $8, at = $9, \
               sequence = CASE WHEN behind = 0 THEN $7 ELSE sequence END \
               WHERE system = $1 AND object = $2 AND id = $3 AND state = 'ended'";
    tx.execute(sql, &args).await?;
    let older =
        "UPDATE full_load SET state = 'superseded' WHERE system = $1 AND keys = $2 AND id <> $3 AND state IN ('held', 'reading')";
    let same: [Arg; 3] = [system.into(), load.keys.as_str().into(), load.id.as_str().into()];
    if !load.is_late {
        tx.execute(older, &same).await?;
    }
    if load.sequence == i64::MAX {
        let others = "UPDATE full_load SET state = 'superseded' WHERE system = $1 AND keys = $2 AND id = $3 AND state = 'ended'";
        tx.execute(others, &same).await?;
    }
    tx.commit().await
}

fn alert(object: &str, load: &Ended, (known, vanished): (i64, i64), is_refused: bool) -> BadRow {
    let why = match load.unread {
        0 if is_refused => ", and no row could be mapped, or all are dated more than a year ahead".to_owned(),
        0 => String::new(),
        unread => format!(", and {unread} rows could not be read, or have a missing or damaged key"),
    };
    let what = if load.is_late { "came with this late file and are not in a later full file" } else { "vanished" };
    let fault = Fault::new(LOAD_HELD, format!("the full load is held: {vanished} of {known} keys {what}{why}"))
        .in_file(load.file.as_str())
        .expected(format!("at most {} % vanished, and every row readable", load.max_drop as f64 / 10_000.0))
        .hint(format!("nothing was deleted; see `civilhub adapter load list`, then `release` or `drop` {}", load.id));
    let origin = format!("{}#load", load.id);
    BadRow { object: object.to_owned(), origin, faults: vec![fault], raw: String::new() }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Its release deleted the keys of later deltas, and what later files changed was old news.
    #[test]
    fn an_empty_file_is_of_the_day_in_its_name() {
        let [july, august, second, now] =
            ["2017-07-01", "2017-08-01", "2017-08-02", "2017-10-01"].map(|day| clock::beginning_of(day).unwrap());
        assert_eq!(time_without_rows("20170802", july, now), second);
        assert_eq!(time_without_rows("201708", july, now), august);
        assert_eq!(time_without_rows("20170801", second, now), second + 1, "no known key escapes it");
        assert_eq!(time_without_rows("20170801", i64::MAX, now), now);
        assert_eq!(["", "20170860"].map(|day| time_without_rows(day, july, now)), [now, now]);
    }
}
