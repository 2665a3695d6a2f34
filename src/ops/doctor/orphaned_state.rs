//! Finds state in the database that was orphaned by a change to an adapter or partner file. Reconciliation does not reveal
//! it.

use std::sync::Arc;

use super::{
    Category::{Partners, Sources},
    Check, Finding,
    history::query_database,
};
use adapter::spec::AdapterSpec;
use db::{Error, Store};
use errors::Code;
use model::{
    agreements::partner::{Partner, Transport},
    clock,
};
use settings::Config;
use sources::load::LoadConfig;

/// Error code: full load keys are stored under a name that no source object uses any more.
pub const FORMER_KEYS: Code = Code::new(8278);
/// Error code: deliveries remain in the mailbox of a partner that no longer uses it.
pub const FORMER_MAILBOX: Code = Code::new(8290);

/// How long orphaned state is reported, in milliseconds. It stays in the database even if the problem was solved another way.
const REPORT_FOR_MS: i64 = 90 * clock::DAY_MS;

pub(super) fn check(config: &Config, adapters: &[Arc<AdapterSpec>], partners: &[Partner]) -> Check {
    let fetching: Vec<String> = partners.iter().filter(|partner| fetches(partner)).map(|partner| partner.slug.clone()).collect();
    let (url, adapters, only) = (config.store_url(), adapters.to_vec(), config.hub.partners.clone());
    // Partners excluded by `hub.partners` are not loaded, so they cannot be assessed.
    let is_former = move |partner: &str| {
        fetching.iter().all(|slug| slug != partner) && (only.is_empty() || only.iter().any(|slug| slug == partner))
    };
    Check::with_database(Sources, "orphaned state", async move {
        query_database(&url, move |store| inspect(store, adapters, is_former)).await
    })
}

async fn inspect(store: Store, adapters: Vec<Arc<AdapterSpec>>, is_former: impl Fn(&str) -> bool) -> Result<Vec<Finding>, Error> {
    let mut findings = mailboxes(&store, is_former).await?;
    for spec in adapters {
        let names = keys_of(&spec);
        findings.extend(keys(&store, spec.slug.as_str(), &names).await?);
    }
    Ok(findings)
}

/// Returns the names of the adapter's key sets. A key set stores the record keys that a full load has seen, so that the next
/// load can detect deleted records.
fn keys_of(spec: &AdapterSpec) -> Vec<String> {
    let loads =
        spec.objects.iter().filter_map(|object| LoadConfig::take(&object.name, &mut object.options.clone()).ok().flatten());
    loads.map(|loads| loads.keys).collect()
}

/// Returns whether a partner uses a mailbox, for deliveries or for verification queries.
fn fetches(partner: &Partner) -> bool {
    matches!(partner.transport, Transport::Mailbox(_)) || (partner.answers.is_some() && partner.query.is_none())
}

/// Warns about key sets of `system` that seem to be left over from a renamed table or file pattern. A key set holds the record
/// keys by which full loads detect deletions.
///
/// A recently used set is reported if it is not among the current `names`, and one of those had no load before its last. A
/// table or pattern that was only removed has no such successor.
async fn keys(store: &Store, system: &str, names: &[String]) -> Result<Vec<Finding>, Error> {
    let rows = sources::repository::loads::key_set_uses(store, system).await?;
    let has_successor = |last: i64| names.iter().any(|name| !rows.iter().any(|row| row.name == *name && row.first_at <= last));
    let former = rows.iter().filter(|row| !names.contains(&row.name));
    let findings = former.filter(|row| row.last_at > clock::millis() - REPORT_FOR_MS && has_successor(row.last_at)).map(|row| {
        let name = &row.name;
        let message = format!(
            "no object of source `{system}` uses the key set `{name}` any more, so its records are not deleted when \
                 they disappear"
        );
        Finding::warn(Sources, FORMER_KEYS, message, format!("if the object was renamed, give it `keys = \"{name}\"`"))
    });
    Ok(findings.collect())
}

async fn mailboxes(store: &Store, is_former: impl Fn(&str) -> bool) -> Result<Vec<Finding>, Error> {
    let rows = dispatcher::repository::mailbox::waiting_in_recent_mailboxes(store, clock::millis() - REPORT_FOR_MS).await?;
    let findings = rows.iter().filter(|(partner, _)| is_former(partner)).map(|(partner, count)| {
        let message = format!(
            "{count} deliveries remain in the mailbox of partner `{partner}`, which now has another transport or no \
                 partner file"
        );
        let hint = format!(
            "ask the partner to fetch them (`/v1/events`), or run `civilhub partner backfill {partner}`, which sends \
             everything except deletes"
        );
        Finding::warn(Partners, FORMER_MAILBOX, message, hint)
    });
    Ok(findings.collect())
}

#[cfg(test)]
mod tests {
    use db::Arg;

    use super::*;

    fn ago(days: i64) -> Arg {
        (clock::millis() - days * clock::DAY_MS).into()
    }

    /// After an object is renamed, records missing from its next file would stay at the receivers.
    #[tokio::test]
    async fn reports_a_key_set_that_was_replaced_by_another_name() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let sql = "INSERT INTO full_load (system, object, id, keys, file, state, sequence, occurred_at, unread, max_drop, known, vanished, \
                   deleted, at, note) VALUES ('toy', $1, $2, $1, '', 'done', 0, '', 0, 0, 0, 0, 0, $3, '')";
        for (name, days) in [("ANCIENT", 100_i64), ("A", 40), ("B", 41), ("B", 9), ("NEW", 2)] {
            store.write(sql, &[name.into(), days.to_string().into(), ago(days)]).await.unwrap();
        }
        for (names, expected) in [(["B", "NEW"], 1), (["B", "UNREAD"], 1), (["B", "B"], 0), (["A", "B"], 0)] {
            let findings = keys(&store, "toy", &names.map(str::to_owned)).await.unwrap();
            assert_eq!(findings.iter().filter(|finding| finding.message.contains("`A`")).count(), expected, "{names:?}");
            assert!(!findings.iter().any(|finding| finding.message.contains("`ANCIENT`")));
        }
        let back = keys(&store, "toy", &["A".to_owned(), "B".to_owned()]).await.unwrap();
        assert!(back.is_empty(), "restoring the name clears the warning");
    }

    /// These deliveries count as delivered, but a webhook partner never fetches them.
    #[tokio::test]
    async fn reports_a_mailbox_whose_partner_has_another_transport() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        for (partner, acknowledged, days) in [("called", 1_i64, 1), ("fetches", 1, 1), ("emptied", 3, 1), ("ancient", 1, 100)] {
            let head = "INSERT INTO mailbox_head (partner, cursor, acknowledged, skipped) VALUES ($1, 3, $2, 0)";
            store.write(head, &[partner.into(), acknowledged.into()]).await.unwrap();
            let last = "INSERT INTO mailbox (partner, cursor, delivery_id, size, body, at) VALUES ($1, 3, $1, 1, '', $2)";
            store.write(last, &[partner.into(), ago(days)]).await.unwrap();
        }
        let findings = mailboxes(&store, |partner| partner != "fetches").await.unwrap();
        assert_eq!(findings.len(), 1);
        assert!(
            findings[0].message.starts_with("2 deliveries remain in the mailbox of partner `called`"),
            "{}",
            findings[0].message
        );
    }
}
