//! The read-only connection to a source database, through a native driver or ODBC.

use sqlx::mysql::MySqlConnectOptions;

use super::{
    TABLE,
    catalogue::{self, CatalogParams, CatalogQuery},
    dialect::{Dialect, gbk, valid_type},
    native::NativeDriver,
    odbc::Odbc,
    query::Query,
    sort_profile::SortProfile,
    table::{Column, QueryResult, Table},
};
use crate::Error;
use errors::Fault;
use formats::options;
use mapping::data::PackedStrings;
use urls::multi_host;

/// The description of the supported URLs, for error messages.
const SUPPORTED_URLS: &str = "a URL beginning with `sqlite:`, `postgres:`, `mysql:`, `mariadb:` or `odbc:`";

/// A connection to a source database, shared by its clones. It connects at the first query, so that options can be validated
/// without an async runtime.
#[derive(Clone)]
pub struct Connection {
    driver: Driver,
    pub dialect: Dialect,
    /// Whether the dialect is detected from the ODBC driver at the first table lookup.
    pub detects_dialect: bool,
}

#[derive(Clone)]
enum Driver {
    Native(NativeDriver),
    Odbc(Odbc),
}

impl Connection {
    /// Validates the URL without connecting. `dialect` selects the SQL dialect behind ODBC or a compatible protocol.
    pub fn new(url: &str, dialect: Option<Dialect>) -> Result<Self, Fault> {
        if let Some(text) = url.strip_prefix("odbc:") {
            let detects_dialect = dialect.is_none();
            let dialect = dialect.unwrap_or(Dialect::Generic);
            if dialect == Dialect::Sqlite {
                return Err(
                    options::invalid_option("dialect", "SQLite is read without ODBC").expected("a URL beginning with `sqlite:`")
                );
            }
            return Ok(Self { driver: Driver::Odbc(Odbc::new(text, dialect, detects_dialect)?), dialect, detects_dialect });
        }
        let native = Dialect::from_url(url)
            .ok_or_else(|| options::invalid_option("url", "unknown kind of database").expected(SUPPORTED_URLS))?;
        let dialect = dialect.unwrap_or(native);
        if !dialect.is_compatible_with(native) {
            let fault = options::invalid_option("dialect", "is not compatible with the database type in `url`");
            return Err(fault
                .expected("`kingbase`, `opengauss` with `postgres:`, `mysql-5.1`, `oceanbase` with `mysql:`, any with `odbc:`"));
        }
        if let Some(fault) = settings::ignored_tls::check("`url`", url).into_iter().next() {
            return Err(fault);
        }
        if multi_host::has_bare_password(url) {
            return Err(options::invalid_option("url", "has `#`, `/` or `?` in its password").hint(multi_host::ENCODE_PASSWORD));
        }
        if dialect != Dialect::Sqlite && multi_host::split_hosts(url).len() > 1 {
            return Err(options::invalid_option("url", "names several servers")
                .hint("specify one server, or a host name that resolves to the active one"));
        }
        let native = NativeDriver::new(url, dialect).ok_or_else(|| invalid_url_error(url))?;
        Ok(Self { driver: Driver::Native(native), dialect, detects_dialect: false })
    }

    /// Runs a query that selects `columns` columns, all as strings. Stops early with `complete` set to false if the result
    /// exceeds 16 MiB.
    pub async fn fetch(&self, query: Query, columns: usize) -> Result<QueryResult, Error> {
        match &self.driver {
            Driver::Native(native) => native.fetch(query, columns).await,
            Driver::Odbc(odbc) => odbc.fetch(query, columns).await,
        }
    }

    /// Runs the queries in order, and returns the first result that has `limit` rows or reaches the size limit, or else the
    /// last result.
    ///
    /// Results are never combined. A row committed between two queries could belong to the first, and the second would move the
    /// cursor past it.
    pub async fn fetch_page(&self, queries: Vec<Query>, columns: usize, limit: usize) -> Result<QueryResult, Error> {
        let mut result = QueryResult::empty();
        for query in queries {
            result = self.fetch(query, columns).await?;
            if !result.complete || result.rows.len() >= limit {
                break;
            }
        }
        Ok(result)
    }

    /// Determines the actual dialect: from the ODBC driver if none is configured, and from the server version for MySQL.
    pub async fn detect_dialect(&self) -> Result<Dialect, Error> {
        let mut dialect = self.dialect;
        if let (Driver::Odbc(odbc), true) = (&self.driver, self.detects_dialect) {
            dialect = Dialect::from_product_name(&odbc.name().await?).unwrap_or(dialect);
        }
        if dialect != Dialect::MySql {
            return Ok(dialect);
        }
        let version = self.fetch(Query { sql: catalogue::VERSION.to_owned(), args: Vec::new() }, 1).await?;
        Ok(dialect.for_server_version(version.value().unwrap_or_default()))
    }

