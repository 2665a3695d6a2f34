//! Handles the XML events outside rows: the declaration, elements on and beside the row path, and the end of the document.

use quick_xml::events::{BytesDecl, BytesStart, Event};

use super::{
    super::{
        DECLARED, DEPTH, DIFFGRAM, DTD, MAX_DOCUMENT_DEPTH, PATH, SYNTAX, TOO_LARGE, events::Events, text::INVALID_CHAR,
        values::attributes, wrong_charset_error,
    },
    NAME_BYTES, Step, Walker, XML,
    header::{HEADER_BYTES, Scope},
    parse_failure,
};
use crate::{BadRow, charset::Charset};
use errors::Fault;

/// The elements in which ADO keeps the inserted and updated rows of a list.
const PENDING: [&str; 2] = ["rs:insert", "rs:update"];
/// Name fragments of deletion lists, which another object reads and which may be a document's only content. A list of any
/// other name may be renamed rows.
const DELETION_LIST_NAMES: [&str; 6] = ["remov", "delet", "cancel", "before", "删除", "注销"];
/// Name fragments of elements that describe a list or its export. An empty list has them too.
const METADATA_NAMES: [&str; 10] = ["head", "col", "field", "param", "prop", "attr", "meta", "schema", "字段", "参数"];
/// Name fragments of message elements, which are not rows unless they have the key fields.
const MESSAGE_NAMES: [&str; 2] = ["message", "msg"];
/// Name fragments of heartbeats, whose serial number may be named like the key.
const HEARTBEAT_NAMES: [&str; 3] = ["heart", "alive", "心跳"];
/// Names of the element in which an export reports a failure. [`NO_FAILURE`] lists the values that mean success.
const FAILURES: [&str; 5] = ["error", "exception", "fault", "错误", "异常"];
const NO_FAILURE: [&str; 12] = ["", "0", "false", "no", "none", "null", "ok", "success", "无", "否", "成功", "无数据"];

