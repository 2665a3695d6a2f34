//! Records without a name, such as settlements, go along with those that a human splits off.
//!
//! Left behind they would keep their number, and with it claims and caps, with the other person.

use std::collections::BTreeSet;

use super::{
    brought::brought_by,
    part::parts,
    records::{Filed, keys_of, speaks_of},
    retired::{Retired, retired_of},
};
use crate::identity::{StoreIndex, standard::Said};
use base::{envelope::PersonKey, error::Fault};
use store::{Error, Tx};

impl StoreIndex {
    /// The ids of the nameless records that go along with `records`; never all the others. A record goes with the part that alone
    /// gives its number. Where that does not tell, it goes if it, or its number, came with a key of the chosen records.
    pub(super) async fn nameless_along(
        &self,
        tx: &mut Tx,
        key: &PersonKey,
        records: &[String],
        retired: &[Retired],
    ) -> Result<Vec<String>, Fault> {
        let failed = |error: Error| error.fault();
        let all = self.records_with_words(tx, key).await.map_err(failed)?;
        let (chosen, _) = parts(all.iter().map(|(filed, _)| filed.clone()).collect(), records)?;
        let ids: BTreeSet<String> = chosen.iter().map(|filed| filed.id.clone()).collect();
        let (going, rest): (Vec<_>, Vec<_>) = all.into_iter().partition(|(filed, _)| ids.contains(&filed.id));
        let (nameless, staying): (Vec<_>, Vec<_>) = rest.into_iter().partition(|(_, said)| said.name.is_none());
        let earlier: Vec<Filed> = staying.iter().map(|(filed, _)| filed.clone()).filter(|filed| !filed.is_new).collect();
        let going_keys = keys_of(&chosen, &earlier);
        let going_numbers = brought_by(tx, &retired_of(&chosen, &earlier, retired), key).await.map_err(failed)?;
        let staying_numbers = brought_by(tx, &retired_of(&earlier, &chosen, retired), key).await.map_err(failed)?;
        let goes = |filed: &Filed, said: &Said| {
            let number_stays = self.gives_one_of(said, &staying_numbers)
                || staying.iter().any(|(_, other)| other.get("id_number") == said.get("id_number"));
            // With no earlier record to compare, every key would seem to be that of the chosen ones alone.
            let key_goes = !earlier.is_empty() && !filed.is_new && going_keys.contains(&filed.first_key);
            speaks_of(said, &going, &staying)
                .unwrap_or_else(|| !number_stays && (key_goes || self.gives_one_of(said, &going_numbers)))
        };
        let (along, left): (Vec<_>, Vec<_>) = nameless.into_iter().partition(|(filed, said)| goes(filed, said));
        // Where nothing else stays, they are what the human has told apart.
        if staying.is_empty() && left.is_empty() {
            return Ok(Vec::new());
        }
        Ok(along.into_iter().map(|(filed, _)| filed.id).collect())
    }
}
