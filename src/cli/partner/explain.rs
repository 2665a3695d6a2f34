//! `civilhub partner explain`: shows which fields of a record a partner would receive, in which form, and why the others are
//! withheld.

mod input;

use std::{path::PathBuf, process::ExitCode};

use serde_json::{Map, Value, json};
use time::Date;

use super::{no_such_partner, output};
use errors::Faults;
use input::{event, records};
use model::{
    agreements::{
        Outgoing,
        agreement::{Agreement, AgreementVerdict},
        partner::Partner,
        plan::WithholdReason,
    },
    clock,
    event::{Dataset, Event},
    schema::Field,
};
use runtime::HubDefinitions;

/// The arguments of `partner explain`.
pub(super) struct ExplainRequest {
    pub partner: String,
    pub record: PathBuf,
    pub dataset: Option<String>,
    pub on: Option<String>,
}

pub(super) fn run(definitions: &HubDefinitions, request: &ExplainRequest, format: output::Format) -> anyhow::Result<ExitCode> {
    let Some(partner) = definitions.agreements.partner(&request.partner) else {
        return Err(no_such_partner(&request.partner, &definitions.agreements).into());
    };
    let day = request.on.as_deref().and_then(clock::parse_day);
    let today = day.unwrap_or_else(clock::today);
    let records = records(&request.record)?;
    let is_batch = records.len() > 1;
    let (mut explained, mut faults) = (Vec::new(), Vec::new());
    for (row, record) in (1..).zip(records) {
        match record.and_then(|record| event(definitions, partner, record, request.dataset.as_deref())) {
            Ok(event) => explained.push(explain(definitions, partner, &event, today)),
            Err(fault) => faults.push(if is_batch { fault.at_row(row) } else { fault }),
        }
    }
    if explained.is_empty() {
        return Err(Faults(faults).into());
    }
    if format.is_json() {
        // Print an object for a single record, and an array for several.
        output::json(&if is_batch { Value::Array(explained) } else { explained.remove(0) })?;
    } else {
        explained.iter().for_each(print);
    }
    output::report(&faults);
    Ok(output::exit_code_for(!faults.is_empty()))
}

fn explain(definitions: &HubDefinitions, partner: &Partner, event: &Event, today: Date) -> Value {
    let (outgoing, evaluated) = definitions.agreements.preview(&partner.slug, event, today);
    let dataset = event.dataset().as_str().to_owned();
    let of_dataset: Vec<_> = evaluated.iter().filter(|(_, verdict)| *verdict != AgreementVerdict::OtherDataset).collect();
    let chosen =
        outgoing.as_ref().and_then(|outgoing| evaluated.iter().find(|(agreement, _)| agreement.id == outgoing.agreement));
    let verdicts: Vec<Value> =
        of_dataset.iter().map(|(agreement, verdict)| json!({ "agreement": agreement.id, "verdict": verdict.as_str() })).collect();
    let mut result = json!({
        "partner": partner.slug,
        "endpoint": partner.endpoint().as_str(),
        "dataset": dataset,
        "on": clock::iso_date(today),
        "leaves": chosen.is_some(),
        "when": chosen.map(|(agreement, _)| agreement.when.as_str()),
        "agreement": chosen.map(|(agreement, _)| agreement.id.clone()),
        "purpose": chosen.map(|(agreement, _)| agreement.purpose.clone()),
        "legal_basis": chosen.map(|(agreement, _)| agreement.legal_basis.clone()),
        "agreements": verdicts,
    });
    let reason = no_delivery_reason(&of_dataset, &dataset);
    let (shown, withheld) = match (&outgoing, chosen) {
        (Some(outgoing), Some((agreement, _))) => describe_fields(definitions, &dataset, outgoing, agreement),
        _ => (Vec::new(), all_withheld(definitions, &dataset, &event.data.record, &reason)),
    };
    result["fields"] = Value::Array(shown);
    result["withheld"] = Value::Array(withheld);
    result["record"] = outgoing.map_or(Value::Null, |outgoing| outgoing.event.data.record);
    if chosen.is_none() {
        result["reason"] = reason.into();
    }
    result
}

/// Returns a message that explains why none of the partner's sharing agreements allows a record to be delivered. `evaluated`
/// holds the agreements on `dataset`, each with the result of checking the record against it.
fn no_delivery_reason(evaluated: &[&(&Agreement, AgreementVerdict)], dataset: &str) -> String {
    match evaluated {
        [] => format!("the partner has no agreement on `{dataset}`"),
        evaluated => evaluated
            .iter()
            .map(|(agreement, verdict)| format!("agreement `{}` does not apply: {}", agreement.id, verdict.as_str()))
            .collect::<Vec<_>>()
            .join("; "),
    }
}

