//! `civilhub supervise list|run|backtest|alerts|score|suppress|retire`

use std::{path::PathBuf, process::ExitCode};

use serde_json::json;

use super::{Global, audit, control, load_checked_keys, output};
use db::Store;
use errors::{Fault, Faults};
use model::china::{key, keyed_hash::KeyedHash};
use settings::keys::Keys;
use supervision::{
    BAD_RULE, NO_ALERT, actions,
    engine::{Findings, RuleEngine},
    removed::{self, REMOVED},
    rule::{self, Rule},
    score,
};
use versions::facts::alert::{self, Alert, Filter};

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// List the rules with their alert counts.
    List(output::Format),
    /// Evaluate the rules on changes that have not been checked yet.
    Run {
        /// Evaluate all stored data, after adding or changing a rule. Opens and closes alerts.
        #[arg(long)]
        all: bool,
    },
    /// Test a rule on all stored data, and show its hits and the money involved. Creates no alerts.
    Backtest {
        /// The rule file, TOML with a condition in VRL.
        #[arg(long)]
        rule: PathBuf,
        #[command(flatten)]
        format: output::Format,
    },
    /// List alerts, newest first.
    Alerts(ListArgs),
    /// List the persons who may be entitled to a benefit and do not get it, newest first.
    Leads(ListArgs),
    /// Compare the alerts with the anomalies planted in a simulated province. Shows the precision and recall of each rule.
    Score {
        /// The folder that `civilhub simulate` wrote.
        #[arg(long)]
        truth: PathBuf,
        #[command(flatten)]
        format: output::Format,
    },
    /// Suppress an alert. It stays suppressed whatever the rule finds later.
    Suppress {
        /// Alert id, as shown by `supervise alerts`.
        id: String,
        /// Reason why no action is needed, recorded in the ledger.
        #[arg(long)]
        reason: String,
    },
    /// Close the open alerts of a rule whose file was removed.
    Retire {
        /// Id of the removed rule.
        rule: String,
        /// Reason, recorded in each alert's history and in the ledger.
        #[arg(long)]
        reason: String,
    },
}

#[derive(Debug, clap::Args)]
struct ListArgs {
    /// Only the results of this rule.
    #[arg(long)]
    rule: Option<String>,
    /// Filter by state: open, closed, suppressed or gone. Default: all.
    #[arg(long, value_parser = known_state)]
    state: Option<String>,
    /// Only this division and its subdivisions, given as the leading digits of its code.
    #[arg(long, value_parser = output::division)]
    division: Option<String>,
    #[arg(long, default_value_t = 1_000_000, value_parser = output::limit)]
    limit: i64,
    #[command(flatten)]
    format: output::Format,
}

/// Parses an alert state, where an empty string means all. Unknown names are rejected, because a typo would look like a state
/// without alerts.
fn known_state(text: &str) -> Result<String, &'static str> {
    match text {
        "" | "open" | "closed" | "suppressed" | "gone" => Ok(text.to_owned()),
        _ => Err("not one of open, closed, suppressed, gone"),
    }
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    match args.command {
        Command::List(format) => list(global, format).await?,
        Command::Run { all } => {
            let rules = rule::load(&global.config()?.paths.rules).map_err(Faults)?;
            let (store, engine) = engine(global, rules).await?;
            store.migrate().await.map_err(|error| error.fault())?;
            let done = if all { engine.reevaluate_all().await } else { engine.drain().await };
            done.map_err(|error| error.fault())?;
            output::say!("the rules have evaluated all records");
        }
        Command::Backtest { rule, format } => return backtest(global, &rule, format).await,
        Command::Alerts(args) => list_alerts(global, args, false).await?,
        Command::Leads(args) => list_alerts(global, args, true).await?,
        Command::Score { truth, format } => return score(global, &truth, format).await,
        Command::Suppress { id, reason } => suppress(global, &id, &reason).await?,
        Command::Retire { rule, reason } => Box::pin(retire(global, &rule, reason.trim())).await?,
    }
    Ok(ExitCode::SUCCESS)
}

async fn list_alerts(global: &Global, args: ListArgs, leads: bool) -> anyhow::Result<()> {
    let ListArgs { rule, state, division, limit, format } = args;
    let (config, store) = global.store().await?;
    let division = division.map(|code| model::china::division::stem(&code).to_owned());
    let filter = Filter { rule, state, division, leads, limit };
    let alerts = alert::list(&store, &filter).await.map_err(|error| error.fault())?;
    if alerts.is_empty()
        && let Some(unknown) = filter.rule.as_deref().and_then(|id| unknown_rule(&config.paths.rules, id))
    {
        output::warn_unknown(&unknown);
    }
    output::warn_if_limited(alerts.len(), limit);
    if format.is_json() {
        output::json(&alerts)?
    } else {
        output::say!("{}", table(&alerts))
    }
    Ok(())
}

