//! Asking for a system to be read again: what is asked must fit it, and becomes an order for each object and a row of the ledger.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::spec::{AdapterSpec, ObjectSpec, SourceKind};
use db::{Error, Store, restored};
use errors::{Code, Fault};
use ledger::{Kind, actor::operator_entry, chain::append_shared};
use model::{clock, event::Occurrence};
use settings::keys::Keys;
use sources::load;
use telemetry::log::redact_numbers;

/// What is to be read again cannot be understood, or the source does not have it.
pub const NOT_ASKED_RIGHT: Code = Code::new(3580);

/// What somebody asks for.
#[derive(Debug, Clone, Default)]
pub struct Asked {
    /// One object; all of them without it.
    pub object: Option<String>,
    /// A moment, or a value of the source's counter.
    pub since: Option<String>,
    /// Name of one file, with `*` and `?`.
    pub file: Option<String>,
    /// Records that have not changed are delivered again too.
    pub deliver: bool,
    /// What the source has not any more is deleted: for objects with `load = "full"` that are no files.
    pub deletions: bool,
}

/// The objects that are meant.
///
/// # Errors
/// What is asked for does not fit the system.
pub(super) fn objects(spec: &AdapterSpec, asked: &Asked) -> Result<Vec<String>, Fault> {
    let wrong = |text: String| Fault::new(NOT_ASKED_RIGHT, text);
    let lists = |object: &&ObjectSpec| !asked.deletions || load::has_options(&object.options);
    let all: Vec<String> = spec.objects.iter().filter(lists).map(|object| object.name.clone()).collect();
    let partly = asked.since.is_some() || asked.file.is_some();
    if asked.deletions
        && (all.is_empty() || partly || !matches!(spec.kind, SourceKind::Sql | SourceKind::HttpPull | SourceKind::Soap))
    {
        let fault = wrong(format!("what vanished from `{}` cannot be found by reading it again", spec.slug));
        return Err(fault.expected("a table or polled object with `load = \"full\"`, read from its start"));
    }
    if asked.file.is_some() && spec.kind != SourceKind::File {
        return Err(wrong(format!("`{}` is not read from files", spec.slug)).hint("leave `--file` out; `--since` begins later"));
    }
    let counts = || spec.kind == SourceKind::Sql;
    if let Some(since) = asked.since.as_deref().filter(|since| sources::parse_time_millis(since).is_none() && !counts()) {
        let fault = wrong(format!("`{}` is no moment", since.escape_debug()));
        return Err(fault.expected("`2017-07-03` or `2017-07-03 09:00:00`"));
    }
    let is_meant = |object: &&ObjectSpec| asked.object.as_ref().is_none_or(|name| *name == object.name);
    let counted = spec.objects.iter().filter(is_meant).find(|object| sources::sql::has_counter(&object.options));
    if let Some(object) = counted.filter(|_| asked.since.as_deref().and_then(sources::parse_time_millis).is_some()) {
        let fault = wrong(format!("`{}` is polled by a counter, which has no days", object.name));
        return Err(fault.expected("a value of its `watermark` column").hint("without `--since` it is read from its start"));
    }
    match &asked.object {
        None => Ok(all),
        // Objects that share their keys are one list, of which a part deletes nothing.
        Some(object) if asked.deletions && all.contains(object) => {
            let keys = |name: &str| spec.object(name).and_then(|object| load::keys_of(name, &object.options));
            Ok(all.iter().filter(|name| keys(name.as_str()) == keys(object.as_str())).cloned().collect())
        }
        Some(object) if all.contains(object) => Ok(vec![object.clone()]),
        Some(object) if spec.objects.iter().any(|known| known.name == *object) => {
            let fault = wrong(format!("what vanished from `{object}` cannot be found by reading it again"));
            Err(fault.expected(format!("an object with `load = \"full\"`: {}", all.join(", "))))
        }
        Some(object) => Err(wrong(format!("`{}` has no object `{}`", spec.slug, object.escape_debug())).suggest_closest(
            object,
            &all,
            "see its `adapter.toml`",
        )),
    }
}

/// Has a system read again by a running hub; the id of the reading, or none if the same is under way already. `who` asked for it
/// stands in the ledger.
///
/// # Errors
/// What is asked for does not fit the system, or the store failed.
pub async fn ask(store: &Store, keys: &Keys, spec: &AdapterSpec, asked: &Asked, who: &str) -> Result<Option<String>, Fault> {
    let objects = objects(spec, asked)?;
    write(store, keys, spec.slug.as_str(), &objects, asked, who, None).await.map_err(|error| error.fault())
}

