//! Probes a table's [`SortProfile`], and reads pages in an order that skips no counter.

use std::{borrow::Cow, time::Instant};

use super::{
    connection::Connection,
    dialect::Dialect,
    driver::STATEMENT_TIMEOUT,
    emit::CHECK_SHARE,
    query::{self, Cursor},
    sort_profile::{PADDED_WIDTH, SortProfile},
    table::Table,
};
use crate::{Error, watermark::WatermarkFormat};
use mapping::data::RowData;

impl SortProfile {
    /// Returns whether the page `rows` may have skipped counter values because the database sorts the watermark `column` as
    /// text. For example, `9900` then directly follows `990`. The main sign is that the counters in the page and the cursor
    /// differ in length. Always false once the column is zero-padded.
    fn may_skip(&self, cursor: &Cursor, rows: &[RowData], column: &str) -> bool {
        if self.padded.is_some() || self.measure_at.is_none() {
            return false;
        }
        let mut counters = rows.iter().filter_map(|row| row.text(column)).map(str::trim).filter(|counter| !counter.is_empty());
        let Some(first) = counters.next() else { return false };
        let from = match cursor {
            Cursor::Start => "",
            Cursor::From(mark) | Cursor::After(mark, _) => mark.trim(),
        };
        // From the start or from `0500`, a page that begins at `1000` does not show whether `999` exists.
        let is_below = from.is_empty() || (from.starts_with('0') && matches!(cursor, Cursor::From(_)));
        let may_hide_shorter = self.is_unknown && is_below && !first.starts_with('0');
        may_hide_shorter || counters.chain([from]).any(|counter| !counter.is_empty() && counter.len() != first.len())
    }
}

impl Table {
    /// Fetches one page of up to `limit` rows from `start`, with watermarks up to `upper`. Returns the rows, and `true` if more
    /// may follow.
    ///
    /// If sorting counters as text may have skipped values, the page is read again with zero-padded counters. Padding is not
    /// applied merely because the counters' lengths are unknown: a table too large to probe can only be read through its index.
    pub async fn page(
        &self,
        connection: &Connection,
        watermark: query::WatermarkColumn<'_>,
        key: &[String],
        start: query::PageStart<'_>,
        upper: Option<&str>,
        limit: usize,
    ) -> Result<(Vec<RowData>, bool), Error> {
        let mut table = Cow::Borrowed(self);
        loop {
            let page = query::page_prefixes(&table, watermark, key, start, upper, limit);
            let result = connection.fetch_page(page, self.columns.len(), limit).await?;
            let full = result.rows.len() >= limit || !result.complete;
            let rows = self.rows(result.rows);
            if !table.order.may_skip(start.cursor, &rows, watermark.name) {
                return Ok((rows, full));
            }
            table.to_mut().order.padded = Some(watermark.name.to_owned());
        }
    }

    /// Copies what `probe_order` found out (where NULL sorts, and whether counters need zero padding) from `previous`, an
    /// earlier definition of this table. Does nothing if that result has expired or the `watermark` column changed its type.
    ///
    /// A table is reloaded after each failure, which should not trigger another full column scan.
    pub fn keep_order(&mut self, previous: Option<Self>, watermark: &str) {
        if let Some(previous) = previous
            && previous.order.is_measured
            && previous.order.measure_at.is_some_and(|at| at > Instant::now())
            && previous.kind(watermark) == self.kind(watermark)
        {
            self.order = previous.order;
        }
    }

