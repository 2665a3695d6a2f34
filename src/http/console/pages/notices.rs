//! The public notices page. A citizen picks a county, a township and a village, and needs no login.

use std::sync::Arc;

use askama::Template;
use axum::{
    Router,
    extract::{RawQuery, State},
    http::{HeaderName, StatusCode},
    response::{Html, IntoResponse, Response},
};

use crate::{Console, assets, form::Fields};
use disclosure::Notice;
use model::{
    china::division::{self, Division},
    clock,
};
use server::methods::get;

const PROVINCE: &str = "220000000000";
const NOTICES_PER_PAGE: usize = 20;
/// The administrative level of townships. From it down, a page also has the notices of its subdivisions.
const TOWNSHIP: u8 = 4;

pub(super) fn routes() -> Router<Arc<Console>> {
    Router::new()
        .route("/notices", get(show))
        .route("/notices/style.css", get(assets::style))
        .route("/notices/icon.svg", get(assets::icon))
}

/// A link to a division's page.
struct Place {
    code: u64,
    name: &'static str,
}

impl From<&Division> for Place {
    fn from(division: &Division) -> Self {
        Self { code: division.code, name: division.name }
    }
}

/// The places to choose from, under a heading.
struct Choices {
    heading: String,
    places: Vec<Place>,
}

#[derive(Template)]
#[template(path = "notices.html")]
struct NoticesPage {
    here: &'static Division,
    /// The divisions above this one, from the province down.
    path: Vec<Place>,
    choices: Vec<Choices>,
    notices: Vec<Notice>,
    /// The query of the next page of notices, or empty.
    next: String,
    is_unavailable: bool,
}

fn subdivisions(of: u64) -> Vec<&'static Division> {
    division::all().into_iter().filter(|one| one.parent == of && one.until.is_none()).collect()
}

/// Returns the subdivisions to choose from. The province offers its counties at once, grouped by prefecture.
fn choices(here: &Division) -> Vec<Choices> {
    let below = |heading: &str, of: u64| Choices {
        heading: heading.to_owned(),
        places: subdivisions(of).into_iter().map(Place::from).collect(),
    };
    let mut all = match here.level {
        1 => subdivisions(here.code).into_iter().map(|prefecture| below(prefecture.name, prefecture.code)).collect(),
        2 => vec![below("请选择县（市、区）", here.code)],
        3 => vec![below("请选择乡镇（街道）", here.code)],
        _ => vec![below("请选择村（社区）", here.code)],
    };
    all.retain(|choices| !choices.places.is_empty());
    all
}

/// Handles `GET /notices?division=…`. An unknown division gives the province's page.
async fn show(State(console): State<Arc<Console>>, RawQuery(query): RawQuery) -> Response {
    let fields = Fields::parse(query.unwrap_or_default().as_bytes());
    let Some(here) = division::find(fields.get("division")).or_else(|| division::find(PROVINCE)) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let code = format!("{:012}", here.code);
    let prefix = if here.level >= TOWNSHIP { division::stem(&code) } else { &code };
    let (hub, after) = (&console.hub, fields.get("after").split_once('.').unwrap_or_default());
    let permit = server::export_limit::NOTICES.acquire().await;
    let found =
        disclosure::current_notices(&hub.store, &hub.keys, clock::today(), prefix, after, NOTICES_PER_PAGE as i64 + 1).await;
    drop(permit);
    let (is_unavailable, mut notices) = (found.is_err(), found.unwrap_or_default());
    let last = notices.get(NOTICES_PER_PAGE - 1).filter(|_| notices.len() > NOTICES_PER_PAGE);
    let next = last.map(|last| format!("division={code}&after={}.{}", last.division, last.id)).unwrap_or_default();
    notices.truncate(NOTICES_PER_PAGE);
    let parent = |one: &Division| division::find(&format!("{:012}", one.parent));
    let mut path: Vec<Place> = std::iter::successors(parent(here), |one| parent(one)).map(Place::from).collect();
    path.reverse();
    let Ok(html) = NoticesPage { here, path, choices: choices(here), notices, next, is_unavailable }.render() else {
        return server::cancel_safe::internal_error_response();
    };
    // A notice must disappear after its last day, so search engines may not keep it.
    let status = if is_unavailable { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::OK };
    (status, [(HeaderName::from_static("x-robots-tag"), "noindex, noarchive")], Html(html)).into_response()
}
