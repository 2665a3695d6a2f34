//! The alert pages: list, search, evidence and actions.

mod actions;
mod detail;
mod evidence;
mod filter;
mod list;
mod search;

pub(super) use self::{
    actions::{act, act_on_many},
    detail::one,
    list::list,
};
use crate::{
    i18n::{Lang, localized_term},
    view::{Cell, Health},
};

fn state_cell(lang: Lang, state: &str) -> Cell {
    let health = match state {
        "open" => Health::Warn,
        "closed" => Health::Healthy,
        _ => Health::Idle,
    };
    Cell::tag(localized_term(lang, state), health)
}

/// Names the township to which an alert was delegated, without its county.
fn township_name(digits: &str) -> String {
    let township = model::china::division::find(&format!("{digits:0<12}")).filter(|_| !digits.is_empty());
    township.map_or_else(|| digits.to_owned(), |township| township.name.to_owned())
}

pub(super) fn severity_cell(lang: Lang, severity: &str) -> Cell {
    let (style, rank) = match severity {
        "high" => ("state fail", 0),
        "medium" => ("state warn", 1),
        _ => ("state idle", 2),
    };
    Cell::from(localized_term(lang, severity)).with_style(style).rank(rank)
}