/// Returns an error if no supervision rule in `folder` or built into the hub has this `id`, so that a typo does not look like a
/// rule without alerts. Returns `None` if the id is known or empty, or if the rule files cannot be loaded.
fn unknown_rule(folder: &std::path::Path, id: &str) -> Option<Fault> {
    let is_known = id.is_empty()
        || removed::BUILT_IN_FINDINGS.contains(&id)
        || rule::load(folder).ok()?.iter().any(|rule| rule.definition.id == id);
    (!is_known).then(|| Fault::new(BAD_RULE, "no rule has this id").hint("`civilhub supervise list` shows the rules"))
}

async fn engine(global: &Global, rules: Vec<Rule>) -> anyhow::Result<(Store, RuleEngine)> {
    let (config, store) = global.store().await?;
    let keys = Keys::load(&config.key_file())?;
    Ok((store.clone(), RuleEngine::new(store, keys, rules)))
}

async fn list(global: &Global, format: output::Format) -> anyhow::Result<()> {
    let rules = rule::load(&global.config()?.paths.rules).map_err(Faults)?;
    // List the rules even without a database, but report a database failure, so that it does not look like zero alerts.
    let counted = counts(global, &rules).await;
    let counts = counted.as_deref().unwrap_or_default();
    let count = |rule: &str, state: &str| {
        counts.iter().filter(|count| count.rule == rule && count.state == state).map(|count| count.alerts).sum::<i64>()
    };
    if format.is_json() {
        let rules = rules.iter().map(|rule| {
            let mut line = json!(rule.definition);
            line["open"] = json!(count(&rule.definition.id, "open"));
            line["suppressed"] = json!(count(&rule.definition.id, "suppressed"));
            line
        });
        output::json(&rules.collect::<Vec<_>>())?;
        return counted.map(drop);
    }
    let rows = rules.iter().map(|rule| {
        let form = &rule.definition;
        [
            form.id.clone(),
            form.name.clone(),
            serialized_name(&form.severity),
            serialized_name(&form.owner),
            form.of.clone(),
            count(&form.id, "open").to_string(),
            count(&form.id, "suppressed").to_string(),
        ]
    });
    output::say!("{}", output::table(["rule", "what it finds", "severity", "owner", "of", "open", "suppressed"], rows));
    counted.map(drop)
}

/// Returns the number of supervision alerts per rule and state, or an empty list if there is no database yet. Warns about open
/// alerts whose rule is no longer in `rules`.
async fn counts(global: &Global, rules: &[Rule]) -> anyhow::Result<Vec<alert::AlertCount>> {
    let store = match global.store().await {
        Ok((_, store)) => store,
        Err(error) if error.downcast_ref::<Fault>().is_some_and(|fault| fault.code == output::NO_STORE) => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };
    for (rule, open) in removed::orphaned_alert_counts(&store, rules).await.unwrap_or_default() {
        eprintln!("{REMOVED} rule `{rule}` has {open} open alerts and no file: close them with `civilhub supervise retire`");
    }
    Ok(alert::counts(&store).await.map_err(|error| error.fault())?)
}

/// Returns an enum value's name as written in rule files.
fn serialized_name(value: &impl serde::Serialize) -> String {
    serde_json::to_value(value).ok().and_then(|value| value.as_str().map(str::to_owned)).unwrap_or_default()
}

async fn backtest(global: &Global, file: &PathBuf, format: output::Format) -> anyhow::Result<ExitCode> {
    let text = files::text_file::read(file)
        .map_err(|error| Fault::new(BAD_RULE, format!("the rule cannot be read: {error}")).in_file(file.display().to_string()))?;
    let rule = Rule::parse(&text, &file.display().to_string()).map_err(Faults)?;
    // `check` has not seen this file, because it is not among the rules yet. If the schemas cannot be loaded, only the check
    // of codes is skipped.
    let registry = runtime::registry(&global.config()?).unwrap_or_default();
    for warning in rule.warnings(&registry) {
        output::warn_unknown(&warning);
    }
    let id = rule.definition.id.clone();
    let (_, engine) = engine(global, vec![rule]).await?;
    let Findings { alerts, failed, evaluated, .. } = engine.backtest().await.map_err(|error| error.fault())?;
    let alerts: Vec<Alert> = alerts.into_values().collect();
    let money: i64 = alerts.iter().map(|alert| alert.amount).sum();
    let failed: Vec<&Fault> = failed.values().collect();
    if format.is_json() {
        output::json(&json!({
            "rule": id, "looked_at": evaluated, "hits": alerts.len(), "money": yuan(money), "alerts": alerts, "faults": failed
        }))?;
    } else {
        output::say!("{}", table(&alerts));
        output::say!("rule {id}: {} hits in {evaluated} records, {} yuan involved", alerts.len(), yuan(money));
        output::report(&failed.iter().map(|fault| (*fault).clone()).collect::<Vec<_>>());
    }
    Ok(output::exit_code_for(!failed.is_empty()))
}

