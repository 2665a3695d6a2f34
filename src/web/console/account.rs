//! Accounts of the console: a name, a role, perhaps a division, a password and a second factor.

use serde::Serialize;
use serde_json::json;

use hub::role::{BAD_ACCOUNT, Role, check_name};

use super::{LOGIN, WRONG_ACCOUNT, desk::CHAIN, logins, password, session, totp};
use base::{clock, config::keys::Keys, domain::division, error::Fault, telemetry::log::blank_numbers};
use store::{
    Arg, Row, Store, Tx,
    ledger::{Entry, Kind, chain},
};

/// Failed logins after which an account is locked, and for how long.
const MOST_FAILURES: i64 = 5;
const LOCKED_MILLIS: i64 = 15 * 60 * 1000;

/// An account as it may be shown.
#[derive(Debug, Clone, Serialize)]
pub struct Account {
    pub name: String,
    pub role: Role,
    /// Leading digits; empty for the province.
    pub division: String,
    pub state: String,
    pub created_at: i64,
    pub locked_until: i64,
    /// Where it logs in: `hub`, or `provider`.
    pub login: &'static str,
}

/// What a new account is made of.
pub struct New<'a> {
    pub name: &'a str,
    pub role: Role,
    pub division: &'a str,
    pub password: &'a str,
}

const COLUMNS: &str = "name, role, division, state, created_at, locked_until, origin";

fn account(row: &Row) -> Account {
    Account {
        name: row.text(0),
        role: Role::parse(&row.text(1)),
        division: row.text(2),
        state: row.text(3),
        created_at: row.int(4),
        locked_until: row.int(5),
        login: if row.text(6).is_empty() { "hub" } else { "provider" },
    }
}

/// Makes an account; the secret of its second factor, in base 32, is told this once.
///
/// # Errors
/// Name, division or password do not fit; the name is taken; the store failed.
pub async fn add(store: &Store, keys: &Keys, new: &New<'_>, by: &str) -> Result<String, Fault> {
    check_name(new.name)?;
    let division = seen_from(new.division)?;
    let (stored, secret) = (stored(new.password)?, totp::secret());
    let sql = "INSERT INTO console_user (name, role, division, password, totp, totp_step, state, failures, locked_until, created_at) \
               VALUES ($1, $2, $3, $4, $5, 0, 'active', 0, 0, $6) ON CONFLICT (name) DO NOTHING";
    let args = [
        new.name.into(),
        new.role.as_str().into(),
        division.into(),
        stored.into(),
        keys.seal(&secret).into(),
        clock::millis().into(),
    ];
    match noted(store, keys, ("add", by), sql, &args).await.map_err(|error| error.fault())? {
        0 => Err(Fault::new(WRONG_ACCOUNT, "there is an account of this name")
            .hint("`civilhub console user reset` gives it another password")),
        _ => Ok(totp::base32(&secret)),
    }
}

/// A new password and a new second factor for an account, which is active and not locked from then on. Its sessions end.
///
/// # Errors
/// There is no such account, the password does not fit, or the store failed.
pub async fn reset(store: &Store, keys: &Keys, name: &str, password: &str, by: &str) -> Result<String, Fault> {
    let (stored, secret) = (stored(password)?, totp::secret());
    let sql = "UPDATE console_user SET password = $2, totp = $3, totp_step = 0, state = 'active', failures = 0, locked_until = 0 \
               WHERE name = $1 AND origin = ''";
    changed(noted(store, keys, ("reset", by), sql, &[name.into(), stored.into(), keys.seal(&secret).into()]).await)?;
    Ok(totp::base32(&secret))
}

/// Another password, by the one whose account it is. The second factor stays; all other sessions end.
///
/// # Errors
/// The old password or the code is not right, the new password does not fit, or the store failed.
pub(super) async fn renew(store: &Store, keys: &Keys, who: (&str, &str), [old, code, new]: [&str; 3]) -> Result<(), Fault> {
    let (name, own) = who;
    let stored = stored(new)?;
    let proven = login(store, keys, name, old, code).await?;
    let failed = |error: store::Error| error.fault();
    let mut tx = store.begin().await.map_err(failed)?;
    // Not over the password of a reset.
    let sql = "UPDATE console_user SET password = $2 WHERE name = $1 AND password = $3 RETURNING name, role, division";
    let rows = tx.read(sql, &[name.into(), stored.into(), proven.into()]).await.map_err(failed)?;
    let Some(row) = rows.first() else { return Err(refused()) };
    let sql = "DELETE FROM console_session WHERE name = $1 AND id <> $2";
    tx.execute(sql, &[name.into(), own.into()]).await.map_err(failed)?;
    note(keys, &mut tx, ("password", name), row).await.map_err(failed)?;
    tx.commit().await.map_err(failed)
}

