//! Reads one XML row from its start tag to its end. An error in it rejects only that row, unless the document is malformed
//! there.

use std::sync::Arc;

use quick_xml::events::Event;
use serde_json::Value;

use super::{
    super::{
        DEPTH, DTD, MAX_DOCUMENT_DEPTH, PATH, SYNTAX, TOO_LARGE,
        build::{RowBuilder, UsualFields},
        events::Events,
        values::bare_ampersand,
    },
    NAME_BYTES, Walker, XML, parse_failure,
};
use crate::{BadRow, DecodedRow, ENCODING, ROW_TOO_LONG};
use errors::Fault;
use mapping::data::{RowData, empty_metadata};

impl Walker {
    pub(super) fn row<'a>(&mut self, events: &mut impl Events<'a>) -> Result<Result<DecodedRow, BadRow>, Fault> {
        self.number += 1;
        self.found = true;
        let rules = Arc::clone(&self.rules);
        let mut builder = RowBuilder::new(&rules, self.stores_values, &self.usual);
        self.fill(&mut builder, events)?;
        Ok(self.finish(builder).map_err(|fault| BadRow::new(self.number, vec![fault], events.tape())))
    }

    /// Reads an XML element that has the rows' name but the wrong depth or letter case, and returns it as a bad row. It is not
    /// accepted as data, because Microsoft ADO writes a changed row this way: the old state, and only part of the new one.
    ///
    /// An element without fields, such as a return code, is stored as a header value instead, and `None` is returned.
    pub(super) fn read_misplaced_row<'a>(&mut self, events: &mut impl Events<'a>) -> Result<Option<BadRow>, Fault> {
        self.near_miss = true;
        let name: String = self.row_start.as_ref().map(|start| start.local_name().as_ref().to_owned()).unwrap_or_default();
        let (rules, mut usual) = (Arc::clone(&self.rules), UsualFields::default());
        let mut builder = RowBuilder::new(&rules, true, &usual);
        self.fill(&mut builder, events)?;
        if let Ok(Value::Object(fields)) = builder.finish(&mut usual).map(RowData::into_json)
            && fields.keys().all(|field| field == "#text")
        {
            self.header.set(self.scope(), name, fields.get("#text").and_then(Value::as_str).unwrap_or_default().to_owned());
            return Ok(None);
        }
        self.number += 1;
        let fault = Fault::new(PATH, "a row is nested deeper than the others, or its name differs in case")
            .expected(format!("elements `{}`", rules.path.join("/")))
            .hint("ask the sender to write all rows the same way. The other rows are still read");
        Ok(Some(BadRow::new(self.number, vec![fault], events.tape())))
    }

    /// Skips an element. Errors in it are ignored, unless the document is malformed there.
    pub(super) fn skip<'a>(&mut self, events: &mut impl Events<'a>) -> Result<(), Fault> {
        let rules = Arc::clone(&self.rules);
        self.fill(&mut RowBuilder::new(&rules, false, &UsualFields::default()), events)
    }

    /// Feeds the events of one element to `builder`, up to its end tag.
    fn fill<'a>(&mut self, builder: &mut RowBuilder<'_>, events: &mut impl Events<'a>) -> Result<(), Fault> {
        let rules = Arc::clone(&self.rules);
        if let Some(start) = self.row_start.take() {
            builder.open(&start);
        }
        let begin = events.given();
        let mut buffer = std::mem::take(&mut self.buffer);
        loop {
            let result = match events.next(&mut buffer, true) {
                Ok(event) => self.handle_row_event(builder, &event),
                Err(error) => Err(parse_failure(events.stop(), Some(&error), &rules)),
            };
            if result.map_err(|fault| fault.at_row(events.line()))? {
                break;
            }
            if events.given() - begin > rules.row_bytes {
                let fault = Fault::new(ROW_TOO_LONG, "the row is too long");
                builder.reject(
                    fault
                        .expected(format!("at most {} bytes", rules.row_bytes))
                        .hint("raise `row_limit` if the row is legitimate"),
                );
            }
        }
        self.buffer = buffer;
        Ok(())
    }

    /// Processes one event of a row. Returns true at the row's end.
    fn handle_row_event(&mut self, builder: &mut RowBuilder<'_>, event: &Event<'_>) -> Result<bool, Fault> {
        match self.references.process_event(event) {
            Ok(None) => {}
            Ok(Some(c)) => builder.text(c.encode_utf8(&mut [0; 4])),
            Err(fault) => builder.reject(fault),
        }
        match event {
            Event::Start(start) => {
                if start.name().as_ref().len() > NAME_BYTES {
                    return Err(Fault::new(TOO_LARGE, "the name of an element is too long"));
                }
                if builder.depth() + self.depth >= MAX_DOCUMENT_DEPTH {
                    return Err(Fault::new(DEPTH, format!("elements are nested more than {MAX_DOCUMENT_DEPTH} levels deep")));
                }
                builder.open(start);
            }
            Event::End(_) => return Ok(builder.close()),
            Event::Text(text) => match text.xml_content(XML) {
                // Valid references arrive as separate events, so this `&` is bare.
                text if text.contains('&') => builder.reject(bare_ampersand()),
                text => builder.text(&text),
            },
            Event::CData(text) => builder.text(&text.xml_content(XML)),
            Event::Eof => return Err(Fault::new(SYNTAX, "the document ends in the middle of a row")),
            Event::DocType(_) => return Err(Fault::new(DTD, "the document has a DTD in the middle of a row")),
            Event::Decl(_) => return Err(Fault::new(SYNTAX, "an XML declaration appears in the middle of a row")),
            Event::GeneralRef(_) | Event::Empty(_) | Event::Comment(_) | Event::PI(_) => {}
        }
        Ok(false)
    }

    fn finish(&mut self, builder: RowBuilder<'_>) -> Result<DecodedRow, Fault> {
        let beyond_ascii = builder.beyond_ascii;
        let row = builder.finish(&mut self.usual);
        let is_undecodable = row.as_ref().is_err_and(|fault| fault.code == ENCODING);
        self.non_ascii_rows += u64::from(beyond_ascii || is_undecodable);
        self.undecodable_rows += u64::from(is_undecodable);
        let data = row?;
        if !self.stores_values {
            return Ok(DecodedRow { number: self.number, data, meta: empty_metadata() });
        }
        Ok(DecodedRow { number: self.number, data, meta: self.header.metadata() })
    }
}