impl Walker {
    /// Reads and processes the next XML event while no row element is open, and returns the walker's next step. Fails, with the
    /// line number, if the document cannot be parsed.
    pub(super) fn next_outside_event<'a>(&mut self, events: &mut impl Events<'a>) -> Result<Step, Fault> {
        let mut buffer = std::mem::take(&mut self.buffer);
        let event = events.next(&mut buffer, false);
        // A JSP page emits an empty line before the XML declaration for each of its directives.
        let is_blank = matches!(&event, Ok(Event::Text(text)) if text.trim().is_empty());
        let step = match event {
            Err(error) => Err(parse_failure(events.stop(), Some(&error), &self.rules)),
            Ok(event) => self.handle_event(&event),
        };
        self.buffer = buffer;
        self.begun |= !is_blank;
        step.map_err(|fault| fault.at_row(events.line()))
    }

    fn handle_event(&mut self, event: &Event<'_>) -> Result<Step, Fault> {
        let in_other_row = self.other_row.is_some();
        if let Some(c) =
            self.references.process_event(event).or_else(|fault| in_other_row.then_some(Some(INVALID_CHAR)).ok_or(fault))?
        {
            self.text(c.encode_utf8(&mut [0; 4]))?;
        }
        match event {
            Event::Decl(declaration) => self.check_declaration(declaration)?,
            Event::DocType(_) => {
                let fault = Fault::new(DTD, "the document has a DTD, which is not supported").expected("XML without `<!DOCTYPE`");
                return Err(fault.hint("ask the sender to omit it. Only the predefined XML entities are supported"));
            }
            Event::Start(start) => return self.open(start),
            Event::End(_) => self.close(),
            Event::Text(text) => self.text(&text.xml_content(XML))?,
            Event::CData(text) => self.text(&text.xml_content(XML))?,
            Event::Eof => return self.end(),
            Event::GeneralRef(_) | Event::Empty(_) | Event::Comment(_) | Event::PI(_) => {}
        }
        Ok(Step::More)
    }

    fn check_declaration(&self, declaration: &BytesDecl<'_>) -> Result<(), Fault> {
        if self.begun {
            return Err(Fault::new(SYNTAX, "an XML declaration appears in the middle of the document"));
        }
        let Some(name) = declaration.encoding() else { return Ok(()) };
        let name = name.map_err(|_| Fault::new(SYNTAX, "the XML declaration is not well-formed"))?;
        let expected = self.rules.charset;
        // .NET programs declare UTF-16 and write something else. A declaration that could be parsed here is not in UTF-16.
        let wide = ["utf-16", "utf16", "ucs-2", "unicode"].iter().any(|wide| name.to_ascii_lowercase().starts_with(wide));
        if self.rules.ignore_declared || wide || Charset::from_name(Some(&name)) == Ok(expected) {
            return Ok(());
        }
        let fault = Fault::new(DECLARED, "the document declares a different charset than the adapter expects");
        Err(fault.expected(expected.name()).hint("check `encoding`. If the declaration is wrong, set `declared = \"ignore\"`"))
    }

    fn open(&mut self, start: &BytesStart<'_>) -> Result<Step, Fault> {
        if self.depth == 0 && std::mem::replace(&mut self.rooted, true) {
            return Err(Fault::new(SYNTAX, "the document has a second root element"));
        }
        if start.name().as_ref().len() > NAME_BYTES {
            return Err(Fault::new(TOO_LARGE, "the name of an element is too long"));
        }
        if self.depth >= MAX_DOCUMENT_DEPTH {
            return Err(Fault::new(DEPTH, format!("elements are nested more than {MAX_DOCUMENT_DEPTH} levels deep")));
        }
        let local = start.local_name();
        let name: &str = local.as_ref();
        let wanted = self.rules.path[self.matched].as_str();
        let (is_child, is_named) = (self.matched == self.depth, wanted.eq_ignore_ascii_case(name));
        let is_last = self.matched + 1 == self.rules.path.len();
        if is_last && is_named && (is_child || PENDING.contains(&self.last_non_row.as_str())) {
            let is_row = is_child && wanted == name;
            self.leaf = None;
            self.row_start = Some(start.to_owned());
            return Ok(if is_row { Step::Row } else { Step::MisplacedRow });
        }
        if is_child && self.rules.is_response && self.is_about_diffgram(name) {
            self.leaf = None;
            self.row_start = Some(start.to_owned());
            return Ok(Step::Skip);
        }
        if is_last && !self.found && !self.rules.key.is_empty() {
            self.track_key_fields(start, name);
        }
        self.renamed |= is_last && !is_child && self.repeats;
        if is_last && is_child {
            let previous = std::mem::replace(&mut self.last_non_row, start.name().as_ref().to_owned());
            // PHP numbers the elements of a list: `row0`, `row1`.
            let is_numbered = |name: &str| name.trim_end_matches(|c: char| c.is_ascii_digit()) == self.rules.path[self.matched];
            let is_alike = previous == self.last_non_row || is_numbered(&previous) && is_numbered(name);
            self.repeats = is_alike && self.is_unread(name) && !has_part(name, &MESSAGE_NAMES);
            self.renamed |= self.repeats && start.attributes().next().is_some();
        } else if is_last && is_named {
            self.near_miss |= !has_part(&self.last_non_row, &DELETION_LIST_NAMES);
        } else if is_named && is_child {
            self.matched += 1;
            if self.stores_values {
                self.header.enter_parent();
            }
            self.last_non_row.clear();
            self.parent_seen |= self.matched + 1 == self.rules.path.len();
        }
        if !is_child && self.rules.path.get(self.depth).is_some_and(|step| step.eq_ignore_ascii_case(name)) {
            self.header.record_rows_in_branch();
            self.in_sibling_list = self.matched + 2 == self.rules.path.len();
        }
        self.enter(start, name).map(|()| Step::More)
    }

    /// Returns the scope of the header values (text and attributes) of the innermost open XML element. It is `Path` if the
    /// element is an ancestor of the rows or is in another source object's list, and `Branch` otherwise.
    pub(super) fn scope(&self) -> Scope {
        if self.matched == self.depth || self.in_sibling_list { Scope::Path } else { Scope::Branch }
    }

    /// Watches for a row element that the sender has renamed. Tracks which key fields appear in an unknown element found where
    /// a row would be, including its children. Sets `keyed` once one such element has all of them.
    fn track_key_fields(&mut self, start: &BytesStart<'_>, name: &str) {
        let level = self.depth - self.matched;
        if level == 0 {
            let may_be_row = self.is_unread(name) && !has_part(name, &HEARTBEAT_NAMES) && !name.eq_ignore_ascii_case("ping");
            self.missing_keys = if may_be_row { self.rules.key.clone() } else { Vec::new() };
        }
        if !self.missing_keys.is_empty() {
            self.missing_keys.retain(|field| !provides_field(start, name, level, field));
            self.keyed |= self.missing_keys.is_empty();
        }
    }

    /// Enters an element outside the rows, whose attributes and text become header values.
    fn enter(&mut self, start: &BytesStart<'_>, name: &str) -> Result<(), Fault> {
        self.depth += 1;
        let is_row = |rows: &String| rows.rsplit('/').next() == Some(name) && rows.split('/').count() == self.depth;
        // Exclude groups that contain this object's rows, which may need their header values.
        if self.other_row.is_none() && self.matched < self.depth && self.rules.siblings.iter().flatten().any(is_row) {
            self.other_row = Some(self.depth);
        }
        let (scope, in_other_row, header) = (self.scope(), self.other_row.is_some(), &mut self.header);
        let result = attributes(start, |attribute, value| {
            let value = if in_other_row { value.unwrap_or_else(|_| INVALID_CHAR.to_string()) } else { value? };
            header.set(scope, format!("{name}@{attribute}"), value);
            Ok(())
        });
        self.leaf = Some((name.to_owned(), String::new()));
        if in_other_row { Ok(()) } else { result }
    }

    /// Returns whether the child element `name` is the schema, previous rows or errors of a .NET diffgram, and not its data.
    /// The fields of such an element must not become header values.
    fn is_about_diffgram(&self, name: &str) -> bool {
        let is_diffgram = |at: usize| self.rules.path[at].eq_ignore_ascii_case(DIFFGRAM);
        match name {
            "schema" => is_diffgram(self.matched),
            "before" | "errors" => self.matched.checked_sub(1).is_some_and(is_diffgram),
            _ => false,
        }
    }

    /// Returns whether elements of this name may be renamed rows: no source object of the adapter reads them, and the name
    /// suggests neither deletions nor metadata. Returns `false` if the other objects' row paths are unknown.
    fn is_unread(&self, name: &str) -> bool {
        let reads = |rows: &String| rows.split('/').any(|part| part == name);
        let is_other = has_part(name, &DELETION_LIST_NAMES) || has_part(name, &METADATA_NAMES);
        !is_other && self.rules.siblings.as_ref().is_some_and(|siblings| !siblings.iter().any(reads))
    }

    /// Returns a bad row if the document had another list or an error report in place of its rows. The document itself is not
    /// rejected, because other source objects may read it.
    ///
    /// Neither the list's name nor the report's text is quoted, because they may be personal data.
    pub(super) fn missing_rows_error(&self) -> Option<BadRow> {
        let (content, hint) = if self.has_other_list() {
            (
                "a list with a different name",
                "if the sender has renamed the rows, correct `rows` and run `civilhub adapter reread`",
            )
        } else if self.failed && !self.found && !self.is_body {
            ("an error report from the sender", "read the error in the file, and ask the sender to export again")
        } else {
            return None;
        };
        let fault = Fault::new(PATH, format!("the document has no rows, and contains {content} instead"))
            .expected(format!("elements `{}`", self.rules.path.join("/")))
            .hint(hint);
        Some(BadRow::new(self.number + 1, vec![fault], &[]))
    }

    fn close(&mut self) {
        let scope = self.scope();
        self.depth -= 1;
        self.in_sibling_list &= self.depth >= self.rules.path.len();
        self.other_row = self.other_row.filter(|depth| *depth <= self.depth);
        if let Some((name, text)) = self.leaf.take() {
            // A sender that serializes twice has its rows inside a string.
            let holds_rows = |row: &String| text.trim_start().starts_with('<') && text.contains(&format!("<{row}"));
            self.near_miss |= !self.is_body && self.rules.path.last().is_some_and(holds_rows);
            let is_among = |value: &str, values: &[&str]| values.iter().any(|known| known.eq_ignore_ascii_case(value.trim()));
            self.failed |= self.matched == self.depth && is_among(&name, &FAILURES) && !is_among(&text, &NO_FAILURE);
            self.header.set(scope, name, text);
        }
        if self.matched > self.depth {
            self.matched = self.depth;
            self.header.leave_parent();
        } else if self.matched == self.depth {
            self.header.leave_branch();
        }
    }

    fn text(&mut self, text: &str) -> Result<(), Fault> {
        if self.depth == 0 && !text.trim().is_empty() {
            return Err(Fault::new(SYNTAX, "there is text outside the root element"));
        }
        if text.contains(INVALID_CHAR) && self.other_row.is_none() {
            return Err(wrong_charset_error(self.rules.charset));
        }
        // Also append the piece that exceeds the limit, so that the value is recognized as too long and not silently
        // truncated.
        if let Some((_, leaf)) = self.leaf.as_mut().filter(|(_, leaf)| leaf.len() <= HEADER_BYTES) {
            leaf.push_str(text);
        }
        Ok(())
    }

    fn end(&self) -> Result<Step, Fault> {
        if self.depth > 0 || !self.rooted {
            return Err(Fault::new(SYNTAX, "the document ends unexpectedly")
                .hint("it is truncated or empty, ask the sender to resend it"));
        }
        let is_path_missing = !self.parent_seen || ((self.rules.path.len() == 1 || self.near_miss) && !self.found);
        if is_path_missing && !self.rules.is_response {
            let fault = Fault::new(PATH, "the document has no rows where the adapter expects them");
            return Err(fault
                .expected(format!("elements `{}`", self.rules.path.join("/")))
                .hint("compare `rows` with the document"));
        }
        Ok(Step::End)
    }
}

/// Returns whether an element `level` levels inside a row supplies the key field `field`, as an element (`no`, `meta.no`) or as
/// an attribute (`@no`), ignoring case. `name` is the element's local name.
fn provides_field(start: &BytesStart<'_>, name: &str, level: usize, field: &str) -> bool {
    let (within, last) = (field.matches('.').count(), field.rsplit('.').next().unwrap_or(field));
    let Some(wanted) = last.strip_prefix('@') else { return level == within + 1 && last.eq_ignore_ascii_case(name) };
    let mut all = start.attributes();
    level == within
        && all.with_checks(false).map_while(Result::ok).any(|one| one.key.local_name().into_inner().eq_ignore_ascii_case(wanted))
}

fn has_part(name: &str, parts: &[&str]) -> bool {
    let name = name.to_lowercase();
    parts.iter().any(|part| name.contains(part))
}
