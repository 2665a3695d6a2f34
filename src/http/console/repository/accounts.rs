//! The tables `console_user` and `console_session`.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::password::INITIAL_PASSWORD_SUFFIX;
use auth::{oidc::OidcUser, role::Role};
use db::{Arg, Error, Row, Store, Tx};

/// A console account, without its secrets.
#[derive(Debug, Clone, Serialize)]
pub struct Account {
    pub name: String,
    pub role: Role,
    /// Prefix of the division codes that the account may see. Empty means the whole province.
    pub division: String,
    pub state: String,
    pub created_at: i64,
    pub locked_until: i64,
    /// The login method: `hub` (local password) or `provider` (OIDC).
    pub login: &'static str,
    /// The user's own name, or empty.
    pub display_name: String,
    /// The slug of the partner whose portal the account opens, or empty.
    pub partner: String,
}

const COLUMNS: &str = "name, role, division, state, created_at, locked_until, origin, display_name, partner";

fn account(row: &Row) -> Account {
    Account {
        name: row.text(0),
        role: Role::parse(&row.text(1)),
        division: row.text(2),
        state: row.text(3),
        created_at: row.int(4),
        locked_until: row.int(5),
        login: if row.text(6).is_empty() { "hub" } else { "provider" },
        display_name: row.text(7),
        partner: row.text(8),
    }
}

/// An account's name and permissions, as written to the audit log.
pub struct Grant {
    pub name: String,
    pub role: String,
    pub division: String,
}

fn grant(row: &Row) -> Grant {
    Grant { name: row.text(0), role: row.text(1), division: row.text(2) }
}

/// An administrator's change to an account. `password` is a password hash, and `totp` an encrypted TOTP secret.
pub enum AccountChange<'a> {
    Add { role: Role, division: &'a str, partner: &'a str, password: String, totp: String, at: i64 },
    Reset { password: String, totp: String },
    Disable,
    Enable,
    Assign { role: Role, division: &'a str },
    Bind { origin: String },
    Rename { display_name: &'a str },
}

/// Applies a change to the console account `name`, and returns the account's resulting name, role and division. Returns `None`
/// if no row changed, for example because the account is missing, the name is taken, or the change does not suit its login
/// method.
pub async fn apply(tx: &mut Tx, name: &str, change: AccountChange<'_>) -> Result<Option<Grant>, Error> {
    let (sql, args): (&str, Vec<Arg>) = match change {
        AccountChange::Add { role, division, partner, password, totp, at } => (
            "INSERT INTO console_user (name, role, division, password, totp, totp_step, state, failures, locked_until, created_at, partner) \
             VALUES ($1, $2, $3, $4, $5, 0, 'active', 0, 0, $6, $7) ON CONFLICT (name) DO NOTHING",
            vec![name.into(), role.as_str().into(), division.into(), password.into(), totp.into(), at.into(), partner.into()],
        ),
        AccountChange::Reset { password, totp } => (
            "UPDATE console_user SET password = $2, totp = $3, totp_step = 0, state = 'active', failures = 0, locked_until = 0 \
               WHERE name = $1 AND origin = ''",
            vec![name.into(), password.into(), totp.into()],
        ),
        AccountChange::Disable => ("UPDATE console_user SET state = 'disabled' WHERE name = $1", vec![name.into()]),
        AccountChange::Enable => {
            ("UPDATE console_user SET state = 'active', failures = 0, locked_until = 0 WHERE name = $1", vec![name.into()])
        }
        AccountChange::Assign { role, division } => (
            "UPDATE console_user SET role = $2, division = $3 WHERE name = $1 AND origin = '' AND partner = ''",
            vec![name.into(), role.as_str().into(), division.into()],
        ),
        AccountChange::Rename { display_name } => {
            ("UPDATE console_user SET display_name = $2 WHERE name = $1", vec![name.into(), display_name.into()])
        }
        AccountChange::Bind { origin } => (
            "UPDATE console_user SET origin = $2 WHERE name = $1 AND origin <> '' \
               AND NOT EXISTS (SELECT 1 FROM console_user o WHERE o.origin = $2 AND o.name <> $1)",
            vec![name.into(), origin.into()],
        ),
    };
    Ok(tx.read(&format!("{sql} RETURNING name, role, division"), &args).await?.first().map(grant))
}

/// Lists all console accounts, ordered by name.
pub async fn list(store: &Store) -> Result<Vec<Account>, Error> {
    let sql = format!("SELECT {COLUMNS} FROM console_user ORDER BY name");
    let rows = store.read(&sql, &[]).await?;
    Ok(rows.iter().map(account).collect())
}

/// Returns the names of all accounts.
pub async fn names(store: &Store) -> Result<Vec<String>, Error> {
    let sql = "SELECT name FROM console_user";
    let rows = store.read(sql, &[]).await?;
    Ok(rows.iter().map(|row| row.text(0)).collect())
}

/// Returns the users' own names by login name, for the accounts that have one.
pub async fn display_names(store: &Store) -> Result<BTreeMap<String, String>, Error> {
    let rows = store.read("SELECT name, display_name FROM console_user WHERE display_name <> ''", &[]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.text(1))).collect())
}

