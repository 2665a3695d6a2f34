//! Invalidates a stored position when the adapter's paging options have changed.
//!
//! A change time is meaningless for another list or field, and a page number for another page size. Rows would be skipped,
//! and a full load would delete them. The poll therefore only seeks its new position, and a reread publishes the changes.

use super::{PageFetcher, Sweep, SweepPosition};
use crate::{Position, window::fingerprint};

impl<P: PageFetcher> Sweep<P> {
    /// Decodes a stored polling position, and resets it if it was saved under different list or paging options. A position
    /// without a fingerprint of the options is accepted as it is.
    pub(super) fn decode_position(&self, position: &Position) -> SweepPosition {
        let (plan, stored) = (&self.plan, serde_json::from_value::<SweepPosition>(position.0.clone()).unwrap_or_default());
        let list = fingerprint(&plan.shown, &(&plan.updated, &plan.start, plan.first_page, &plan.query_options));
        let pages = fingerprint("", &(plan.page_size, plan.cursor));
        let is_mid_sweep = stored.page.is_some() || stored.cursor.is_some();
        let is_invalid = stored.of.is_some_and(|previous| previous.0 != list || (is_mid_sweep && previous.1 != pages));
        let stored = if is_invalid { SweepPosition { is_sought: true, ..SweepPosition::default() } } else { stored };
        SweepPosition { of: Some((list, pages)), high: stored.high.filter(|high| !self.is_far_ahead(*high)), ..stored }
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

    /// A fake API with one row per second and the given page size.
    struct RowPerSecond(u64);

    #[async_trait]
    impl PageFetcher for RowPerSecond {
        async fn page(&self, since: Option<&str>, page_ref: &PageRef) -> Result<Page, Error> {
            let PageRef::Number(page) = page_ref else { return Ok(Page::PastEnd) };
            let all = (0..ROWS).map(|no| (no, format!("2017-07-03 09:00:{no:02}")));
            let matching = all.filter(|(_, at)| since.is_none_or(|since| at.as_str() >= since));
            let shown = matching.zip(0_u64..).filter(|(_, index)| index / self.0 + 1 == *page);
            let rows = shown.map(|((no, at), _)| (no, Ok(json!({ "no": no, "at": at, "changed": at })))).collect();
            Ok(Page::Rows(rows, NextPage::Numbered { total: None }))
        }
    }

    /// Reads until the poll ends, at most `reads` times. Returns the number of rows and of full rereads requested.
    async fn read(plan: PagingPlan, position: &mut Position, reads: usize) -> (u64, u64) {
        let pages = RowPerSecond(plan.page_size);
        let (mut sweep, mut rows, mut rereads) = (Sweep::new(plan, pages), 0, 0);
        for _ in 0..reads {
            let batch = sweep.read(position, 1000).await.unwrap();
            rereads += u64::from(batch.requests_full_reread());
            (*position, rows) = (batch.next, rows + batch.rows.len() as u64);
            if !batch.more {
                break;
            }
        }
        (rows, rereads)
    }

    /// A stored page number is meaningless after `page_size` changes.
    #[tokio::test]
    async fn changing_the_page_size_mid_sweep_requests_a_reread() {
        let mut position = Position::default();
        assert_eq!(read(plan(), &mut position, 1).await, (20, 0));
        assert_eq!(read(PagingPlan { page_size: 2, ..plan() }, &mut position, 1).await, (0, 0));
        assert_eq!(read(PagingPlan { page_size: 2, ..plan() }, &mut position, 9).await, (0, 1), "also after a restart");
        assert_eq!(read(PagingPlan { page_size: 5, ..plan() }, &mut position, 9).await, (0, 0), "between sweeps no page is kept");
    }

    /// A reread delivers the older rows of the new list. A poll would count rows that were already delivered twice.
    #[tokio::test]
    async fn changing_the_list_requests_a_reread() {
        for (changed, rereads) in [
            (PagingPlan { overlap: 1, ..plan() }, 0),
            (PagingPlan { shown: "all".to_owned(), ..plan() }, 1),
            (PagingPlan { updated: "changed".to_owned(), ..plan() }, 1),
            (PagingPlan { query_options: json!(["changedAfter"]), ..plan() }, 1),
        ] {
            let mut position = Position::default();
            assert_eq!(read(plan(), &mut position, 9).await, (ROWS, 0));
            assert_eq!(read(changed, &mut position, 9).await, (0, rereads));
            assert!(position.0["since"].is_string() && position.0.get("is_sought").is_none());
        }
    }

    #[tokio::test]
    async fn accepts_a_position_without_a_fingerprint() {
        let mut position = Position(json!({ "since": "2017-07-03 09:00:47" }));
        assert_eq!(read(plan(), &mut position, 9).await, (3, 0));
    }
}
