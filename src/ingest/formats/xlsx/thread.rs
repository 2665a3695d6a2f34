//! Reads a workbook on a dedicated thread and passes its rows through a channel in chunks.

use std::{
    sync::mpsc::{Receiver, SyncSender, sync_channel},
    thread,
    vec::IntoIter,
};

use super::{BROKEN, WorkbookOptions, read::read};
use crate::{BadRow, DecodedRow, RowReader, resource_exhaustion};
use errors::Fault;

/// The maximum rows and bytes of one chunk.
const CHUNK_LIMITS: (usize, usize) = (64, 1 << 20);
/// Maximum bytes of rows cached from the verification. A larger workbook is decoded a second time.
const MAX_CACHED_BYTES: usize = 16 << 20;

pub type Row = Result<DecodedRow, BadRow>;

enum Message {
    /// The header was found.
    Ready,
    Rows(Vec<Row>),
    /// The last row has been sent.
    End(RowCounts),
    Rejected(Vec<Fault>),
}

/// Counts of a workbook's skipped and hidden rows.
#[derive(Default, Clone, Copy)]
pub struct RowCounts {
    /// Skipped rows that are not records, such as totals and remarks.
    pub skipped_rows: u64,
    /// Rows below the header that have a value and are hidden.
    pub hidden: u64,
}

/// The reason why the reading thread stops early: the workbook is rejected, or the receiver has gone.
pub enum StopReason {
    Faults(Vec<Fault>),
    ReceiverGone,
}

impl From<Fault> for StopReason {
    fn from(fault: Fault) -> Self {
        Self::Faults(vec![fault])
    }
}

/// The row reader that receives rows from the reading thread.
pub struct Rows {
    receiver: Receiver<Message>,
    rows: IntoIter<Row>,
    last: u64,
    counts: RowCounts,
    ended: bool,
}

impl Rows {
    /// Starts the reading thread, and waits until the workbook is scanned and its header is found.
    pub fn start(bytes: Vec<u8>, plan: WorkbookOptions) -> Result<Self, Vec<Fault>> {
        let (sender, receiver) = sync_channel(1);
        let work = move || {
            let mut out = RowSender::new(&sender);
            // Sending fails only if the receiver was dropped.
            let _ = match read(bytes, &plan, &mut out).and_then(|()| out.flush()) {
                Ok(()) => sender.send(Message::End(out.counts)),
                Err(StopReason::Faults(faults)) => sender.send(Message::Rejected(faults)),
                Err(StopReason::ReceiverGone) => Ok(()),
            };
        };
        thread::Builder::new()
            .name("workbook".to_owned())
            .spawn(work)
            .map_err(|_| vec![resource_exhaustion::exhaustion_error()])?;
        let mut rows = Self { receiver, rows: Vec::new().into_iter(), last: 0, counts: RowCounts::default(), ended: false };
        match rows.receiver.recv() {
            Ok(Message::Ready) => Ok(rows),
            Ok(Message::Rejected(faults)) => Err(faults),
            Ok(Message::Rows(more)) => {
                rows.rows = more.into_iter();
                Ok(rows)
            }
            Ok(Message::End(_)) | Err(_) => Err(vec![reader_crashed_error()]),
        }
    }

    /// Reads the workbook to the end and returns its row count. Also returns a reader that replays the rows, unless they exceed
    /// `MAX_CACHED_BYTES`.
    pub fn count(self) -> Result<(u64, Option<Self>), Vec<Fault>> {
        if self.ended {
            return Ok((self.rows.len() as u64, Some(self)));
        }
        let (mut count, mut bytes, mut cached) = (0, 0, Vec::new());
        loop {
            match self.receiver.recv() {
                Ok(Message::Rows(rows)) => {
                    count += rows.len() as u64;
                    bytes += rows.iter().map(weight).sum::<usize>();
                    if bytes <= MAX_CACHED_BYTES {
                        cached.extend(rows);
                    } else {
                        cached = Vec::new();
                    }
                }
                Ok(Message::End(counts)) => {
                    let replay = Self { rows: cached.into_iter(), counts, ended: true, ..self };
                    return Ok((count, (bytes <= MAX_CACHED_BYTES).then_some(replay)));
                }
                Ok(Message::Rejected(faults)) => return Err(faults),
                Ok(Message::Ready) => {}
                Err(_) => return Err(vec![reader_crashed_error()]),
            }
        }
    }
}

