//! `civilhub trace <id>`

use std::process::ExitCode;

use super::{Global, output};
use errors::Fault;
use ledger::trace::{self, TraceStep};
use model::{china::key, clock};

#[derive(clap::Args)]
pub(super) struct Args {
    /// Id of an event, delivery, occurrence or dead letter.
    id: String,
    #[command(flatten)]
    format: output::Format,
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let (_, store) = global.store().await?;
    let mut steps = trace::trace(&store, &args.id).await.map_err(|error| error.fault())?;
    if steps.is_empty() {
        return Err(Fault::new(output::NOT_FOUND, "the ledger has no such id")
            .hint("`civilhub dead list` and `civilhub ledger export` show ids")
            .into());
    }
    steps.iter_mut().for_each(hide_key);
    if args.format.is_json() {
        output::json(&steps)?;
    } else {
        output::say!("{}", table(&steps));
    }
    Ok(ExitCode::SUCCESS)
}

/// Masks the record's key in its source system (`subject`) in a trace step. The audit log stores the key unmasked, and traces
/// get pasted into tickets.
fn hide_key(step: &mut TraceStep) {
    if let Some(subject) = step.detail.get_mut("subject") {
        *subject = subject.as_str().map(key::for_display).into();
    }
}

pub(super) fn table(steps: &[TraceStep]) -> comfy_table::Table {
    output::table(
        ["at", "what", "system", "dataset", "detail", "proof"],
        steps.iter().map(|step| {
            [
                format_timestamp(step.at),
                step.what.clone(),
                step.system.clone(),
                step.dataset.clone(),
                step.detail.to_string(),
                step.proof.clone(),
            ]
        }),
    )
}

pub(super) fn format_timestamp(millis: i64) -> String {
    time::OffsetDateTime::from_unix_timestamp_nanos(i128::from(millis) * 1_000_000).map(clock::rfc3339).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn trace_masks_a_name_used_as_a_key() {
        for (subject, shown) in [("王芳", "***"), ("R1", "R1")] {
            let [what, proof, system, dataset] = ["received", "", "", ""].map(str::to_owned);
            let mut step = TraceStep { at: 0, what, proof, system, dataset, detail: json!({ "subject": subject }) };
            hide_key(&mut step);
            assert_eq!(step.detail["subject"], shown);
        }
    }
}
