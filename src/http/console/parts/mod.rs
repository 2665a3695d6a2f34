//! The building blocks of console pages. One template renders them all, so keyboard navigation and phone layout work the same
//! on every page.

mod cell;
mod charts;
mod form;
mod health;
mod page;
mod part;
mod table;

pub(super) use self::{
    cell::{Cell, thousands},
    charts::{Bar, Curve, Dot, Edge, Node, Tile},
    form::{Button, Form, Input},
    health::Health,
    page::Page,
    part::{Card, ComparisonCard, Part, Step, WorkCard},
    table::{Table, TableControls},
};
