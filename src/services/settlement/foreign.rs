//! Statements on the tables of other crates.

use db::{Arg, Error, Store};

// identity

/// The person who holds an ID number.
pub struct NumberHolder {
    pub number_hash: String,
    /// The current person key, after any merge.
    pub person_key: String,
    /// The encrypted profile, or empty.
    pub profile: String,
}

/// Finds the persons who hold the active ID numbers with these hashes.
///
/// # Errors
/// The database failed.
pub async fn number_holders(store: &Store, hashes: &[&str]) -> Result<Vec<NumberHolder>, Error> {
    let sql = "SELECT i.number_hash, COALESCE(r.new_key, i.person_key), p.profile FROM person_identifier i \
               LEFT JOIN person_redirect r ON r.old_key = i.person_key LEFT JOIN person p ON p.person_key = COALESCE(r.new_key, i.person_key) \
               WHERE i.active = 1 AND i.number_hash IN (SELECT value ->> 0 FROM {rows})";
    let hashes: Vec<[&str; 1]> = hashes.iter().map(|hash| [*hash]).collect();
    let rows = store.read(sql, &[serde_json::json!(hashes).to_string().into()]).await?;
    Ok(rows.iter().map(|row| NumberHolder { number_hash: row.text(0), person_key: row.text(1), profile: row.text(2) }).collect())
}

/// Returns the other encrypted ID numbers of the persons who hold these numbers, each with its index in `hashes`. Also returns
/// an empty number for the few persons whose records may have a number ending in 000.
///
/// # Errors
/// The database failed.
pub async fn other_numbers_of_holders(store: &Store, hashes: &[String]) -> Result<Vec<(usize, String)>, Error> {
    let sql = "SELECT CAST(value ->> 1 AS BIGINT), b.number FROM {rows} CROSS JOIN person_identifier a CROSS JOIN person_identifier b \
               WHERE a.number_hash = value ->> 0 AND a.active = 1 AND b.person_key = a.person_key AND b.active = 1 \
               AND b.number_hash <> a.number_hash \
               UNION ALL SELECT CAST(value ->> 1 AS BIGINT), '' FROM {rows} CROSS JOIN person_identifier a CROSS JOIN person_uncut u \
               WHERE a.number_hash = value ->> 0 AND a.active = 1 AND u.person_key = a.person_key";
    let rows = store.read(sql, &[Arg::rows(hashes.iter().zip(0_i64..))]).await?;
    Ok(rows.iter().map(|row| (usize::try_from(row.int(0)).unwrap_or_default(), row.text(1))).collect())
}

/// Returns the active encrypted ID numbers of a person, following a merge.
///
/// # Errors
/// The database failed.
pub async fn active_numbers_after_merge(store: &Store, person_key: &str) -> Result<Vec<String>, Error> {
    let sql = "SELECT number FROM person_identifier WHERE active = 1 \
               AND person_key = COALESCE((SELECT new_key FROM person_redirect WHERE old_key = $1), $1)";
    Ok(store.read(sql, &[person_key.into()]).await?.iter().map(|row| row.text(0)).collect())
}