/// The secret of a second factor as authenticators take it.
pub fn authenticator(name: &str, secret: &str) -> String {
    format!("otpauth://totp/civilhub:{name}?secret={secret}&issuer=civilhub")
}

/// Closes an account and ends its sessions.
///
/// # Errors
/// There is no such account, or the store failed.
pub async fn disable(store: &Store, keys: &Keys, name: &str, by: &str) -> Result<(), Fault> {
    let sql = "UPDATE console_user SET state = 'disabled' WHERE name = $1";
    changed(noted(store, keys, ("disable", by), sql, &[name.into()]).await)
}

/// Opens a closed account again, as it was.
///
/// # Errors
/// There is no such account, or the store failed.
pub async fn enable(store: &Store, keys: &Keys, name: &str, by: &str) -> Result<(), Fault> {
    let sql = "UPDATE console_user SET state = 'active', failures = 0, locked_until = 0 WHERE name = $1";
    changed(noted(store, keys, ("enable", by), sql, &[name.into()]).await)
}

/// Changes an account, ends its sessions where the deed asks for it, and says so in the audit log, all or nothing; how many were changed.
async fn noted(store: &Store, keys: &Keys, (deed, by): (&str, &str), sql: &str, args: &[Arg]) -> Result<u64, store::Error> {
    let mut tx = store.begin().await?;
    let rows = tx.read(&format!("{sql} RETURNING name, role, division"), args).await?;
    let Some(row) = rows.first() else { return Ok(0) };
    if matches!(deed, "reset" | "disable") {
        tx.execute("DELETE FROM console_session WHERE name = $1", &[row.str(0).into()]).await?;
    }
    note(keys, &mut tx, (deed, by), row).await?;
    tx.commit().await.map(|()| 1)
}

/// Says in the audit log what was done to an account; `row` begins with its name, role and division.
pub(super) async fn note(keys: &Keys, tx: &mut Tx, (deed, by): (&str, &str), row: &Row) -> Result<(), store::Error> {
    let name = blank_numbers(row.str(0));
    let entry = Entry {
        kind: Kind::Decided,
        event_id: format!("account {name}"),
        system: logins::SYSTEM.to_owned(),
        bookdate: clock::iso_date(clock::today()),
        dataset: "account".to_owned(),
        body: json!({ "decision": format!("account-{deed}"), "account": name, "role": row.str(1), "division": row.str(2), "by": by }),
    };
    chain::note(&keys.ledger, tx, CHAIN, &[entry]).await
}

/// All accounts.
///
/// # Errors
/// The store failed.
pub async fn list(store: &Store) -> Result<Vec<Account>, Fault> {
    let sql = format!("SELECT {COLUMNS} FROM console_user ORDER BY name");
    Ok(store.read(&sql, &[]).await.map_err(|error| error.fault())?.iter().map(account).collect())
}

/// Whether there is any account: without one nobody can log in.
pub(super) async fn any(store: &Store) -> Result<bool, store::Error> {
    Ok(!store.read("SELECT name FROM console_user WHERE state = 'active' LIMIT 1", &[]).await?.is_empty())
}

/// The same answer for a wrong name, password or code, and for a locked account.
fn refused() -> Fault {
    Fault::new(LOGIN, "name, password or code are not right, or the account is locked")
}

/// That answer, after the audit log has been told which of them it was.
async fn refuse(store: &Store, keys: &Keys, name: &str, why: &str) -> Result<String, Fault> {
    logins::refused(store, keys, name, why).await?;
    Err(refused())
}

/// Begins the session of a login, by the stored password that it has proven; the word of its cookie.
pub(super) async fn enter(store: &Store, keys: &Keys, name: &str, proven: &str) -> Result<String, Fault> {
    let word = session::begin(store, name, ("", String::new())).await.map_err(|error| error.fault())?;
    // Looked at afterwards: a reset has changed the password by now, or will end this session. As a write, which waits for a reset
    // that has ended the sessions and is not committed yet.
    let sql = "UPDATE console_user SET state = 'active' WHERE name = $1 AND password = $2 AND state = 'active'";
    let rows = store.write(sql, &[name.into(), proven.into()]).await.map_err(|error| error.fault())?;
    if rows == 0 {
        return refuse(store, keys, name, logins::BARRED).await;
    }
    logins::note(store, keys, name, logins::ENTERED).await.map(|()| word)
}

