//! Console user accounts. Each has a name, a role, an optional division, a password and a second factor (TOTP).

mod login;

use serde_json::json;

use auth::{
    oidc,
    role::{BAD_ACCOUNT, Role, check_name},
};

pub use super::repository::accounts::Account;
pub(super) use super::repository::accounts::any_active;
pub(super) use login::{change_password, login, start_session};

use super::{
    WRONG_ACCOUNT,
    access::CHAIN,
    login_log, password,
    repository::accounts::{self, AccountChange, Grant},
    totp,
};
use db::{Store, Tx};
use errors::Fault;
use ledger::{Entry, Kind, chain};
use model::{china::division, clock};
use settings::keys::Keys;
use telemetry::log::redact_numbers;

/// The parameters of a new account.
pub struct NewAccount<'a> {
    pub name: &'a str,
    pub role: Role,
    pub division: &'a str,
    pub password: &'a str,
}

/// Creates an account and returns its TOTP secret in base32. The secret cannot be retrieved later.
///
/// # Errors
/// The name, division or password is invalid, the name is taken, or the database failed.
pub async fn add(store: &Store, keys: &Keys, new: &NewAccount<'_>, by: &str) -> Result<String, Fault> {
    let (role, division) = (staff_role(new.role)?, division_prefix(new.division)?);
    create(store, keys, &NewAccount { role, division, ..*new }, "", by).await
}

/// Creates an account for the portal of the partner with the slug `partner`, and returns its TOTP secret in base32.
///
/// # Errors
/// The name or password is invalid, the name is taken, or the database failed.
pub async fn add_for_partner(
    store: &Store,
    keys: &Keys,
    name: &str,
    partner: &str,
    password: &str,
    by: &str,
) -> Result<String, Fault> {
    create(store, keys, &NewAccount { name, role: Role::Partner, division: NO_DIVISION, password }, partner, by).await
}

/// The division of partner accounts. No division code starts with it.
const NO_DIVISION: &str = "-";
const MAX_DISPLAY_NAME_CHARS: usize = 40;

fn staff_role(role: Role) -> Result<Role, Fault> {
    let fault = || Fault::new(BAD_ACCOUNT, "the role `partner` needs a partner instead of a division");
    if role == Role::Partner {
        Err(fault().hint("use `civilhub console user add --role partner --partner SLUG`"))
    } else {
        Ok(role)
    }
}

/// Checks the length of a user's own name.
///
/// # Errors
/// The name is too long.
pub fn check_display_name(display_name: &str) -> Result<(), Fault> {
    let fault = || {
        Fault::new(BAD_ACCOUNT, "the display name is too long").expected(format!("at most {MAX_DISPLAY_NAME_CHARS} characters"))
    };
    if display_name.chars().count() > MAX_DISPLAY_NAME_CHARS { Err(fault()) } else { Ok(()) }
}

/// Sets the user's own name, which pages show beside the login name.
///
/// # Errors
/// The name is too long, the account does not exist, or the database failed.
pub async fn rename(store: &Store, keys: &Keys, name: &str, display_name: &str, by: &str) -> Result<(), Fault> {
    check_display_name(display_name)?;
    changed(change_with_audit(store, keys, name, AccountChange::Rename { display_name }, by).await)
}

async fn create(store: &Store, keys: &Keys, new: &NewAccount<'_>, partner: &str, by: &str) -> Result<String, Fault> {
    check_name(new.name)?;
    let (password, secret) = (hash_password(new.password)? + password::INITIAL_PASSWORD_SUFFIX, totp::secret());
    let (role, division) = (new.role, new.division);
    let change = AccountChange::Add { role, division, partner, password, totp: keys.seal(&secret), at: clock::millis() };
    match change_with_audit(store, keys, new.name, change, by).await.map_err(|error| error.fault())? {
        0 => Err(Fault::new(WRONG_ACCOUNT, "an account with this name already exists")
            .hint("`civilhub console user reset` sets a new password, and `assign` a new role or division")),
        _ => Ok(totp::base32(&secret)),
    }
}

/// Sets a new password and TOTP secret for a console account, activates and unlocks it, and ends its sessions. Returns the
/// secret in base32. `by` is the actor named in the audit log.
///
/// # Errors
/// The account does not exist, the password is invalid, or the database failed.
pub async fn reset(store: &Store, keys: &Keys, name: &str, password: &str, by: &str) -> Result<String, Fault> {
    let (stored, secret) = (hash_password(password)? + password::INITIAL_PASSWORD_SUFFIX, totp::secret());
    let change = AccountChange::Reset { password: stored, totp: keys.seal(&secret) };
    changed(change_with_audit(store, keys, name, change, by).await)?;
    Ok(totp::base32(&secret))
}

