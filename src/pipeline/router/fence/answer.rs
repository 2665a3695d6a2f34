//! A bank's answer to a line of a payroll follows that line, whatever their days say: the line may bear the planned payday, or the
//! day on which its file was written again.

use super::Known;
use crate::router::Item;
use base::envelope::{Quality, event::QualityLevel};

/// The remark of an answer that is dated before what it answers.
const ANSWERED_EARLY: &str = "dated-before-sending";

impl Known {
    /// Gives such an answer the sequence that it needs, for receivers go by that too. True if it did.
    pub(super) fn put_behind_its_line(&self, Item { event, object, .. }: &mut Item) -> bool {
        let is_sent = || self.states.get(object).is_some_and(|known| known.state == "SENT");
        let line = self.said.get(object).filter(|last| last.sequence > event.sequence);
        let Some(line) = line.filter(|_| is_sent() && event.is_bank_answer()) else { return false };
        event.sequence = line.sequence.saturating_add(1);
        event.data.quality.push(Quality {
            rule: ANSWERED_EARLY.to_owned(),
            level: QualityLevel::Fix,
            field: "status".to_owned(),
        });
        true
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::router::{
        Fate,
        fence::{fence, tests::item},
    };
    use base::envelope::Event;

    fn payments(said: &[(i64, Value)]) -> Vec<Item> {
        let payment = |(place, (sequence, record)): (u8, &(i64, Value))| {
            let mut item = item(place.into(), (0, *sequence, place, false));
            "assistance-payment.upsert".clone_into(&mut item.event.kind);
            item.event.data.record = record.clone();
            item
        };
        (0..).zip(said).map(payment).collect()
    }

    fn sequences(mut items: Vec<Item>) -> Vec<Option<i64>> {
        fence(&mut items, &mut Known::default());
        items.iter().map(|item| matches!(item.fate, Fate::Open).then_some(item.event.sequence)).collect()
    }

    /// It was dropped as old news, and money that had come back stayed `SENT`.
    #[test]
    fn an_answer_that_is_dated_before_its_line_holds() {
        let (sent, paid) = (json!({ "status": "SENT" }), json!({ "status": "PAID", "return_code": "0000" }));
        let returned = json!({ "status": "RETURNED", "return_code": "1001" });
        let mut items = payments(&[(50, sent.clone()), (41, returned.clone())]);
        fence(&mut items, &mut Known::default());
        let kept: Event = serde_json::from_slice(items[1].remarked.as_ref().unwrap()).unwrap();
        assert_eq!((kept.sequence, kept.data.quality[0].rule.as_str()), (51, ANSWERED_EARLY));
        // An older answer, and the line once more, undo nothing; nor is an answer in its turn touched.
        let all = [(50, sent.clone()), (41, paid.clone()), (31, returned), (50, sent.clone())];
        assert_eq!(sequences(payments(&all)), [Some(50), Some(51), None, None]);
        assert_eq!(sequences(payments(&[(50, sent), (61, paid)])), [Some(50), Some(61)]);
    }

    #[test]
    fn an_earlier_state_of_the_payer_s_own_row_is_old_news() {
        let sent = || (50, json!({ "status": "SENT" }));
        for record in [json!({ "status": "PAID" }), json!({ "status": "RETURNED", "return_code": "1001", "sent_at": "2017" })] {
            assert_eq!(sequences(payments(&[sent(), (41, record)])), [Some(50), None]);
        }
        let mut items = payments(&[sent(), (41, json!({ "status": "RETURNED", "return_code": "9999" }))]);
        let (rule, field) = ("return-code-not-recorded".to_owned(), "return_code".to_owned());
        items[1].event.data.quality.push(Quality { rule, level: QualityLevel::Fix, field });
        assert_eq!(sequences(items), [Some(50), None]);
    }
}
