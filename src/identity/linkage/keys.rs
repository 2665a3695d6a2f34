//! Blocking keys: 64-bit hashes for finding match candidates. Only records that share a key are compared.

use super::{
    record::Record,
    rules::{Field, bad},
    value::{Kind, PartialDate, Value, hash, join, name::UNREAD},
};
use errors::Fault;

/// Maximum number of hashes that one part of a key produces.
const MAX_HASHES_PER_PART: usize = 6;

/// The part of a field's value that goes into a blocking key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    Whole,
    First(usize),
    Last(usize),
    /// For a name, its syllables in any order. For a text, its phonetic code.
    Sound,
    /// Each syllable of a name gives a key of its own.
    Syllables,
    FirstSyllable,
    Year,
    MonthAndDay,
    /// The date and its lunar equivalent, so that a lunar date in one system finds the solar date in another.
    Lunar,
    Place,
    Door,
}

/// One blocking key: parts of fields that must agree together.
#[derive(Debug, Clone)]
pub struct Key {
    parts: Vec<(usize, Part)>,
}

impl Key {
    /// Parses a blocking key from parts such as `name:sound`.
    ///
    /// # Errors
    /// A field is unknown, or its kind has no such part.
    pub fn parse(texts: &[String], fields: &[Field]) -> Result<Self, Fault> {
        let parts: Vec<_> = texts.iter().map(|text| part(text, fields)).collect::<Result<_, _>>()?;
        if parts.is_empty() {
            return Err(bad("a blocking key has no parts"));
        }
        Ok(Self { parts })
    }

    /// Returns whether this blocking key uses the field with this index in the matching rules.
    pub fn uses(&self, field: usize) -> bool {
        self.parts.iter().any(|(used, _)| *used == field)
    }

    /// Appends the record's hashes for this blocking key to `out`, or nothing if a needed field is missing. `number` is the
    /// key's index in the rules, which keeps the hashes of different keys apart.
    fn hashes(&self, number: usize, record: &Record, out: &mut Vec<u64>) {
        let start = out.len();
        out.push(hash(&number));
        let mut found = [0; MAX_HASHES_PER_PART];
        for (field, part) in &self.parts {
            let value = record.values.get(*field).and_then(Option::as_ref);
            let count = value.map_or(0, |value| each(*part, value, &mut found));
            let (end, Some((first, more))) = (out.len(), found[..count].split_first()) else { return out.truncate(start) };
            for more in more {
                for index in start..end {
                    out.push(join(out[index], *more));
                }
            }
            for key in &mut out[start..end] {
                *key = join(*key, *first);
            }
        }
    }
}

/// Replaces the contents of `out` with all blocking keys of a record.
pub fn keys(keys: &[Key], record: &Record, out: &mut Vec<u64>) {
    out.clear();
    for (number, key) in keys.iter().enumerate() {
        key.hashes(number, record, out);
    }
}

fn part(text: &str, fields: &[Field]) -> Result<(usize, Part), Fault> {
    let (name, part_name) = text.split_once(':').unwrap_or((text, "whole"));
    let field = fields.iter().position(|field| field.name == name).ok_or_else(|| bad(&format!("unknown field `{name}`")))?;
    let count = |digits: &str| digits.parse().ok().filter(|count| (1..=32).contains(count));
    let part = match part_name {
        "whole" => Some(Part::Whole),
        "sound" => Some(Part::Sound),
        "syllables" => Some(Part::Syllables),
        "first-syllable" => Some(Part::FirstSyllable),
        "year" => Some(Part::Year),
        "month-and-day" => Some(Part::MonthAndDay),
        "lunar" => Some(Part::Lunar),
        "place" => Some(Part::Place),
        "door" => Some(Part::Door),
        _ => match part_name.split_once('-') {
            Some(("first", digits)) => count(digits).map(Part::First),
            Some(("last", digits)) => count(digits).map(Part::Last),
            _ => None,
        },
    };
    let part = part.filter(|part| fits(*part, fields[field].kind));
    part.map(|part| (field, part)).ok_or_else(|| bad(&format!("a field of this kind has no part `{text}`")))
}

fn fits(part: Part, kind: Kind) -> bool {
    match part {
        Part::Whole => true,
        Part::First(_) | Part::Last(_) => matches!(kind, Kind::Number | Kind::Text | Kind::Code),
        Part::Sound => matches!(kind, Kind::Name | Kind::Text),
        Part::Syllables | Part::FirstSyllable => kind == Kind::Name,
        Part::Year | Part::MonthAndDay | Part::Lunar => kind == Kind::Date,
        Part::Place | Part::Door => kind == Kind::Address,
    }
}

/// Writes the hashes of one part of a field value, such as each syllable of a name, to `out`. Returns how many it wrote.
fn each(part: Part, value: &Value, out: &mut [u64; MAX_HASHES_PER_PART]) -> usize {
    let mut count = 0;
    let mut put = |hashed: u64| {
        if count < MAX_HASHES_PER_PART && !out[..count].contains(&hashed) {
            out[count] = hashed;
            count += 1;
        }
    };
    match (part, value) {
        (Part::Syllables, Value::Name(name)) => {
            name.sounds.iter().filter(|sound| **sound != UNREAD).for_each(|sound| put(u64::from(*sound)));
            name.letters().into_iter().for_each(put);
        }
        (Part::Whole, Value::Phone(phone)) => phone.numbers().for_each(put),
        (Part::Place, Value::Address(address)) => {
            [address.site.place, address.also.place].into_iter().filter(|place| *place != 0).map(u64::from).for_each(put);
        }
        (Part::Lunar, Value::Date(day)) if day.day > 0 => {
            [day.packed(), day.lunar()].into_iter().filter(|day| *day != 0).for_each(|day| put(u64::from(day)));
        }
        _ => of(part, value).into_iter().for_each(put),
    }
    count
}

fn of(part: Part, value: &Value) -> Option<u64> {
    let non_zero = |hash: u64| (hash != 0).then_some(hash);
    match (part, value) {
        (Part::Whole, value) => Some(value.term()),
        (Part::Sound, Value::Name(name)) => non_zero(name.sorted),
        (Part::Sound, Value::Text(text)) => Some(text.sound()),
        (Part::FirstSyllable, Value::Name(name)) => {
            name.sounds.first().filter(|sound| **sound != UNREAD).map(|sound| u64::from(*sound))
        }
        (Part::First(count), Value::Number(number)) => number.chars().get(..count).map(hash),
        (Part::Last(count), Value::Number(number)) => last(number.chars(), count).map(hash),
        (Part::First(count), Value::Text(text)) => text.plain.as_bytes().get(..count).map(hash),
        (Part::Last(count), Value::Text(text)) => last(text.plain.as_bytes(), count).map(hash),
        (Part::Year, Value::Date(day)) => Some(u64::from(day.year)),
        (Part::MonthAndDay, Value::Date(day)) => non_zero(month_and_day(*day)),
        (Part::Door, Value::Address(address)) => {
            non_zero(u64::from(address.site.door)).map(|door| join(door, u64::from(address.district)))
        }
        _ => None,
    }
}

/// Returns month and day as MMDD, or 0 if the day is unknown.
fn month_and_day(day: PartialDate) -> u64 {
    if day.day == 0 { 0 } else { u64::from(day.month) * 100 + u64::from(day.day) }
}

fn last(bytes: &[u8], count: usize) -> Option<&[u8]> {
    bytes.get(bytes.len().checked_sub(count)?..)
}
