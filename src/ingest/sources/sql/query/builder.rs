//! Builds `WHERE` conditions that compare columns the way their database sorts them. Values are bound as parameters.

use super::{
    super::{
        dialect::{Dialect, HIDDEN_CITEXT},
        table::Table,
    },
    NULL,
};

/// Builds SQL conditions and collects their bound parameters.
pub(super) struct ConditionBuilder {
    dialect: Dialect,
    numbered: bool,
    pub(super) args: Vec<Option<String>>,
}

impl ConditionBuilder {
    pub(super) fn of(table: &Table) -> Self {
        Self { dialect: table.dialect, numbered: table.numbered, args: Vec::new() }
    }

    fn bind(&mut self, kind: &str, value: &str) -> String {
        if let Some(literal) = self.dialect.binary_literal(kind, value) {
            return literal;
        }
        self.args.push(Some(self.dialect.format_argument(kind, value)));
        let parameter = if self.numbered { format!("${}", self.args.len()) } else { "?".to_owned() };
        self.dialect.cast_parameter(&parameter, kind)
    }

    /// Builds `column op value`, casting the value to the column's type.
    pub(super) fn compare(&mut self, table: &Table, column: &str, op: &str, value: &str) -> String {
        if op != "=" && table.is_enum(column) {
            return self.compare_enum(table, column, op, value);
        }
        let parameter = self.bind(table.kind(column), &table.order.value(column, value));
        let name = table.comparable(column);
        if table.kind(column) == HIDDEN_CITEXT {
            // The column is still sorted case-insensitively, so compare it that way.
            return format!("lower({name}) {op} lower({parameter})");
        }
        if !table.is_untyped(column) {
            return format!("{name} {op} {parameter}");
        }
        let bytes = format!("WHEN typeof({name}) = 'blob' THEN unhex({parameter})");
        let number = format!("WHEN typeof({name}) <> 'text' AND {} THEN {parameter} + 0", is_number(&parameter));
        format!("{name} {op} CASE {bytes} {number} ELSE {parameter} END")
    }

    /// Builds `column op label` for an enum column, comparing by declaration order, which is how an enum is sorted. The label's
    /// position is taken from a row that has it.
    ///
    /// If no row has the label any more, it counts as lower than all labels, so that rows are read again rather than skipped.
    fn compare_enum(&mut self, table: &Table, column: &str, op: &str, label: &str) -> String {
        let (name, has_label) = (table.column(column), self.compare(table, column, "=", label));
        let row = format!("FROM {} WHERE {has_label} LIMIT 1", table.relation());
        if matches!(self.dialect, Dialect::MySql | Dialect::OldMySql) {
            return format!("{name} + 0 {op} COALESCE((SELECT {name} + 0 {row}), -1)");
        }
        let otherwise = if op.starts_with('>') { format!("{name} IS NOT NULL") } else { "FALSE".to_owned() };
        format!("COALESCE({name} {op} (SELECT {name} {row}), {otherwise})")
    }

    /// Builds the SQL condition `column >= value` in a form that can use the column's index.
    ///
    /// An SQLite column without a type may mix numbers and strings, and its index needs one constant lower bound. That bound is
    /// `value` as a number while the table has numbers at or above it. Otherwise it is `value` as a string, which sorts after
    /// all numbers.
    pub(super) fn at_least(&mut self, table: &Table, column: &str, value: &str) -> String {
        let exact = self.compare(table, column, ">=", value);
        if !table.is_untyped(column) {
            return exact;
        }
        let (name, bound) = (table.column(column), self.bind(table.kind(column), value));
        let numbers_remain = format!("EXISTS (SELECT 1 FROM {} WHERE {name} >= {bound} + 0 AND {name} < '')", table.relation());
        format!("{exact} AND {name} >= CASE WHEN {} AND {numbers_remain} THEN {bound} + 0 ELSE {bound} END", is_number(&bound))
    }

    /// Builds the keyset pagination condition for the rows that sort after a given row. That row has the non-NULL `value` in
    /// `column`, and `others` holds the remaining sort columns and its values in them.
    pub(super) fn after(&mut self, table: &Table, column: &str, value: &str, others: (&[String], &[String])) -> String {
        // The first condition is redundant, but lets the database use the index.
        let lower_bound = self.at_least(table, column, value);
        let greater = self.compare(table, column, ">", value);
        format!("{lower_bound} AND {}", later(self, table, greater, column, value, others))
    }

    /// Builds the keyset pagination condition for the rows whose `key` columns sort after the values `after`, which may be
    /// NULL. Returns `None` if `after` is empty.
    pub(super) fn after_key(&mut self, table: &Table, key: &[String], after: &[String]) -> Option<String> {
        let ([column, columns @ ..], [value, values @ ..]) = (key, after) else { return None };
        let greater = self.sorts_after(table, column, value);
        Some(later(self, table, greater, column.as_str(), value.as_str(), (columns, values)))
    }

    /// Builds `column = value`, or `IS NULL` for the NULL marker.
    pub(super) fn equal(&mut self, table: &Table, column: &str, value: &str) -> String {
        if value == NULL { format!("{} IS NULL", table.column(column)) } else { self.compare(table, column, "=", value) }
    }

    /// Builds the condition for values that sort after `value`. NULL has a position in the sort order but matches no
    /// comparison, so it is tested separately.
    fn sorts_after(&mut self, table: &Table, column: &str, value: &str) -> String {
        let name = table.column(column);
        match (value == NULL, table.order.is_null_last(self.dialect)) {
            (false, false) => self.compare(table, column, ">", value),
            (false, true) => format!("({} OR {name} IS NULL)", self.compare(table, column, ">", value)),
            (true, false) => format!("{name} IS NOT NULL"),
            (true, true) => "1 = 0".to_owned(),
        }
    }

    /// Builds the entries of an `IN` list for one value. For an untyped column it is listed as a string, as bytes and as a
    /// number.
    pub(super) fn in_list_entries(&mut self, table: &Table, column: &str, value: &str) -> String {
        let text = self.bind(table.kind(column), &table.order.value(column, value));
        if !table.is_untyped(column) {
            return self.dialect.blank_padded(text, table.kind(column));
        }
        format!("{text}, unhex({text}), CASE WHEN CAST({text} + 0 AS TEXT) = {text} THEN {text} + 0 END")
    }
}

/// Builds `(a > x OR (a = x AND (b > y OR …)))`, the portable form of a row value comparison. `greater` is `a > x`, and
/// `others` are the remaining columns and values.
fn later(
    builder: &mut ConditionBuilder,
    table: &Table,
    greater: String,
    column: &str,
    value: &str,
    others: (&[String], &[String]),
) -> String {
    let ([next, columns @ ..], [next_value, values @ ..]) = others else { return greater };
    let equal = builder.equal(table, column, value);
    let next_greater = builder.sorts_after(table, next, next_value);
    let rest = later(builder, table, next_greater, next.as_str(), next_value.as_str(), (columns, values));
    format!("({greater} OR ({equal} AND {rest}))")
}

/// Builds the condition that SQLite parses the whole parameter as a number.
fn is_number(parameter: &str) -> String {
    format!("CAST({parameter} AS NUMERIC) = {parameter}")
}
