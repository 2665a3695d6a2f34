//! [`Table`]: the definition of a table in a partner's database, and how it is created or extended.

use std::sync::Arc;

use serde_json::Value;

use super::{
    connection::Connection,
    dialect::{Dialect, Type},
};
use crate::{
    Change, NO_DESTINATION,
    change::china_time,
    layout::{Layout, PERSON_KEY_CHANGES},
};
use errors::Fault;
use model::agreements::connector::Sql;

pub(super) const ID: &str = "hub_id";
pub(super) const SEQUENCE: &str = "hub_sequence";
pub(super) const EVENT_ID: &str = "hub_event_id";
const STATE_TABLE: &str = "civilhub_state";

/// The columns that every dataset's table starts with.
const ENVELOPE: [(&str, Type, &str); 7] = [
    (ID, Type::Key, "记录标识"),
    ("hub_source", Type::Key, "来源系统"),
    ("hub_subject", Type::Text, "来源记录编号"),
    ("hub_division", Type::Key, "行政区划"),
    (SEQUENCE, Type::Integer, "版本号"),
    ("hub_time", Type::Time, "变更时间"),
    (EVENT_ID, Type::Key, "事件编号"),
];
/// The columns that a change log has before those.
const CHANGE_LOG: [(&str, Type, &str); 3] = [
    ("hub_delivery_id", Type::Key, "推送编号"),
    ("hub_change_no", Type::Integer, "变更序号"),
    ("hub_operation", Type::Key, "操作类型"),
];

pub(super) struct TableColumn {
    /// The quoted name.
    pub name: String,
    pub kind: Type,
    comment: String,
    is_indexed: bool,
    pub has_person_keys: bool,
}

pub(super) struct Table {
    pub dialect: Dialect,
    /// The quoted name, with its schema.
    pub name: String,
    bare_name: String,
    comment: String,
    /// The first column is the primary key.
    pub columns: Vec<TableColumn>,
    layout: Arc<Layout>,
    pub is_change_log: bool,
}

impl Table {
    /// Defines a dataset's table. Merges and splits are always written as a change log.
    pub fn of(dialect: Dialect, settings: &Sql, layout: &Arc<Layout>) -> Self {
        let is_change_log = settings.is_change_log || layout.dataset == PERSON_KEY_CHANGES;
        let envelope = CHANGE_LOG.iter().filter(|_| is_change_log).chain(&ENVELOPE).map(|column| own_column(dialect, *column));
        let fields = layout.columns.iter().map(|column| {
            let is_indexed = column.has_person_keys && !column.is_json() && !is_change_log;
            let kind = if is_indexed { Type::Key } else { Type::from(&column.kind) };
            let has_person_keys = column.has_person_keys && !is_change_log;
            TableColumn { name: dialect.quote(&column.name), kind, comment: column.label.clone(), is_indexed, has_person_keys }
        });
        let name = settings.table.replace("{dataset}", &layout.dataset.replace('-', "_"));
        Self { columns: envelope.chain(fields).collect(), is_change_log, ..Self::named(dialect, &name, Arc::clone(layout)) }
    }

    /// Defines the hub's own table in the schema of the others. It has the sequence of each deleted record, and one row with the
    /// last change number.
    pub fn state(dialect: Dialect, settings: &Sql) -> Self {
        let name = settings
            .table
            .rsplit_once('.')
            .map_or_else(|| STATE_TABLE.to_owned(), |(schema, _)| format!("{schema}.{STATE_TABLE}"));
        let layout =
            Arc::new(Layout { title: "数据交换平台的内部状态，请勿修改".to_owned(), ..Layout::default() });
        let columns =
            [(ID, Type::Key, "标识"), (SEQUENCE, Type::Integer, "版本号或变更序号")].map(|column| own_column(dialect, column));
        Self { columns: columns.into(), ..Self::named(dialect, &name, layout) }
    }

    fn named(dialect: Dialect, name: &str, layout: Arc<Layout>) -> Self {
        Self {
            dialect,
            name: name.split('.').map(|part| dialect.quote(part)).collect::<Vec<_>>().join("."),
            bare_name: name.rsplit('.').next().unwrap_or(name).to_owned(),
            comment: layout.title.clone(),
            columns: Vec::new(),
            layout,
            is_change_log: false,
        }
    }

    /// Returns the values of a change's row as text, in the order of the columns. `change_no` is used only in a change log.
    pub fn row(&self, change: &Change, change_no: i64) -> Vec<Option<String>> {
        let event = &change.event;
        let log = self.is_change_log.then(|| [change.delivery.to_string(), change_no.to_string(), change.operation().to_owned()]);
        let envelope = [
            change.id(),
            event.system_name().to_owned(),
            event.subject.clone(),
            event.division.clone(),
            event.sequence.to_string(),
            change.time(),
            event.delivered_id().to_string(),
        ];
        let fields =
            self.layout.columns.iter().map(|column| Some(as_text(column.of(change.record())?, Type::from(&column.kind))));
        log.into_iter().flatten().chain(envelope).map(Some).chain(fields).collect()
    }

