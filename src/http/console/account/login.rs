//! Login and password change with password and TOTP code. Repeated failures lock the account.

use super::{
    super::{BAD_ACCOUNT, LOGIN, login_log, password, repository::accounts, session, totp},
    audit_change, hash_password,
};
use db::Store;
use errors::Fault;
use model::clock;
use settings::keys::Keys;

/// Number of failed logins that locks an account, and the lock duration in milliseconds.
const MAX_FAILURES: i64 = 5;
const LOCKED_MILLIS: i64 = 15 * 60 * 1000;

/// Returns the login error. It is deliberately the same for a wrong name, password or code and for a locked account.
fn login_error() -> Fault {
    Fault::new(LOGIN, "the name, password or code is wrong, or the account is locked")
}

/// Writes the real reason for a failed login to the audit log, and always fails with the generic login error, which does not
/// reveal the reason.
async fn reject_login(store: &Store, keys: &Keys, name: &str, reason: &str) -> Result<String, Fault> {
    login_log::record_rejection(store, keys, name, reason).await?;
    Err(login_error())
}

/// Starts a session after a successful login and returns the cookie token. Fails if the account was meanwhile disabled, or its
/// password hash is no longer `verified_hash`, the hash that the login verified.
pub(in super::super) async fn start_session(
    store: &Store,
    keys: &Keys,
    name: &str,
    verified_hash: &str,
) -> Result<String, Fault> {
    let token = session::begin(store, name, "", String::new()).await.map_err(|error| error.fault())?;
    // Check after creating the session: a concurrent reset has either changed the password already or will end this session.
    // The check is a write, so that it waits for a reset that has deleted the sessions but not yet committed.
    if !accounts::confirm_active(store, name, verified_hash).await.map_err(|error| error.fault())? {
        return reject_login(store, keys, name, login_log::BARRED).await;
    }
    login_log::record_session(store, keys, name, login_log::ENTERED).await.map(|()| token)
}

/// Verifies an account's password (`secret`) and TOTP `code`, marks the code as used, and returns the stored password hash that
/// matched. A wrong attempt is written to the audit log and counts toward locking the account.
pub(in super::super) async fn login(store: &Store, keys: &Keys, name: &str, secret: &str, code: &str) -> Result<String, Fault> {
    let failed = |error: db::Error| error.fault();
    let found = accounts::credentials(store, name).await.map_err(failed)?;
    let (stored, entered) = (found.as_ref().map(|found| found.password_hash.clone()), secret.to_owned());
    let password_matches =
        tokio::task::spawn_blocking(move || password::verify_password(&entered, stored.as_deref())).await.unwrap_or(false);
    let Some(found) = found else { return reject_login(store, keys, "", login_log::UNKNOWN).await };
    let now = clock::millis();
    if found.account.state != "active" || found.account.locked_until > now {
        return reject_login(store, keys, name, login_log::BARRED).await;
    }
    // The secret may be encrypted under newer keys. That is not the user's failure and must not count toward the lockout.
    let key = keys.open(&found.encrypted_totp).ok_or_else(login_error)?;
    let step = totp::verify_code(&key, code, totp::step(now), found.totp_step).filter(|_| password_matches && !key.is_empty());
    let Some(step) = step else {
        accounts::count_failure(store, name, MAX_FAILURES, now + LOCKED_MILLIS).await.map_err(failed)?;
        let reason = if found.failures + 1 >= MAX_FAILURES { login_log::LOCKED } else { login_log::WRONG };
        return reject_login(store, keys, name, reason).await;
    };
    consume_totp_step(store, name, &found.password_hash, step).await?;
    Ok(found.password_hash)
}

/// Marks a TOTP step as used and clears the failure count. Fails if a concurrent login used the same code, or if the account
/// was locked or reset while the password was being hashed.
async fn consume_totp_step(store: &Store, name: &str, verified_hash: &str, step: i64) -> Result<(), Fault> {
    let is_used =
        accounts::use_totp_step(store, name, step, verified_hash, clock::millis()).await.map_err(|error| error.fault())?;
    if is_used { Ok(()) } else { Err(login_error()) }
}

/// Changes the password of the account `name` to `new`, after verifying the `old` password and the TOTP `code`. Ends all of the
/// account's sessions except `session_id`. The TOTP secret is unchanged. Fails if `new` equals `old`.
///
/// # Errors
/// The old password or the code is wrong, the new password is invalid, or the database failed.
pub(in super::super) async fn change_password(
    store: &Store,
    keys: &Keys,
    name: &str,
    session_id: &str,
    old: &str,
    code: &str,
    new: &str,
) -> Result<(), Fault> {
    if new == old {
        return Err(Fault::new(BAD_ACCOUNT, "the new password is the same as the old one"));
    }
    let stored = hash_password(new)?;
    // The user is logged in, so this reveals nothing, and it does not count as a failed attempt.
    if let Some(found) = accounts::credentials(store, name).await.map_err(|error| error.fault())?
        && let Some(key) = keys.open(&found.encrypted_totp)
        && totp::verify_code(&key, code, totp::step(clock::millis()), found.totp_step - 1) == Some(found.totp_step)
    {
        return Err(Fault::new(BAD_ACCOUNT, "the code has already been used").hint("wait for the next code"));
    }
    let verified_hash = login(store, keys, name, old, code).await?;
    let failed = |error: db::Error| error.fault();
    let mut tx = store.begin().await.map_err(failed)?;
    // Do not overwrite a password set by a concurrent reset.
    let grant =
        accounts::replace_password(&mut tx, name, &stored, &verified_hash).await.map_err(failed)?.ok_or_else(login_error)?;
    accounts::delete_other_sessions(&mut tx, name, session_id).await.map_err(failed)?;
    audit_change(keys, &mut tx, "password", name, &grant).await.map_err(failed)?;
    tx.commit().await.map_err(failed)
}

