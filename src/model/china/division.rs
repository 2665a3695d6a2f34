//! Administrative division codes of Jilin: the statistics bureau's 2017 edition, and every county code that was ever valid
//! (GB/T 2260 and its amendments). The tables are embedded and parsed once. The operator can add newer codes.
//!
//! Townships and villages are created every year, so a code is valid if its county is known. See [`is_unlisted`].

use std::{
    collections::{BTreeMap, btree_map::Entry},
    sync::{LazyLock, OnceLock},
};

use rustc_hash::FxHashMap;

use super::{InvalidValue, added_row::AddedRow, text};
use errors::{Code, Fault};

mod successors;

pub use successors::{stem_in, stems};

/// A division code has a wrong form, or its county is unknown.
pub const DIVISION: Code = Code::new(3109);

const EXPECTED: &str = "a division code of 6, 9 or 12 digits in a county that exists now or did once";
const CURRENT: &str = include_str!("../../../config/divisions/divisions_22.csv");
const HISTORY: &str = include_str!("../../../config/divisions/division_history_22.csv");
/// First two digits of all provinces (GB/T 2260), and 83 for residents from Taiwan with a residence permit.
const PROVINCES: [u8; 35] = [
    11, 12, 13, 14, 15, 21, 22, 23, 31, 32, 33, 34, 35, 36, 37, 41, 42, 43, 44, 45, 46, 50, 51, 52, 53, 54, 61, 62, 63, 64, 65,
    71, 81, 82, 83,
];
const JILIN: &str = "22";

/// An administrative division.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Division {
    /// Twelve digits.
    pub code: u64,
    /// 1 province, 2 prefecture, 3 county, 4 township, 5 community or village. Former divisions have level 2 or 3.
    pub level: u8,
    pub name: &'static str,
    /// The parent's twelve-digit code, or 0 for the province.
    pub parent: u64,
    /// The type, such as `district`, `county`, `town` or `village`. Special values are `functional-zone` (not a legal
    /// division), `former` (only in the history table) and `added` (listed by the operator).
    pub kind: &'static str,
    /// The last year of validity, or `None` if the code is still valid.
    pub until: Option<u16>,
}

static TABLE: LazyLock<FxHashMap<u64, Division>> = LazyLock::new(table);

/// The divisions that the operator added and the built-in table lacks.
static ADDED: OnceLock<BTreeMap<u64, Division>> = OnceLock::new();

/// The townships of each county in the table.
static TOWNSHIPS: LazyLock<FxHashMap<u64, Vec<&'static Division>>> = LazyLock::new(|| {
    let mut townships: FxHashMap<u64, Vec<&'static Division>> = FxHashMap::default();
    for division in TABLE.values().filter(|division| division.level == 4) {
        townships.entry(division.parent).or_default().push(division);
    }
    townships
});

fn table() -> FxHashMap<u64, Division> {
    let mut table = FxHashMap::default();
    for line in CURRENT.lines().skip(1) {
        let fields: Vec<&'static str> = line.split(',').collect();
        if let [code, level, name, parent, kind, _] = *fields.as_slice()
            && let (Ok(code), Ok(level), Ok(parent)) = (code.parse(), level.parse(), parent.parse())
        {
            table.insert(code, Division { code, level, name, parent, kind, until: None });
        }
    }
    for line in HISTORY.lines().skip(1) {
        let fields: Vec<&'static str> = line.split(',').collect();
        if let [code, name, _, until] = *fields.as_slice()
            && let Ok(county) = code.parse::<u64>()
        {
            add_former(&mut table, county, name, until.parse().ok());
        }
    }
    table
}

