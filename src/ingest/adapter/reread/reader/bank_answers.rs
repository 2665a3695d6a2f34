//! Handles bank answers dated before their payment lines. The router accepts these during its version check.

use rustc_hash::FxHashSet;

use crate::reread::{classified::Item, prior_state::PriorState};
use db::{Error, Store};

/// Returns the ids of payments that still await the bank's response, although `items` has a response dated before the stored
/// payment.
///
/// It also updates `items`: a response that already is the stored latest version gets the sequence (version number) that the
/// router assigned to it.
pub(super) async fn awaiting_answer(store: &Store, items: &mut [Item], prior: &PriorState) -> Result<FxHashSet<String>, Error> {
    let mut early = Vec::new();
    for Item { event, object, .. } in items.iter_mut().filter(|item| item.event.is_bank_answer()) {
        match prior.latest_version(object).filter(|last| last.sequence > event.sequence) {
            Some(last) if last.is_repeated_by(event) => event.sequence = last.sequence,
            Some(_) => early.push(object.as_str()),
            None => {}
        }
    }
    if early.is_empty() {
        return Ok(FxHashSet::default());
    }
    Ok(versions::repository::objects::payments_awaiting_answer(store, &early).await?.into_iter().collect())
}