    /// Queries how the database sorts this table, where that is unknown or may have changed: the position of NULL, and whether
    /// counters stored as text need zero padding. A failed probe does not prevent reading.
    pub async fn probe_order(&mut self, connection: &Connection, watermark: &str, kind: WatermarkFormat) {
        self.order.enum_by_text =
            (kind != WatermarkFormat::Text && self.is_declared_enum(watermark)).then(|| watermark.to_owned());
        if matches!(self.dialect, Dialect::Generic | Dialect::Dameng) && self.order.is_null_first.is_none() {
            let usual = !self.order.is_null_last(self.dialect);
            let result = connection.fetch(query::null_order_probe(self, watermark), 1).await;
            self.order.is_null_first =
                result.map_or(Some(usual), |result| result.rows.first().map(|first| first.get(0).is_none()));
        }
        if self.dialect == Dialect::Generic {
            // The string functions of a generic database are unknown.
            return;
        }
        let is_due = self.order.padded.is_none() && self.order.measure_at.is_none_or(|at| at <= Instant::now());
        if is_due && kind == WatermarkFormat::Integer && self.is_declared_text(watermark) {
            let started = Instant::now();
            let lengths = connection.fetch(query::count_lengths(self, watermark), 1).await;
            // The probe scanned the whole column, so limit its frequency. No row is lost meanwhile: longer counters wait or
            // show up in a page.
            self.order.measure_at = Some(Instant::now() + started.elapsed() * CHECK_SHARE);
            self.order.is_measured = lengths.is_ok() || started.elapsed() >= STATEMENT_TIMEOUT;
            self.order.is_unknown = lengths.is_err();
            let Ok(lengths) = lengths else {
                tracing::warn!(
                    file = %self.name,
                    "cannot determine the lengths of the counters in a text column, so longer ones may be delayed"
                );
                return;
            };
            if lengths.value().is_some_and(|count| !matches!(count.trim(), "0" | "1")) {
                self.order.padded = Some(watermark.to_owned());
            }
        }
    }
}

impl Dialect {
    /// Returns the expression for an enum's label as a string. In MySQL, `CONCAT` keeps the column's collation.
    pub fn enum_label(self, column: &str) -> String {
        if matches!(self, Self::MySql | Self::OldMySql) { format!("CONCAT({column})") } else { format!("CAST({column} AS TEXT)") }
    }

    /// Returns the expression for the length of a trimmed string.
    pub fn length(self, text: &str) -> String {
        if self == Self::Mssql { format!("LEN(LTRIM({text}))") } else { format!("LENGTH(TRIM({text}))") }
    }

