//! Simulates a province: generates one population and writes the exports of all legacy systems in their real formats.
//!
//! The output is deterministic: the same options and seed produce the same bytes. Families are generated one at a time and
//! passed to every system, so memory does not grow with the population. The ground truth ([`truth`]) records which person
//! each row refers to and what is wrong with it, so that the hub's results can be scored.
//!
//! To add a system, add a file in [`systems`] and a line in [`systems::open`]. Other systems' data does not change, because
//! each system has its own random stream.

use std::path::PathBuf;

use time::Date;

use errors::{Fault, Faults};
use model::clock::iso_date;

pub mod banks;
pub mod benefits;
pub mod calendar;
pub mod error;
pub mod faults;
pub mod leads;
pub mod names;
pub mod numbers;
pub mod places;
pub mod population;
pub mod random;
mod roles;
pub mod serve;
pub mod status;
pub mod systems;
pub mod truth;
pub mod write;

pub use error::Error;
pub use truth::{Summary, SystemSummary};

/// Options of a simulation run.
#[derive(Debug, Clone)]
pub struct Options {
    /// Population size, from 1 to [`MAX_PERSONS`].
    pub persons: u64,
    /// The seed for all random choices.
    pub seed: u64,
    /// The output folder. It is created if missing, and must be empty.
    pub out: PathBuf,
    /// The date of the exports, in the years 2010 to 2060.
    pub today: Date,
}

/// Maximum population size. More would exhaust the ID numbers of the nine functional zones in the most common birth years.
pub const MAX_PERSONS: u64 = 20_000_000;

/// Progress is reported after every this many persons.
const PROGRESS_STEP: u64 = 1_000;

/// Generates a simulated population, and writes every source system's export files and the ground truth to `options.out`.
/// Returns a summary with row counts. `progress` is called with the number of persons written so far.
///
/// # Errors
/// Options are out of range or the output folder is not empty (reported together), or a file or database cannot be written.
pub async fn write(options: &Options, progress: &(dyn Fn(u64) + Send + Sync)) -> Result<Summary, Error> {
    check(options)?;
    let places = places::Geography::load();
    let mut truth = truth::GroundTruth::create(&options.out)?;
    let mut systems = systems::open(options).await?;
    let mut written = 0;
    let mut reported = 0;
    for family in population::Population::new(&places, options.seed, options.persons, options.today) {
        truth.next_family();
        for (rule, person) in leads::of_family(options.seed, &family, options.today) {
            truth.lead(rule, &person.who)?;
        }
        for system in &mut systems {
            system.family(&family, &mut truth).await?;
        }
        written += family.members.len() as u64;
        if written - reported >= PROGRESS_STEP {
            progress(written);
            reported = written;
        }
    }
    for system in systems {
        system.finish(&places, &mut truth).await?;
    }
    progress(written);
    let summary = truth.finish(options.persons, options.seed, iso_date(options.today))?;
    let rows: u64 = summary.systems.values().map(|system| system.rows).sum();
    tracing::info!(persons = written, systems = summary.systems.len(), rows, "simulated province written");
    Ok(summary)
}

/// Validates the options before anything is written, and reports all errors together.
fn check(options: &Options) -> Result<(), Error> {
    let mut faults = Vec::new();
    if options.persons == 0 || options.persons > MAX_PERSONS {
        let message = format!("`persons` is {}", options.persons);
        faults.push(Fault::new(error::OPTION_OUT_OF_RANGE, message).expected(format!("1 to {MAX_PERSONS}")));
    }
    if !(2010..=2060).contains(&options.today.year()) {
        let message = format!("`today` is {}", iso_date(options.today));
        faults.push(Fault::new(error::OPTION_OUT_OF_RANGE, message).expected("a date from 2010 to 2060"));
    }
    if let Ok(mut entries) = std::fs::read_dir(&options.out)
        && entries.next().is_some()
    {
        let fault = Fault::new(error::OUTPUT_NOT_EMPTY, "the output folder is not empty")
            .in_file(options.out.display().to_string())
            .hint("choose a new folder, or remove the old export first");
        faults.push(fault);
    }
    if faults.is_empty() { Ok(()) } else { Err(Error::Options(Faults(faults))) }
}
