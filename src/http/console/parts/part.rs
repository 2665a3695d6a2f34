//! Every kind of part that the template can show.

use super::{
    bar_chart::BarChart,
    cell::Cell,
    charts::{Bar, Curve, Edge, Node, Tile},
    form::{Button, Form, Input},
    health::Health,
    table::Table,
};

/// One step in a timeline, such as a record's trace.
pub(in super::super) struct Step {
    pub at: String,
    pub what: String,
    pub health: Health,
    pub lines: Vec<String>,
    pub proof: String,
    /// The step's payloads, as (title, text).
    pub bodies: Vec<(String, String)>,
    /// A link to details, or empty for none.
    pub href: String,
}

/// A status card of a source system or receiver.
pub(in super::super) struct Card {
    pub health: Health,
    pub name: String,
    pub href: String,
    pub figures: String,
}

/// A summary card for one kind of pending work.
pub(in super::super) struct WorkCard {
    pub name: String,
    pub number: String,
    pub href: String,
    /// Detail lines, as (CSS class, text).
    pub lines: Vec<(&'static str, String)>,
}

/// One of two cards in a side-by-side comparison.
pub(in super::super) struct ComparisonCard {
    pub title: String,
    /// Field, value, and whether it differs from the other side's.
    pub rows: Vec<(String, String, bool)>,
}

/// HTML that only a template can produce, so that its values are escaped.
pub(in super::super) struct Rendered(String);

impl Rendered {
    pub fn of(template: &impl askama::Template) -> Result<Self, errors::Fault> {
        template
            .render()
            .map(Self)
            .map_err(|error| errors::Fault::new(db::FAILED, format!("the page cannot be rendered: {error}")))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// A building block of a page.
pub(in super::super) enum Part {
    Note {
        look: &'static str,
        text: String,
    },
    /// A standalone link.
    Link {
        text: String,
        href: String,
    },
    Table(Table),
    /// Tabs that link to anchors on the page, as (label, href).
    Tabs(Vec<(String, String)>),
    Works(Vec<WorkCard>),
    Chart(BarChart),
    /// The output of a template of its own, for content that the shared components cannot show.
    Rendered(Rendered),
    /// A line chart of daily values.
    Curve(Curve),
    /// A horizontal bar chart.
    Shares {
        caption: String,
        bars: Vec<Bar>,
    },
    Sides([ComparisonCard; 2]),
    Pairs {
        caption: String,
        rows: Vec<(String, Cell)>,
    },
    Steps {
        caption: String,
        steps: Vec<Step>,
    },
    Form(Form),
    /// The signature and seal lines of a printed report.
    Signs(Vec<String>),
    /// A one-colour image made of squares, such as a QR code, as an SVG path.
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
    /// Creates a GET form with one button, for searches and filters.
    pub fn get(caption: &str, action: &str, inputs: Vec<Input>, button: &str) -> Part {
        let buttons = vec![Button { name: "", value: "", label: button.to_owned() }];
        Part::Form(Self { caption: caption.to_owned(), action: action.to_owned(), method: "get", inputs, buttons })
    }

    /// Creates a POST form whose buttons, given as value and label, set the field `deed`. Enter presses the first.
    pub fn actions(caption: &str, action: String, inputs: Vec<Input>, buttons: &[(&'static str, &str)]) -> Part {
        let buttons = buttons.iter().map(|(value, label)| Button { name: "deed", value, label: (*label).to_owned() }).collect();
        Part::Form(Self { caption: caption.to_owned(), action, method: "post", inputs, buttons })
    }

    /// Creates a POST form with one button, for actions.
    pub fn post(caption: &str, action: String, inputs: Vec<Input>, button: &str) -> Part {
        let buttons = vec![Button { name: "", value: "", label: button.to_owned() }];
        Part::Form(Self { caption: caption.to_owned(), action, method: "post", inputs, buttons })
    }
}
