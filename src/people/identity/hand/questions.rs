//! Questions about persons who are parted: each has its own two sides again.

use super::change::Change;
use store::{Arg, Error, Tx};

const PERSON: &str = "UPDATE review_item SET person_key = $2 WHERE id IN (SELECT m.id FROM identity_moved m WHERE m.change = $1 AND m.kind = 'person')";
const OTHER: &str = "UPDATE review_item SET other_key = $2 WHERE id IN (SELECT m.id FROM identity_moved m WHERE m.change = $1 AND m.kind = 'other')";
/// The side that kept its key may have found an older one since.
const CURRENT: &str = "UPDATE review_item SET \
     person_key = COALESCE((SELECT r.new_key FROM person_redirect r WHERE r.old_key = person_key), person_key), \
     other_key = COALESCE((SELECT r.new_key FROM person_redirect r WHERE r.old_key = other_key), other_key) \
     WHERE id IN (SELECT m.id FROM identity_moved m WHERE m.change = $1 AND m.kind <> 'record')";
/// What the merge answered by itself is answered by taking it back.
const JOINED: &str = "UPDATE review_item SET decision = 'rejected' WHERE decision = 'joined' AND closed_at = $2 \
     AND id IN (SELECT m.id FROM identity_moved m WHERE m.change = $1 AND m.kind <> 'record')";
const OPEN: &str = "UPDATE review_item SET state = 'open', decision = '', note = '', closed_at = 0 \
     WHERE decision IN ('accepted', 'corrected') AND closed_at >= $2 AND person_key <> other_key \
     AND id IN (SELECT m.id FROM identity_moved m WHERE m.change = $1 AND m.kind <> 'record') RETURNING reference_id, said_id";
/// What a record said before the answer made another word count.
const SAID: &str = "UPDATE source_record SET said_id = COALESCE((SELECT h.said_id FROM said h \
     WHERE h.reference_id = $1 AND h.at < $3 ORDER BY h.at DESC, h.said_id DESC LIMIT 1), said_id) \
     WHERE reference_id = $1 AND said_id = $2";
const UNSAID: &str = "DELETE FROM said WHERE reference_id = $1 AND said_id = $2 AND at >= $3 \
     AND EXISTS (SELECT 1 FROM said h WHERE h.reference_id = $1 AND h.at < $3)";

/// Both sides go where the record contradicts its own person.
const RAISED: &str = "UPDATE review_item SET person_key = CASE WHEN person_key = $1 THEN $2 ELSE person_key END, \
     other_key = CASE WHEN other_key = $1 THEN $2 ELSE other_key END \
     WHERE id IN (SELECT id FROM review_item WHERE person_key = $1 UNION SELECT id FROM review_item WHERE other_key = $1) \
     AND closed_at = 0 AND $2 NOT IN (person_key, other_key) \
     AND reference_id IN (SELECT s.reference_id FROM source_record s WHERE s.person_key = $2)";

/// Those of which a merge ($1) moved one side: a question of a person about itself goes with its record.
const SIDE_AGAIN: [&str; 2] = [
    "UPDATE review_item SET person_key = $3 WHERE closed_at = 0 AND person_key = $2 AND id IN (SELECT m.id FROM identity_moved m \
     WHERE m.change = $1 AND m.kind = 'person' EXCEPT SELECT m.id FROM identity_moved m WHERE m.change = $1 AND m.kind = 'other')",
    "UPDATE review_item SET other_key = $3 WHERE closed_at = 0 AND other_key = $2 AND id IN (SELECT m.id FROM identity_moved m \
     WHERE m.change = $1 AND m.kind = 'other' EXCEPT SELECT m.id FROM identity_moved m WHERE m.change = $1 AND m.kind = 'person')",
];

/// A key that a split brings back has the sides of open questions again that its merge took from it.
pub(super) async fn side_again(tx: &mut Tx, merge: &str, kept: &str, revived: &str) -> Result<(), Error> {
    for sql in SIDE_AGAIN {
        tx.execute(sql, &[merge.into(), kept.into(), revived.into()]).await?;
    }
    Ok(())
}

/// Open questions go with the records that raised them: a yes would join somebody whom nobody has asked about.
pub(super) async fn follow(tx: &mut Tx, kept: &str, new: &str) -> Result<(), Error> {
    tx.execute(RAISED, &[kept.into(), new.into()]).await.map(|_| ())
}

/// Opens the questions again that a human answered with this merge.
pub(super) async fn open_again(tx: &mut Tx, change: &Change) -> Result<(), Error> {
    let (id, at) = (Arg::from(change.id.as_str()), Arg::Int(change.at));
    let back = [id.clone(), Arg::from(change.other_key.as_str())];
    tx.execute(PERSON, &back).await?;
    tx.execute(OTHER, &back).await?;
    tx.execute(CURRENT, &back[..1]).await?;
    let when = [id, at.clone()];
    tx.execute(JOINED, &when).await?;
    for row in tx.read(OPEN, &when).await? {
        let word = [row.text(0).into(), row.text(1).into(), at.clone()];
        tx.execute(SAID, &word).await?;
        tx.execute(UNSAID, &word).await?;
    }
    Ok(())
}