/// Adds a former county or prefecture, valid until the year `until`, to the division table, unless the 2017 edition has its
/// six-digit code. If a code had several names, the last one wins.
fn add_former(table: &mut FxHashMap<u64, Division>, county: u64, name: &'static str, until: Option<u16>) {
    let code = county * 1_000_000;
    let (level, parent) = if county.is_multiple_of(100) { (2, 220_000_000_000) } else { (3, county / 100 * 100_000_000) };
    match table.get_mut(&code) {
        Some(existing) if existing.kind != "former" => {}
        Some(existing) => *existing = Division { name, until, ..existing.clone() },
        None => {
            table.insert(code, Division { code, level, name, parent, kind: "former", until });
        }
    }
}

/// Registers the rows of the operator's `added-divisions.csv`, or none of them if any is invalid. Built-in codes are skipped,
/// so the file may be a complete new edition.
pub(super) fn add(lines: Vec<AddedRow>) -> Result<(), Vec<Fault>> {
    let mut lines: Vec<(Option<u64>, AddedRow)> = lines.into_iter().map(|line| (widen(&line.code), line)).collect();
    // Sort parents before their children.
    lines.sort_by_key(|(code, _)| *code);
    let (mut added, mut faults) = (BTreeMap::<u64, Division>::new(), Vec::new());
    for (code, line) in lines.iter().filter(|(code, _)| code.is_none_or(|code| !TABLE.contains_key(&code))) {
        let Some(code) = *code else {
            faults.push(line.row_error("the division code has an invalid format", "6, 9 or 12 digits"));
            continue;
        };
        let units = [(5u8, 1_000u64), (4, 1_000_000), (3, 100_000_000)];
        let (level, unit) = units.into_iter().find(|(_, unit)| !code.is_multiple_of(*unit)).unwrap_or((2, 10_000_000_000));
        let parent = code / unit * unit;
        if TABLE.get(&parent).or_else(|| added.get(&parent)).is_none_or(|above| above.level + 1 != level) {
            faults.push(line.row_error("the parent division is unknown", "a code of Jilin, and a line for each new level"));
        } else if let Entry::Vacant(slot) = added.entry(code) {
            slot.insert(Division { code, level, name: line.name.clone().leak(), parent, kind: "added", until: None });
        } else {
            faults.push(line.row_error("the code is listed twice", "one line for each division"));
        }
    }
    if !faults.is_empty() {
        return Err(faults);
    }
    let is_known = |code| added.contains_key(&code) || (nearest(code).is_some() && !is_missing_from_tables(code));
    successors::add(lines.iter().map(|(_, line)| line), is_known)?;
    let _ = ADDED.set(added);
    Ok(())
}

fn listed(code: u64) -> Option<&'static Division> {
    TABLE.get(&code).or_else(|| ADDED.get()?.get(&code))
}

/// Looks up a current or former division of Jilin by its code of 6, 9 or 12 digits.
pub fn find(code: &str) -> Option<&'static Division> {
    listed(widen(code)?)
}

/// Returns the known county that contains this twelve-digit division code.
fn county_of(code: u64) -> Option<&'static Division> {
    listed(code / 1_000_000 * 1_000_000).filter(|county| county.level == 3)
}

/// Returns the division with this code, or else the known township or county that contains it.
fn nearest(code: u64) -> Option<&'static Division> {
    listed(code).or_else(|| county_of(code).map(|county| listed(code / 1_000 * 1_000).unwrap_or(county)))
}

/// Returns whether the code is an unlisted township or village of a known county, which means it is new or mistyped. Always
/// false in former counties, which have no township list.
pub fn is_unlisted(code: &str) -> bool {
    widen(code).is_some_and(is_missing_from_tables)
}

fn is_missing_from_tables(code: u64) -> bool {
    listed(code).is_none() && county_of(code).is_some_and(|county| county.kind != "former")
}

/// Returns the twelve-digit code of the closest known administrative division above `code`. Returns `None` for the province and
/// for unknown codes.
pub fn parent(code: &str) -> Option<String> {
    let code = widen(code)?;
    let found = nearest(code)?;
    let parent = if found.code == code { found.parent } else { found.code };
    (parent != 0).then(|| format!("{parent:012}"))
}

