//! What an object is read again from: its dead letters and its source, or its source as a list of all that there is.

use std::sync::Arc;

use async_trait::async_trait;

use super::{letters::Letters, order::Order};
use crate::{
    ingest::AdapterContext,
    spec::{AdapterSpec, ObjectSpec, SourceKind},
};
use errors::Faults;
use sources::{Batch, ObjectOptions, Position, Source, SourceContext, parse_time_millis};

/// The objects of an adapter, as far as their source is concerned.
pub fn options_of(spec: &AdapterSpec) -> Vec<ObjectOptions> {
    spec.objects.iter().map(ObjectOptions::from).collect()
}

impl From<&ObjectSpec> for ObjectOptions {
    fn from(object: &ObjectSpec) -> Self {
        Self { name: object.name.clone(), key: object.key.clone(), options: object.source_options() }
    }
}

/// What an object is read from.
pub(super) fn parts(
    spec: &Arc<AdapterSpec>,
    order: &Order,
    shared: &AdapterContext,
    context: &SourceContext,
) -> Result<Vec<Box<dyn Source>>, String> {
    let since = parse_time_millis(&order.since);
    let mut parts: Vec<Box<dyn Source>> = Vec::new();
    if order.deletions {
        // A letter says nothing of what its source has today.
        if let Some(mut source) = sources(spec, order, context, since)? {
            source.begin_list();
            parts.push(Box::new(Listed { source, id: order.id.clone() }));
        }
        return Ok(parts);
    }
    // The letter of a row of a file lacks what stands beside it; the files are there.
    if spec.kind != SourceKind::File {
        parts.push(Box::new(Letters {
            store: shared.store.clone(),
            keys: shared.keys.clone(),
            system: spec.slug.clone(),
            object: order.object.clone(),
            since: since.unwrap_or_default(),
            required: spec.object(&order.object).map(ObjectSpec::required_of_table).unwrap_or_default(),
        }));
    }
    parts.extend(sources(spec, order, context, since)?);
    Ok(parts)
}

/// The source of an object, if it has one.
fn sources(
    spec: &AdapterSpec,
    order: &Order,
    context: &SourceContext,
    since: Option<i64>,
) -> Result<Option<Box<dyn Source>>, String> {
    let again = sources::RereadScope { since, file: Some(order.file.clone()).filter(|file| !file.is_empty()), look: false };
    let sources = sources::open_for_reread(&spec.slug, &spec.source, &options_of(spec), context, &again);
    let sources = sources.map_err(|faults| Faults(faults).to_string())?;
    Ok(sources.into_iter().find(|(object, _)| *object == order.object).map(|(_, source)| source))
}

/// A source whose rows, from the first to the last, are all that there is.
struct Listed {
    source: Box<dyn Source>,
    id: String,
}

#[async_trait]
impl Source for Listed {
    async fn read(&mut self, position: &Position, max: usize) -> Result<Batch, sources::Error> {
        let mut batch = self.source.read(position, max).await?;
        if let Some(load) = &mut batch.load {
            (load.full, load.listed, load.ended) = (Some(self.id.clone()), true, !batch.more);
        }
        Ok(batch)
    }
}
