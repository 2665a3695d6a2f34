//! Getting a store ready: its connections, then its tables.

use std::{
    env, fs,
    hash::{DefaultHasher, Hasher},
    path::{Path, PathBuf},
    str::FromStr,
    sync::Arc,
    thread,
    time::Duration,
};

use sqlx::{
    AnyPool,
    any::AnyConnectOptions,
    error::DatabaseError,
    migrate::{MigrateError, Migrator},
};

use super::{Backend, Error, Pending, Store, anchor, health, limited, pool, primary, rights, setup, steps, transfer};
use base::{config::sqlite, opaque::Opaque, private, servers};

/// How often, and after which pause, a migration that another process disturbed is tried.
const MIGRATION_TRIES: u32 = 20;
const MIGRATION_PAUSE: Duration = Duration::from_millis(100);
/// Fewer after a deadlock: each try may hold up a running hub for as long as the step takes.
const DEADLOCK_TRIES: u32 = 5;

/// A step locks several tables, and a running hub takes them in another order. PostgreSQL then rolls one of the two back.
fn is_deadlock(error: &MigrateError) -> bool {
    let (MigrateError::Execute(cause) | MigrateError::ExecuteMigration(cause, _)) = error else { return false };
    cause.as_database_error().and_then(DatabaseError::code).as_deref() == Some("40P01")
}

/// Asked only when a file has not opened: a command that reads may do with fewer rights.
fn barred(url: &str) -> Option<Error> {
    Some(Error::Unfit(Box::new(private::barred(&sqlite::file(url)?)?)))
}

/// Where the tests of a build keep a store without rows: beside their programs, under a name that changes with any step.
fn blank() -> Option<PathBuf> {
    let mut hasher = DefaultHasher::new();
    for step in steps::of(None).iter() {
        hasher.write_i64(step.version);
        hasher.write(&step.checksum);
    }
    Some(env::current_exe().ok()?.with_file_name(format!("blank-store-{:x}.db", hasher.finish())))
}

/// Others find the copy whole or not at all. Where none can be kept, each test takes the steps itself.
fn keep(closed: &Path, blank: &Path) {
    let own = blank.with_extension(format!("{}-{:?}", std::process::id(), thread::current().id()));
    // While a log lies beside the file, not all is in it.
    if !closed.with_extension("db-wal").exists() && fs::copy(closed, &own).is_ok() {
        let _ = fs::rename(&own, blank);
    }
}

impl Store {
    /// Opens `sqlite:///path/hub.db` (made if missing) or `postgres://user@host/db`; does not migrate. A database with
    /// standbys is written `postgres://user@host1,host2/db`: the one that takes writes is found and followed.
    pub async fn open(url: &str) -> Result<Self, Error> {
        Self::open_with(url, pool::CONNECTIONS).await
    }

