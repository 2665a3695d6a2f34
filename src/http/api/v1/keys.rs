//! Partners' request-signing keys: serial numbers, key rotation with an overlap, and the `/v1/keys` endpoints.

use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, State},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    Api, Caller, body, format_time,
    problem::{CONFLICT, INVALID, NOT_FOUND, Problem},
};
use crypto::signature::algorithm::{self, Verify};
use db::{Arg, Error, Store, Tx};
use ledger::actor::Actor;
use model::clock;

/// Milliseconds for which an old key stays valid after a new one is added, unless it is retired earlier.
pub const OVERLAP: i64 = 7 * clock::DAY_MS;

/// Tolerated clock skew, in milliseconds, of the process that retired a key.
const CLOCK_SKEW_MS: i64 = 60_000;

/// SQL that retires a key. The end time is stored negated, so that setting a clock back cannot make the key valid again.
const RETIRE_SQL: &str =
    "UPDATE partner_key SET valid_to = 0 - $3 WHERE partner = $1 AND serial = $2 AND (valid_to = 0 OR valid_to > $3)";

/// Maximum number of valid keys per partner.
const MAX_VALID_KEYS: i64 = 4;

/// A partner's public signing key, as stored in the database.
pub struct Key {
    pub partner: String,
    pub serial: i64,
    pub public: String,
    pub added_at: i64,
    /// Expiry time in Unix milliseconds, or 0 if the key does not expire.
    pub valid_to: i64,
    is_retired: bool,
}

impl Key {
    fn stored(partner: &str, serial: i64, public: String, [added_at, end]: [i64; 2]) -> Self {
        Self { partner: partner.to_owned(), serial, public, added_at, valid_to: end.saturating_abs(), is_retired: end < 0 }
    }

    /// Returns the `keyid` that signatures use: `<partner>/<serial>`.
    pub fn id(&self) -> String {
        format!("{}/{}", self.partner, self.serial)
    }

    pub fn is_valid(&self, now: i64) -> bool {
        !self.is_retired && (self.valid_to == 0 || now < self.valid_to)
    }

    fn show(&self, used: i64) -> Value {
        json!({
            "keyid": self.id(),
            "serial": self.serial,
            "public_key": self.public,
            "added_at": format_time(self.added_at),
            "valid_to": if self.valid_to == 0 { None } else { format_time(self.valid_to) },
            "valid": self.is_valid(clock::millis()),
            "in_use": self.serial == used,
        })
    }
}

/// Loads all keys of a partner, including expired and retired ones.
pub async fn load_all(store: &Store, partner: &str) -> Result<Vec<Key>, Error> {
    let sql = "SELECT serial, public_key, added_at, valid_to FROM partner_key WHERE partner = $1 ORDER BY serial";
    let rows = store.read(sql, &[partner.into()]).await?;
    let key = |row: &db::Row| Key::stored(partner, row.int(0), row.text(1), [row.int(2), row.int(3)]);
    Ok(rows.iter().map(key).collect())
}

/// Loads the key with this `keyid` and its verifier, if the key is currently valid.
pub async fn find(store: &Store, keyid: &str) -> Result<Option<(Key, Box<dyn Verify>)>, Error> {
    let Some((partner, serial)) = keyid.rsplit_once('/') else { return Ok(None) };
    let Ok(serial) = serial.parse::<i64>() else { return Ok(None) };
    let found = load_all(store, partner).await?.into_iter().find(|key| key.serial == serial && key.is_valid(clock::millis()));
    Ok(found.and_then(|key| algorithm::public(&key.public).ok().map(|public| (key, public))))
}

/// Adds a key, and lets the previous keys expire after [`OVERLAP`]. Adding a known key again keeps its serial number. Returns
/// `None` if the key is no longer valid, or the partner already has the maximum number of keys.
pub async fn add(store: &Store, partner: &str, public: &dyn Verify, by: Actor<'_>) -> Result<Option<Key>, Error> {
    let (now, text) = (clock::millis(), public.write());
    let mut tx = store.begin().await?;
    let rows = tx
        .read("SELECT serial, public_key, valid_to FROM partner_key WHERE partner = $1 ORDER BY serial", &[partner.into()])
        .await?;
    let existing = rows.iter().find(|row| row.text(1) == text);
    if let Some(row) = existing {
        let mut key = Key::stored(partner, row.int(0), text, [now, row.int(2)]);
        // The rotation was cancelled by retiring the new key, so remove this key's expiry.
        let remove_expiry = "UPDATE partner_key SET valid_to = 0 WHERE partner = $1 AND serial = $2 AND valid_to = $3";
        let args = [partner.into(), key.serial.into(), key.valid_to.into()];
        if key.is_valid(clock::millis()) && rows.iter().all(|row| row.int(2) != 0) && tx.execute(remove_expiry, &args).await? == 1
        {
            by.record_decision(&mut tx, "", audit_entry("key-add", partner, key.serial, &key.public)).await?;
            tx.commit().await?;
            key.valid_to = 0;
        }
        // A retired key cannot be reactivated.
        return Ok(key.is_valid(now).then_some(key));
    }
    let valid = rows.iter().filter(|row| row.int(2) == 0 || now < row.int(2)).count();
    if valid as i64 >= MAX_VALID_KEYS {
        return Ok(None);
    }
    let serial = rows.last().map_or(0, |row| row.int(0)) + 1;
    let set_expiry = "UPDATE partner_key SET valid_to = $2 WHERE partner = $1 AND valid_to = 0";
    tx.execute(set_expiry, &[partner.into(), (now + OVERLAP).into()]).await?;
    let sql =
        "INSERT INTO partner_key (partner, serial, public_key, added_at, valid_to, added_by) VALUES ($1, $2, $3, $4, 0, $5)";
    tx.execute(sql, &[partner.into(), serial.into(), text.as_str().into(), now.into(), by.name.into()]).await?;
    by.record_decision(&mut tx, "", audit_entry("key-add", partner, serial, &text)).await?;
    tx.commit().await?;
    Ok(Some(Key::stored(partner, serial, text, [now, 0])))
}

