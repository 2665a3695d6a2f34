//! Recognises prefectures and counties in the forms that people write: 长春市南关区, 长春南关, 延边州.

use std::sync::OnceLock;

use rustc_hash::{FxHashMap, FxHashSet};

use super::spelling;
use model::china::division;

/// Suffixes of administrative division names, longest first.
const KINDS: [&str; 15] = [
    "朝鲜族自治州",
    "蒙古族自治县",
    "朝鲜族自治县",
    "满族自治县",
    "自治州",
    "自治县",
    "自治旗",
    "地区",
    "省",
    "市",
    "县",
    "区",
    "旗",
    "州",
    "盟",
];
/// Suffixes that show a county-like name to be a street or town, as in 长春朝阳街 and 二道镇.
const STREETS: [&str; 27] = [
    "街", "路", "巷", "胡同", "镇", "乡", "村", "屯", "大街", "大路", "大道", "东街", "东路", "东大", "西街", "西路", "西大",
    "南街", "南路", "南大", "北街", "北路", "北大", "中街", "中路", "桥", "广场",
];

/// An index of names by their first two characters.
type PrefixIndex<T> = FxHashMap<[char; 2], Vec<T>>;

/// Lookup tables of the current and former prefectures and counties of Jilin.
#[derive(Default)]
struct DivisionTables {
    prefectures: PrefixIndex<&'static str>,
    /// The current prefectures. 德惠 was one for a few weeks and is now a county.
    current_prefectures: Vec<&'static str>,
    counties: PrefixIndex<&'static str>,
    /// All substrings of the names of industrial zones. A zone lies in one or several districts.
    zones: FxHashSet<&'static str>,
    /// The current prefecture of each county or zone.
    prefecture_by_county: FxHashMap<&'static str, &'static str>,
    /// The full names of the province, its prefectures and its counties, larger divisions first.
    full_names: PrefixIndex<&'static str>,
    /// Towns and villages whose names start like one of those, such as 朝阳坡镇 and 二道白河镇.
    similar_names: PrefixIndex<String>,
}

fn division_tables() -> &'static DivisionTables {
    static PLACES: OnceLock<DivisionTables> = OnceLock::new();
    PLACES.get_or_init(|| {
        let mut tables = DivisionTables::default();
        let mut by_level = division::all();
        let all: Vec<_> = by_level.iter().copied().filter(|division| matches!(division.level, 2 | 3)).collect();
        for division in &all {
            let name = stem(division.name);
            if division.kind == "functional-zone" {
                let cuts = || name.char_indices().map(|(at, _)| at).chain([name.len()]);
                tables.zones.extend(cuts().flat_map(|start| cuts().filter_map(move |end| name.get(start..end))));
            }
            if division.until.is_none() && division.level == 2 {
                tables.current_prefectures.push(name);
            } else if division.until.is_none()
                && let Some(prefecture) = all.iter().find(|other| other.code == division.parent)
            {
                tables.prefecture_by_county.insert(name, stem(prefecture.name));
            }
            match first_two(name) {
                Some(start) if division.level == 2 => tables.prefectures.entry(start).or_default().push(name),
                Some(start) if division.level == 3 => {
                    let names = tables.counties.entry(start).or_default();
                    if !names.contains(&name) {
                        names.push(name);
                        names.sort_unstable_by_key(|name| std::cmp::Reverse(name.len()));
                    }
                }
                _ => {}
            }
        }
        by_level.sort_by_key(|division| division.level);
        for division in by_level {
            let Some(start) = first_two(division.name) else { continue };
            if division.level <= 3 {
                tables.full_names.entry(start).or_default().push(division.name);
            } else if tables.full_names.contains_key(&start) {
                tables.similar_names.entry(start).or_default().push(spelling::standard(division.name));
            }
        }
        tables
    })
}

/// Looks up the first two characters of `text` in the prefix index `lists`, and returns the entries stored under them. Empty if
/// there are none or `text` is too short.
fn listed<'a, T>(lists: &'a PrefixIndex<T>, text: &str) -> &'a [T] {
    first_two(text).and_then(|start| lists.get(&start)).map_or(&[], Vec::as_slice)
}

fn first_two(text: &str) -> Option<[char; 2]> {
    let mut chars = text.chars();
    Some([chars.next()?, chars.next()?])
}

/// Returns a division's name without its suffix, provided two characters remain. All spellings of the name share this stem.
pub(super) fn stem(name: &str) -> &str {
    let bare = KINDS.iter().find_map(|kind| name.strip_suffix(kind)).filter(|bare| bare.chars().nth(1).is_some()).unwrap_or(name);
    // 前郭尔罗斯 is commonly shortened to 前郭.
    if bare.starts_with("前郭") { "前郭" } else { bare }
}

/// Maps the former stem of a renamed county to its current one. ID cards and old registers keep the former name.
pub(super) fn current_name(county: &str) -> &str {
    match county {
        "八道江" => "浑江",
        "二道河子" => "二道",
        "三岔子" => "江源",
        _ => county,
    }
}

/// Returns whether an address part is a prefecture, such as 长春市 but not 通化县.
pub(super) fn is_prefecture(part: &str) -> bool {
    !part.ends_with(['县', '区']) && division_tables().current_prefectures.contains(&stem(part))
}

/// Returns whether an address part is Jilin or one of its prefectures or counties, with the right suffix: 西安区 and 前郭县, but
/// not 西安市.
pub(super) fn is_known(part: &str) -> bool {
    let is_same =
        |name: &&str| *name == part || (name.chars().next_back() == part.chars().next_back() && stem(name) == stem(part));
    listed(&division_tables().full_names, part).iter().any(is_same)
}

