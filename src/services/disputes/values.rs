//! The disputed, proposed and current values of a disputed field.

use rust_decimal::Decimal;
use serde_json::Value;

use super::{DisputeStore, repository::Dispute};
use ::versions::latest;
use db::Error;
use model::event::Event;

/// The values of a disputed field. Each is `None` if it is unknown.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FieldValues {
    /// The value in the disputed version, if that was the latest when the dispute was opened.
    pub disputed: Option<Value>,
    pub proposed: Option<Value>,
    /// The value in the record's latest version, if the source has sent one after the disputed version.
    pub newer: Option<Value>,
}

impl FieldValues {
    /// Returns whether the source has sent a value other than the proposed one.
    pub fn contradicts_proposal(&self) -> bool {
        self.newer.as_ref().zip(self.proposed.as_ref()).is_some_and(|(newer, proposed)| !is_same(newer, proposed))
    }
}

/// Compares two values as a person would, so that `410`, `"410"` and `"410.00"` are the same.
fn is_same(one: &Value, other: &Value) -> bool {
    let [one, other] = [one, other].map(|value| value.as_str().map_or_else(|| value.to_string(), |text| text.trim().to_owned()));
    one == other || one.parse::<Decimal>().is_ok_and(|number| other.parse() == Ok(number))
}

/// Loads the latest version of the record `object`.
pub(super) async fn latest_version(disputes: &DisputeStore, object: &str) -> Result<Option<Event>, Error> {
    Ok(latest::readable(&disputes.store, &disputes.keys, &[object.to_owned()]).await?.pop())
}

/// Decrypts the values of a dispute's field. A caller that displays them unmasked must first log the access in the ledger.
///
/// # Errors
/// The database failed, or the claim cannot be decrypted.
pub async fn load(disputes: &DisputeStore, dispute: &Dispute) -> Result<FieldValues, Error> {
    let claim = disputes.open(&dispute.body)?;
    let known = |value: &Value| (!value.is_null()).then(|| value.clone());
    let newer = latest_version(disputes, &dispute.object_id).await?;
    let newer = newer.filter(|event| event.id.as_str() != dispute.event_id && !event.is_deletion());
    Ok(FieldValues {
        disputed: known(&claim["disputed"]),
        proposed: known(&claim["proposed"]),
        newer: newer.and_then(|event| known(event.data.record.pointer(&dispute.pointer)?)),
    })
}
