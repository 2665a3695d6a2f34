//! Handles the flags of a batch: the source must be reread, or it returned fewer rows than its reported total.

use super::PollFailure;
use crate::{
    ingest::AdapterContext,
    reread::{
        audit,
        job::{self, RereadRequest},
    },
    spec::AdapterSpec,
};
use sources::{Batch, Source};

/// Acts on a batch's flags: queues a reread of the source object if the batch requests one, and writes an audit entry if the
/// source returned fewer rows than its reported total.
pub(super) async fn persist_flags(
    shared: &AdapterContext,
    spec: &AdapterSpec,
    object: &str,
    source: &mut dyn Source,
    batch: &Batch,
) -> Result<(), PollFailure> {
    if batch.requests_full_reread() {
        job::rewind(&shared.store, spec.slug.as_str(), object).await?;
    }
    if batch.reread_from.is_some() {
        let since = batch.reread_from.clone().filter(|_| !batch.requests_full_reread());
        let request = RereadRequest { object: Some(object.to_owned()), since, ..RereadRequest::default() };
        let result = job::request_reread(&shared.store, &shared.keys, spec, &request, "the hub").await;
        result.map_err(|fault| PollFailure::Store(fault.to_string()))?;
        source.reread_requested();
    }
    if batch.is_below_total {
        audit::record_below_total(&shared.store, spec.slug.as_str(), object).await?;
    }
    Ok(())
}
