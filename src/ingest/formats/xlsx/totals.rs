//! Separates records from the other rows of a sheet: totals, subtotals, group headings, repeated headers and remarks below
//! the table.
//!
//! They are recognized by position and by their sums. A row that adds up the rows above is a total. A row that lacks most of
//! the usual values may be a typed total, a signature or a damaged record. Totals and remarks below the table are skipped,
//! and all other such rows become dead letters.

use serde_json::Value;

use super::{
    NO_RECORD,
    thread::{RowSender, StopReason},
    wording::{
        Texts, count_words, ends_in_sum, has_bare_sum, has_label, has_person_name, has_total_label, is_footer, is_remark, number,
    },
};
use crate::{BadRow, DecodedRow, csv::row_profile::char_classes};
use errors::Fault;
use model::china::text::nfkc;

/// Maximum number of undecided rows that can be remarks below a table.
const MAX_UNDECIDED_ROWS: usize = 20;

/// Statistics on the values of one column in the records so far.
#[derive(Debug, Clone, Default)]
struct ColumnStats {
    name: String,
    is_key: bool,
    /// The character classes of its values. See [`char_classes`].
    kinds: u16,
    /// The number of records with a value. `numbers` counts the numeric ones.
    filled: u32,
    numbers: u32,
    /// The sum over all records, and the sum since the last subtotal.
    sums: [f64; 2],
}

/// Classifies the rows of a sheet as records, totals or remarks.
#[derive(Default)]
pub struct RowClassifier {
    columns: Vec<ColumnStats>,
    /// The number of all records, and of those since the last subtotal.
    records: [u32; 2],
    /// Whether a record has contained a word for "total", so that such words are ordinary values in this sheet.
    total_words_are_values: bool,
    /// Undecided rows, which are classified once the next record or the end of the sheet is reached.
    undecided: Vec<DecodedRow>,
}

/// The classification of a row.
#[derive(Debug, PartialEq)]
enum RowClass {
    Record,
    Total,
    /// Undecided. It depends on the rows that follow.
    Undecided,
}

impl RowClassifier {
    pub fn new(names: Vec<String>, key: &[String]) -> Self {
        let column = |name: String| ColumnStats { is_key: key.contains(&name), name, ..ColumnStats::default() };
        Self { columns: names.into_iter().map(column).collect(), ..Self::default() }
    }

    /// Decides whether a sheet row is a data record or a total. A record is sent to `out`, as a rejected row if it has
    /// `faults`. A total is skipped and counted. A row that could be either is buffered until the next record, the end of the
    /// sheet or a full buffer.
    pub fn process_row(&mut self, row: DecodedRow, faults: Vec<Fault>, out: &mut RowSender<'_>) -> Result<(), StopReason> {
        let texts = self.texts(&row);
        let sum = has_total_label(&texts);
        let class = if faults.is_empty() { self.classify(&texts, sum) } else { self.classify_by_words(&texts, sum) };
        match class {
            RowClass::Record if !faults.is_empty() => {
                self.resolve_undecided(false, out)?;
                out.push(Err(rejected_row(&row, faults)))
            }
            RowClass::Record => {
                self.total_words_are_values |= sum;
                self.add(&texts);
                self.resolve_undecided(false, out)?;
                out.push(Ok(row))
            }
            RowClass::Total => {
                self.records[1] = 0;
                self.columns.iter_mut().for_each(|column| column.sums[1] = 0.0);
                out.counts.skipped_rows += 1;
                Ok(())
            }
            RowClass::Undecided => {
                self.undecided.push(row);
                if self.undecided.len() > MAX_UNDECIDED_ROWS { self.resolve_undecided(false, out) } else { Ok(()) }
            }
        }
    }

    /// Ends the sheet. Rows that are still undecided are below the table, so totals and footers among them are skipped and the
    /// others are sent to `out` as rejected.
    pub fn finish(mut self, out: &mut RowSender<'_>) -> Result<(), StopReason> {
        self.resolve_undecided(true, out)
    }

