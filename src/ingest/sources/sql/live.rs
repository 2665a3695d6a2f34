//! Samples database tables that have no adapter yet: their names, keys, comments and some rows.

use serde_json::Value;

use super::{
    Options, TABLE,
    catalogue::{self, CatalogQuery},
    check_name,
    connection::Connection,
    dialect::Dialect,
    query,
};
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
        for (child, name) in wanted.iter().enumerate() {
            for foreign_key in connection.describe(catalogue::foreign_keys, name).await? {
                add_child(&mut samples, child, foreign_key);
            }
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
    let key = connection.describe(catalogue::key, name).await?.into_iter().map(|[column]| column).collect();
    let comments =
        connection.describe(catalogue::comments, name).await?.into_iter().map(|[column, comment]| (column, comment)).collect();
    let result = connection.fetch(query::sample_rows(&table, ROWS), table.columns.len()).await?;
    let version = table.columns.iter().find(|column| table.has_row_versions(&column.name)).map(|column| column.name.clone());
    let names = table.columns.iter().map(|column| column.name.clone()).collect();
    let rows = table.rows(result.rows).into_iter().map(mapping::data::RowData::into_json).collect();
    let bare = name.rsplit('.').next().unwrap_or(name).to_owned();
    let options = toml::Table::from_iter([("table".to_owned(), name.into())]);
    Ok(ObjectSample { name: bare, options, key, version, comments, rows: SampleRows::Table(names, rows) })
}

/// Makes the table `samples[child]` a child of the sampled table that its foreign key refers to, and nests its rows there.
fn add_child(samples: &mut [ObjectSample], child: usize, [column, parent_table, parent_column]: [String; 3]) {
    let Some(parent) = samples.iter().position(|sample| sample.name.eq_ignore_ascii_case(&parent_table)) else { return };
    let Ok([child, parent]) = samples.get_disjoint_mut([child, parent]) else { return };
    let Some(parent_column) = Some(parent_column).filter(|name| !name.is_empty()).or_else(|| parent.key.first().cloned()) else {
        return;
    };
    let (SampleRows::Table(_, child_rows), SampleRows::Table(_, rows)) = (&child.rows, &mut parent.rows) else { return };
    if rows.iter().any(|row| row.get(&child.name).is_some()) {
        return;
    }
    // A child's own children are not read with it.
    let flat = |row: &Value| {
        row.as_object()
            .into_iter()
            .flatten()
            .filter(|(_, value)| !value.is_array())
            .map(|(name, value)| (name.clone(), value.clone()))
            .collect::<Value>()
    };
    for row in rows {
        row[&child.name] = child_rows.iter().filter(|child_row| child_row[&column] == row[&parent_column]).map(flat).collect();
    }
    let options = [
        ("name", child.name.as_str()),
        ("table", child.options["table"].as_str().unwrap_or_default()),
        ("on", &column),
        ("parent", &parent_column),
    ];
    let options: toml::Table = options.into_iter().map(|(name, value)| (name.to_owned(), value.into())).collect();
    if let toml::Value::Array(children) = parent.options.entry("children").or_insert_with(|| toml::Value::Array(Vec::new())) {
        children.push(options.into());
    }
}

/// Catalog lookups for sampling. A primary key that the catalog does not give is later guessed from the rows.
impl Connection {
    /// Lists the tables that the account may read.
    async fn tables(&self) -> Result<Vec<String>, Error> {
        let Some(sql) = catalogue::tables(self.detect_dialect().await?) else { return Ok(Vec::new()) };
        let rows = self.fetch(query::Query { sql: sql.to_owned(), args: Vec::new() }, 1).await?.rows;
        Ok(rows.iter().filter_map(|row| row.get(0).map(str::to_owned)).collect())
    }

    /// Runs a catalog query about the table `name`. The result is empty if the database has no such query or it may not be read.
    async fn describe<const N: usize>(
        &self,
        query: fn(Dialect) -> Option<CatalogQuery>,
        name: &str,
    ) -> Result<Vec<[String; N]>, Error> {
        let Some(query) = query(self.detect_dialect().await?) else { return Ok(Vec::new()) };
        match self.query_catalog(&query, name, N).await {
            Ok(rows) => Ok(rows.iter().map(|row| std::array::from_fn(|at| row.get(at).unwrap_or_default().to_owned())).collect()),
            Err(Error::Refused(_)) => Ok(Vec::new()),
            Err(error) => Err(error),
        }
    }
}
