//! Checks a chain row by row against its signed positions. Used by verification, and by the archiver before it signs a part.

use std::collections::BTreeMap;

use ed25519_dalek::VerifyingKey;
use serde::Serialize;

use crate::{
    Kind,
    codes::{BROKEN, FORGED},
    repository::chains::{self, ChainHead},
    row::LedgerRow,
    signature::{check_signature, stored_roots},
};
use db::{Error, Store};
use errors::Fault;

/// The result of a verification: the numbers of chains and valid rows, and the errors.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    pub chains: usize,
    pub rows: i64,
    pub faults: Vec<Fault>,
}

/// The trusted public keys and the chain heads from the stored roots. Loaded once, because there is a root for every day.
pub(super) struct TrustAnchors {
    keys: Vec<VerifyingKey>,
    heads: Vec<ChainHead>,
}

impl TrustAnchors {
    pub async fn of(store: &Store, keys: Vec<VerifyingKey>) -> Result<Self, Error> {
        let roots = stored_roots(store, &keys).await?;
        Ok(Self { keys, heads: roots.into_iter().filter_map(|(_, root)| root).flat_map(|root| root.chains).collect() })
    }
}

/// The signed positions of one ledger hash chain: a map from row number to the signed hash of that row.
#[derive(Default)]
pub(super) struct SignedPositions(BTreeMap<i64, String>);

impl SignedPositions {
    /// Loads the signed hashes needed to verify the rows `(after, last]` of a ledger chain. Unsigned hashes can be forged, so
    /// the range extends to the first signed row at or after `last`. Returns `None` if there is no such row, or if a signature
    /// is invalid.
    pub async fn around(
        store: &Store,
        trusted: &TrustAnchors,
        chain: &str,
        after: i64,
        last: i64,
    ) -> Result<Option<Self>, Error> {
        let heads = chains::heads_around(store, chain, after, last).await?;
        let Some(until) = heads.iter().map(|stored| stored.head.seq).filter(|seq| *seq >= last).min() else { return Ok(None) };
        let mut marks = Self::default();
        for stored in heads.into_iter().filter(|stored| stored.head.seq <= until) {
            if check_signature(&stored, &trusted.keys).is_some() {
                return Ok(None);
            }
            marks.mark(stored.head.seq, stored.head.hash);
        }
        for end in trusted.heads.iter().filter(|end| (after..=until).contains(&end.seq) && end.chain == chain) {
            marks.mark(end.seq, end.hash.clone());
        }
        Ok(Some(marks))
    }

    /// Returns the highest row number that has a signed hash, or 0 if there is none.
    pub fn end(&self) -> i64 {
        self.0.last_key_value().map_or(0, |(end, _)| *end)
    }

    /// Adds `hash` as the signed hash that ledger row `seq` must have. If a different hash was already added for that row, the
    /// row always fails verification. This keeps a daily snapshot of the chain heads from overriding a validly signed chain
    /// head.
    pub fn mark(&mut self, seq: i64, hash: String) {
        let agrees = self.0.get(&seq).is_none_or(|existing| *existing == hash);
        self.0.insert(seq, if agrees { hash } else { String::new() });
    }
}

/// A run of consecutive invalid rows, reported as one error.
struct BrokenRange {
    from: i64,
    to: i64,
}

impl BrokenRange {
    fn fault(&self, chain: &str) -> Fault {
        let text = match self.to - self.from {
            0 => "the row's hash does not follow from the previous row".to_owned(),
            _ => format!("no row from here to row {} has a hash that follows from the previous row", self.to),
        };
        let hint = "the first of them, or the row before it, was changed, removed or inserted";
        Fault::new(BROKEN, text).in_file(chain).at_row(self.from.unsigned_abs()).hint(hint)
    }
}

/// The state of a row-by-row check of one chain.
pub(super) struct ChainChecker<'a> {
    chain: &'a str,
    marks: &'a SignedPositions,
    pub seq: i64,
    /// The accepted previous hashes. After an invalid row, both its stored and its recomputed hash.
    previous_hashes: Vec<String>,
    broken: Option<BrokenRange>,
}

impl<'a> ChainChecker<'a> {
    /// Creates a checker for the ledger rows that follow row number `seq`, whose hash is `hash`.
    pub fn starting_after(chain: &'a str, marks: &'a SignedPositions, seq: i64, hash: &str) -> Self {
        Self { chain, marks, seq, previous_hashes: vec![hash.to_owned()], broken: None }
    }

    /// Moves the checker to ledger row number `seq` with this `hash`, without checking the rows in between.
    pub fn skip_to(&mut self, seq: i64, hash: &str) {
        (self.seq, self.previous_hashes) = (seq, vec![hash.to_owned()]);
    }

    /// Ends the current range of consecutive invalid ledger rows and returns one error for it, or `None` if no range is open.
    pub fn end_of_break(&mut self) -> Option<Fault> {
        self.broken.take().map(|broken| broken.fault(self.chain))
    }

    /// Checks the next ledger row, and returns whether its row number and hash follow from the previous row and agree with the
    /// signed hashes.
    pub fn passes(&mut self, line: &LedgerRow) -> bool {
        let mut report = Report::default();
        self.step(line, &mut report);
        report.rows == 1 && report.faults.is_empty()
    }

    pub fn step(&mut self, line: &LedgerRow, report: &mut Report) {
        if line.is(Kind::Continued) && !self.marks.0.contains_key(&self.seq) {
            let fault = Fault::new(FORGED, "the chain was continued from this row, but the signature of that head was removed");
            report
                .faults
                .push(fault.in_file(self.chain).at_row(self.seq.unsigned_abs()).hint("compare with a backup of the database"));
        }
        let expected = self.seq + 1;
        let mut hashes: Vec<String> = self.previous_hashes.iter().map(|hash| line.hash_after(hash, expected)).collect();
        self.seq = line.seq;
        let marked = self.marks.0.get(&line.seq).is_none_or(|mark| *mark == line.hash);
        if line.chain == self.chain && line.seq == expected && marked && hashes.contains(&line.hash) {
            report.rows += 1;
            report.faults.extend(self.end_of_break());
            self.previous_hashes = vec![line.hash.clone()];
        } else {
            self.broken.get_or_insert(BrokenRange { from: expected, to: line.seq }).to = line.seq;
            hashes.truncate(1);
            self.previous_hashes = [vec![line.hash.clone()], hashes].concat();
        }
    }
}
