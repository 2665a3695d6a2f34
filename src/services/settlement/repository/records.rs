//! Reads that join persons with their stored facts, to determine eligibility. The tables belong to `identity` and `versions`.

use serde_json::{Value, json};

use db::{Arg, Error, Row, Store};

/// Selects the records that name a person under any of their keys, and the cases and households linked to those records.
///
/// The last three columns are the key under which the record names the person (if it does), its household, and its deletion
/// date. Of deleted records, only the person's own cases with a known deletion date are read.
///
/// `CROSS JOIN` forces SQLite to use the written join order instead of starting with all links. `COALESCE` stops PostgreSQL
/// from doing the same for a kind or dataset that its statistics do not know yet.
const RECORDS: &str = "WITH asked AS (SELECT DISTINCT value ->> 0 AS p FROM {rows}), \
     names AS (SELECT p, p AS k FROM asked UNION SELECT q.p, r.old_key FROM asked q CROSS JOIN person_redirect r WHERE r.new_key = q.p), \
     own AS (SELECT DISTINCT n.p, n.k, l.object_id AS o FROM names n CROSS JOIN fact_link l \
     WHERE l.kind = 'person' AND l.value = n.k AND l.gone = 0), \
     beside AS (SELECT DISTINCT own.p, b.object_id AS o FROM own CROSS JOIN fact_link a CROSS JOIN fact_link b \
     WHERE a.object_id = own.o AND COALESCE(a.kind = 'household', FALSE) AND a.gone = 0 \
     AND b.kind = a.kind AND b.value = a.value AND b.gone = 0), \
     every AS (SELECT p, o, MAX(k) AS k FROM (SELECT p, o, k FROM own UNION ALL SELECT p, o, '' FROM beside) AS found GROUP BY p, o), \
     wanted AS (SELECT p, o, k, 0 AS home FROM every UNION ALL SELECT p, o, k, 1 FROM own UNION ALL SELECT p, o, k, 1 FROM every WHERE k = '') \
     SELECT e.p, f.object_id, f.dataset, f.sequence, f.body, f.division, e.k, \
     COALESCE((SELECT MAX(h.value) FROM fact_link h WHERE h.object_id = e.o AND COALESCE(h.kind = 'household', FALSE) AND h.gone = 0), ''), \
     CASE WHEN f.deleted = 0 THEN '' ELSE f.deleted_on END FROM wanted e CROSS JOIN fact f WHERE f.object_id = e.o \
     AND COALESCE((f.deleted = 0 OR f.deleted_on <> '' AND e.k <> '' AND f.dataset = 'assistance-case') \
     AND (e.home = 1 AND f.dataset = 'household' \
     OR e.home = 0 AND f.dataset IN ('assistance-case', 'welfare-entitlement', 'funeral-record')), FALSE) ORDER BY e.p, f.object_id";

/// Selects the ID numbers of everyone named in these records or in the same households. A number ending in 000 comes from the
/// person's profile.
const RESIDENTS: &str = "WITH cases AS (SELECT DISTINCT value ->> 0 AS o FROM {rows}), \
     near AS (SELECT o FROM cases UNION SELECT b.object_id FROM cases CROSS JOIN fact_link a CROSS JOIN fact_link b \
     WHERE a.object_id = cases.o AND COALESCE(a.kind = 'household', FALSE) AND a.gone = 0 \
     AND b.kind = a.kind AND b.value = a.value AND b.gone = 0), \
     people AS (SELECT DISTINCT l.value AS k FROM near CROSS JOIN fact_link l \
     WHERE l.object_id = near.o AND l.kind = 'person' AND l.gone = 0) \
     SELECT i.number, '' FROM people LEFT JOIN person_redirect r ON r.old_key = people.k \
     CROSS JOIN person_identifier i WHERE i.person_key = COALESCE(r.new_key, people.k) AND COALESCE(i.active = 1, FALSE) \
     UNION SELECT '', p.profile FROM people LEFT JOIN person_redirect r ON r.old_key = people.k \
     CROSS JOIN person_uncut u CROSS JOIN person p \
     WHERE u.person_key = COALESCE(r.new_key, people.k) AND u.number_hash <> '' AND p.person_key = u.person_key";

/// A record that may determine a person's eligibility. Its fields are borrowed from the query result.
pub(crate) struct EligibilityRecord(Row);

impl EligibilityRecord {
    /// The hub's id (person key) of the person for whom the record was loaded.
    pub fn person(&self) -> &str {
        self.0.str(0)
    }

    pub fn object_id(&self) -> &str {
        self.0.str(1)
    }

    pub fn dataset(&self) -> &str {
        self.0.str(2)
    }

    pub fn sequence(&self) -> i64 {
        self.0.int(3)
    }

    pub fn encrypted_body(&self) -> &str {
        self.0.str(4)
    }

    pub fn division(&self) -> &str {
        self.0.str(5)
    }

    /// The person key, current or former, under which the record names the person. Empty if the record is only linked through a
    /// household.
    pub fn named_as(&self) -> &str {
        self.0.str(6)
    }

    /// The keyed hash that identifies the record's household, or empty if it has none.
    pub fn household(&self) -> &str {
        self.0.str(7)
    }

    /// The deletion date, or empty if the record is not deleted.
    pub fn deleted_on(&self) -> &str {
        self.0.str(8)
    }
}

/// Loads the records that determine medical aid eligibility (cases, entitlements, households and funerals) for these person
/// keys and their households, ordered by person and record id.
pub(crate) async fn of_persons(store: &Store, persons: &[&str]) -> Result<Vec<EligibilityRecord>, Error> {
    let persons: Vec<Value> = persons.iter().map(|person| json!([person])).collect();
    Ok(store.read(RECORDS, &[Value::Array(persons).to_string().into()]).await?.into_iter().map(EligibilityRecord).collect())
}

/// A resident's encrypted ID number, or the encrypted profile that contains it. The other field is empty.
pub(crate) struct Resident {
    pub number: String,
    pub profile: String,
}

/// Loads the encrypted resident ID numbers of everyone who is named in the assistance records with these ids, or in other
/// records of the same households.
pub(crate) async fn residents(store: &Store, cases: &[String]) -> Result<Vec<Resident>, Error> {
    let rows = store.read(RESIDENTS, &[Arg::rows(cases)]).await?;
    Ok(rows.iter().map(|row| Resident { number: row.text(0), profile: row.text(1) }).collect())
}
