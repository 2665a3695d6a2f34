//! Finalizes a full load: does nothing, deletes the vanished keys, or holds the load for an operator.
//!
//! Every step is idempotent. The load's state is stored in `full_load`. Deletions are published in batches, with ids derived from
//! the load and the key, before their keys are removed. They stay in an outbox (`tombstone_outbox`) until a router has counted
//! them.

use crate::ingest::Ingestor;
use db::{Arg, Error, Slices};
use errors::Fault;
use model::clock;
use sources::{
    BadRow, Batch,
    load::{LOAD_HELD, Load, held, tombstone_outbox},
};
use telemetry::record;

mod delete;
mod future_dated;
mod multi_file;
mod release;
mod shared_keys;

use delete::delete;
use multi_file::OTHER_PARTS;
use release::recheck_released;

/// This many keys may vanish from a small source regardless of their share, but never more than half. One death in a township of
/// sixteen is not a broken export.
const ALWAYS_ALLOWED_DROPS: i64 = 3;

/// A load that has been read to its end.
#[derive(Clone)]
struct EndedLoad {
    id: String,
    keys: String,
    file: String,
    state: String,
    sequence: i64,
    occurred_at: String,
    /// The day in its file name, if any.
    day: String,
    unread: i64,
    max_drop: i64,
    /// Whether it has a record, or a rejected row with a key.
    has_rows: bool,
    /// Whether its file arrived after a full file of a later day. The time, limit and unread rows are then those of that later
    /// file.
    is_late: bool,
}

impl EndedLoad {
    /// Whether too many keys vanished to delete them without an operator's approval.
    fn is_too_many(&self, vanished: i64, known: i64) -> bool {
        let few = self.max_drop > 0 && vanished <= ALWAYS_ALLOWED_DROPS && vanished * 2 <= known;
        !few && i128::from(vanished) * 1_000_000 > i128::from(self.max_drop) * i128::from(known)
    }

    /// For a late file, returns its load id: only keys that it introduced, and that no full file has contained since, can vanish.
    /// Empty if any key can vanish.
    fn introduced_by(&self) -> Arg {
        Arg::from(if self.is_late { self.id.as_str() } else { "" })
    }
}

/// Finalizes every ended or released load of an object, except one that continues in `next`. Returns `false` if cancelled first.
pub async fn finish(ingestor: &mut Ingestor, object: &str, next: Option<&Load>) -> Result<bool, Error> {
    let mut loads = ended(ingestor, object).await?;
    loads.retain(|load| !next.is_some_and(|next| multi_file::continues_in(load, next)));
    for load in loads {
        let deleting = if load.state == "ended" {
            decide(ingestor, object, &load).await?
        } else {
            recheck_released(ingestor, object, load).await?
        };
        if let Some(load) = deleting
            && !delete(ingestor, object, &load).await?
        {
            return Ok(false);
        }
    }
    let system = ingestor.spec.slug.clone();
    tombstone_outbox::sweep(&ingestor.shared.store, system.as_str()).await?;
    record::loads_held(&system, held::count(&ingestor.shared.store, system.as_str()).await?);
    Ok(true)
}

/// Makes the deletions that are already decided, unless a load has to wait for the next batch. They do not depend on the source,
/// which may be slow to respond. Returns whether anything is left to finalize.
pub async fn has_unfinished(ingestor: &mut Ingestor, object: &str) -> Result<bool, Error> {
    let waits = ended(ingestor, object).await?.iter().any(|load| load.state == "ended");
    Ok(waits || !finish(ingestor, object, None).await?)
}

