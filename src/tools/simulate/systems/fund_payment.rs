//! `fund-payment`: the payroll files sent to the banks, and the banks' return files.
//!
//! A batch is one county, purpose (UD urban dibao, SA old-age allowance) and month. `PAY<batch>.txt` is sent on the 10th, and
//! `RET<batch>.txt` returns within three days. Quirks:
//! - Records are 100 bytes of GBK. Names are truncated at 30 bytes, even inside a character.
//! - A return file may omit or repeat lines.
//! - One payroll file has a wrong header total and must be rejected entirely.

use std::collections::BTreeMap;

use async_trait::async_trait;

use super::{SimulatedSystem, SystemContext};
use crate::{
    Error, benefits,
    calendar::{Month, compact, days_before},
    faults::{self, DefectKind, ExpectedOutcome},
    names,
    places::Geography,
    population::{Family, Person},
    random::Random,
    truth::{GroundTruth, RowRef},
    write::fixed::{BatchFile, Record, batch_path, cuts_character},
};

/// The system's slug.
pub const SLUG: &str = "fund-payment";
const PAY: &str = "PAY";
const RET: &str = "RET";
/// Number of past months that have been paid.
const MONTHS: i32 = 3;
/// Width of the payee's name, in bytes.
const NAME_WIDTH: usize = 30;
/// Rate per 10,000 payees whose name field also names a guardian, which makes it overflow.
const GUARDIAN: u64 = 20;
/// Rate per 10,000 payments whose payee name is not the account holder's. The names in `STRANGERS` use characters that few
/// names have.
const STRANGER: u64 = 60;
const STRANGERS: [&str; 2] = ["佟乃馨", "阙冉彤"];
/// Rate per 10,000 payments that the return file omits.
const UNANSWERED: u64 = 100;
/// Number of lines in the file with the wrong header total.
const SAMPLE: usize = 5;

/// The generator for `fund-payment`.
pub struct FundPayment {
    context: SystemContext,
    batches: BTreeMap<(&'static str, &'static str, Month), Batch>,
    sample: Vec<Payment>,
}

struct Batch {
    no: String,
    pay: BatchFile,
    ret: BatchFile,
}

#[derive(Clone)]
struct Payment {
    payee: String,
    account: String,
    fen: u64,
    purpose: &'static str,
    month: Month,
}

impl FundPayment {
    /// Creates the generator for payroll files and the banks' return files. Each file is started when its first payment is
    /// generated.
    pub fn open(context: SystemContext) -> Self {
        Self { context, batches: BTreeMap::new(), sample: Vec::new() }
    }

    fn pay(&mut self, person: &Person, county: &'static str, payment: &Payment, truth: &mut GroundTruth) -> Result<(), Error> {
        let folder = &self.context.folder;
        let batch = self.batches.entry((county, payment.purpose, payment.month)).or_insert_with(|| {
            let no = format!("{county}{}{}01", payment.purpose, payment.month.text());
            let (pay, ret) = (batch_path(folder, PAY, &no), batch_path(folder, RET, &no));
            Batch { no, pay: BatchFile::new(pay), ret: BatchFile::new(ret) }
        });
        let serial = batch.pay.details + 1;
        let key = format!("{}{serial:08}", batch.no);
        let line = batch.pay.push(detail('D', serial, payment, "", ""), payment.fen)?;
        let file = batch.pay.name();
        let row_ref = RowRef { system: SLUG, object: PAY, file: &file, row: line, key: &key, parent: &batch.no };
        truth.row(&row_ref);
        truth.record_person(&person.who, &row_ref, "no_number")?;
        if cuts_character(&payment.payee, NAME_WIDTH) {
            truth.fault(&row_ref, DefectKind::NameCut)?;
        }
        if self.sample.len() < SAMPLE {
            self.sample.push(payment.clone());
        }
        let mut random = Random::new(self.context.seed, SLUG, person.who.no);
        let mut random =
            Random::new(random.bits(), payment.purpose, u64::try_from(payment.month.day(1).to_julian_day()).unwrap_or(0));
        write_return_line(self.context.seed, batch, serial, person, payment, &mut random, truth)
    }

