//! Checks the database: connectivity, credentials, schema migrations, settings and clock.

use std::time::Duration;

use super::{Category::Database, Check, CheckOutput, ClockOffset, Finding, Status, check_incomplete, start::is_store};
use db::{
    ServerMisconfiguration,
    health::{self, ConnectError, HealthReport, MigrationInfo, MigrationState},
    indexes::{self, Index},
    process,
    setup::ServerSetup,
};
use errors::{Code, Fault};
use settings::{Config, origin::without_secrets};
use urls::multi_host;

/// The database cannot be reached.
pub const UNREACHABLE: Code = Code::new(8201);
/// The database rejects the credentials.
pub const CREDENTIALS: Code = Code::new(8202);
/// There is no such database.
pub const NO_DATABASE: Code = Code::new(8203);
/// The database schema is older than the binary: migrations are pending.
pub const OLD_TABLES: Code = Code::new(8204);
/// The database schema is newer than the binary.
pub const NEW_TABLES: Code = Code::new(8205);
/// A migration was interrupted, or differs from the one in the binary.
pub const BROKEN_TABLES: Code = Code::new(8206);
/// The database rejects the connection for another reason.
pub const REFUSED: Code = Code::new(8207);
/// The certificate of the database is not accepted.
pub const NOT_TRUSTED: Code = Code::new(8208);
/// An index or a key of the tables is missing or invalid.
pub const NO_INDEX: Code = Code::new(8225);
/// Pages of the SQLite file are damaged.
pub const DAMAGED: Code = Code::new(8226);

const TIMEOUT: Duration = Duration::from_secs(8);
const FOLLOW_UP_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) fn check(config: &Config, pre: bool) -> Check {
    let url = config.store_url();
    // With several servers, monitoring each one takes an extra connection.
    let connections = u32::from(config.store.connections) + u32::from(multi_host::split_hosts(&url).len() > 1);
    Check::new(Database, "the database", 20, async move { inspect_database(&url, connections, pre).await })
}

async fn inspect_database(url: &str, connections: u32, pre: bool) -> CheckOutput {
    if let Err(error) = db::moved::ensure_not_moved(url).and_then(|()| db::reject_orphaned_wal(url)) {
        return Finding::fault(Database, &error.fault()).into();
    }
    let shown = without_secrets(url);
    if !is_store(url) {
        return connection_failure(&ConnectError::Url, &shown).into();
    }
    match inspect_twice(url).await {
        Err(ConnectError::NoFile) if pre => {
            Finding::ok(Database, format!("`{shown}` does not exist yet and is created at the first start")).into()
        }
        Err(error) => connection_failure(&error, &shown).into(),
        Ok(report) => {
            let clocks =
                report.clock_skew_ms.map(|ahead| ClockOffset { server: "the database".to_owned(), ahead, internal: true });
            let mut findings = tables(&report.migrations, &shown, pre);
            // Check indexes only if the schema is current, because other versions have other indexes.
            if report.migrations.iter().all(|step| step.state == MigrationState::Applied) {
                let missing = tokio::time::timeout(FOLLOW_UP_TIMEOUT, Box::pin(indexes::find_missing(url, TIMEOUT))).await;
                match missing.unwrap_or(Err(ConnectError::Unreachable)) {
                    Ok(missing) => findings.extend(missing.iter().map(missing_index)),
                    Err(error) => findings.push(check_incomplete(Database, "the indexes", &error)),
                }
            }
            if report.setup.is_none() {
                findings.extend(Box::pin(pages(url, &shown)).await);
            }
            findings.extend(report.setup.iter().flat_map(settings));
            if let Some(permissions) = &report.privileges {
                let has_pending = report.migrations.iter().any(|step| step.state == MigrationState::Pending);
                findings.extend(permissions.missing_permission(has_pending).map(|fault| Finding::fault(Database, &fault)));
                let processes = Box::pin(running(url)).await.max(1);
                findings.extend(permissions.too_few_connections(processes, connections).as_ref().map(warning));
            }
            CheckOutput { findings, clocks: clocks.into_iter().collect() }
        }
    }
}

/// Checks the SQLite file for damaged pages, and returns `None` if it is intact. A damaged page fails only when it is read,
/// which may be months later.
async fn pages(url: &str, shown: &str) -> Option<Finding> {
    match tokio::time::timeout(TIMEOUT, health::passes_integrity_check(url, TIMEOUT)).await {
        Ok(Ok(Some(true))) => None,
        Ok(Ok(Some(false))) => {
            let hint = "stop the hub, keep the file, check the disk, and restore the latest intact backup";
            Some(Finding::fail(Database, DAMAGED, format!("`{shown}` has damaged pages"), hint))
        }
        _ => {
            let message = format!("the integrity check of `{shown}` did not finish: run `PRAGMA quick_check` in `sqlite3`");
            Some(Finding::ok(Database, message))
        }
    }
}

/// Counts the hub's live processes. Returns 0 if the query fails or times out.
async fn running(url: &str) -> usize {
    match tokio::time::timeout(FOLLOW_UP_TIMEOUT, process::list_from_url(url, TIMEOUT)).await {
        Ok(Ok(processes)) => processes.iter().filter(|process| process.is_alive()).count(),
        _ => 0,
    }
}

