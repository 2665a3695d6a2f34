//! Links between facts: a shared household, case, account or certificate.
//!
//! A link that joins more than [`MAX_LINKED_PERSONS`] persons is ignored, because the account of a village or care home says nothing about
//! any one of them. An allowance stays linked to its former accounts, since past payments went there.
//!
//! A stored link has the hash of an account as it was written, and the router records the bare number of each hyphenated
//! spelling. This module always uses the bare number, so links stored before a spelling was recorded all switch together and
//! none is separated.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;

use crate::unit::{Link, LinkedObjects};
use db::{Arg, Error, Row, Store};

/// Maximum number of persons that one household, case, account or certificate may link.
const MAX_LINKED_PERSONS: i64 = 40;

const OF_OBJECTS: &str = "SELECT l.object_id, l.kind, COALESCE(a.bare, l.value), l.gone FROM (SELECT value ->> 0 AS id FROM {rows}) g \
     CROSS JOIN fact_link l LEFT JOIN fact_account a ON a.written = l.value WHERE l.object_id = g.id AND l.kind <> 'person' \
     AND (l.gone <= $2 OR l.kind = 'account' AND (SELECT dataset FROM fact f WHERE f.object_id = l.object_id) = 'welfare-entitlement')";
const LINKED_OBJECTS: &str = "SELECT l.kind, l.value, l.object_id FROM (SELECT value ->> 0 AS kind, value ->> 1 AS link FROM {rows}) n \
     CROSS JOIN fact_link l WHERE l.kind = n.kind AND l.value = n.link \
     AND (l.gone = 0 OR l.kind = 'account' AND (SELECT dataset FROM fact f WHERE f.object_id = l.object_id) = 'welfare-entitlement')";
/// Selects the links that join few enough persons. Persons with and without an ID number are counted separately, because a
/// bank line knows its payee only by name and account, which creates a second person next to the beneficiary.
const SMALL_LINKS: &str = "SELECT n.kind, n.link FROM (SELECT value ->> 0 AS kind, value ->> 1 AS link FROM {rows}) n \
     WHERE (SELECT COALESCE(SUM(numbered), 0) <= $2 AND COALESCE(SUM(1 - numbered), 0) <= $2 FROM \
       (SELECT CASE WHEN EXISTS (SELECT 1 FROM person_identifier i WHERE i.person_key = keyed.person) THEN 1 ELSE 0 END AS numbered FROM \
         (SELECT DISTINCT COALESCE((SELECT r.new_key FROM person_redirect r WHERE r.old_key = p.value), p.value) AS person \
          FROM fact_link a CROSS JOIN fact_link p \
          WHERE a.kind = n.kind AND a.value = n.link AND p.object_id = a.object_id AND p.kind = 'person' LIMIT $3) keyed) persons)";

/// The links of objects, excluding links to persons.
#[derive(Default)]
pub(super) struct Links {
    pub all: FxHashMap<String, Vec<Link>>,
    /// The links in `all` that their object no longer states.
    pub former: FxHashMap<String, Vec<Link>>,
}

impl Links {
    /// Loads the links of these objects. `with_gone` also includes all former links.
    pub(super) async fn read(
        &mut self,
        store: &Store,
        objects: impl IntoIterator<Item = &String>,
        with_gone: bool,
    ) -> Result<(), Error> {
        let mut rows = store.read(OF_OBJECTS, &[Arg::rows(objects), i64::from(with_gone).into()]).await?;
        // Sort, because link order determines the order of evidence, which must not depend on the database's storage order.
        rows.sort_unstable_by(|one, other| order(one).cmp(&order(other)));
        rows.dedup_by(|one, other| (0..3).all(|column| one.str(column) == other.str(column)));
        for row in rows {
            let link = (row.text(1), row.text(2));
            if row.int(3) != 0 {
                self.former.entry(row.text(0)).or_default().push(link.clone());
            }
            self.all.entry(row.text(0)).or_default().push(link);
        }
        Ok(())
    }
}

fn order(row: &Row) -> (&str, &str, &str, i64) {
    (row.str(0), row.str(1), row.str(2), row.int(3))
}

/// Loads into `linked` the objects that share each link, skipping links that are already loaded.
pub(super) async fn load_linked_objects(
    store: &Store,
    links: impl IntoIterator<Item = &Link>,
    linked: &mut LinkedObjects,
) -> Result<(), Error> {
    let links: BTreeSet<&Link> = links.into_iter().filter(|link| !linked.contains_key(*link)).collect();
    if links.is_empty() {
        return Ok(());
    }
    let spellings = spellings(store, &links).await?;
    let bare = |link: &Link| spellings.get(link).unwrap_or(link).clone();
    let candidates: BTreeSet<&Link> = links.iter().copied().chain(spellings.keys()).collect();
    let small = store
        .read(SMALL_LINKS, &[Arg::rows(&candidates), MAX_LINKED_PERSONS.into(), (2 * MAX_LINKED_PERSONS + 1).into()])
        .await?;
    let mut small: BTreeSet<Link> = small.iter().map(|row| (row.text(0), row.text(1))).collect();
    // An account with too many persons is ignored in all its spellings.
    let large: BTreeSet<Link> = candidates.into_iter().filter(|link| !small.contains(*link)).map(bare).collect();
    small.retain(|link| !large.contains(&bare(link)));
    linked.extend(links.into_iter().map(|link| (link.clone(), Vec::new())));
    let mut rows = store.read(LINKED_OBJECTS, &[Arg::rows(small)]).await?;
    rows.sort_unstable_by(|one, other| one.str(2).cmp(other.str(2)));
    for row in rows {
        linked.entry(bare(&(row.text(0), row.text(1)))).or_default().push(row.text(2));
    }
    Ok(())
}

/// Maps each hyphenated spelling of these account links to its bare link.
async fn spellings(store: &Store, links: &BTreeSet<&Link>) -> Result<FxHashMap<Link, Link>, Error> {
    let accounts: Vec<&String> = links.iter().filter(|link| link.0 == "account").map(|link| &link.1).collect();
    if accounts.is_empty() {
        return Ok(FxHashMap::default());
    }
    let sql = "SELECT written, bare FROM fact_account WHERE bare IN (SELECT value ->> 0 FROM {rows})";
    let rows = store.read(sql, &[Arg::rows(accounts)]).await?;
    Ok(rows.iter().map(|row| (("account".to_owned(), row.text(0)), ("account".to_owned(), row.text(1)))).collect())
}
