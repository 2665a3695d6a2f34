//! Samples database tables that have no adapter yet: their names, primary keys and some rows.

use super::{Options, TABLE, catalogue, check_name, connection::Connection, query};
use crate::{
    Error,
    object_sample::{ObjectSample, SampleRows},
    source_options,
};
use errors::Fault;

/// Number of rows sampled per table.
const ROWS: usize = 500;
/// Maximum number of table names listed in an error.
const NAMES: usize = 60;

/// Samples the `wanted` tables, or the database's only table if none is named. `source` is the adapter's `[source]` with
/// secrets resolved.
///
/// # Errors
/// The database is unavailable, has no such table, or has several tables and none is named.
pub async fn sample_tables(source: &toml::Table, wanted: &[String]) -> Result<Vec<ObjectSample>, Vec<Fault>> {
    let given: Options = source_options(source)?;
    let connection = Connection::new(&given.url, given.dialect).map_err(|fault| vec![fault])?;
    let sample_all = async {
        let only = if wanted.is_empty() { vec![only_table(&connection).await?] } else { Vec::new() };
        let mut samples = Vec::new();
        for name in wanted.iter().chain(&only) {
            samples.push(sample_table(&connection, name).await?);
        }
        Ok(samples)
    };
    sample_all.await.map_err(|error: Error| vec![error.fault()])
}

async fn only_table(connection: &Connection) -> Result<String, Error> {
    let names = connection.tables().await?;
    if let [name] = &names[..] {
        return Ok(name.clone());
    }
    let fault = Fault::new(TABLE, "no tables were selected").hint("name them with --table");
    let more = if names.len() > NAMES { format!(", and {} more", names.len() - NAMES) } else { String::new() };
    let listed = names.iter().take(NAMES).map(String::as_str).collect::<Vec<_>>().join(", ");
    Err(Error::Refused(if listed.is_empty() { fault } else { fault.expected(format!("one or more of {listed}{more}")) }))
}

async fn sample_table(connection: &Connection, name: &str) -> Result<ObjectSample, Error> {
    if let Some(fault) = check_name("table", name, true) {
        return Err(Error::Refused(fault.hint("create a view with a valid name")));
    }
    let table = connection.table(name).await?;
    let key = connection.key(name).await?;
    let result = connection.fetch(query::sample_rows(&table, ROWS), table.columns.len()).await?;
    let version = table.columns.iter().find(|column| table.has_row_versions(&column.name)).map(|column| column.name.clone());
    let names = table.columns.iter().map(|column| column.name.clone()).collect();
    let rows = table.rows(result.rows).into_iter().map(mapping::data::RowData::into_json).collect();
    let bare = name.rsplit('.').next().unwrap_or(name).to_owned();
    let options = toml::Table::from_iter([("table".to_owned(), name.into())]);
    Ok(ObjectSample { name: bare, options, key, version, rows: SampleRows::Table(names, rows) })
}

/// Catalog lookups for sampling. A primary key that the catalog does not give is later guessed from the rows.
impl Connection {
    /// Lists the tables that the account may read.
    async fn tables(&self) -> Result<Vec<String>, Error> {
        let Some(sql) = catalogue::tables(self.detect_dialect().await?) else { return Ok(Vec::new()) };
        let rows = self.fetch(query::Query { sql: sql.to_owned(), args: Vec::new() }, 1).await?.rows;
        Ok(rows.iter().filter_map(|row| row.get(0).map(str::to_owned)).collect())
    }

    /// Lists the primary key columns of a table. The list is empty if the catalog does not give them or may not be read.
    async fn key(&self, name: &str) -> Result<Vec<String>, Error> {
        let Some(catalogue) = catalogue::key(self.detect_dialect().await?) else { return Ok(Vec::new()) };
        match self.query_catalog(&catalogue, name, 1).await {
            Ok(rows) => Ok(rows.iter().filter_map(|row| row.get(0).map(str::to_owned)).collect()),
            // Without permission to read the catalog, the key is simply unknown.
            Err(Error::Refused(_)) => Ok(Vec::new()),
            Err(error) => Err(error),
        }
    }
}
