//! The row reader for CSV: decodes the records after the header.

use super::{
    dialect::Dialect,
    duplicate_ordinal::DuplicateCounter,
    record::Record,
    repeated_header::{RecordKind, RepeatedHeaderDetector},
    split::Splitter,
};
use crate::{BadRow, DecodedRow, RowReader, read_failed_error};
use errors::Fault;
use mapping::data::{Cells, ColumnNames};

pub(super) struct Rows<'a> {
    splitter: Splitter<'a>,
    columns: ColumnNames,
    header_detector: RepeatedHeaderDetector,
    duplicates: DuplicateCounter,
    skipped: u64,
    ended: bool,
}

impl<'a> Rows<'a> {
    pub(super) fn new(
        splitter: Splitter<'a>,
        columns: ColumnNames,
        header_detector: RepeatedHeaderDetector,
        duplicates: DuplicateCounter,
    ) -> Self {
        Self { splitter, columns, header_detector, duplicates, skipped: 0, ended: false }
    }

    /// Returns the next record, skipping repeated headers.
    fn next_record(&mut self) -> std::io::Result<Option<Record>> {
        loop {
            match self.splitter.next()? {
                Some(record) if self.header_detector.classify(&record) == RecordKind::Header => self.skipped += 1,
                record => return Ok(record),
            }
        }
    }

    fn decode(&mut self, record: &Record) -> Result<DecodedRow, Fault> {
        let data = Cells::new(&self.columns, self.splitter.fields(record)?).into();
        Ok(DecodedRow { number: record.number, meta: self.duplicates.metadata(&data), data })
    }

    #[cold]
    fn reject_row(&self, record: &Record, fault: Fault) -> BadRow {
        let (records, plain) = (&self.splitter.records, Dialect::PLAIN);
        let text = records.charset.text(&record.bytes).unwrap_or_default();
        let fault = records.dialect.as_ref().unwrap_or(&plain).add_option_hint(fault, &text, records.delimiter);
        BadRow::new(record.number, vec![fault], &record.bytes)
    }
}

impl RowReader for Rows<'_> {
    fn next(&mut self) -> Option<Result<DecodedRow, BadRow>> {
        if self.ended {
            return None;
        }
        match self.next_record() {
            Ok(Some(record)) => {
                let row = self.decode(&record).map_err(|fault| self.reject_row(&record, fault));
                self.splitter.records.reuse(record);
                Some(row)
            }
            Ok(None) => None,
            Err(error) => {
                self.ended = true;
                Some(Err(BadRow::new(self.splitter.records.line(), vec![read_failed_error(&error)], &[])))
            }
        }
    }

    fn skipped_rows(&self) -> u64 {
        self.skipped
    }
}
