//! Opens disputes. Only delivered data can be disputed, and opening the same dispute again is idempotent.

use serde_json::{Value, json};

use super::{
    Claim, Disputant, DisputeStore, DisputeTarget, INVALID_TEXT, MAX_TEXT_CHARS, NO_COPY, NO_FIELD, NOT_RECEIVED,
    compare::{self, DisputedValue, Field},
    dotted, receipt_wait,
    repository::{self, NewDispute},
    storage::{About, MAX_ATTEMPTS, entry, failed},
    values,
    versions::{self, Recipient, Version},
};
use ::versions::repository::objects;
use db::Error;
use errors::Fault;
use ledger::Kind;
use model::{
    agreements::{Agreements, pseudonym::Scope},
    china::workday,
    clock,
    event::{Event, id::digest, object_of, objects_of, unlike_numbers},
};

/// The result of opening a dispute.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Opened {
    pub id: String,
    /// True if this call created the dispute.
    pub created: bool,
}

/// The source record, and optionally the event, that a dispute refers to.
struct DisputedObject {
    source: String,
    dataschema: String,
    subject: String,
    id: String,
    event: Option<(String, i64)>,
    /// The `id` on the disputed delivery, if the dispute names a delivery.
    delivered_id: Option<String>,
}

impl DisputedObject {
    /// Builds the identity of a disputed record, deriving its record id from the source, schema and subject. `event` is the
    /// disputed event's id and version number, if known, and determines the id format. Without it, uses the format (plain hash
    /// or prefixed) under which the record is stored, or else the plain hash.
    async fn find(
        disputes: &DisputeStore,
        source: &str,
        dataschema: &str,
        subject: &str,
        event: Option<(String, i64)>,
    ) -> Result<Self, Fault> {
        let id = match &event {
            Some((event, _)) => object_of(event, source, dataschema, subject),
            None => {
                let [hashed, placed] = objects_of(source, dataschema, subject);
                objects::known_object(&disputes.store, &hashed, &placed).await.map_err(failed)?.unwrap_or(hashed)
            }
        };
        Ok(Self {
            source: source.to_owned(),
            dataschema: dataschema.to_owned(),
            subject: subject.to_owned(),
            id,
            event,
            delivered_id: None,
        })
    }

    fn dataset(&self) -> &str {
        self.dataschema.split('/').next().unwrap_or_default()
    }
}

/// Opens a dispute about one field of a delivered record, or returns the id of the same existing dispute. The office of the
/// record's source system has `workdays` working days to answer.
///
/// # Errors
/// The claim is empty, the record or the field was not received, or the database failed.
pub async fn open(
    disputes: &DisputeStore,
    agreements: &Agreements,
    disputant: &Disputant,
    target: &DisputeTarget,
    claim: &Claim,
    workdays: u16,
) -> Result<Opened, Fault> {
    check(claim)?;
    let (target, delivered_id) = target.with_stored_id();
    let target = &target;
    let resolve = || resolve_version(disputes, agreements, disputant, target, claim);
    let (object, version) = match disputant {
        Disputant::Partner(partner) => receipt_wait::after_receipt_recorded(disputes, partner, target, resolve).await?,
        Disputant::Office => resolve().await?,
    };
    let id = id(disputant, &object.id, &version.event_id, &claim.pointer);
    let id = if *disputant == Disputant::Office { after_rejections(disputes, id).await.map_err(failed)? } else { id };
    let field = Field { dispute: &id, pointer: &claim.pointer };
    let mut disputed = compare::hash_disputed_value(disputes, agreements, &field, &version).await.map_err(failed)?;
    disputed.partition = Box::pin(partition(disputes, &object.id, &version.event_id)).await.map_err(failed)?;
    disputed.delivered_id = delivered_id.or_else(|| object.delivered_id.clone());
    let mut attempt = 1;
    loop {
        match write(disputes, (&id, disputant), &object, &version, claim, &disputed, workdays).await {
            Ok(created) => return Ok(Opened { id, created }),
            Err(error) if attempt == MAX_ATTEMPTS => return Err(error.fault()),
            Err(_) => attempt += 1,
        }
    }
}