    /// Returns the expression that left-pads a string with zeros. A numeric cast is avoided, because one non-numeric value
    /// would block the whole table.
    pub fn padded(self, text: &str) -> String {
        match self {
            Self::Sqlite => format!("substr('{}' || trim({text}), -{PADDED_WIDTH})", "0".repeat(PADDED_WIDTH)),
            Self::Mssql => format!("RIGHT(REPLICATE('0', {PADDED_WIDTH}) + LTRIM(RTRIM({text})), {PADDED_WIDTH})"),
            _ => format!("LPAD(TRIM({text}), {PADDED_WIDTH}, '0')"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::{SqlSource, cursor::PollState, table::Column},
        *,
    };
    use crate::{ObjectOptions, Source};

    /// A timeout of the length probe must not stop the table from being read.
    #[tokio::test]
    async fn failed_length_probe_leaves_counters_unpadded() {
        let folder = tempfile::tempdir().unwrap();
        let connection = Connection::new(&format!("sqlite://{}", folder.path().join("none.db").display()), None).unwrap();
        let (columns, order) = (vec![Column { name: "T".into(), kind: "TEXT".into(), gbk: false }], SortProfile::default());
        let mut table = Table { dialect: Dialect::Sqlite, numbered: true, name: "t".into(), columns, folded: false, order };
        table.probe_order(&connection, "T", WatermarkFormat::Integer).await;
        assert!(table.order.measure_at.is_some() && table.order.is_unknown && !table.order.is_padded("T"));
        assert!(!table.order.is_measured, "an unavailable database is probed again once it is back");
    }

    /// In string order `9900` follows `990`, and the next poll would start there.
    #[tokio::test]
    async fn no_counter_is_skipped_while_the_lengths_are_unknown() {
        use sqlx::Connection as _;
        let folder = tempfile::tempdir().unwrap();
        let url = format!("sqlite://{}?mode=rwc", folder.path().join("old.db").display());
        let make = "CREATE TABLE t (ID INTEGER PRIMARY KEY, T TEXT);
                    INSERT INTO t (T) VALUES ('990'), ('991'), ('1000'), ('1001'), ('1002'), ('5000'), ('9900')";
        let mut database = sqlx::SqliteConnection::connect(&url).await.unwrap();
        sqlx::raw_sql(make).execute(&mut database).await.unwrap();
        let connection = Connection::new(&url, None).unwrap();
        let options = "table = 't'\nwatermark = 'T'\nwatermark_format = 'integer'\noverlap = 0".parse().unwrap();
        let object = ObjectOptions { name: "T".into(), key: vec!["ID".into()], options };
        for from in [Some("990"), Some("0990"), None] {
            let mut source = SqlSource::new(&model::event::System::from("dibao"), &connection, &object).unwrap();
            let measure_at = Some(Instant::now() + std::time::Duration::from_secs(9 * 3600));
            let order = SortProfile { measure_at, is_unknown: true, ..SortProfile::default() };
            source.table = Some(Table { order, ..connection.table("t").await.unwrap() });
            let (mut position, mut read) = (PollState::starting_at(from.map(str::to_owned)).position(), Vec::new());
            for _ in 0..6 {
                let batch = source.read(&position, 2).await.unwrap();
                read.extend(batch.rows.iter().map(|row| row.data.text("T").unwrap().to_owned()));
                position = batch.next;
                // Force a new length probe in the middle of a run.
                source.table = None;
            }
            assert_eq!(read, ["990", "991", "1000", "1001", "1002", "5000", "9900"], "{from:?}");
        }
    }

    /// A table too large to probe could not return a page without its index either.
    #[test]
    fn equal_length_counters_use_the_index_while_lengths_are_unknown() {
        let order = SortProfile { measure_at: Some(Instant::now()), is_unknown: true, ..SortProfile::default() };
        for (cursor, counters) in [
            (Cursor::From("4000".into()), ["4000", "5000"]),
            (Cursor::From("0990".into()), ["0999", "1000"]),
            (Cursor::After("0999".into(), Vec::new()), ["1000", "1001"]),
            (Cursor::Start, ["", "005019"]),
        ] {
            let rows = counters.map(|counter| RowData::from(serde_json::json!({"T": counter})));
            assert!(!order.may_skip(&cursor, &rows, "T"), "{cursor:?}");
        }
    }

    /// Otherwise each retry of a failing page would scan the whole column.
    #[test]
    fn probed_lengths_survive_a_failure_until_the_next_probe_is_due() {
        let table = |kind: &str, order| {
            let columns = vec![Column { name: "T".into(), kind: kind.into(), gbk: false }];
            Table { dialect: Dialect::Sqlite, numbered: true, name: "t".into(), columns, folded: false, order }
        };
        for (kind, is_measured, hours, is_kept) in
            [("TEXT", true, 9, true), ("TEXT", true, 0, false), ("TEXT", false, 9, false), ("INTEGER", true, 9, false)]
        {
            let measure_at = Some(Instant::now() + std::time::Duration::from_secs(hours * 3600));
            let previous =
                table("TEXT", SortProfile { padded: Some("T".into()), measure_at, is_measured, ..SortProfile::default() });
            let mut table = table(kind, SortProfile::default());
            table.keep_order(Some(previous), "T");
            assert_eq!((table.order.measure_at.is_some(), table.order.is_padded("T")), (is_kept, is_kept));
        }
    }

    /// Systems migrated from Oracle set `ORDER_BY_NULLS_FLAG = 1`. Keys with a NULL must not be skipped there.
    #[tokio::test]
    async fn dameng_null_order_is_probed() {
        let folder = tempfile::tempdir().unwrap();
        let make = "CREATE TABLE t (ID INTEGER, T INTEGER); INSERT INTO t VALUES (1, 1)";
        let (source, _database) = super::super::tests::source_on(folder.path(), make, "integer").await;
        let mut table = Table { dialect: Dialect::Dameng, ..source.connection.table("t").await.unwrap() };
        table.probe_order(&source.connection, "T", WatermarkFormat::Integer).await;
        assert_eq!(table.order.is_null_first, Some(true));
        assert!(SortProfile { is_null_first: Some(false), ..SortProfile::default() }.is_null_last(Dialect::Dameng));
    }

    /// With the wrong assumption, a NULL at a page boundary would skip all other rows of its watermark.
    #[test]
    fn generic_database_may_sort_null_first() {
        for (is_null_first, expected) in [(true, "AND source.\"K\" IS NOT NULL"), (false, "AND 1 = 0")] {
            let order = SortProfile { is_null_first: Some(is_null_first), ..SortProfile::default() };
            let table =
                Table { dialect: Dialect::Generic, numbered: false, name: "t".into(), columns: Vec::new(), folded: false, order };
            let cursor = Cursor::After("7".into(), vec![query::NULL.into()]);
            let page = query::page(&table, query::WatermarkColumn::plain("T"), &["K".into()], &cursor, None, 10);
            assert!(page.sql.contains(expected), "{}", page.sql);
        }
    }
}