/// Returns whether any active account exists.
pub async fn any_active(store: &Store) -> Result<bool, Error> {
    let sql = "SELECT name FROM console_user WHERE state = 'active' LIMIT 1";
    Ok(!store.read(sql, &[]).await?.is_empty())
}

/// An account with the secrets and counters that a login checks.
pub struct Credentials {
    pub account: Account,
    pub password_hash: String,
    pub encrypted_totp: String,
    /// The latest TOTP step that was used.
    pub totp_step: i64,
    pub failures: i64,
}

/// Loads the console account `name` with its password hash, encrypted TOTP secret and failed login count. Returns `None` if
/// there is no such account.
pub async fn credentials(store: &Store, name: &str) -> Result<Option<Credentials>, Error> {
    let sql = format!("SELECT {COLUMNS}, password, totp, totp_step, failures FROM console_user WHERE name = $1");
    let rows = store.read(&sql, &[name.into()]).await?;
    Ok(rows.first().map(|row| Credentials {
        account: account(row),
        password_hash: row.text(9),
        encrypted_totp: row.text(10),
        totp_step: row.int(11),
        failures: row.int(12),
    }))
}

/// Returns whether the account is active and still has this password. The check is a write, so that it waits for a
/// concurrent change to commit.
pub async fn confirm_active(store: &Store, name: &str, password_hash: &str) -> Result<bool, Error> {
    let sql = "UPDATE console_user SET state = 'active' WHERE name = $1 AND password = $2 AND state = 'active'";
    Ok(store.write(sql, &[name.into(), password_hash.into()]).await? > 0)
}

/// Counts a failed login. At `max_failures` it locks the account until `locked_until` and restarts the count.
pub async fn count_failure(store: &Store, name: &str, max_failures: i64, locked_until: i64) -> Result<(), Error> {
    let sql = "UPDATE console_user SET locked_until = CASE WHEN failures + 1 >= $2 THEN $3 ELSE locked_until END, \
                   failures = CASE WHEN failures + 1 >= $2 THEN 0 ELSE failures + 1 END WHERE name = $1";
    store.write(sql, &[name.into(), max_failures.into(), locked_until.into()]).await.map(drop)
}

/// Marks a TOTP step as used and clears the failure count. Returns `false` if the step is already used, the password has
/// changed, or the account is locked at `now`.
pub async fn use_totp_step(store: &Store, name: &str, step: i64, password_hash: &str, now: i64) -> Result<bool, Error> {
    let sql = "UPDATE console_user SET totp_step = $2, failures = 0 \
               WHERE name = $1 AND totp_step < $2 AND password = $3 AND locked_until <= $4";
    Ok(store.write(sql, &[name.into(), step.into(), password_hash.into(), now.into()]).await? > 0)
}