/// All divisions of Jilin in the order of their codes.
pub fn all() -> Vec<&'static Division> {
    let mut all: Vec<_> = TABLE.values().chain(ADDED.get().into_iter().flat_map(BTreeMap::values)).collect();
    all.sort_by_key(|division| division.code);
    all
}

/// Validates an administrative division code of Jilin with 6, 9 or 12 digits, and pads it to twelve. Any township or village
/// code of a known county is accepted.
pub fn normalise(value: &str) -> Result<String, InvalidValue> {
    let code = compact(value);
    let number = widen(&code).ok_or_else(|| invalid("the division code has an invalid format"))?;
    nearest(number).map(|_| format!("{number:012}")).ok_or_else(|| invalid("no division ever had this code"))
}

/// Validates a division code and pads it to twelve digits like [`normalise`], but also accepts well-formed codes of other
/// provinces, which the table does not list. For registered residences and places of origin.
pub fn normalise_anywhere(value: &str) -> Result<String, InvalidValue> {
    let code = compact(value);
    let number = widen(&code).ok_or_else(|| invalid("the division code has an invalid format"))?;
    let foreign = !code.starts_with(JILIN) && is_province(&code);
    if foreign || nearest(number).is_some() {
        Ok(format!("{number:012}"))
    } else {
        Err(invalid("no division ever had this code"))
    }
}

/// Removes spaces, and the `.0` that a code gets when a program has stored it as a floating-point number.
fn compact(value: &str) -> String {
    let whole = value
        .trim_end()
        .split_once('.')
        .filter(|(_, decimals)| !decimals.is_empty() && decimals.bytes().all(|digit| digit == b'0'));
    text::compact_upper(whole.map_or(value, |(whole, _)| whole), 12)
}

