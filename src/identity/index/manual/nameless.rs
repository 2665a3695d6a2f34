//! Moves records without a name, such as settlements, along with the records of a manual split.
//!
//! If they stayed, they would keep their ID number with the other person, and with it the claims and caps.

use std::collections::BTreeSet;

use super::{
    merged_numbers::moved_with_keys,
    records::{SplitRecord, belongs_to_first, keys_of},
    retired::{RetiredKey, retired_of},
    split::partition_records,
};
use crate::index::{StoreIndex, standard::RawAttributes};
use db::{Error, Tx};
use errors::Fault;
use model::event::PersonKey;

impl StoreIndex {
    /// Returns the IDs of the nameless source records that must move along when `records` are split off from person `key`.
    /// Returns none if that would leave the person without records.
    ///
    /// A nameless record follows its ID number if only one side of the split has that number. Otherwise it moves if it, or its
    /// number, came from the same earlier merged person as `records`.
    pub(super) async fn nameless_records_to_move(
        &self,
        tx: &mut Tx,
        key: &PersonKey,
        records: &[String],
        retired: &[RetiredKey],
    ) -> Result<Vec<String>, Fault> {
        let failed = |error: Error| error.fault();
        let all = self.records_with_attributes(tx, key).await.map_err(failed)?;
        let (chosen, _) = partition_records(all.iter().map(|(record, _)| record.clone()).collect(), records)?;
        let ids: BTreeSet<String> = chosen.iter().map(|record| record.id.clone()).collect();
        let (moving, rest): (Vec<_>, Vec<_>) = all.into_iter().partition(|(record, _)| ids.contains(&record.id));
        let (nameless, staying): (Vec<_>, Vec<_>) = rest.into_iter().partition(|(_, attributes)| attributes.name.is_none());
        let earlier: Vec<SplitRecord> =
            staying.iter().map(|(record, _)| record.clone()).filter(|record| !record.is_new).collect();
        let moving_keys = keys_of(&chosen, &earlier);
        let moving_numbers = moved_with_keys(tx, &retired_of(&chosen, &earlier, retired), key).await.map_err(failed)?;
        let staying_numbers = moved_with_keys(tx, &retired_of(&earlier, &chosen, retired), key).await.map_err(failed)?;
        let moves = |record: &SplitRecord, attributes: &RawAttributes| {
            let number_stays = self.gives_one_of(attributes, &staying_numbers)
                || staying.iter().any(|(_, other)| other.get("id_number") == attributes.get("id_number"));
            // Without an earlier record to compare, every key would appear to belong only to the chosen records.
            let key_moves = !earlier.is_empty() && !record.is_new && moving_keys.contains(&record.first_key);
            belongs_to_first(attributes, &moving, &staying)
                .unwrap_or_else(|| !number_stays && (key_moves || self.gives_one_of(attributes, &moving_numbers)))
        };
        let (along, left): (Vec<_>, Vec<_>) = nameless.into_iter().partition(|(record, attributes)| moves(record, attributes));
        // If nothing else would stay, the nameless records are the side that the reviewer meant to separate.
        if staying.is_empty() && left.is_empty() {
            return Ok(Vec::new());
        }
        Ok(along.into_iter().map(|(record, _)| record.id).collect())
    }
}