/// Has systems read again, each once for the last restore of the store: no position leads back to what waited for a router when the
/// copy was made, or to files that were put away since.
///
/// # Errors
/// The store failed.
pub async fn after_restore(store: &Store, keys: &Keys, specs: &[Arc<AdapterSpec>]) -> Result<(), Error> {
    let Some(at) = restored::last(store).await? else { return Ok(()) };
    for spec in specs {
        let objects: Vec<String> = spec.objects.iter().map(|object| object.name.clone()).collect();
        write(store, keys, spec.slug.as_str(), &objects, &Asked::default(), "the hub", Some(at)).await?;
    }
    Ok(())
}

/// Whether the reading of a system for the last restore has still to end.
pub(super) async fn is_restoring(store: &Store, system: &str) -> Result<bool, Error> {
    let Some(at) = restored::last(store).await? else { return Ok(false) };
    let id = id_of(system, &restore_cause(at, system));
    let rows = store.read("SELECT 1 FROM reread WHERE id = $1 AND state = 'open' LIMIT 1", &[id.as_str().into()]).await?;
    Ok(!rows.is_empty())
}

fn restore_cause(at: i64, system: &str) -> String {
    format!("restored/{at}/{system}")
}

fn id_of(system: &str, cause: &str) -> String {
    Occurrence::derive(&system.into(), cause).as_str()[..12].to_owned()
}

/// The reading for a `restore` is known by its id alone: one that was under way in the copy may have passed what is lost.
async fn write(
    store: &Store,
    keys: &Keys,
    system: &str,
    objects: &[String],
    asked: &Asked,
    who: &str,
    restore: Option<i64>,
) -> Result<Option<String>, Error> {
    let (since, file) = (asked.since.clone().unwrap_or_default(), asked.file.clone().unwrap_or_default());
    let now = clock::millis();
    let cause = restore.map_or_else(|| format!("again/{now}/{objects:?}/{since}/{file}"), |at| restore_cause(at, system));
    let id = id_of(system, &cause);
    let rows: Vec<Value> = objects.iter().enumerate().map(|(turn, object)| json!([object, turn])).collect();
    let sql = "INSERT INTO reread (id, system, object, turn, since, file, deliver, listing, state, position, seen, sent, mended, refused, reason, asked_at, at) \
               SELECT $2, $3, value ->> 0, CAST(value ->> 1 AS BIGINT), $4, $5, $6, $8, 'open', 'null', 0, 0, 0, 0, '', $7, $7 FROM {rows} \
               WHERE NOT EXISTS (SELECT 1 FROM reread WHERE id = $2 OR ($9 = 0 AND system = $3 AND object = value ->> 0 AND since = $4 \
               AND file = $5 AND deliver = $6 AND listing = $8 AND state = 'open')) ON CONFLICT DO NOTHING";
    let args = [
        Value::Array(rows).to_string().into(),
        id.as_str().into(),
        system.into(),
        since.as_str().into(),
        file.as_str().into(),
        i64::from(asked.deliver).into(),
        now.into(),
        i64::from(asked.deletions).into(),
        i64::from(restore.is_some()).into(),
    ];
    let mut tx = store.begin().await?;
    if tx.execute(sql, &args).await? == 0 {
        return Ok(None);
    }
    // A file may be named after a citizen.
    let body = json!({ "reread": id, "objects": objects, "since": since, "file": redact_numbers(&file), "deliver": asked.deliver, "deletions": asked.deletions, "who": who });
    append_shared(&keys.ledger, &mut tx, "operator", &[operator_entry(Kind::Reread, system, body)]).await?;
    tx.commit().await?;
    Ok(Some(id))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// It was said not to exist.
    #[test]
    fn an_object_without_a_load_is_told_why_it_has_no_deletions() {
        let mut spec = AdapterSpec::load(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../adapters/econ-verify").as_ref()).unwrap();
        load::strip(&mut spec.objects[0].options);
        let asked =
            |object: &str| objects(&spec, &Asked { object: Some(object.to_owned()), deletions: true, ..Asked::default() });
        assert!(asked("hd_item").unwrap_err().message.contains("what vanished from `hd_item`"));
        assert!(asked("hd_other").unwrap_err().message.contains("has no object"));
        assert_eq!(asked("hd_request").unwrap(), ["hd_request"]);
    }
}
