//! Partners' request-signing keys: serial numbers, key rotation with an overlap, and the `/v1/keys` endpoints.

use axum::{
    Extension,
    extract::{Path, State},
    http::StatusCode,
    response::NoContent,
};
use serde_json::{Value, json};

use super::{
    Api, Caller, Reply, RequestBody, format_time,
    problem::{CONFLICT, INVALID, NOT_FOUND, Problem},
    wire,
};
use crate::repository::{self, RetiredKey};
pub use crate::repository::{Key, load_keys as load_all};
use crypto::signature::algorithm::{self, Verify};
use db::{Error, Store, Tx};
use ledger::actor::Actor;
use model::clock;

/// Milliseconds for which an old key stays valid after a new one is added, unless it is retired earlier.
pub const OVERLAP: i64 = 7 * clock::DAY_MS;

/// Tolerated clock skew, in milliseconds, of the process that retired a key.
const CLOCK_SKEW_MS: i64 = 60_000;

/// Maximum number of valid keys per partner.
const MAX_VALID_KEYS: i64 = 4;

impl Key {
    /// Returns the `keyid` that signatures use: `<partner>/<serial>`.
    pub fn id(&self) -> String {
        format!("{}/{}", self.partner, self.serial)
    }

    pub fn is_valid(&self, now: i64) -> bool {
        !self.is_retired && (self.valid_to == 0 || now < self.valid_to)
    }

    /// Converts this key into its API form. `used` is the serial number of the key that signed the current request, which is
    /// marked `in_use`.
    fn to_body(&self, used: i64) -> wire::Key {
        wire::Key {
            keyid: self.id(),
            serial: self.serial,
            public_key: self.public.clone(),
            added_at: format_time(self.added_at),
            valid_to: if self.valid_to == 0 { None } else { format_time(self.valid_to) },
            valid: self.is_valid(clock::millis()),
            in_use: self.serial == used,
        }
    }
}

/// Loads the partner key with this `keyid` (`<partner>/<serial>`) and its signature verifier. Returns `None` if the key is
/// unknown, malformed, expired or retired.
pub async fn find(store: &Store, keyid: &str) -> Result<Option<(Key, Box<dyn Verify>)>, Error> {
    let Some((partner, serial)) = keyid.rsplit_once('/') else { return Ok(None) };
    let Ok(serial) = serial.parse::<i64>() else { return Ok(None) };
    let found = load_all(store, partner).await?.into_iter().find(|key| key.serial == serial && key.is_valid(clock::millis()));
    Ok(found.and_then(|key| algorithm::public(&key.public).ok().map(|public| (key, public))))
}

/// Registers a partner's public request-signing key, and lets its previous keys expire after [`OVERLAP`]. Adding a known key
/// again keeps its serial number. Returns `None` if that key is expired or retired, or the partner already has the maximum
/// number of keys.
pub async fn add(store: &Store, partner: &str, public: &dyn Verify, by: Actor<'_>) -> Result<Option<Key>, Error> {
    let (now, text) = (clock::millis(), public.write());
    let mut tx = store.begin().await?;
    let stored = repository::load_key_validity(&mut tx, partner).await?;
    let existing = stored.iter().find(|key| key.public == text);
    let serial = stored.last().map_or(0, |key| key.serial) + 1;
    let mut key = Key { partner: partner.to_owned(), serial, public: text, added_at: now, valid_to: 0, is_retired: false };
    if let Some(existing) = existing {
        (key.serial, key.valid_to, key.is_retired) = (existing.serial, existing.valid_to, existing.is_retired);
        // The rotation was cancelled by retiring the new key, so remove this key's expiry.
        let all_expire = stored.iter().all(|key| key.valid_to != 0);
        if key.is_valid(clock::millis()) && all_expire && repository::remove_key_expiry(&mut tx, &key).await? {
            by.record_decision(&mut tx, "", audit_entry("key-add", partner, key.serial, &key.public)).await?;
            tx.commit().await?;
            key.valid_to = 0;
        }
        // A retired key cannot be reactivated.
        return Ok(key.is_valid(now).then_some(key));
    }
    let valid = stored.iter().filter(|key| !key.is_retired && (key.valid_to == 0 || now < key.valid_to)).count();
    if valid as i64 >= MAX_VALID_KEYS {
        return Ok(None);
    }
    repository::set_key_expiry(&mut tx, partner, now + OVERLAP).await?;
    repository::insert_key(&mut tx, &key, by.name).await?;
    by.record_decision(&mut tx, "", audit_entry("key-add", partner, serial, &key.public)).await?;
    tx.commit().await?;
    Ok(Some(key))
}

