//! `civilhub citizen <key>`

use std::process::ExitCode;

use super::{Global, audit, output, trace::format_timestamp};
use identity::stewardship::citizen::{CitizenReport, Record};

#[derive(clap::Args)]
pub(super) struct Args {
    /// A current or former person key.
    key: String,
    /// Show personal values unmasked. The access is recorded in the ledger.
    #[arg(long)]
    plain: bool,
    /// Also show the earlier versions of each record.
    #[arg(long)]
    history: bool,
    #[command(flatten)]
    format: output::Format,
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let service = global.identity_service().await?;
    let citizen = service.citizen(&args.key.as_str().into(), args.plain).await?;
    if args.plain {
        let subjects = [citizen.person_key.as_str()];
        let access = audit::DataAccess {
            kind: "citizen",
            subjects: &subjects,
            system: identity::stewardship::SYSTEM,
            dataset: "person",
            reason: "",
        };
        audit::record_access(&service.store, &service.keys, &access).await?;
    }
    if args.format.is_json() {
        output::json(&citizen)?;
        return Ok(ExitCode::SUCCESS);
    }
    output::say!("{}", heading(&citizen));
    output::say!("\nGolden record\n{}", golden(&citizen));
    output::say!("\nSource records\n{}", records(&citizen.records));
    if args.history {
        output::say!("\nHistory\n{}", history(&citizen.records));
    }
    if !citizen.households.is_empty() {
        output::say!("\nHouseholds\n{}", households(&citizen));
    }
    output::say!("\nSharing agreements\n{}", agreements(&citizen));
    output::say!("\nDeliveries\n{}", deliveries(&citizen));
    for omission in &citizen.may_be_missing {
        output::say!("{}", omission.text()[1]);
    }
    Ok(ExitCode::SUCCESS)
}

fn heading(citizen: &CitizenReport) -> String {
    let keys = |keys: &[model::event::PersonKey]| keys.iter().map(|key| key.as_str()).collect::<Vec<_>>().join(", ");
    let mut lines = vec![format!("Person {}", citizen.person_key)];
    if !citizen.former_keys.is_empty() {
        lines.push(format!("Former keys: {}", keys(&citizen.former_keys)));
    }
    if !citizen.told_apart.is_empty() {
        lines.push(format!("Marked as different from: {}", keys(&citizen.told_apart)));
    }
    if !citizen.open_reviews.is_empty() {
        lines.push(format!("Open reviews: {}", citizen.open_reviews.join(", ")));
    }
    for other in &citizen.shares_account_with {
        lines.push(format!("Shares a bank account with: {} ({})", other.person_key, other.role.as_str()));
    }
    lines.join("\n")
}

fn golden(citizen: &CitizenReport) -> comfy_table::Table {
    let text = |value: &serde_json::Value| value.as_str().unwrap_or_default().to_owned();
    let rows = citizen.golden.iter().map(|(field, entry)| {
        let at = format_timestamp(entry["at"].as_i64().unwrap_or_default());
        [field.clone(), text(&entry["value"]), text(&entry["system"]), at]
    });
    output::table(["field", "value", "by", "heard"], rows)
}

/// Formats the source system records that are linked to a person as a table. Each row shows a record's origin, its field
/// values, and the evidence for the link.
pub(super) fn records(records: &[Record]) -> comfy_table::Table {
    let row = |record: &Record| {
        let values = record.says.iter().map(|(field, value)| format!("{field} {value}")).collect::<Vec<_>>().join("\n");
        let (evidence, remarks) = (record.evidence.to_string().replace('"', ""), record.remarks.join("\n"));
        [
            record.id.clone(),
            record.system.clone(),
            record.reference.clone(),
            values,
            evidence,
            remarks,
            format_timestamp(record.since),
        ]
    };
    output::table(["record", "system", "reference", "says", "evidence", "doubts", "since"], records.iter().map(row))
}

fn history(records: &[Record]) -> comfy_table::Table {
    let versions = records.iter().flat_map(|record| record.history.iter().map(move |version| (record, version)));
    let row = |(record, version): (&Record, &identity::stewardship::citizen::RecordVersion)| {
        let values = version.says.iter().map(|(field, value)| format!("{field} {value}")).collect::<Vec<_>>().join("\n");
        [format_timestamp(version.at), record.system.clone(), record.id.clone(), values]
    };
    output::table(["at", "system", "record", "said"], versions.map(row))
}

fn households(citizen: &CitizenReport) -> comfy_table::Table {
    let rows = citizen.households.iter().map(|household| {
        let members = household.members.iter().map(|member| format!("{} {}", member.relation, member.person_key));
        let members = members.collect::<Vec<_>>().join("\n");
        [
            household.household_key.clone(),
            household.division.clone(),
            household.head.clone(),
            members,
            household.systems.join(", "),
        ]
    });
    output::table(["household", "division", "head", "members", "by"], rows)
}

fn agreements(citizen: &CitizenReport) -> comfy_table::Table {
    let rows = citizen.agreements.iter().map(|agreement| {
        let datasets = agreement.datasets.iter().cloned().collect::<Vec<_>>().join(", ");
        [
            agreement.receiver.clone(),
            agreement.agreement.clone(),
            agreement.purpose.clone(),
            datasets,
            agreement.records.to_string(),
        ]
    });
    output::table(["receiver", "agreement", "purpose", "datasets", "records"], rows)
}

fn deliveries(citizen: &CitizenReport) -> comfy_table::Table {
    let rows = citizen.deliveries.iter().map(|delivery| {
        let (at, receiver, purpose) = (format_timestamp(delivery.at), delivery.receiver.clone(), delivery.purpose.clone());
        [
            at,
            if delivery.unconfirmed { format!("{receiver} (unconfirmed)") } else { receiver },
            purpose,
            if delivery.withdrawal { format!("{} (withdrawal)", delivery.dataset) } else { delivery.dataset.clone() },
            delivery.system.clone(),
            delivery.event_id.clone(),
            delivery.proof.clone(),
        ]
    });
    output::table(["at", "receiver", "purpose", "dataset", "from", "event", "proof"], rows)
}
