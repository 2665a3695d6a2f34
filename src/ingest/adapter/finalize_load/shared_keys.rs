//! Combines tables or polled objects that share their keys, such as open cases and their archive. None has all rows, so together
//! they form one full load.

use super::EndedLoad;
use crate::ingest::Ingestor;
use db::{Arg, Error};
use sources::load::keys_of;

/// Returns the load to decide on. For a deletion scan, it has the unread rows and the lowest limit of all objects that share its
/// keys. Returns `None` until all of them are read. If that never happens, the next scan supersedes it.
pub(super) async fn combined_load(ingestor: &Ingestor, object: &str, load: &EndedLoad) -> Result<Option<EndedLoad>, Error> {
    let mut combined = load.clone();
    if load.sequence != i64::MAX {
        return Ok(Some(combined));
    }
    let sql = "SELECT unread, max_drop FROM full_load WHERE system = $1 AND object = $2 AND id = $3 AND keys = $4 \
               AND state NOT IN ('reading', 'superseded')";
    for other in &ingestor.spec.objects {
        if other.name == object || keys_of(&other.name, &other.options).is_none_or(|keys| keys != load.keys) {
            continue;
        }
        let args: [Arg; 4] =
            [ingestor.spec.slug.as_str().into(), other.name.as_str().into(), load.id.as_str().into(), load.keys.as_str().into()];
        let rows = ingestor.shared.store.read(sql, &args).await?;
        let Some(row) = rows.first() else { return Ok(None) };
        combined.unread += row.int(0);
        combined.max_drop = combined.max_drop.min(row.int(1));
    }
    Ok(Some(combined))
}
