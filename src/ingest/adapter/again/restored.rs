//! After a restore, files that were put away since the copy go back into the drop folder before the first turn, and are read in one
//! order with those that wait there. Read behind them they would be old news: a record that was deleted since the copy and is back
//! unchanged would be a duplicate, and stay deleted at its receivers.
//!
//! Nothing is noted of it. Each file moves in one step, and every start does it again until the reading for the restore has ended.

use std::time::Duration;

use super::{asked::is_restoring, sources::options_of};
use crate::{
    ingest::AdapterContext,
    spec::{AdapterSpec, SourceKind},
};
use errors::Faults;
use model::clock;
use sources::SourceContext;

/// New files wait for so many tries, with a pause behind each. What is left then, the reading sends back.
const TRIES: usize = 6;
const PAUSE: Duration = Duration::from_secs(10);

/// Does so if the system has files, and its reading for a restore is open.
pub(super) async fn put_back(spec: &AdapterSpec, shared: &AdapterContext, context: &SourceContext) {
    if spec.kind != SourceKind::File || !shared.orders.has_open_reread(spec.slug.as_str()) {
        return;
    }
    for _ in 0..TRIES {
        let Some(Err(reason)) = shared.cancel.run_until_cancelled(Box::pin(once(spec, context))).await else { return };
        tracing::warn!(system = %spec.slug, reason, "files since the copy could not be put back before the new ones");
        clock::pause(PAUSE, &shared.cancel).await;
    }
}

async fn once(spec: &AdapterSpec, context: &SourceContext) -> Result<(), String> {
    if !is_restoring(&context.store, spec.slug.as_str()).await.map_err(|error| error.to_string())? {
        return Ok(());
    }
    let sources =
        sources::open_for_reread(&spec.slug, &spec.source, &options_of(spec), context, &sources::RereadScope::default())
            .map_err(|faults| Faults(faults).to_string())?;
    for (_, mut source) in sources {
        source.put_back().await.map_err(|error| error.to_string())?;
    }
    Ok(())
}