/// Builds the audit log entry for a key change. For an institution's key, `holder` is `partner:institution`.
fn audit_entry(decision: &str, holder: &str, serial: i64, public: &str) -> Value {
    let partner = holder.split_once(':').map_or(holder, |(partner, _)| partner);
    json!({ "decision": decision, "partner": partner, "keyid": format!("{holder}/{serial}"), "public_key": public })
}

/// Writes an audit log entry for each key in `retired`, and commits `tx`. Returns false if `retired` is empty.
async fn commit_retirement(mut tx: Tx, retired: &[RetiredKey], by: Actor<'_>) -> Result<bool, Error> {
    for key in retired {
        by.record_decision(&mut tx, "", audit_entry("key-retire", &key.holder, key.serial, &key.public)).await?;
    }
    tx.commit().await?;
    Ok(!retired.is_empty())
}

/// Retires a partner's request-signing key immediately, with an audit log entry. Returns false if the partner has no valid key
/// with this serial number.
pub async fn retire(store: &Store, partner: &str, serial: i64, by: Actor<'_>) -> Result<bool, Error> {
    let mut tx = store.begin().await?;
    let retired = repository::retire_key(&mut tx, partner, serial, clock::millis()).await?;
    commit_retirement(tx, &retired, by).await
}

/// Retires all request-signing keys of a hospital or pharmacy, under any partner, with audit log entries. Returns whether any
/// key was retired.
pub async fn retire_institution(store: &Store, institution: &str, by: Actor<'_>) -> Result<bool, Error> {
    let now = clock::millis();
    let mut tx = store.begin().await?;
    let retired = repository::retire_institution_keys(&mut tx, institution, now).await?;
    commit_retirement(tx, &retired, by).await
}

/// Retires the caller's key `serial` at its own request, and returns false if there is no such valid key. Fails unless the key
/// that signed the request is still valid, because two keys could otherwise retire each other and leave none.
async fn retire_by(store: &Store, caller: &Caller, serial: i64, by: Actor<'_>) -> Result<bool, Problem> {
    let (mut tx, partner) = (store.begin().await?, caller.partner.as_str());
    tx.lock_named(&format!("keys of {partner}")).await?;
    let now = clock::millis();
    if !repository::is_key_valid_at(&mut tx, partner, caller.serial, now + CLOCK_SKEW_MS).await? {
        return Err(Problem::from(CONFLICT).detail("the signing key is retired or about to expire: sign with another key"));
    }
    let retired = repository::retire_key(&mut tx, partner, serial, now).await?;
    Ok(commit_retirement(tx, &retired, by).await?)
}

/// Returns the caller's name in the audit log, which is the ID of its signing key.
pub(super) fn signed_by(caller: &Caller) -> String {
    format!("{}/{}", caller.partner, caller.serial)
}

/// Handles `GET /v1/keys`: lists the caller's request-signing keys, and the public key that verifies messages the hub signs for
/// the caller.
pub async fn list(State(api): State<Api>, Extension(caller): Extension<Caller>) -> Result<Reply<wire::KeyList>, Problem> {
    let keys = load_all(&api.hub.store, &caller.partner).await?;
    let keys = keys.iter().map(|key| key.to_body(caller.serial)).collect();
    // The partner uses this key to verify messages that the hub signs specifically for it.
    let hub_key = exchange::public_key(&api.hub.keys, &caller.partner);
    Ok(Reply::ok(wire::KeyList { keys, hub_key }))
}

