//! What a batch that is read again consists of: records with their fates, refused rows, letters that are over.

use errors::Fault;
use model::event::{Event, Occurrence};

use super::judge::Fate;
use sources::load::book::Notes;

/// How a record that says something else than the last word of its object stands to it in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Differs {
    No,
    /// And the hub has never heard of it.
    Newer,
    /// And the last word is no deletion.
    Older,
    /// It is there, and the last word is a deletion of a later time that no list will take back.
    Back,
}

/// One record.
pub struct Item {
    pub event: Event,
    pub object: String,
    pub fate: Fate,
    /// It says the last word of its object once more.
    pub repeats: bool,
    /// An older word of its object waits for the end of the reading.
    pub doubted: bool,
    pub differs: Differs,
    /// Its occurrence as the normal reading has it.
    pub first: Occurrence,
    /// Of a row that comes out of its letter: the turn that it had.
    pub turn: Option<i64>,
    pub row: usize,
    /// Its place among the outputs of that row.
    pub output: usize,
}

impl Item {
    /// It goes on as the occurrence that it was, and so completes what a router has begun. Receivers that have it know the repeat.
    pub fn resume(&mut self, bookdate: &str) {
        self.event.occurrence.clone_from(&self.first);
        bookdate.clone_into(&mut self.event.bookdate);
        self.fate = match self.fate {
            Fate::Quiet => Fate::Late,
            // A router took it for the later word. Kept back, it might never go; a later word of its moment follows it.
            Fate::Doubt => Fate::News,
            fate => fate,
        };
    }

    /// The normal reading counts it then.
    pub fn is_resumed(&self) -> bool {
        self.event.occurrence == self.first
    }
}

/// What had not arrived when it was looked for: the occurrence of a record and its object, or the letter of a row.
#[derive(Debug, Clone)]
pub struct Missing {
    pub place: String,
    pub object: String,
}

/// A batch that has been judged.
#[derive(Default)]
pub struct Parts {
    pub items: Vec<Item>,
    /// Rows that the program refuses, by their place in the batch.
    pub refused: Vec<(usize, Vec<Fault>)>,
    /// Letters of rows that are good now, and of records that the router rejected.
    pub over: Vec<String>,
    pub replaced: Vec<String>,
    /// Keys of what goes on, for full loads.
    pub notes: Notes,
    /// Records and refused rows that the hub has never heard of.
    pub missing: Vec<Missing>,
}