    /// Writes a payroll file whose header total is one fen more than the sum of its lines.
    fn write_bad_control_sum_file(&self, truth: &mut GroundTruth) -> Result<(), Error> {
        let Some(first) = self.batches.values().next() else { return Ok(()) };
        let Some(payment) = self.sample.first() else { return Ok(()) };
        let no = format!("{}99", &first.no[..14]);
        let mut batch = BatchFile::new(batch_path(&self.context.folder, PAY, &no));
        let file = batch.name();
        let whole = RowRef { system: SLUG, object: PAY, file: &file, parent: &no, ..RowRef::default() };
        for (index, payment) in self.sample.iter().enumerate() {
            let serial = index as u64 + 1;
            let key = format!("{no}{serial:08}");
            let line = batch.push(detail('D', serial, payment, "", ""), payment.fen)?;
            let row_ref = RowRef { row: line, key: &key, ..whole };
            truth.row(&row_ref);
            truth.in_rejected_file(&row_ref);
        }
        let header = header(&no, payment.purpose, payment.month, batch.details, batch.fen + 1);
        batch.finish(header)?;
        truth.fault(&whole, DefectKind::WrongControlSum)
    }
}

#[async_trait]
impl SimulatedSystem for FundPayment {
    async fn family(&mut self, family: &Family, truth: &mut GroundTruth) -> Result<(), Error> {
        let county = family.place.county();
        for back in (1..=MONTHS).rev() {
            let month = Month::of(self.context.today).before(back);
            if let Some(dibao) = family.dibao.as_ref().filter(|dibao| dibao.paid(month)) {
                let head = &family.members[0];
                let payment = payment(self.context.seed, head, family, dibao.fen, "UD", month);
                self.pay(head, county, &payment, truth)?;
            }
            for elder in &family.members {
                if let Some(senior) = elder.senior.as_ref().filter(|senior| month <= senior.until) {
                    let payment = payment(self.context.seed, elder, family, senior.fen, "SA", month);
                    self.pay(elder, county, &payment, truth)?;
                }
            }
        }
        Ok(())
    }

    async fn finish(self: Box<Self>, _places: &Geography, truth: &mut GroundTruth) -> Result<(), Error> {
        self.write_bad_control_sum_file(truth)?;
        for ((_, purpose, month), batch) in self.batches {
            let pay = header(&batch.no, purpose, month, batch.pay.details, batch.pay.fen);
            batch.pay.finish(pay)?;
            let ret = header(&batch.no, purpose, month, batch.ret.details, batch.ret.fen);
            batch.ret.finish(ret)?;
        }
        Ok(())
    }
}

fn payment(seed: u64, person: &Person, family: &Family, fen: u64, purpose: &'static str, month: Month) -> Payment {
    let holder = names::in_gbk(&person.who.name);
    let guarded = Random::new(seed, "guardian", person.who.no).chance(GUARDIAN);
    let payee = if guarded {
        let guardian = family.members.last().map_or_else(String::new, |member| names::in_gbk(&member.who.name));
        format!("{holder}(由监护人{guardian}代为领取民政补助资金)")
    } else {
        holder
    };
    let mut stray =
        Random::new(seed, "stranger", person.who.no * 40_000 + u64::try_from(month.day(1).to_julian_day() % 40_000).unwrap_or(0));
    let stranger = STRANGERS.into_iter().find(|name| !name.chars().any(|letter| payee.contains(letter)));
    let payee = stranger.filter(|_| purpose == "UD" && !guarded && stray.chance(STRANGER)).map_or(payee, str::to_owned);
    Payment { payee, account: person.account.clone(), fen, purpose, month }
}

