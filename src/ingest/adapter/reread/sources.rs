//! The sources of a reread: an object's dead letters and its source, or its source read as a full load.

use std::sync::Arc;

use async_trait::async_trait;

use super::{dead_letter_source::DeadLetterSource, job::RereadJob};
use crate::{
    ingest::AdapterContext,
    spec::{AdapterSpec, ObjectSpec, SourceKind},
};
use errors::Faults;
use sources::{Batch, ObjectOptions, Position, Source, SourceContext, load::LoadRole, parse_time_millis};

/// Returns the name, key columns and source options of each of an adapter's source objects (tables or file patterns).
pub fn options_of(spec: &AdapterSpec) -> Vec<ObjectOptions> {
    spec.objects.iter().map(ObjectOptions::from).collect()
}

impl From<&ObjectSpec> for ObjectOptions {
    fn from(object: &ObjectSpec) -> Self {
        Self { name: object.name.clone(), key: object.key.clone(), options: object.source_options() }
    }
}

/// Opens what a reread job reads, in order: the source object's dead-lettered rows, then the source itself. File sources and
/// rereads that detect deletions skip the dead letters.
pub(super) fn open_sources(
    spec: &Arc<AdapterSpec>,
    job: &RereadJob,
    shared: &AdapterContext,
    context: &SourceContext,
) -> Result<Vec<Box<dyn Source>>, String> {
    let since = parse_time_millis(&job.since);
    let mut opened: Vec<Box<dyn Source>> = Vec::new();
    if job.deletions {
        // Skip the dead letters: they do not show what the source contains today.
        if let Some(mut source) = sources(spec, job, context, since)? {
            source.begin_list();
            opened.push(Box::new(FullLoadSource { source, id: job.id.clone() }));
        }
        return Ok(opened);
    }
    // The dead letter of a file row lacks the file's context, and the files themselves are still available.
    if spec.kind != SourceKind::File {
        opened.push(Box::new(DeadLetterSource {
            store: shared.store.clone(),
            keys: shared.keys.clone(),
            system: spec.slug.clone(),
            object: job.object.clone(),
            since: since.unwrap_or_default(),
            required: spec.object(&job.object).map(ObjectSpec::required_of_table).unwrap_or_default(),
        }));
    }
    opened.extend(sources(spec, job, context, since)?);
    Ok(opened)
}

/// Opens the job's source object (table or file pattern) for rereading from `since`, in Unix milliseconds. Returns `None` if
/// the object has no source that can be read again.
fn sources(
    spec: &AdapterSpec,
    job: &RereadJob,
    context: &SourceContext,
    since: Option<i64>,
) -> Result<Option<Box<dyn Source>>, String> {
    let scope = sources::RereadScope { since, file: Some(job.file.clone()).filter(|file| !file.is_empty()), dry_run: false };
    let sources = sources::open_for_reread(&spec.slug, &spec.source, &options_of(spec), context, &scope);
    let sources = sources.map_err(|faults| Faults(faults).to_string())?;
    Ok(sources.into_iter().find(|(object, _)| *object == job.object).map(|(_, source)| source))
}

/// Wraps a source so that its rows, from first to last, count as a full load.
struct FullLoadSource {
    source: Box<dyn Source>,
    id: String,
}

#[async_trait]
impl Source for FullLoadSource {
    async fn read(&mut self, position: &Position, max: usize) -> Result<Batch, sources::Error> {
        let mut batch = self.source.read(position, max).await?;
        if let Some(load) = &mut batch.load {
            (load.id, load.role, load.ended) = (self.id.clone(), LoadRole::Scan, !batch.more);
        }
        Ok(batch)
    }
}