/// Returns a health report of the database, connecting twice to detect a connection pooler. An unused pooler shows only on the
/// second connection, which finds the first connection's prepared statements.
async fn inspect_twice(url: &str) -> Result<HealthReport, ConnectError> {
    let first = health::inspect(url, TIMEOUT).await?;
    if first.setup.is_none() {
        return Ok(first);
    }
    match tokio::time::timeout(FOLLOW_UP_TIMEOUT, Box::pin(health::inspect(url, TIMEOUT))).await {
        Ok(Err(error @ ConnectError::Misconfigured(ServerMisconfiguration::Pooler))) => Err(error),
        _ => Ok(first),
    }
}

fn missing_index(index: &Index) -> Finding {
    let Index { name, table, repair_sql: cure, .. } = index;
    let problem =
        format!("the index `{name}` of the table `{table}` is {}", if index.is_invalid { "invalid" } else { "missing" });
    let hint = format!("run `{cure}`. If a restore was interrupted, restore again");
    if index.is_unique {
        Finding::fail(Database, NO_INDEX, format!("{problem}: duplicate rows can be written"), hint)
    } else {
        Finding::warn(Database, NO_INDEX, format!("{problem}: queries may scan the whole table"), hint)
    }
}

fn settings(setup: &ServerSetup) -> Vec<Finding> {
    let unsupported = setup.incompatibility().map(|fault| Finding::fault(Database, &fault));
    unsupported.into_iter().chain(setup.drawbacks().iter().map(warning)).collect()
}

fn warning(fault: &Fault) -> Finding {
    Finding { status: Status::Warn, ..Finding::fault(Database, fault) }
}

fn connection_failure(error: &ConnectError, shown: &str) -> Finding {
    let (code, hint) = match error {
        ConnectError::Misconfigured(misconfiguration) => return Finding::fault(Database, &misconfiguration.fault()),
        ConnectError::Url => (
            UNREACHABLE,
            "write `store.url` as `postgres://user:password@host:5432/database`, and percent-encode special characters",
        ),
        ConnectError::Unusable(_) => (UNREACHABLE, multi_host::FIX_URL_HINT),
        ConnectError::NoFile => {
            (NO_DATABASE, "`civilhub migrate` or the first start creates it. Otherwise check `hub.data` and `store.url`")
        }
        ConnectError::Unreachable => (
            UNREACHABLE,
            "check the host and port in `store.url`, that the server is running, and that no network policy blocks the \
                 connection",
        ),
        ConnectError::TooManyConnections => {
            (UNREACHABLE, "lower `store.connections`, or raise `max_connections` or the `CONNECTION LIMIT` of role and database")
        }
        ConnectError::Certificate(_) => (
            NOT_TRUSTED,
            "set its CA file in `store.url` (`sslrootcert=`, PEM without a byte order mark). The certificate must be valid \
             today and list the host in `subjectAltName`",
        ),
        ConnectError::Credentials => {
            (CREDENTIALS, "check user and password in `store.url` (CIVILHUB__STORE__URL) and the server's pg_hba.conf")
        }
        ConnectError::Incompatible(cause) => (REFUSED, cause.hint()),
        ConnectError::Unreadable => (REFUSED, multi_host::SERVER_LOG_HINT),
        ConnectError::NoDatabase => (NO_DATABASE, "create the database (`createdb`), or correct its name in `store.url`"),
        ConnectError::Refused(_) if shown.starts_with("sqlite") => (
            REFUSED,
            "check the free space and permissions of its folder. If they are fine, the file is damaged: restore a backup",
        ),
        ConnectError::Refused(_) => (REFUSED, "check the server's log. The user needs permission to create tables in its schema"),
    };
    Finding::fail(Database, code, format!("`{shown}`: {error}"), hint)
}

fn tables(migrations: &[MigrationInfo], shown: &str, pre: bool) -> Vec<Finding> {
    let of = |state: MigrationState| migrations.iter().filter(move |step| step.state == state).collect::<Vec<_>>();
    let numbers =
        |migrations: &[&MigrationInfo]| migrations.iter().map(|step| step.version.to_string()).collect::<Vec<_>>().join(", ");
    let (pending, newer) = (of(MigrationState::Pending), of(MigrationState::Newer));
    let broken = [of(MigrationState::Broken), of(MigrationState::Changed)].concat();
    let mut findings = Vec::new();
    if !newer.is_empty() {
        let message =
            format!("the schema of `{shown}` is newer than this binary, which does not know the migrations {}", numbers(&newer));
        findings.push(Finding::fail(
            Database,
            NEW_TABLES,
            message,
            "run the newer binary again, or restore the database backup from before the upgrade",
        ));
    }
    if !broken.is_empty() {
        let message = format!("migrations were interrupted or differ from those in this binary: {}", numbers(&broken));
        findings.push(Finding::fail(
            Database,
            BROKEN_TABLES,
            message,
            "restore the database backup from before the upgrade and run `civilhub migrate`. Never edit a released migration",
        ));
    }
    if !pending.is_empty() {
        let message = format!("{} migrations of `{shown}` are pending: {}", pending.len(), numbers(&pending));
        let hint = "run `civilhub migrate` (`civilhub migrate plan` shows what it would do)";
        findings.push(match (pre, pending.len() == migrations.len()) {
            (true, true) => {
                Finding::ok(Database, format!("`{shown}` is reachable, and the tables will be created during installation"))
            }
            (true, false) => Finding::warn(Database, OLD_TABLES, message, hint),
            (false, _) => Finding::fail(Database, OLD_TABLES, message, hint),
        });
    }
    if findings.is_empty() {
        findings.push(Finding::ok(Database, format!("`{shown}` is reachable and its tables are up to date")));
    }
    findings
}
