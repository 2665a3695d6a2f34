//! Loads the payloads that the hub still holds for one version of a record:
//! - the version itself, if it is the latest
//! - its dead letters, and the copies that each receiver would get of them
//! - the fields stored for supervision rules
//! - the delivered copies

use serde_json::Value;

use super::super::{Console, i18n::Lang};
use db::{Error, sealed};
use dead_letters::repository::{DeadLetterBody, bodies_of_event};
use ledger::trace::TraceStep;
use model::{
    clock,
    event::{Event, object_of, without_groups},
};
use versions::{copies::DeliveryTable, facts::past, latest};

/// Maximum number of dead letters per record whose bodies are shown.
const MAX_DEAD_LETTERS: i64 = 20;

/// Whether a payload is the source's data or a receiver's copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum PayloadSide {
    /// The data as the source sent it.
    Before,
    /// The copy for the receiver with this slug.
    After(String),
}

/// One stored body of a record.
pub(super) struct Payload {
    pub side: PayloadSide,
    /// The reference (`proof`) to the audit log row or dead letter of the trace step that this payload belongs to.
    pub step: String,
    /// Whether the copy was actually delivered.
    delivered: bool,
    bytes: Vec<u8>,
    is_event: bool,
    /// False if this is only the subset stored for supervision rules. The source may then have sent more fields.
    pub is_complete: bool,
}

impl Payload {
    pub fn title(&self, console: &Console, lang: Lang) -> String {
        match (&self.side, self.delivered) {
            (PayloadSide::Before, _) if self.is_complete => {
                lang.t("来源系统报送的内容", "Before: as the source sent it").to_owned()
            }
            (PayloadSide::Before, _) => lang.t("为监管规则保留的字段", "Before: fields kept for the rules").to_owned(),
            (PayloadSide::After(receiver), true) => {
                format!("{} {}", lang.t("已推送给", "After: delivered to"), console.receiver(lang, receiver))
            }
            (PayloadSide::After(receiver), false) => {
                format!("{} {}", lang.t("将推送给", "After: would be delivered to"), console.receiver(lang, receiver))
            }
        }
    }

    /// Formats the payload as indented JSON, with its values masked unless `plain` is set. Masking also hides field names that
    /// look like data, except those in `declared`, the names that the adapter declares.
    pub fn text(&self, plain: bool, declared: &[String]) -> String {
        let value = if plain {
            serde_json::from_slice(&self.bytes).ok()
        } else {
            Some(dead_letters::masked(&self.bytes, self.is_event, declared))
        };
        match value {
            Some(value) => serde_json::to_string_pretty::<Value>(&value).unwrap_or_default(),
            None => String::from_utf8_lossy(&self.bytes).into_owned(),
        }
    }

    /// Returns the event ID inside this payload, which for a duplicate is the original event's ID. Returns `None` for a
    /// partner's copy, or if the payload is not an event.
    pub fn stored_event_id(&self) -> Option<String> {
        let body: Value =
            serde_json::from_slice(&self.bytes).ok().filter(|_| self.is_event && self.side == PayloadSide::Before)?;
        body["id"].as_str().map(str::to_owned)
    }

    /// Returns the record in this payload as JSON, without its event envelope. Returns null if the payload is not JSON.
    pub fn record(&self) -> Value {
        let mut body: Value = serde_json::from_slice(&self.bytes).unwrap_or_default();
        let record = body.pointer_mut("/data/record").filter(|_| self.is_event).map(Value::take);
        record.unwrap_or(body)
    }
}

/// Loads all stored copies of the data of `event`: dead letters, the record's latest version, the fields kept for supervision
/// rules, and the copies delivered to partners. Source data comes before partners' copies.
///
/// `object` is the ID that all versions of the record share. If empty, it is derived from `steps`.
pub(super) async fn load_payloads(
    console: &Console,
    event: &str,
    object: &str,
    steps: &[TraceStep],
) -> Result<Vec<Payload>, Error> {
    let (store, keys) = (&console.hub.store, &console.hub.keys);
    let mut payloads = Vec::new();
    for dead_letter in bodies_of_event(store, event, MAX_DEAD_LETTERS).await? {
        let Some(bytes) = keys.open(&dead_letter.body) else { continue };
        payloads.extend(dead_letter_payloads(console, dead_letter, bytes));
    }
    let received = steps.iter().find(|step| step.what == "received").map(|step| step.proof.clone()).unwrap_or_default();
    let object = &if object.is_empty() { derive_object_id(console, event, steps).await? } else { object.to_owned() };
    // A duplicate's record is stored under the event that came first.
    let is_last = versions::repository::objects::is_latest_event_of_object(store, object, event).await?;
    let latest = latest::of(store, keys, std::slice::from_ref(object)).await?;
    let latest = latest.into_iter().filter(|latest| is_last || latest.id.as_str() == event);
    payloads.extend(latest.map(|latest| Payload {
        side: PayloadSide::Before,
        step: received.clone(),
        delivered: false,
        bytes: latest.to_bytes(),
        is_event: true,
        is_complete: true,
    }));
    if let Some(body) = versions::repository::facts::fact_body_of_event(store, object, event).await? {
        let bytes = sealed::json(keys, &body).ok().map(|body| past::without_history(body).to_string().into_bytes());
        payloads.extend(bytes.map(|bytes| Payload {
            side: PayloadSide::Before,
            step: received.clone(),
            delivered: false,
            bytes,
            is_event: false,
            is_complete: false,
        }));
    }
    payloads.extend(delivered(console, steps).await?);
    // The full source event comes before the subset stored for rules.
    payloads.sort_by_key(|payload| (payload.side != PayloadSide::Before, !payload.is_event));
    Ok(payloads)
}

