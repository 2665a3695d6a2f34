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

const LIMIT: Duration = Duration::from_secs(8);
const SECOND_LOOK: Duration = Duration::from_secs(3);

pub(super) fn check(config: &Config, pre: bool) -> Check {
    let url = config.store_url();
    // With several servers, monitoring each one takes an extra connection.
    let connections = u32::from(config.store.connections) + u32::from(multi_host::split_hosts(&url).len() > 1);
    Check::new(Database, "the database", 20, async move { look(&url, connections, pre).await })
}

async fn look(url: &str, connections: u32, pre: bool) -> CheckOutput {
    if let Err(error) = db::moved::ensure_not_moved(url).and_then(|()| db::reject_orphaned_wal(url)) {
        return Finding::fault(Database, &error.fault()).into();
    }
    let shown = without_secrets(url);
    if !is_store(url) {
        return connection_failure(&ConnectError::Url, &shown).into();
    }
    match inspect_twice(url).await {
        Err(ConnectError::NoFile) if pre => {
            Finding::ok(Database, format!("there is no `{shown}` yet; the first start makes it")).into()
        }
        Err(trouble) => connection_failure(&trouble, &shown).into(),
        Ok(look) => {
            let clocks = look.ahead.map(|ahead| ClockOffset { of: "the database".to_owned(), ahead, own: true });
            let mut findings = tables(&look.steps, &shown, pre);
            // Check indexes only if the schema is current, because other versions have other indexes.
            if look.steps.iter().all(|step| step.state == MigrationState::Applied) {
                let lacking = tokio::time::timeout(SECOND_LOOK, Box::pin(indexes::find_missing(url, LIMIT))).await;
                match lacking.unwrap_or(Err(ConnectError::Unreachable)) {
                    Ok(lacking) => findings.extend(lacking.iter().map(missing_index)),
                    Err(why) => findings.push(check_incomplete(Database, "the indexes", &why)),
                }
            }
            if look.setup.is_none() {
                findings.extend(Box::pin(pages(url, &shown)).await);
            }
            findings.extend(look.setup.iter().flat_map(settings));
            if let Some(rights) = &look.rights {
                let steps_to_do = look.steps.iter().any(|step| step.state == MigrationState::Pending);
                findings.extend(rights.missing_permission(steps_to_do).map(|fault| Finding::fault(Database, &fault)));
                let processes = Box::pin(running(url)).await.max(1);
                findings.extend(rights.too_few_connections(processes, connections).as_ref().map(warning));
            }
            CheckOutput { findings, clocks: clocks.into_iter().collect() }
        }
    }
}

/// Checks the SQLite file for damaged pages. A damaged page fails only when it is read, which may be months later.
async fn pages(url: &str, shown: &str) -> Option<Finding> {
    match tokio::time::timeout(LIMIT, health::passes_integrity_check(url, LIMIT)).await {
        Ok(Ok(Some(true))) => None,
        Ok(Ok(Some(false))) => {
            let hint = "stop the hub, keep the file, look at the disk, and restore the latest copy that is whole";
            Some(Finding::fail(Database, DAMAGED, format!("`{shown}` has damaged pages"), hint))
        }
        _ => {
            let message = format!("the pages of `{shown}` were not read through: `PRAGMA quick_check` of `sqlite3` does that");
            Some(Finding::ok(Database, message))
        }
    }
}

/// Counts the hub's live processes. Returns 0 if the query fails or times out.
async fn running(url: &str) -> usize {
    match tokio::time::timeout(SECOND_LOOK, process::list_from_url(url, LIMIT)).await {
        Ok(Ok(processes)) => processes.iter().filter(|process| process.is_alive()).count(),
        _ => 0,
    }
}

/// Inspects the database, connecting twice to detect a connection pooler. An unused pooler shows only on the second
/// connection, which finds the first one's prepared statements.
async fn inspect_twice(url: &str) -> Result<HealthReport, ConnectError> {
    let first = health::inspect(url, LIMIT).await?;
    if first.setup.is_none() {
        return Ok(first);
    }
    match tokio::time::timeout(SECOND_LOOK, Box::pin(health::inspect(url, LIMIT))).await {
        Ok(Err(trouble @ ConnectError::Hindered(ServerMisconfiguration::Pooler))) => Err(trouble),
        _ => Ok(first),
    }
}

fn missing_index(index: &Index) -> Finding {
    let Index { name, table, cure, .. } = index;
    let what = format!("the index `{name}` of the table `{table}` is {}", if index.is_invalid { "invalid" } else { "missing" });
    let hint = format!("run `{cure}`; after a restore that broke off, restore again");
    if index.is_unique {
        Finding::fail(Database, NO_INDEX, format!("{what}: what must be there once can be written twice"), hint)
    } else {
        Finding::warn(Database, NO_INDEX, format!("{what}: the hub may read the whole table"), hint)
    }
}

