//! Builds the SQL statements of the SQL source from validated names and catalog types. Values are bound as parameters.

mod builder;

use super::{dialect::Dialect, table::Table};
use builder::ConditionBuilder;

/// A statement and its parameters in order.
#[derive(Debug, Clone, PartialEq)]
pub struct Query {
    pub sql: String,
    pub args: Vec<Option<String>>,
}

/// Where the next page begins.
#[derive(Debug, Clone, Default, PartialEq)]
pub enum Cursor {
    /// At the first row.
    #[default]
    Start,
    /// At this watermark, rows with it included.
    From(String),
    /// After this watermark and key.
    After(String, Vec<String>),
}

/// The marker for NULL in a cursor's key. It is a Unicode noncharacter, so it does not occur in data.
pub const NULL: &str = "\u{fffe}";

/// The condition that matches text timestamps whose string order is chronological (`yyyy-mm-dd…`).
const ORDERABLE_TIME: &str = "LIKE '____-__-__%'";

/// The column by which a table is polled.
#[derive(Clone, Copy)]
pub struct WatermarkColumn<'a> {
    pub name: &'a str,
    /// Whether it holds timestamps as text. Pages then include only those whose string order is chronological.
    pub has_text_times: bool,
}

impl<'a> WatermarkColumn<'a> {
    /// Describes the watermark column `name` for the query builders, with `has_text_times` off: its values are not timestamps
    /// stored as text.
    pub fn plain(name: &'a str) -> Self {
        Self { name, has_text_times: false }
    }
}

/// Where a page starts.
#[derive(Clone, Copy)]
pub struct PageStart<'a> {
    pub cursor: &'a Cursor,
    /// Whether many rows before the cursor share its watermark.
    pub has_many_ties: bool,
}

/// Builds the query for one page, ordered by watermark and key.
pub fn page(
    table: &Table,
    watermark: WatermarkColumn<'_>,
    key: &[String],
    cursor: &Cursor,
    upper: Option<&str>,
    limit: usize,
) -> Query {
    let mut builder = ConditionBuilder::of(table);
    let mut conditions = Vec::new();
    match cursor {
        Cursor::Start => {}
        Cursor::From(from) => conditions.push(builder.at_least(table, watermark.name, from)),
        Cursor::After(mark, after) => {
            conditions.push(builder.after(table, watermark.name, mark.as_str(), (key, after.as_slice())))
        }
    }
    ordered_query(builder, conditions, table, watermark, key, upper, limit)
}

/// Builds the queries for one page, the most selective first and the full [`page`] query last. Each earlier query returns only
/// the start of that page, by requiring the cursor's watermark and leading key values.
///
/// These extra queries help when many rows share a watermark. An index otherwise seeks only to the watermark and scans up to
/// the key, so each page gets slower.
pub fn page_prefixes(
    table: &Table,
    watermark: WatermarkColumn<'_>,
    key: &[String],
    start: PageStart<'_>,
    upper: Option<&str>,
    limit: usize,
) -> Vec<Query> {
    let PageStart { cursor, has_many_ties } = start;
    let mut statements = vec![page(table, watermark, key, cursor, upper, limit)];
    // MySQL seeks to the key by itself, and may choose a worse plan for a prefix query.
    let helps = has_many_ties && !matches!(table.dialect, Dialect::MySql | Dialect::OldMySql);
    let can_seek = |column: &str| !table.is_untyped(column) && !table.order.is_padded(column);
    let (Cursor::After(mark, after), true) = (cursor, helps && can_seek(watermark.name)) else { return statements };
    for (at, (column, value)) in key.iter().zip(after).enumerate() {
        if value == NULL || !can_seek(column) {
            continue;
        }
        let mut builder = ConditionBuilder::of(table);
        let mut conditions = vec![builder.equal(table, watermark.name, mark)];
        conditions.extend(key[..at].iter().zip(after).map(|(column, value)| builder.equal(table, column, value)));
        conditions.push(builder.after(table, column.as_str(), value.as_str(), (&key[at + 1..], &after[at + 1..])));
        statements.push(ordered_query(builder, conditions, table, watermark, key, upper, limit));
    }
    statements.reverse();
    statements
}

