//! Validates a reread request, and stores it as one job per object and a ledger entry.

use std::sync::Arc;

use serde_json::json;

use crate::{
    repository::rereads::{self, NewReread},
    spec::{AdapterSpec, ObjectSpec, SourceKind},
};
use db::{Error, Store, restored};
use errors::{Code, Fault};
use ledger::{Kind, actor::operator_entry, chain::append_shared};
use model::{clock, event::Occurrence};
use settings::keys::Keys;
use sources::load;
use telemetry::log::redact_numbers;

/// The reread request is invalid, or names something that the source does not have.
pub const INVALID_REQUEST: Code = Code::new(3580);

/// The scope and options of a reread.
#[derive(Debug, Clone, Default)]
pub struct RereadRequest {
    /// The source object (table or file pattern) to reread. `None` means all of the adapter's source objects.
    pub object: Option<String>,
    /// Where to start: a time, or a value of the source's counter.
    pub since: Option<String>,
    /// A file name pattern, with `*` and `?`.
    pub file: Option<String>,
    /// Also redeliver unchanged records.
    pub deliver: bool,
    /// Delete records that the source no longer has. Applies to non-file objects with `load = "full"`.
    pub deletions: bool,
}

/// Validates a reread request and returns the names of the adapter's source objects (tables or file patterns) that it selects.
///
/// # Errors
/// The request is not valid for this system.
pub(super) fn objects(spec: &AdapterSpec, request: &RereadRequest) -> Result<Vec<String>, Fault> {
    let invalid = |text: String| Fault::new(INVALID_REQUEST, text);
    let is_eligible = |object: &&ObjectSpec| !request.deletions || load::has_options(&object.options);
    let all: Vec<String> = spec.objects.iter().filter(is_eligible).map(|object| object.name.clone()).collect();
    let is_partial = request.since.is_some() || request.file.is_some();
    if request.deletions
        && (all.is_empty() || is_partial || !matches!(spec.kind, SourceKind::Sql | SourceKind::HttpPull | SourceKind::Soap))
    {
        let fault = invalid(format!("a reread cannot detect deleted rows in `{}`", spec.slug));
        return Err(fault.expected("a table or polled object with `load = \"full\"`, read from its start"));
    }
    if request.file.is_some() && spec.kind != SourceKind::File {
        return Err(invalid(format!("`{}` is not a file source", spec.slug))
            .hint("omit `--file`, and use `--since` to start from a later point"));
    }
    let may_have_counter = || spec.kind == SourceKind::Sql;
    if let Some(since) =
        request.since.as_deref().filter(|since| sources::parse_time_millis(since).is_none() && !may_have_counter())
    {
        let fault = invalid(format!("`{}` is not a valid date or time", since.escape_debug()));
        return Err(fault.expected("`2017-07-03` or `2017-07-03 09:00:00`"));
    }
    let is_selected = |object: &&ObjectSpec| request.object.as_ref().is_none_or(|name| *name == object.name);
    let counted = spec.objects.iter().filter(is_selected).find(|object| sources::sql::has_counter(&object.options));
    if let Some(object) = counted.filter(|_| request.since.as_deref().and_then(sources::parse_time_millis).is_some()) {
        let fault = invalid(format!("`{}` is polled by a counter, so `--since` cannot be a date", object.name));
        return Err(fault.expected("a value of its `watermark` column").hint("omit `--since` to read it from the start"));
    }
    match &request.object {
        None => Ok(all),
        // Objects that share their keys form one full load. Reading only some of them would delete nothing.
        Some(object) if request.deletions && all.contains(object) => {
            let keys = |name: &str| spec.object(name).and_then(|object| load::keys_of(name, &object.options));
            Ok(all.iter().filter(|name| keys(name.as_str()) == keys(object.as_str())).cloned().collect())
        }
        Some(object) if all.contains(object) => Ok(vec![object.clone()]),
        Some(object) if spec.objects.iter().any(|known| known.name == *object) => {
            let fault = invalid(format!("a reread cannot detect deleted rows in `{object}`"));
            Err(fault.expected(format!("an object with `load = \"full\"`: {}", all.join(", "))))
        }
        Some(object) => Err(invalid(format!("`{}` has no object `{}`", spec.slug, object.escape_debug())).suggest_closest(
            object,
            &all,
            "see its `adapter.toml`",
        )),
    }
}

