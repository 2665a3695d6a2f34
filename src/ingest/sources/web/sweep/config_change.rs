//! Invalidates a stored position when the adapter's paging options have changed.
//!
//! A change time is meaningless for another list or field, and a page number for another page size. Rows would be skipped,
//! and a full load would delete them. The poll therefore only seeks its new position, and a reread publishes the changes.

use super::{PageFetcher, Sweep, SweepPosition};
use crate::{Position, window::fingerprint};

impl<P: PageFetcher> Sweep<P> {
    /// Decodes a position, and resets it if it was stored under different options. A position without a fingerprint is
    /// accepted as it is.
    pub(super) fn decode_position(&self, position: &Position) -> SweepPosition {
        let (plan, place) = (&self.plan, serde_json::from_value::<SweepPosition>(position.0.clone()).unwrap_or_default());
        let list = fingerprint(&plan.shown, &(&plan.updated, &plan.start, plan.first_page, &plan.asks));
        let pages = fingerprint("", &(plan.page_size, plan.cursor));
        let is_among_pages = place.page.is_some() || place.cursor.is_some();
        let is_lost = place.of.is_some_and(|known| known.0 != list || (is_among_pages && known.1 != pages));
        let place = if is_lost { SweepPosition { is_sought: true, ..SweepPosition::default() } } else { place };
        SweepPosition { of: Some((list, pages)), high: place.high.filter(|high| !self.is_far_ahead(*high)), ..place }
    }
}

#[cfg(test)]
mod tests {
    use async_trait::async_trait;
    use serde_json::json;

    use super::*;
    use crate::{
        Error, Source,
        web::{
            plan::PagingPlan,
            sweep::{NextPage, Page, PageRef},
            tests::plan,
        },
    };

    const ROWS: u64 = 50;

    /// A row for each second, in pages of this size.
    struct Seconds(u64);

    #[async_trait]
    impl PageFetcher for Seconds {
        async fn page(&self, since: Option<&str>, mark: &PageRef) -> Result<Page, Error> {
            let PageRef::Number(page) = mark else { return Ok(Page::Beyond) };
            let all = (0..ROWS).map(|no| (no, format!("2017-07-03 09:00:{no:02}")));
            let asked = all.filter(|(_, at)| since.is_none_or(|since| at.as_str() >= since));
            let shown = asked.zip(0_u64..).filter(|(_, place)| place / self.0 + 1 == *page);
            let rows = shown.map(|((no, at), _)| (no, Ok(json!({ "no": no, "at": at, "changed": at })))).collect();
            Ok(Page::Rows(rows, NextPage::Numbered { total: None }))
        }
    }

    /// How many rows so many reads give at most, until the poll ends, and how often they ask for a reading of all.
    async fn read(plan: PagingPlan, position: &mut Position, reads: usize) -> (u64, u64) {
        let pages = Seconds(plan.page_size);
        let (mut sweep, mut rows, mut readings) = (Sweep::new(plan, pages), 0, 0);
        for _ in 0..reads {
            let batch = sweep.read(position, 1000).await.unwrap();
            readings += u64::from(batch.requests_full_reread());
            (*position, rows) = (batch.next, rows + batch.rows.len() as u64);
            if !batch.more {
                break;
            }
        }
        (rows, readings)
    }

    /// A first load was slow, `page_size` was raised, and it went on at the same number of a page.
    #[tokio::test]
    async fn pages_of_another_size_are_read_again() {
        let mut position = Position::default();
        assert_eq!(read(plan(), &mut position, 1).await, (20, 0));
        assert_eq!(read(PagingPlan { page_size: 2, ..plan() }, &mut position, 1).await, (0, 0));
        assert_eq!(read(PagingPlan { page_size: 2, ..plan() }, &mut position, 9).await, (0, 1), "also after a restart");
        assert_eq!(read(PagingPlan { page_size: 5, ..plan() }, &mut position, 9).await, (0, 0), "between sweeps no page is kept");
    }

    /// Its older rows never came. From the poll, those that had come would be counted twice.
    #[tokio::test]
    async fn another_list_is_read_again() {
        for (changed, readings) in [
            (PagingPlan { overlap: 1, ..plan() }, 0),
            (PagingPlan { shown: "all".to_owned(), ..plan() }, 1),
            (PagingPlan { updated: "changed".to_owned(), ..plan() }, 1),
            (PagingPlan { asks: json!(["changedAfter"]), ..plan() }, 1),
        ] {
            let mut position = Position::default();
            assert_eq!(read(plan(), &mut position, 9).await, (ROWS, 0));
            assert_eq!(read(changed, &mut position, 9).await, (0, readings));
            assert!(position.0["since"].is_string() && position.0.get("is_sought").is_none());
        }
    }

    #[tokio::test]
    async fn a_position_of_the_released_version_holds() {
        let mut position = Position(json!({ "since": "2017-07-03 09:00:47" }));
        assert_eq!(read(plan(), &mut position, 9).await, (3, 0));
    }
}
