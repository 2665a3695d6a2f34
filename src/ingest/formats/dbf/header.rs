//! Parses the header and field descriptors of a DBF file, and decodes field values.

use time::{Date, Duration};

use super::{
    HEADER,
    memo::{self, MemoFile},
};
use crate::{Input, charset::Charset, read_failed_error};
use errors::Fault;
use mapping::data::PackedStrings;

/// The parsed header of a DBF file.
#[derive(Debug)]
pub struct Header {
    pub records: u64,
    /// Bytes before the first record.
    pub length: u64,
    pub record_length: usize,
    pub code_page: u8,
    pub fields: Vec<Field>,
}

/// One column.
#[derive(Debug)]
pub struct Field {
    pub name: String,
    /// The type letter: C, V, N, F, D, L, I, B, Y, T, M, or 0 for FoxPro's hidden field.
    pub kind: u8,
    offset: usize,
    length: usize,
    /// Index of the record bit that marks a variable-length value as shorter than its field. The last byte then holds the
    /// length.
    short: Option<usize>,
    /// Index of the record bit that marks the value as null.
    null: Option<usize>,
}

/// The type letter of FoxPro's hidden field of null and length flags.
const FLAGS: u8 = b'0';
/// The descriptor flag of a nullable field.
pub const NULLABLE: u8 = 0x02;

impl Header {
    pub fn read(input: &mut dyn Input, charset: Charset) -> Result<Self, Fault> {
        let broken = |reason: &str| {
            Fault::new(HEADER, format!("this is not a DBF: {reason}")).hint("the file is damaged or has the wrong name")
        };
        let mut start = [0; 32];
        read(input, &mut start)?.then_some(()).ok_or_else(|| broken("it ends inside its header"))?;
        if !matches!(start[0], 0x02 | 0x03 | 0x30 | 0x31 | 0x32 | 0x43 | 0x83 | 0x8b | 0xcb | 0xf5 | 0xfb) {
            return Err(broken("its first byte is not a known version"));
        }
        let length = usize::from(u16::from_le_bytes([start[8], start[9]]));
        let record_length = usize::from(u16::from_le_bytes([start[10], start[11]]));
        if length < 33 || record_length < 2 {
            return Err(broken("the lengths in its header are too small"));
        }
        let mut body = vec![0; length - 32];
        read(input, &mut body)?.then_some(()).ok_or_else(|| broken("it ends inside its header"))?;
        let records = u64::from(u32::from_le_bytes([start[4], start[5], start[6], start[7]]));
        let mut header = Self { records, length: length as u64, record_length, code_page: start[29], fields: Vec::new() };
        let mut offset = 1;
        for descriptor in body.as_chunks::<32>().0.iter().take_while(|descriptor| descriptor[0] != 0x0d) {
            let field = Field::read(descriptor, offset, charset)?;
            offset += field.length;
            header.fields.push(field);
        }
        assign_flag_bits(&mut header.fields, &body);
        if header.fields.is_empty() || offset != record_length {
            return Err(broken("its field lengths do not add up to the record length")
                .expected(format!("fields totalling {record_length} bytes")));
        }
        Ok(header)
    }
}

/// Sets, for each DBF field, the record bits that mark its value as shorter than the field or as null. Visual FoxPro keeps one
/// bit per variable-length field and one per nullable field, in field order.
fn assign_flag_bits(fields: &mut [Field], descriptors: &[u8]) {
    let Some(flags) = fields.iter().find(|field| field.kind == FLAGS).map(|field| field.offset * 8) else { return };
    let mut bits = flags..;
    for (field, descriptor) in
        fields.iter_mut().zip(descriptors.as_chunks::<32>().0.iter()).filter(|(field, _)| field.kind != FLAGS)
    {
        field.short = if matches!(field.kind, b'V' | b'Q') { bits.next() } else { None };
        field.null = if descriptor[18] & NULLABLE != 0 { bits.next() } else { None };
    }
}

/// Fills the buffer. Returns false if the file ends first.
fn read(input: &mut dyn Input, buffer: &mut [u8]) -> Result<bool, Fault> {
    match input.read_exact(buffer) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == std::io::ErrorKind::UnexpectedEof => Ok(false),
        Err(error) => Err(read_failed_error(&error)),
    }
}

impl Field {
    fn read(descriptor: &[u8], offset: usize, charset: Charset) -> Result<Self, Fault> {
        let name = descriptor[..11].split(|byte| *byte == 0).next().unwrap_or_default();
        let name = charset.decode(name)?.trim().to_owned();
        // C fields beyond 255 bytes (Clipper, FoxPro) use the byte of the decimals as the high byte of the length.
        let high = if descriptor[11] == b'C' { usize::from(descriptor[17]) << 8 } else { 0 };
        let length = usize::from(descriptor[16]) + high;
        if name.is_empty() || length == 0 {
            return Err(Fault::new(HEADER, "a field has no name or no length").hint("the file is damaged"));
        }
        Ok(Self { name, kind: descriptor[11], offset, length, short: None, null: None })
    }