    fn texts<'r>(&self, row: &'r DecodedRow) -> Vec<Option<&'r str>> {
        match row.data.cells() {
            Some(cells) => cells.texts().iter().collect(),
            None => self.columns.iter().map(|column| row.data.text(&column.name)).collect(),
        }
    }

    /// Classifies a row without cell errors as a record, a total (which includes a repeated header) or undecided. `sum` is
    /// whether the row contains a word for "total".
    fn classify(&self, texts: &Texts<'_>, sum: bool) -> RowClass {
        let is_repeated_header =
            self.columns.iter().zip(texts).all(|(column, text)| text.is_none_or(|text| nfkc(text) == column.name));
        if is_repeated_header {
            return RowClass::Total;
        }
        let keys: Vec<Option<&str>> =
            self.columns.iter().zip(texts).filter(|(column, _)| column.is_key).map(|(_, text)| *text).collect();
        let (no_key, whole_key) = (!keys.is_empty() && keys.iter().all(Option::is_none), keys.iter().all(Option::is_some));
        let remark = is_remark(texts);
        // The fast path for nearly every row.
        if whole_key && !sum && !remark {
            return RowClass::Record;
        }
        let sparse = self.is_sparse(texts, sum || remark);
        // Detect a key unlike the others, such as 合计 where all records have a number.
        let is_odd_key = |(column, text): (&ColumnStats, &Option<&str>)| {
            column.is_key && column.kinds != 0 && text.is_some_and(|text| column.kinds & char_classes(text) == 0)
        };
        let has_odd_key = self.columns.iter().zip(texts).any(is_odd_key);
        // A record may contain a remark in any column except its key.
        let is_keyed = !keys.is_empty() && whole_key && self.records[0] > 0 && !has_odd_key && !is_remark(&keys);
        // A record may also contain a word for "total", such as 累计结余 next to a name. If everyone gets the same amount, it
        // would match the mean of the rows above.
        let is_value = sum && (self.total_words_are_values || !ends_in_sum(texts)) && !has_bare_sum(texts);
        if is_value && is_keyed && !sparse && !has_total_label(&keys) && count_words(texts) > 1 {
            return RowClass::Record;
        }
        if sum && self.adds_up(texts, false) || !whole_key && sparse && self.adds_up(texts, true) && !has_person_name(texts) {
            return RowClass::Total;
        }
        let alone = !whole_key && texts.iter().flatten().count() == 1;
        let is_suspect = sparse && (sum || no_key || alone || remark && !is_keyed);
        // If records are only a name and numbers, a signature in the name column lacks no text and needs its own check.
        let lacks = |(column, text): (&ColumnStats, &Option<&str>)| text.is_none() && column.filled == self.records[0];
        let is_signature =
            remark && texts.iter().flatten().all(|text| has_label(text)) && self.columns.iter().zip(texts).any(lacks);
        // A subtotal above its group, or after a group without a subtotal, matches none of the running sums.
        if is_suspect || is_signature || sum && has_odd_key || has_bare_sum(&keys) {
            RowClass::Undecided
        } else {
            RowClass::Record
        }
    }

    /// Classifies a sheet row that has unreadable cells as a record, a total or undecided. It uses only the row's wording,
    /// because numbers such as an uncomputed `=SUM` cannot be compared with the rows above. `sum` is whether the row contains a
    /// word for "total".
    fn classify_by_words(&self, texts: &Texts<'_>, sum: bool) -> RowClass {
        let is_below = self.records[0] > 0 && sum && (ends_in_sum(texts) || count_words(texts) == 1);
        if !self.total_words_are_values && (is_below || has_bare_sum(texts)) {
            return RowClass::Total;
        }
        if is_footer(texts) && !sum && self.classify(texts, sum) == RowClass::Undecided {
            RowClass::Undecided
        } else {
            RowClass::Record
        }
    }

    /// Returns whether a sheet row has too many empty cells to look like a data record. At least half of the non-numeric
    /// columns that every earlier record filled must be empty.
    ///
    /// Before the first record, half of all columns must be empty, or a third if `is_labelled` says that the row is labelled as
    /// a total or remark.
    fn is_sparse(&self, texts: &Texts<'_>, is_labelled: bool) -> bool {
        let always = |column: &ColumnStats| self.records[0] == 0 || column.filled == self.records[0] && column.numbers == 0;
        let present: Vec<bool> =
            self.columns.iter().zip(texts).filter(|(column, _)| always(column)).map(|(_, text)| text.is_some()).collect();
        let share = if self.records[0] == 0 && is_labelled { 3 } else { 2 };
        !present.is_empty() && present.iter().filter(|present| !**present).count() * share >= present.len()
    }

    /// Returns whether a sheet row's numbers look like totals of the records above. At least half of them, including a non-zero
    /// one, must equal their column's sum or mean, or the record count.
    ///
    /// With `exact`, used for rows not labelled as totals, every number must be the sum of at least two records.
    fn adds_up(&self, texts: &Texts<'_>, exact: bool) -> bool {
        let (mut numbers, mut matching, mut any) = (0, 0, false);
        for (column, number) in self.columns.iter().zip(texts).filter_map(|(column, text)| Some((column, number((*text)?)?))) {
            // Approximate floats are enough, because these values are only compared and never emitted.
            let is = |expected: f64| (expected - number).abs() < 0.01;
            let fits = (0..2).any(|part| {
                let (sum, count) = (column.sums[part], f64::from(self.records[part]));
                if exact { count > 1.0 && is(sum) } else { count > 0.0 && (is(sum) || is(sum / count) || is(count)) }
            });
            numbers += 1;
            matching += usize::from(fits);
            any |= fits && number != 0.0;
        }
        any && (matching == numbers || !exact && matching * 2 >= numbers)
    }

    fn add(&mut self, texts: &Texts<'_>) {
        self.records = self.records.map(|records| records + 1);
        for (column, text) in self.columns.iter_mut().zip(texts) {
            let Some(text) = text else { continue };
            column.filled += 1;
            column.kinds |= char_classes(text);
            if let Some(number) = number(text) {
                column.numbers += 1;
                column.sums = column.sums.map(|sum| sum + number);
            }
        }
    }

    /// Empties the buffer of undecided rows. Totals are skipped, as are footers if `at_end` says that the sheet has ended. The
    /// other rows are sent to `out` as rejected.
    fn resolve_undecided(&mut self, at_end: bool, out: &mut RowSender<'_>) -> Result<(), StopReason> {
        for row in std::mem::take(&mut self.undecided) {
            let texts = self.texts(&row);
            if has_total_label(&texts) || at_end && is_footer(&texts) {
                out.counts.skipped_rows += 1;
                continue;
            }
            let fault = Fault::new(NO_RECORD, "the row has no key and lacks most of the values that the other rows have");
            let fault = fault.expected("a complete record, a total of the rows above, or a remark below the table");
            out.push(Err(rejected_row(&row, vec![fault.hint("complete the row in the workbook")])))?;
        }
        Ok(())
    }
}

fn rejected_row(row: &DecodedRow, faults: Vec<Fault>) -> BadRow {
    BadRow::new(row.number, faults, Value::clone(&row.data).to_string().as_bytes())
}