/// Builds the query for the first rows by watermark and key that meet `conditions`, whose parameters are in `builder`.
fn ordered_query(
    mut builder: ConditionBuilder,
    mut conditions: Vec<String>,
    table: &Table,
    watermark: WatermarkColumn<'_>,
    key: &[String],
    upper: Option<&str>,
    limit: usize,
) -> Query {
    if watermark.has_text_times {
        conditions.insert(0, format!("{} {ORDERABLE_TIME}", table.column(watermark.name)));
    }
    match upper {
        Some(upper) => conditions.push(builder.compare(table, watermark.name, "<=", upper)),
        None => conditions.push(format!("{} IS NOT NULL", table.column(watermark.name))),
    }
    let from = format!("{} WHERE {} ORDER BY {}", table.relation(), conditions.join(" AND "), order(table, watermark.name, key));
    Query { sql: table.dialect.select_with_limit(&table.select(), &from, limit), args: builder.args }
}

/// Builds the `ORDER BY` list. The watermark may be part of the key, and SQL Server rejects a repeated column (error 169).
fn order(table: &Table, watermark: &str, key: &[String]) -> String {
    let others = key.iter().map(String::as_str).filter(|column| *column != watermark);
    std::iter::once(watermark).chain(others).map(|column| table.column(column)).collect::<Vec<_>>().join(", ")
}

/// Builds the query for rows that paging by watermark missed when it stopped at the cursor `end`. Their watermark is NULL,
/// sorts after `end`, or is a text timestamp that does not sort chronologically. Rows are ordered by `key`, starting after the
/// key values `after` unless those are empty.
pub fn remaining_rows(
    table: &Table,
    watermark: WatermarkColumn<'_>,
    key: &[String],
    end: &Cursor,
    after: &[String],
    limit: usize,
) -> Query {
    let (mut builder, name) = (ConditionBuilder::of(table), table.column(watermark.name));
    let mut conditions = Vec::new();
    if let Cursor::After(mark, last) = end {
        let later = builder.after(table, watermark.name, mark.as_str(), (key, last.as_slice()));
        let unordered = if watermark.has_text_times { format!(" OR {name} NOT {ORDERABLE_TIME}") } else { String::new() };
        conditions.push(format!("({name} IS NULL OR ({later}){unordered})"));
    }
    conditions.extend(builder.after_key(table, key, after));
    let filter = if conditions.is_empty() { String::new() } else { format!(" WHERE {}", conditions.join(" AND ")) };
    let order: Vec<String> = key.iter().map(|column| table.column(column)).collect();
    let from = format!("{}{filter} ORDER BY {}", table.relation(), order.join(", "));
    Query { sql: table.dialect.select_with_limit(&table.select(), &from, limit), args: builder.args }
}

/// Builds a query for up to `limit` arbitrary rows.
pub fn sample_rows(table: &Table, limit: usize) -> Query {
    Query { sql: table.dialect.select_with_limit(&table.select(), &table.relation(), limit), args: Vec::new() }
}

/// Builds a query for one row whose `columns` equal `values`.
pub fn with_values(table: &Table, columns: &[String], values: &[String]) -> Query {
    let mut builder = ConditionBuilder::of(table);
    let equal: Vec<String> = columns.iter().zip(values).map(|(column, value)| builder.equal(table, column, value)).collect();
    let from = format!("{} WHERE {}", table.relation(), equal.join(" AND "));
    Query { sql: table.dialect.select_with_limit(&table.select(), &from, 1), args: builder.args }
}

/// Builds the query for the greatest watermark.
pub fn max_watermark(table: &Table, watermark: &str) -> Query {
    let (dialect, mark) = (table.dialect, table.column(watermark));
    let from = format!("{} WHERE {mark} IS NOT NULL ORDER BY {mark} DESC", table.relation());
    Query { sql: dialect.select_with_limit(&dialect.as_text(watermark, table.kind(watermark)), &from, 1), args: Vec::new() }
}

/// Builds the query that counts the rows that polling never returns: those whose watermark is null or beyond `upper`. If
/// `texts` is set, text timestamps that do not sort chronologically count too.
pub fn count_unreadable(table: &Table, watermark: &str, upper: Option<&str>, texts: bool) -> Query {
    let mut builder = ConditionBuilder::of(table);
    let mut condition = format!("{} IS NULL", table.column(watermark));
    if let Some(upper) = upper {
        condition = format!("{condition} OR {}", builder.compare(table, watermark, ">", upper));
    }
    if texts {
        condition = format!("{condition} OR {} NOT {ORDERABLE_TIME}", table.column(watermark));
    }
    Query { sql: count(table, "*", &condition), args: builder.args }
}

