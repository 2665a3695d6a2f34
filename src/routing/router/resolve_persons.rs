//! Person resolution: fills every person reference in a batch with its key from the master person index, in one call.

use serde_json::{Map, Value};

use super::{Item, ResolveMode, RouteOutcome, households, unmatched_id_alert};
use db::Error;
use identity::index::{AccountMention, AccountRole, PersonIndex, PersonQuery};
use model::{
    china::keyed_hash::KeyedHash,
    event::{Event, PersonKey, Quality},
    schema::{DatasetSchema, PersonSlot, SchemaRegistry},
};

/// The key fields of persons who act or sign for someone else. They are recognised by name instead of by a schema keyword, so
/// that this also works with users' existing schemas.
const PROXIES: [&str; 3] = ["agent_key", "guardian_key", "signer_key"];
/// The field for a passport or permit number, used for persons without a resident ID number. It is recognised by name too,
/// because a compatible schema version cannot change `x-person`.
const DOCUMENT: &str = "document_id_number";

/// Fills the person keys (the hub's ids for persons) and household keys into all records that are still to be routed. With
/// `ResolveMode::New`, also updates the person index, except from backfilled records. The keys are committed when this returns.
pub(crate) async fn resolve(
    items: &mut [Item],
    mode: ResolveMode,
    registry: &SchemaRegistry,
    index: &dyn PersonIndex,
    hash: &KeyedHash,
) -> Result<(), Error> {
    // A backfilled record must not update the index, because its source may have corrected the person since.
    let is_new = |item: &Item| mode == ResolveMode::New && item.event.backfill.is_none();
    let (mut new, mut known): (Vec<&mut Item>, Vec<&mut Item>) =
        items.iter_mut().filter(|item| matches!(item.outcome, RouteOutcome::Open)).partition(|item| is_new(item));
    persons(&mut new, ResolveMode::New, registry, index, hash).await?;
    persons(&mut known, ResolveMode::Known, registry, index, hash).await?;
    new.into_iter().chain(known).for_each(unmatched_id_alert::check_cremation);
    households::fill(items, mode, index).await
}

async fn persons(
    items: &mut [&mut Item],
    mode: ResolveMode,
    registry: &SchemaRegistry,
    index: &dyn PersonIndex,
    hash: &KeyedHash,
) -> Result<(), Error> {
    let mut queries = Vec::new();
    let mut locations: Vec<(usize, &PersonSlot, String)> = Vec::new();
    for (number, item) in items.iter().enumerate() {
        let Some(schema) = registry.get(&item.event.dataschema) else { continue };
        for (slot, pointer, query) in person_queries(&item.event, schema) {
            queries.push(query);
            locations.push((number, slot, pointer));
        }
    }
    let mut answers = match mode {
        _ if queries.is_empty() => Vec::new(),
        ResolveMode::New => index.resolve(&queries).await?,
        ResolveMode::Known => index.recall(&queries).await?,
    };
    let subjects = locations.iter().zip(&answers).zip(&queries).filter(|(((_, _, pointer), _), _)| pointer.is_empty());
    let mentions =
        subjects.filter_map(|(((number, ..), answer), query)| account_mention(&items[*number].event, query, &answer.key, hash));
    let mentions: Vec<AccountMention> = mentions.collect();
    if mode == ResolveMode::New && !mentions.is_empty() {
        let merged = index.accounts(&mentions).await?;
        for answer in &mut answers {
            if let Some(beneficiary) = merged.get(&answer.key) {
                answer.key = beneficiary.clone();
            }
        }
    }
    for (((number, slot, pointer), answer), query) in locations.into_iter().zip(answers).zip(&queries) {
        let item = &mut *items[number];
        unmatched_id_alert::check_person(item, query, &answer);
        item.event.data.quality.extend(answer.remarks.into_iter().map(|remark| with_record_field(remark, slot, &pointer)));
        item.proxies.extend(PROXIES.contains(&slot.fields.key.as_str()).then_some(item.persons.len()));
        item.persons.push(answer.key.as_str().to_owned());
        item.marks.push(answer.record);
        fill(&mut item.event, slot, &pointer, &answer.key, hash);
    }
    Ok(())
}

