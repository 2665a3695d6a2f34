//! `civilhub disaster list|view|reports|ledger`: prints disaster reports as tables or JSON.

use serde_json::{Value, json};
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use super::super::output;
use db::Store;
use disaster::{
    NO_EVENT, agency_figures, pad_division_code,
    person_lists::PersonList,
    plausibility, stem,
    view::{self, View},
};
use errors::Fault;
use model::{china::division, clock};

/// Parses an RFC 3339 argument into Unix milliseconds. Defaults to the current time.
pub(super) fn parse_time(text: Option<&str>) -> Result<i64, Fault> {
    let Some(text) = text else { return Ok(clock::millis()) };
    let parsed = OffsetDateTime::parse(text, &Rfc3339).map(|moment| moment.unix_timestamp() * 1000);
    parsed.map_err(|_| Fault::new(NO_EVENT, "the time is invalid").expected("2017-07-15T10:00:00+08:00"))
}

/// Normalises the code of a current or former administrative division to twelve digits. Fails if the division is unknown.
fn full_division_code(code: &str) -> Result<String, Fault> {
    let known = division::normalise(code).map_err(|_| Fault::new(NO_EVENT, "there is no such division"))?;
    Ok(pad_division_code(&known))
}

fn not_reported() -> Fault {
    Fault::new(NO_EVENT, "there are no reports of this event for this division").hint("`civilhub disaster list` shows the events")
}

pub(super) async fn list(store: &Store, format: output::Format) -> anyhow::Result<()> {
    let events = disaster::events(store).await.map_err(|error| error.fault())?;
    if format.is_json() {
        return output::json(&events);
    }
    let rows = events.into_iter().map(|event| {
        let (reports, places) = (event.reports.to_string(), event.places.to_string());
        [event.event_no, event.hazard, reports, places, event.newest_as_of, event.merged_into]
    });
    output::say!("{}", output::table(["event", "hazard", "reports", "places", "newest figures", "merged into"], rows));
    Ok(())
}

pub(super) async fn show(
    store: &Store,
    event: &str,
    of: &str,
    as_of: Option<&str>,
    format: output::Format,
) -> anyhow::Result<()> {
    let (of, at) = (full_division_code(of)?, parse_time(as_of)?);
    let reports = disaster::load(store, event, stem(&of)).await.map_err(|error| error.fault())?;
    let published = agency_figures::load_figures(store, event, at).await.map_err(|error| error.fault())?;
    if reports.is_empty() && published.is_empty() {
        return Err(not_reported().into());
    }
    let view = view::roll_up(event, &reports, &of, at);
    let conflicts = agency_figures::conflicts(&view.totals, &published);
    if format.is_json() {
        let mut line = json!(view);
        line["published"] = json!(published);
        line["conflicts"] = json!(conflicts);
        return output::json(&line);
    }
    let sources: Vec<String> = published.iter().map(|one| format!("{} as of {}", one.source, one.as_of)).collect();
    let head: Vec<String> = ["indicator".to_owned(), "hub".to_owned()].into_iter().chain(sources).collect();
    let mut codes: Vec<&String> = view.totals.keys().chain(published.iter().flat_map(|one| one.figures.keys())).collect();
    codes.sort();
    codes.dedup();
    let text = |value: Option<&Value>| {
        value.map_or_else(String::new, |value| value.as_str().map_or_else(|| value.to_string(), str::to_owned))
    };
    let mut table = comfy_table::Table::new();
    table.set_header(head);
    for code in codes {
        let hub_total = std::iter::once(text(view.totals.get(code)));
        table.add_row(
            std::iter::once(code.clone()).chain(hub_total).chain(published.iter().map(|one| text(one.figures.get(code)))),
        );
    }
    output::say!("{} as of {}", view.name, view.as_of);
    output::say!("{table}");
    output::say!("{}", status_summary(&view));
    Ok(())
}

pub(super) fn lists(ledgers: &[PersonList], format: output::Format) -> anyhow::Result<()> {
    if format.is_json() {
        return output::json(&ledgers);
    }
    let text = |person: &Value, field: &str| person[field].as_str().unwrap_or_default().to_owned();
    let rows = ledgers.iter().flat_map(|ledger| {
        ledger.persons.iter().map(|person| {
            let fields = ["name", "id_number", "division_code", "note"].map(|field| text(person, field));
            let [name, number, division_code, note] = fields;
            [ledger.kind.clone(), name, number, division_code, note]
        })
    });
    output::say!("{}", output::table(["list", "name", "identity number", "place", "note"], rows));
    Ok(())
}

fn status_summary(view: &View) -> String {
    let places = &view.places;
    let mut text = format!(
        "{} of {} townships counted; {} not reporting, {} stale, {} late, {} returned, {} rejected, {} with open questions",
        places.counted,
        places.townships,
        places.silent.len(),
        places.stale.len(),
        places.late.len(),
        places.returned.len(),
        places.refused.len(),
        places.asked.len()
    );
    if let Some(level) = view.emergency_level {
        text.push_str(&format!("; the figures correspond to emergency level {level}"));
    }
    for one in &places.higher {
        text.push_str(&format!(
            "; {} itself reported {} dead and missing, its subdivisions {}",
            one.division, one.typed, one.counted
        ));
    }
    for [one, other] in &places.twice {
        text.push_str(&format!("; {one} and {other} both count, and may be one township"));
    }
    for county in &view.direct {
        text.push_str(&format!("; {} reports directly: {} dead and missing", county.county, county.dead_and_missing));
    }
    text
}

pub(super) async fn reports(store: &Store, event: &str, of: &str, format: output::Format) -> anyhow::Result<()> {
    let of = full_division_code(of)?;
    let reports = disaster::load(store, event, stem(&of)).await.map_err(|error| error.fault())?;
    // Warn about an unknown event, so that a mistyped number is not mistaken for a division that has not reported.
    if reports.is_empty()
        && disaster::load(store, event, "").await.map_err(|error| error.fault())?.is_empty()
        && agency_figures::load_figures(store, event, clock::millis()).await.map_err(|error| error.fault())?.is_empty()
    {
        output::warn_unknown(&not_reported());
    }
    let minutes = |seconds: i64| (seconds + 59).div_euclid(60);
    let questions = plausibility::questions(&reports);
    let questions_of = |report: &disaster::Report| questions.get(report.key.as_str()).map_or(&[][..], Vec::as_slice);
    if format.is_json() {
        let lines = reports.iter().map(|report| {
            json!({
                "report": report.key, "type": report.report_type, "status": report.status, "as_of": clock::rfc3339_of(report.as_of),
                "submitted_at": clock::rfc3339_of(report.submitted_at), "late_minutes": minutes(report.seconds_late()), "reason": report.reason,
                "questions": questions_of(report),
            })
        });
        return output::json(&lines.collect::<Vec<_>>());
    }
    let rows = reports.iter().map(|report| {
        let late = minutes(report.seconds_late()).to_string();
        [
            report.key.clone(),
            report.report_type.clone(),
            report.status.clone(),
            clock::rfc3339_of(report.as_of),
            late,
            report.reason.clone(),
        ]
    });
    output::say!("{}", output::table(["report", "type", "state", "figures as of", "minutes late", "reason"], rows));
    for report in &reports {
        for question in questions_of(report) {
            output::say!("{}: {question}", report.key);
        }
    }
    Ok(())
}
