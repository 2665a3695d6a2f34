//! What pages consist of. One template shows all of it, so that every page is reached by keyboard and read on a phone in the
//! same way.

use std::{borrow::Borrow, collections::BTreeMap};

pub(super) use super::charts::{Bar, Curve, Dot, Edge, Node, Tile};
use super::words::Lang;
use hub::doctor::Status;

/// How something is: a colour, a shape and a word say the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(super) enum Health {
    Bad,
    Warn,
    /// It has never come for what is there for it.
    Away,
    /// Nothing has been heard of it, and nothing need be.
    #[default]
    Idle,
    Well,
}

impl Health {
    pub fn class(self) -> &'static str {
        match self {
            Self::Bad => "fail",
            Self::Warn => "warn",
            Self::Away => "away",
            Self::Idle => "idle",
            Self::Well => "ok",
        }
    }

    /// What the doctor thinks.
    pub fn found(status: Status) -> Self {
        match status {
            Status::Ok => Self::Well,
            Status::Warn => Self::Warn,
            Status::Fail => Self::Bad,
        }
    }

    pub fn word(self, lang: Lang) -> &'static str {
        match self {
            Self::Bad => lang.t("故障", "fault"),
            Self::Warn => lang.t("注意", "look at it"),
            Self::Away => lang.t("未接入", "not connected"),
            Self::Idle => lang.t("空闲", "idle"),
            Self::Well => lang.t("正常", "well"),
        }
    }
}

/// A cell of a table.
#[derive(Debug, Clone, Default)]
pub(super) struct Cell {
    pub text: String,
    /// Where it leads; empty for nowhere.
    pub href: String,
    /// How it looks: `bad`, `good`, `number`, `code` or nothing.
    pub look: &'static str,
    /// Its place among others, where the text does not tell it.
    pub rank: Option<i64>,
}

impl Cell {
    pub fn link(text: impl Into<String>, href: impl Into<String>) -> Self {
        Self { text: text.into(), href: href.into(), ..Self::default() }
    }

    pub fn number(number: impl ToString) -> Self {
        Self { text: number.to_string(), look: "number", ..Self::default() }
    }

    /// A count, with commas that one can read.
    pub fn count(number: i64) -> Self {
        Self::number(thousands(number))
    }

    /// A number that should be 0.
    pub fn fault(number: i64) -> Self {
        Self { look: if number == 0 { "number" } else { "number bad" }, ..Self::count(number) }
    }

    pub fn rank(self, rank: i64) -> Self {
        Self { rank: Some(rank), ..self }
    }

    pub fn look(self, look: &'static str) -> Self {
        Self { look, ..self }
    }

    pub fn to(self, href: impl Into<String>) -> Self {
        Self { href: href.into(), ..self }
    }

    pub fn code(text: impl Into<String>) -> Self {
        let text: String = text.into();
        Self::from(text).look("code")
    }

    pub fn health(lang: Lang, health: Health) -> Self {
        let look = match health {
            Health::Bad => "state fail",
            Health::Warn => "state warn",
            Health::Away => "state away",
            Health::Idle => "state idle",
            Health::Well => "state ok",
        };
        Self::from(health.word(lang)).look(look).rank(health as i64)
    }
}

impl From<String> for Cell {
    fn from(text: String) -> Self {
        Self { look: if is_time(&text) { "day" } else { "" }, text, ..Self::default() }
    }
}

/// A day, or a moment: it stands in one line.
fn is_time(text: &str) -> bool {
    let bytes = text.as_bytes();
    matches!(bytes.len(), 10 | 16 | 19) && bytes[4] == b'-' && bytes[7] == b'-' && bytes[..4].iter().all(u8::is_ascii_digit)
}

