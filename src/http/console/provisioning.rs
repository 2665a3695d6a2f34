//! Provisions accounts for OIDC users. The provider supplies the identity, and the role and division at every login.

use super::{
    LOGIN, WRONG_ACCOUNT,
    account::audit_change,
    login_log,
    repository::accounts::{self, ProviderAccount},
    session,
};
use auth::oidc::{NO_ACCOUNT, OidcUser};
use db::Store;
use errors::Fault;
use model::clock;
use settings::keys::Keys;

/// Returns the console account name of an OIDC user. Creates the account at the first login, and updates its role and division
/// at later logins. Fails if the account is disabled, the name is taken, or a new account has no division.
pub(super) async fn provision(store: &Store, keys: &Keys, user: &OidcUser) -> Result<String, Fault> {
    let Some(found) = upsert_account(store, keys, user).await.map_err(|error| error.fault())? else {
        login_log::record_rejection(store, keys, "", login_log::NOT_ACCEPTED).await?;
        if user.division.is_none() {
            return Err(Fault::new(NO_ACCOUNT, "the new account has no division")
                .hint("set `oidc.division_claim`, or `oidc.division` for all users (220000 is the whole province)"));
        }
        return Err(name_conflict_error(store, &user.name).await.unwrap_or_else(|error| error.fault()));
    };
    if found.is_active {
        return Ok(found.grant.name);
    }
    login_log::record_rejection(store, keys, &found.grant.name, login_log::BARRED).await?;
    Err(Fault::new(LOGIN, "the account is disabled").hint("`civilhub console user enable` enables it"))
}

/// Builds the error for an OIDC login whose account name is already in use. If the name belongs to an OIDC account, the hint
/// suggests rebinding it, because after a change of issuer every user's own account looks like someone else's.
async fn name_conflict_error(store: &Store, name: &str) -> Result<Fault, db::Error> {
    if !accounts::is_provider_account(store, name).await? {
        return Ok(Fault::new(WRONG_ACCOUNT, "another account already has the name that the provider gives")
            .hint("`civilhub console user list` shows it. Each name belongs to one person"));
    }
    Ok(Fault::new(WRONG_ACCOUNT, "the account of this name is bound to another issuer or subject")
        .hint("if it is the same person, as after a change of `oidc.issuer`, rebind it with `civilhub console user bind`"))
}

/// Ends all sessions of an OIDC user whose claims no longer grant access, and writes the rejected login to the audit log.
/// Otherwise those sessions would keep their old role and division. `origin` is the hash of the user's issuer and subject.
pub(super) async fn revoke_identity(store: &Store, keys: &Keys, origin: &str) -> Result<(), Fault> {
    let failed = |error: db::Error| error.fault();
    session::end_provider_sessions(store, "", origin).await.map_err(failed)?;
    let name = accounts::name_of_identity(store, origin).await.map_err(failed)?.unwrap_or_default();
    login_log::record_rejection(store, keys, &name, login_log::NOT_ACCEPTED).await
}

/// Creates or updates an OIDC user's console account, and writes any change to the audit log. Returns `None` if a new account
/// would have no division, or another account has the name.
async fn upsert_account(store: &Store, keys: &Keys, user: &OidcUser) -> Result<Option<ProviderAccount>, db::Error> {
    let mut tx = store.begin().await?;
    let division = match &user.division {
        Some(division) => division.clone(),
        None => {
            let Some(existing) = accounts::division_of_identity(&mut tx, &user.origin).await? else { return Ok(None) };
            existing
        }
    };
    let found = accounts::upsert_provider_account(&mut tx, user, division, clock::millis()).await?;
    if let Some(account) = found.as_ref().filter(|account| account.was_created || account.was_changed) {
        let action = if account.was_created { "provided" } else { "role" };
        audit_change(keys, &mut tx, action, &account.grant.name, &account.grant).await?;
    }
    tx.commit().await?;
    Ok(found)
}

#[cfg(test)]
mod tests {
    use auth::role::Role;

    use super::*;