/// Returns the bank account that a record gives for `person`, its subject. A subject whom the record identifies only by that
/// account is a payee.
fn account_mention(event: &Event, query: &PersonQuery, person: &PersonKey, hash: &KeyedHash) -> Option<AccountMention> {
    let record = &event.data.record;
    // Sources write zeros or dashes where there is no account.
    let number = record["account_no"].as_str().filter(|number| number.contains(|c: char| !matches!(c, '0' | '-')));
    let hashed = || record["account_ref"].as_str()?.strip_prefix("account:").map(str::to_owned);
    let account = number.map(|number| hash.hex(&number.replace('-', ""))).or_else(hashed).filter(|_| !event.is_deletion())?;
    let role = if query.reference.starts_with("account:") && query.number.is_none() {
        AccountRole::Payee
    } else {
        AccountRole::Beneficiary
    };
    Some(AccountMention { account, person: person.clone(), role })
}

/// Builds a person index query for each location in the record that describes a person. Returns each query with the schema's
/// definition of that location and its JSON pointer.
pub(super) fn person_queries<'s>(event: &Event, schema: &'s DatasetSchema) -> Vec<(&'s PersonSlot, String, PersonQuery)> {
    let mut queries = Vec::new();
    for slot in &schema.persons {
        for (pointer, object) in slot.each(&event.data.record) {
            if let Some(query) = person_query(event, slot, &pointer, object) {
                queries.push((slot, pointer, query));
            }
        }
    }
    queries
}

fn person_query(event: &Event, slot: &PersonSlot, pointer: &str, object: &Map<String, Value>) -> Option<PersonQuery> {
    let stated = slot.stated(object);
    if !stated.is_present() {
        return None;
    }
    // If the system gives no reference of its own, identify the person by their location in the source object.
    let location = || format!("{}:{}#{pointer}/{}", event.dataset_name(), event.subject, slot.fields.key);
    let owned = |text: Option<&str>| text.map(str::to_owned);
    Some(PersonQuery {
        system: event.system(),
        reference: stated.reference.map_or_else(location, str::to_owned),
        name: owned(stated.name),
        number: owned(stated.number.or_else(|| object.get(DOCUMENT)?.as_str())),
        birth_date: owned(stated.birth_date),
        sex: owned(stated.sex),
        address: owned(stated.address),
        phone: owned(stated.phone),
        event: event.id.clone(),
    })
}

/// Renames the field of a data quality remark from the person index's `number` or `name` to the record's own dotted path,
/// without array indexes. `pointer` is the JSON pointer of the person in the record.
fn with_record_field(remark: Quality, slot: &PersonSlot, pointer: &str) -> Quality {
    let record_field = match remark.field.as_str() {
        "number" => slot.fields.number.as_deref(),
        "name" => slot.fields.name.as_deref(),
        _ => None,
    };
    let parts = pointer.split('/').filter(|part| !part.is_empty() && part.parse::<usize>().is_err());
    let field: Vec<&str> = parts.chain([record_field.unwrap_or(&remark.field)]).collect();
    Quality { field: field.join("."), ..remark }
}

fn fill(event: &mut Event, slot: &PersonSlot, pointer: &str, key: &PersonKey, hash: &KeyedHash) {
    slot.set_key(&mut event.data.record, pointer, key);
    if !pointer.is_empty() || event.dataset_name() != "person" {
        return;
    }
    if let Some(record) = event.data.record.as_object_mut()
        && let Some(number) = slot.stated(record).number.map(|number| hash.hex(number))
    {
        record.insert("id_number_hash".to_owned(), Value::String(number));
    }
    event.complete_person();
}
