//! Learns the typical shape of a CSV file's rows, to decide whether a row with the wrong field count is usable.
//!
//! Spreadsheets omit empty trailing fields or add an extra one. Such a row is intact. A row is damaged if it lost a field in
//! the middle, was split by a line break, or has an amount split at its thousands separator. The field count cannot
//! distinguish these cases, so the row is compared with the other rows.

use std::{cmp::Ordering, collections::BTreeMap, io};

use super::record::{self, Records};
use mapping::data::PackedStrings;

/// Number of rows sampled before the first row is decoded.
const SAMPLE_ROWS: usize = 64;

/// The typical shape of a file's rows, learned from its first rows and from every complete row.
#[derive(Debug, Default)]
pub struct RowProfile {
    /// The most common field count.
    usual_width: usize,
    /// The combinations of character classes seen in the first field, one bit per combination.
    first_field_classes: u16,
    /// Whether the delimiter is a comma, which amounts may also use as a thousands separator.
    commas: bool,
    /// Whether the sample has rows of the expected width, and all longer rows may contain a split amount.
    splits: bool,
    /// The value classes seen in each column, in rows with the usual field count. See [`value_class`].
    column_classes: Vec<u8>,
}

impl RowProfile {
    /// Reads up to `SAMPLE_ROWS` CSV rows after the header and learns what a normal row looks like: its usual number of fields,
    /// and which columns contain digits. The profile is used to detect broken rows.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn from_sample(records: &mut Records, delimiter: u8) -> io::Result<Self> {
        let mut profile = Self { commas: delimiter == b',', ..Self::default() };
        let mut counts: BTreeMap<usize, usize> = BTreeMap::new();
        let mut classes: BTreeMap<usize, Vec<u8>> = BTreeMap::new();
        // If a complete row has a pair that looks like a split amount, the pair is really two columns.
        let (mut columns, mut longer) = (Vec::new(), Vec::new());
        for _ in 0..SAMPLE_ROWS {
            let Some(record) = records.next()? else { break };
            let Ok(text) = records.charset.decode(&record.bytes) else { continue };
            let fields = record::fields(text.into_owned(), delimiter, records.width);
            *counts.entry(fields.len()).or_default() += 1;
            match fields.len().cmp(&records.width) {
                Ordering::Equal => columns.extend(split_amount_indexes(&fields)),
                Ordering::Greater => longer.push(split_amount_indexes(&fields)),
                Ordering::Less => {}
            }
            if fields.len() >= records.width {
                profile.observe_row(&fields);
                let known = classes.entry(fields.len()).or_insert_with(|| vec![0; records.width]);
                known.iter_mut().zip(fields.iter()).for_each(|(known, text)| *known |= value_class(text));
            }
        }
        let has_spare = longer.iter().any(|indexes| indexes.iter().all(|index| columns.contains(index)));
        profile.splits = !has_spare && counts.contains_key(&records.width);
        profile.usual_width = counts.into_iter().max_by_key(|(_, rows)| *rows).map_or(0, |(fields, _)| fields);
        profile.column_classes = classes.remove(&profile.usual_width).unwrap_or_default();
        Ok(profile)
    }

    /// Remembers which character classes appear in the first field of a complete row, so that row starts can later be told from
    /// fragments.
    pub fn observe_row(&mut self, fields: &PackedStrings) {
        self.first_field_classes |= first_field_classes(fields);
    }

    /// Returns whether `fields` looks like the start of a row: its first field has the same character classes as that of some
    /// complete row. Always true if no complete row has been seen.
    pub fn begins_a_row(&self, fields: &PackedStrings) -> bool {
        self.first_field_classes == 0 || self.first_field_classes & first_field_classes(fields) != 0
    }

    /// Returns whether the file's rows usually have at least `width` fields, the header's count, and so include their empty
    /// trailing fields.
    pub fn is_full(&self, width: usize) -> bool {
        self.usual_width >= width
    }

    /// Returns whether an extra or missing delimiter has shifted the fields of a CSV row. `width` is the header's field count.
    /// Values are classed by whether they contain a digit. The row is shifted if two or more values have a class never seen in
    /// their column, and all values from the first of them fit the neighbouring column.
    pub fn has_shifted_fields(&self, fields: &PackedStrings, width: usize) -> bool {
        let step = match fields.len() {
            count if count > self.usual_width => -1,
            count if count < width => 1,
            _ => return false,
        };
        let seen_classes = |at: Option<usize>| at.and_then(|at| self.column_classes.get(at)).copied().unwrap_or_default();
        let filled = fields.iter().map(value_class).enumerate().filter(|(_, class)| *class != 0);
        let rest: Vec<(usize, u8)> =
            filled.skip_while(|(at, class)| seen_classes(Some(*at)) == 0 || seen_classes(Some(*at)) & class != 0).collect();
        rest.iter().filter(|(at, class)| seen_classes(Some(*at)) & class == 0).count() > 1
            && rest.iter().all(|(at, class)| seen_classes(at.checked_add_signed(step)) & class != 0)
    }

    /// Returns whether a CSV row's surplus fields, beyond the header's count `width`, can safely be ignored. They must all be
    /// empty. The row must also not look as if an unquoted amount such as 1,200.00 was split in two and pushed them there.
    pub fn has_empty_end(&self, fields: &PackedStrings, width: usize) -> bool {
        let empty = |text: Option<&str>| text.is_some_and(|text| text.trim().is_empty());
        fields.iter().skip(width).all(empty)
            && (fields.len() == self.usual_width && !self.splits || !self.commas || split_amount_indexes(fields).is_empty())
    }
}

fn first_field_classes(fields: &PackedStrings) -> u16 {
    char_classes(fields.get(0).unwrap_or_default())
}

/// Encodes the set of character classes in a string as one of 16 bits. `RZ01` gives the same bit as `RZ02`, but not as `合计`.
pub fn char_classes(text: &str) -> u16 {
    let kind = |byte: u8| match byte {
        b'0'..=b'9' => 1,
        b'a'..=b'z' | b'A'..=b'Z' => 2,
        0..=0x7f => 4,
        _ => 8,
    };
    1 << text.bytes().fold(0_u16, |kinds, byte| kinds | kind(byte))
}

/// Classifies a value as a bit flag: 1 if it contains a digit, 2 if it does not, and 0 if it is empty.
fn value_class(text: Option<&str>) -> u8 {
    match text.unwrap_or_default().trim() {
        "" => 0,
        text if text.bytes().any(|byte| byte.is_ascii_digit()) => 1,
        _ => 2,
    }
}

/// Returns the indexes of fields like `200.00` that follow a field like `1`. The pair may be the amount 1,200.00.
fn split_amount_indexes(fields: &PackedStrings) -> Vec<usize> {
    let digits =
        |text: &str, min_len: usize| (min_len..=3).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit());
    let texts: Vec<&str> = fields.iter().map(Option::unwrap_or_default).collect();
    let head = |text: &str| digits(text.trim_start_matches('-'), 1);
    let tail = |text: &str| digits(text.split_once('.').map_or(text, |(whole, _)| whole), 3);
    (1..texts.len()).filter(|at| head(texts[at - 1].trim()) && tail(texts[*at].trim())).collect()
}