    #[tokio::test]
    async fn changes_by_the_provider_are_in_the_audit_log() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        for role in [Role::Viewer, Role::Viewer, Role::Administrator] {
            let user = OidcUser { name: "li.wei".to_owned(), role, division: Some(String::new()), origin: "1".to_owned() };
            assert_eq!(provision(&store, &keys, &user).await.unwrap(), "li.wei");
        }
        let sql = "SELECT (body ->> 'decision') || ' ' || (body ->> 'role') FROM ledger ORDER BY seq";
        let rows: Vec<String> = store.read(sql, &[]).await.unwrap().iter().map(|row| row.text(0)).collect();
        assert_eq!(rows, ["account-provided viewer", "account-role administrator"]);
    }

    #[tokio::test]
    async fn without_a_division_only_existing_accounts_log_in() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        let log_in = async |name: &str, division: Option<&str>| {
            let division = division.map(str::to_owned);
            provision(&store, &keys, &OidcUser { name: name.to_owned(), role: Role::Viewer, division, origin: name.to_owned() })
                .await
        };
        for (name, division) in [("county", "220104"), ("province", "")] {
            log_in(name, Some(division)).await.unwrap();
            log_in(name, None).await.unwrap();
        }
        assert_eq!(log_in("newcomer", None).await.unwrap_err().code, NO_ACCOUNT);
        let accounts = super::super::account::list(&store).await.unwrap();
        let divisions: Vec<_> = accounts.iter().map(|account| (account.name.as_str(), account.division.as_str())).collect();
        assert_eq!(divisions, [("county", "220104"), ("province", "")]);
    }

    /// After a change of issuer, an operator must be able to restore access to the accounts.
    #[tokio::test]
    async fn only_an_operator_can_bind_an_account_to_another_issuer() {
        use super::super::{account, i18n::Lang, view::chinese_message};
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        let enter = async |name: &str, issuer: &str, subject: &str| {
            let origin = auth::oidc::origin(issuer, subject);
            let user = OidcUser { name: name.to_owned(), role: Role::Viewer, division: Some(String::new()), origin };
            provision(&store, &keys, &user).await
        };
        let bind = async |name: &str, subject: &str| account::bind(&store, &keys, name, "new", subject, "root").await;
        enter("li.wei", "old", "1").await.unwrap();
        enter("wang.fang", "old", "2").await.unwrap();
        session::begin(&store, "li.wei", "s", String::new()).await.unwrap();
        let refused = enter("li.wei", "new", "1").await.unwrap_err();
        assert!(refused.to_string().contains("console user bind"), "{refused}");
        assert!(chinese_message(Lang::Zh, &refused).is_some_and(|text| text.contains("重新绑定")));

        bind("li.wei", "1").await.unwrap();
        assert!(store.read("SELECT name FROM console_session", &[]).await.unwrap().is_empty());
        assert_eq!(enter("li.wei", "new", "1").await.unwrap(), "li.wei");
        assert!(enter("li.wei", "new", "2").await.is_err() && enter("li.wei", "old", "1").await.is_err());
        let audited =
            store.read("SELECT body ->> 'by' FROM ledger WHERE body ->> 'decision' = 'account-bind'", &[]).await.unwrap();
        assert_eq!(audited[0].text(0), "root");

        let local = account::NewAccount {
            name: "admin",
            role: Role::Administrator,
            division: "220000",
            password: "twelve characters or more",
        };
        account::add(&store, &keys, &local, "root").await.unwrap();
        for (name, subject) in [("wang.fang", "1"), ("wang.fang", ""), ("admin", "3"), ("nobody", "3")] {
            assert!(bind(name, subject).await.is_err(), "{name} {subject}");
        }
        account::disable(&store, &keys, "wang.fang", "root").await.unwrap();
        bind("wang.fang", "2").await.unwrap();
        assert_eq!(enter("wang.fang", "new", "2").await.unwrap_err().code, LOGIN, "it stays disabled");
    }

    /// An officer who was removed from all groups must not keep working in an earlier session.
    #[tokio::test]
    async fn revoked_identity_loses_its_sessions() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        for name in ["li.wei", "wang.fang"] {
            let user =
                OidcUser { name: name.to_owned(), role: Role::Reviewer, division: Some(String::new()), origin: name.to_owned() };
            provision(&store, &keys, &user).await.unwrap();
            session::begin(&store, name, name, String::new()).await.unwrap();
        }
        revoke_identity(&store, &keys, "li.wei").await.unwrap();
        let remaining = store.read("SELECT name FROM console_session", &[]).await.unwrap();
        assert_eq!(remaining.iter().map(|row| row.text(0)).collect::<Vec<_>>(), ["wang.fang"]);
        let refused = store.read("SELECT body ->> 'by' FROM ledger WHERE chain = 'login'", &[]).await.unwrap();
        assert_eq!(refused[0].text(0), "li.wei");
    }
}