    /// Returns the bytes of this field's value in `record`.
    pub fn raw_bytes<'a>(&self, record: &'a [u8]) -> &'a [u8] {
        let bytes = record.get(self.offset..self.offset + self.length).unwrap_or_default();
        match bytes.split_last() {
            Some((length, value)) if is_set(record, self.short) => &value[..usize::from(*length).min(value.len())],
            _ => bytes,
        }
    }

    pub fn is_memo(&self) -> bool {
        self.kind == b'M'
    }

    /// Returns the block of the memo file at which this field's text begins, or `None` if the field is null, empty or not a
    /// memo. The block number is stored as ten digits, or as four bytes in Visual FoxPro.
    ///
    /// # Errors
    /// [`memo::BROKEN`] if the pointer is not a number.
    pub fn block(&self, record: &[u8]) -> Result<Option<u64>, Fault> {
        if is_set(record, self.null) {
            return Ok(None);
        }
        let bytes = self.raw_bytes(record);
        let block = match (self.is_memo(), bytes.len()) {
            (false, _) => return Ok(None),
            (true, 4) => u64::from(u32::from_le_bytes([bytes[0], bytes[1], bytes[2], bytes[3]])),
            (true, _) => {
                let digits = bytes.trim_ascii();
                let text = std::str::from_utf8(digits).ok().filter(|text| text.bytes().all(|byte| byte.is_ascii_digit()));
                match text {
                    Some("") => 0,
                    text => text.and_then(|text| text.parse().ok()).ok_or_else(|| {
                        Fault::new(memo::BROKEN, "the memo pointer is not a number").hint("the table is damaged")
                    })?,
                }
            }
        };
        Ok(Some(block).filter(|block| *block > 0))
    }

    /// Reads the text of this memo field and appends it to `texts`.
    ///
    /// # Errors
    /// The same as [`MemoFile::text`].
    pub fn memo(&self, record: &[u8], memos: &mut MemoFile, charset: Charset, texts: &mut PackedStrings) -> Result<(), Fault> {
        let text = self.block(record)?.map(|block| memos.text(block, charset)).transpose()?.flatten();
        texts.push(text.as_deref());
        Ok(())
    }

    /// Appends this field's value in the DBF `record` to `texts` as a string. A blank value becomes null, except in a text
    /// field. Returns `true` if the field ended in the middle of a multi-byte character, which is then dropped.
    ///
    /// # Errors
    /// The bytes are not valid in the charset.
    pub fn value(&self, record: &[u8], charset: Charset, texts: &mut PackedStrings) -> Result<bool, Fault> {
        if is_set(record, self.null) {
            texts.push(None);
            return Ok(false);
        }
        let bytes = self.raw_bytes(record);
        let number = match (self.kind, bytes.len()) {
            (b'C' | b'V', _) => {
                // Some writers pad with zero bytes.
                let end = bytes.iter().rposition(|byte| !matches!(byte, b' ' | 0)).map_or(0, |last| last + 1);
                let (whole, is_cut) = charset.trim_partial_char(&bytes[..end]);
                texts.push(Some(charset.decode(whole)?.trim_end_matches(' ')));
                return Ok(is_cut);
            }
            (b'I', 4) => Some(i32::from_le_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]).to_string()),
            (b'Y', 8) => as_eight_bytes(bytes).map(|bytes| currency(i64::from_le_bytes(bytes))),
            (b'B', 8) => as_eight_bytes(bytes).map(|bytes| f64::from_le_bytes(bytes).to_string()),
            (b'T', 8) => as_eight_bytes(bytes).and_then(format_datetime),
            (b'Q', _) => Some(hex::encode(bytes)),
            (b'M' | b'G' | b'P' | b'W', _) => None,
            (b'L', _) if bytes == b"?" => None,
            _ => {
                let end = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
                texts.push(Some(charset.decode(&bytes[..end])?.trim()).filter(|text| !text.is_empty()));
                return Ok(false);
            }
        };
        texts.push(number.as_deref());
        Ok(false)
    }
}

fn is_set(record: &[u8], bit: Option<usize>) -> bool {
    bit.and_then(|bit| record.get(bit / 8).map(|byte| byte >> (bit % 8) & 1 == 1)).unwrap_or_default()
}

fn as_eight_bytes(bytes: &[u8]) -> Option<[u8; 8]> {
    bytes.try_into().ok()
}

/// Formats FoxPro's Y (currency) type, a 64-bit count of ten-thousandths.
fn currency(units: i64) -> String {
    let sign = if units < 0 { "-" } else { "" };
    format!("{sign}{}.{:04}", units.unsigned_abs() / 10_000, units.unsigned_abs() % 10_000)
}

/// Formats FoxPro's T (datetime) type, a Julian day and the milliseconds since midnight, as `yyyy-mm-dd hh:mm:ss`. Returns
/// `None` for a blank or out-of-range date.
fn format_datetime(bytes: [u8; 8]) -> Option<String> {
    let day = i32::from_le_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]);
    let millis = i32::from_le_bytes([bytes[4], bytes[5], bytes[6], bytes[7]]);
    let date = if day == 0 { None } else { Date::from_julian_day(day).ok() }?;
    // FoxPro stores some whole seconds one millisecond short.
    let seconds = (i64::from(millis) + 500) / 1000;
    let datetime = date.midnight().checked_add(Duration::seconds(seconds))?;
    let (year, month, day) = (datetime.year(), datetime.month() as u8, datetime.day());
    Some(format!("{year:04}-{month:02}-{day:02} {:02}:{:02}:{:02}", datetime.hour(), datetime.minute(), datetime.second()))
}