/// Returns the `otpauth://` URL with which an authenticator app imports a TOTP secret.
pub fn authenticator(name: &str, secret: &str) -> String {
    format!("otpauth://totp/civilhub:{name}?secret={secret}&issuer=civilhub")
}

/// Draws the QR code of an `otpauth://` URL with block characters, for a terminal with a dark background.
pub fn terminal_qr_code(url: &str) -> Option<String> {
    use qrcode::render::unicode::Dense1x2;
    let code = qrcode::QrCode::new(url).ok()?;
    Some(code.render::<Dense1x2>().dark_color(Dense1x2::Light).light_color(Dense1x2::Dark).build())
}

/// Disables an account and ends its sessions.
///
/// # Errors
/// The account does not exist, or the database failed.
pub async fn disable(store: &Store, keys: &Keys, name: &str, by: &str) -> Result<(), Fault> {
    changed(change_with_audit(store, keys, name, AccountChange::Disable, by).await)
}

/// Enables and unlocks an account. Its credentials stay the same.
///
/// # Errors
/// The account does not exist, or the database failed.
pub async fn enable(store: &Store, keys: &Keys, name: &str, by: &str) -> Result<(), Fault> {
    changed(change_with_audit(store, keys, name, AccountChange::Enable, by).await)
}

/// Changes the role and administrative division of a local (non-OIDC) console account, and ends its sessions. Use it when an
/// officer changes jobs, for example. The account keeps its name, so the user still cannot approve their own earlier requests.
///
/// # Errors
/// The local account or the division does not exist, or the database failed.
pub async fn assign(store: &Store, keys: &Keys, name: &str, role: Role, division: &str, by: &str) -> Result<(), Fault> {
    let (role, division) = (staff_role(role)?, division_prefix(division)?);
    changed(change_with_audit(store, keys, name, AccountChange::Assign { role, division }, by).await)
}

/// Binds an OIDC account to the identity `(issuer, subject)` and ends its sessions. A disabled account stays disabled. This
/// is a manual step because under a new issuer neither the name nor the subject proves that it is the same person.
///
/// # Errors
/// The issuer or subject is empty, the account is not an OIDC account, the identity already has another account, or the
/// database failed.
pub async fn bind(store: &Store, keys: &Keys, name: &str, issuer: &str, subject: &str, by: &str) -> Result<(), Fault> {
    if issuer.is_empty() || subject.is_empty() {
        return Err(Fault::new(BAD_ACCOUNT, "`oidc.issuer` or the subject is empty")
            .hint("run the command with the settings of the hub, and give the `sub` of the person's tokens"));
    }
    let change = AccountChange::Bind { origin: oidc::origin(issuer, subject) };
    match change_with_audit(store, keys, name, change, by).await.map_err(|error| error.fault())? {
        0 => Err(Fault::new(WRONG_ACCOUNT, "there is no such OIDC account, or the subject already has another account").hint(
            "`civilhub console user list` shows the accounts. An account releases its subject when it is bound to another",
        )),
        _ => Ok(()),
    }
}

/// Runs an account change in one transaction with its audit log entry, and ends the account's sessions if the change requires it.
/// Returns the number of changed accounts (0 or 1).
async fn change_with_audit(
    store: &Store,
    keys: &Keys,
    name: &str,
    change: AccountChange<'_>,
    by: &str,
) -> Result<u64, db::Error> {
    let (action, ends_sessions) = match change {
        AccountChange::Add { .. } => ("add", false),
        AccountChange::Reset { .. } => ("reset", true),
        AccountChange::Disable => ("disable", true),
        AccountChange::Enable => ("enable", false),
        AccountChange::Assign { .. } => ("assign", true),
        AccountChange::Bind { .. } => ("bind", true),
        AccountChange::Rename { .. } => ("rename", false),
    };
    let mut tx = store.begin().await?;
    let Some(grant) = accounts::apply(&mut tx, name, change).await? else { return Ok(0) };
    if ends_sessions {
        accounts::delete_sessions(&mut tx, &grant.name).await?;
    }
    audit_change(keys, &mut tx, action, by, &grant).await?;
    tx.commit().await.map(|()| 1)
}

