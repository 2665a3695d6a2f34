//! Keys whose record is dated far ahead: every later version is old news, and no file is new enough to delete them.
//!
//! Receivers go by the sequence, so a deletion would need one beyond that day, and the key could never come back. Only the program
//! can put later versions above it. Each full file says so until it does.

use super::Ended;
use crate::ingest::Ingestor;
use db::{Arg, Error, Slices};
use errors::{Code, Fault};
use sources::{
    BadRow, Batch,
    load::{book::Gone, horizon},
};

/// Keys are dated more than a year ahead.
const KEYS_AHEAD: Code = Code::new(3511);

/// Files a dead letter that counts them, if there are any. False if cancelled before.
pub(super) async fn tell(hand_over: &mut Ingestor, object: &str, load: &Ended) -> Result<bool, Error> {
    let horizon = horizon();
    // A list deletes whatever it lacks, and a counter has any size.
    if load.is_late || load.sequence > horizon {
        return Ok(true);
    }
    let sql = "SELECT MAX(id), COUNT(CASE WHEN sequence > $3 THEN 1 END), MIN(CASE WHEN sequence > $3 THEN sealed END) \
               FROM (SELECT id, sequence, sealed FROM load_key WHERE system = $1 AND keys = $2 AND id > $4 ORDER BY id LIMIT $5) AS slice";
    let args: [Arg; 3] = [hand_over.spec.slug.as_str().into(), load.keys.as_str().into(), horizon.into()];
    let (mut slices, mut keys, mut one) = (Slices::new(&hand_over.shared.store, sql, &args), 0_i64, None);
    while let Some(row) = slices.read().await? {
        keys += row.int(1);
        one = one.or_else(|| row.optional_text(2));
    }
    let Some(one) = one else { return Ok(true) };
    // A file without rows has a time also where the keys have a counter.
    let one = hand_over.shared.keys.open(&one).and_then(|plain| serde_json::from_slice::<Gone>(&plain).ok());
    if one.is_some_and(|gone| gone.is_counted) {
        return Ok(true);
    }
    tracing::warn!(system = %hand_over.spec.slug, object, code = %KEYS_AHEAD, rows = keys, "keys are dated more than a year ahead");
    let fault = Fault::new(
        KEYS_AHEAD,
        format!("{keys} keys are dated more than a year ahead: no receiver hears of their changes or deletion"),
    )
    .in_file(load.file.as_str())
    .expected("records that are dated at most a year ahead")
    .hint("have the dates corrected, and change the program as docs/full-loads.md#records-dated-far-ahead says");
    let row = BadRow { object: object.to_owned(), origin: format!("{}#ahead", load.id), faults: vec![fault], raw: String::new() };
    let told = Batch { bad: vec![row], ..Batch::default() };
    hand_over.ingest_batch(&told, None).await
}