/// Returns `id`, or the ID of its successor if that dispute was rejected. An officer can thus dispute a field again after a
/// mistaken rejection. Partners' disputes have no successors, because their requests must be safe to repeat.
async fn after_rejections(disputes: &DisputeStore, mut id: String) -> Result<String, Error> {
    while repository::find(&disputes.store, &id).await?.is_some_and(|dispute| dispute.outcome == "rejected") {
        id = format!("ds_{}", unlike_numbers(&digest(["dispute after", &id])[..12]));
    }
    Ok(id)
}

/// Returns the encrypted partition key of the record `object` if `event` is still its latest version, otherwise `None`. The key
/// of a later version would reveal where the record belongs now.
async fn partition(disputes: &DisputeStore, object: &str, event: &str) -> Result<Option<String>, Error> {
    let last = values::latest_version(disputes, object).await?;
    Ok(last.filter(|last| last.id.as_str() == event).map(|last| disputes.keys.seal(last.partitionkey.as_str().as_bytes())))
}

/// Finds the record and the version of it that `target` names, and checks that the disputed field was delivered: to the
/// disputing partner, or to any partner if an officer disputes it.
async fn resolve_version(
    disputes: &DisputeStore,
    agreements: &Agreements,
    disputant: &Disputant,
    target: &DisputeTarget,
    claim: &Claim,
) -> Result<(DisputedObject, Version), Fault> {
    let object = find(disputes, agreements, disputant, target).await?;
    let also = object.event.as_ref().map(|(event, sequence)| (event.as_str(), *sequence));
    // An event ID supplied by the caller does not prove that the event belongs to this record.
    let proven = if matches!(target, DisputeTarget::Delivery(_)) { also } else { None };
    let versions = versions::load_delivered(&disputes.store, &object.id, proven).await.map_err(failed)?;
    let version = match also {
        Some((event, _)) => versions.into_iter().find(|version| version.event_id == event),
        None => versions.into_iter().next_back(),
    };
    let version = version.ok_or_else(not_received)?;
    ensure_received(disputes, agreements, disputant, object.dataset(), &version, claim).await?;
    Ok((object, version))
}

fn check(claim: &Claim) -> Result<(), Fault> {
    if !claim.pointer.starts_with('/') || claim.pointer.len() > 200 {
        return Err(Fault::new(NO_FIELD, "the field pointer is invalid")
            .at_pointer("/pointer")
            .expected("a JSON pointer into the record, like /amount"));
    }
    validate_text(&claim.problem, "/problem")
}

/// Checks that user-entered text is not blank and not too long. `pointer` names the input in the error.
pub(super) fn validate_text(text: &str, pointer: &str) -> Result<(), Fault> {
    if text.trim().is_empty() || text.chars().count() > MAX_TEXT_CHARS {
        return Err(Fault::new(INVALID_TEXT, "the text is missing or too long")
            .at_pointer(pointer)
            .expected("1 to 1000 characters"));
    }
    Ok(())
}

fn not_received() -> Fault {
    // Use the same message whether the delivery is unknown, belongs to another partner or has an expired receipt.
    Fault::new(NOT_RECEIVED, "no such delivery was made to you")
        .at_pointer("/delivery_id")
        .hint("GET /v1/deliveries lists your deliveries. If a delivery is too old for that list, name the record instead")
}

async fn find(
    disputes: &DisputeStore,
    agreements: &Agreements,
    disputant: &Disputant,
    target: &DisputeTarget,
) -> Result<DisputedObject, Fault> {
    match target {
        DisputeTarget::Record { source, dataschema, subject, event } => {
            let schema =
                versions::resolve_schema(&disputes.store, source, dataschema, subject, event.as_deref()).await.map_err(failed)?;
            DisputedObject::find(disputes, source, &schema, subject, event.clone().map(|event| (event, 0))).await
        }
        DisputeTarget::Delivery(id) => {
            let copies = versions::copies(disputes, std::slice::from_ref(id)).await.map_err(failed)?;
            let is_own = |copy: &&Event| {
                matches!(disputant, Disputant::Office)
                    || copy.subscription.as_ref().map(|one| one.as_str()) == Some(disputant.as_str())
            };
            if let Some(copy) = copies.get(id).filter(is_own) {
                let event = Some((copy.id.as_str().to_owned(), copy.sequence));
                let schema = copy.object_schema().into_owned();
                let receiver = copy.subscription.as_ref().map(|slug| slug.as_str()).unwrap_or_default();
                let scope = Scope::Subject { source: &copy.source, dataset: copy.dataset_name() };
                let subject = agreements.source_key(receiver, scope, &copy.subject);
                let object = DisputedObject::find(disputes, &copy.source, &schema, &subject, event).await?;
                return Ok(DisputedObject { delivered_id: Some(copy.delivered_id().to_string()), ..object });
            }
            let receiver = ledger::repository::receipts::receipt_subscription(&disputes.store, id).await.map_err(failed)?;
            let was_delivered =
                receiver.is_some_and(|receiver| matches!(disputant, Disputant::Office) || receiver == disputant.as_str());
            if was_delivered && copies.is_empty() {
                let fault = Fault::new(NO_COPY, "the copy of this delivery has expired").at_pointer("/delivery_id");
                return Err(fault.hint("name the record instead, by the id, source, dataschema and subject of its event"));
            }
            Err(not_received())
        }
    }
}