    /// Returns the key under which the state table remembers the deletion of the record `id` from this table.
    pub fn tombstone_key(&self, id: &str) -> String {
        format!("{:.60}/{id}", self.bare_name)
    }

    /// Returns the statements that create the table with its comments and indexes.
    pub fn create(&self) -> Vec<String> {
        let columns: Vec<String> = self.columns.iter().map(|column| self.definition(column)).collect();
        let options = match self.dialect {
            Dialect::MySql => format!(" DEFAULT CHARSET = utf8mb4 COMMENT = {}", literal(&self.comment)),
            _ => String::new(),
        };
        let (name, columns, key) = (&self.name, columns.join(",\n    "), &self.columns[0].name);
        let table = format!("CREATE TABLE {name} (\n    {columns},\n    PRIMARY KEY ({key})\n){options}");
        let comment = self.has_comment_statements().then(|| format!("COMMENT ON TABLE {name} IS {}", literal(&self.comment)));
        [table].into_iter().chain(comment).chain(self.columns.iter().flat_map(|column| self.annotations(column))).collect()
    }

    /// Creates the table, or adds the columns that it lacks.
    pub async fn prepare(&self, connection: &mut Connection) -> Result<(), Fault> {
        if self.has_columns(connection, &self.columns).await? {
            return Ok(());
        }
        let mut statements = Vec::new();
        if self.has_columns(connection, &[]).await? {
            // A table without the hub's key is the partner's own, or was made for the other `mode`.
            if !self.has_columns(connection, &self.columns[..2]).await? {
                let fault = Fault::new(NO_DESTINATION, format!("the table {} exists and lacks the hub's key columns", self.name));
                return Err(fault.hint("choose another name with `table`"));
            }
            for column in &self.columns {
                if !self.has_columns(connection, std::slice::from_ref(column)).await? {
                    statements.push(format!("ALTER TABLE {} ADD {}", self.name, self.definition(column)));
                    statements.extend(self.annotations(column));
                }
            }
        } else {
            statements = self.create();
        }
        for statement in statements {
            connection.run(&statement).await.map_err(|fault| match fault.code {
                NO_DESTINATION => Fault::new(
                    NO_DESTINATION,
                    format!("the table {} is missing or lacks columns, and the hub may not change that", self.name),
                )
                .hint("give the output of `civilhub partner ddl` to the partner's DBA"),
                _ => fault,
            })?;
        }
        Ok(())
    }

    /// Returns whether the table exists and has these columns.
    async fn has_columns(&self, connection: &mut Connection, columns: &[TableColumn]) -> Result<bool, Fault> {
        // Without the alias, SQLite would read an unknown name as a string.
        let tests = columns.iter().map(|column| format!(" AND t.{} IS NULL", column.name)).collect::<Vec<_>>().concat();
        match connection.run(&format!("SELECT 1 FROM {} t WHERE 1 = 0{tests}", self.name)).await {
            Err(fault) if fault.code == NO_DESTINATION => Ok(false),
            result => result.map(|()| true),
        }
    }

    fn has_comment_statements(&self) -> bool {
        matches!(self.dialect, Dialect::Postgres | Dialect::Oracle)
    }

    fn definition(&self, column: &TableColumn) -> String {
        let comment = match self.dialect {
            Dialect::MySql => format!(" COMMENT {}", literal(&column.comment)),
            Dialect::Sqlite | Dialect::SqlServer => format!(" /* {} */", column.comment.replace(['*', '?'], "")),
            Dialect::Postgres | Dialect::Oracle => String::new(),
        };
        format!("{} {}{comment}", column.name, self.dialect.type_name(column.kind))
    }

    /// Returns the statements that add a column's comment and index.
    fn annotations(&self, column: &TableColumn) -> impl Iterator<Item = String> {
        let (table, name) = (&self.name, &column.name);
        let comment =
            self.has_comment_statements().then(|| format!("COMMENT ON COLUMN {table}.{name} IS {}", literal(&column.comment)));
        // A digest keeps the index name within Oracle's 30 characters.
        let digest = hex::encode(&crypto::sha::sha256(format!("{}.{name}", self.bare_name).as_bytes())[..8]);
        let index = column
            .is_indexed
            .then(|| format!("CREATE INDEX {} ON {table} ({name})", self.dialect.quote(&format!("hub_{digest}"))));
        comment.into_iter().chain(index)
    }
}

fn own_column(dialect: Dialect, (name, kind, comment): (&str, Type, &str)) -> TableColumn {
    let is_indexed = name == "hub_change_no";
    TableColumn { name: dialect.quote(name), kind, comment: comment.to_owned(), is_indexed, has_person_keys: false }
}

fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', "").replace('\'', "''"))
}

fn as_text(value: &Value, kind: Type) -> String {
    match (value, kind) {
        (_, Type::Json) => value.to_string(),
        (Value::String(text), Type::Time) => china_time(text).unwrap_or_else(|| text.clone()),
        (Value::String(text), _) => text.clone(),
        (Value::Bool(flag), Type::Boolean) => u8::from(*flag).to_string(),
        _ => value.to_string(),
    }
}