fn settings(setup: &ServerSetup) -> Vec<Finding> {
    let unfit = setup.unfit().map(|fault| Finding::fault(Database, &fault));
    unfit.into_iter().chain(setup.drawbacks().iter().map(warning)).collect()
}

fn warning(fault: &Fault) -> Finding {
    Finding { status: Status::Warn, ..Finding::fault(Database, fault) }
}

fn connection_failure(trouble: &ConnectError, shown: &str) -> Finding {
    let (code, hint) = match trouble {
        ConnectError::Hindered(hindrance) => return Finding::fault(Database, &hindrance.fault()),
        ConnectError::Url => {
            (UNREACHABLE, "write `store.url` as `postgres://user:password@host:5432/database`; escape special characters with %")
        }
        ConnectError::Unusable(_) => (UNREACHABLE, multi_host::CORRECT_ADDRESS),
        ConnectError::NoFile => {
            (NO_DATABASE, "`civilhub migrate` or the first start makes it; else check `hub.data` and `store.url`")
        }
        ConnectError::Unreachable => {
            (UNREACHABLE, "check host and port of `store.url`, that the server runs, and that no network policy is between")
        }
        ConnectError::Full => {
            (UNREACHABLE, "lower `store.connections`, or raise `max_connections` or the `CONNECTION LIMIT` of role and database")
        }
        ConnectError::Certificate(_) => (
            NOT_TRUSTED,
            "name its authorities in `store.url` (`sslrootcert=`, PEM without a byte order mark); \
             it must be in date and have the host in `subjectAltName`",
        ),
        ConnectError::Credentials => {
            (CREDENTIALS, "check user and password in `store.url` (CIVILHUB__STORE__URL) and the server's pg_hba.conf")
        }
        ConnectError::Incompatible(cause) => (REFUSED, cause.cure()),
        ConnectError::Unreadable => (REFUSED, multi_host::READ_THE_LOG),
        ConnectError::NoDatabase => (NO_DATABASE, "make the database (`createdb`), or correct its name in `store.url`"),
        ConnectError::Refused(_) if shown.starts_with("sqlite") => {
            (REFUSED, "check free space and rights of its folder; if those are well the file is damaged: restore its copy")
        }
        ConnectError::Refused(_) => {
            (REFUSED, "look into the server's log; the user needs the right to make tables in its schema")
        }
    };
    Finding::fail(Database, code, format!("`{shown}`: {trouble}"), hint)
}

fn tables(steps: &[MigrationInfo], shown: &str, pre: bool) -> Vec<Finding> {
    let of = |state: MigrationState| steps.iter().filter(move |step| step.state == state).collect::<Vec<_>>();
    let numbers = |steps: &[&MigrationInfo]| steps.iter().map(|step| step.version.to_string()).collect::<Vec<_>>().join(", ");
    let (pending, newer) = (of(MigrationState::Pending), of(MigrationState::Newer));
    let broken = [of(MigrationState::Broken), of(MigrationState::Changed)].concat();
    let mut findings = Vec::new();
    if !newer.is_empty() {
        let message =
            format!("the tables of `{shown}` are newer than this program: it does not know the steps {}", numbers(&newer));
        findings.push(Finding::fail(
            Database,
            NEW_TABLES,
            message,
            "start the newer program again, or restore the copy of the store made before the upgrade",
        ));
    }
    if !broken.is_empty() {
        let message = format!("steps of the tables broke off or differ from this program's: {}", numbers(&broken));
        findings.push(Finding::fail(
            Database,
            BROKEN_TABLES,
            message,
            "restore the copy of the store made before the upgrade and run `civilhub migrate`; never edit a released step",
        ));
    }
    if !pending.is_empty() {
        let message = format!("{} steps of the tables of `{shown}` are not done: {}", pending.len(), numbers(&pending));
        let hint = "run `civilhub migrate` (`civilhub migrate plan` shows what it would do)";
        findings.push(match (pre, pending.len() == steps.len()) {
            (true, true) => Finding::ok(Database, format!("`{shown}` answers; the tables are made on installation")),
            (true, false) => Finding::warn(Database, OLD_TABLES, message, hint),
            (false, _) => Finding::fail(Database, OLD_TABLES, message, hint),
        });
    }
    if findings.is_empty() {
        findings.push(Finding::ok(Database, format!("`{shown}` answers and its tables are up to date")));
    }
    findings
}
