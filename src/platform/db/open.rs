//! Opens a database and runs its migrations.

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

use super::{
    Backend, Error, Pending, Store, file_guard, health, migrations, pool, primary, privileges, setup, signals::Signals,
    with_timeout,
};
use files::permissions;
use model::opaque::Opaque;
use settings::sqlite;
use urls::multi_host;

/// The number of attempts for a migration that collides with another process. They are `MIGRATION_PAUSE` apart.
const MIGRATION_TRIES: u32 = 20;
const MIGRATION_PAUSE: Duration = Duration::from_millis(100);
/// The number of attempts after a deadlock. It is lower, because each may block a running hub for the duration of the
/// migration.
const DEADLOCK_TRIES: u32 = 5;

/// Returns whether a migration was rolled back by a deadlock, which happens when a running hub locks its tables in another
/// order.
fn is_deadlock(error: &MigrateError) -> bool {
    let (MigrateError::Execute(cause) | MigrateError::ExecuteMigration(cause, _)) = error else { return false };
    cause.as_database_error().and_then(DatabaseError::code).as_deref() == Some("40P01")
}

/// Returns an error if permissions prevent writing the SQLite file. Checked only after opening failed, because read-only
/// commands need fewer permissions.
fn permission_error(url: &str) -> Option<Error> {
    Some(Error::Incompatible(Box::new(permissions::check_sqlite_access(&sqlite::file(url)?)?)))
}

/// Returns the path of the empty template database for tests. It is next to the test binaries, and its name changes with the
/// migrations.
fn template_path() -> Option<PathBuf> {
    let mut hasher = DefaultHasher::new();
    for migration in migrations::of(None).iter() {
        hasher.write_i64(migration.version);
        hasher.write(&migration.checksum);
    }
    Some(env::current_exe().ok()?.with_file_name(format!("blank-store-{:x}.db", hasher.finish())))
}

/// Atomically saves a closed database as the test template. If this fails, each test runs the migrations itself.
fn save_template(closed: &Path, template: &Path) {
    let temp_path = template.with_extension(format!("{}-{:?}", std::process::id(), thread::current().id()));
    // While a WAL exists, the file is incomplete.
    if !closed.with_extension("db-wal").exists() && fs::copy(closed, &temp_path).is_ok() {
        let _ = fs::rename(&temp_path, template);
    }
}

impl Store {
    /// Opens `sqlite:///path/hub.db` (created if missing) or `postgres://user@host/db`, without migrating. With
    /// `postgres://user@host1,host2/db`, finds the primary and follows failovers.
    pub async fn open(url: &str) -> Result<Self, Error> {
        Self::open_with(url, pool::CONNECTIONS).await
    }