/// Builds the audit log entry for a key change. For an institution's key, `holder` is `partner:institution`.
fn audit_entry(decision: &str, holder: &str, serial: i64, public: &str) -> Value {
    let partner = holder.split_once(':').map_or(holder, |(partner, _)| partner);
    json!({ "decision": decision, "partner": partner, "keyid": format!("{holder}/{serial}"), "public_key": public })
}

/// Runs an UPDATE that retires keys, writes an audit log entry for each, and commits. Returns whether any key was retired.
async fn retire_matching(mut tx: Tx, sql: &str, args: &[Arg], by: Actor<'_>) -> Result<bool, Error> {
    let rows = tx.read(&format!("{sql} RETURNING partner, serial, public_key"), args).await?;
    for row in &rows {
        by.record_decision(&mut tx, "", audit_entry("key-retire", row.str(0), row.int(1), row.str(2))).await?;
    }
    tx.commit().await?;
    Ok(!rows.is_empty())
}

/// Retires a key immediately. Returns false if there is no such valid key.
pub async fn retire(store: &Store, partner: &str, serial: i64, by: Actor<'_>) -> Result<bool, Error> {
    retire_matching(store.begin().await?, RETIRE_SQL, &[partner.into(), serial.into(), clock::millis().into()], by).await
}

/// Retires all keys of an institution, under any partner. Returns whether any key was retired.
pub async fn retire_institution(store: &Store, institution: &str, by: Actor<'_>) -> Result<bool, Error> {
    let sql = "UPDATE partner_key SET valid_to = 0 - $2 \
               WHERE substr(partner, length(partner) - length($1) + 1) = $1 AND (valid_to = 0 OR valid_to > $2)";
    let args = [format!(":{institution}").into(), clock::millis().into()];
    retire_matching(store.begin().await?, sql, &args, by).await
}

/// Retires a key on a partner's own request. The signing key must still be valid, or two keys could retire each other and
/// leave none.
async fn retire_by(store: &Store, caller: &Caller, serial: i64, by: Actor<'_>) -> Result<bool, Problem> {
    let (mut tx, partner) = (store.begin().await?, caller.partner.as_str());
    tx.lock_named(&format!("keys of {partner}")).await?;
    let now = clock::millis();
    let sql = "SELECT serial FROM partner_key WHERE partner = $1 AND serial = $2 AND (valid_to = 0 OR valid_to > $3)";
    if tx.read(sql, &[partner.into(), caller.serial.into(), (now + CLOCK_SKEW_MS).into()]).await?.is_empty() {
        return Err(Problem::from(CONFLICT).detail("the signing key is retired or about to expire: sign with another key"));
    }
    Ok(retire_matching(tx, RETIRE_SQL, &[partner.into(), serial.into(), now.into()], by).await?)
}

/// Returns the caller's name in the audit log, which is the ID of its signing key.
pub(super) fn signed_by(caller: &Caller) -> String {
    format!("{}/{}", caller.partner, caller.serial)
}

/// Handles `GET /v1/keys`: lists the caller's keys and the hub's public key.
pub async fn list(State(api): State<Api>, Extension(caller): Extension<Caller>) -> Result<Response, Problem> {
    let keys = load_all(&api.hub.store, &caller.partner).await?;
    let keys: Vec<Value> = keys.iter().map(|key| key.show(caller.serial)).collect();
    // The partner uses this key to verify messages that the hub signs specifically for it.
    let hub = exchange::public_key(&api.hub.keys, &caller.partner);
    Ok(Json(json!({ "keys": keys, "hub_key": hub })).into_response())
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewKey {
    public_key: String,
}

/// Handles `POST /v1/keys`: adds a public key, which starts a rotation.
pub async fn create(State(api): State<Api>, Extension(caller): Extension<Caller>, bytes: Bytes) -> Result<Response, Problem> {
    let new: NewKey = body(&bytes)?;
    let public =
        algorithm::public(&new.public_key).map_err(|fault| Problem::from(INVALID).at("/public_key").detail(fault.message))?;
    let who = signed_by(&caller);
    match add(&api.hub.store, &caller.partner, public.as_ref(), Actor::new(&who, &api.hub.keys)).await? {
        Some(key) => Ok((StatusCode::CREATED, Json(key.show(caller.serial))).into_response()),
        None => Err(Problem::from(CONFLICT).detail("the key is already retired, or four keys are already active: retire one")),
    }
}

/// Handles `DELETE /v1/keys/{serial}`: retires a key other than the one that signed the request.
pub async fn remove(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Path(serial): Path<String>,
) -> Result<Response, Problem> {
    let serial: i64 = serial.parse().map_err(|_| Problem::from(NOT_FOUND))?;
    if serial == caller.serial {
        return Err(Problem::from(CONFLICT).detail("a key cannot retire itself: sign the request with the new key"));
    }
    let who = signed_by(&caller);
    if retire_by(&api.hub.store, &caller, serial, Actor::new(&who, &api.hub.keys)).await? {
        Ok(StatusCode::NO_CONTENT.into_response())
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
