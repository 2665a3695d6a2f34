//! The row reader for DBF. A deleted record is flagged or skipped, and a damaged record does not affect the others.

use std::io::{BufReader, Read};

use serde_json::{Value, json};

use super::{RECORD, header::Header, memo::MemoFile};
use crate::{BadRow, DecodedRow, Input, RowReader, charset::Charset, read_failed_error};
use errors::Fault;
use mapping::data::{Cells, ColumnNames, PackedStrings, RowData, empty_metadata};

pub(super) struct Rows {
    pub(super) input: BufReader<Box<dyn Input>>,
    pub(super) header: Header,
    pub(super) names: ColumnNames,
    pub(super) memos: Option<MemoFile>,
    pub(super) record: Vec<u8>,
    pub(super) number: u64,
    pub(super) charset: Charset,
    pub(super) skip_deleted: bool,
}

impl Rows {
    fn decode(&mut self) -> Result<DecodedRow, Vec<Fault>> {
        let mark = self.record[0];
        if !matches!(mark, b' ' | b'*') {
            let fault = Fault::new(RECORD, format!("the deletion mark is 0x{mark:02X}")).expected("0x20 or 0x2A");
            return Err(vec![fault.hint("the file is damaged")]);
        }
        let (mut texts, mut faults) = (PackedStrings::with_capacity(self.names.len(), self.record.len()), Vec::new());
        let mut cut = Vec::new();
        for field in self.header.fields.iter().filter(|field| field.kind != b'0') {
            let read = match &mut self.memos {
                Some(memos) if field.is_memo() => field.memo(&self.record, memos, self.charset, &mut texts).map(|()| false),
                _ => field.value(&self.record, self.charset, &mut texts),
            };
            match read {
                Ok(is_cut) => cut.extend(is_cut.then_some(field.name.as_str())),
                Err(fault) => faults.push(fault.at_column(field.name.clone())),
            }
        }
        if !faults.is_empty() {
            return Err(faults);
        }
        let mut data = RowData::from(Cells::new(&self.names, texts));
        if mark == b'*'
            && let Some(fields) = data.as_object_mut()
        {
            fields.insert("_deleted".to_owned(), Value::Bool(true));
        }
        let meta = if cut.is_empty() { empty_metadata() } else { json!({ "_cut": cut }).into() };
        Ok(DecodedRow { number: self.number, data, meta })
    }
}

impl RowReader for Rows {
    fn next(&mut self) -> Option<Result<DecodedRow, BadRow>> {
        while self.number < self.header.records {
            self.number += 1;
            if let Err(error) = self.input.read_exact(&mut self.record) {
                let number = std::mem::replace(&mut self.number, self.header.records);
                return Some(Err(BadRow::new(number, vec![read_failed_error(&error)], &[])));
            }
            if !(self.skip_deleted && self.record[0] == b'*') {
                return Some(self.decode().map_err(|faults| BadRow::new(self.number, faults, &self.record)));
            }
        }
        None
    }
}
