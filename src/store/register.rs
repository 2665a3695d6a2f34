//! [`Register`]: what the department keeps of records for its own business.

use async_trait::async_trait;
use base::{config::keys::Keys, envelope::Event};

use crate::{Error, Tx};

/// A register that follows the records. The router writes it in the transaction that counts them: a record that is through
/// stands in every register, whatever dies.
#[async_trait]
pub trait Register: Send + Sync {
    /// Whether it follows the records of a dataset. It is shown no others.
    fn follows(&self, dataset: &str) -> bool;

    /// Notes the events of one batch that are on their way to receivers, in order; of one object the last holds.
    async fn note(&self, tx: &mut Tx, keys: &Keys, events: &[&Event]) -> Result<(), Error>;
}
