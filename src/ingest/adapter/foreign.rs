//! Statements on the tables of other crates.

pub mod versions {
    use db::{Arg, Error, Store};
    // BEGIN versions
    /// The event that holds an object's latest version.
    pub struct LatestEvent {
        pub object_id: String,
        pub event_id: String,
    }

    /// Returns the event of each object's latest version.
    pub async fn latest_events(store: &Store, objects: &[&str]) -> Result<Vec<LatestEvent>, Error> {
        let sql = "SELECT object_id, event_id FROM fence WHERE object_id IN (SELECT value ->> 0 FROM {rows})";
        let rows: serde_json::Value = objects.iter().map(|object| serde_json::json!([object])).collect();
        let rows = store.read(sql, &[(&rows).into()]).await?;
        Ok(rows.iter().map(|row| LatestEvent { object_id: row.text(0), event_id: row.text(1) }).collect())
    }

    /// The sequence of an object's latest version.
    pub struct LatestSequence {
        pub sequence: i64,
        pub is_deletion: bool,
    }

    /// Returns the id of each known object with the sequence of its latest version.
    pub async fn latest_sequences(store: &Store, objects: &[&str]) -> Result<Vec<(String, LatestSequence)>, Error> {
        let sql = "SELECT object_id, sequence, said FROM {rows} CROSS JOIN fence WHERE object_id = value ->> 0";
        let latest = |row: &db::Row| LatestSequence { sequence: row.int(1), is_deletion: row.str(2).starts_with("delete:") };
        Ok(store.read(sql, &[Arg::rows(objects)]).await?.iter().map(|row| (row.text(0), latest(row))).collect())
    }

    /// Returns the payments among these objects whose only version is their payment line.
    pub async fn payments_awaiting_answer(store: &Store, objects: &[&str]) -> Result<Vec<String>, Error> {
        let sql = "SELECT f.object_id FROM {rows} CROSS JOIN fence f WHERE f.object_id = value ->> 0 AND f.state LIKE 'SENT %' \
               AND NOT EXISTS (SELECT 1 FROM object_past p WHERE p.object_id = f.object_id AND p.sequence < f.sequence)";
        Ok(store.read(sql, &[Arg::rows(objects)]).await?.iter().map(|row| row.text(0)).collect())
    }

    /// Appends `marker` to the stored content key of each object that still has the given one. Each entry is an object's id and that
    /// content key.
    pub async fn append_to_content_keys(store: &Store, versions: &[(&str, String)], marker: &str) -> Result<(), Error> {
        let sql = "UPDATE fence SET said = fence.said || (value ->> 2) FROM {rows} \
                   WHERE fence.object_id = value ->> 0 AND fence.said = value ->> 1";
        let rows: serde_json::Value =
            versions.iter().map(|(object, content_key)| serde_json::json!([object, content_key, marker])).collect();
        store.write(sql, &[(&rows).into()]).await.map(drop)
    }
    // END
}
