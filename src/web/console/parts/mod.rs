//! What pages consist of. One template shows all of it, so that every page is reached by keyboard and read on a phone in the
//! same way.

mod cell;
mod form;
mod health;
mod page;
mod part;
mod table;

pub(super) use self::{
    cell::{Cell, thousands},
    form::{Button, Form, Input},
    health::Health,
    page::Page,
    part::{Card, Part, Side, Step, Work},
    table::{Table, Tools},
};
pub(super) use super::charts::{Bar, Curve, Dot, Edge, Node, Tile};
