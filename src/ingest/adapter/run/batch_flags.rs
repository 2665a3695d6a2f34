//! Handles the flags of a batch: the source must be reread, or it returned fewer rows than its reported total.

use super::PollFailure;
use crate::{
    again::{
        audit,
        order::{self, Asked},
    },
    ingest::AdapterContext,
    spec::AdapterSpec,
};
use sources::{Batch, Source};

/// Stores the reread request or the row shortfall that a batch reports.
pub(super) async fn persist_flags(
    shared: &AdapterContext,
    spec: &AdapterSpec,
    object: &str,
    source: &mut dyn Source,
    batch: &Batch,
) -> Result<(), PollFailure> {
    if batch.requests_full_reread() {
        order::rewind(&shared.store, spec.slug.as_str(), object).await?;
    }
    if batch.again.is_some() {
        let since = batch.again.clone().filter(|_| !batch.requests_full_reread());
        let request = Asked { object: Some(object.to_owned()), since, ..Asked::default() };
        let result = order::ask(&shared.store, &shared.keys, spec, &request, "the hub").await;
        result.map_err(|fault| PollFailure::Store(fault.to_string()))?;
        source.ordered();
    }
    if batch.is_below_total {
        audit::note_below_total(&shared.store, spec.slug.as_str(), object).await?;
    }
    Ok(())
}
