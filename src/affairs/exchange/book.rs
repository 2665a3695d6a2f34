//! Rows of the ledger about exchanges: who asked, what was refused, what was answered. No personal data.

use serde_json::Value;

use super::roll::Roll;
use base::{clock, config::keys::Keys};
use store::{
    Error, Store, Tx,
    ledger::{Entry, Kind, chain},
};

/// The chain of all exchanges.
const CHAIN: &str = "exchange";

/// How often a transaction is tried that met another one.
pub const TRIES: u32 = 5;

/// What exchanges work with.
#[derive(Clone)]
pub struct Books {
    pub store: Store,
    pub keys: Keys,
    /// Who may be asked.
    pub roll: Roll,
}

impl Books {
    /// Appends rows inside the transaction of the work that they prove.
    pub async fn note(&self, tx: &mut Tx, rows: Vec<Entry>) -> Result<(), Error> {
        chain::note(&self.keys.ledger, tx, CHAIN, &rows).await
    }

    /// Waits for the ledger: whoever writes rows at the same time is then done, or comes afterwards. Who will [`Self::note`] something
    /// takes it before changing a query, or a request that has queries: in the other order two would wait for each other.
    pub async fn turn(&self, tx: &mut Tx) -> Result<(), Error> {
        tx.execute("UPDATE ledger_head SET seq = seq WHERE chain = $1", &[CHAIN.into()]).await.map(drop)
    }

    /// Personal data at rest.
    pub fn seal(&self, value: &impl serde::Serialize) -> String {
        self.keys.seal(&serde_json::to_vec(value).unwrap_or_default())
    }

    /// The opposite of [`Self::seal`].
    pub fn open<T: serde::de::DeserializeOwned>(&self, sealed: &str) -> Result<T, Error> {
        let bytes = self.keys.open(sealed).ok_or_else(store::sealed::shut)?;
        serde_json::from_slice(&bytes).map_err(|_| Error::Failed("a sealed text cannot be read".to_owned()))
    }
}

/// One row about a request or query.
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
