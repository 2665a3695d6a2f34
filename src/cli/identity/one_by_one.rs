//! `civilhub identity match --one-by-one`

use std::{collections::HashMap, fs::Permissions, os::unix::fs::PermissionsExt, path::Path};

use serde_json::{Value, json};

use super::{fault, write};
use db::Store;
use errors::Fault;
use identity::{
    index::{
        dry_run::{DryRunResult, simulate_linking},
        review::ReviewTask,
        standard::RawAttributes,
    },
    linkage::{Model, RawRecord, Rules, input::BAD_NAMES},
};
use model::event::PersonKey;

/// The record ids of each person.
type Members<'a> = HashMap<&'a PersonKey, Vec<&'a str>>;

/// Matches records to persons one at a time in a temporary database, as a running hub would. Writes the cluster CSV to
/// `output`, and the review tasks to `review` if given, in the same formats as batch matching.
pub(super) async fn run(
    rules: &Rules,
    model: &Model,
    raws: &[RawRecord],
    output: &Path,
    review: Option<&Path>,
) -> anyhow::Result<()> {
    if rules.version != Rules::built_in()?.version {
        let fault = Fault::new(BAD_NAMES, "a running hub does not compare the fields in this file")
            .expected(RawAttributes::FIELDS.join(", "));
        return Err(fault.hint("omit `--one-by-one`").into());
    }
    let private = tempfile::Builder::new().permissions(Permissions::from_mode(0o700)).tempdir();
    let folder = private.map_err(|error| fault(&std::env::temp_dir(), &error))?;
    let url = settings::sqlite::url(&folder.path().join("index.db"));
    let store = Store::open(&url).await.map_err(|error| error.fault())?;
    let DryRunResult { persons, reviews: questions } = simulate_linking(&store, rules, model, raws).await?;
    store.close().await;
    let mut members = Members::new();
    for (raw, person) in raws.iter().zip(&persons) {
        members.entry(person).or_default().push(&raw.id);
    }
    members.values_mut().for_each(|ids| ids.sort_unstable());
    let clusters = raws.iter().zip(&persons).map(|(raw, person)| [raw.id.as_str(), members[person][0]]);
    write::rows(output, write::CLUSTERS, clusters)?;
    if let Some(path) = review {
        write::lines(path, questions.iter().map(|item| question(item, &members)))?;
    }
    eprintln!("{} records, {} persons, {} review tasks", raws.len(), members.len(), questions.len());
    Ok(())
}

fn question(item: &ReviewTask, members: &Members<'_>) -> Value {
    let bits = |field: &Value| field["tenths"].as_i64().map(|tenths| tenths as f64 / 10.0);
    let weighed = |field: &Value| json!({"field": field["field"], "level": field["level"], "bits": bits(field)});
    let fields: Vec<Value> = item.fields.as_array().into_iter().flatten().map(weighed).collect();
    json!({"reason": item.reason, "why": item.why, "bits": item.bits, "records": members.get(&item.person_key),
        "other": members.get(&item.other_key), "fields": fields})
}
