//! Reads the database of a hub in another process, so that polling need not start the binary. It uses the same functions as the
//! commands, and never writes or migrates.

use std::path::Path;

use db::Store;
use dead_letters::Filter;
use ledger::books::{self, BalanceRow};
use serde_json::Value;

pub struct Inspector(Store);

impl Inspector {
    /// Opens the database. The hub must have created its tables.
    pub async fn at(url: &str) -> Self {
        Self(Store::open_with(url, 2).await.unwrap())
    }

    /// Opens the SQLite database in a hub's data folder.
    pub async fn in_folder(data: &Path) -> Self {
        let file = data.join("hub.db");
        assert!(file.is_file(), "the hub has not created its database yet");
        Self::at(&format!("sqlite://{}", file.display())).await
    }

    /// What `civilhub books` would print. Like the command, it takes seconds while there is a gap.
    pub async fn books(&self) -> Vec<BalanceRow> {
        Box::pin(books::confirmed_books(&self.0, None)).await.unwrap()
    }

    /// The systems that the console shows as left out.
    pub async fn left_out(&self) -> Vec<String> {
        let sql = "SELECT system FROM source_turn WHERE reason = $1";
        self.0.read(sql, &[adapter::source_status::LEFT_OUT.into()]).await.unwrap().iter().map(|row| row.text(0)).collect()
    }

    /// The number of delivered records of a system, regardless of records in flight.
    pub async fn delivered(&self, system: &str) -> i64 {
        let lines = Box::pin(books::books(&self.0, None, 0)).await.unwrap();
        lines.iter().filter(|line| line.system == system).map(|line| line.delivered).sum()
    }

    /// What `civilhub dead list` would print.
    pub async fn dead(&self) -> Vec<Value> {
        let filter = Filter { limit: 1_000_000, ..Filter::default() };
        let dead_letters = Box::pin(dead_letters::list(&self.0, &filter)).await.unwrap();
        dead_letters.iter().map(|dead_letter| serde_json::to_value(dead_letter).unwrap()).collect()
    }

    /// Call this before the database files are copied, moved or removed.
    pub async fn close(self) {
        self.0.close().await;
    }
}

/// The sum of one column.
pub fn sum(books: &[BalanceRow], column: impl Fn(&BalanceRow) -> i64) -> i64 {
    books.iter().map(column).sum()
}