/// Checks that the disputed field was delivered: to the partner itself, or to any partner if an officer disputes it.
async fn ensure_received(
    disputes: &DisputeStore,
    agreements: &Agreements,
    disputant: &Disputant,
    dataset: &str,
    version: &Version,
    claim: &Claim,
) -> Result<(), Fault> {
    let to: Vec<&Recipient> = match disputant {
        Disputant::Partner(slug) => version.to(slug).into_iter().collect(),
        Disputant::Office => version.to.iter().collect(),
    };
    let deliveries: Vec<String> = to.iter().map(|to| to.delivery()).collect();
    let receipts = versions::receipts(&disputes.store, &deliveries).await.map_err(failed)?;
    let was_received = !receipts.is_empty() || to.iter().any(|to| to.is_proven);
    if matches!(disputant, Disputant::Partner(_)) && !was_received || to.is_empty() {
        return Err(not_received());
    }
    let copies = versions::copies(disputes, &deliveries).await.map_err(failed)?;
    // Prefer the delivered copy, and fall back to the agreement.
    let has = |to: &&Recipient| match copies.get(&to.delivery()) {
        Some(copy) => copy.data.record.pointer(&claim.pointer).is_some_and(|value| !value.is_object() && !value.is_array()),
        None => {
            let terms = compare::applicable_agreements(agreements, &to.subscription, &to.agreement, dataset, &to.purpose);
            terms.iter().any(|one| one.fields.contains_key(&dotted(&claim.pointer)))
        }
    };
    if to.iter().any(has) {
        return Ok(());
    }
    let fault = Fault::new(NO_FIELD, "the field was not received").at_pointer("/pointer");
    Err(fault
        .expected("a field that has a value in the delivered record")
        .hint("GET /v1/meta/allowed lists the fields of an agreement"))
}

fn id(disputant: &Disputant, object: &str, event: &str, pointer: &str) -> String {
    format!("ds_{}", unlike_numbers(&digest(["dispute", disputant.as_str(), object, event, pointer])[..12]))
}

