//! How often somebody has asked about persons today.

use crate::{Arg, Error, Store};
use base::clock;

/// Touches no row if the question was counted today.
const NOTE: &str = "INSERT INTO question (partner, agreement, day, id, at) VALUES ($1, $2, $3, $4, $5) \
     ON CONFLICT (id) DO UPDATE SET agreement = excluded.agreement, day = excluded.day, at = excluded.at \
     WHERE question.day <> excluded.day";
/// One more row has the sum of the day in `at`: to count ten thousand rows for each question would keep settlements waiting.
const ADD: &str = "INSERT INTO question (partner, agreement, day, id, at) VALUES ($1, $2, $3, $4, $5) \
     ON CONFLICT (id) DO UPDATE SET at = CASE WHEN question.day = excluded.day THEN question.at + 1 ELSE 1 END, \
     day = excluded.day RETURNING at";

/// Where a question stands among those of its day.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Counted {
    /// Within the limit, or counted before.
    Within,
    /// The last that the limit allows.
    Last,
    /// One too many; it is not noted.
    Beyond,
}

/// Counts the question `id` of an asker under an agreement, once a day; a day has at most `most`.
///
/// # Errors
/// When the store fails.
pub async fn count(store: &Store, asker: &str, agreement: &str, id: &str, most: u32) -> Result<Counted, Error> {
    let mut tx = store.begin().await?;
    // Questions that come at once take turns, or two would wait for the rows of one another.
    tx.take_turn(&format!("question {asker}")).await?;
    let day = clock::iso_date(clock::today());
    let args = |id: &str, at: i64| -> [Arg; 5] { [asker.into(), agreement.into(), day.as_str().into(), id.into(), at.into()] };
    let (question, sum) = (args(id, clock::millis()), args(&format!("sum {asker} {agreement}"), 1));
    if tx.execute(NOTE, &question).await? == 0 {
        return Ok(Counted::Within);
    }
    let asked = tx.read(ADD, &sum).await?.first().map_or(0, |row| row.int(0));
    if asked > i64::from(most) {
        return Ok(Counted::Beyond);
    }
    if asked == 1 {
        // Earlier days count no more; what was shown stands in the ledger.
        tx.execute("DELETE FROM question WHERE partner = $1 AND agreement = $2 AND day < $3", &sum[..3]).await?;
    }
    tx.commit().await?;
    Ok(if asked == i64::from(most) { Counted::Last } else { Counted::Within })
}