impl From<&str> for Cell {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

/// 1234567 as 1,234,567.
pub(super) fn thousands(number: i64) -> String {
    let digits = number.unsigned_abs().to_string();
    let mut out = String::from(if number < 0 { "-" } else { "" });
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

/// A table; its caption is its name for those who do not see it.
#[derive(Debug, Default)]
pub(super) struct Table {
    pub caption: String,
    pub heads: Vec<String>,
    pub rows: Vec<Vec<Cell>>,
    /// What stands there when there are no rows: good news, or what to do.
    pub none: String,
    pub tools: Option<Box<Tools>>,
    /// Rows of the whole table, where only those of the wanted page were made.
    pub of: Option<usize>,
    /// The rows are those that were searched for.
    pub found: bool,
    /// Columns by which nobody can sort.
    pub still: &'static [usize],
    /// What can be searched, where that is not every column.
    pub finds: &'static str,
}

/// What can be done with a table, as addresses.
#[derive(Debug, Default)]
pub(super) struct Tools {
    /// Of each column.
    pub sorts: Vec<String>,
    /// The column it is sorted by, and whether from the end.
    pub sorted: Option<(usize, bool)>,
    /// The pages beside this one; empty for none.
    pub before: String,
    pub after: String,
    pub count: String,
    pub csv: String,
    pub xlsx: String,
    /// Whether there is something to search.
    pub search: bool,
    pub table: usize,
    pub find: String,
}

impl Tools {
    pub fn sort(&self, column: impl Borrow<usize>) -> &str {
        self.sorts.get(*column.borrow()).map_or("", String::as_str)
    }

    /// As `aria-sort` says it.
    pub fn order(&self, column: impl Borrow<usize>) -> &'static str {
        match self.sorted {
            Some((sorted, down)) if sorted == *column.borrow() => {
                if down {
                    "descending"
                } else {
                    "ascending"
                }
            }
            _ => "none",
        }
    }
}

impl Table {
    /// The head over a cell: on a phone it stands beside it.
    pub fn head(&self, column: impl Borrow<usize>) -> &str {
        self.heads.get(*column.borrow()).map_or("", String::as_str)
    }

