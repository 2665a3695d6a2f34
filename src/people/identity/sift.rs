//! The queue of the reviewers has each question once, and none that later records have answered: the twin has come with a number
//! of her own.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;

use super::{
    batch::{Batch, is_about_two},
    intent::Ask,
    link::PersonNo,
    remark::OTHER_NAME,
};
use store::{Arg, Error, Rows, Tx};

const OPEN: &str = "SELECT r.id, r.reason, r.person_key, r.other_key FROM {rows} CROSS JOIN review_item r \
     WHERE r.person_key = value ->> 0 AND r.closed_at = 0 \
     UNION SELECT r.id, r.reason, r.person_key, r.other_key FROM {rows} CROSS JOIN review_item r \
     WHERE r.other_key = value ->> 0 AND r.closed_at = 0";
/// What a human has put off is in that human's hands.
const CLOSE: &str = "UPDATE review_item SET state = 'closed', decision = 'parted', closed_at = $2 FROM {rows} \
     WHERE review_item.id = value ->> 0 AND postponed_at = 0";

/// Closes what a batch has answered, and gives those of its own questions that are new and still open. Call it when merges are written.
pub(super) async fn sift<'b, 'a>(tx: &mut Tx, batch: &'b Batch<'a>) -> Result<Vec<&'b Ask<'a>>, Error> {
    let touched = batch.touched.iter().map(|person| batch.person(*person));
    let keys: BTreeSet<_> = touched.filter(|seat| !seat.is_new).map(|seat| &seat.key).collect();
    let open = if keys.is_empty() { Vec::new() } else { tx.read(OPEN, &[Arg::rows(keys)]).await? };
    let places: FxHashMap<&str, PersonNo> = batch.seats.iter().map(|seat| seat.key.as_str()).zip(0..).collect();
    let (mut answered, mut asked) = (Rows::default(), BTreeSet::new());
    for row in &open {
        // Where one side is not at hand it stays as it is.
        let [Some(one), Some(other)] = [2, 3].map(|side| places.get(row.str(side))) else { continue };
        let (reason, two) = (row.str(1), pair(batch, *one, *other));
        if two.0 != two.1 && is_answered(batch, reason, two) {
            answered.push(row.str(0));
        }
        asked.insert((reason, two));
    }
    if !answered.is_empty() {
        tx.execute(CLOSE, &[answered.into(), batch.now.into()]).await?;
    }
    let is_new = |ask: &&Ask<'_>| {
        let two = pair(batch, ask.person, ask.other);
        // Without a score it is about a word of its own, which counts only when a human says so.
        ask.score.is_none() || (!is_answered(batch, ask.reason, two) && asked.insert((ask.reason, two)))
    };
    Ok(batch.asks.iter().filter(is_new).collect())
}

fn pair(batch: &Batch<'_>, one: PersonNo, other: PersonNo) -> (PersonNo, PersonNo) {
    let (one, other) = (batch.root(one), batch.root(other));
    (one.min(other), one.max(other))
}

fn is_answered(batch: &Batch<'_>, reason: &str, (one, other): (PersonNo, PersonNo)) -> bool {
    match one == other {
        true => is_about_two(reason) || reason == OTHER_NAME,
        false => is_about_two(reason) && !batch.engine.are_in_doubt(one, other),
    }
}
