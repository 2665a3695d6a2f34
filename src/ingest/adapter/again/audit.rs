//! Holding a source against what arrived from it: by a command, and once a night for every source.
//!
//! The books begin with what was read. Here the source is looked through from its start, and every row must have left something
//! in the hub: a record, another version of its object, or a dead letter. Of a table it must be the version that its row has now.

use std::{path::PathBuf, sync::Arc, time::Duration};

use rustc_hash::FxHasher;
use serde_json::{Value, json};

use super::{
    look::{Sight, look},
    order::{Asked, ask},
};
use crate::{
    ingest::AdapterContext,
    spec::{AdapterSpec, SourceKind},
};
use control::PauseTarget;
use db::{Error, Store};
use errors::{Fault, Faults};
use model::clock;
use settings::keys::Keys;
use sources::{BELOW_TOTAL, SourceContext, load};
use telemetry::log::redact_numbers;

/// What is missing may be on its way: it is looked for so often, with pauses.
const LOOKS: usize = 4;
const BETWEEN: Duration = Duration::from_secs(3);
/// The night's work begins at one o'clock, spread over three hours.
const FIRST: u64 = 3600;
const SPREAD: u64 = 3 * 3600;

/// One object as it was found last.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Found {
    pub system: String,
    pub object: String,
    pub at: i64,
    pub seen: i64,
    pub missing: i64,
    pub reason: String,
}

impl Found {
    /// Whether the source counts rows that its pages do not show, so that nobody can look for them.
    pub fn is_below_total(&self) -> bool {
        self.reason == BELOW_TOTAL.to_string()
    }
}

/// Looks through a source, and notes what of it never arrived.
///
/// # Errors
/// Source or store could not be read.
pub async fn audit(
    spec: &Arc<AdapterSpec>,
    object: Option<String>,
    store: &Store,
    keys: &Keys,
    context: &SourceContext,
) -> Result<Vec<Sight>, Vec<Fault>> {
    let asked = Asked { object, ..Asked::default() };
    let mut sights = look(spec, &asked, store, keys, context).await?;
    for _ in 1..LOOKS {
        if sights.iter().all(|sight| sight.missing == 0) {
            break;
        }
        tokio::time::sleep(BETWEEN).await;
        for sight in &mut sights {
            sight.look_again(store).await.map_err(|error| vec![error.fault()])?;
        }
    }
    let reason = |sight: &Sight| if sight.is_below_total { BELOW_TOTAL.to_string() } else { String::new() };
    let rows = sights.iter().map(|sight| json!([sight.object, sight.rows, sight.missing, reason(sight)])).collect();
    note(store, spec.slug.as_str(), rows).await.map_err(|error| vec![error.fault()])?;
    if asked.object.is_none() {
        forget_others(store, spec.slug.as_str(), &sights).await.map_err(|error| vec![error.fault()])?;
    }
    Ok(sights)
}

/// After a look through all objects: the failure of a night, which is noted without an object, and objects that are no more.
async fn forget_others(store: &Store, system: &str, sights: &[Sight]) -> Result<(), Error> {
    let objects: Vec<Value> = sights.iter().map(|sight| json!([sight.object])).collect();
    let sql = "DELETE FROM audit WHERE system = $2 AND object NOT IN (SELECT value ->> 0 FROM {rows})";
    store.write(sql, &[Value::Array(objects).to_string().into(), system.into()]).await.map(drop)
}

async fn note(store: &Store, system: &str, rows: Vec<Value>) -> Result<(), Error> {
    let sql = "INSERT INTO audit (system, object, at, seen, missing, reason) \
               SELECT $2, value ->> 0, $3, CAST(value ->> 1 AS BIGINT), CAST(value ->> 2 AS BIGINT), value ->> 3 FROM {rows} WHERE true \
               ON CONFLICT (system, object) DO UPDATE SET at = excluded.at, seen = excluded.seen, missing = excluded.missing, reason = excluded.reason";
    store.write(sql, &[Value::Array(rows).to_string().into(), system.into(), clock::millis().into()]).await.map(drop)
}

/// Notes that a poll has ended below the total of its server. It stands until an audit of the object finds otherwise.
pub(crate) async fn note_below_total(store: &Store, system: &str, object: &str) -> Result<(), Error> {
    let sql = "INSERT INTO audit (system, object, at, seen, missing, reason) VALUES ($1, $2, $3, 0, 0, $4) \
               ON CONFLICT (system, object) DO UPDATE SET reason = excluded.reason";
    store.write(sql, &[system.into(), object.into(), clock::millis().into(), BELOW_TOTAL.to_string().into()]).await.map(drop)
}

/// What was found last of every source.
///
/// # Errors
/// The store failed.
pub async fn found(store: &Store) -> Result<Vec<Found>, Error> {
    let rows = store.read("SELECT system, object, at, seen, missing, reason FROM audit ORDER BY system, object", &[]).await?;
    let found = |row: &db::Row| Found {
        system: row.text(0),
        object: row.text(1),
        at: row.int(2),
        seen: row.int(3),
        missing: row.int(4),
        reason: row.text(5),
    };
    Ok(rows.iter().map(found).collect())
}