/// Handles `POST /v1/keys`: registers a new public request-signing key for the caller. Its previous keys expire after an
/// overlap period.
pub async fn create(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    body: RequestBody<wire::NewKey>,
) -> Result<Reply<wire::Key>, Problem> {
    let new = body.parse()?;
    let public =
        algorithm::public(&new.public_key).map_err(|fault| Problem::from(INVALID).at("/public_key").detail(fault.message))?;
    let who = signed_by(&caller);
    match add(&api.hub.store, &caller.partner, public.as_ref(), Actor::new(&who, &api.hub.keys)).await? {
        Some(key) => Ok(Reply::new(StatusCode::CREATED, key.to_body(caller.serial))),
        None => Err(Problem::from(CONFLICT).detail("the key is already retired, or four keys are already active: retire one")),
    }
}

/// Handles `DELETE /v1/keys/{serial}`: retires a key other than the one that signed the request.
pub async fn remove(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Path(serial): Path<String>,
) -> Result<NoContent, Problem> {
    let serial: i64 = serial.parse().map_err(|_| Problem::from(NOT_FOUND))?;
    if serial == caller.serial {
        return Err(Problem::from(CONFLICT).detail("a key cannot retire itself: sign the request with the new key"));
    }
    let who = signed_by(&caller);
    if retire_by(&api.hub.store, &caller, serial, Actor::new(&who, &api.hub.keys)).await? {
        Ok(NoContent)
    } else {
        Err(NOT_FOUND.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Both requests pass authentication before either retires a key.
    #[tokio::test]
    async fn two_keys_cannot_retire_each_other() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let by = Actor::unrecorded("test");
        for _ in 0..2 {
            let (_, public) = algorithm::generate(algorithm::Algorithm::Ed25519).unwrap();
            add(&store, "finance", public.as_ref(), by).await.unwrap().unwrap();
        }
        let [first, second] = [1, 2].map(|serial| Caller { partner: "finance".to_owned(), serial });
        assert!(matches!(retire_by(&store, &second, 1, by).await, Ok(true)));
        assert!(retire_by(&store, &first, 2, by).await.is_err());
        let (retired, now) = (load_all(&store, "finance").await.unwrap().remove(0), clock::millis());
        assert!((now - 60_000..=now).contains(&retired.valid_to));
        assert!(!retired.is_valid(now - clock::DAY_MS), "a retired key stays invalid if the clock is set back");
    }

    #[tokio::test]
    async fn key_change_and_its_audit_entry_are_atomic() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), settings::keys::Keys::dry_run());
        let (by, public) = (Actor::new("li", &keys), algorithm::generate(algorithm::Algorithm::Ed25519).unwrap().1);
        for _ in 0..2 {
            add(&store, "finance", public.as_ref(), by).await.unwrap().unwrap();
        }
        store.write("ALTER TABLE ledger RENAME TO away", &[]).await.unwrap();
        assert!(retire(&store, "finance", 1, by).await.is_err());
        store.write("ALTER TABLE away RENAME TO ledger", &[]).await.unwrap();
        assert!(retire(&store, "finance", 1, by).await.unwrap());
        assert!(!retire(&store, "finance", 2, by).await.unwrap());
        let rows = store.read("SELECT body FROM ledger WHERE chain = 'operator' ORDER BY seq", &[]).await.unwrap();
        let bodies: Vec<Value> = rows.iter().map(|row| serde_json::from_str(row.str(0)).unwrap()).collect();
        let row = |decision: &str| json!({ "decision": decision, "partner": "finance", "keyid": "finance/1", "public_key": public.write(), "who": "li" });
        assert_eq!(bodies, ["key-add", "key-retire"].map(row));
    }
}
