//! Whether a partner receives the source's keys or pseudonyms, for each dataset.
//!
//! The agreements decide the scheme when a partner first gets a dataset. From then on the stored scheme applies, because a new
//! `subject` is a new object to the partner. Only `civilhub partner rekey` changes it.

use std::{borrow::Cow, collections::BTreeMap, sync::Arc};

use serde_json::Value;
use time::Date;

use super::{
    Agreements, Outgoing,
    agreement::{Agreement, DisclosureMode},
    composite::{self, Composite},
    keys::PartnerKeys,
    masking::Form,
    outgoing::{Receiver, project},
    partner::Partner,
    plan::ProjectionPlan,
    pseudonym::Scope,
};
use crate::event::{ContentHash, Event, PartitionKey};

/// Whether a partner receives a dataset's records under their source system keys or under pseudonyms.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scheme {
    /// The source's keys.
    Source,
    /// Pseudonyms, but the partner may still hold records under the source's keys. The router deletes those as it meets them.
    Moving,
    /// Pseudonyms.
    Opaque,
}

impl Scheme {
    /// Returns the scheme's name as stored in the database.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Source => "source",
            Self::Moving => "moving",
            Self::Opaque => "opaque",
        }
    }

    /// Parses a scheme's name as stored in the database. Returns `None` for an unknown name.
    pub fn parse(text: &str) -> Option<Self> {
        [Self::Source, Self::Moving, Self::Opaque].into_iter().find(|scheme| scheme.as_str() == text)
    }
}

/// Schemes by partner and dataset. An entry with an empty dataset applies to all datasets of the partner that have none.
pub type Schemes = BTreeMap<(String, String), Scheme>;

/// The state of an agreement that delivers pseudonyms.
#[derive(Debug, Clone)]
pub(super) struct Concealment {
    /// The agreement as written, which delivers the source's keys.
    written: Arc<Agreement>,
    /// The key fields whose values are replaced.
    fields: Vec<(&'static str, &'static Composite)>,
    is_moving: bool,
}

impl Agreement {
    /// Returns whether events delivered under this agreement have pseudonyms as `subject` and `partitionkey`.
    pub fn is_opaque(&self) -> bool {
        self.concealment.is_some()
    }

    fn as_written(&self) -> &Self {
        self.concealment.as_ref().map_or(self, |concealment| &concealment.written)
    }

    /// Returns a copy of this agreement that delivers pseudonyms instead of source record keys. Fields that would reveal a
    /// value withheld by any of the partner's agreements (`all`) change from `plain` to `screened`, the disclosure form that
    /// promises no format.
    ///
    /// `is_moving` means that the partner may still hold records under the source's keys.
    fn concealed(&self, all: &[Self], is_moving: bool) -> Self {
        let (mut concealed, fields) = (self.clone(), composite::revealing_fields(self, all));
        for (field, _) in &fields {
            if let Some(form) = concealed.fields.get_mut(*field).filter(|form| **form == Form::Plain) {
                *form = Form::Screened;
            }
        }
        concealed.plan = ProjectionPlan::new(&concealed.fields, &self.plan.key().map(str::to_owned).collect::<Vec<_>>());
        concealed.concealment = Some(Concealment { written: Arc::new(self.clone()), fields, is_moving });
        concealed
    }

    /// Returns the record with pseudonyms in those key fields whose content would reveal a value that the partner's agreements
    /// withhold.
    pub(super) fn conceal_fields<'a>(&self, record: &'a Value, keys: &PartnerKeys) -> Cow<'a, Value> {
        let mut concealed = Cow::Borrowed(record);
        for (field, composite) in self.concealment.iter().flat_map(|concealment| &concealment.fields) {
            let value = field.split('.').try_fold(record, |outer, name| outer.get(name)).and_then(Value::as_str);
            if let Some(key) = value.filter(|key| (composite.matches)(key))
                && let Some(slot) = field.split('.').try_fold(concealed.to_mut(), |outer, name| outer.get_mut(name))
            {
                *slot = keys.pseudonym(Scope::Field, key).into();
            }
        }
        concealed
    }
}

/// Replaces `subject` and `partitionkey` of an event built for a partner with pseudonyms.
pub(super) fn conceal_attributes(copy: &mut Event, keys: &PartnerKeys) {
    copy.subject = keys.pseudonym(Scope::Subject { source: &copy.source, dataset: copy.dataset_name() }, &copy.subject);
    copy.partitionkey = PartitionKey::new(&keys.hash(&format!("partition\n{}", copy.partitionkey))[..32]);
}

impl Partner {
    /// Returns whether the source system's record keys in `dataset` would reveal something that the partner's agreements
    /// withhold.
    pub fn needs_pseudonyms(&self, dataset: &str) -> bool {
        let all = self.written_agreements();
        let reveals = |one: &Agreement| !composite::shows_source_key(one) || !composite::revealing_fields(one, &all).is_empty();
        all.iter().filter(|one| one.dataset == dataset).any(reveals)
    }

    /// Returns the datasets for which `schemes` gives the partner the source system's record keys, although these reveal
    /// withheld data. Only datasets with an agreement valid on `today` count.
    pub fn leaking_datasets(&self, schemes: &Schemes, today: Date) -> Vec<&str> {
        let mut datasets: Vec<&str> =
            self.agreements.iter().filter(|one| one.is_valid(today)).map(|one| one.dataset.as_str()).collect();
        datasets.sort_unstable();
        datasets.dedup();
        datasets.retain(|dataset| self.scheme(schemes, dataset) == Scheme::Source && self.needs_pseudonyms(dataset));
        datasets
    }