/// Returns the code of a county's township, looked up by name. The type suffix may be omitted if the name is still unique
/// (`临河` for `临河街道`).
pub fn township(county: &str, name: &str) -> Result<String, InvalidValue> {
    let invalid = |message| InvalidValue::new(DIVISION, message, "the name of a township, town or subdistrict of the county");
    let county = text::compact_upper(county, 12);
    let county =
        widen(&county).filter(|code| listed(*code).is_some()).ok_or_else(|| invalid("no division ever had this code"))?;
    let name = text::nfkc(name);
    let built_in: &[&'static Division] = TOWNSHIPS.get(&county).map(Vec::as_slice).unwrap_or_default();
    // Adapters build keys from the result, so additions must never change the result for a built-in name.
    let found = named(built_in, &name).or_else(|| {
        let below = ADDED.get()?.range(county..county + 1_000_000).map(|(_, one)| one);
        let mut all = built_in.to_vec();
        all.extend(below.filter(|one| one.level == 4 && one.parent == county));
        named(&all, &name)
    });
    found
        .map(|division| format!("{:012}", division.code))
        .ok_or_else(|| invalid("the county has no township of this name, or several"))
}

fn named(townships: &[&'static Division], name: &str) -> Option<&'static Division> {
    let bare = without_kind(name);
    let exact = townships.iter().copied().find(|division| division.name == name);
    let mut alike = townships.iter().copied().filter(|division| !bare.is_empty() && without_kind(division.name) == bare);
    exact.or_else(|| alike.next().filter(|_| alike.next().is_none()))
}

/// Strips the type suffix, such as 街道 or 镇, from a township name.
fn without_kind(name: &str) -> &str {
    let kinds = ["街道办事处", "办事处", "街道", "乡", "镇"];
    kinds.iter().find_map(|kind| name.strip_suffix(kind)).unwrap_or(name)
}

/// Returns the full name of the division with this code, from the province down, e.g. `吉林省长春市二道区`.
pub fn full_name(value: &str) -> Result<String, InvalidValue> {
    let names = path(value)?;
    Ok(names.concat())
}

/// Returns the names of the division with this code and of its ancestors, from the province down. Unlisted townships and
/// villages are omitted.
pub fn path(value: &str) -> Result<Vec<&'static str>, InvalidValue> {
    let code = text::compact_upper(value, 12);
    let mut current = widen(&code).and_then(nearest).ok_or_else(|| invalid("no division ever had this code"))?;
    let mut names = vec![current.name];
    while let Some(parent) = listed(current.parent) {
        names.push(parent.name);
        current = parent;
    }
    names.reverse();
    Ok(names)
}

/// Returns whether a resident ID number may start with these six digits: a current or former county of Jilin, or any code of
/// another province.
pub fn is_issuing_place(six: &str) -> bool {
    let is_listed = |code: &str| find(code).is_some_and(|division| division.level >= 2);
    // GB/T 2260 gives 01 to the districts of a city together (市辖区); the tables leave it out.
    let is_of_districts = || six.strip_suffix("01").is_some_and(|city| is_listed(&format!("{city}00")));
    six.len() == 6 && if six.starts_with(JILIN) { is_listed(six) || is_of_districts() } else { is_province(six) }
}

fn is_province(code: &str) -> bool {
    code.get(..2).and_then(|two| two.parse().ok()).is_some_and(|two: u8| PROVINCES.contains(&two))
}

fn widen(code: &str) -> Option<u64> {
    let number: u64 = Some(code).filter(|code| code.bytes().all(|c| c.is_ascii_digit()))?.parse().ok()?;
    match code.len() {
        6 => Some(number * 1_000_000),
        9 => Some(number * 1_000),
        12 => Some(number),
        _ => None,
    }
}

fn invalid(message: &'static str) -> InvalidValue {
    InvalidValue::new(DIVISION, message, EXPECTED)
}

/// Returns the prefix shared by a division and all its descendants: `2201` for `220100` and `220100000000`. A string of
/// another length, such as `22010`, is not a code and is returned unchanged.
pub fn stem(code: &str) -> &str {
    if !matches!(code.len(), 4 | 6 | 9 | 12) {
        return code;
    }
    let is_padding = |length: &usize| code.get(*length..).is_some_and(|rest| rest.bytes().all(|byte| byte == b'0'));
    [2, 4, 6, 9].into_iter().find(is_padding).map_or(code, |length| &code[..length])
}

/// Returns the first and last twelve-digit division codes that start with `digits`. Digit-only bounds work in any database
/// collation.
pub fn range(digits: &str) -> [String; 2] {
    [format!("{digits:0<12}"), format!("{digits:9<12}")]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::china::vectors;

    #[test]
    fn parses_the_whole_division_table() {
        // Splitting at commas is enough only while no field is quoted.
        assert!(!CURRENT.contains('"') && !HISTORY.contains('"'));
        assert_eq!(TABLE.values().filter(|division| division.kind != "former").count(), CURRENT.lines().count() - 1);
        for division in TABLE.values().filter(|division| division.level > 1) {
            assert!(TABLE.contains_key(&division.parent) || division.kind == "former", "{}", division.code);
        }
        let counties = |kind: &str| TABLE.values().filter(|division| division.level == 3 && division.kind == kind).count();
        assert_eq!(counties("district") + counties("county") + counties("county-city") + counties("autonomous-county"), 60);
    }

    /// `--division 22010` must not give an account access to the whole prefecture.
    #[test]
    fn stem_strips_padding_only_from_complete_codes() {
        assert_eq!(["2200", "220100", "220102000", "220100000000"].map(stem), ["22", "2201", "220102", "2201"]);
        for digits in ["", "22", "220", "22010", "2201020", "220110", "220102001001"] {
            assert_eq!(stem(digits), digits);
        }
    }

    #[test]
    fn matches_the_test_vectors() {
        for entry in vectors::all()["division"]["valid"].as_array().unwrap() {
            let names: Vec<&str> = entry["path"].as_array().unwrap().iter().map(|name| name.as_str().unwrap()).collect();
            assert_eq!(path(entry["code"].as_str().unwrap()).unwrap(), names);
        }
        for pointer in ["old", "new"] {
            for code in vectors::texts("/division/superseded", pointer) {
                assert_eq!(normalise(&code).unwrap(), format!("{code}000000"));
            }
        }
    }

    #[test]
    fn stem_in_returns_the_code_valid_in_that_year() {
        for entry in vectors::all()["division"]["superseded"].as_array().unwrap() {
            let [old, new] = ["old", "new"].map(|which| entry[which].as_str().unwrap());
            let year = i32::try_from(entry["year"].as_i64().unwrap()).unwrap();
            for code in [old, new] {
                assert_eq!([stem_in(code, year - 1), stem_in(code, year)], [old, new]);
            }
        }
        assert_eq!(["220381000000", "220381100000", "220300"].map(|code| stem_in(code, 2020)), ["220184", "220381100", "2203"]);
    }

    #[test]
    fn normalises_division_codes() {
        for code in ["220105004", "220105004000", " ２２０１０５００４ "] {
            assert_eq!(normalise(code).unwrap(), "220105004000");
        }
        for code in ["", "22010", "2201050", "220199", "110105", "22010500400x", "吉林", "000000000000"] {
            assert!(normalise(code).is_err(), "{code}");
        }
        assert_eq!(full_name("220105").unwrap(), "吉林省长春市二道区");
        assert_eq!(find("220171").unwrap().kind, "functional-zone");
        assert_eq!(find("220724").unwrap().until, Some(2012));
        // A township of Jiutai before it became a district.
        assert_eq!(normalise("220181100").unwrap(), "220181100000");
        assert_eq!(full_name("220181100000"), full_name("220181"));
    }

    #[test]
    fn a_new_code_of_a_known_county_is_accepted_and_unlisted() {
        for (code, above) in
            [("220105999000", "220105000000"), ("220105999001", "220105000000"), ("220105004999", "220105004000")]
        {
            assert_eq!((normalise(code).unwrap().as_str(), is_unlisted(code)), (code, true));
            assert_eq!((parent(code).unwrap().as_str(), full_name(code)), (above, full_name(above)));
        }
        assert!(!["220105004", "220181100", "220199001", "110105001"].into_iter().any(is_unlisted));
        assert!(normalise("220199001").is_err() && normalise("220100001").is_err());
    }

    #[test]
    fn finds_townships_by_name() {
        for name in ["临河街道办事处", "临河街道", " 临 河 ", "临河办事处"] {
            assert_eq!(township("220171", name).unwrap(), "220171001000", "{name}");
        }
        for (county, name) in [("220171", "南岭街道办事处"), ("220171", ""), ("220171", "街道"), ("220199", "临河街道")]
        {
            assert!(township(county, name).is_err(), "{county} {name}");
        }
    }

    #[test]
    fn every_township_is_found_in_its_own_county() {
        for division in TABLE.values().filter(|division| division.level == 4 && text::nfkc(division.name) == division.name) {
            let found = find(&township(&division.parent.to_string(), division.name).unwrap()).unwrap();
            assert_eq!((found.level, found.parent, found.name), (4, division.parent, division.name));
        }
    }

    #[test]
    fn id_number_may_start_with_a_city_districts_code() {
        assert_eq!(["220101", "220801", "220001", "229901"].map(is_issuing_place), [true, true, false, false]);
    }

    #[test]
    fn accepts_other_provinces_by_their_first_digits() {
        assert_eq!(normalise_anywhere("110105").unwrap(), "110105000000");
        assert!(normalise_anywhere("990105").is_err() && normalise_anywhere("220199").is_err());
        assert!(
            is_issuing_place("222303")
                && is_issuing_place("110105")
                && !is_issuing_place("999999")
                && !is_issuing_place("220199")
        );
    }
}
