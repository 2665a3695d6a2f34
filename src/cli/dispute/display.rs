//! `civilhub dispute list|show`: prints a system's dispute queue, or one dispute with its receivers.

use std::{path::Path, process::ExitCode};

use serde_json::{Value, json};

use super::super::{adapter::ensure_exists, control::user, output, trace::format_timestamp};
use disputes::{
    DisputeStore,
    list::{self, Dispute, Filter, Receiver},
};
use model::{
    china::{key, workday},
    clock,
};

pub(super) fn dispute_json(dispute: &Dispute) -> Value {
    with_days(dispute, dispute.workdays_left())
}

fn with_days(dispute: &Dispute, workdays_left: i64) -> Value {
    let mut line = json!(dispute);
    line["overdue"] = json!(dispute.is_overdue());
    line["workdays_left"] = json!(workdays_left);
    line
}

pub(super) async fn queue(
    dispute_store: &DisputeStore,
    adapters: &Path,
    filter: &Filter,
    format: output::Format,
) -> anyhow::Result<ExitCode> {
    let disputes = list::list(&dispute_store.store, filter).await.map_err(|error| error.fault())?;
    // Warn about an unknown system. With a misspelt name, a scheduled check would never report an overdue dispute.
    if disputes.is_empty()
        && let Some(system) = filter.system.as_deref().filter(|system| !system.is_empty())
        && let Err(unknown) = ensure_exists(adapters, system)
    {
        output::warn_unknown(&unknown);
    }
    output::warn_if_limited(disputes.len(), filter.limit);
    let overdue = disputes.iter().any(Dispute::is_overdue);
    let counted = disputes.iter().zip(list::workdays_left(&disputes));
    if format.is_json() {
        output::json(&counted.map(|(one, workdays_left)| with_days(one, workdays_left)).collect::<Vec<_>>())?;
        return Ok(output::exit_code_for(overdue));
    }
    let rows = counted.map(|(one, workdays_left)| {
        let time = match one.state.as_str() {
            "opened" | "sent" if one.is_overdue() => format!("OVERDUE by {}", -workdays_left),
            "opened" | "sent" => format!("{workdays_left} workdays"),
            _ => String::new(),
        };
        let (system, record) = (one.system.clone(), format!("{} {}", one.dataset, key::for_display(&one.subject)));
        [one.id.clone(), system, record, one.pointer.clone(), one.opened_by.clone(), state(one), one.due_on.clone(), time]
    });
    output::say!("{}", output::table(["dispute", "owner", "record", "field", "opened by", "state", "due", "left"], rows));
    Ok(output::exit_code_for(overdue))
}

pub(super) fn last_day(dispute: &Dispute) -> String {
    workday::describe_deadline(clock::today(), &dispute.due_on)
}

fn state(dispute: &Dispute) -> String {
    let note = match (dispute.state.as_str(), dispute.promised_at > 0, dispute.newer_record.as_str()) {
        ("answered" | "closed", ..) => dispute.outcome.as_str(),
        (_, _, "unchanged") => "a newer record has the same value",
        (_, _, "unknown") => "a newer record cannot be compared: answer manually",
        (_, _, "not-as-proposed") => "a newer record does not have the proposed value: answer manually",
        (_, true, _) => "upheld, awaiting the corrected record",
        _ => "",
    };
    if note.is_empty() { dispute.state.clone() } else { format!("{}, {note}", dispute.state) }
}

pub(super) async fn show(
    dispute_store: &DisputeStore,
    id: &str,
    reason: Option<String>,
    format: output::Format,
) -> anyhow::Result<ExitCode> {
    let dispute = list::find(&dispute_store.store, id).await?;
    let receivers = list::receivers(&dispute_store.store, id).await.map_err(|error| error.fault())?;
    let plain = match reason {
        Some(reason) => Some(list::reveal_claim(dispute_store, id, &user(), &reason).await?),
        None => None,
    };
    if format.is_json() {
        let mut line = dispute_json(&dispute);
        line["receivers"] = json!(receivers);
        if let Some(plain) = plain {
            line["claim"] = plain;
        }
        output::json(&line)?;
        return Ok(ExitCode::SUCCESS);
    }
    let subject = if plain.is_some() { dispute.subject.as_str() } else { key::for_display(&dispute.subject) };
    output::say!("{} of {}: {} {} {subject}", dispute.id, dispute.opened_by, dispute.system, dispute.dataset);
    output::say!("field {} of event {}, {}, due {}", dispute.pointer, dispute.event_id, state(&dispute), last_day(&dispute));
    if !dispute.fix_event.is_empty() {
        output::say!("corrected by event {}", dispute.fix_event);
    }
    if let Some(plain) = plain {
        output::say!("{}", serde_json::to_string_pretty(&plain)?);
    }
    let rows = receivers.iter().map(|one: &Receiver| {
        let at = if one.state == "received" { format_timestamp(one.at) } else { String::new() };
        [one.subscription.clone(), one.kind.clone(), one.state.clone(), at, one.delivery_id.clone()]
    });
    output::say!("{}", output::table(["receiver", "gets", "state", "received at", "delivery"], rows));
    Ok(ExitCode::SUCCESS)
}
