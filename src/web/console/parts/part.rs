//! Every kind of part that the template can show.

use super::{
    cell::Cell,
    form::{Button, Form, Input},
    health::Health,
    table::Table,
};
use crate::console::charts::{Bar, Curve, Edge, Node, Tile};

/// One step of a life.
pub(in super::super) struct Step {
    pub at: String,
    pub what: String,
    pub health: Health,
    pub lines: Vec<String>,
    pub proof: String,
    /// What it was about, each with its name.
    pub bodies: Vec<(String, String)>,
    /// Where more is said of it; empty for nowhere.
    pub href: String,
}

/// A system or a receiver at a glance.
pub(in super::super) struct Card {
    pub health: Health,
    pub name: String,
    pub href: String,
    pub figures: String,
}

/// Work of one kind that waits.
pub(in super::super) struct Work {
    pub name: String,
    pub number: String,
    pub href: String,
    /// What matters about it, each with its look.
    pub lines: Vec<(&'static str, String)>,
}

/// One of two cards that are compared.
pub(in super::super) struct Side {
    pub title: String,
    /// Field, value, and whether it differs from the other side's.
    pub rows: Vec<(String, String, bool)>,
}

/// What a page consists of.
pub(in super::super) enum Part {
    Note {
        look: &'static str,
        text: String,
    },
    /// Leads on; for what is no table.
    Link {
        text: String,
        href: String,
    },
    Table(Table),
    /// Links to parts of the page, as tabs.
    Tabs(Vec<(String, String)>),
    Works(Vec<Work>),
    /// Bars side by side, one a day or an hour; the figures stand in a list for those who do not see them.
    Days {
        caption: String,
        bars: Vec<Bar>,
        from: String,
        to: String,
    },
    /// A line from day to day.
    Curve(Curve),
    /// Bars under one another.
    Shares {
        caption: String,
        bars: Vec<Bar>,
    },
    Sides([Side; 2]),
    Pairs {
        caption: String,
        rows: Vec<(String, Cell)>,
    },
    Steps {
        caption: String,
        steps: Vec<Step>,
    },
    Form(Form),
    /// Where a report on paper is signed and sealed.
    Signs(Vec<String>),
    /// Squares of one colour, as the path of an SVG.
    Picture {
        caption: String,
        size: usize,
        path: String,
    },
    Board {
        caption: String,
        cards: Vec<Card>,
    },
    Map {
        caption: String,
        width: i32,
        height: i32,
        tiles: Vec<Tile>,
    },
    Flow {
        caption: String,
        width: i32,
        height: i32,
        heads: Vec<(i32, String)>,
        edges: Vec<Edge>,
        nodes: Vec<Node>,
    },
}

impl Form {
    /// A form that asks.
    pub fn get(caption: &str, action: &str, inputs: Vec<Input>, button: &str) -> Part {
        let buttons = vec![Button { name: "", value: "", label: button.to_owned() }];
        Part::Form(Self { caption: caption.to_owned(), action: action.to_owned(), method: "get", inputs, buttons })
    }

    /// A form that acts.
    pub fn post(caption: &str, action: String, inputs: Vec<Input>, button: &str) -> Part {
        let buttons = vec![Button { name: "", value: "", label: button.to_owned() }];
        Part::Form(Self { caption: caption.to_owned(), action, method: "post", inputs, buttons })
    }
}