/// Tries a login; the stored password that it has proven.
pub(super) async fn login(store: &Store, keys: &Keys, name: &str, secret: &str, code: &str) -> Result<String, Fault> {
    let failed = |error: store::Error| error.fault();
    let sql = format!("SELECT {COLUMNS}, password, totp, totp_step, failures FROM console_user WHERE name = $1");
    let rows = store.read(&sql, &[name.into()]).await.map_err(failed)?;
    let (stored, given) = (rows.first().map(|row| row.text(7)), secret.to_owned());
    let fits = tokio::task::spawn_blocking(move || password::fits(&given, stored.as_deref())).await.unwrap_or(false);
    let Some(row) = rows.first() else { return refuse(store, keys, "", logins::UNKNOWN).await };
    let (found, now) = (account(row), clock::millis());
    if found.state != "active" || found.locked_until > now {
        return refuse(store, keys, name, logins::BARRED).await;
    }
    // Sealed under newer keys: no failure of the officer, and nothing that may lock the account.
    let key = keys.open(row.str(8)).ok_or_else(refused)?;
    let step = totp::accepted(&key, code, totp::step(now), row.int(9)).filter(|_| fits && !key.is_empty());
    let Some(step) = step else {
        let sql = "UPDATE console_user SET locked_until = CASE WHEN failures + 1 >= $2 THEN $3 ELSE locked_until END, \
                   failures = CASE WHEN failures + 1 >= $2 THEN 0 ELSE failures + 1 END WHERE name = $1";
        store.write(sql, &[name.into(), MOST_FAILURES.into(), (now + LOCKED_MILLIS).into()]).await.map_err(failed)?;
        let why = if row.int(10) + 1 >= MOST_FAILURES { logins::LOCKED } else { logins::WRONG };
        return refuse(store, keys, name, why).await;
    };
    spend(store, name, row.str(7), step).await.map(|()| row.text(7))
}

/// Of two at once with the same code one is too late, and so is who was locked out or reset while the password was hashed.
async fn spend(store: &Store, name: &str, proven: &str, step: i64) -> Result<(), Fault> {
    let sql = "UPDATE console_user SET totp_step = $2, failures = 0 \
               WHERE name = $1 AND totp_step < $2 AND password = $3 AND locked_until <= $4";
    let args = [name.into(), step.into(), proven.into(), clock::millis().into()];
    match store.write(sql, &args).await.map_err(|error| error.fault())? {
        0 => Err(refused()),
        _ => Ok(()),
    }
}

fn changed(rows: Result<u64, store::Error>) -> Result<(), Fault> {
    match rows.map_err(|error| error.fault())? {
        0 => Err(Fault::new(WRONG_ACCOUNT, "there is no such account, or its password is elsewhere")
            .hint("`civilhub console user list` shows them")),
        _ => Ok(()),
    }
}

/// What the codes begin with that an account of a division sees. The province is no division here: its accounts have none.
fn seen_from(code: &str) -> Result<&str, Fault> {
    let digits = division::stem(code);
    let whole = || format!("{digits:0<12}");
    if digits.is_empty() || matches!(digits.len(), 4 | 6 | 9 | 12) && division::find(&whole()).is_some() {
        return Ok(digits);
    }
    Err(Fault::new(BAD_ACCOUNT, "there is no such division")
        .expected("4, 6, 9 or 12 digits: a prefecture, county, township or community; nothing for the province"))
}

