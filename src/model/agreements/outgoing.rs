//! Builds the copy of an event for one partner, with its attributes and the fields that the agreement allows.

use time::Date;

use super::{
    agreement::Agreement,
    keys::PartnerKeys,
    masking::{Form, MaskingContext},
    plan::WithholdReason,
    screen::screened,
    subjects::conceal_attributes,
};
use crate::event::{ContentHash, Data, DeliveryId, Event, SubscriptionId};

/// One event for one partner, as the partner may see it.
#[derive(Debug, Clone)]
pub struct Outgoing {
    /// The queue it goes to: `deliver.<subscription>`.
    pub subscription: SubscriptionId,
    /// The id of the agreement that allows the delivery.
    pub agreement: String,
    /// The purpose for which the partner may use the data.
    pub purpose: String,
    /// The delivery id. It is derived from the occurrence and the subscription, so a redelivery has the same id.
    pub delivery: DeliveryId,
    /// The copy: `purpose`, `deliveryid`, `subscription` set, only listed fields in `data`.
    pub event: Event,
    /// Fields of the record that are not in the copy, by dotted name.
    pub withheld: Vec<(String, WithholdReason)>,
    /// Whether its `subject` is a pseudonym.
    pub is_opaque: bool,
}

#[derive(Debug, Clone)]
pub(super) struct Receiver {
    pub(super) subscription: SubscriptionId,
    pub(super) keys: PartnerKeys,
}

pub(super) fn project(event: &Event, agreement: &Agreement, receiver: &Receiver, today: Date) -> Outgoing {
    let delivery = DeliveryId::derive(&event.occurrence, &receiver.subscription);
    let context = MaskingContext { keys: &receiver.keys, delivery: &delivery, today };
    let deleted = event.is_deletion();
    let (record, withheld) =
        agreement.plan.project(&agreement.conceal_fields(&event.data.record, &receiver.keys), deleted, &context);
    // A delete withholds everything except its key, including inner and absent fields that `withheld` does not list.
    let is_shown = |field: &str| agreement.plan.shows(field, &withheld) && (!deleted || record.get(field).is_some());
    let quality = event.data.quality.iter().filter(|quality| is_shown(&quality.field)).cloned().collect();
    let data = Data { quality, record };
    // Partners identify an object by `dataschema`. One that sees no field of the later version would otherwise get a
    // duplicate object.
    let widens = event.widens && !agreement.fits_first_version;
    let screens = || agreement.fields.values().any(|form| *form == Form::Screened);
    let authorization = event.authorization.as_ref().map(|no| if screens() { screened(no, &receiver.keys) } else { no.clone() });
    let mut event = Event {
        specversion: event.specversion,
        id: event.id.clone(),
        source: event.source.clone(),
        kind: event.kind.clone(),
        subject: event.subject.clone(),
        time: event.standard_time(),
        dataschema: if widens { event.dataschema.clone() } else { event.object_schema().into_owned() },
        widens,
        datacontenttype: event.datacontenttype.clone(),
        division: truncate_division(&event.division, agreement.division_digits),
        sequence: event.sequence,
        partitionkey: event.partitionkey.clone(),
        contenthash: ContentHash::of(&data.record),
        occurrence: event.occurrence.clone(),
        bookdate: event.bookdate.clone(),
        purpose: Some(agreement.purpose.clone()),
        authorization,
        traceparent: event.traceparent.clone(),
        deliveryid: Some(delivery.clone()),
        subscription: Some(receiver.subscription.clone()),
        dueat: event.dueat.clone(),
        backfill: event.backfill.as_deref().and_then(|late| late.split('/').next()).map(str::to_owned),
        uniqueid: true,
        splitids: Vec::new(),
        provenance: None,
        data,
    };
    if agreement.is_opaque() {
        conceal_attributes(&mut event, &receiver.keys);
    }
    Outgoing {
        subscription: receiver.subscription.clone(),
        agreement: agreement.id.clone(),
        purpose: agreement.purpose.clone(),
        delivery,
        event,
        withheld,
        is_opaque: agreement.is_opaque(),
    }
}

/// Keeps the first `digits` digits of a division code and pads the rest with zeros.
pub(super) fn truncate_division(division: &str, digits: usize) -> String {
    let shown = division.get(..digits).unwrap_or(division);
    format!("{shown:0<width$}", width = division.len())
}
