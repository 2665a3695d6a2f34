//! Disaster figures published by other agencies, shown next to the hub's own. Their timing and scope differ, so they are
//! never averaged and none is preferred.

use std::collections::{BTreeMap, BTreeSet};

use rust_decimal::Decimal;
use serde::Serialize;
use serde_json::{Map, Value};

use super::{
    BAD_FIGURES, report, report_actions,
    repository::{self, StoredFigures},
};
use db::{Error, Store};
use errors::Fault;
use ledger::actor::Actor;
use model::clock;

/// Maps the field names that agencies use to indicator codes.
const NAMES: [(&str, &str); 10] = [
    ("townships", "A01"),
    ("affected_population", "A02"),
    ("deaths", "A03"),
    ("missing", "A04"),
    ("relocated", "A06"),
    ("collapsed_households", "B01"),
    ("collapsed_rooms", "B02"),
    ("crop_affected_ha", "C01"),
    ("crop_lost_ha", "C03"),
    ("direct_loss_wan", "D01"),
];

/// The figures that one agency published for one point in time.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct AgencyFigures {
    pub source: String,
    pub as_of: String,
    /// Values by indicator code. A field without an indicator keeps its own name.
    pub figures: BTreeMap<String, Value>,
}

/// Parses a file of disaster figures that other agencies published: `{"event": …, "reports": [{"source", "as_of", figures…}]}`.
/// Returns the disaster's event number and the figures. If `event_no` is not given, it is derived from the hazard, start date
/// and first division.
///
/// # Errors
/// The file is invalid.
pub fn read(text: &str, event_no: Option<&str>) -> Result<(String, Vec<AgencyFigures>), Fault> {
    let invalid = |message: &'static str, pointer: &str| Fault::new(BAD_FIGURES, message).at_pointer(pointer.to_owned());
    let file: Value = serde_json::from_str(text)
        .map_err(|error| files::text_file::at_json(Fault::new(BAD_FIGURES, "the file is not valid JSON"), text, &error))?;
    let event_no = match event_no {
        Some(number) => number.to_owned(),
        None => number_of(&file["event"]).ok_or_else(|| {
            invalid("cannot derive the event number", "/event")
                .expected("hazard, start and core_divisions")
                .hint("or give the event number explicitly")
        })?,
    };
    let reports = file["reports"].as_array().filter(|reports| !reports.is_empty());
    let reports = reports.ok_or_else(|| invalid("there are no reports", "/reports"))?;
    let published = reports.iter().enumerate().map(|(index, report)| {
        let figures = report.as_object().and_then(published);
        figures.ok_or_else(|| {
            invalid("a report has no source or no time", &format!("/reports/{index}"))
                .expected("source, and as_of with a time zone")
        })
    });
    Ok((event_no, published.collect::<Result<_, _>>()?))
}

fn number_of(event: &Value) -> Option<String> {
    let hazard = event["hazard"].as_str()?;
    let day = event["start"].as_str()?.get(..10)?.replace('-', "");
    let division = event["core_divisions"][0].as_str()?;
    Some(format!("{hazard}{day}{division}01"))
        .filter(|number| number.len() == 22 && number.bytes().all(|digit| digit.is_ascii_digit()))
}

fn published(report: &Map<String, Value>) -> Option<AgencyFigures> {
    let source = report.get("source")?.as_str()?.to_owned();
    let as_of = report::millis(report.get("as_of")?.as_str()?);
    let indicator_code = |name: &str| NAMES.iter().find(|(field, _)| *field == name).map_or(name, |(_, code)| code).to_owned();
    let figures = report.iter().filter(|(name, _)| *name != "source" && *name != "as_of");
    let figures = figures.map(|(name, value)| (indicator_code(name), value.clone())).collect();
    (as_of > 0).then(|| AgencyFigures { source, as_of: clock::rfc3339_of(as_of), figures })
}

/// Stores the figures that other agencies published about the disaster `event_no`, replacing any with the same agency and time,
/// and logs the actor `by` in the audit ledger.
///
/// # Errors
/// The database failed.
pub async fn save_figures(store: &Store, event_no: &str, all: &[AgencyFigures], by: Actor<'_>) -> Result<(), Error> {
    let mut tx = store.begin().await?;
    for one in all {
        let figures = serde_json::to_string(&one.figures).unwrap_or_default();
        let stored = StoredFigures { source: one.source.clone(), as_of: report::millis(&one.as_of), figures };
        repository::save_figures(&mut tx, event_no, stored).await?;
    }
    report_actions::audit_decision(&mut tx, by, "disaster-figures", &[event_no]).await?;
    tx.commit().await
}

/// Deletes the stored figures of other agencies about the disaster `event_no` for the agencies and times in `all`, and logs the
/// actor `by` in the audit ledger. Returns how many entries were deleted.
///
/// # Errors
/// None of them is stored, or the database failed.
pub async fn remove(store: &Store, event_no: &str, all: &[AgencyFigures], by: Actor<'_>) -> Result<u64, Fault> {
    let mut tx = store.begin().await.map_err(|error| error.fault())?;
    let mut removed = 0;
    for one in all {
        let as_of = report::millis(&one.as_of);
        removed += repository::delete_figures(&mut tx, event_no, &one.source, as_of).await.map_err(|error| error.fault())?;
    }
    if removed == 0 {
        let fault = Fault::new(BAD_FIGURES, "the event has no stored figures for these sources and times");
        return Err(fault.hint("give the event number and the file that were used to import them"));
    }
    report_actions::audit_decision(&mut tx, by, "disaster-figures-remove", &[event_no]).await.map_err(|error| error.fault())?;
    tx.commit().await.map_err(|error| error.fault())?;
    Ok(removed)
}

/// Loads the figures that other agencies published up to `at` (Unix milliseconds) for a disaster and the disasters merged into
/// it, ordered by time and agency.
///
/// # Errors
/// The database failed.
pub async fn load_figures(store: &Store, event_no: &str, at: i64) -> Result<Vec<AgencyFigures>, Error> {
    let parse = |stored: StoredFigures| AgencyFigures {
        source: stored.source,
        as_of: clock::rfc3339_of(stored.as_of),
        figures: serde_json::from_str(&stored.figures).unwrap_or_default(),
    };
    Ok(repository::figures(store, event_no, at).await?.into_iter().map(parse).collect())
}

/// Returns the codes of the disaster indicators, such as deaths, on which two agencies disagree, or an agency and the hub's
/// `own` totals. Only each agency's latest value counts, so `published` must be sorted oldest first, as [`load_figures`]
/// returns it.
pub fn conflicts(own: &BTreeMap<String, Value>, published: &[AgencyFigures]) -> Vec<String> {
    let number = |value: &Value| value.to_string().trim_matches('"').parse::<Decimal>().ok();
    let all = published.iter().map(|one| (Some(&one.source), &one.figures)).chain([(None, own)]);
    let mut last: BTreeMap<(&String, Option<&String>), Decimal> = BTreeMap::new();
    for (source, figures) in all {
        last.extend(figures.iter().filter_map(|(code, value)| Some(((code, source), number(value)?))));
    }
    let mut values_by_code: BTreeMap<&String, BTreeSet<Decimal>> = BTreeMap::new();
    for ((code, _), number) in last {
        values_by_code.entry(code).or_default().insert(number.normalize());
    }
    values_by_code.into_iter().filter(|(_, values)| values.len() > 1).map(|(code, _)| code.clone()).collect()
}
