//! Records that wait with another number. Their source may have gone back to the earlier one: to the index that is nothing new.

use serde_json::Value;

use crate::identity::{StoreIndex, number::classify, remark::TWO_NUMBERS};
use store::Error;

const WAITING: &str = "SELECT r.id, r.event_id, f.sealed, w.sealed FROM review_item a CROSS JOIN review_item r \
     CROSS JOIN statement w CROSS JOIN source_record s CROSS JOIN statement f \
     WHERE a.id = $1 AND r.person_key IN (a.person_key, a.other_key) AND r.closed_at = 0 AND r.reason = $2 AND r.fields = '[]' \
     AND w.said_id = r.said_id AND s.reference_id = r.reference_id AND f.said_id = s.said_id";

/// An open question that a known record has raised by another number.
pub struct Waiting {
    pub id: String,
    /// The version of the record that raised it.
    pub event_id: String,
    /// The number on file and the new one, in standard form.
    numbers: [String; 2],
}

impl Waiting {
    /// Whether a later version of the record has the earlier number again. One that has neither says nothing against the new one.
    pub fn is_changed_back(&self, record: &Value) -> bool {
        let [earlier, new] = &self.numbers;
        gives(record, earlier) && !gives(record, new)
    }
}

fn gives(value: &Value, number: &str) -> bool {
    match value {
        Value::String(text) => classify(text, None, None).0 == number,
        Value::Array(items) => items.iter().any(|item| gives(item, number)),
        Value::Object(fields) => fields.values().any(|field| gives(field, number)),
        _ => false,
    }
}

impl StoreIndex {
    /// Those that an answer to this question may settle, itself among them.
    ///
    /// # Errors
    /// The store failed.
    pub async fn waiting(&self, id: &str) -> Result<Vec<Waiting>, Error> {
        let mut all = Vec::new();
        for row in self.store.read(WAITING, &[id.into(), TWO_NUMBERS.into()]).await? {
            if let (Some(earlier), Some(new)) = (self.lore.unseal(row.str(2))?.number, self.lore.unseal(row.str(3))?.number) {
                let numbers = [earlier, new].map(|text| classify(&text, None, None).0);
                all.push(Waiting { id: row.text(0), event_id: row.text(1), numbers });
            }
        }
        Ok(all)
    }
}
