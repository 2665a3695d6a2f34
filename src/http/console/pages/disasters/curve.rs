//! Line charts of a disaster's main indicators by day.

use super::{
    super::super::{
        i18n::Lang,
        view::{Curve, Dot, Page, Part},
    },
    names::{day, figure, head},
};
use disaster::{Report, trend};

/// The indicators that are charted, chosen because their daily change is the most informative.
const CHARTED_INDICATORS: [&str; 6] = ["A02", "A06", "A03", "B02", "C01", "D01"];
/// SVG coordinates of the plot area: left, right, top and the zero line.
const LEFT: i64 = 12;
const RIGHT: i64 = 288;
const TOP: i64 = 22;
const ZERO: i64 = 88;

/// Adds a day-by-day line chart for each charted disaster indicator that has at least two days of data, for the administrative
/// division `of` up to the time `at`.
pub(super) fn curves(lang: Lang, mut page: Page, reports: &[Report], of: &str, at: i64) -> Page {
    let days = trend::days(reports, of, at);
    for code in CHARTED_INDICATORS {
        let points = trend::curve(&days, code);
        if points.len() > 1 {
            page = page.with(Part::Curve(draw(head(lang, code), &points))).width("narrow");
        }
    }
    page
}

fn draw(caption: String, points: &[trend::Point]) -> Curve {
    let (first, last) = (points[0].end, points[points.len() - 1].end);
    let dot = |point: &trend::Point| Dot {
        x: LEFT + (RIGHT - LEFT) * (point.end - first) / (last - first).max(1),
        y: ZERO - (ZERO - TOP) * point.share / 1000,
        name: day(point.end),
        value: figure(&point.value).text,
    };
    Curve { caption, dots: points.iter().map(dot).collect() }
}