/// Queues a reread of a source system for a running hub, and writes the requester `who` to the ledger. Returns the reread's id,
/// or `None` if the same reread is already running.
///
/// # Errors
/// The request is not valid for this system, or the database failed.
pub async fn request_reread(
    store: &Store,
    keys: &Keys,
    spec: &AdapterSpec,
    request: &RereadRequest,
    who: &str,
) -> Result<Option<String>, Fault> {
    let objects = objects(spec, request)?;
    insert_jobs(store, keys, spec.slug.as_str(), &objects, request, who, None).await.map_err(|error| error.fault())
}

/// Queues one reread per system for the latest database restore. Normal polling cannot recover records that were waiting for a
/// router when the backup was taken, or files that were archived since.
///
/// # Errors
/// The database failed.
pub async fn after_restore(store: &Store, keys: &Keys, specs: &[Arc<AdapterSpec>]) -> Result<(), Error> {
    let Some(at) = restored::last(store).await? else { return Ok(()) };
    for spec in specs {
        let objects: Vec<String> = spec.objects.iter().map(|object| object.name.clone()).collect();
        insert_jobs(store, keys, spec.slug.as_str(), &objects, &RereadRequest::default(), "the hub", Some(at)).await?;
    }
    Ok(())
}

/// Whether the reread of a source system that the latest database restore triggered is still unfinished. Returns `false` if the
/// database was never restored.
pub(super) async fn is_restoring(store: &Store, system: &str) -> Result<bool, Error> {
    let Some(at) = restored::last(store).await? else { return Ok(false) };
    let id = reread_id(system, &restore_cause(at, system));
    rereads::is_open(store, &id).await
}

fn restore_cause(at: i64, system: &str) -> String {
    format!("restored/{at}/{system}")
}

fn reread_id(system: &str, cause: &str) -> String {
    Occurrence::derive(&system.into(), cause).as_str()[..12].to_owned()
}

/// Inserts one reread job per source object and a ledger entry. Returns the reread's id, or `None` for a duplicate.
///
/// `restore` is the time of the database restore that caused the reread. Such a reread is deduplicated by its id only, because
/// a reread that was running when the backup was taken may already be past the lost rows.
async fn insert_jobs(
    store: &Store,
    keys: &Keys,
    system: &str,
    objects: &[String],
    request: &RereadRequest,
    who: &str,
    restore: Option<i64>,
) -> Result<Option<String>, Error> {
    let (since, file) = (request.since.clone().unwrap_or_default(), request.file.clone().unwrap_or_default());
    let now = clock::millis();
    let cause = restore.map_or_else(|| format!("again/{now}/{objects:?}/{since}/{file}"), |at| restore_cause(at, system));
    let id = reread_id(system, &cause);
    let reread = NewReread {
        id: &id,
        system,
        objects,
        since: &since,
        file: &file,
        deliver: request.deliver,
        deletions: request.deletions,
        is_deduplicated_by_id: restore.is_some(),
        asked_at: now,
    };
    let mut tx = store.begin().await?;
    if !rereads::insert_jobs(&mut tx, &reread).await? {
        return Ok(None);
    }
    // A file name may contain a citizen's ID number.
    let body = json!({ "reread": id, "objects": objects, "since": since, "file": redact_numbers(&file), "deliver": request.deliver, "deletions": request.deletions, "who": who });
    append_shared(&keys.ledger, &mut tx, "operator", &[operator_entry(Kind::Reread, system, body)]).await?;
    tx.commit().await?;
    Ok(Some(id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deletions_error_distinguishes_no_full_load_from_unknown_object() {
        let mut spec = AdapterSpec::load(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../adapters/econ-verify").as_ref()).unwrap();
        load::strip(&mut spec.objects[0].options);
        let select = |object: &str| {
            objects(&spec, &RereadRequest { object: Some(object.to_owned()), deletions: true, ..RereadRequest::default() })
        };
        assert!(select("hd_item").unwrap_err().message.contains("cannot detect deleted rows in `hd_item`"));
        assert!(select("hd_other").unwrap_err().message.contains("has no object"));
        assert_eq!(select("hd_request").unwrap(), ["hd_request"]);
    }
}
