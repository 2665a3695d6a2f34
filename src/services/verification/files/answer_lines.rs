//! Assembles answers from the lines of a bank file, and maps errors back to line numbers.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::canonical_id_number;
use errors::Fault;

/// Line number of the first line after the header.
const FIRST_LINE: u64 = 2;
/// Width of an error message, in bytes.
const ERROR_TEXT_BYTES: usize = 60;

/// An answer assembled from a bank file, with its line numbers.
pub struct FileAnswer {
    pub value: Value,
    row: u64,
    /// The line number of each account.
    accounts: Vec<u64>,
}

/// Groups the detail lines of a bank's `.RSP` file by query number into answers. An answer has one line per account, or a
/// single line without an account.
pub fn answers(lines: &[Vec<String>]) -> Vec<FileAnswer> {
    let mut answers: Vec<FileAnswer> = Vec::new();
    let mut indexes = BTreeMap::new();
    for (row, fields) in (FIRST_LINE..).zip(lines) {
        let head = json!({ "query_no": fields[1], "outcome": fields[5], "answers": [],
            "subject": { "name": fields[2], "id_type": fields[3], "id_number": fields[4] } });
        let index = *indexes.entry(&fields[1]).or_insert_with(|| {
            answers.push(FileAnswer { value: head.clone(), row, accounts: Vec::new() });
            answers.len() - 1
        });
        let answer = &mut answers[index];
        for field in ["subject", "outcome"] {
            // If lines disagree, store both values like a duplicate field, so that the answer is rejected as ambiguous.
            if answer.value[field] != head[field] {
                answer.value[field] = json!([answer.value[field], head[field]]);
            }
        }
        if has_account(fields)
            && let Some(list) = answer.value["answers"].as_array_mut()
        {
            list.push(account(&fields[6..]));
            answer.accounts.push(row);
        }
    }
    answers
}

/// Finds the answers in a bank's file that may be missing an account, because one of the person's account lines has a wrong
/// query number. Returns each affected query number with the line number of that stray line.
///
/// A stray line belongs to the person that it names, or else to the person last named above it. `queried` maps the bank's query
/// numbers to the queried ID numbers, with `None` where those can no longer be read.
pub fn incomplete_answers(lines: &[Vec<String>], queried: &BTreeMap<String, Option<String>>) -> BTreeMap<String, u64> {
    let matches_query = |fields: &[String]| match queried.get(&fields[1]) {
        Some(Some(person)) => fields[4].is_empty() || canonical_id_number(person) == canonical_id_number(&fields[4]),
        Some(None) => true,
        None => false,
    };
    let mut lost: BTreeMap<String, u64> = BTreeMap::new();
    let mut person = "";
    for (row, fields) in (FIRST_LINE..).zip(lines) {
        if !fields[4].is_empty() {
            person = fields[4].as_str();
        }
        if fields[5] != "NONE" && has_account(fields) && !matches_query(fields) {
            lost.entry(canonical_id_number(person)).or_insert(row);
        }
    }
    let ours = lines.iter().filter(|fields| matches_query(fields));
    ours.filter_map(|fields| lost.get(&canonical_id_number(&fields[4])).map(|row| (fields[1].clone(), *row))).collect()
}

fn has_account(fields: &[String]) -> bool {
    fields[6..].iter().any(|field| !field.is_empty())
}

fn account(fields: &[String]) -> Value {
    let outflow =
        |text: &str| text.split_once(':').map_or_else(|| json!(text), |(date, amount)| json!({ "date": date, "amount": amount }));
    let outflows: Vec<Value> = fields[7].split(';').map(str::trim).filter(|text| !text.is_empty()).map(outflow).collect();
    json!({ "account_no": fields[0], "account_type": fields[1], "account_status": fields[2], "currency": fields[3],
        "balance": fields[4], "wealth_value": fields[5], "joint": fields[6], "large_outflows": outflows })
}

impl FileAnswer {
    /// Returns the query number as the bank wrote it.
    pub fn number(&self) -> &str {
        self.value["query_no"].as_str().unwrap_or_default()
    }

    /// Formats the message for the bank's `.ERR` file that explains why this answer was rejected: line number, field and
    /// expected value.
    pub fn error(&self, fault: &Fault) -> String {
        let pointer = fault.place.pointer.as_deref().unwrap_or_default();
        let parts: Vec<&str> = pointer.split('/').skip(1).collect();
        let account = match parts.as_slice() {
            ["answers", at, ..] => at.parse::<usize>().ok().and_then(|at| self.accounts.get(at)),
            _ => None,
        };
        let field = parts.iter().rev().find(|part| part.parse::<usize>().is_err()).copied().unwrap_or_default();
        let reason = fault.expected.as_deref().unwrap_or(&fault.message);
        fit_error_text(&format!("line {} {field}: {reason}", account.unwrap_or(&self.row)))
    }
}

/// Formats the rejection of a whole file for the bank, with the line and expected value if a single line is the cause.
pub fn error(fault: &Fault) -> String {
    match (fault.place.row, &fault.expected) {
        (Some(row), Some(expected)) => fit_error_text(&format!("line {row}: expected {expected}")),
        _ => fit_error_text(&fault.message),
    }
}

/// Like [`error`], but starts the message with the rejected file's `extension` unless that is `RSP`. The hub's `.ERR` has the
/// same name for all three file types, and banks assume that it refers to the `.RSP`.
pub fn error_for_extension(extension: &str, fault: &Fault) -> String {
    if extension == "RSP" { error(fault) } else { fit_error_text(&format!("{extension}: {}", error(fault))) }
}

/// Fits a message into a line of an `.ERR` file by dropping non-ASCII characters and truncating to `ERROR_TEXT_BYTES`. The
/// field width is in bytes, and a message may list codes in Chinese.
fn fit_error_text(text: &str) -> String {
    text.chars().filter(char::is_ascii).take(ERROR_TEXT_BYTES).collect()
}