async fn score(global: &Global, truth: &std::path::Path, format: output::Format) -> anyhow::Result<ExitCode> {
    let (config, store) = global.store().await?;
    let keys = Keys::load(&config.key_file())?;
    let raised = async |leads: bool| {
        let alerts = alert::list(&store, &Filter { leads, limit: i64::MAX, ..Filter::default() }).await;
        alerts
            .map(|alerts| alerts.into_iter().filter(|alert| alert.state != "gone").collect::<Vec<_>>())
            .map_err(|error| error.fault())
    };
    let mut scores = score::score(&raised(false).await?, truth, &KeyedHash::new(&keys.hmac))?;
    // Leads do not affect the exit code. They rest on missing records, so a rejected source row can cause a false one.
    let is_good = scores.iter().all(score::RuleScore::is_good);
    let index = identity::index::StoreIndex::new(store.clone(), identity::index::IdentityKeys::of(&keys))?;
    scores.extend(score::score_leads(&raised(true).await?, truth, &index).await?);
    if format.is_json() {
        output::json(&scores)?;
    } else {
        let rows = scores.iter().map(|score| {
            let (precision, recall) = (format!("{:.3}", score.precision), format!("{:.3}", score.recall));
            [score.rule.clone(), score.planted.to_string(), score.found.to_string(), precision, recall]
        });
        output::say!("{}", output::table(["rule", "planted", "found", "precision", "recall"], rows));
    }
    Ok(output::exit_code_for(!is_good))
}

async fn suppress(global: &Global, id: &str, reason: &str) -> anyhow::Result<()> {
    if reason.trim().is_empty() {
        return Err(Fault::new(NO_ALERT, "suppressing an alert requires a reason").hint("give one with --reason").into());
    }
    let (config, store) = global.store().await?;
    let keys = audit::keys(&config, &store).await?;
    store.migrate().await.map_err(|error| error.fault())?;
    if actions::suppress(&store, keys.as_ref(), id, &control::user(), reason.trim()).await? {
        output::say!("the alert is suppressed");
        audit::warn_if_unaudited(keys.as_ref());
    } else {
        output::say!("the alert is already suppressed, and keeps its original reason");
    }
    Ok(())
}

async fn retire(global: &Global, id: &str, reason: &str) -> anyhow::Result<()> {
    if reason.is_empty() {
        return Err(Fault::new(REMOVED, "retiring a rule requires a reason").hint("give one with --reason").into());
    }
    let (config, store) = global.store().await?;
    let rules = rule::load(&config.paths.rules).map_err(Faults)?;
    let keys = load_checked_keys(&config, &store).await?;
    store.migrate().await.map_err(|error| error.fault())?;
    if !removed::orphaned_alert_counts(&store, &rules).await.map_err(|error| error.fault())?.iter().any(|(rule, _)| rule == id) {
        let fault = Fault::new(REMOVED, "no removed rule with this id has open alerts");
        return Err(fault.hint("remove its file first. `civilhub supervise list` then reports it").into());
    }
    let ended = removed::retire(&store, &keys, id, &control::user(), reason).await.map_err(|error| error.fault())?;
    output::say!("{ended} alerts were closed as `gone`");
    Ok(())
}

fn table(alerts: &[Alert]) -> comfy_table::Table {
    let rows = alerts.iter().map(|alert| {
        [
            alert.id.clone(),
            alert.rule.clone(),
            alert.severity.clone(),
            alert.state.clone(),
            alert.owner.clone(),
            format!("{} {}", alert.system, key::for_display(&alert.subject)),
            yuan(alert.amount),
        ]
    });
    output::table(["alert", "rule", "severity", "state", "owner", "record", "yuan"], rows)
}

fn yuan(fen: i64) -> String {
    format!("{}{}.{:02}", if fen < 0 { "-" } else { "" }, fen.abs() / 100, fen.abs() % 100)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alert_table_masks_personal_keys() {
        let alerts = ["13800001111", "P17"].map(|subject| Alert { subject: subject.to_owned(), ..Alert::default() });
        let shown = table(&alerts).to_string();
        assert!(shown.contains("***") && shown.contains("P17") && !shown.contains("1380"), "{shown}");
    }

    /// `alerts --rule r1` must not show just an empty table while R1 has open alerts.
    #[test]
    fn reports_an_unknown_rule_id() {
        let dir = tempfile::tempdir().unwrap();
        let is_unknown = |id: &str| unknown_rule(&dir.path().join("rules"), id).is_some();
        assert_eq!(["r1", "R1", "illegal-step", ""].map(is_unknown), [true, false, false, false]);
    }
}