/// Returns the last two characters of the name of a city outside Jilin. Only those are used, because the province may precede
/// them without its 省.
pub(super) fn city_outside_jilin(part: &str) -> Option<&str> {
    let name = part.strip_suffix('市').filter(|_| !is_known(part))?;
    let (at, _) = name.char_indices().nth_back(1)?;
    name.get(at..).filter(|_| !division_tables().current_prefectures.iter().any(|prefecture| name.contains(*prefecture)))
}

/// Returns whether `rest` starts with a street or town suffix, which makes the preceding text that street's or town's name.
pub(super) fn is_street(rest: &str) -> bool {
    STREETS.iter().any(|street| rest.starts_with(*street))
}

/// Returns whether a string starts with the name of a town or village that merely begins like a county's or prefecture's name,
/// such as 朝阳坡镇.
fn is_alike(text: &str) -> bool {
    listed(&division_tables().similar_names, text).iter().any(|name| text.starts_with(name.as_str()))
}

/// If an address starts with a prefecture or county without its suffix, returns (that division's full name, rest of the
/// address). 吉林 is excluded, because it may be the city or the province.
pub(super) fn bare(address: &str) -> Option<(&'static str, &str)> {
    let names =
        listed(&division_tables().full_names, address).iter().filter_map(|name| Some((*name, address.strip_prefix(stem(name))?)));
    let (name, rest) = names.min_by_key(|(_, rest)| rest.len())?;
    let has_kind = rest.starts_with("尔罗斯") || KINDS.iter().any(|kind| rest.starts_with(kind));
    (!has_kind && stem(name) != "吉林" && !is_street(rest) && !is_alike(address)).then_some((name, rest))
}

/// Returns whether an address part is a development zone, in full or in a short form such as 净月区. Other sources give the
/// district instead.
pub(super) fn is_zone(part: &str) -> bool {
    let name = stem(part);
    ["开发区", "开区", "工业区"].iter().any(|end| part.ends_with(*end)) || division_tables().zones.contains(name)
}

/// Returns the prefecture of a county or development zone in Jilin. Both names are without their suffix, such as 市 or 县. `None`
/// if the county is unknown.
pub(super) fn prefecture_of(county: &str) -> Option<&'static str> {
    division_tables().prefecture_by_county.get(county).copied()
}

/// Returns the prefecture of a county in Jilin, given the county's current or former full name. Returns `None` for a county
/// elsewhere, such as 朝阳县.
pub(super) fn prefecture_of_full_name(part: &str) -> Option<&'static str> {
    let current = current_name(stem(part));
    prefecture_of(current).filter(|_| current != stem(part) || is_known(part))
}

/// Strips a leading 吉林 if it means the province, that is, if a prefecture follows. 吉林长春路 is a street in Jilin City and stays
/// unchanged.
pub(super) fn strip_province(address: &str) -> &str {
    let is_prefecture_first = |rest: &&str| {
        let after = division_tables().current_prefectures.iter().find_map(|prefecture| rest.strip_prefix(*prefecture));
        after.is_some_and(|after| !is_street(after))
    };
    address.strip_prefix("吉林").filter(is_prefecture_first).unwrap_or(address)
}

/// Strips a leading county from a town's name, turning 榆树五棵树 into 五棵树. 榆树沟 is a name of its own.
pub(super) fn strip_county(town: &str) -> &str {
    let mut counties = listed(&division_tables().counties, town).iter();
    counties.find_map(|county| town.strip_prefix(*county)).filter(|rest| rest.chars().nth(1).is_some()).unwrap_or(town)
}

/// Parses a leading prefecture and county, each with or without its suffix. Returns the county and the rest of the address.
pub(super) fn parse_leading_county(address: &str) -> Option<(&'static str, &str)> {
    let tables = division_tables();
    let after = |prefecture: &&'static str| address.strip_prefix(*prefecture);
    let rest = listed(&tables.prefectures, address).iter().find_map(after)?;
    let within = KINDS.iter().find_map(|kind| rest.strip_prefix(kind)).unwrap_or(rest);
    let county = listed(&tables.counties, within).iter().find(|county| within.starts_with(**county))?;
    let rest = within.get(county.len()..)?;
    let rest = rest.strip_prefix("尔罗斯").unwrap_or(rest);
    match KINDS.iter().find_map(|kind| rest.strip_prefix(kind)) {
        Some(rest) => Some((county, rest)),
        None => (!is_street(rest) && !is_alike(within)).then_some((*county, rest)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_counties_in_every_spelling() {
        for text in ["长春市南关区民康路", "长春南关民康路", "长春市南关民康路", "长春南关区民康路"]
        {
            assert_eq!(parse_leading_county(text), Some(("南关", "民康路")), "{text}");
        }
        assert_eq!(parse_leading_county("延边朝鲜族自治州延吉市"), Some(("延吉", "")));
        assert_eq!(parse_leading_county("吉林昌邑东升村"), Some(("昌邑", "东升村")));
        assert_eq!(parse_leading_county("吉林蛟河万科花园"), Some(("蛟河", "万科花园")));
        assert_eq!(parse_leading_county("松原市前郭尔罗斯蒙古族自治县哈拉毛都镇"), Some(("前郭", "哈拉毛都镇")));
        assert_eq!(stem("前郭尔罗斯蒙古族自治县"), stem("前郭县"));
        for text in ["长春朝阳街3号", "吉林大路12号", "沈阳市和平区", "民康路"] {
            assert_eq!(parse_leading_county(text), None, "{text}");
        }
    }
}
