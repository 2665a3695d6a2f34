//! Answers from the lines of a file, and where in the file a fault of one stands.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::exchange::upgraded;
use base::error::Fault;

/// The first line behind the header.
const FIRST: u64 = 2;
/// Width of the text of an error, in bytes.
const TEXT: usize = 60;

/// One answer and its lines.
pub struct Told {
    pub value: Value,
    row: u64,
    /// The line of each account.
    accounts: Vec<u64>,
}

/// A line for each account, or one without account; lines of one query belong together.
pub fn answers(lines: &[Vec<String>]) -> Vec<Told> {
    let mut answers: Vec<Told> = Vec::new();
    let mut places = BTreeMap::new();
    for (row, fields) in (FIRST..).zip(lines) {
        let head = json!({ "query_no": fields[1], "outcome": fields[5], "answers": [],
            "subject": { "name": fields[2], "id_type": fields[3], "id_number": fields[4] } });
        let place = *places.entry(&fields[1]).or_insert_with(|| {
            answers.push(Told { value: head.clone(), row, accounts: Vec::new() });
            answers.len() - 1
        });
        let told = &mut answers[place];
        for field in ["subject", "outcome"] {
            // Lines that disagree are like a field that comes twice: nobody can say which one holds.
            if told.value[field] != head[field] {
                told.value[field] = json!([told.value[field], head[field]]);
            }
        }
        if has_account(fields)
            && let Some(list) = told.value["answers"].as_array_mut()
        {
            list.push(account(&fields[6..]));
            told.accounts.push(row);
        }
    }
    answers
}

/// The queries whose answers may lack an account, each with the line of that account. It names their person, or names nobody and
/// stands below, and its number is that of no query about this person.
///
/// `asked` has the queries of the bank, each with the number of its person where that can still be read.
pub fn torn(lines: &[Vec<String>], asked: &BTreeMap<String, Option<String>>) -> BTreeMap<String, u64> {
    let is_in_place = |fields: &[String]| match asked.get(&fields[1]) {
        Some(Some(person)) => fields[4].is_empty() || upgraded(person) == upgraded(&fields[4]),
        Some(None) => true,
        None => false,
    };
    let mut lost: BTreeMap<String, u64> = BTreeMap::new();
    let mut person = "";
    for (row, fields) in (FIRST..).zip(lines) {
        if !fields[4].is_empty() {
            person = fields[4].as_str();
        }
        if fields[5] != "NONE" && has_account(fields) && !is_in_place(fields) {
            lost.entry(upgraded(person)).or_insert(row);
        }
    }
    let ours = lines.iter().filter(|fields| is_in_place(fields));
    ours.filter_map(|fields| lost.get(&upgraded(&fields[4])).map(|row| (fields[1].clone(), *row))).collect()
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

impl Told {
    /// The number of the query, as the bank wrote it.
    pub fn number(&self) -> &str {
        self.value["query_no"].as_str().unwrap_or_default()
    }

    /// What the bank reads of a refusal: line, field, expectation.
    pub fn error(&self, fault: &Fault) -> String {
        let pointer = fault.place.pointer.as_deref().unwrap_or_default();
        let parts: Vec<&str> = pointer.split('/').skip(1).collect();
        let account = match parts.as_slice() {
            ["answers", at, ..] => at.parse::<usize>().ok().and_then(|at| self.accounts.get(at)),
            _ => None,
        };
        let field = parts.iter().rev().find(|part| part.parse::<usize>().is_err()).copied().unwrap_or_default();
        let why = fault.expected.as_deref().unwrap_or(&fault.message);
        fitted(&format!("line {} {field}: {why}", account.unwrap_or(&self.row)))
    }
}

/// What the bank reads of a file that is refused whole: line and expectation, where one line is at fault.
pub fn error(fault: &Fault) -> String {
    match (fault.place.row, &fault.expected) {
        (Some(row), Some(expected)) => fitted(&format!("line {row}: expected {expected}")),
        _ => fitted(&fault.message),
    }
}

/// The same of a file with this ending. The hub's `.ERR` has one name for all three, and is taken to mean the `.RSP`.
pub fn about(ending: &str, fault: &Fault) -> String {
    if ending == "RSP" { error(fault) } else { fitted(&format!("{ending}: {}", error(fault))) }
}

/// An expectation may name codes in Chinese; the width counts bytes.
fn fitted(text: &str) -> String {
    text.chars().filter(char::is_ascii).take(TEXT).collect()
}