    fn scheme(&self, schemes: &Schemes, dataset: &str) -> Scheme {
        let stored = [dataset, ""].into_iter().find_map(|dataset| schemes.get(&(self.slug.clone(), dataset.to_owned())));
        stored.copied().unwrap_or_else(|| if self.needs_pseudonyms(dataset) { Scheme::Opaque } else { Scheme::Source })
    }

    fn written_agreements(&self) -> Vec<Agreement> {
        self.agreements.iter().map(|agreement| agreement.as_written().clone()).collect()
    }

    /// Sets each of the partner's agreements to deliver source keys or pseudonyms, as `schemes` says for its dataset. Adds an
    /// entry to `schemes` for each dataset that had none.
    fn apply(&mut self, schemes: &mut Schemes) {
        let (written, mut agreements) = (self.written_agreements(), Vec::new());
        for agreement in &written {
            let scheme = self.scheme(schemes, &agreement.dataset);
            schemes.insert((self.slug.clone(), agreement.dataset.clone()), scheme);
            agreements.push(match scheme {
                Scheme::Source => agreement.clone(),
                Scheme::Moving | Scheme::Opaque => agreement.concealed(&written, scheme == Scheme::Moving),
            });
        }
        self.agreements = agreements;
    }
}

impl Agreements {
    /// Applies `schemes`, the choice between source keys and pseudonyms for each partner and dataset. A dataset without an
    /// entry gets the scheme that its agreements require.
    #[must_use]
    pub fn with_schemes(mut self, mut schemes: Schemes) -> Self {
        self.partners.iter_mut().for_each(|partner| partner.apply(&mut schemes));
        self.schemes = schemes;
        self
    }

    /// Returns whether each partner receives source keys or pseudonyms, by dataset. Every dataset of every partner has an
    /// entry.
    pub fn schemes(&self) -> &Schemes {
        &self.schemes
    }

    /// Returns the slugs of the partners that are switching to pseudonyms for the event's dataset, and so may still hold its
    /// record under the source system's key. For a backfill event, only its target partner counts.
    pub fn moving_partners(&self, event: &Event) -> Vec<&str> {
        let is_moving = |agreement: &Agreement| agreement.concealment.as_ref().is_some_and(|concealment| concealment.is_moving);
        let mut slugs = Vec::new();
        for (index, numbers) in self.by_dataset.get(event.dataset_name()).into_iter().flatten() {
            let partner = &self.partners[*index];
            if numbers.iter().any(|number| is_moving(&partner.agreements[*number]))
                && event.backfill_target().is_none_or(|(slug, _)| slug == partner.slug)
            {
                slugs.push(partner.slug.as_str());
            }
        }
        slugs
    }

    /// Builds the delete event for a record that the partner `slug` still holds under the source system's key, after its
    /// dataset switched to pseudonyms. Divisions and filters are not checked, because the partner holds the record. Returns
    /// `None` if the dataset has no pseudonyms or no agreement in force.
    ///
    /// If pseudonyms change none of the key fields, the event's record is left empty. The delete and the new version have
    /// different partition keys and may arrive in any order, so a partner that deletes by those fields could lose the new
    /// version.
    pub fn delete_source_subject(&self, slug: &str, purpose: &str, deletion: &Event, today: Date) -> Option<Outgoing> {
        let (partner, receiver) = (self.partner(slug)?, self.receiver(slug)?);
        let in_force = partner.agreements.iter().filter(|one| one.dataset == deletion.dataset_name() && one.is_valid(today));
        let agreement = in_force.min_by_key(|one| (one.purpose != purpose, one.when != DisclosureMode::Recorded))?;
        let written = &agreement.concealment.as_ref()?.written;
        let mut copy = project(deletion, written, receiver, today);
        if copy.event.data.record == project(deletion, agreement, receiver, today).event.data.record {
            copy.event.data.record = Value::Object(serde_json::Map::new());
            copy.event.contenthash = ContentHash::of(&copy.event.data.record);
        }
        Some(copy)
    }

    /// Replaces `subject` and `partitionkey` of an event with pseudonyms, if the partner `slug` receives pseudonyms for its
    /// dataset. For events built outside this module.
    pub fn conceal(&self, slug: &str, copy: &mut Event) {
        if let Some(keys) = self.opaque_keys(slug, copy.dataset_name()) {
            conceal_attributes(copy, keys);
        }
    }

    /// Returns a record key of `dataset` as the partner `slug` receives it: as a pseudonym, or unchanged if it receives the
    /// source system's keys.
    pub fn delivered_key(&self, slug: &str, dataset: &str, scope: Scope<'_>, key: &str) -> String {
        self.opaque_keys(slug, dataset).map_or_else(|| key.to_owned(), |keys| keys.pseudonym(scope, key))
    }

    /// Converts a pseudonym of the partner `slug` back into the record key. Any other text is returned unchanged, because a
    /// partner may know the source system's key.
    pub fn source_key(&self, slug: &str, scope: Scope<'_>, text: &str) -> String {
        self.receiver(slug).and_then(|receiver| receiver.keys.reveal(scope, text)).unwrap_or_else(|| text.to_owned())
    }

    fn opaque_keys(&self, slug: &str, dataset: &str) -> Option<&PartnerKeys> {
        let scheme = self.schemes.get(&(slug.to_owned(), dataset.to_owned()))?;
        self.receiver(slug).filter(|_| *scheme != Scheme::Source).map(|receiver| &receiver.keys)
    }

    fn receiver(&self, slug: &str) -> Option<&Receiver> {
        self.receivers.iter().find(|receiver| receiver.subscription.as_str() == slug)
    }
}
