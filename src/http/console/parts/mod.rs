//! The building blocks of console pages. Each has a template in `templates/components`, so keyboard navigation and
//! phone layout work the same on every page.

mod bar_chart;
mod cell;
mod charts;
mod form;
mod health;
mod page;
mod part;
mod table;

pub(super) use self::{
    bar_chart::BarChart,
    cell::{Cell, OFFICER, thousands},
    charts::{Bar, Curve, Dot, Edge, Node, Tile},
    form::{Button, Form, Input},
    health::Health,
    page::Page,
    part::{Card, ComparisonCard, Part, Rendered, Step, WorkCard},
    table::{Table, TableControls},
};