#[cfg(test)]
mod tests {
    use super::{
        super::{NewAccount, add, disable, reset},
        *,
    };
    use auth::role::Role;

    #[tokio::test]
    async fn totp_secret_under_newer_keys_causes_no_lockout() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let (keys, newer, password) = (Keys::dry_run(), Keys::dry_run().next().unwrap(), "a password of some length");
        add(&store, &newer, &NewAccount { name: "li.wei", role: Role::Viewer, division: "220000", password }, "li")
            .await
            .unwrap();
        let sealed = store.read("SELECT totp FROM console_user", &[]).await.unwrap()[0].text(0);
        let code = totp::code(&newer.open(&sealed).unwrap(), totp::step(clock::millis()));
        for _ in 0..MAX_FAILURES {
            assert_eq!(login(&store, &keys, "li.wei", password, &code).await.err().map(|fault| fault.code), Some(LOGIN));
        }
        login(&store, &newer, "li.wei", password, &code).await.unwrap();
    }

    #[tokio::test]
    async fn concurrent_lock_or_reset_fails_a_login_in_progress() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let (keys, password) = (Keys::dry_run(), "a password of some length");
        add(&store, &keys, &NewAccount { name: "li.wei", role: Role::Viewer, division: "220000", password }, "li").await.unwrap();
        let verified_hash = store.read("SELECT password FROM console_user", &[]).await.unwrap()[0].text(0);
        consume_totp_step(&store, "li.wei", &verified_hash, 1).await.unwrap();
        start_session(&store, &keys, "li.wei", &verified_hash).await.unwrap();
        store.write("UPDATE console_user SET locked_until = $1", &[i64::MAX.into()]).await.unwrap();
        assert_eq!(consume_totp_step(&store, "li.wei", &verified_hash, 2).await.unwrap_err().code, LOGIN);
        reset(&store, &keys, "li.wei", "another password of length", "li").await.unwrap();
        assert_eq!(consume_totp_step(&store, "li.wei", &verified_hash, 2).await.unwrap_err().code, LOGIN);
        assert_eq!(start_session(&store, &keys, "li.wei", &verified_hash).await.unwrap_err().code, LOGIN);
    }

    /// A crash between the two must not leave a new password with the old sessions.
    #[tokio::test]
    async fn account_change_and_ending_its_sessions_are_atomic() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let (keys, password, other) = (Keys::dry_run(), "a password of some length", "another password of length");
        add(&store, &keys, &NewAccount { name: "li.wei", role: Role::Viewer, division: "220000", password }, "li").await.unwrap();
        let sql = "SELECT password, totp FROM console_user WHERE state = 'active'";
        let before = store.read(sql, &[]).await.unwrap();
        store.write("DROP TABLE console_session", &[]).await.unwrap();
        let code = totp::code(&keys.open(before[0].str(1)).unwrap(), totp::step(clock::millis()));
        assert!(change_password(&store, &keys, "li.wei", "own", password, &code, other).await.is_err());
        assert!(reset(&store, &keys, "li.wei", other, "li").await.is_err());
        assert!(disable(&store, &keys, "li.wei", "li").await.is_err());
        assert_eq!(store.read(sql, &[]).await.unwrap()[0].str(0), before[0].str(0));
    }

    #[tokio::test]
    async fn logins_and_password_changes_are_in_the_audit_log() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let (keys, password, other) = (Keys::dry_run(), "a password of some length", "another password of length");
        add(&store, &keys, &NewAccount { name: "li.wei", role: Role::Viewer, division: "220000", password }, "li").await.unwrap();
        let stored = store.read("SELECT password, totp FROM console_user", &[]).await.unwrap();
        start_session(&store, &keys, "li.wei", stored[0].str(0)).await.unwrap();
        let code = totp::code(&keys.open(stored[0].str(1)).unwrap(), totp::step(clock::millis()));
        change_password(&store, &keys, "li.wei", "own", password, &code, other).await.unwrap();
        store.write("UPDATE console_user SET failures = 3", &[]).await.unwrap();
        for name in ["li.wei", "li.wei", "li.wei", other] {
            assert_eq!(login(&store, &keys, name, password, "").await.unwrap_err().code, LOGIN);
        }
        let sql = "SELECT COALESCE(body ->> 'decision', body ->> 'outcome') FROM ledger ORDER BY chain, seq";
        let rows: Vec<String> = store.read(sql, &[]).await.unwrap().iter().map(|row| row.text(0)).collect();
        assert_eq!(rows, ["account-add", "account-password", "entered", "wrong", "locked", "barred", "unknown"]);
        let all = store.read("SELECT event_id || body FROM ledger", &[]).await.unwrap();
        assert!(all.iter().all(|row| !row.str(0).contains(other)), "a password typed as the name must not be logged");
    }
}