impl RowReader for Rows {
    fn next(&mut self) -> Option<Row> {
        loop {
            if let Some(row) = self.rows.next() {
                self.last = row.as_ref().map_or_else(|bad| bad.number, |row| row.number);
                // Convert to JSON, because counties add their own columns. The source status accumulates the columns of JSON
                // rows, but keeps only the latest of flat rows.
                return Some(row.map(|row| DecodedRow { data: row.data.into_json().into(), ..row }));
            }
            if self.ended {
                return None;
            }
            let faults = match self.receiver.recv() {
                Ok(Message::Rows(rows)) => {
                    self.rows = rows.into_iter();
                    continue;
                }
                Ok(Message::Ready) => continue,
                Ok(Message::End(counts)) => {
                    (self.ended, self.counts) = (true, counts);
                    return None;
                }
                Ok(Message::Rejected(faults)) => faults,
                Err(_) => vec![reader_crashed_error()],
            };
            // This is not reached after a successful verification.
            self.ended = true;
            return Some(Err(BadRow::new(self.last + 1, faults, &[])));
        }
    }

    fn skipped_rows(&self) -> u64 {
        self.counts.skipped_rows
    }

    fn hidden(&self) -> u64 {
        self.counts.hidden
    }
}

/// Estimates a row's size in memory, in bytes. Each of its cells may have an error.
fn weight(row: &Row) -> usize {
    row.as_ref().map_or_else(|bad| bad.raw.len() + bad.faults.len() * 1024, |row| row.data.weight())
}

/// Builds the error for a reading thread that ended because `calamine` panicked.
fn reader_crashed_error() -> Fault {
    Fault::new(BROKEN, "the workbook cannot be read").hint("open it in Excel and save it again")
}

/// Buffers rows on the reading thread and sends them in chunks.
pub struct RowSender<'a> {
    sender: &'a SyncSender<Message>,
    rows: Vec<Row>,
    bytes: usize,
    pub counts: RowCounts,
}

impl<'a> RowSender<'a> {
    fn new(sender: &'a SyncSender<Message>) -> Self {
        Self { sender, rows: Vec::new(), bytes: 0, counts: RowCounts::default() }
    }

    pub fn ready(&self) -> Result<(), StopReason> {
        self.sender.send(Message::Ready).map_err(|_| StopReason::ReceiverGone)
    }

    pub fn push(&mut self, row: Row) -> Result<(), StopReason> {
        self.bytes += weight(&row);
        self.rows.push(row);
        if self.rows.len() < CHUNK_LIMITS.0 && self.bytes < CHUNK_LIMITS.1 { Ok(()) } else { self.flush() }
    }

    fn flush(&mut self) -> Result<(), StopReason> {
        self.bytes = 0;
        let rows = std::mem::take(&mut self.rows);
        if rows.is_empty() { Ok(()) } else { self.sender.send(Message::Rows(rows)).map_err(|_| StopReason::ReceiverGone) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_cached_completely_or_not_at_all() {
        for (sizes, expected) in [([1, MAX_CACHED_BYTES / 2, 1], Some(3)), ([1, MAX_CACHED_BYTES, 1], None)] {
            let (sender, receiver) = sync_channel(4);
            for size in sizes {
                let row = BadRow { number: 1, faults: Vec::new(), raw: vec![0; size] };
                sender.send(Message::Rows(vec![Err(row)])).unwrap();
            }
            sender.send(Message::End(RowCounts::default())).unwrap();
            let rows = Rows { receiver, rows: Vec::new().into_iter(), last: 0, counts: RowCounts::default(), ended: false };
            let (count, cached) = rows.count().unwrap();
            assert_eq!((count, cached.map(|cached| cached.rows.len())), (3, expected));
        }
    }
}