async fn ended(ingestor: &Ingestor, object: &str) -> Result<Vec<EndedLoad>, Error> {
    let sql = "SELECT id, keys, file, state, sequence, occurred_at, unread, max_drop, behind, day, refused, oldest \
               FROM full_load WHERE system = $1 AND object = $2 AND state IN ('ended', 'deleting') ORDER BY sequence, id";
    let rows = ingestor.shared.store.read(sql, &[ingestor.spec.slug.as_str().into(), object.into()]).await?;
    let load = |row: &db::Row| EndedLoad {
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

/// Compares a load with the known keys. Returns the load if its deletions may be made.
async fn decide(ingestor: &mut Ingestor, object: &str, load: &EndedLoad) -> Result<Option<EndedLoad>, Error> {
    let Some(load) = shared_keys::combined_load(ingestor, object, load).await? else { return Ok(None) };
    let is_undated = load.sequence == i64::MIN;
    let (sequence, occurred_at) = match load.sequence {
        i64::MIN => {
            let time = time_without_rows(&load.day, newest_key(ingestor, &load).await?, clock::millis());
            (time, clock::rfc3339_of(time))
        }
        known => (known, load.occurred_at.clone()),
    };
    let mut load = EndedLoad { sequence, occurred_at, ..load };
    load.unread = load.unread.max(multi_file::unread(ingestor, &load).await?);
    if !future_dated::report(ingestor, object, &load).await? {
        return Ok(None);
    }
    let [known, vanished, _] = count(ingestor, &load).await?;
    let too_many = load.is_too_many(vanished, known);
    // The load has rows but no time, so it is unknown which keys are newer than it.
    let is_unusable = is_undated && (load.has_rows || vanished < known);
    let state = match (vanished, too_many || is_unusable || load.unread > 0) {
        (0, _) => "done",
        (_, true) => "held",
        (_, false) => "deleting",
    };
    if state == "held" {
        let alert_batch = Batch { bad: vec![held_alert(object, &load, (known, vanished), is_unusable)], ..Batch::default() };
        if !ingestor.ingest_batch(&alert_batch, None).await? {
            return Ok(None);
        }
        tracing::warn!(system = %ingestor.spec.slug, object, code = %LOAD_HELD, rows = vanished, "a full load is held");
    }
    save_decision(ingestor, object, &load, state, (known, vanished)).await?;
    Ok((state == "deleting").then_some(load))
}

/// Returns the time of a file without dated rows: the day in its name, but after the `newest` key, which it also lacks. The
/// current time would make it newer than the files queued after it.
fn time_without_rows(day: &str, newest: i64, now: i64) -> i64 {
    let day = day.get(..4).zip(day.get(4..6)).and_then(|(year, month)| {
        let day_of_month = day.get(6..8).unwrap_or("01");
        clock::beginning_of(&format!("{year}-{month}-{day_of_month}"))
    });
    day.map_or(now, |day| day.max(newest.saturating_add(1)).min(now))
}

async fn newest_key(ingestor: &Ingestor, load: &EndedLoad) -> Result<i64, Error> {
    let sql = "SELECT MAX(id), MAX(sequence) \
               FROM (SELECT id, sequence FROM load_key WHERE system = $1 AND keys = $2 AND id > $3 ORDER BY id LIMIT $4) AS slice";
    let args: [Arg; 2] = [ingestor.spec.slug.as_str().into(), load.keys.as_str().into()];
    let (mut slices, mut newest) = (Slices::new(&ingestor.shared.store, sql, &args), None);
    while let Some(row) = slices.read().await? {
        newest = newest.max(Some(row.int(1)));
    }
    Ok(newest.unwrap_or_default())
}

/// Counts the keys known before the load, the vanished ones (older than the load and in none of its parts), and the vanished ones
/// that only a late file contained.
async fn count(ingestor: &Ingestor, load: &EndedLoad) -> Result<[i64; 3], Error> {
    let vanished = format!(
        "(first_load <> $3 OR first_load = $5) AND load_id <> $3 AND sequence < $4 AND load_id NOT IN ({OTHER_PARTS}) \
         AND ($5 = '' OR (first_load = $5 AND load_id = ''))"
    );
    let sql = format!(
        "SELECT MAX(id), COUNT(CASE WHEN first_load <> $3 OR first_load = $5 THEN 1 END), COUNT(CASE WHEN {vanished} THEN 1 END), \
         COUNT(CASE WHEN load_id = '' AND first_load <> '' AND {vanished} THEN 1 END) \
         FROM (SELECT id, first_load, load_id, sequence FROM load_key WHERE system = $1 AND keys = $2 AND id > $6 \
         ORDER BY id LIMIT $7) AS slice"
    );
    let args = [
        ingestor.spec.slug.as_str().into(),
        load.keys.as_str().into(),
        load.id.as_str().into(),
        load.sequence.into(),
        load.introduced_by(),
    ];
    let (mut slices, mut counts) = (Slices::new(&ingestor.shared.store, &sql, &args), [0; 3]);
    while let Some(row) = slices.read().await? {
        counts.iter_mut().zip(1..).for_each(|(count, column)| *count += row.int(column));
    }
    Ok(counts)
}

/// Stores the decision. It supersedes older held loads of the same keys, and the loads of the other objects in the same deletion
/// scan.
async fn save_decision(
    ingestor: &Ingestor,
    object: &str,
    load: &EndedLoad,
    state: &str,
    (known, vanished): (i64, i64),
) -> Result<(), Error> {
    let system = ingestor.spec.slug.as_str();
    let mut tx = ingestor.shared.store.begin().await?;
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

fn held_alert(object: &str, load: &EndedLoad, (known, vanished): (i64, i64), is_unusable: bool) -> BadRow {
    let cause = match load.unread {
        0 if is_unusable => ", and no row could be mapped, or all are dated more than a year ahead".to_owned(),
        0 => String::new(),
        unread => format!(", and {unread} rows could not be read, or have a missing or damaged key"),
    };
    let outcome = if load.is_late { "came with this late file and are not in a later full file" } else { "vanished" };
    let fault = Fault::new(LOAD_HELD, format!("the full load is held: {vanished} of {known} keys {outcome}{cause}"))
        .in_file(load.file.as_str())
        .expected(format!("at most {} % of the keys vanished, and every row readable", load.max_drop as f64 / 10_000.0))
        .hint(format!("nothing was deleted. Run `civilhub adapter load list`, then `release` or `drop` {}", load.id));
    let origin = format!("{}#load", load.id);
    BadRow { object: object.to_owned(), origin, faults: vec![fault], raw: String::new() }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With the current time, releasing it would delete the keys of later deltas and make later files stale.
    #[test]
    fn empty_file_is_dated_by_the_day_in_its_name() {
        let [july, august, second, now] =
            ["2017-07-01", "2017-08-01", "2017-08-02", "2017-10-01"].map(|day| clock::beginning_of(day).unwrap());
        assert_eq!(time_without_rows("20170802", july, now), second);
        assert_eq!(time_without_rows("201708", july, now), august);
        assert_eq!(time_without_rows("20170801", second, now), second + 1, "the file is newer than every known key");
        assert_eq!(time_without_rows("20170801", i64::MAX, now), now);
        assert_eq!(["", "20170860"].map(|day| time_without_rows(day, july, now)), [now, now]);
    }
}
