//! `docs/design/schema.sql` shows the schema that the migrations produce.

use std::{collections::BTreeMap, fmt::Write, fs, path::Path};

use db::{Backend, Store};

use super::Db;
use crate::source_rules::table_writers;

const UPDATE: &str = "UPDATE_DOCS=1 scripts/test.sh store::schema";

/// Returns the hand-written comment of each table, which is the line above its `CREATE TABLE`.
fn comments(schema: &str) -> BTreeMap<&str, &str> {
    let lines: Vec<&str> = schema.lines().collect();
    let pairs = lines.windows(2);
    pairs
        .filter_map(|pair| Some((pair[1].strip_prefix("CREATE TABLE ")?.split(' ').next()?, pair[0].strip_prefix("-- ")?)))
        .collect()
}

/// Returns the statements that create a table with its current columns, and its indexes.
async fn definition(store: &Store, table: &str) -> String {
    let sql = "SELECT name, type, \"notnull\", COALESCE(dflt_value, ''), pk FROM pragma_table_info($1) ORDER BY cid";
    let (mut lines, mut key) = (Vec::new(), BTreeMap::new());
    for column in store.read(sql, &[table.into()]).await.unwrap() {
        let required = if column.int(2) == 1 { " NOT NULL" } else { "" };
        let default = if column.str(3).is_empty() { String::new() } else { format!(" DEFAULT {}", column.str(3)) };
        lines.push(format!("    {} {}{required}{default}", column.str(0), column.str(1)));
        key.extend((column.int(4) > 0).then(|| (column.int(4), column.text(0))));
    }
    if !key.is_empty() {
        lines.push(format!("    PRIMARY KEY ({})", key.into_values().collect::<Vec<_>>().join(", ")));
    }
    let unique = "SELECT (SELECT group_concat(name, ', ') FROM pragma_index_info(list.name)) FROM pragma_index_list($1) AS list \
                  WHERE origin = 'u' ORDER BY 1";
    lines.extend(store.read(unique, &[table.into()]).await.unwrap().iter().map(|row| format!("    UNIQUE ({})", row.str(0))));
    let mut text = format!("CREATE TABLE {table} (\n{}\n);\n", lines.join(",\n"));
    let indexes = "SELECT sql FROM sqlite_schema WHERE type = 'index' AND tbl_name = $1 AND sql IS NOT NULL ORDER BY name";
    for index in store.read(indexes, &[table.into()]).await.unwrap() {
        writeln!(text, "{};", index.str(0).split_whitespace().collect::<Vec<_>>().join(" ")).unwrap();
    }
    text
}

#[tokio::test]
async fn schema_file_matches_the_migrations() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/design/schema.sql");
    let current = fs::read_to_string(&path).unwrap();
    let (comments, writers) = (comments(&current), table_writers());
    let database = Db::new(Backend::Sqlite).await;
    let store = database.open().await;
    let mut expected = format!(
        "-- The tables and indexes after all migrations, as SQLite has them. PostgreSQL has the same tables and columns.\n\
         -- Its triggers and a few of its indexes differ: see the `[postgres]` parts of the migrations.\n\
         -- Edit only the comment above a `CREATE TABLE`. To generate the rest, run `{UPDATE}`.\n"
    );
    let tables =
        "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT GLOB '_sqlx*' AND name NOT GLOB 'sqlite*' ORDER BY 1";
    for table in store.read(tables, &[]).await.unwrap() {
        let table = table.str(0);
        let comment = comments.get(table).unwrap_or_else(|| panic!("add a comment and `CREATE TABLE {table} (` to schema.sql"));
        let owner: String = writers.get(table).into_iter().flatten().map(|file| format!("-- Owner: {file}\n")).collect();
        write!(expected, "\n{owner}-- {comment}\n{}", definition(&store, table).await).unwrap();
    }
    if std::env::var_os("UPDATE_DOCS").is_some() {
        fs::write(&path, &expected).unwrap();
    } else {
        assert!(current == expected, "schema.sql is out of date: run `{UPDATE}`");
    }
}
