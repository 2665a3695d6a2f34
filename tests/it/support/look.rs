//! The store of a hub that runs in another process, read from the test's own: waiting then starts no program. It only reads, with
//! the functions that the commands use, and never migrates.

use std::path::Path;

use db::Store;
use dead_letters::Filter;
use ledger::books::{self, BalanceRow};
use serde_json::Value;

pub struct Look(Store);

impl Look {
    /// When the hub has made its tables.
    pub async fn at(url: &str) -> Self {
        Self(Store::open_with(url, 2).await.unwrap())
    }

    /// The same for a hub that has its store in its data folder.
    pub async fn in_folder(data: &Path) -> Self {
        let file = data.join("hub.db");
        assert!(file.is_file(), "opening would make the store in the hub's stead");
        Self::at(&format!("sqlite://{}", file.display())).await
    }

    /// What `civilhub books` would print; like the command it takes seconds while there is a gap.
    pub async fn books(&self) -> Vec<BalanceRow> {
        Box::pin(books::confirmed_books(&self.0, None)).await.unwrap()
    }

    /// The systems that the console shows as left out.
    pub async fn left_out(&self) -> Vec<String> {
        let sql = "SELECT system FROM source_turn WHERE reason = $1";
        self.0.read(sql, &[adapter::source_status::LEFT_OUT.into()]).await.unwrap().iter().map(|row| row.text(0)).collect()
    }

    /// The records of a system that are delivered, whatever else is on its way.
    pub async fn delivered(&self, system: &str) -> i64 {
        let lines = Box::pin(books::books(&self.0, None, 0)).await.unwrap();
        lines.iter().filter(|line| line.system == system).map(|line| line.delivered).sum()
    }

    /// What `civilhub dead list` would print.
    pub async fn dead(&self) -> Vec<Value> {
        let filter = Filter { limit: 1_000_000, ..Filter::default() };
        let letters = Box::pin(dead_letters::list(&self.0, &filter)).await.unwrap();
        letters.iter().map(|letter| serde_json::to_value(letter).unwrap()).collect()
    }

    /// Before the files of the store are copied, moved or removed.
    pub async fn close(self) {
        self.0.close().await;
    }
}

/// The sum of one column.
pub fn sum(books: &[BalanceRow], column: impl Fn(&BalanceRow) -> i64) -> i64 {
    books.iter().map(column).sum()
}
