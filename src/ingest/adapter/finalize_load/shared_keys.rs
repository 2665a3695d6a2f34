//! Combines tables or polled objects that share their keys, such as open cases and their archive. None has all rows, so together
//! they form one full load.

use crate::ingest::Ingestor;
use db::Error;
use sources::{
    load::keys_of,
    repository::loads::{self, EndedLoad, LoadId, LoadKind},
};

/// Combines `load` with the loads of the other source objects (such as tables) that share its record keys in the same scan for
/// deleted rows. The result has the sum of their unreadable rows and the strictest deletion limit. A load outside such a scan
/// is returned unchanged.
///
/// Returns `None` until all those objects are read. If that never happens, the next scan supersedes the load.
pub(super) async fn combined_load(ingestor: &Ingestor, object: &str, load: &EndedLoad) -> Result<Option<EndedLoad>, Error> {
    let mut combined = load.clone();
    if load.kind != LoadKind::Scan {
        return Ok(Some(combined));
    }
    for other in &ingestor.spec.objects {
        if other.name == object || keys_of(&other.name, &other.options).is_none_or(|keys| keys != load.keys) {
            continue;
        }
        let id = LoadId { system: ingestor.spec.slug.as_str(), object: &other.name, id: &load.id };
        let Some(limits) = loads::limits(&ingestor.shared.store, id, &load.keys).await? else { return Ok(None) };
        combined.unread += limits.unread;
        combined.max_drop = combined.max_drop.min(limits.max_drop);
    }
    Ok(Some(combined))
}
