//! The page builder.

use std::{borrow::Borrow, collections::BTreeMap};

use super::{cell::Cell, form::Input, part::Part, table::Table};
use crate::{fields::RejectedForm, i18n::Lang};

/// A page as a list of parts, before it is rendered.
pub(in super::super) struct Page {
    pub title: String,
    pub parts: Vec<Part>,
    /// The formatted time at which the page's counters were computed.
    pub counted: String,
    /// Whether the page offers auto-refresh. `again` is the active refresh interval in seconds.
    pub renews: bool,
    pub again: Option<u32>,
    /// The URL to which the page forwards automatically.
    pub forward_to: Option<String>,
    /// The width (`half`, `wide` or `narrow`) of parts that share a row, by part index.
    widths: BTreeMap<usize, &'static str>,
    /// The anchor names that tabs link to, by part index.
    anchors: BTreeMap<usize, String>,
    /// The index of the form that submits the selected table rows.
    selection_form: Option<usize>,
    /// The error of a submitted form, with the form's index if the page still has it.
    form_error: Option<(Option<usize>, String)>,
}

impl Page {
    pub fn new(title: &str) -> Self {
        Self {
            title: title.to_owned(),
            parts: Vec::new(),
            counted: String::new(),
            renews: false,
            again: None,
            forward_to: None,
            widths: BTreeMap::new(),
            anchors: BTreeMap::new(),
            selection_form: None,
            form_error: None,
        }
    }

    pub fn with(mut self, part: Part) -> Self {
        self.parts.push(part);
        self
    }

    pub fn with_some(self, part: Option<Part>) -> Self {
        part.into_iter().fold(self, Self::with)
    }

    /// Sets the layout width (`half`, `wide` or `narrow`) of the page part that was added last.
    pub fn width(mut self, width: &'static str) -> Self {
        self.widths.insert(self.parts.len().saturating_sub(1), width);
        self
    }

    /// Sets an anchor at the next part, so that a tab can link to it.
    pub fn anchor(mut self, name: &str) -> Self {
        self.anchors.insert(self.parts.len(), name.to_owned());
        self
    }

    /// Puts the form that submits the selected rows above the last table. A page has at most one, and no widths or anchors.
    pub fn with_selection_form(mut self, form: Part) -> Self {
        let index = self.parts.iter().rposition(|part| matches!(part, Part::Table(_))).unwrap_or(self.parts.len());
        self.parts.insert(index, form);
        self.selection_form = Some(index);
        self
    }

    pub fn is_selection_form(&self, index: impl Borrow<usize>) -> bool {
        self.selection_form == Some(*index.borrow())
    }

    /// Shows the error of a submitted form at that form, and restores what the user had entered, except for passwords.
    pub fn restore(&mut self, rejected: &RejectedForm) {
        let fields = &rejected.fields;
        let mut at = None;
        for (index, part) in self.parts.iter_mut().enumerate() {
            match part {
                Part::Form(form) if form.action == rejected.action && fields.get("part").parse() == Ok(index) => {
                    at = Some(index);
                    for input in &mut form.inputs {
                        match input {
                            Input::Line { name, value, kind, .. } if *kind != "password" => fields.get(name).clone_into(value),
                            Input::Choice { name, options, .. } => {
                                options.iter_mut().for_each(|(value, _, is_chosen)| *is_chosen = value == fields.get(name));
                            }
                            _ => {}
                        }
                    }
                }
                Part::Table(table) => {
                    for choice in table.rows.iter_mut().flatten().filter_map(|cell| cell.choice.as_mut()) {
                        choice.is_checked = fields.selected_rows().any(|id| id == choice.id);
                    }
                }
                _ => {}
            }
        }
        self.form_error = Some((at, rejected.message.clone()));
    }

    pub fn error_of(&self, index: impl Borrow<usize>) -> Option<&str> {
        self.form_error.as_ref().filter(|(at, _)| *at == Some(*index.borrow())).map(|(_, error)| error.as_str())
    }

    pub fn error_without_form(&self) -> Option<&str> {
        self.form_error.as_ref().filter(|(at, _)| at.is_none()).map(|(_, error)| error.as_str())
    }

