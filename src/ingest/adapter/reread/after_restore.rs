//! After a restore, moves files that were archived since the backup into the drop folder before the first poll, so that they are
//! read in order with the files waiting there. If read after those, they would be stale: a record that was deleted since the
//! backup and has returned unchanged would count as a duplicate, and stay deleted at its receivers.
//!
//! No progress is stored. Each file moves atomically, and every startup repeats the step until the restore's reread has finished.

use std::time::Duration;

use super::{request::is_restoring, sources::options_of};
use crate::{
    ingest::AdapterContext,
    spec::{AdapterSpec, SourceKind},
};
use errors::Faults;
use model::clock;
use sources::SourceContext;

/// How many attempts new files wait for, with a pause after each. The reread requeues any files that remain.
const MAX_ATTEMPTS: usize = 6;
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// After a database restore, moves the files archived since the backup back into the drop folder, with a few retries. Does
/// nothing unless the system is a file source with an open reread for the restore.
pub(super) async fn requeue_archived_files(spec: &AdapterSpec, shared: &AdapterContext, context: &SourceContext) {
    if spec.kind != SourceKind::File || !shared.control.has_open_reread(spec.slug.as_str()) {
        return;
    }
    for _ in 0..MAX_ATTEMPTS {
        let Some(Err(reason)) = shared.cancel.run_until_cancelled(Box::pin(try_requeue(spec, context))).await else { return };
        tracing::warn!(system = %spec.slug, reason, "cannot requeue the files archived since the backup ahead of the new files");
        clock::pause(RETRY_DELAY, &shared.cancel).await;
    }
}

async fn try_requeue(spec: &AdapterSpec, context: &SourceContext) -> Result<(), String> {
    if !is_restoring(&context.store, spec.slug.as_str()).await.map_err(|error| error.to_string())? {
        return Ok(());
    }
    let sources =
        sources::open_for_reread(&spec.slug, &spec.source, &options_of(spec), context, &sources::RereadScope::default())
            .map_err(|faults| Faults(faults).to_string())?;
    for (_, mut source) in sources {
        source.requeue_unknown_files().await.map_err(|error| error.to_string())?;
    }
    Ok(())
}