/// Returns two lists of JSON rows for a record that would be delivered under `agreement`: the delivered fields with their form
/// (such as plain or masked) and value, and the withheld fields with the reason.
fn describe_fields(
    definitions: &HubDefinitions,
    dataset: &str,
    outgoing: &Outgoing,
    agreement: &Agreement,
) -> (Vec<Value>, Vec<Value>) {
    let record = &outgoing.event.data.record;
    let shown = agreement.fields.iter().filter_map(|(field, form)| {
        let value = look_up(record, field)?;
        Some(json!({ "field": field, "name": name_zh(definitions, dataset, field), "form": form.as_str(), "value": value }))
    });
    let withheld = outgoing.withheld.iter().map(|(field, reason)| {
        let text = match reason {
            WithholdReason::NotListed => format!("agreement `{}` does not list it", agreement.id),
            other => other.as_str().to_owned(),
        };
        withheld_field(definitions, dataset, field, &text)
    });
    (shown.collect(), withheld.collect())
}

fn all_withheld(definitions: &HubDefinitions, dataset: &str, record: &Value, reason: &str) -> Vec<Value> {
    let fields = record.as_object().into_iter().flatten().map(|(field, _)| field);
    fields.map(|field| withheld_field(definitions, dataset, field, reason)).collect()
}

fn withheld_field(definitions: &HubDefinitions, dataset: &str, field: &str, reason: &str) -> Value {
    let sensitivity = schema_field(definitions, dataset, field).map(|found| format!("S{}", found.sensitivity));
    json!({ "field": field, "name": name_zh(definitions, dataset, field), "sensitivity": sensitivity, "reason": reason })
}

fn schema_field<'a>(definitions: &'a HubDefinitions, dataset: &str, field: &str) -> Option<&'a Field> {
    let schema = definitions.registry.latest(&Dataset::from(dataset))?;
    schema.fields.iter().find(|found| found.pointer.trim_start_matches('/').replace("/*/", ".").replace('/', ".") == field)
}

fn name_zh(definitions: &HubDefinitions, dataset: &str, field: &str) -> Option<String> {
    schema_field(definitions, dataset, field).map(|found| found.name_zh.clone()).filter(|name| !name.is_empty())
}

/// Returns the value at the dotted path `field` in `record`, or `None` if it is absent. Where the path crosses an array,
/// returns an array of the values from all elements.
fn look_up(record: &Value, field: &str) -> Option<Value> {
    if let Value::Array(items) = record {
        let found: Vec<Value> = items.iter().filter_map(|item| look_up(item, field)).collect();
        return (!found.is_empty()).then_some(Value::Array(found));
    }
    match field.split_once('.') {
        Some((head, rest)) => look_up(record.get(head)?, rest),
        None => record.get(field).cloned(),
    }
}

fn print(explained: &Value) {
    let text = |value: &Value| {
        value.as_str().map_or_else(|| if value.is_null() { String::new() } else { value.to_string() }, str::to_owned)
    };
    let (partner, dataset) = (text(&explained["partner"]), text(&explained["dataset"]));
    if explained["leaves"] == true {
        let occasion = if explained["when"] == "requested" { "on request only" } else { "with every record" };
        output::say!(
            "{dataset} to {partner}: delivered {occasion}, under agreement {} for {} ({})",
            text(&explained["agreement"]),
            text(&explained["purpose"]),
            text(&explained["legal_basis"])
        );
    } else {
        output::say!("{dataset} to {partner}: nothing is delivered: {}", text(&explained["reason"]));
    }
    let empty = Vec::new();
    let list = |name: &str| explained[name].as_array().unwrap_or(&empty).clone();
    let field = |row: &Map<String, Value>| format!("{} {}", text(&row["field"]), text(&row["name"])).trim_end().to_owned();
    let rows = |name: &str| list(name).into_iter().filter_map(|row| row.as_object().cloned());
    let shown: Vec<[String; 3]> = rows("fields").map(|row| [field(&row), text(&row["form"]), text(&row["value"])]).collect();
    if !shown.is_empty() {
        output::say!("{}", output::table(["leaves", "form", "as the partner sees it"], shown));
    }
    let withheld: Vec<[String; 3]> =
        rows("withheld").map(|row| [field(&row), text(&row["sensitivity"]), text(&row["reason"])]).collect();
    if !withheld.is_empty() {
        output::say!("{}", output::table(["stays", "class", "because"], withheld));
    }
}
