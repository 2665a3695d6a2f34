//! Tables or polled objects that share their keys, such as open cases and their archive. None has all rows: together they are one list.

use super::Ended;
use crate::ingest::Ingestor;
use db::{Arg, Error};
use sources::load::keys_of;

/// A load as it is to be decided: a list with the unread rows and the lowest limit of all objects that share its keys. None until its
/// reading has gone through all of them; where it never does, the next list supersedes it.
pub(super) async fn whole(hand_over: &Ingestor, object: &str, load: &Ended) -> Result<Option<Ended>, Error> {
    let mut whole = load.clone();
    if load.sequence != i64::MAX {
        return Ok(Some(whole));
    }
    let sql = "SELECT unread, max_drop FROM full_load WHERE system = $1 AND object = $2 AND id = $3 AND keys = $4 \
               AND state NOT IN ('reading', 'superseded')";
    for other in &hand_over.spec.objects {
        if other.name == object || keys_of(&other.name, &other.options).is_none_or(|keys| keys != load.keys) {
            continue;
        }
        let args: [Arg; 4] =
            [hand_over.spec.slug.as_str().into(), other.name.as_str().into(), load.id.as_str().into(), load.keys.as_str().into()];
        let rows = hand_over.shared.store.read(sql, &args).await?;
        let Some(row) = rows.first() else { return Ok(None) };
        whole.unread += row.int(0);
        whole.max_drop = whole.max_drop.min(row.int(1));
    }
    Ok(Some(whole))
}