    pub fn link(self, text: &str, href: impl Into<String>) -> Self {
        self.with(Part::Link { text: text.to_owned(), href: href.into() })
    }

    /// Adds a table whose headings are separated by `|`, with the text `none` to show if it is empty.
    pub fn list(self, caption: &str, heads: &str, rows: impl IntoIterator<Item = Vec<Cell>>, none: &str) -> Self {
        self.table_or(caption, &heads.split('|').collect::<Vec<_>>(), rows.into_iter().collect(), none)
    }

    /// Adds a row of totals to the last table.
    pub fn with_total(mut self, total: Vec<Cell>) -> Self {
        if let Some(Part::Table(table)) =
            self.parts.last_mut().filter(|part| matches!(part, Part::Table(one) if !one.rows.is_empty()))
        {
            table.total = total;
        }
        self
    }

    pub fn width_of(&self, index: impl Borrow<usize>) -> &'static str {
        self.widths.get(index.borrow()).copied().unwrap_or("full")
    }

    pub fn anchor_of(&self, index: impl Borrow<usize>) -> &str {
        self.anchors.get(index.borrow()).map_or("", String::as_str)
    }

    /// Returns whether the page is a printable form with signature lines.
    pub fn is_signed(&self) -> bool {
        self.parts.iter().any(|part| matches!(part, Part::Signs(_)))
    }

    pub fn note(self, style: &'static str, text: impl Into<String>) -> Self {
        self.with(Part::Note { look: style, text: text.into() })
    }

    pub fn table(self, caption: &str, heads: &[&str], rows: Vec<Vec<Cell>>) -> Self {
        self.table_or(caption, heads, rows, "")
    }

    /// Adds a table, with the text `none` to show if it is empty.
    pub fn table_or(self, caption: &str, heads: &[&str], rows: Vec<Vec<Cell>>, none: &str) -> Self {
        let heads = heads.iter().map(|head| (*head).to_owned()).collect();
        self.with(Part::Table(Table { caption: caption.to_owned(), heads, rows, none: none.to_owned(), ..Table::default() }))
    }

    /// Marks the page's last table as already filtered by a database search.
    ///
    /// If `rows` is `Some`, it is the total number of matches, and the table holds only the requested page. With `None`, the
    /// table holds all matches. `unsortable` has the indexes of columns that cannot be sorted, and `search_hint` tells the user
    /// what can be searched.
    pub fn queried_in_database(mut self, rows: Option<usize>, unsortable: &'static [usize], search_hint: &'static str) -> Self {
        if let Some(Part::Table(table)) = self.parts.last_mut() {
            (table.of, table.is_filtered, table.unsortable, table.finds) = (rows, true, unsortable, search_hint);
        }
        self
    }

    /// Sets whether the last table's row count is only a lower bound.
    pub fn or_more(mut self, has_more: bool) -> Self {
        if let Some(Part::Table(table)) = self.parts.last_mut() {
            table.has_more = has_more;
        }
        self
    }

    /// Adds a notice that the last table may be incomplete, if it has reached the query's `limit`.
    pub fn note_limit_at(self, lang: Lang, limit: i64) -> Self {
        let rows = if let Some(Part::Table(table)) = self.parts.last() { table.rows.len() } else { 0 };
        self.note_limit_if(lang, i64::try_from(rows).is_ok_and(|rows| rows >= limit))
    }

    /// Adds a notice that the last table has reached its row limit and may be incomplete, if `is_truncated` is true.
    pub fn note_limit_if(self, lang: Lang, is_truncated: bool) -> Self {
        let text = lang.t("以上列表已达条数上限，可能还有未列出的。", "The list above has reached its limit: there may be more.");
        if is_truncated { self.note("", text) } else { self }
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
    fn table_at_its_limit_gets_a_notice() {
        let has_notice = |limit: i64| {
            let page = Page::new("").table("", &[], vec![Vec::new(), Vec::new()]).note_limit_at(Lang::En, limit);
            matches!(page.parts.last(), Some(Part::Note { .. }))
        };
        assert_eq!([has_notice(2), has_notice(3)], [true, false]);
    }
}