/// Replaces an account's password hash, and returns its name, role and division. Returns `None`, changing nothing, if the
/// stored hash is no longer `old_hash`.
pub async fn replace_password(tx: &mut Tx, name: &str, new_hash: &str, old_hash: &str) -> Result<Option<Grant>, Error> {
    let sql = "UPDATE console_user SET password = $2 WHERE name = $1 AND password = $3 RETURNING name, role, division";
    let rows = tx.read(sql, &[name.into(), new_hash.into(), old_hash.into()]).await?;
    Ok(rows.first().map(grant))
}

/// Returns whether an OIDC account has this name.
pub async fn is_provider_account(store: &Store, name: &str) -> Result<bool, Error> {
    let sql = "SELECT name FROM console_user WHERE name = $1 AND origin <> ''";
    Ok(!store.read(sql, &[name.into()]).await?.is_empty())
}

/// Returns the name of the console account bound to `origin`, the hash of an OIDC issuer and subject, or `None` if there is
/// none.
pub async fn name_of_identity(store: &Store, origin: &str) -> Result<Option<String>, Error> {
    let sql = "SELECT name FROM console_user WHERE origin = $1";
    let rows = store.read(sql, &[origin.into()]).await?;
    Ok(rows.first().map(|row| row.text(0)))
}

/// Returns the division code prefix of the console account bound to `origin`, the hash of an OIDC issuer and subject, or `None`
/// if there is no such account.
pub async fn division_of_identity(tx: &mut Tx, origin: &str) -> Result<Option<String>, Error> {
    let sql = "SELECT division FROM console_user WHERE origin = $1";
    let rows = tx.read(sql, &[origin.into()]).await?;
    Ok(rows.first().map(|row| row.text(0)))
}

/// An OIDC account after a login has created or updated it.
pub struct ProviderAccount {
    pub grant: Grant,
    pub is_active: bool,
    pub was_created: bool,
    /// Whether the role or division changed.
    pub was_changed: bool,
}

/// Creates the console account of an OIDC user, or updates the role and division of the account already bound to that user.
/// Returns `None` if the user is new and another account has the name.
pub async fn upsert_provider_account(
    tx: &mut Tx,
    user: &OidcUser,
    division: String,
    now: i64,
) -> Result<Option<ProviderAccount>, Error> {
    let args: [Arg; 5] =
        [user.role.as_str().into(), division.into(), user.origin.as_str().into(), user.name.as_str().into(), now.into()];
    // The account has no password or TOTP secret, so local login is impossible. A known identity keeps its existing name.
    let insert = "INSERT INTO console_user (name, role, division, password, totp, totp_step, state, failures, locked_until, created_at, origin) \
                SELECT $4, $1, $2, '', '', 0, 'active', 0, 0, $5, $3 \
                WHERE NOT EXISTS (SELECT 1 FROM console_user WHERE origin = $3) ON CONFLICT (name) DO NOTHING";
    let change = "UPDATE console_user SET role = $1, division = $2 WHERE origin = $3 AND (role <> $1 OR division <> $2)";
    let created = tx.execute(insert, &args).await?;
    let changed = tx.execute(change, &args[..3]).await?;
    let found = tx.read("SELECT name, role, division, state FROM console_user WHERE origin = $1", &args[2..3]).await?.pop();
    Ok(found.map(|row| ProviderAccount {
        grant: grant(&row),
        is_active: row.str(3) == "active",
        was_created: created > 0,
        was_changed: changed > 0,
    }))
}

/// A session of an active account.
pub struct Session {
    pub name: String,
    pub csrf: String,
    pub created_at: i64,
    pub seen_at: i64,
    pub role: Role,
    pub division: String,
    /// Whether the password is still the one set by an administrator.
    pub has_initial_password: bool,
    pub partner: String,
}

/// Loads the console session `id` with its account's role and division. Returns `None` if the session does not exist or the
/// account is disabled. Expiry is not checked.
pub async fn session(store: &Store, id: &str) -> Result<Option<Session>, Error> {
    let sql = "SELECT s.name, s.csrf, s.created_at, s.seen_at, u.role, u.division, u.password, u.partner FROM console_session s \
               JOIN console_user u ON u.name = s.name WHERE s.id = $1 AND u.state = 'active'";
    let rows = store.read(sql, &[id.into()]).await?;
    Ok(rows.first().map(|row| Session {
        name: row.text(0),
        csrf: row.text(1),
        created_at: row.int(2),
        seen_at: row.int(3),
        role: Role::parse(row.str(4)),
        division: row.text(5),
        has_initial_password: row.str(6).ends_with(INITIAL_PASSWORD_SUFFIX),
        partner: row.text(7),
    }))
}

