//! Rows that the lake has lost after their receipt, as its writer has noted them. The books balance all the same.

use super::{Category::Disk, Check, Finding, history::ask};
use base::{
    clock,
    config::Config,
    govern::partner::{Partner, Transport},
};
use lake::Missing;
use pipeline::backfill::{self, Order};
use store::{Error, Store};

pub(super) fn check(config: &Config, partners: &[Partner]) -> Check {
    let partner = partners.iter().find(|partner| matches!(partner.transport, Transport::Lake));
    let (url, slug) = (config.store_url(), partner.map(|partner| partner.slug.clone()));
    Check::asking(Disk, "the rows of the lake", async move {
        let Some(slug) = slug else { return Ok(Vec::new()) };
        ask(&url, move |store| look(store, slug)).await
    })
}

async fn look(store: Store, slug: String) -> Result<Vec<Finding>, Error> {
    let missing = lake::missing(&store).await?;
    let orders = backfill::list(&store, Some(slug.as_str())).await?;
    Ok(missing.iter().filter(|rows| !orders.iter().any(|order| makes_good(order, rows))).map(|rows| told(rows, &slug)).collect())
}

/// A back-fill goes by the day on which a record was read, which may be that before it was written.
fn since(rows: &Missing) -> String {
    clock::day_of(rows.first - clock::DAY_MS)
}

fn makes_good(order: &Order, rows: &Missing) -> bool {
    order.state == "done" && order.agreement.is_empty() && order.asked_at > rows.last && order.since <= since(rows)
}

fn told(rows: &Missing, slug: &str) -> Finding {
    let message = format!(
        "table `{}` of the lake lacks {} rows that have a receipt, written from {} to {}",
        rows.dataset,
        rows.rows,
        clock::day_of(rows.first),
        clock::day_of(rows.last)
    );
    let hint = format!(
        "stop the hub and put back a copy of the lake that has them; without one, `civilhub partner backfill {slug} --since {}`",
        since(rows)
    );
    Finding::warn(Disk, lake::MISSING, message, hint)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn missing_rows_are_told_until_a_back_fill_has_covered_them() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let at = clock::beginning_of("2017-07-03").unwrap();
        let sql = "INSERT INTO lake_batch VALUES ($1, 'person', 'a', 1, 'done', -2, 7, 0)";
        store.write(sql, &[(at << 20).into()]).await.unwrap();
        let found = look(store.clone(), "lake".to_owned()).await.unwrap();
        assert!(found[0].message.contains("lacks 7 rows") && found[0].hint.ends_with("lake --since 2017-07-02`"), "{found:?}");
        let sql = "INSERT INTO backfill (id, partner, agreement, since, state, last, pack, slot, seen, sent, asked_at, at) \
                   VALUES ($1, 'lake', '', $2, $3, 0, 0, 0, 0, 0, $4, 0)";
        for (id, day, state, asked, left) in [
            ("before", "", "done", at - 1, 1),
            ("stopped", "", "stopped", at + 1, 1),
            ("too-few", "2017-07-04", "done", at + 1, 1),
            ("as-told", "2017-07-02", "done", at + 1, 0),
        ] {
            store.write(sql, &[id.into(), day.into(), state.into(), asked.into()]).await.unwrap();
            assert_eq!(look(store.clone(), "lake".to_owned()).await.unwrap().len(), left, "{id}");
        }
    }
}
