//! Pickup status of deliveries to mailboxes and folders. Such a delivery counts as done once it is stored there. This module
//! reports whether the receiver has fetched it, and whether the receiver has ever fetched anything.

use std::collections::BTreeMap;

pub(super) use super::repository::joins::unfetched;
use super::{i18n::Lang, parts::thousands, view::format_duration};
use db::{Error, Store};
use model::clock;

/// The deliveries waiting for one receiver to fetch them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct PickupStatus {
    pub waiting: i64,
    /// The time the oldest waiting delivery was stored, in Unix milliseconds.
    pub since: i64,
    /// Whether the receiver has ever fetched anything.
    pub has_fetched: bool,
}

impl PickupStatus {
    /// Describes for display whether a partner has fetched its deliveries: all fetched, or how many are waiting, for how long,
    /// and whether it has never fetched any.
    pub fn text(&self, lang: Lang) -> String {
        let (waiting, age) = (thousands(self.waiting), format_duration(lang, (clock::millis() - self.since).max(0) / 1000));
        match (lang, self.waiting, self.has_fetched) {
            (Lang::Zh, 0, _) => "已全部领取".to_owned(),
            (Lang::En, 0, _) => "all fetched".to_owned(),
            (Lang::Zh, _, true) => format!("待领取 {waiting} 条，最早 {age}前"),
            (Lang::En, _, true) => format!("{waiting} waiting to be fetched, the oldest for {age}"),
            (Lang::Zh, _, false) => format!("从未领取，待领取 {waiting} 条，最早 {age}前"),
            (Lang::En, _, false) => format!("never fetched anything, {waiting} waiting, the oldest for {age}"),
        }
    }
}

/// Loads, by partner slug, how many deliveries wait to be fetched from each partner's mailbox or folder, since when, and
/// whether the partner has ever fetched any.
pub(super) async fn all(store: &Store) -> Result<BTreeMap<String, PickupStatus>, Error> {
    let mut all: BTreeMap<String, PickupStatus> = BTreeMap::new();
    for mailbox in dispatcher::repository::mailbox::pickup_backlogs(store).await? {
        all.insert(
            mailbox.partner,
            PickupStatus { waiting: mailbox.waiting, since: mailbox.since, has_fetched: mailbox.fetched > 0 },
        );
    }
    for files in targets::repository::file_totals(store).await? {
        let status = all.entry(files.partner).or_default();
        if files.is_acknowledged {
            status.has_fetched = true;
            continue;
        }
        status.since = if status.waiting == 0 { files.since } else { status.since.min(files.since) };
        status.waiting += files.deliveries;
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn describes_fetched_waiting_and_never_fetched() {
        let since = clock::millis() - 3 * clock::DAY_MS;
        let text = |waiting, ever| PickupStatus { waiting, since, has_fetched: ever }.text(Lang::Zh);
        assert_eq!(text(0, true), "已全部领取");
        assert_eq!(text(3_006, true), "待领取 3,006 条，最早 3 天前");
        assert_eq!(text(3_006, false), "从未领取，待领取 3,006 条，最早 3 天前");
    }

    #[tokio::test]
    async fn reports_waiting_deliveries_of_mailboxes_and_folders() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        for sql in [
            "INSERT INTO mailbox_head (partner, cursor, acknowledged, skipped) VALUES ('bank', 3, 1, 0), ('new', 92, 90, 90), ('done', 4, 4, 0)",
            "INSERT INTO mailbox (partner, cursor, delivery_id, size, body, at) VALUES ('bank', 1, 'b1', 0, '', 10), \
             ('bank', 2, 'b2', 5, 'x', 20), ('bank', 3, 'b3', 5, 'x', 30), ('new', 91, 'n1', 5, 'x', 40), ('new', 92, 'n2', 5, 'x', 50)",
            "INSERT INTO partner_file (name, partner, day, seq, state, deliveries, tries, body, at) VALUES \
             ('f1', 'files', '', 1, 'ACKED', 7, 1, '', 5), ('f2', 'files', '', 2, 'PUT', 3, 1, '', 60)",
            "INSERT INTO partner_file_item (delivery_id, name, at) VALUES ('d1', 'f1', 0), ('d2', 'f2', 0)",
        ] {
            store.write(sql, &[]).await.unwrap();
        }
        let all = all(&store).await.unwrap();
        assert_eq!(all["bank"], PickupStatus { waiting: 2, since: 20, has_fetched: true });
        assert_eq!(all["new"], PickupStatus { waiting: 2, since: 40, has_fetched: false });
        assert_eq!(all["done"], PickupStatus { waiting: 0, since: 0, has_fetched: true });
        assert_eq!(all["files"], PickupStatus { waiting: 3, since: 60, has_fetched: true });
        let waiting = unfetched(&store, ["b1", "b2", "d1", "d2", "webhook"].into_iter()).await.unwrap();
        assert_eq!(waiting.into_iter().collect::<Vec<_>>(), [("b2".to_owned(), 20), ("d2".to_owned(), 60)]);
    }
}