/// Sets a session's last-used time, on which the idle timeout is based, to `now` in Unix milliseconds.
pub async fn touch_session(store: &Store, id: &str, now: i64) -> Result<(), Error> {
    let sql = "UPDATE console_session SET seen_at = $2 WHERE id = $1";
    store.write(sql, &[id.into(), now.into()]).await.map(drop)
}

/// A session to store. `sid` and the encrypted `token` come from the OIDC provider, and are empty for a local account.
pub struct NewSession<'a> {
    pub id: String,
    pub name: &'a str,
    pub csrf: String,
    pub at: i64,
    pub sid: &'a str,
    pub token: String,
}

/// Stores a new session.
pub async fn insert_session(tx: &mut Tx, session: NewSession<'_>) -> Result<(), Error> {
    let NewSession { id, name, csrf, at, sid, token } = session;
    let sql = "INSERT INTO console_session (id, name, csrf, created_at, seen_at, sid, token) VALUES ($1, $2, $3, $4, $4, $5, $6)";
    tx.execute(sql, &[id.into(), name.into(), csrf.into(), at.into(), sid.into(), token.into()]).await.map(drop)
}

/// Deletes the sessions of any account that were created before `created_before` or last used before `seen_before` (Unix
/// milliseconds), and all but the newest `keep` sessions of the account `name`.
pub async fn prune_sessions(tx: &mut Tx, name: &str, created_before: i64, seen_before: i64, keep: i64) -> Result<(), Error> {
    let sql = "DELETE FROM console_session WHERE created_at < $2 OR seen_at < $3 OR name = $1 AND id NOT IN \
               (SELECT id FROM console_session WHERE name = $1 ORDER BY created_at DESC, id LIMIT $4)";
    tx.execute(sql, &[name.into(), created_before.into(), seen_before.into(), keep.into()]).await.map(drop)
}

/// Deletes a session and returns its encrypted OIDC ID token, which is empty for a local account. Returns `None` if there is no
/// such session.
pub async fn delete_session(tx: &mut Tx, id: &str) -> Result<Option<String>, Error> {
    let sql = "DELETE FROM console_session WHERE id = $1 RETURNING token";
    let rows = tx.read(sql, &[id.into()]).await?;
    Ok(rows.first().map(|row| row.text(0)))
}

/// Deletes all sessions of an account.
pub async fn delete_sessions(tx: &mut Tx, name: &str) -> Result<(), Error> {
    let sql = "DELETE FROM console_session WHERE name = $1";
    tx.execute(sql, &[name.into()]).await.map(drop)
}

/// Deletes all sessions of an account except `kept_id`.
pub async fn delete_other_sessions(tx: &mut Tx, name: &str, kept_id: &str) -> Result<(), Error> {
    let sql = "DELETE FROM console_session WHERE name = $1 AND id <> $2";
    tx.execute(sql, &[name.into(), kept_id.into()]).await.map(drop)
}

/// Deletes console sessions after an OIDC logout, and returns how many. Deletes those with the provider's session ID `sid`,
/// plus the user's sessions that have no such ID. If `sid` is empty, deletes all of the user's sessions. `origin` identifies
/// the user, as the hash of issuer and subject.
pub async fn end_provider_sessions(store: &Store, sid: &str, origin: &str) -> Result<u64, Error> {
    // The identity's sessions without a `sid` end too, because any of them could be the one meant.
    let sql = "DELETE FROM console_session WHERE ($1 <> '' AND sid = $1) OR ($2 <> '' AND ($1 = '' OR sid = '') AND name IN \
               (SELECT name FROM console_user WHERE origin = $2))";
    store.write(sql, &[sid.into(), origin.into()]).await
}
