//! The summary that the demo prints after everything is delivered.

use std::{path::Path, time::Duration};

use super::{
    super::{books, dead, output, trace},
    failed,
};
use crate::{demo::detection_score, roles::RunningHub};
use dead_letters::Filter;
use runtime::Hub;

/// Prints the demo's closing report: the reconciliation table, how the rejected rows compare with the errors that the simulator
/// planted, three rejected records, the history of one record, and the data lake's tables.
pub(super) async fn summary(running: &RunningHub, elapsed: Duration, dir: &Path) -> anyhow::Result<()> {
    let hub = &running.hub;
    let lines = ledger::books::books(&hub.store, None, 0).await.map_err(|error| error.fault())?;
    output::say!("\nReconciliation after {:.1} s\n{}", elapsed.as_secs_f32(), books::table(&lines));
    let verdicts = detection_score::score_detection(hub, dir).await.map_err(|error| failed(&error))?;
    output::say!("\nRejected rows compared with the errors that the simulator planted\n{}", verdict_table(&verdicts));
    let filter = Filter { state: Some("rejected".to_owned()), limit: 3, ..Filter::default() };
    let dead_letters = dead_letters::list(&hub.store, &filter).await.map_err(|error| error.fault())?;
    output::say!(
        "\nThree rejected records and why (civilhub dead list --data {})\n{}",
        output::shell_quote(&hub.config.hub.data),
        dead::table(&dead_letters)
    );
    show_trace(hub).await?;
    show_lake(hub).await
}

fn verdict_table(verdicts: &[detection_score::DetectionScore]) -> comfy_table::Table {
    let percent = |part: usize, whole: usize| {
        if whole == 0 { "-".to_owned() } else { format!("{:.2} %", 100.0 * part as f64 / whole as f64) }
    };
    let rows = verdicts.iter().map(|verdict| {
        [
            verdict.system.clone(),
            verdict.planted.to_string(),
            verdict.rejected.to_string(),
            percent(verdict.true_positives, verdict.rejected),
            percent(verdict.found, verdict.planted),
        ]
    });
    output::table(["system", "planted", "refused", "precision", "recall"], rows)
}

/// Picks the id of a delivered event for the demo's example trace, preferably a payment delivered to a partner other than the
/// data lake. Returns `None` if no delivery is found.
async fn example(store: &db::Store) -> Result<Option<String>, db::Error> {
    let mut any = None;
    for chain in ledger::page::chains(store).await? {
        let lines = ledger::page::before(store, &chain, i64::MAX, ledger::page::LINES).await?;
        for line in lines.into_iter().filter(|line| line.is(ledger::Kind::Delivered)) {
            if line.system == "fund-payment" && chain != "deliver.bigdata-platform" {
                return Ok(Some(line.event_id));
            }
            any.get_or_insert(line.event_id);
        }
    }
    Ok(any)
}

async fn show_trace(hub: &Hub) -> anyhow::Result<()> {
    if let Some(event) = example(&hub.store).await.map_err(|error| error.fault())? {
        let steps = ledger::trace::trace(&hub.store, &event).await.map_err(|error| error.fault())?;
        output::say!(
            "\nTrace of one record (civilhub trace {event} --data {})\n{}",
            output::shell_quote(&hub.config.hub.data),
            trace::table(&steps)
        );
    }
    Ok(())
}

async fn show_lake(hub: &Hub) -> anyhow::Result<()> {
    let root = hub.config.lake_url();
    let counts = lake::counts(&root, &lake::access(|name| hub.config.variable(name))).await.map_err(|error| failed(&error))?;
    output::say!(
        "\nThe lake\n{}",
        output::table(["table", "rows"], counts.iter().map(|(table, rows)| [table.clone(), rows.to_string()]))
    );
    if let Some((table, _)) = counts.iter().max_by_key(|(_, rows)| *rows) {
        output::say!(
            "\nRead it with DuckDB:\n  duckdb -c \"INSTALL delta; LOAD delta; SELECT * FROM delta_scan('{root}/{table}') LIMIT 10\""
        );
    }
    Ok(())
}
