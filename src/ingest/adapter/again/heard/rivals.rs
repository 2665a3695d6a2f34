//! A row of a file that all later ones follow, and the last word of the same moment: whose that is, and when it came.

use std::collections::BTreeSet;

use rustc_hash::{FxHashMap, FxHashSet};

use super::{Heard, Question, last_events};
use db::{Error, Store};
use dead_letters::json_ids;
use ledger::{Kind, line};
use model::event::{EventId, Occurrence};

/// The last word of an object, which a row that was never heard would overrule.
pub struct Rival {
    pub object: String,
    pub event: EventId,
    /// The occurrences under which that row itself would have said it.
    pub of_row: Vec<Occurrence>,
}

impl Heard {
    /// The questions that were never heard and are in a tie with what the router has, by their place, and the event of that.
    pub async fn unheard_ties(&self, store: &Store, questions: &[Question<'_>]) -> Result<Vec<(usize, EventId)>, Error> {
        let mut ties = Vec::new();
        for (place, one) in questions.iter().enumerate() {
            if self.tie(one).is_some_and(|last| !last.own) && !self.has_arrived(one.first) {
                ties.push((place, one.object));
            }
        }
        let objects: Vec<&str> = ties.iter().map(|tie| tie.1).collect();
        let events = last_events(store, objects).await?;
        Ok(ties.into_iter().filter_map(|(place, object)| Some((place, EventId::from(events.get(object)?.as_str())))).collect())
    }

    /// When those were heard that another row has said. By a corrected program nearly every row meets its own word, and the ledger has
    /// a line of that for each list that repeated it. The archive is not asked: a part would be unpacked for each batch, and may be away.
    pub async fn date(&mut self, store: &Store, rivals: Vec<Rival>) -> Result<(), Error> {
        if rivals.is_empty() {
            return Ok(());
        }
        let sql = "SELECT occurrence FROM arrival WHERE occurrence IN (SELECT value ->> 0 FROM {rows})";
        let asked = json_ids(rivals.iter().flat_map(|rival| &rival.of_row).map(Occurrence::as_str));
        let rows = store.read(sql, &[asked.into()]).await?;
        let arrived: FxHashSet<String> = rows.iter().map(|row| row.text(0)).collect();
        let mut objects = FxHashMap::default();
        for rival in rivals {
            if !rival.of_row.iter().any(|one| arrived.contains(one.as_str())) {
                objects.insert(rival.event.as_str().to_owned(), rival.object);
            }
        }
        let events: BTreeSet<String> = objects.keys().cloned().collect();
        let mut lines =
            if events.is_empty() { Vec::new() } else { line::stored(store, &events, line::may_contain_received).await? };
        lines.retain(|line| line.is(Kind::Received));
        self.moments(store, &objects, lines).await
    }
}
