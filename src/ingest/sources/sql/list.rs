//! Lists a table for a full load: all rows in watermark order, and then the keys of the rows that no page returned.
//!
//! Records missing from the list are deleted. But a row without a usable watermark still exists, and so does a row that an
//! update moved past the last page. These keys are queried last, because a row can get into either state during the listing.

use super::{
    SqlSource, UNREADABLE_WATERMARK,
    cursor::PollState,
    page_boundary::{cursor_key, stuck_page_error},
    query,
    table::Table,
};
use crate::{BadRow, Batch, Error};
use errors::Fault;
use model::clock;

impl SqlSource {
    /// Reads one page of a full table scan, used to detect deleted rows, into `batch`. Returns whether more pages follow. Every
    /// row is visited, so the `overlap` option does not apply and changed child rows are not polled.
    pub(super) async fn list_page(
        &mut self,
        table: &Table,
        state: &mut PollState,
        batch: &mut Batch,
        max: usize,
    ) -> Result<bool, Error> {
        if state.remaining_after.is_none()
            && self.set_upper_bound(table, state).await?
            && self.read_page(table, state, batch, max).await?
        {
            return Ok(true);
        }
        let cause = match self.list_remaining_keys(table, state, batch, max).await {
            Ok(more) => return Ok(more),
            Err(error) => error.fault(),
        };
        // Retry if the database is unavailable. If it responds, each retry would scan the table and fail again, blocking all
        // later reads of the system. So end the list, and add a bad row that holds back its deletions.
        self.connection.table(&self.name).await?;
        let message = format!("cannot list the rows without a usable watermark, so they count as vanished: {}", cause.message);
        let hint =
            "put an index on the watermark. Do not release a held load until you know that the source system has no such rows";
        let fault = Fault::new(UNREADABLE_WATERMARK, message).in_file(self.name.clone()).hint(hint);
        let origin = format!("unlisted/{}", clock::iso_date(clock::today()));
        batch.bad.push(BadRow { object: self.object.clone(), origin, faults: vec![fault], raw: String::new() });
        Ok(false)
    }

    /// Ends a full table scan by listing the keys of the rows that it did not read, such as those without a usable watermark.
    /// Adds up to `max` of them to `batch` as still present, and returns whether more follow.
    ///
    /// Rows that were read are not reported as present, because records that they no longer produce must be deleted.
    async fn list_remaining_keys(
        &self,
        table: &Table,
        state: &mut PollState,
        batch: &mut Batch,
        max: usize,
    ) -> Result<bool, Error> {
        let keys = table.clone().retain_columns(&self.key, std::slice::from_ref(&self.watermark))?;
        let (watermark, after) = (self.watermark_column(table), state.remaining_after.take().unwrap_or_default());
        let query = query::remaining_rows(&keys, watermark, &self.key, &state.cursor, &after, max);
        let result = self.connection.fetch(query, keys.columns.len()).await?;
        let full = result.rows.len() >= max || !result.complete;
        let mut rows = keys.rows(result.rows);
        if full {
            keys.end_page(&self.connection, &self.key, &mut rows, None).await?;
        }
        batch.present = rows;
        let last = batch.present.last().map(|row| cursor_key(row, &self.key)).unwrap_or_default();
        if full && last == after {
            return Err(stuck_page_error(&self.name));
        }
        state.remaining_after = Some(last);
        Ok(full)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::{UNREADABLE_WATERMARK, UpperBound, tests::source_on, text};
    use crate::{Position, Source};

    /// Rows without a usable watermark, and rows that change during the scan, must not count as vanished.
    #[tokio::test]
    async fn deletion_scan_reports_every_existing_row() {
        let make = "CREATE TABLE t (ID INTEGER, T TEXT); \
                    WITH n(v) AS (VALUES (1), (2), (3), (4), (5), (6)) INSERT INTO t SELECT v, '2017-07-0' || v || ' 09:00:00' FROM n; \
                    INSERT INTO t VALUES (7, NULL), (8, '2999-01-01 09:00:00'), (9, '07/03/2017'), (NULL, NULL), (NULL, NULL)";
        for (upper, change, read, present) in [
            (None, "UPDATE t SET T = NULL WHERE ID = 5", "1,2,3,4,6", ",5,7,8,9"),
            (Some(UpperBound::Max), "UPDATE t SET T = '2017-07-09 09:00:00' WHERE ID = 5", "1,2,3,4,6", ",5,7"),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let (mut source, mut database) = source_on(folder.path(), make, "timestamp").await;
            if upper.is_some() {
                sqlx::raw_sql("DELETE FROM t WHERE ID > 7").execute(&mut database).await.unwrap();
            }
            source.upper = upper;
            source.begin_list();
            let (mut position, mut more) = (Position::default(), true);
            let (mut rows, mut keys) = (BTreeSet::new(), BTreeSet::new());
            while more {
                let batch = source.read(&position, 2).await.unwrap();
                assert!(batch.bad.is_empty(), "a deletion scan does not report unreadable watermarks");
                rows.extend(batch.rows.iter().map(|row| text(&row.data, "ID")));
                keys.extend(batch.present.iter().map(|row| text(row, "ID")));
                (position, more) = (batch.next, batch.more);
                sqlx::raw_sql(change).execute(&mut database).await.unwrap();
            }
            assert_eq!([rows, keys].map(|ids| ids.into_iter().collect::<Vec<_>>().join(",")), [read, present]);
        }
    }

    /// Retrying forever would block every later read of the system.
    #[tokio::test]
    async fn deletion_scan_ends_with_a_bad_row_if_the_key_query_fails() {
        // The view fails on the row that no page returns.
        let make = "CREATE TABLE u (ID INTEGER, T TEXT); CREATE VIEW t AS SELECT abs(ID) AS ID, T FROM u; \
                    INSERT INTO u VALUES (1, '2017-07-03 09:00:00'), (-9223372036854775807 - 1, NULL)";
        let folder = tempfile::tempdir().unwrap();
        let (mut source, _database) = source_on(folder.path(), make, "timestamp").await;
        source.begin_list();
        let batch = source.read(&Position::default(), 2).await.unwrap();
        assert_eq!((batch.rows.len(), batch.bad.len(), batch.more), (1, 1, false));
        assert_eq!(batch.bad[0].faults[0].code, UNREADABLE_WATERMARK);
    }
}