/// Looks through a system every night until cancelled. It reads beside the normal reading and changes nothing.
pub async fn nightly(dir: PathBuf, context: SourceContext, shared: AdapterContext) {
    let Some(slug) = dir.file_name().map(|name| name.to_string_lossy().into_owned()) else { return };
    loop {
        clock::pause(until_next(&slug), &shared.cancel).await;
        if shared.cancel.is_cancelled() {
            return;
        }
        let folder = dir.clone();
        let spec = tokio::task::spawn_blocking(move || AdapterSpec::load(&folder)).await;
        let Ok(Ok(spec)) = spec else { continue };
        let spec = Arc::new(spec);
        let lists = has_lists(&spec);
        let paused = shared.orders.is_paused(PauseTarget::Adapter, &slug);
        if spec.kind == SourceKind::HttpPush || paused || !(spec.audited || lists) {
            continue;
        }
        let audited = tokio::select! {
            () = shared.cancel.cancelled() => return,
            audited = audit(&spec, None, &shared.store, &shared.keys, &context) => audited,
        };
        if let Err(faults) = audited {
            let reason = Faults(faults).to_string();
            tracing::warn!(system = %slug, reason, "the source could not be held against what arrived");
            let rows = vec![json!(["", 0, 0, redact_numbers(&reason)])];
            if let Err(error) = note(&shared.store, &slug, rows).await {
                tracing::debug!(%error, "the audit could not be noted");
            }
        }
        if lists {
            list(&shared.store, &shared.keys, &spec).await;
        }
    }
}

/// Asks for the list of last night, if nobody has. A hub that does not run at that hour would never delete anything.
/// The audit is not made up for: it changes nothing, and would begin anew with every start.
pub async fn missed_list(spec: &AdapterSpec, shared: &AdapterContext) {
    let slug = spec.slug.as_str();
    if !has_lists(spec) || shared.orders.is_paused(PauseTarget::Adapter, slug) {
        return;
    }
    match is_list_missed(&shared.store, slug, clock::millis()).await {
        Ok(true) => list(&shared.store, &shared.keys, spec).await,
        Ok(false) => {}
        Err(error) => tracing::warn!(system = slug, %error, "what vanished from the source is looked for later"),
    }
}

/// Not of a system that was first read after its time in the night: that waits for the next one.
async fn is_list_missed(store: &Store, slug: &str, now: i64) -> Result<bool, Error> {
    let today = clock::midnight(clock::second_of(now).date()) + i64::try_from(second_of_night(slug)).unwrap_or_default() * 1000;
    let last = if today <= now { today } else { today - clock::DAY_MS };
    let sql = "SELECT 1 FROM source_turn WHERE system = $1 AND at > 0 AND since < $2 \
               AND NOT EXISTS (SELECT 1 FROM reread WHERE system = $1 AND listing = 1 AND asked_at >= $2)";
    Ok(!store.read(sql, &[slug.into(), last.into()]).await?.is_empty())
}

fn has_lists(spec: &AdapterSpec) -> bool {
    !matches!(spec.kind, SourceKind::File | SourceKind::HttpPush)
        && spec.objects.iter().any(|object| load::has_options(&object.options))
}

/// What vanished is found by a reading that notes all keys.
async fn list(store: &Store, keys: &Keys, spec: &AdapterSpec) {
    let asked = Asked { deletions: true, ..Asked::default() };
    if let Err(fault) = ask(store, keys, spec, &asked, "the hub").await {
        tracing::warn!(system = %spec.slug, code = %fault.code, "what vanished from the source is looked for tomorrow");
    }
}

/// Each system has a time of its own in the night, in seconds after midnight.
fn second_of_night(slug: &str) -> u64 {
    use std::hash::{Hash, Hasher};
    let mut hasher = FxHasher::default();
    slug.hash(&mut hasher);
    FIRST + hasher.finish() % SPREAD
}

/// Time until the next look.
fn until_next(slug: &str) -> Duration {
    let (now, day) = (clock::in_china(clock::now()), 86_400);
    let second = u64::from(now.hour()) * 3600 + u64::from(now.minute()) * 60 + u64::from(now.second());
    let at = second_of_night(slug);
    Duration::from_secs(if at > second { at - second } else { at + day - second })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A hub that was switched off at night, or ran as a job, never deleted what had left its sources.
    #[tokio::test]
    async fn the_list_of_a_night_without_a_hub_is_made_up_for_once() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let at = |hour: i64| clock::beginning_of("2017-07-03").unwrap() + hour * 3_600_000;
        let is_missed = async |hour: i64| is_list_missed(&store, "toy", at(hour)).await.unwrap();
        assert!(!is_missed(8).await, "it was never read");
        store.write("INSERT INTO source_turn VALUES ('toy', $1, $1, '')", &[at(8).into()]).await.unwrap();
        assert_eq!([is_missed(17).await, is_missed(24).await, is_missed(32).await], [false, false, true]);
        let sql = "INSERT INTO reread (id, system, object, turn, since, file, deliver, listing, state, position, seen, sent, mended, \
                   refused, reason, asked_at, at) VALUES ('r', 'toy', 'PAY', 0, '', '', 0, 1, 'done', 'null', 0, 0, 0, 0, '', $1, $1)";
        store.write(sql, &[at(32).into()]).await.unwrap();
        assert_eq!([is_missed(33).await, is_missed(48).await, is_missed(72).await], [false, false, true]);
    }
}
