//! Credentials of connected hospitals and pharmacies: their request signing secrets and allowed networks.

use rand::Rng;
use serde::Serialize;
use serde_json::json;

use db::{Error, Row, Store};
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

const COLUMNS: &str = "institution, partner, networks, added_at, ended_at, secret, old_secret, old_until";

/// Generates a random secret for [`InstitutionConnections::connect`].
pub fn fresh_secret() -> String {
    let mut bytes = [0_u8; 32];
    rand::rng().fill_bytes(&mut bytes);
    hex::encode(bytes)
}

impl InstitutionConnections {
    /// Connects an institution, or rotates the secret of a connected institution. Logs `by` in the ledger.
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
        let sql = "INSERT INTO aid_site (institution, partner, networks, secret, old_secret, old_until, added_at, ended_at) \
                   VALUES ($1, $2, $3, $4, '', 0, $5, 0) ON CONFLICT (institution) DO UPDATE SET partner = excluded.partner, \
                   networks = excluded.networks, old_secret = aid_site.secret, old_until = CASE aid_site.ended_at WHEN 0 THEN CAST($6 AS BIGINT) ELSE 0 END, \
                   secret = excluded.secret, ended_at = 0";
        let args = [
            institution.into(),
            partner.into(),
            networks.join(" ").into(),
            self.keys.seal(secret.as_bytes()).into(),
            now.into(),
            (now + SECRET_OVERLAP_MS).into(),
        ];
        let mut tx = self.store.begin().await?;
        tx.execute(sql, &args).await?;
        let entry = json!({ "decision": "site-connect", "partner": partner, "institution": institution, "networks": networks });
        Actor::new(by, &self.keys).record_decision(&mut tx, "", entry).await?;
        tx.commit().await
    }

    /// Finds a currently connected institution.
    ///
    /// # Errors
    /// The database failed.
    pub async fn find(&self, institution: &str) -> Result<Option<InstitutionConnection>, Error> {
        let sql = format!("SELECT {COLUMNS} FROM aid_site WHERE institution = $1 AND ended_at = 0");
        Ok(self.store.read(&sql, &[institution.into()]).await?.first().map(|row| self.site(row)))
    }

    /// Lists all institutions, including disconnected ones.
    ///
    /// # Errors
    /// The database failed.
    pub async fn list(&self) -> Result<Vec<InstitutionConnection>, Error> {
        let sql = format!("SELECT {COLUMNS} FROM aid_site ORDER BY institution");
        Ok(self.store.read(&sql, &[]).await?.iter().map(|row| self.site(row)).collect())
    }

    /// Disconnects an institution immediately. Returns whether it was connected.
    ///
    /// # Errors
    /// The database failed.
    pub async fn end(&self, institution: &str, by: &str) -> Result<bool, Error> {
        let sql = "UPDATE aid_site SET ended_at = $2 WHERE institution = $1 AND ended_at = 0 RETURNING partner";
        let mut tx = self.store.begin().await?;
        let rows = tx.read(sql, &[institution.into(), clock::millis().into()]).await?;
        let Some(partner) = rows.first().map(|row| row.text(0)) else { return Ok(false) };
        let entry = json!({ "decision": "site-end", "partner": partner, "institution": institution });
        Actor::new(by, &self.keys).record_decision(&mut tx, "", entry).await?;
        tx.commit().await.map(|()| true)
    }

    fn site(&self, row: &Row) -> InstitutionConnection {
        let open = |column: usize| self.keys.open(&row.text(column)).and_then(|plain| String::from_utf8(plain).ok());
        let old = (clock::millis() < row.int(7)).then(|| open(6));
        InstitutionConnection {
            institution: row.text(0),
            partner: row.text(1),
            networks: row.text(2).split_whitespace().map(str::to_owned).collect(),
            added_at: row.int(3),
            ended_at: row.int(4),
            secrets: [open(5)].into_iter().chain(old).collect::<Option<_>>().unwrap_or_default(),
        }
    }
}
