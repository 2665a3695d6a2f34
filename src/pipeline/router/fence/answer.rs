//! A bank's answer to a line of a payroll follows that line, whatever their days say: the line may bear the planned payday, or the
//! day on which its file was written again.

use super::Known;
use crate::router::Item;
use base::{
    clock,
    envelope::{Event, Quality, event::QualityLevel},
};
use store::{Arg, Error, Store};

/// The remark of an answer that is dated before what it answers.
const ANSWERED_EARLY: &str = "dated-before-sending";
const SENT: &str = "SENT";

impl Known {
    /// Asks which of the lines that answers are dated before have had an earlier word.
    pub(super) async fn look_up_pasts(&mut self, store: &Store, items: &[Item]) -> Result<(), Error> {
        let is_early = |item: &&Item| self.said.get(&item.object).is_some_and(|last| last.sequence > item.event.sequence);
        let asked: Vec<&String> =
            items.iter().filter(is_early).filter(|item| item.event.is_bank_answer()).map(|item| &item.object).collect();
        if !asked.is_empty() {
            let sql = "SELECT DISTINCT object_id FROM {rows} CROSS JOIN object_past WHERE object_id = value ->> 0";
            self.sent_anew.extend(store.read(sql, &[Arg::rows(asked)]).await?.iter().map(|row| row.text(0)));
        }
        Ok(())
    }

    /// Whether a record is an answer that follows the last word, though that has the `later` sequence. Behind a line that was sent
    /// anew it may be the answer to the first. Behind an answer that was put behind its line itself, the days of the two count.
    fn follows(&self, event: &Event, object: &str, later: i64) -> bool {
        self.states.get(object).filter(|_| event.is_bank_answer()).is_some_and(|known| match known.state.as_str() {
            SENT => !self.sent_anew.contains(object),
            state => {
                let since = clock::iso_date(known.since);
                since < clock::day_of(later) && since <= event.day() && event.data.record["status"] != state
            }
        })
    }

    /// Notes a line that takes the place of an earlier word.
    pub(super) fn note_line(&mut self, item: &Item) {
        if item.renews && item.state.as_ref().is_some_and(|state| state.starts_with(SENT)) {
            self.sent_anew.insert(item.object.clone());
        }
    }

    /// Gives such an answer the sequence that it needs, for receivers go by that too. True if it did.
    pub(super) fn put_behind_its_line(&self, Item { event, object, .. }: &mut Item) -> bool {
        let later = self.said.get(object).map(|last| last.sequence).filter(|last| *last > event.sequence);
        let Some(later) = later.filter(|later| self.follows(event, object, *later)) else { return false };
        event.sequence = later.saturating_add(1);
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

    /// Words of one payment, each with its day of July.
    fn payments(said: &[(i64, &Value)]) -> Vec<Item> {
        let payment = |(place, (day, record)): (u8, &(i64, &Value))| {
            let mut item = item(place.into(), (0, midnight(*day), place, false));
            "assistance-payment.upsert".clone_into(&mut item.event.kind);
            (item.event.time, item.event.data.record) = (clock::rfc3339_of(midnight(*day)), (*record).clone());
            item
        };
        (0..).zip(said).map(payment).collect()
    }

    fn midnight(day: i64) -> i64 {
        clock::beginning_of("2017-06-30").unwrap() + day * clock::DAY_MS
    }

    fn are_news(mut items: Vec<Item>) -> Vec<bool> {
        fence(&mut items, &mut Known::default());
        items.iter().map(|item| matches!(item.fate, Fate::Open)).collect()
    }

    fn words() -> [Value; 3] {
        let answer = |status, code| json!({ "status": status, "return_code": code });
        [json!({ "status": "SENT" }), answer("PAID", "0000"), answer("RETURNED", "1001")]
    }

    /// It was dropped as old news, and money that had come back stayed `SENT`.
    #[test]
    fn an_answer_that_is_dated_before_its_line_holds() {
        let [sent, paid, returned] = &words();
        let mut items = payments(&[(10, sent), (6, returned)]);
        fence(&mut items, &mut Known::default());
        let kept: Event = serde_json::from_slice(items[1].remarked.as_ref().unwrap()).unwrap();
        assert_eq!((kept.sequence, kept.data.quality[0].rule.as_str()), (midnight(10) + 1, ANSWERED_EARLY));
        let all = [(10, sent), (6, paid), (5, returned), (10, sent), (8, returned), (6, paid)];
        assert_eq!(are_news(payments(&all)), [true, true, false, false, true, false]);
        assert_eq!(are_news(payments(&[(5, sent), (6, paid), (8, paid), (6, paid)])), [true, true, true, false]);
    }

    /// Somebody would have been paid a third time.
    #[tokio::test]
    async fn the_answer_to_a_line_does_not_answer_that_line_sent_anew() {
        let [sent, _, returned] = &words();
        assert_eq!(are_news(payments(&[(5, sent), (6, returned), (15, sent), (6, returned)])), [true, true, true, false]);
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let (mut items, mut known) = (payments(&[(15, sent), (6, returned)]), Known::default());
        fence(&mut items[..1], &mut known);
        let past = "INSERT INTO object_past (object_id, event_id, sequence) VALUES ($1, 'e', 0)";
        store.write(past, &[items[0].object.as_str().into()]).await.unwrap();
        known.look_up_pasts(&store, &items[1..]).await.unwrap();
        fence(&mut items[1..], &mut known);
        assert!(matches!(items[1].fate, Fate::Superseded));
    }

    #[test]
    fn an_earlier_state_of_the_payer_s_own_row_is_old_news() {
        let [sent, ..] = &words();
        for record in [json!({ "status": "PAID" }), json!({ "status": "RETURNED", "return_code": "1001", "sent_at": "2017" })] {
            assert_eq!(are_news(payments(&[(10, sent), (6, &record)])), [true, false]);
        }
        let mut items = payments(&[(10, sent), (6, &json!({ "status": "RETURNED", "return_code": "9999" }))]);
        let (rule, field) = ("return-code-not-recorded".to_owned(), "return_code".to_owned());
        items[1].event.data.quality.push(Quality { rule, level: QualityLevel::Fix, field });
        assert_eq!(are_news(items), [true, false]);
    }
}
