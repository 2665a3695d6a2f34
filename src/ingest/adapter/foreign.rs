//! Statements on the tables of other crates.

pub mod dead_letters {
    use db::{Arg, Error, Row, Store};
    use dead_letters::json_ids;
    // BEGIN dead_letters
    /// The dead letter of a row that its mapping script rejected.
    pub struct UnmappedRow {
        pub id: String,
        pub ordinal: i64,
        /// The encrypted row.
        pub body: String,
        /// The errors, as JSON.
        pub faults: String,
        /// When the dead letter was created, in Unix milliseconds.
        pub at: i64,
    }

    /// A page of the open dead letters that one object's mapping script has caused.
    pub struct UnmappedRowFilter<'a> {
        pub system: &'a str,
        pub object: &'a str,
        /// Only dead letters created at or after this time, in Unix milliseconds.
        pub since: i64,
        /// The ordinal and id of the last dead letter of the previous page.
        pub after: (i64, &'a str),
        pub limit: i64,
    }

    /// Returns the selected dead letters, in order.
    pub async fn unmapped_rows(store: &Store, filter: &UnmappedRowFilter<'_>) -> Result<Vec<UnmappedRow>, Error> {
        let sql = "SELECT id, place, body, faults, at FROM dead WHERE system = $1 AND dataset = $2 AND stage = 'map' AND state = 'rejected' AND at >= $3 \
                   AND (place, id) > ($4, $5) ORDER BY place, id LIMIT $6";
        let (ordinal, id) = filter.after;
        let args =
            [filter.system.into(), filter.object.into(), filter.since.into(), ordinal.into(), id.into(), filter.limit.into()];
        let unmapped = |row: &Row| UnmappedRow {
            id: row.text(0),
            ordinal: row.int(1),
            body: row.text(2),
            faults: row.text(3),
            at: row.int(4),
        };
        Ok(store.read(sql, &args).await?.iter().map(unmapped).collect())
    }

    /// The open dead letter of a row that could not be decoded or mapped.
    pub struct RejectedSourceRow {
        pub id: String,
        pub bookdate: String,
        pub ordinal: i64,
    }

    /// Returns the open dead letters of source rows among these ids.
    pub async fn rejected_source_rows(store: &Store, ids: &[&str]) -> Result<Vec<RejectedSourceRow>, Error> {
        let sql = "SELECT id, bookdate, place FROM dead WHERE id IN (SELECT value ->> 0 FROM {rows}) \
                   AND COALESCE(state = 'rejected' AND stage IN ('decode', 'map'), FALSE)";
        let rows = store.read(sql, &[json_ids(ids.iter().copied()).into()]).await?;
        Ok(rows.iter().map(|row| RejectedSourceRow { id: row.text(0), bookdate: row.text(1), ordinal: row.int(2) }).collect())
    }

    /// One attempt to route an event that ended as a dead letter.
    pub struct RoutingAttempt {
        pub event_id: String,
        pub occurrence: String,
        /// Whether the dead letter is in the state `replayed` or `rejected`.
        pub is_replayed_or_rejected: bool,
    }

    /// Returns the router's dead letters of these events, in any state.
    pub async fn routing_attempts(store: &Store, event_ids: &[&str]) -> Result<Vec<RoutingAttempt>, Error> {
        let sql = "SELECT event_id, occurrence, state FROM dead WHERE event_id IN (SELECT value ->> 0 FROM {rows}) \
                   AND COALESCE(stage = 'route', FALSE)";
        let rows = store.read(sql, &[json_ids(event_ids.iter().copied()).into()]).await?;
        let attempt = |row: &Row| RoutingAttempt {
            event_id: row.text(0),
            occurrence: row.text(1),
            is_replayed_or_rejected: matches!(row.str(2), "replayed" | "rejected"),
        };
        Ok(rows.iter().map(attempt).collect())
    }

    /// The open dead letter of a record that the router rejected.
    pub struct RouterRejection<'a> {
        pub id: &'a str,
        pub bookdate: &'a str,
        /// The encrypted event.
        pub body: &'a str,
    }

    /// Calls `visit` for each record of these partitions that the router rejected, in order. It reads `page_size` rows at a time.
    pub async fn visit_router_rejections(
        store: &Store,
        partitions: &[&str],
        page_size: i64,
        mut visit: impl FnMut(RouterRejection<'_>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let sql = "SELECT id, bookdate, body, place FROM dead WHERE partition_key IN (SELECT value ->> 0 FROM {rows}) \
                   AND stage = 'route' AND state = 'rejected' AND (place, id) > ($2, $3) ORDER BY place, id LIMIT $4";
        let args = [Arg::from(json_ids(partitions.iter().copied()))];
        let mut pages = db::Pages::new(store, sql, &args, vec![(3, Arg::Int(i64::MIN)), (0, Arg::from(""))], page_size);
        while let Some(rows) = pages.read().await? {
            for row in rows {
                visit(RouterRejection { id: row.str(0), bookdate: row.str(1), body: row.str(2) })?;
            }
        }
        Ok(())
    }
    // END
}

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