    /// Whether a column has numbers: its head stands over them.
    pub fn has_numbers(&self, column: impl Borrow<usize>) -> bool {
        self.rows.first().and_then(|row| row.get(*column.borrow())).is_some_and(|cell| cell.look.starts_with("number"))
    }
}

/// One step of a life.
pub(super) struct Step {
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
pub(super) struct Card {
    pub health: Health,
    pub name: String,
    pub href: String,
    pub figures: String,
}

/// A field of a form.
pub(super) enum Input {
    Hidden { name: &'static str, value: String },
    Line { name: &'static str, label: String, value: String, kind: &'static str, fill: &'static str, needed: bool },
    Choice { name: &'static str, label: String, options: Vec<(String, String, bool)> },
}

impl Input {
    pub fn hidden(name: &'static str, value: impl Into<String>) -> Self {
        Self::Hidden { name, value: value.into() }
    }

    pub fn line(name: &'static str, label: &str, value: &str) -> Self {
        Self::Line { name, label: label.to_owned(), value: value.to_owned(), kind: "text", fill: "off", needed: false }
    }

    /// A password; `fill` tells the browser which one it may offer.
    pub fn secret(name: &'static str, label: &str, fill: &'static str) -> Self {
        Self::Line { name, label: label.to_owned(), value: String::new(), kind: "password", fill, needed: true }
    }

    /// The reason that every decision needs.
    pub fn reason(lang: Lang) -> Self {
        Self::why(lang.t("理由（记入审计日志）", "Reason (goes into the ledger)"))
    }

    /// A reason whose label says where it goes.
    pub fn why(label: &str) -> Self {
        Self::Line { name: "reason", label: label.to_owned(), value: String::new(), kind: "text", fill: "off", needed: true }
    }
}

/// A button with its value, and how it looks.
pub(super) struct Button {
    pub name: &'static str,
    pub value: &'static str,
    pub label: String,
}

/// A form.
pub(super) struct Form {
    pub caption: String,
    pub action: String,
    pub method: &'static str,
    pub inputs: Vec<Input>,
    pub buttons: Vec<Button>,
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

/// Work of one kind that waits.
pub(super) struct Work {
    pub name: String,
    pub number: String,
    pub href: String,
    /// What matters about it, each with its look.
    pub lines: Vec<(&'static str, String)>,
}

/// One of two cards that are compared.
pub(super) struct Side {
    pub title: String,
    /// Field, value, and whether it differs from the other side's.
    pub rows: Vec<(String, String, bool)>,
}

/// What a page consists of.
pub(super) enum Part {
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

/// A page before it is shown.
pub(super) struct Page {
    pub title: String,
    pub parts: Vec<Part>,
    /// When what it shows was counted.
    pub counted: String,
    /// Whether it may renew itself, and the seconds after which it does.
    pub renews: bool,
    pub again: Option<u32>,
    /// Where the browser goes by itself.
    pub onward: Option<String>,
    /// Parts that stand beside others, by their places: `half`, `wide`, `narrow`.
    widths: BTreeMap<usize, &'static str>,
    /// Names of parts to which tabs lead.
    anchors: BTreeMap<usize, String>,
}

impl Page {
    pub fn new(title: &str) -> Self {
        Self {
            title: title.to_owned(),
            parts: Vec::new(),
            counted: String::new(),
            renews: false,
            again: None,
            onward: None,
            widths: BTreeMap::new(),
            anchors: BTreeMap::new(),
        }
    }

    pub fn with(mut self, part: Part) -> Self {
        self.parts.push(part);
        self
    }

    pub fn with_some(self, part: Option<Part>) -> Self {
        part.into_iter().fold(self, Self::with)
    }

    /// How much of a row the last part takes.
    pub fn width(mut self, width: &'static str) -> Self {
        self.widths.insert(self.parts.len().saturating_sub(1), width);
        self
    }

    /// From here on parts belong to this tab.
    pub fn anchor(mut self, name: &str) -> Self {
        self.anchors.insert(self.parts.len(), name.to_owned());
        self
    }

    pub fn width_of(&self, place: impl Borrow<usize>) -> &'static str {
        self.widths.get(place.borrow()).copied().unwrap_or("full")
    }

    pub fn anchor_of(&self, place: impl Borrow<usize>) -> &str {
        self.anchors.get(place.borrow()).map_or("", String::as_str)
    }

    pub fn note(self, look: &'static str, text: impl Into<String>) -> Self {
        self.with(Part::Note { look, text: text.into() })
    }

    pub fn table(self, caption: &str, heads: &[&str], rows: Vec<Vec<Cell>>) -> Self {
        self.table_or(caption, heads, rows, "")
    }

    /// A table, and what stands there when it is empty.
    pub fn table_or(self, caption: &str, heads: &[&str], rows: Vec<Vec<Cell>>, none: &str) -> Self {
        let heads = heads.iter().map(|head| (*head).to_owned()).collect();
        self.with(Part::Table(Table { caption: caption.to_owned(), heads, rows, none: none.to_owned(), ..Table::default() }))
    }

    /// The store has looked through the last table: either it has so many rows in all, and was given those of the wanted page, or it was
    /// given all that were searched for. It cannot be sorted by some columns; what can be searched is told.
    pub fn of(mut self, rows: Option<usize>, still: &'static [usize], finds: &'static str) -> Self {
        if let Some(Part::Table(table)) = self.parts.last_mut() {
            (table.of, table.found, table.still, table.finds) = (rows, true, still, finds);
        }
        self
    }

    pub fn pairs<const N: usize>(self, caption: &str, rows: [(&str, Cell); N]) -> Self {
        let rows = rows.into_iter().map(|(name, cell)| (name.to_owned(), cell)).collect();
        self.with(Part::Pairs { caption: caption.to_owned(), rows })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_commas() {
        for (number, text) in [(0, "0"), (999, "999"), (1_000, "1,000"), (-1_234_567, "-1,234,567")] {
            assert_eq!(thousands(number), text);
        }
    }
}