/// Returns the notice to show if a record has more dead letters than [`load_payloads`] loads.
pub(super) fn left_out(lang: Lang, steps: &[TraceStep]) -> Option<String> {
    let all = i64::try_from(steps.iter().filter(|step| step.proof.starts_with("dead ")).count()).unwrap_or(i64::MAX);
    (all > MAX_DEAD_LETTERS).then(|| match lang {
        Lang::Zh => format!("这条记录有 {all} 条异常数据，本页只显示最早 {MAX_DEAD_LETTERS} 条的内容，其余见“交换异常”。"),
        Lang::En => {
            format!(
                "The first {MAX_DEAD_LETTERS} of its {all} dead letters are shown with their bodies. The failures page lists all of them."
            )
        }
    })
}

/// Derives the ID that identifies an event's record across its versions, from the `received` audit log entry in `steps`.
/// Returns an empty string if there is no such entry.
async fn derive_object_id(console: &Console, event: &str, steps: &[TraceStep]) -> Result<String, Error> {
    let Some(step) = steps.iter().find(|step| step.what == "received") else { return Ok(String::new()) };
    let subject = without_groups(step.detail["subject"].as_str().unwrap_or_default());
    let identity = [[event, step.system.as_str(), step.dataset.as_str(), subject.as_str()]];
    let schema = console.hub.object_schemas(&identity).await?.pop().unwrap_or_default();
    Ok(object_of(event, &format!("/systems/{}", step.system), &schema, &subject))
}

/// Builds the payloads to display for a dead letter: its decrypted body `bytes` and, if it failed in routing, the copy that
/// each partner would get under today's agreements.
fn dead_letter_payloads(console: &Console, dead_letter: DeadLetterBody, bytes: Vec<u8>) -> Vec<Payload> {
    let DeadLetterBody { id, stage, subscription, code, .. } = dead_letter;
    let is_event = dead_letters::is_event(&code, &stage);
    let step = format!("dead {id}");
    let parsed = serde_json::from_slice::<Event>(&bytes).ok().filter(|_| stage == "route");
    let copies = parsed.iter().flat_map(|event| console.hub.agreements.outgoing(event, clock::today()));
    let after = copies.map(|copy| Payload {
        side: PayloadSide::After(copy.subscription.to_string()),
        step: step.clone(),
        delivered: false,
        bytes: copy.event.to_bytes(),
        is_event: true,
        is_complete: true,
    });
    let after: Vec<Payload> = after.collect();
    let side = if stage == "deliver" { PayloadSide::After(subscription) } else { PayloadSide::Before };
    std::iter::once(Payload { side, step: step.clone(), delivered: false, bytes, is_event, is_complete: true })
        .chain(after)
        .collect()
}

/// Loads the copies sent to partners by the deliveries in a record's trace `steps`, skipping copies that are no longer stored.
async fn delivered(console: &Console, steps: &[TraceStep]) -> Result<Vec<Payload>, Error> {
    let (store, keys) = (&console.hub.store, &console.hub.keys);
    let ids: Vec<&str> = steps.iter().filter_map(|step| step.detail["delivery"].as_str()).collect();
    let mut copies = DeliveryTable::Mailbox.read(store, keys, &ids).await?;
    copies.extend(DeliveryTable::Sent.read(store, keys, &ids).await?);
    let payload = |step: &TraceStep| {
        let side = PayloadSide::After(step.detail["subscription"].as_str()?.to_owned());
        let bytes = copies.remove(step.detail["delivery"].as_str()?)?;
        Some(Payload { side, step: step.proof.clone(), delivered: true, bytes, is_event: true, is_complete: true })
    };
    Ok(steps.iter().filter_map(payload).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notice_reports_omitted_dead_letter_bodies() {
        let [what, proof, system, dataset] = ["dead letter, parked", "dead 1", "", ""].map(str::to_owned);
        let steps = vec![TraceStep { at: 0, what, proof, system, dataset, detail: Value::Null }; 21];
        assert!(left_out(Lang::En, &steps[1..]).is_none());
        assert!(left_out(Lang::En, &steps).is_some_and(|text| text.contains("21")));
    }
}
