//! Tests of rejected or unreadable pages that are followed by more rows.

use async_trait::async_trait;
use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::json;

use super::{NextPage, Page, PageFetcher, PageRef, Sweep};
use crate::{
    Batch, Error, Position, Source,
    load::LoadConfig,
    web::{client::status_error, plan::PagingPlan, tests::plan},
};
use errors::Fault;
use formats::{BadRow, jsonfile, xml};

/// A fake API that serves pages from a function of the page number.
struct Numbered<F>(F);

#[async_trait]
impl<F: Fn(u64) -> Result<Page, Error> + Send + Sync> PageFetcher for Numbered<F> {
    async fn page(&self, _: Option<&str>, page_ref: &PageRef) -> Result<Page, Error> {
        if let PageRef::Number(page) = page_ref { (self.0)(*page) } else { Ok(Page::PastEnd) }
    }
}

/// Builds page `number` of a list of `rows` rows, with ten rows per page.
fn page(number: u64, rows: u64, total: Option<u64>) -> Page {
    let rows = ((number - 1) * 10..rows.min(number * 10)).map(|no| (no, Ok(json!({ "no": no, "at": "2017-07-03 09:00:00" }))));
    Page::Rows(rows.collect(), NextPage::Numbered { total })
}

async fn read(pages: impl Fn(u64) -> Result<Page, Error> + Send + Sync) -> Batch {
    let loads = LoadConfig::of_table("PAY", &mut "load = 'full'".parse().unwrap()).unwrap();
    Sweep::new(PagingPlan { page_size: 10, loads, ..plan() }, Numbered(pages)).read(&Position::default(), 1000).await.unwrap()
}

/// Tests a server that hides one row of a page and fails on the next page. The rows that were never read must not be treated as
/// deleted without a warning.
#[tokio::test]
async fn error_after_a_short_page_deletes_only_if_the_total_is_reached() {
    for (total, expected) in [(None, (true, false, true)), (Some(200), (true, true, false)), (Some(19), (false, false, true))] {
        let batch = read(|at| if at > 2 { Err(Error::Refused(status_error(400))) } else { Ok(page(at, 19, total)) }).await;
        let has_moved = batch.next.0["since"].is_string();
        assert_eq!(batch.rows.len(), 19);
        assert_eq!((batch.load.unwrap().has_gaps, batch.is_below_total, has_moved), expected, "{total:?}");
    }
}

/// Unreadable pages must not silently stop the paging.
#[tokio::test]
async fn skips_unreadable_pages_until_the_total_is_reached() {
    for (total, rows, is_reported) in [(Some(60), 40, false), (None, 10, true)] {
        let unreadable = || Page::Unreadable(vec![Fault::new(jsonfile::SHAPE, "no list")]);
        let batch = read(|at| Ok(if matches!(at, 2 | 3) { unreadable() } else { page(at, 60, total) })).await;
        assert_eq!((batch.rows.len(), batch.bad.len()), (rows, 2));
        assert_eq!(batch.bad.iter().any(|bad| bad.faults[0].message.contains("later pages")), is_reported);
    }
}

/// The dead letter needs the raw row, so that the row can be identified.
#[tokio::test]
async fn reports_an_unreadable_row_with_its_content_and_page() {
    let unread = || Err(BadRow::new(4, vec![Fault::new(xml::PATH, "unread")], b"<r>A&B</r>"));
    let rows = || vec![(1, unread()), (2, Ok(json!({ "no": 7 })))];
    let batch =
        read(|at| Ok(if at == 1 { Page::Rows(rows(), NextPage::Numbered { total: Some(2) }) } else { Page::PastEnd })).await;
    let raw: Vec<&str> = batch.bad.iter().map(|bad| bad.raw.as_str()).collect();
    assert_eq!(raw, [STANDARD.encode("<r>A&B</r>"), STANDARD.encode(r#"{"no":7}"#)]);
    assert!(batch.bad.iter().all(|bad| bad.faults[0].message.ends_with("(on page 1)")));
}
