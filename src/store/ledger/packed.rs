//! Lines of a large batch in one row of the table.
//!
//! The row has the number, the time and the hash of its last line. The hashes of the others follow from what the lines say, as ever:
//! a chain is the same whether it is packed or not, and so is every proof, export and part of the archive.

use base64::{Engine, engine::general_purpose::STANDARD};
use serde::{Deserialize, Serialize};

use super::line::Line;
use crate::{Error, pack::Pack};

/// The `kind` of such a row.
pub(super) const KIND: &str = "pack";
/// Lines of a pack at most: all are read and hashed for the sake of one.
pub(super) const ROOM: usize = 128;
/// Fewer get a row each.
pub(super) const FEWEST: usize = 32;

#[derive(Serialize, Deserialize)]
struct Body<'a> {
    /// The hash that the first line follows from.
    before: &'a str,
    /// Kind, event, system, day, dataset and body of each, in base64.
    lines: &'a str,
}

/// The `body` of the row.
pub(super) fn body(before: &str, lines: &Pack) -> Result<String, Error> {
    let lines = STANDARD.encode(lines.compressed()?);
    serde_json::to_string(&Body { before, lines: &lines }).map_err(|error| Error::Failed(error.to_string()))
}

/// The lines of a row. None if it is no pack, if they do not lead to its hash, or if it says anything itself: no hash covers that.
pub(super) fn lines(row: &Line) -> Option<Vec<Line>> {
    let is_pack =
        row.kind == KIND && [&row.event_id, &row.system, &row.bookdate, &row.dataset].iter().all(|text| text.is_empty());
    let body: Body<'_> = is_pack.then(|| serde_json::from_str(&row.body))?.ok()?;
    let pack = Pack::open(&STANDARD.decode(body.lines).ok()?)?;
    let texts: Vec<&str> = pack.texts()?.into_iter().map(str::from_utf8).collect::<Result<_, _>>().ok()?;
    let (all, []) = texts.as_chunks::<6>() else { return None };
    let (first, mut lines) = (row.seq.checked_sub(i64::try_from(all.len()).ok()? - 1)?, Vec::<Line>::with_capacity(all.len()));
    for (columns, seq) in all.iter().zip(first..=row.seq) {
        let before = lines.last().map_or(body.before, |line| &line.hash);
        let hash = super::chain::row_hash(before, &row.chain, (seq, row.at), *columns);
        let [kind, event_id, system, bookdate, dataset, body] = columns.map(str::to_owned);
        lines.push(Line { chain: row.chain.clone(), seq, at: row.at, kind, event_id, system, bookdate, dataset, body, hash });
    }
    (lines.last()?.hash == row.hash).then_some(lines)
}

/// What a row stands for. A pack that was changed stands for itself, and so breaks its chain for everybody to see.
pub(super) fn unpacked(row: Line) -> Vec<Line> {
    lines(&row).unwrap_or_else(|| vec![row])
}
