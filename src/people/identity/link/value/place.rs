//! Prefectures and counties as people write them: 长春市南关区, 长春南关, 延边州.

use std::sync::OnceLock;

use rustc_hash::{FxHashMap, FxHashSet};

use super::spelling;
use base::domain::division;

/// What a division's name ends in, the longest first.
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
/// So a street or town goes on whose name begins like a county: 长春朝阳街, 二道镇.
const STREETS: [&str; 27] = [
    "街", "路", "巷", "胡同", "镇", "乡", "村", "屯", "大街", "大路", "大道", "东街", "东路", "东大", "西街", "西路", "西大",
    "南街", "南路", "南大", "北街", "北路", "北大", "中街", "中路", "桥", "广场",
];

/// Names by their first two characters.
type Listed<T> = FxHashMap<[char; 2], Vec<T>>;

/// Prefectures and counties of Jilin, now or once.
#[derive(Default)]
struct Places {
    prefectures: Listed<&'static str>,
    /// Those of today: 德惠 was one for some weeks, and is a county.
    today: Vec<&'static str>,
    counties: Listed<&'static str>,
    /// Every part of the name of a zone for industry, which lies in one or several districts.
    zones: FxHashSet<&'static str>,
    /// The prefecture in which a county or zone lies today.
    around: FxHashMap<&'static str, &'static str>,
    /// The whole names of the province, its prefectures and counties, the larger first.
    whole: Listed<&'static str>,
    /// Towns and villages that begin like one of these, such as 朝阳坡镇 and 二道白河镇.
    alike: Listed<String>,
}

fn places() -> &'static Places {
    static PLACES: OnceLock<Places> = OnceLock::new();
    PLACES.get_or_init(|| {
        let mut places = Places::default();
        let mut by_level = division::all();
        let all: Vec<_> = by_level.iter().copied().filter(|division| matches!(division.level, 2 | 3)).collect();
        for division in &all {
            let name = stem(division.name);
            if division.kind == "functional-zone" {
                let cuts = || name.char_indices().map(|(at, _)| at).chain([name.len()]);
                places.zones.extend(cuts().flat_map(|start| cuts().filter_map(move |end| name.get(start..end))));
            }
            if division.until.is_none() && division.level == 2 {
                places.today.push(name);
            } else if division.until.is_none()
                && let Some(prefecture) = all.iter().find(|other| other.code == division.parent)
            {
                places.around.insert(name, stem(prefecture.name));
            }
            match first_two(name) {
                Some(start) if division.level == 2 => places.prefectures.entry(start).or_default().push(name),
                Some(start) if division.level == 3 => {
                    let known = places.counties.entry(start).or_default();
                    if !known.contains(&name) {
                        known.push(name);
                        known.sort_unstable_by_key(|name| std::cmp::Reverse(name.len()));
                    }
                }
                _ => {}
            }
        }
        by_level.sort_by_key(|division| division.level);
        for division in by_level {
            let Some(start) = first_two(division.name) else { continue };
            if division.level <= 3 {
                places.whole.entry(start).or_default().push(division.name);
            } else if places.whole.contains_key(&start) {
                places.alike.entry(start).or_default().push(spelling::standard(division.name));
            }
        }
        places
    })
}

/// What is listed under the first two characters of a text.
fn listed<'a, T>(lists: &'a Listed<T>, text: &str) -> &'a [T] {
    first_two(text).and_then(|start| lists.get(&start)).map_or(&[], Vec::as_slice)
}

fn first_two(text: &str) -> Option<[char; 2]> {
    let mut chars = text.chars();
    Some([chars.next()?, chars.next()?])
}

/// A division's name without the word for its kind, if two characters stay: what all spellings share.
pub(super) fn stem(name: &str) -> &str {
    let bare = KINDS.iter().find_map(|kind| name.strip_suffix(kind)).filter(|bare| bare.chars().nth(1).is_some()).unwrap_or(name);
    // 前郭尔罗斯 has a short name.
    if bare.starts_with("前郭") { "前郭" } else { bare }
}

/// The stem of a county that was renamed: cards and old registers keep the former one.
pub(super) fn name_today(county: &str) -> &str {
    match county {
        "八道江" => "浑江",
        "二道河子" => "二道",
        "三岔子" => "江源",
        _ => county,
    }
}

/// Whether a part of an address is a prefecture: 长春市, but not 通化县.
pub(super) fn is_prefecture(part: &str) -> bool {
    !part.ends_with(['县', '区']) && places().today.contains(&stem(part))
}

/// Whether a part of an address is Jilin, or a prefecture or county of it, with the word for its kind: 西安区 and 前郭县, but not 西安市.
pub(super) fn is_known(part: &str) -> bool {
    let is_it = |name: &&str| *name == part || (name.chars().next_back() == part.chars().next_back() && stem(name) == stem(part));
    listed(&places().whole, part).iter().any(is_it)
}

