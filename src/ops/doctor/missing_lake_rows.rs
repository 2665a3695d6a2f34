//! Reports rows that the lake lost after their delivery receipt, as recorded by the lake writer. Reconciliation does not
//! reveal them.

use super::{Category::Disk, Check, Finding, history::query_database};
use backfill::BackfillJob;
use db::{Error, Store};
use lake::MissingRows;
use model::{
    agreements::partner::{Partner, Transport},
    clock,
};
use settings::Config;

pub(super) fn check(config: &Config, partners: &[Partner]) -> Check {
    let partner = partners.iter().find(|partner| matches!(partner.transport, Transport::Lake));
    let (url, slug) = (config.store_url(), partner.map(|partner| partner.slug.clone()));
    let root = config.lake_url();
    Check::with_database(Disk, "the rows of the lake", async move {
        let Some(slug) = slug else { return Ok(Vec::new()) };
        query_database(&url, move |store| async move {
            match lake::check_mounted(&root, &store).await.map_err(|error| error.fault()) {
                Err(fault) if fault.code == lake::NOT_MOUNTED => Ok(vec![Finding::fault(Disk, &fault)]),
                // Other checks report an invalid `lake.url` and a failing database.
                _ => inspect(store, slug).await,
            }
        })
        .await
    })
}

async fn inspect(store: Store, slug: String) -> Result<Vec<Finding>, Error> {
    let missing = lake::missing(&store).await?;
    let jobs = backfill::list(&store, Some(slug.as_str())).await?;
    let finding = |rows: &MissingRows| {
        let since = since(rows, &jobs);
        (!jobs.iter().any(|job| repairs_loss(job, rows, &since))).then(|| missing_rows_finding(rows, &slug, &since))
    };
    Ok(missing.iter().filter_map(finding).collect())
}

/// Returns the `--since` date for a backfill that would restore the `rows` missing from the data lake, or an empty string for
/// all data.
///
/// That is the day before the first missing row was written, because backfills select by the day a record was read. If a
/// backfill in `jobs` ran while the rows were written, its own `since` is used if earlier.
fn since(rows: &MissingRows, jobs: &[BackfillJob]) -> String {
    let begin = rows.first - clock::DAY_MS;
    let overlapping = jobs.iter().filter(|job| job.asked_at <= rows.last && job.at >= begin);
    overlapping.map(|job| job.since.clone()).fold(clock::day_of(begin), Ord::min)
}

/// Returns whether the backfill `job` restored the `rows` missing from the data lake. It must be finished, not limited to one
/// agreement, requested after the last missing row was written, and go back to `since`.
///
/// `rows.perhaps_older` is ignored, because the lake's log eventually forgets the batches before every loss, even a repaired
/// one.
fn repairs_loss(job: &BackfillJob, rows: &MissingRows, since: &str) -> bool {
    job.state == "done" && job.agreement.is_empty() && job.asked_at > rows.last && job.since.as_str() <= since
}

fn missing_rows_finding(rows: &MissingRows, slug: &str, since: &str) -> Finding {
    let older = if rows.perhaps_older { ", and perhaps older ones" } else { "" };
    let message = format!(
        "table `{}` of the lake lacks {} rows that have a receipt, written from {} to {}{older}",
        rows.dataset,
        rows.rows,
        clock::day_of(rows.first),
        clock::day_of(rows.last)
    );
    let since = if rows.perhaps_older || since.is_empty() { String::new() } else { format!(" --since {since}") };
    let hint = format!(
        "stop the hub and restore a lake backup that has them. Without a backup, run `civilhub partner backfill {slug}{since}`"
    );
    Finding::warn(Disk, lake::MISSING, message, hint)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn missing_rows_are_reported_until_a_backfill_covers_them() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let at = clock::beginning_of("2017-07-03").unwrap();
        let sql = "INSERT INTO lake_batch VALUES ($1, 'person', 'a', 1, 'done', -2, 7, 0)";
        store.write(sql, &[(at << 20).into()]).await.unwrap();
        let found = inspect(store.clone(), "lake".to_owned()).await.unwrap();
        assert!(found[0].message.contains("lacks 7 rows") && found[0].hint.ends_with("lake --since 2017-07-02`"), "{found:?}");
        let sql = "INSERT INTO backfill (id, partner, agreement, since, state, last, pack, slot, seen, sent, asked_at, at) \
                   VALUES ($1, 'lake', '', $2, $3, 0, 0, 0, 0, 0, $4, 0)";
        for (id, day, state, requested_at, expected) in [
            ("before", "", "done", at - 1, 1),
            ("stopped", "", "stopped", at + 1, 1),
            ("too-few", "2017-07-04", "done", at + 1, 1),
            ("as-told", "2017-07-02", "done", at + 1, 0),
        ] {
            store.write(sql, &[id.into(), day.into(), state.into(), requested_at.into()]).await.unwrap();
            assert_eq!(inspect(store.clone(), "lake".to_owned()).await.unwrap().len(), expected, "{id}");
        }
    }

    async fn hints(store: &Store) -> Vec<String> {
        inspect(store.clone(), "lake".to_owned()).await.unwrap().into_iter().map(|finding| finding.hint).collect()
    }

    /// A backfill with a later start date would send nothing and still clear the warning.
    #[tokio::test]
    async fn rows_lost_from_a_backfill_need_one_that_goes_as_far_back() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let at = clock::beginning_of("2017-07-03").unwrap();
        let sql = "INSERT INTO lake_batch VALUES ($1, 'person', 'a', 1, 'done', -2, 7, 0)";
        store.write(sql, &[(at << 20).into()]).await.unwrap();
        let sql = "INSERT INTO backfill (id, partner, agreement, since, state, last, pack, slot, seen, sent, asked_at, at) \
                   VALUES ($1, 'lake', '', $2, 'done', 0, 0, 0, 7, 7, $3, $3)";
        for (id, day, requested_at, end) in [
            ("long-ago", "", at - 2 * clock::DAY_MS, "lake --since 2017-07-02`"),
            ("of-a-year", "2016-07-01", at - 2, "lake --since 2016-07-01`"),
            ("of-all", "", at - 1, "backfill lake`"),
            ("too-few", "2017-07-02", at + 1, "backfill lake`"),
        ] {
            store.write(sql, &[id.into(), day.into(), requested_at.into()]).await.unwrap();
            assert!(hints(&store).await[0].ends_with(end), "{id}");
        }
        store.write(sql, &["as-told".into(), "".into(), (at + 2).into()]).await.unwrap();
        assert!(hints(&store).await.is_empty());
    }

    /// The intent log covers only 90 days, but the table may have lost years of data.
    #[tokio::test]
    async fn a_table_that_lacks_the_oldest_known_batch_needs_all_records() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let at = clock::beginning_of("2017-07-03").unwrap() << 20;
        let sql = "INSERT INTO lake_batch VALUES ($1, 'person', 'a', 9, 'done', -2, 7, 0)";
        store.write(sql, &[at.into()]).await.unwrap();
        assert!(hints(&store).await[0].ends_with("backfill lake`"));
        let sql = "INSERT INTO lake_batch VALUES ($1, 'person', 'a', 8, 'done', 8, 7, 0)";
        store.write(sql, &[(at - 1).into()]).await.unwrap();
        assert!(hints(&store).await[0].ends_with("lake --since 2017-07-02`"));
    }
}
