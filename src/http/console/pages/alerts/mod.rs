//! The alert pages: list, search, evidence and actions.

mod actions;
mod detail;
mod evidence;
mod list;
mod search;

pub(super) use self::{actions::act, detail::one, list::list};
use crate::{
    i18n::{Lang, localized_term},
    view::Cell,
};

pub(super) fn severity_cell(lang: Lang, severity: &str) -> Cell {
    let (style, rank) = match severity {
        "high" => ("state fail", 0),
        "medium" => ("state warn", 1),
        _ => ("state idle", 2),
    };
    Cell::from(localized_term(lang, severity)).with_style(style).rank(rank)
}
