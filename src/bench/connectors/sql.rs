//! The SQL transport beside `sqlx`, which upserts the payments' own columns with one statement for each batch.

use std::time::Instant;

use sqlx::{AnyConnection, AssertSqlSafe, Connection};

use super::{BATCH, Comparison, Load, values};
use model::agreements::connector::{ConnectorKind, Sql};

const COLUMNS: usize = 11;
/// The index of `payment_no` among the fields, which are sorted by name.
const KEY: usize = 6;

pub(super) async fn compare(load: &Load<'_>, url: &str) -> anyhow::Result<Vec<Comparison>> {
    let (name, scheme) = (&load.name, url.split(':').next().unwrap_or_default());
    let hub = load
        .deliver(url, ConnectorKind::Sql(Sql { table: format!("{name}_{{dataset}}"), is_change_log: false, dialect: None }))
        .await?;

    let started = Instant::now();
    let mut connection = AnyConnection::connect(url).await?;
    let list = |item: &dyn Fn(usize) -> String| (0..COLUMNS).map(item).collect::<Vec<_>>().join(", ");
    let create = format!("CREATE TABLE {name} ({}, PRIMARY KEY (c{KEY}))", list(&|column| format!("c{column} VARCHAR(100)")));
    let charset = if matches!(scheme, "mysql" | "mariadb") { " DEFAULT CHARSET = utf8mb4" } else { "" };
    sqlx::raw_sql(AssertSqlSafe(create + charset)).execute(&mut connection).await?;
    let or_update = match scheme {
        "mysql" | "mariadb" => format!("ON DUPLICATE KEY UPDATE {}", list(&|column| format!("c{column} = VALUES(c{column})"))),
        _ => format!("ON CONFLICT (c{KEY}) DO UPDATE SET {}", list(&|column| format!("c{column} = excluded.c{column}"))),
    };
    for records in load.records.chunks(BATCH) {
        let parameter = |number: usize| if scheme == "postgres" { format!("${number}") } else { "?".to_owned() };
        let rows: Vec<String> =
            (0..records.len()).map(|row| format!("({})", list(&|column| parameter(row * COLUMNS + column + 1)))).collect();
        let query = sqlx::query(AssertSqlSafe(format!("INSERT INTO {name} VALUES {} {or_update}", rows.join(", "))));
        records.iter().flat_map(values).fold(query, sqlx::query::Query::bind).execute(&mut connection).await?;
    }
    let bare = started.elapsed();
    sqlx::raw_sql(AssertSqlSafe(format!("DROP TABLE {name}; DROP TABLE {name}_assistance_payment")))
        .execute(&mut connection)
        .await?;
    Ok(vec![load.compare(&format!("to {scheme}"), hub, bare)])
}