    /// The same with at most so many connections to a PostgreSQL, two or more. They must be allowed: who is refused one by the server
    /// asks it again until the time is up, and takes none of those that have become free meanwhile.
    pub fn open_with(url: &str, connections: u16) -> Pending<'_, Self> {
        Box::pin(Self::connect(url, connections))
    }

    async fn connect(url: &str, connections: u16) -> Result<Self, Error> {
        sqlx::any::install_default_drivers();
        let backend = match url.split_once(':').map(|(scheme, _)| scheme) {
            Some("sqlite") => Backend::Sqlite,
            Some("postgres" | "postgresql") => Backend::Postgres,
            _ => return Err(Error::Unreachable("the URL begins with neither `sqlite:` nor `postgres:`".to_owned())),
        };
        transfer::not_left(url)?;
        anchor::not_parted(url)?;
        if servers::has_bare_password(url) {
            return Err(Error::Unreachable(format!("the URL cannot be read; {}", servers::ENCODE_PASSWORD)));
        }
        if let servers @ [_, _, ..] = servers::each(url).as_slice()
            && backend == Backend::Postgres
        {
            let [pool, reserved] = primary::pools(servers, pool::shares(connections)).await?;
            return Ok(Self::over(backend, [pool.clone(), pool], Some(reserved)));
        }
        let url = if backend == Backend::Sqlite && !url.contains('?') { format!("{url}?mode=rwc") } else { url.to_owned() };
        let options =
            AnyConnectOptions::from_str(&servers::for_client(&url)).map_err(|error| Error::Unreachable(error.to_string()))?;
        let (pools, reserved) = match backend {
            Backend::Sqlite => (pool::sqlite(&options).await.map_err(|error| barred(&url).unwrap_or(error))?, None),
            Backend::Postgres => {
                let [pool, reserved] = pool::postgres(options, pool::shares(connections)).await?;
                ([pool.clone(), pool], Some(reserved))
            }
        };
        Ok(Self::over(backend, pools, reserved))
    }

    /// A store of SQLite with its tables in a folder, as tests of every crate need one. The steps cost more than most tests do, so
    /// a new store is a copy of the first that was made.
    pub async fn scratch(folder: &Path) -> Result<Self, Error> {
        let file = folder.join("hub.db");
        if !file.exists()
            && let Some(blank) = blank()
            && fs::copy(&blank, &file).is_err()
        {
            let first = Self::migrated(&file).await?;
            first.close().await;
            keep(&file, &blank);
        }
        Self::migrated(&file).await
    }

    async fn migrated(file: &Path) -> Result<Self, Error> {
        let store = Self::open(&sqlite::url(file)).await?;
        store.migrate().await?;
        Ok(store)
    }

    fn over(backend: Backend, [pool, writers]: [AnyPool; 2], reserved: Option<AnyPool>) -> Self {
        Self {
            pool: Opaque::new(pool),
            writers: Opaque::new(writers),
            reserved: reserved.map(Opaque::new),
            backend,
            writer: Opaque::default(),
            anchor: Opaque::default(),
            hurried: false,
            writes: Arc::default(),
            archive: None,
        }
    }

    /// Brings the tables to the state this program needs; safe to repeat, and from several processes at once.
    pub fn migrate(&self) -> Pending<'_, ()> {
        Box::pin(self.bring_up_to_date())
    }

    async fn bring_up_to_date(&self) -> Result<(), Error> {
        let setup = match self.backend {
            Backend::Sqlite => None,
            Backend::Postgres => Some(limited(async { setup::Setup::of(&mut *self.pool.acquire().await?).await }).await?),
        };
        // A hub that has begun there goes on, and the doctor tells.
        if let Some(fault) = setup.as_ref().filter(|setup| !setup.has_tables()).and_then(setup::Setup::unfit) {
            return Err(Error::Unfit(Box::new(fault)));
        }
        if let Some(setup) = &setup
            && Box::pin(self.is_kept_by_others(setup)).await?
        {
            return Ok(());
        }
        let (steps, mut tries) = (steps::of(setup.as_ref()), 1);
        loop {
            match steps::telling(Box::pin(self.take_steps(&steps))).await {
                Ok(()) => return Ok(()),
                // SQLite has no lock for migrations: of two at once one fails at a step, which is rolled back, and finds it
                // done when it looks again.
                Err(_) if self.backend == Backend::Sqlite && tries < MIGRATION_TRIES => tokio::time::sleep(MIGRATION_PAUSE).await,
                Err(error) if is_deadlock(&error) && tries < DEADLOCK_TRIES => {
                    tracing::warn!("a step of the tables met a running process in a deadlock, and begins anew");
                }
                Err(error) => return Err(error.into()),
            }
            tries += 1;
        }
    }

    /// One try at the steps that are not done.
    async fn take_steps(&self, steps: &Migrator) -> Result<(), MigrateError> {
        let mut connection = self.pool.acquire().await?;
        // With `run`, the compiler cannot tell that this future may change threads.
        let done = steps.run_direct(None, &mut *connection, false).await;
        // After a failure the session keeps the lock of migrations: in the pool it would hold up the next try, and every process that starts.
        if done.is_err() && self.backend == Backend::Postgres {
            connection.close_on_drop();
        }
        done
    }

    /// Whether the user may make no tables, and need not. PostgreSQL refuses it even `CREATE TABLE IF NOT EXISTS` of one that is
    /// there, with which every migration begins.
    async fn is_kept_by_others(&self, setup: &setup::Setup) -> Result<bool, Error> {
        let mut connection = limited(self.pool.acquire()).await?;
        let rights = limited(rights::Rights::of(&mut connection)).await?;
        if rights.makes_tables {
            return Ok(false);
        }
        if limited(health::is_up_to_date(&mut connection, setup)).await? {
            return Ok(true);
        }
        rights.lack(true).map_or(Ok(false), |fault| Err(Error::Unfit(Box::new(fault))))
    }
}
