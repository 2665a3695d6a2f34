//! Keeps one table for each dataset current in a partner's database, or appends to a change log there.
//!
//! Each batch is one transaction. It first updates a row in the table `civilhub_state`, which makes concurrent writers wait for
//! each other. It can then compare sequences before it writes, in any SQL dialect. The same table remembers the sequence of
//! each deleted record, so that a late version does not bring the record back.

mod connection;
mod dialect;
mod odbc;
mod table;
mod writer;

use std::{collections::BTreeMap, sync::Arc};

use async_trait::async_trait;

use super::{
    Change, INVALID_SETTINGS, Sink,
    layout::{Layout, Layouts},
};
use connection::{Connection, Database};
use errors::Fault;
use model::agreements::connector::{Server, Sql};
use table::Table;
use writer::Writer;

pub(super) struct SqlSink {
    database: Database,
    settings: Sql,
    connection: Option<Connection>,
    /// The tables that are known to have all their columns, by dataset.
    tables: BTreeMap<String, Table>,
    layouts: Vec<Arc<Layout>>,
}

impl SqlSink {
    pub fn new(server: &Server, settings: &Sql, layouts: &Layouts) -> Result<Self, Fault> {
        if !settings.table.contains("{dataset}") {
            return Err(
                Fault::new(INVALID_SETTINGS, "`table` must contain `{dataset}`").expected("a name like `civil.ods_{dataset}`")
            );
        }
        Ok(Self {
            database: Database::new(server, settings)?,
            settings: settings.clone(),
            connection: None,
            tables: BTreeMap::new(),
            layouts: layouts.0.values().cloned().collect(),
        })
    }
}

#[async_trait]
impl Sink for SqlSink {
    async fn write(&mut self, changes: &[Change]) -> Result<(), Fault> {
        let (dialect, state) = (self.database.dialect, Table::state(self.database.dialect, &self.settings));
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => {
                let mut connection = self.database.connect().await?;
                state.prepare(&mut connection).await?;
                connection
            }
        };
        // A merge or a split may change the rows of any table.
        let all = self.layouts.iter().filter(|_| changes.iter().any(Change::is_key_change));
        for layout in changes.iter().map(|change| &change.layout).chain(all) {
            if !self.tables.contains_key(&layout.dataset) {
                let table = Table::of(dialect, &self.settings, layout);
                table.prepare(&mut connection).await?;
                self.tables.insert(layout.dataset.clone(), table);
            }
        }
        let writer = Writer {
            connection: &mut connection,
            state: &state,
            tables: &self.tables,
            is_change_log: self.settings.is_change_log,
        };
        let result = writer.write(changes).await;
        self.connection = Some(connection);
        result
    }

    fn disconnect(&mut self) {
        self.connection = None;
        self.tables.clear();
    }
}

/// Returns the statements that create a partner's tables, for a DBA who does not let the hub create them.
///
/// # Errors
/// The settings are invalid.
pub fn ddl(server: &Server, settings: &Sql, layouts: &Layouts) -> Result<Vec<String>, Fault> {
    let dialect = dialect::Dialect::of(server, settings)?;
    let tables = layouts.0.values().map(|layout| Table::of(dialect, settings, layout));
    Ok([Table::state(dialect, settings)].into_iter().chain(tables).flat_map(|table| table.create()).collect())
}