/// The last two characters in the name of a city outside Jilin: the province may stand before them without its 省.
pub(super) fn elsewhere(part: &str) -> Option<&str> {
    let name = part.strip_suffix('市').filter(|_| !is_known(part))?;
    let (at, _) = name.char_indices().nth_back(1)?;
    name.get(at..).filter(|_| !places().today.iter().any(|prefecture| name.contains(*prefecture)))
}

/// Whether a text begins with the word for a street or town, so that what stands before it is its name.
pub(super) fn is_street(rest: &str) -> bool {
    STREETS.iter().any(|street| rest.starts_with(*street))
}

/// Whether a text begins with a town or village that is only called like a county.
fn is_alike(text: &str) -> bool {
    listed(&places().alike, text).iter().any(|name| text.starts_with(name.as_str()))
}

/// The whole name of the prefecture or county that an address may begin with, if the word for its kind is left out; and what follows.
/// 吉林 may be the city or the province.
pub(super) fn bare(address: &str) -> Option<(&'static str, &str)> {
    let names = listed(&places().whole, address).iter().filter_map(|name| Some((*name, address.strip_prefix(stem(name))?)));
    let (name, rest) = names.min_by_key(|(_, rest)| rest.len())?;
    let has_kind = rest.starts_with("尔罗斯") || KINDS.iter().any(|kind| rest.starts_with(kind));
    (!has_kind && stem(name) != "吉林" && !is_street(rest) && !is_alike(address)).then_some((name, rest))
}

/// Whether a part of an address is a zone, in full or as people say it: 净月区. Others name the district in which the house lies.
pub(super) fn is_zone(part: &str) -> bool {
    let name = stem(part);
    ["开发区", "开区", "工业区"].iter().any(|end| part.ends_with(*end)) || places().zones.contains(name)
}

/// The prefecture in which a county or zone lies, by its stem.
pub(super) fn around(county: &str) -> Option<&'static str> {
    places().around.get(county).copied()
}

/// The same by the whole name, of today or before: 朝阳县 is not Jilin's.
pub(super) fn around_part(part: &str) -> Option<&'static str> {
    let today = name_today(stem(part));
    around(today).filter(|_| today != stem(part) || is_known(part))
}

/// What follows 吉林 where that is the province, as before a prefecture; any other address as it is. 吉林长春路 is a street of the city.
pub(super) fn behind_province(address: &str) -> &str {
    let is_prefecture_first = |rest: &&str| {
        let behind = places().today.iter().find_map(|prefecture| rest.strip_prefix(*prefecture));
        behind.is_some_and(|behind| !is_street(behind))
    };
    address.strip_prefix("吉林").filter(is_prefecture_first).unwrap_or(address)
}

/// The name of a town without the county that stands before it: 五棵树 of 榆树五棵树. 榆树沟 is a name by itself.
pub(super) fn behind_county(town: &str) -> &str {
    let mut counties = listed(&places().counties, town).iter();
    counties.find_map(|county| town.strip_prefix(*county)).filter(|rest| rest.chars().nth(1).is_some()).unwrap_or(town)
}

/// The county behind a prefecture, each with or without the word for its kind, and what follows.
pub(super) fn spoken(address: &str) -> Option<(&'static str, &str)> {
    let places = places();
    let behind = |prefecture: &&'static str| address.strip_prefix(*prefecture);
    let rest = listed(&places.prefectures, address).iter().find_map(behind)?;
    let within = KINDS.iter().find_map(|kind| rest.strip_prefix(kind)).unwrap_or(rest);
    let county = listed(&places.counties, within).iter().find(|county| within.starts_with(**county))?;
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
    fn counties_in_every_spelling() {
        for text in ["长春市南关区民康路", "长春南关民康路", "长春市南关民康路", "长春南关区民康路"]
        {
            assert_eq!(spoken(text), Some(("南关", "民康路")), "{text}");
        }
        assert_eq!(spoken("延边朝鲜族自治州延吉市"), Some(("延吉", "")));
        assert_eq!(spoken("吉林昌邑东升村"), Some(("昌邑", "东升村")));
        assert_eq!(spoken("吉林蛟河万科花园"), Some(("蛟河", "万科花园")));
        assert_eq!(spoken("松原市前郭尔罗斯蒙古族自治县哈拉毛都镇"), Some(("前郭", "哈拉毛都镇")));
        assert_eq!(stem("前郭尔罗斯蒙古族自治县"), stem("前郭县"));
        for text in ["长春朝阳街3号", "吉林大路12号", "沈阳市和平区", "民康路"] {
            assert_eq!(spoken(text), None, "{text}");
        }
    }
}
