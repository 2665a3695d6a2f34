//! Orders a bank's response after the payroll line that it answers, whatever their dates. The line may carry the planned payday,
//! or the day on which its file was rewritten.

use super::BatchState;
use crate::Item;
use db::{Error, Store};
use model::{
    clock,
    event::{Event, Quality, cloud_event::QualityLevel, version::Cause},
};
use versions::repository::objects;

/// The quality remark for a response that is dated before its payroll line.
const ANSWERED_EARLY: &str = "dated-before-sending";

impl BatchState {
    /// Loads the second-latest version number (`sequence`) of each payment whose latest version is dated after a bank response
    /// in this batch. It is needed to decide whether that response is stale or only dated too early.
    pub(super) async fn load_previous_sequences(&mut self, store: &Store, items: &[Item]) -> Result<(), Error> {
        let early = items.iter().filter(|item| item.event.is_bank_answer()).filter_map(|item| {
            let last = self.latest.get(&item.object).filter(|last| last.version.source_time > item.version.source_time)?;
            Some((&item.object, last.sequence))
        });
        let early: Vec<_> = early.collect();
        if !early.is_empty() {
            self.previous_sequences.extend(objects::previous_sequences(store, &early).await?);
        }
        Ok(())
    }

    /// If the item is a bank response dated before the payroll line that it answers, moves its version after the line's and adds
    /// a quality remark. Returns whether it did.
    pub(super) fn order_early_response(&mut self, Item { event, object, version, .. }: &mut Item) -> bool {
        let last = self.latest.get(object).filter(|_| event.dataset_name() == "assistance-payment");
        let Some((sequence, time)) = last.map(|last| (last.sequence, last.version.source_time)) else { return false };
        let is_early = time > version.source_time && self.follows(event, object, sequence);
        if is_early {
            (version.source_time, version.provenance.cause) = (time.saturating_add(1), Cause::Response);
            let (rule, field) = (ANSWERED_EARLY.to_owned(), "status".to_owned());
            event.data.quality.push(Quality { rule, level: QualityLevel::Fix, field });
        }
        if time < version.source_time {
            self.previous_sequences.insert(object.clone(), sequence);
        }
        is_early
    }

    /// Returns whether `event` is a bank response that should be ordered after the payment's latest version, whose version
    /// number is `last`. `object` is the payment's record id.
    ///
    /// If the latest version is the payroll line (`SENT`), it must be the only version. Otherwise the response may belong to an
    /// earlier sending.
    ///
    /// If the latest version is a response numbered one above its payroll line, `event` must have a different status and the
    /// same or a later date.
    fn follows(&self, event: &Event, object: &str, last: i64) -> bool {
        let earlier = self.previous_sequences.get(object).copied();
        self.states.get(object).filter(|_| event.is_bank_answer()).is_some_and(|case| match case.state.as_str() {
            "SENT" => earlier.is_none(),
            state => {
                let is_later = clock::iso_date(case.since) <= event.day();
                earlier == last.checked_sub(1) && is_later && event.data.record["status"] != state
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::{
        RouteOutcome,
        dedup::{deduplicate, tests::item},
    };

    /// Builds versions of one payment, each with its day in July.
    fn payments(versions: &[(i64, &Value)]) -> Vec<Item> {
        let payment = |(index, (day, record)): (u8, &(i64, &Value))| {
            let mut item = item(index.into(), (0, midnight(*day), index, false));
            "assistance-payment.upsert".clone_into(&mut item.event.kind);
            (item.event.time, item.event.data.record) = (clock::rfc3339_of(midnight(*day)), (*record).clone());
            item
        };
        (0..).zip(versions).map(payment).collect()
    }

    fn midnight(day: i64) -> i64 {
        clock::beginning_of("2017-06-30").unwrap() + day * clock::DAY_MS
    }

    fn are_accepted(mut items: Vec<Item>) -> Vec<bool> {
        deduplicate(&mut items, &mut BatchState::default());
        items.iter().map(|item| matches!(item.outcome, RouteOutcome::Open)).collect()
    }

    fn payment_records() -> [Value; 3] {
        let answer = |status, code| json!({ "status": status, "return_code": code });
        [json!({ "status": "SENT" }), answer("PAID", "0000"), answer("RETURNED", "1001")]
    }

    /// If it were dropped as stale, a returned payment would stay `SENT`.
    #[test]
    fn response_dated_before_its_line_is_accepted() {
        let [sent, paid, returned] = &payment_records();
        let mut items = payments(&[(10, sent), (6, returned)]);
        deduplicate(&mut items, &mut BatchState::default());
        let kept: Event = serde_json::from_slice(items[1].annotated_body.as_ref().unwrap()).unwrap();
        assert_eq!((kept.sequence, kept.data.quality[0].rule.as_str()), (midnight(10) + 1, ANSWERED_EARLY));
        let all = [(10, sent), (6, paid), (5, returned), (10, sent), (8, returned), (6, paid)];
        assert_eq!(are_accepted(payments(&all)), [true, true, false, false, true, false]);
        assert_eq!(are_accepted(payments(&[(5, sent), (6, paid), (8, paid), (7, returned)])), [true, true, true, false]);
        // `reread --deliver` has sent the line again.
        assert_eq!(are_accepted(payments(&[(10, sent), (10, sent), (6, returned)])), [true; 3]);
    }

    /// Otherwise somebody would be paid a third time.
    #[tokio::test]
    async fn old_response_does_not_answer_a_line_that_was_sent_again() {
        let [sent, _, returned] = &payment_records();
        assert_eq!(are_accepted(payments(&[(5, sent), (6, returned), (15, sent), (6, returned)])), [true, true, true, false]);
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let (mut items, mut state) = (payments(&[(15, sent), (6, returned)]), BatchState::default());
        deduplicate(&mut items[..1], &mut state);
        let past = "INSERT INTO object_past (object_id, event_id, sequence) VALUES ($1, 'e', 0)";
        store.write(past, &[items[0].object.as_str().into()]).await.unwrap();
        state.load_previous_sequences(&store, &items[1..]).await.unwrap();
        deduplicate(&mut items[1..], &mut state);
        std::assert_matches!(items[1].outcome, RouteOutcome::Superseded);
    }

    #[test]
    fn earlier_state_of_the_payers_own_row_is_stale() {
        let [sent, ..] = &payment_records();
        for record in [json!({ "status": "PAID" }), json!({ "status": "RETURNED", "return_code": "1001", "sent_at": "2017" })] {
            assert_eq!(are_accepted(payments(&[(10, sent), (6, &record)])), [true, false]);
        }
        let mut items = payments(&[(10, sent), (6, &json!({ "status": "RETURNED", "return_code": "9999" }))]);
        let (rule, field) = ("return-code-not-recorded".to_owned(), "return_code".to_owned());
        items[1].event.data.quality.push(Quality { rule, level: QualityLevel::Fix, field });
        assert_eq!(are_accepted(items), [true, false]);
    }
}
