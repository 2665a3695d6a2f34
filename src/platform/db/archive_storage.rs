//! The interface to the files that hold archived rows.

use async_trait::async_trait;

/// The storage backend for archive files.
#[async_trait]
pub trait ArchiveStorage: Send + Sync {
    /// Stores a file durably, replacing any existing one.
    async fn put(&self, name: &str, bytes: Vec<u8>) -> std::io::Result<()>;

    async fn get(&self, name: &str) -> std::io::Result<Vec<u8>>;

    /// Returns whether the first file of a new ledger archive may be written to this storage. The default is true. A storage on
    /// a network share returns false unless its marker file is readable, because an unmounted share looks like an empty
    /// archive.
    async fn may_begin(&self) -> bool {
        true
    }
}