    /// Like [`Self::open`], with at most this many PostgreSQL connections (two or more).
    ///
    /// The server must allow that many. A task whose connection is refused retries until its timeout, without using
    /// connections that have become free.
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
        crate::moved::ensure_not_moved(url)?;
        file_guard::reject_orphaned_wal(url)?;
        if multi_host::has_bare_password(url) {
            return Err(Error::Unreachable(format!("the URL is invalid: {}", multi_host::ENCODE_PASSWORD)));
        }
        if let servers @ [_, _, ..] = multi_host::split_hosts(url).as_slice()
            && backend == Backend::Postgres
        {
            let [pool, reserved] = primary::pools(servers, pool::split_connections(connections)).await?;
            return Ok(Self::from_pools(backend, [pool.clone(), pool], Some(reserved), connections));
        }
        let url = if backend == Backend::Sqlite && !url.contains('?') { format!("{url}?mode=rwc") } else { url.to_owned() };
        let options =
            AnyConnectOptions::from_str(&multi_host::for_client(&url)).map_err(|error| Error::Unreachable(error.to_string()))?;
        let (pools, reserved) = match backend {
            Backend::Sqlite => (pool::sqlite(&options).await.map_err(|error| permission_error(&url).unwrap_or(error))?, None),
            Backend::Postgres => {
                let [pool, reserved] = pool::postgres(options, pool::split_connections(connections)).await?;
                ([pool.clone(), pool], Some(reserved))
            }
        };
        Ok(Self::from_pools(backend, pools, reserved, connections))
    }

    /// Opens a migrated SQLite database in `folder`, for tests. New databases are copied from a template, because migrating
    /// costs more than most tests.
    pub async fn scratch(folder: &Path) -> Result<Self, Error> {
        let file = folder.join("hub.db");
        if !file.exists()
            && let Some(template) = template_path()
            && fs::copy(&template, &file).is_err()
        {
            let first = Self::migrated(&file).await?;
            first.close().await;
            save_template(&file, &template);
        }
        Self::migrated(&file).await
    }

    async fn migrated(file: &Path) -> Result<Self, Error> {
        let store = Self::open(&sqlite::url(file)).await?;
        store.migrate().await?;
        Ok(store)
    }

    fn from_pools(backend: Backend, [pool, writers]: [AnyPool; 2], reserved: Option<AnyPool>, connections: u16) -> Self {
        Self {
            pool: Opaque::new(pool),
            writers: Opaque::new(writers),
            reserved: reserved.map(Opaque::new),
            backend,
            writer: Opaque::default(),
            file_guard: Opaque::default(),
            is_high_priority: false,
            fences: Arc::default(),
            idle_loops: Arc::default(),
            signals: Arc::new(Signals::new(backend == Backend::Postgres && pool::has_room_for_a_listener(connections))),
            writes: Arc::default(),
            archive: None,
        }
    }

    /// Runs the pending migrations. Idempotent, and safe to run from several processes at once.
    pub fn migrate(&self) -> Pending<'_, ()> {
        Box::pin(self.bring_up_to_date())
    }

    async fn bring_up_to_date(&self) -> Result<(), Error> {
        let setup = match self.backend {
            Backend::Sqlite => None,
            Backend::Postgres => {
                Some(with_timeout(async { setup::ServerSetup::of(&mut *self.pool.acquire().await?).await }).await?)
            }
        };
        // Only a new installation is rejected. An existing hub continues, and `civilhub doctor` reports the problem.
        if let Some(fault) = setup.as_ref().filter(|setup| !setup.has_tables()).and_then(setup::ServerSetup::incompatibility) {
            return Err(Error::Incompatible(Box::new(fault)));
        }
        if let Some(setup) = &setup
            && Box::pin(self.is_migrated_externally(setup)).await?
        {
            return Ok(());
        }
        let (migrator, mut tries) = (migrations::of(setup.as_ref()), 1);
        loop {
            match migrations::with_progress_log(Box::pin(self.run_migrations(&migrator))).await {
                Ok(()) => return Ok(()),
                // SQLite has no migration lock. Of two concurrent runs, one fails and rolls back, and finds the migration
                // applied on retry.
                Err(_) if self.backend == Backend::Sqlite && tries < MIGRATION_TRIES => tokio::time::sleep(MIGRATION_PAUSE).await,
                Err(error) if is_deadlock(&error) && tries < DEADLOCK_TRIES => {
                    tracing::warn!("a migration deadlocked with a running process, retrying");
                }
                Err(error) => return Err(error.into()),
            }
            tries += 1;
        }
    }

    /// Makes one attempt to run the pending migrations.
    async fn run_migrations(&self, migrator: &Migrator) -> Result<(), MigrateError> {
        let mut connection = self.pool.acquire().await?;
        // With `run`, the compiler cannot prove that this future is `Send`.
        let result = migrator.run_direct(None, &mut *connection, false).await;
        // After a failure the session still holds the migration lock. Back in the pool, it would block the retry and every
        // starting process.
        if result.is_err() && self.backend == Backend::Postgres {
            connection.close_on_drop();
        }
        result
    }

    /// Returns whether the user cannot create tables and the schema is already up to date. Migrating would fail then, because
    /// PostgreSQL denies even the initial `CREATE TABLE IF NOT EXISTS`.
    async fn is_migrated_externally(&self, setup: &setup::ServerSetup) -> Result<bool, Error> {
        let mut connection = with_timeout(self.pool.acquire()).await?;
        let privileges = with_timeout(privileges::UserPrivileges::of(&mut connection)).await?;
        if privileges.can_create_tables {
            return Ok(false);
        }
        if with_timeout(health::is_up_to_date(&mut connection, setup)).await? {
            return Ok(true);
        }
        privileges.missing_permission(true).map_or(Ok(false), |fault| Err(Error::Incompatible(Box::new(fault))))
    }
}
