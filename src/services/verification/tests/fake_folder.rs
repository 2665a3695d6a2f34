//! A fake bank folder that contains one file.

use std::cell::Cell;

use async_trait::async_trait;
use errors::Fault;
use model::event::Event;

use super::super::{
    Provider, Reply,
    files::{DropBox, FOLDER_UNAVAILABLE, line::LineFormat},
};

thread_local! {
    /// Number of file deletions in this thread's test.
    pub(super) static REMOVED: Cell<usize> = const { Cell::new(0) };
    /// Number of `.ERR` files uploaded.
    pub(super) static TOLD: Cell<usize> = const { Cell::new(0) };
    /// Whether signatures are valid.
    pub(super) static SIGNED: Cell<bool> = const { Cell::new(true) };
    /// Whether deleting files fails.
    pub(super) static STUCK: Cell<bool> = const { Cell::new(false) };
}

/// A folder with one file.
pub(super) struct FakeFolder(pub String, pub Vec<u8>);

#[async_trait]
impl DropBox for FakeFolder {
    fn form(&self) -> LineFormat {
        LineFormat::Csv
    }

    async fn put(&self, name: &str, _: &[u8]) -> Result<(), Fault> {
        TOLD.set(TOLD.get() + usize::from(name.ends_with("ERR")));
        Ok(())
    }

    async fn list(&self) -> Result<Vec<String>, Fault> {
        Ok(vec![self.0.clone()])
    }

    fn is_stable(&self, _: &str) -> bool {
        true
    }

    async fn read(&self, _: &str) -> Result<Option<Vec<u8>>, Fault> {
        Ok(Some(self.1.clone()))
    }

    async fn remove(&self, _: &str, _: &[u8]) -> Result<(), Fault> {
        REMOVED.set(REMOVED.get() + 1);
        if STUCK.get() { Err(Fault::new(FOLDER_UNAVAILABLE, "no right")) } else { Ok(()) }
    }

    fn sign(&self, _: &[u8]) -> String {
        String::new()
    }

    fn is_signed(&self, _: &[u8], _: &str) -> bool {
        SIGNED.get()
    }
}

#[async_trait]
impl Provider for FakeFolder {
    async fn ask(&self, _: &Event) -> Reply {
        Reply::Acknowledged
    }

    fn folder(&self) -> Option<&dyn DropBox> {
        Some(self)
    }
}
