//! Credentials of connected hospitals and pharmacies: their request signing secrets and allowed networks.

use rand::Rng;
use serde::Serialize;
use serde_json::json;

use crate::repository::visits::{self, NewConnection, StoredConnection};
use db::{Error, Store};
use ledger::actor::Actor;
use model::clock;
use settings::keys::Keys;

/// Milliseconds for which the previous secret stays valid after a rotation.
const SECRET_OVERLAP_MS: i64 = 7 * clock::DAY_MS;

/// The credentials of a connected hospital or pharmacy.
#[derive(Clone, Serialize)]
pub struct InstitutionConnection {
    pub institution: String,
    /// The partner whose agreement covers the institution, such as `hospitals` or `pharmacies`.
    pub partner: String,
    /// Networks from which requests may come.
    pub networks: Vec<String>,
    pub added_at: i64,
    /// When the connection was ended, or 0 while it is active.
    pub ended_at: i64,
    /// The current secret, followed by the previous secret while that is still valid. Empty if this process cannot decrypt
    /// them.
    #[serde(skip)]
    pub secrets: Vec<String>,
}

/// Access to the stored credentials of institutions.
#[derive(Clone)]
pub struct InstitutionConnections {
    pub store: Store,
    pub keys: Keys,
}

/// Generates a random request signing secret (32 bytes, in hex) for [`InstitutionConnections::connect`].
pub fn fresh_secret() -> String {
    let mut bytes = [0_u8; 32];
    rand::rng().fill_bytes(&mut bytes);
    hex::encode(bytes)
}

impl InstitutionConnections {
    /// Gives a hospital or pharmacy access to the settlement API from `networks` with this signing secret, or rotates its
    /// secret, in which case the old one stays valid for seven days. Logs the operator `by` in the ledger.
    ///
    /// # Errors
    /// The database failed.
    pub async fn connect(
        &self,
        institution: &str,
        partner: &str,
        networks: &[String],
        secret: &str,
        by: &str,
    ) -> Result<(), Error> {
        let now = clock::millis();
        let secret = self.keys.seal(secret.as_bytes());
        let new = NewConnection { institution, partner, networks, secret, at: now, old_until: now + SECRET_OVERLAP_MS };
        let mut tx = self.store.begin().await?;
        visits::connect(&mut tx, new).await?;
        let entry = json!({ "decision": "site-connect", "partner": partner, "institution": institution, "networks": networks });
        Actor::new(by, &self.keys).record_decision(&mut tx, "", entry).await?;
        tx.commit().await
    }

    /// Loads and decrypts the settlement API credentials of a hospital or pharmacy, or returns `None` if it is unknown or
    /// disconnected.
    ///
    /// # Errors
    /// The database failed.
    pub async fn find(&self, institution: &str) -> Result<Option<InstitutionConnection>, Error> {
        Ok(visits::active_connection(&self.store, institution).await?.map(|stored| self.decrypt(stored)))
    }

    /// Lists the settlement API credentials of all hospitals and pharmacies, including disconnected ones.
    ///
    /// # Errors
    /// The database failed.
    pub async fn list(&self) -> Result<Vec<InstitutionConnection>, Error> {
        Ok(visits::connections(&self.store).await?.into_iter().map(|stored| self.decrypt(stored)).collect())
    }

    /// Ends a hospital's or pharmacy's access to the settlement API immediately, and logs the operator `by` in the ledger.
    /// Returns `false` if it was not connected.
    ///
    /// # Errors
    /// The database failed.
    pub async fn end(&self, institution: &str, by: &str) -> Result<bool, Error> {
        let mut tx = self.store.begin().await?;
        let Some(partner) = visits::disconnect(&mut tx, institution).await? else { return Ok(false) };
        let entry = json!({ "decision": "site-end", "partner": partner, "institution": institution });
        Actor::new(by, &self.keys).record_decision(&mut tx, "", entry).await?;
        tx.commit().await.map(|()| true)
    }

    fn decrypt(&self, stored: StoredConnection) -> InstitutionConnection {
        let open = |secret: &str| self.keys.open(secret).and_then(|plain| String::from_utf8(plain).ok());
        let old = (clock::millis() < stored.old_until).then(|| open(&stored.old_secret));
        InstitutionConnection {
            institution: stored.institution,
            partner: stored.partner,
            networks: stored.networks,
            added_at: stored.added_at,
            ended_at: stored.ended_at,
            secrets: [open(&stored.secret)].into_iter().chain(old).collect::<Option<_>>().unwrap_or_default(),
        }
    }
}