/// Builds the query that counts the distinct value lengths in a column.
pub fn count_lengths(table: &Table, column: &str) -> Query {
    let length = table.dialect.length(&table.column(column));
    Query { sql: count(table, &format!("DISTINCT {length}"), &format!("{length} > 0")), args: Vec::new() }
}

/// Builds a query that shows whether the database sorts NULL first or last: it returns the two rows NULL and 1, sorted. Both
/// are selected from one arbitrary row of `table`, so an empty table gives no rows.
pub fn null_order_probe(table: &Table, column: &str) -> Query {
    let row = table.dialect.select_with_limit(&table.column(column), &table.relation(), 1);
    let sql = format!("SELECT 1 FROM ({row}) a UNION ALL SELECT CAST(NULL AS INTEGER) FROM ({row}) b ORDER BY 1");
    Query { sql, args: Vec::new() }
}

fn count(table: &Table, expression: &str, condition: &str) -> String {
    let text = match table.dialect {
        Dialect::Sqlite | Dialect::Postgres | Dialect::Kingbase => "TEXT",
        Dialect::MySql | Dialect::OldMySql => "CHAR",
        _ => "VARCHAR(20)",
    };
    format!("SELECT CAST(COUNT({expression}) AS {text}) FROM {} WHERE {condition}", table.relation())
}

/// Builds the query for up to `limit` rows of a child table whose column `on` has one of the values in `parents`.
pub fn children(table: &Table, on: &str, parents: &[String], limit: usize) -> Query {
    let mut builder = ConditionBuilder::of(table);
    let list: Vec<String> = parents.iter().map(|parent| builder.in_list_entries(table, on, parent)).collect();
    let on = table.comparable(on);
    // Oracle allows at most 1,000 values in one list.
    let lists: Vec<String> = list.chunks(1000).map(|part| format!("{on} IN ({})", part.join(", "))).collect();
    let from = format!("{} WHERE ({}) ORDER BY {on}", table.relation(), lists.join(" OR "));
    Query { sql: table.dialect.select_with_limit(&table.select(), &from, limit), args: builder.args }
}

#[cfg(test)]
mod tests {
    use super::{
        super::{sort_profile::SortProfile, table::Column},
        *,
    };

    fn table(dialect: Dialect) -> Table {
        let columns = [("ID", "integer"), ("T", "timestamp without time zone")];
        let columns = columns.map(|(name, kind)| Column { name: name.to_owned(), kind: kind.to_owned(), gbk: false }).to_vec();
        Table {
            dialect,
            numbered: dialect != Dialect::MySql,
            name: "s.t".into(),
            columns,
            folded: false,
            order: SortProfile::default(),
        }
    }

    #[test]
    fn a_page_continues_after_watermark_and_key() {
        let cursor = Cursor::After("2017-07-03 09:00:00".into(), vec!["7".into()]);
        let query = page(&table(Dialect::Postgres), WatermarkColumn::plain("T"), &["ID".into()], &cursor, None, 10);
        let stamp = |n| format!("CAST(${n} AS timestamp without time zone)");
        let condition = format!(
            "source.\"T\" >= {} AND (source.\"T\" > {} OR (source.\"T\" = {} AND (source.\"ID\" > CAST($4 AS integer) OR source.\"ID\" IS NULL))) AND source.\"T\" IS NOT NULL",
            stamp(1),
            stamp(2),
            stamp(3)
        );
        assert!(query.sql.contains(&condition), "{}", query.sql);
        assert!(query.sql.ends_with("ORDER BY source.\"T\", source.\"ID\" LIMIT 10"), "{}", query.sql);
        assert_eq!(query.args.len(), 4);
    }

    /// SQL Server rejects a repeated column in `ORDER BY`.
    #[test]
    fn watermark_that_is_the_key_appears_once_in_order_by() {
        let query = page(&table(Dialect::Mssql), WatermarkColumn::plain("ID"), &["ID".into()], &Cursor::Start, None, 10);
        assert!(query.sql.ends_with("ORDER BY source.[ID]"), "{}", query.sql);
    }

