//! Storage helpers for asset verification. Ledger entries record requests, rejections and answers, and contain no personal
//! data.

use serde_json::Value;

use super::providers::ProviderRegistry;
use db::{Error, Store, Tx};
use ledger::{Entry, Kind, chain};
use model::clock;
use settings::keys::Keys;

/// Name of the ledger chain for asset verification.
const CHAIN: &str = "exchange";

/// Maximum attempts for a transaction that conflicts with another.
pub const MAX_ATTEMPTS: u32 = 5;

/// The database, keys and provider list that asset verification needs.
#[derive(Clone)]
pub struct VerificationStore {
    pub store: Store,
    pub keys: Keys,
    /// The providers that can be queried.
    pub providers: ProviderRegistry,
}

impl VerificationStore {
    /// Appends `rows` to the asset verification chain of the audit ledger, inside `tx`, so that they commit with the change
    /// that they describe.
    pub async fn append_to_ledger(&self, tx: &mut Tx, rows: Vec<Entry>) -> Result<(), Error> {
        chain::append_shared(&self.keys.ledger, tx, CHAIN, &rows).await
    }

    /// Locks the verification ledger chain until the transaction ends.
    ///
    /// A transaction that will call [`Self::append_to_ledger`] must take this lock before it changes a query, or a request that
    /// has queries. The opposite order can deadlock.
    pub async fn lock_ledger(&self, tx: &mut Tx) -> Result<(), Error> {
        ledger::repository::chains::lock_chain(tx, CHAIN).await
    }

    /// Serializes and encrypts personal data for storage.
    pub fn seal(&self, value: &impl serde::Serialize) -> String {
        self.keys.seal(&serde_json::to_vec(value).unwrap_or_default())
    }

    /// Decrypts and deserializes the output of [`Self::seal`].
    pub fn open<T: serde::de::DeserializeOwned>(&self, sealed: &str) -> Result<T, Error> {
        let bytes = self.keys.open(sealed).ok_or_else(db::sealed::decryption_error)?;
        serde_json::from_slice(&bytes).map_err(|_| Error::Failed("decrypted data cannot be parsed".to_owned()))
    }
}

/// Builds an audit ledger entry, dated today, about the verification request, query, authorisation or bank file that `number`
/// identifies.
pub fn entry(kind: Kind, number: &str, body: Value) -> Entry {
    Entry {
        kind,
        event_id: number.to_owned(),
        system: "exchange".to_owned(),
        bookdate: clock::iso_date(clock::today()),
        dataset: "asset-query".to_owned(),
        body,
    }
}
