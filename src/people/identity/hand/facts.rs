//! Facts go with the records that speak in them, when those go to another person.

use serde_json::{Value, json};

use crate::identity::write;
use base::envelope::PersonKey;
use store::{Arg, Error, Tx};

/// Facts that name the kept person ($1), but whose events tell of records of the split one ($2) and of none that stayed. Only
/// of datasets that name one person: in the others it may be there beside the split one.
const FACTS: &str = "WITH word AS (SELECT DISTINCT s.person_key AS k, h.event_id AS e FROM source_record s CROSS JOIN said h \
        WHERE h.reference_id = s.reference_id AND s.person_key IN ($1, $2)), \
     named AS (SELECT DISTINCT f.object_id AS o, f.event_id AS e FROM fact_link l CROSS JOIN fact f \
        WHERE f.object_id = l.object_id AND l.kind = 'person' AND l.gone = 0 AND l.value IN \
        (SELECT person_key FROM person WHERE person_key = $1 UNION SELECT old_key FROM person_redirect WHERE new_key = $1) \
        AND f.dataset IN \
        ('assistance-case', 'assistance-payment', 'funeral-record', 'medical-settlement', 'welfare-entitlement')), \
     spoken AS (SELECT o, e FROM named UNION SELECT n.o, p.event_id FROM named n CROSS JOIN object_past p WHERE p.object_id = n.o) \
     SELECT t.o FROM spoken t JOIN word w ON w.e = t.e GROUP BY t.o HAVING MIN(w.k) = $2 AND MAX(w.k) = $2";
const LEAVE_FACTS: &str = "UPDATE fact_link SET gone = 1 WHERE kind = 'person' AND gone = 0 AND value <> $2 \
     AND object_id IN (SELECT value ->> 'o' FROM {rows})";
const TAKE_FACTS: &str = "INSERT INTO fact_link (object_id, kind, value, gone) SELECT value ->> 'o', 'person', $2, 0 FROM {rows} \
     WHERE 1 = 1 ON CONFLICT (object_id, kind, value) DO UPDATE SET gone = 0";
/// Supervision looks at persons of one number as one: what was said of the split person under the kept key is no such sign.
const PART_NUMBERS: &str = "DELETE FROM fact_person WHERE person_key = $1 \
     AND number IN (SELECT number FROM fact_person WHERE person_key = $2)";

/// Rules and eligibility read whose a fact is, and most sources never send a record again. That the facts are looked at again
/// follows from the announced split.
pub(in crate::identity) async fn take(tx: &mut Tx, kept: &PersonKey, new: &PersonKey) -> Result<(), Error> {
    let both = [Arg::from(kept.as_str()), Arg::from(new.as_str())];
    let facts: Vec<Value> = tx.read(FACTS, &both).await?.iter().map(|row| json!({"o": row.text(0)})).collect();
    write::run(tx, LEAVE_FACTS, facts.clone(), "o", &both[1..]).await?;
    write::run(tx, TAKE_FACTS, facts, "o", &both[1..]).await?;
    tx.execute(PART_NUMBERS, &both).await.map(|_| ())
}

#[cfg(test)]
mod tests {
    use super::*;
    use store::Store;

    /// `b` was merged into `a` and comes back: r1 is a record of `a`, r2 one of `b`.
    #[tokio::test]
    async fn facts_go_with_the_records_that_speak_in_them() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open(&format!("sqlite://{}", folder.path().join("hub.db").display())).await.unwrap();
        store.migrate().await.unwrap();
        let mut tx = store.begin().await.unwrap();
        for sql in [
            "INSERT INTO person (person_key, state, profile, version, created_at, seq) VALUES ('a', 'active', '', 1, 0, 1), \
             ('b', 'active', '', 1, 0, 2)",
            "INSERT INTO source_record (reference_id, system, reference, person_key, evidence, event_id, linked_at) \
             VALUES ('r1', 's', '1', 'a', '', '', 0), ('r2', 's', '2', 'b', '', '', 0)",
            "INSERT INTO said (reference_id, said_id, event_id, at) VALUES ('r1', '', 'e1', 0), ('r2', '', 'e2', 0)",
            "INSERT INTO fact (object_id, dataset, system, subject, division, event_id, sequence, body, at, due, deleted) VALUES \
             ('1', 'funeral-record', 's', '1', '', 'e1', 1, '', 0, 0, 0), ('2', 'funeral-record', 's', '2', '', 'e2', 1, '', 0, 0, 0), \
             ('3', 'assistance-case', 's', '3', '', 'e3', 1, '', 0, 0, 0), ('4', 'household', 's', '4', '', 'e2', 1, '', 0, 0, 0)",
            "INSERT INTO object_past (object_id, event_id, sequence) VALUES ('3', 'e2', 0)",
            "INSERT INTO fact_link (object_id, kind, value) SELECT object_id, 'person', 'a' FROM fact",
            "INSERT INTO fact_person (person_key, number) VALUES ('a', '1'), ('a', '2'), ('b', '2')",
        ] {
            tx.execute(sql, &[]).await.unwrap();
        }
        take(&mut tx, &"a".into(), &"b".into()).await.unwrap();
        tx.commit().await.unwrap();
        let sql = "SELECT object_id || value FROM fact_link WHERE gone = 0 \
                   UNION ALL SELECT number || person_key || '!' FROM fact_person ORDER BY 1";
        let left: Vec<String> = store.read(sql, &[]).await.unwrap().iter().map(|row| row.text(0)).collect();
        assert_eq!(left, ["1a", "1a!", "2b", "2b!", "3b", "4a"]);
    }
}