    /// Otherwise each page would scan the index from its first entry.
    #[tokio::test]
    async fn untyped_watermark_uses_an_index_seek() {
        use sqlx::{AssertSqlSafe, Connection, Row, SqliteConnection};
        let mut db = SqliteConnection::connect("sqlite::memory:").await.unwrap();
        sqlx::raw_sql("CREATE TABLE t (ID, T); CREATE INDEX changes ON t (T, ID)").execute(&mut db).await.unwrap();
        let columns = ["ID", "T"].map(|name| Column { name: name.to_owned(), kind: String::new(), gbk: false }).to_vec();
        let table = Table { columns, name: "t".into(), ..table(Dialect::Sqlite) };
        let query = page(&table, WatermarkColumn::plain("T"), &["ID".into()], &Cursor::From("7".into()), Some("9"), 10);
        let plan = sqlx::query::<sqlx::Sqlite>(AssertSqlSafe(format!("EXPLAIN QUERY PLAN {}", query.sql)));
        let plan = query.args.into_iter().fold(plan, |plan, arg| plan.bind(arg));
        let steps: Vec<String> = plan.fetch_all(&mut db).await.unwrap().iter().map(|step| step.get("detail")).collect();
        assert!(steps[0].starts_with("SEARCH"), "{steps:?}");
    }

    /// Sorting as text would sort all rows after the cursor for each page.
    #[test]
    fn enum_column_is_sorted_in_index_order() {
        let mut table = table(Dialect::MySql);
        table.columns[0].kind = "enum".to_owned();
        let query = page(&table, WatermarkColumn::plain("T"), &["ID".into()], &Cursor::Start, None, 10);
        assert!(query.sql.ends_with("ORDER BY source.`T`, source.`ID` LIMIT 10"), "{}", query.sql);
    }

    /// Comparing the bytes with their hex text would skip rows and miss children.
    #[test]
    fn sql_server_compares_varbinary_with_bytes() {
        let mut table = Table { numbered: false, ..table(Dialect::Mssql) };
        table.columns[0].kind = "varbinary".to_owned();
        let page =
            page(&table, WatermarkColumn::plain("T"), &["ID".into()], &Cursor::After("7".into(), vec!["00FF".into()]), None, 10);
        assert!(page.sql.contains("source.[ID] > 0x00FF") && page.sql.matches('?').count() == page.args.len(), "{}", page.sql);
        let children = children(&table, "ID", &["00FF".into(), "'; --".into()], 10);
        assert!(children.sql.contains("source.[ID] IN (0x00FF, 0x273b202d2d)"), "{}", children.sql);
    }

    /// Oracle ignores trailing blanks only if both sides are of type `CHAR`.
    #[test]
    fn oracle_looks_up_a_char_with_a_char() {
        let mut table = Table { numbered: false, ..table(Dialect::Oracle) };
        table.columns[0].kind = "CHAR".to_owned();
        let children = children(&table, "ID", &["F1".into()], 10);
        assert!(children.sql.contains("IN (CAST(TO_CHAR(?) AS CHAR(2000)))"), "{}", children.sql);
    }

    #[test]
    fn lowercase_columns_are_aliased_to_the_adapter_spelling() {
        for (dialect, from) in [
            (Dialect::Postgres, "FROM (SELECT \"id\" AS \"ID\", \"t\" AS \"T\" FROM \"s\".\"t\") source WHERE"),
            // No subquery here, because old servers would copy the whole table for each page.
            (Dialect::MySql, "FROM `s`.`t` source WHERE source.`T`"),
            (Dialect::OldMySql, "FROM `s`.`t` source WHERE source.`T`"),
        ] {
            let columns = ["id", "t"].map(|name| Column { name: name.to_owned(), kind: "text".to_owned(), gbk: false }).to_vec();
            let table = Table { columns, ..table(dialect) }.fold_column_case(&["ID".to_owned()]);
            let query = page(&table, WatermarkColumn::plain("T"), &["ID".into()], &Cursor::Start, None, 1);
            assert!(table.has("ID") && query.sql.contains(from), "{}", query.sql);
        }
    }

    #[test]
    fn values_are_always_bound_as_parameters() {
        let evil = "'; DROP TABLE t; --".to_owned();
        for dialect in [Dialect::Sqlite, Dialect::Postgres, Dialect::MySql, Dialect::Oracle, Dialect::Mssql, Dialect::Generic] {
            let table = table(dialect);
            let queries = [
                page(
                    &table,
                    WatermarkColumn::plain("T"),
                    &["ID".into()],
                    &Cursor::After(evil.clone(), vec![evil.clone()]),
                    Some(&evil),
                    1,
                ),
                children(&table, "ID", std::slice::from_ref(&evil), 9),
                count_unreadable(&table, "T", Some(&evil), true),
            ];
            assert!(queries.iter().all(|query| !query.sql.contains("DROP") && query.args.contains(&Some(evil.clone()))));
        }
    }
}