/// Inserts the dispute with its ledger entries. Returns false if it already exists.
async fn write(
    disputes: &DisputeStore,
    (id, disputant): (&str, &Disputant),
    object: &DisputedObject,
    version: &Version,
    claim: &Claim,
    disputed: &DisputedValue,
    workdays: u16,
) -> Result<bool, Error> {
    let now = clock::millis();
    let due = clock::iso_date(workday::add_workdays(clock::today(), u32::from(workdays)));
    let system = object.source.strip_prefix("/systems/").unwrap_or(&object.source);
    let dataset = object.dataset();
    let mut body = json!({ "problem": claim.problem, "proposed": claim.proposed });
    let latest =
        Box::pin(values::latest_version(disputes, &object.id)).await?.filter(|latest| latest.id.as_str() == version.event_id);
    if let Some(value) = latest.as_ref().and_then(|latest| latest.data.record.pointer(&claim.pointer)) {
        body["disputed"] = value.clone();
    }
    let mut tx = disputes.store.begin().await?;
    let new = NewDispute {
        id,
        opened_by: disputant.as_str(),
        officer: disputes.officer.as_deref().unwrap_or_default(),
        system,
        dataset,
        dataschema: &object.dataschema,
        subject: &object.subject,
        object_id: &object.id,
        event_id: &version.event_id,
        pointer: &claim.pointer,
        value: disputed,
        encrypted_claim: disputes.seal(&body),
        opened_at: now,
        due_on: &due,
    };
    if !repository::insert(&mut tx, new).await? {
        return Ok(false);
    }
    let field = dotted(&claim.pointer);
    let proof: Value = json!({ "dispute": id, "by": disputant.as_str(), "field": field, "value": disputed.plain, "due": due });
    disputes.append_to_ledger(&mut tx, &[entry(Kind::Disputed, About { id: &version.event_id, system, dataset }, proof)]).await?;
    disputes.audit(&mut tx, About { id, system, dataset }, "dispute-open", "").await?;
    tx.commit().await?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use ::versions::latest;

    use super::*;
    use db::Store;
    use model::{agreements::keys::AgreementKeys, event::cloud_event::placeholder_event};
    use settings::keys::Keys;

    #[tokio::test]
    async fn takes_the_partition_key_only_from_the_disputed_version() {
        let dir = tempfile::tempdir().unwrap();
        let disputes = DisputeStore { store: Store::scratch(dir.path()).await.unwrap(), keys: Keys::dry_run(), officer: None };
        let event = Event { partitionkey: "household".into(), ..placeholder_event(b"") };
        let (mut tx, body) = (disputes.store.begin().await.unwrap(), event.to_bytes());
        let locations = latest::Packer::new(0).write_packs(&mut tx, &disputes.keys, &[body.as_slice()]).await.unwrap();
        tx.commit().await.unwrap();
        let sql = "INSERT INTO fence (object_id, sequence, said, event_id, pack, slot) VALUES ('o', 1, '', '', $1, $2)";
        disputes.store.write(sql, &[locations[0].pack.into(), locations[0].slot.into()]).await.unwrap();
        let sealed = partition(&disputes, "o", event.id.as_str()).await.unwrap().unwrap();
        assert_eq!(disputes.keys.open(&sealed).unwrap(), b"household");
        assert_eq!(partition(&disputes, "o", "an earlier one").await.unwrap(), None);
    }

    /// An agreement may be renewed under another ID.
    #[tokio::test]
    async fn a_delivery_under_a_former_agreement_id_can_be_disputed() {
        let dir = tempfile::tempdir().unwrap();
        let text = "slug = 'p'\nname = 'x'\n[transport]\nkind = 'mailbox'\n[[agreement]]\nid = 'renewed'\ndataset = 'person'\n\
                    purpose = 'test'\nlegal_basis = 'x'\nvalid_from = '2017-07-01'\nvalid_to = '2099-12-31'\ndivisions = ['22']\n\
                    fields = { name = 'plain' }\n[[agreement]]\nid = 'asks'\ndataset = 'person'\nwhen = 'requested'\n\
                    purpose = 'test'\nlegal_basis = 'x'\nvalid_from = '2017-07-01'\nvalid_to = '2099-12-31'\ndivisions = ['22']\n\
                    fields = { sex = 'plain' }\n";
        std::fs::write(dir.path().join("p.toml"), text).unwrap();
        let agreements = Agreements::load(dir.path(), &AgreementKeys::new([7; 32])).unwrap();
        let disputes = DisputeStore { store: Store::scratch(dir.path()).await.unwrap(), keys: Keys::dry_run(), officer: None };
        let disputant = Disputant::Partner("p".to_owned());
        for (dataset, purpose, pointer, expected) in [
            ("person", "test", "/name", None),
            ("person", "test", "/sex", Some(NO_FIELD)),
            ("person", "other", "/name", Some(NO_FIELD)),
            ("household", "test", "/name", Some(NO_FIELD)),
        ] {
            let [subscription, agreement, purpose, occurrence] = ["p", "former", purpose, "o"].map(str::to_owned);
            let mut version = Version::default();
            version.to.push(Recipient { subscription, agreement, purpose, occurrence, is_proven: true });
            let claim = Claim { pointer: pointer.to_owned(), problem: "x".to_owned(), proposed: None };
            let found = ensure_received(&disputes, &agreements, &disputant, dataset, &version, &claim).await;
            assert_eq!(found.err().map(|fault| fault.code), expected, "{dataset} {pointer}");
        }
    }
}