    /// Loads a table's definition with all columns from the catalog. The name is matched case-insensitively.
    pub async fn table(&self, name: &str) -> Result<Table, Error> {
        let (schema, bare) = self.split_schema(name);
        let dialect = self.detect_dialect().await?;
        let found = match (catalogue::columns(dialect), &self.driver) {
            (Some(catalogue), _) => self.query_catalog(&catalogue, name, 3).await?,
            (None, Driver::Odbc(odbc)) => odbc.columns(bare, schema.as_deref()).await?,
            (None, Driver::Native(_)) => Vec::new(),
        };
        let real = found.first().and_then(|row| row.get(2)).map(str::to_owned).ok_or_else(|| {
            let hides_views = matches!(dialect, Dialect::Postgres | Dialect::Kingbase);
            let views = if hides_views { " (a materialized view must be read through a plain view on it)" } else { "" };
            let fault = Fault::new(TABLE, format!("there is no table `{name}`"));
            Error::Refused(fault.hint(format!("check `table`, and that the account may read it{views}")))
        })?;
        let mut columns = Vec::new();
        for row in found.iter().filter(|row| row.get(2) == Some(&real)) {
            if let Some(column) = row.get(0) {
                let kind = row.get(1).filter(|kind| valid_type(kind)).unwrap_or("text").to_owned();
                let gbk = gbk::collation(dialect, &kind).is_some();
                columns.push(Column { name: column.to_owned(), kind, gbk });
            }
        }
        let name = schema.map_or_else(|| real.clone(), |schema| format!("{schema}.{real}"));
        Ok(Table { dialect, numbered: self.uses_numbered_params(), name, columns, folded: false, order: SortProfile::default() })
    }

    /// Splits a table name into its optional schema and the bare name.
    fn split_schema<'n>(&self, name: &'n str) -> (Option<String>, &'n str) {
        let (schema, bare) = name.split_once('.').map_or((None, name), |(schema, bare)| (Some(schema.to_owned()), bare));
        // SQLite has no schemas, so the legacy system's owner prefix is dropped.
        (schema.filter(|_| self.dialect != Dialect::Sqlite), bare)
    }

    /// Runs a system catalog query about the table `name`, and returns its rows, each of `columns` strings.
    pub async fn query_catalog(&self, catalogue: &CatalogQuery, name: &str, columns: usize) -> Result<Vec<PackedStrings>, Error> {
        let (schema, table) = self.split_schema(name);
        let table = table.to_owned();
        let args = match catalogue.params {
            CatalogParams::TableSchema => vec![Some(table), schema],
            CatalogParams::TableSchemaTable => vec![Some(table.clone()), schema, Some(table)],
            CatalogParams::QualifiedName => {
                vec![Some(schema.map_or_else(|| table.clone(), |schema| format!("{schema}.{table}")))]
            }
        };
        let sql = if self.uses_numbered_params() { catalogue.sql.to_owned() } else { unnumbered(catalogue.sql) };
        Ok(self.fetch(Query { sql, args }, columns).await?.rows)
    }

    fn uses_numbered_params(&self) -> bool {
        matches!(self.driver, Driver::Native(_)) && !matches!(self.dialect, Dialect::MySql | Dialect::OldMySql)
    }
}

/// Builds the error for a database URL that cannot be parsed. The parser's message is not quoted, because it may contain the
/// password. An invalid TLS mode gets its own explanation for MySQL, the only driver that validates it before connecting.
fn invalid_url_error(url: &str) -> Fault {
    match url.parse::<MySqlConnectOptions>().err().and_then(|error| multi_host::explain_tls_error(&error.to_string())) {
        Some(reason) => options::invalid_option("url", reason).hint(multi_host::FIX_URL_HINT),
        None => options::invalid_option("url", "is not a valid URL").expected(SUPPORTED_URLS),
    }
}

/// Replaces numbered parameters with ODBC's `?`. In catalog queries each number appears once, in order.
fn unnumbered(sql: &str) -> String {
    ["$1", "$2", "$3"].iter().fold(sql.to_owned(), |sql, number| sql.replace(number, "?"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise the URL would be read as port 12 of a host `reader`.
    #[test]
    fn unencoded_password_is_rejected() {
        let fault = Connection::new("postgres://reader:12#hush@127.0.0.1/db", None).err().unwrap();
        let message = format!("{fault:?}");
        assert!(message.contains("%23") && !message.contains("hush"), "{message}");
        assert!(Connection::new("postgres://reader:12%23hush@127.0.0.1/db", None).is_ok());
    }

    #[test]
    fn unsupported_mysql_ssl_mode_error_lists_the_valid_modes() {
        let fault = Connection::new("mysql://reader:hush@127.0.0.1/db?ssl-mode=verify-full", None).err().unwrap();
        assert!(fault.message.contains("`VERIFY_IDENTITY`") && !format!("{fault:?}").contains("hush"), "{fault:?}");
    }

    /// The error must say so, with or without ports.
    #[test]
    fn url_with_several_servers_is_rejected() {
        for url in ["postgres://reader@a:5432,b:5432/db", "postgres://reader@a,b/db", "mysql://reader@a:3306,b:3306/db"] {
            assert!(Connection::new(url, None).err().unwrap().message.contains("several servers"), "{url}");
        }
        for url in ["postgres://reader:a,b@a/db", "sqlite://a,b/old.db"] {
            assert!(Connection::new(url, None).is_ok(), "{url}");
        }
    }
}
