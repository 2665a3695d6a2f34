//! Explains why an event is or is not delivered to each partner, and in which form each field is disclosed.

use serde_json::Value;
use time::Date;

use super::{
    Agreements,
    agreement::{Agreement, AgreementVerdict},
    masking::Form,
    outgoing::{Receiver, project},
    plan::WithholdReason,
};
use crate::event::{Dataset, Event, SubscriptionId};

/// The result of [`Agreements::explain`] for one agreement.
#[derive(Debug, Clone)]
pub struct Explanation {
    /// The partner.
    pub subscription: SubscriptionId,
    /// Id of the agreement.
    pub agreement: String,
    /// The purpose for which the agreement allows the data to be used.
    pub purpose: String,
    /// Whether the event is delivered under the agreement, or why not.
    pub verdict: AgreementVerdict,
    /// For a matching agreement, each field of the record with its form or the reason why it is withheld.
    pub fields: Vec<(String, Result<Form, WithholdReason>)>,
}

impl Agreements {
    /// Evaluates each partner's sharing agreements for the event's dataset. Reports for each whether it applies on `today`, and
    /// how each field is disclosed or why it is withheld.
    pub fn explain(&self, event: &Event, today: Date) -> Vec<Explanation> {
        let dataset = event.dataset();
        let mut lines = Vec::new();
        for (partner, receiver) in self.partners.iter().zip(&self.receivers) {
            let mut decided = false;
            for agreement in partner.agreements.iter().filter(|agreement| Dataset::from(agreement.dataset.as_str()) == dataset) {
                let mut line = explain(event, agreement, receiver, today);
                if decided && line.verdict == AgreementVerdict::Applies {
                    line.verdict = AgreementVerdict::Preceded;
                    line.fields.clear();
                }
                decided |= line.verdict == AgreementVerdict::Applies;
                lines.push(line);
            }
        }
        lines
    }
}

fn explain(event: &Event, agreement: &Agreement, receiver: &Receiver, today: Date) -> Explanation {
    let verdict = agreement.evaluate(event, today);
    let mut fields = Vec::new();
    if matches!(verdict, AgreementVerdict::Applies | AgreementVerdict::OnRequest) {
        let outgoing = project(event, agreement, receiver, today);
        let shown = agreement.fields.iter().filter(|(field, _)| has(&outgoing.event.data.record, field));
        fields.extend(shown.map(|(field, form)| (field.clone(), Ok(*form))));
        fields.extend(outgoing.withheld.into_iter().map(|(field, reason)| (field, Err(reason))));
        fields.sort_by(|a, b| a.0.cmp(&b.0));
    }
    Explanation {
        subscription: receiver.subscription.clone(),
        agreement: agreement.id.clone(),
        purpose: agreement.purpose.clone(),
        verdict,
        fields,
    }
}

/// Returns whether the record has the dotted field. For lists, any element counts.
fn has(record: &Value, field: &str) -> bool {
    if let Value::Array(items) = record {
        return items.iter().any(|item| has(item, field));
    }
    match field.split_once('.') {
        Some((head, rest)) => record.get(head).is_some_and(|inner| has(inner, rest)),
        None => record.get(field).is_some(),
    }
}