fn stored(secret: &str) -> Result<String, Fault> {
    let bad = |text: &str| {
        Fault::new(BAD_ACCOUNT, text).expected(format!("{} to {} characters", password::SHORTEST, password::LONGEST))
    };
    if !(password::SHORTEST..=password::LONGEST).contains(&secret.chars().count()) {
        return Err(bad("the password is too short or too long"));
    }
    password::store(secret).ok_or_else(|| bad("the password cannot be stored"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_second_factor_under_newer_keys_locks_nobody_out() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let (keys, newer, password) = (Keys::dry_run(), Keys::dry_run().next().unwrap(), "a password of some length");
        add(&store, &newer, &New { name: "li.wei", role: Role::Viewer, division: "", password }, "li").await.unwrap();
        let sealed = store.read("SELECT totp FROM console_user", &[]).await.unwrap()[0].text(0);
        let code = totp::code(&newer.open(&sealed).unwrap(), totp::step(clock::millis()));
        for _ in 0..MOST_FAILURES {
            assert_eq!(login(&store, &keys, "li.wei", password, &code).await.err().map(|fault| fault.code), Some(LOGIN));
        }
        login(&store, &newer, "li.wei", password, &code).await.unwrap();
    }

    #[tokio::test]
    async fn a_login_under_way_is_overtaken_by_a_lock_or_a_reset() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let (keys, password) = (Keys::dry_run(), "a password of some length");
        add(&store, &keys, &New { name: "li.wei", role: Role::Viewer, division: "", password }, "li").await.unwrap();
        let proven = store.read("SELECT password FROM console_user", &[]).await.unwrap()[0].text(0);
        spend(&store, "li.wei", &proven, 1).await.unwrap();
        enter(&store, &keys, "li.wei", &proven).await.unwrap();
        store.write("UPDATE console_user SET locked_until = $1", &[i64::MAX.into()]).await.unwrap();
        assert_eq!(spend(&store, "li.wei", &proven, 2).await.unwrap_err().code, LOGIN);
        reset(&store, &keys, "li.wei", "another password of length", "li").await.unwrap();
        assert_eq!(spend(&store, "li.wei", &proven, 2).await.unwrap_err().code, LOGIN);
        assert_eq!(enter(&store, &keys, "li.wei", &proven).await.unwrap_err().code, LOGIN);
    }

    /// A process that died between the two left a new password and the old sessions.
    #[tokio::test]
    async fn an_account_changes_only_together_with_the_end_of_its_sessions() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let (keys, password, other) = (Keys::dry_run(), "a password of some length", "another password of length");
        add(&store, &keys, &New { name: "li.wei", role: Role::Viewer, division: "", password }, "li").await.unwrap();
        let sql = "SELECT password, totp FROM console_user WHERE state = 'active'";
        let before = store.read(sql, &[]).await.unwrap();
        store.write("DROP TABLE console_session", &[]).await.unwrap();
        let code = totp::code(&keys.open(before[0].str(1)).unwrap(), totp::step(clock::millis()));
        assert!(renew(&store, &keys, ("li.wei", "own"), [password, &code, other]).await.is_err());
        assert!(reset(&store, &keys, "li.wei", other, "li").await.is_err());
        assert!(disable(&store, &keys, "li.wei", "li").await.is_err());
        assert_eq!(store.read(sql, &[]).await.unwrap()[0].str(0), before[0].str(0));
    }

    #[test]
    fn names_and_divisions_are_checked() {
        for (name, good) in
            [("li.wei", true), ("a1", true), ("A1", false), ("1a", false), ("a", false), ("张伟", false), ("a b", false)]
        {
            assert_eq!(check_name(name).is_ok(), good, "{name}");
        }
        for (digits, good) in [("", true), ("2201", true), ("220104", true), ("999999", false), ("22", false), ("abc", false)] {
            assert_eq!(seen_from(digits).is_ok(), good, "{digits}");
        }
        assert_eq!(["220100", "220104000000", "220000"].map(|code| seen_from(code).ok()), [Some("2201"), Some("220104"), None]);
    }

    #[test]
    fn a_chinese_page_says_what_is_wrong_with_an_account() {
        use super::super::{view::zh, words::Lang};
        let faults = [stored("short").unwrap_err(), seen_from("2201x").unwrap_err(), check_name("王芳").unwrap_err()];
        for (fault, word) in faults.iter().chain([&changed(Ok(0)).unwrap_err()]).zip(["密码", "行政区划", "用户名", "选择账号"])
        {
            assert!(zh(Lang::Zh, fault).is_some_and(|text| text.contains(word)), "{word}");
        }
    }

    #[tokio::test]
    async fn logins_and_a_new_password_are_in_the_audit_log() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let (keys, password, other) = (Keys::dry_run(), "a password of some length", "another password of length");
        add(&store, &keys, &New { name: "li.wei", role: Role::Viewer, division: "", password }, "li").await.unwrap();
        let stored = store.read("SELECT password, totp FROM console_user", &[]).await.unwrap();
        enter(&store, &keys, "li.wei", stored[0].str(0)).await.unwrap();
        let code = totp::code(&keys.open(stored[0].str(1)).unwrap(), totp::step(clock::millis()));
        renew(&store, &keys, ("li.wei", "own"), [password, &code, other]).await.unwrap();
        store.write("UPDATE console_user SET failures = 3", &[]).await.unwrap();
        for name in ["li.wei", "li.wei", "li.wei", other] {
            assert_eq!(login(&store, &keys, name, password, "").await.unwrap_err().code, LOGIN);
        }
        let sql = "SELECT COALESCE(body ->> 'decision', body ->> 'outcome') FROM ledger ORDER BY chain, seq";
        let rows: Vec<String> = store.read(sql, &[]).await.unwrap().iter().map(|row| row.text(0)).collect();
        assert_eq!(rows, ["account-add", "account-password", "entered", "wrong", "locked", "barred", "unknown"]);
        let all = store.read("SELECT event_id || body FROM ledger", &[]).await.unwrap();
        assert!(all.iter().all(|row| !row.str(0).contains(other)), "a password was typed for the name");
    }
}