/// Returns two flags for the violations that the supervision rules can detect in a payment, given the rows exported so far: the
/// payee is dead (R1), and the account is someone else's (R8).
fn detectable_violations(person: &Person, payment: &Payment, truth: &GroundTruth) -> [bool; 2] {
    let no = person.who.no;
    let owner = if payment.purpose == "UD" {
        truth.shared_fact("owner", no).and_then(|_| truth.shared_fact("paid", no))
    } else {
        truth.shared_fact("senior", no)
    };
    let died = person.died.is_some_and(|day| Month::of(day) < payment.month);
    let stranger =
        payment.purpose == "UD" && STRANGERS.contains(&payment.payee.as_str()) && truth.shared_fact("paid", no).is_some();
    [died && owner.is_some() && truth.shared_fact("death", no).is_some(), stranger]
}

fn alerts(found: [bool; 2], person: &Person, row_ref: &RowRef<'_>, truth: &mut GroundTruth) -> Result<(), Error> {
    for (rule, found) in ["R1", "R8"].into_iter().zip(found) {
        if found {
            truth.alert(rule, &person.who, row_ref)?;
        }
    }
    Ok(())
}

/// Writes the bank's result for the payment with the line number `serial` to the return file of its payroll `batch`, and logs
/// the expected alerts in the ground truth. The line is occasionally omitted or written twice.
fn write_return_line(
    seed: u64,
    batch: &mut Batch,
    serial: u64,
    person: &Person,
    payment: &Payment,
    random: &mut Random,
    truth: &mut GroundTruth,
) -> Result<(), Error> {
    let key = format!("{}{serial:08}", batch.no);
    let found = detectable_violations(person, payment, truth);
    if random.chance(UNANSWERED) {
        return alerts(found, person, &RowRef { system: SLUG, object: PAY, key: &key, ..RowRef::default() }, truth);
    }
    let mut code = benefits::return_code(seed, person.who.no, payment.purpose, payment.month);
    let mut day = compact(days_before(payment.month.day(10), -random.between(1, 3)));
    let mut kind = cuts_character(&payment.payee, NAME_WIDTH).then_some(DefectKind::NameCut);
    if kind.is_none() && random.chance(faults::IMPOSSIBLE_DATE) {
        (day, kind) = (format!("{}0230", &day[..4]), Some(DefectKind::ImpossibleDate));
    } else if kind.is_none() && random.chance(faults::UNKNOWN_CODE) {
        (code, kind) = ("8888", Some(DefectKind::UnknownCode));
    }
    let twice = kind.is_none() && random.chance(faults::REPEAT);
    // If the hub rejects the return line, the payment stays as it was sent.
    let remains_paid = code == "0000" || kind.is_some_and(|kind| kind.outcome() == ExpectedOutcome::Rejected);
    let file = batch.ret.name();
    for pass in 0..=u64::from(twice) {
        let line = batch.ret.push(detail('R', serial, payment, code, &day), payment.fen)?;
        let row_ref = RowRef { system: SLUG, object: RET, file: &file, row: line, key: &key, parent: &batch.no };
        truth.row(&row_ref);
        truth.record_person(&person.who, &row_ref, "no_number")?;
        if pass == 0 && remains_paid {
            alerts(found, person, &row_ref, truth)?;
        }
        let kind = if pass == 1 { Some(DefectKind::Repeat) } else { kind };
        kind.map_or(Ok(()), |kind| truth.fault(&row_ref, kind))?;
    }
    Ok(())
}

fn detail(kind: char, serial: u64, payment: &Payment, code: &str, day: &str) -> Record {
    Record::new(kind)
        .number(serial, 8)
        .text(&payment.payee, NAME_WIDTH)
        .text(&payment.account, 32)
        .number(payment.fen, 12)
        .text(code, 4)
        .text(day, 8)
}

fn header(batch: &str, purpose: &str, month: Month, details: u64, fen: u64) -> Record {
    Record::new('H')
        .text(batch, 16)
        .text(purpose, 3)
        .text(&month.text(), 6)
        .number(details, 8)
        .number(fen, 14)
        .text(&compact(month.day(10)), 8)
}