/// Appends an audit log entry in `tx` saying that `by` performed `action`, such as `reset`, on a console account. `grant` holds
/// the account's name, role and division.
pub(super) async fn audit_change(keys: &Keys, tx: &mut Tx, action: &str, by: &str, grant: &Grant) -> Result<(), db::Error> {
    let name = redact_numbers(&grant.name);
    let entry = Entry {
        kind: Kind::Decided,
        event_id: format!("account {name}"),
        system: login_log::SYSTEM.to_owned(),
        bookdate: clock::iso_date(clock::today()),
        dataset: "account".to_owned(),
        body: json!({ "decision": format!("account-{action}"), "account": name, "role": grant.role, "division": grant.division, "by": by }),
    };
    chain::append_shared(&keys.ledger, tx, CHAIN, &[entry]).await
}

/// Lists all console accounts, ordered by name.
///
/// # Errors
/// The database failed.
pub async fn list(store: &Store) -> Result<Vec<Account>, Fault> {
    accounts::list(store).await.map_err(|error| error.fault())
}

fn changed(rows: Result<u64, db::Error>) -> Result<(), Fault> {
    match rows.map_err(|error| error.fault())? {
        0 => Err(Fault::new(WRONG_ACCOUNT, "there is no such account, or its password is managed by the identity provider")
            .hint("`civilhub console user list` shows them")),
        _ => Ok(()),
    }
}

/// Validates a division code and returns the code prefix that an account may see. The prefix is empty for the whole province,
/// which must be requested explicitly by its code.
fn division_prefix(code: &str) -> Result<&str, Fault> {
    let digits = division::stem(code);
    if digits == "22" {
        return Ok("");
    }
    if matches!(digits.len(), 4 | 6 | 9 | 12) && division::normalise(&format!("{digits:0<12}")).is_ok() {
        return Ok(digits);
    }
    let message = if code.is_empty() { "the account has no division" } else { "there is no such division" };
    Err(Fault::new(BAD_ACCOUNT, message)
        .expected("4, 6, 9 or 12 digits for a prefecture, county, township or community, or 220000 for the whole province"))
}

fn hash_password(secret: &str) -> Result<String, Fault> {
    let bad = |text: &str| {
        Fault::new(BAD_ACCOUNT, text).expected(format!("{} to {} characters", password::MIN_LENGTH, password::MAX_LENGTH))
    };
    if !(password::MIN_LENGTH..=password::MAX_LENGTH).contains(&secret.chars().count()) {
        return Err(bad("the password is too short or too long"));
    }
    password::hash_for_storage(secret).ok_or_else(|| bad("the password cannot be stored"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_divisions_are_checked() {
        for (name, is_valid) in
            [("li.wei", true), ("a1", true), ("A1", false), ("1a", false), ("a", false), ("张伟", false), ("a b", false)]
        {
            assert_eq!(check_name(name).is_ok(), is_valid, "{name}");
        }
        for (digits, is_valid) in
            [("", false), ("2201", true), ("220104", true), ("999999", false), ("220", false), ("abc", false)]
        {
            assert_eq!(division_prefix(digits).is_ok(), is_valid, "{digits}");
        }
        assert_eq!(
            ["220100", "220104000000", "220000"].map(|code| division_prefix(code).ok()),
            [Some("2201"), Some("220104"), Some("")]
        );
    }

    #[tokio::test]
    async fn assign_changes_role_and_division_and_ends_sessions() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        let new = NewAccount { name: "wang.fang", role: Role::Reviewer, division: "220104", password: "a password of twelve" };
        add(&store, &keys, &new, "root").await.unwrap();
        super::super::session::begin(&store, "wang.fang", "", String::new()).await.unwrap();
        for (name, division, is_done) in
            [("wang.fang", "220105", true), ("wang.fang", "999999", false), ("nobody", "220105", false)]
        {
            assert_eq!(assign(&store, &keys, name, Role::Auditor, division, "root").await.is_ok(), is_done, "{name} {division}");
        }
        let account = list(&store).await.unwrap().remove(0);
        assert_eq!((account.role.as_str(), account.division.as_str()), ("auditor", "220105"));
        assert!(store.read("SELECT name FROM console_session", &[]).await.unwrap().is_empty());
        assign(&store, &keys, "wang.fang", Role::Auditor, "220000", "root").await.unwrap();
        assert_eq!(list(&store).await.unwrap()[0].division, "", "the same as for an account created for the province");
    }

    #[test]
    fn account_errors_have_chinese_messages() {
        use super::super::{i18n::Lang, view::chinese_message};
        let faults =
            [hash_password("short").unwrap_err(), division_prefix("2201x").unwrap_err(), check_name("王芳").unwrap_err()];
        for (fault, expected) in
            faults.iter().chain([&changed(Ok(0)).unwrap_err()]).zip(["密码", "行政区划", "用户名", "选择账号"])
        {
            assert!(chinese_message(Lang::Zh, fault).is_some_and(|text| text.contains(expected)), "{expected}");
        }
    }
}
