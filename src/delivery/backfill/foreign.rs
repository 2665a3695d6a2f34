//! Statements on the tables of other crates.

pub mod ledger {
    use db::{Error, Store};
    use model::event::Occurrence;
    // BEGIN ledger
    /// Returns whether the routers have recorded all these occurrences. A message that the broker dead-lettered counts as handled,
    /// although no router recorded it.
    pub async fn are_all_routed(store: &Store, occurrences: &[Occurrence]) -> Result<bool, Error> {
        let sql = "SELECT value ->> 0 FROM {rows} LEFT JOIN arrival ON occurrence = value ->> 0 \
                        WHERE occurrence IS NULL OR state = 'early' AND parked = 0 LIMIT 1";
        let rows: serde_json::Value = occurrences.iter().map(|occurrence| serde_json::json!([occurrence])).collect();
        Ok(store.read(sql, &[(&rows).into()]).await?.is_empty())
    }

    /// Returns whether none of these occurrences has open deliveries. An occurrence without an arrival counts as settled, because
    /// dead letter replay and retention both delete arrivals.
    pub async fn are_all_settled(store: &Store, occurrences: &[Occurrence]) -> Result<bool, Error> {
        let sql = "SELECT value ->> 0 FROM {rows} CROSS JOIN arrival WHERE occurrence = value ->> 0 AND open > parked LIMIT 1";
        let rows: serde_json::Value = occurrences.iter().map(|occurrence| serde_json::json!([occurrence])).collect();
        Ok(store.read(sql, &[(&rows).into()]).await?.is_empty())
    }
    // END
}

