//! Splits an address into named parts, and identifies the home's place (street, estate or village) and house number.

use smallvec::SmallVec;

use super::{divisions, hash, join, spelling::DIGITS};

/// Words for a house and its parts.
pub(super) const HOUSE: [char; 10] = ['号', '栋', '幢', '楼', '座', '单', '元', '室', '户', '门'];
/// Characters that end a named part of an address.
const ENDS: [char; 16] = ['省', '市', '州', '盟', '县', '区', '旗', '镇', '乡', '村', '屯', '组', '路', '街', '道', '巷'];
/// Suffixes of divisions larger than a town.
const DISTRICTS: [char; 7] = ['省', '市', '县', '区', '旗', '州', '盟'];
const TOWNS: [&str; 3] = ["镇", "乡", "街道"];
/// Suffixes of neighbourhoods and estates that end in 区 but are not districts.
const ESTATES: [&str; 7] = ["社区", "小区", "园区", "校区", "院区", "片区", "新区"];
/// Suffixes of places named after a street or village, as in 重庆路社区. They are not names on their own.
const CALLED_AFTER: [&str; 3] = ["社区", "小区", "街道"];
/// Generic words that are not a name on their own and so stay with the previous part: 开发区大街, 都市花园.
const KINDS: [&str; 9] = ["路", "街", "大街", "大路", "大道", "村", "花园", "家园", "小区"];
/// Generic features of any street, estate or community. They form a name only with the previous part: 民康路家属楼, 阳光小区高层.
#[rustfmt::skip]
const COMMON: [&str; 31] = [
    "家属楼", "家属院", "住宅楼", "居民楼", "综合楼", "平房", "高层", "多层", "车库",
    "回迁楼", "廉租房", "公租房", "保障房", "安置房", "东苑", "西苑", "南苑", "北苑",
    "附近", "对面", "交汇", "交汇处", "交叉口", "东侧", "西侧", "南侧", "北侧", "东门", "西门", "南门", "北门",
];
/// Suffixes of towns, villages and streets, longest first. Estates are excluded, because they may be named after any county:
/// 龙山花园小区.
const LOCAL: [&str; 11] = ["街道", "大街", "大路", "大道", "胡同", "镇", "乡", "村", "屯", "路", "街"];
/// Placeholders for an unknown part, and the remains of a masked part: 不详, XX村, or the 路号 of `**路**号`. Of two with the same
/// prefix, the longer comes first.
#[rustfmt::skip]
const PLACEHOLDERS: [&str; 48] = [
    "不详", "未知", "不明", "暂无", "没有", "未填写", "未填", "其他", "其它", "同上", "待查", "无", "某", "X", "NULL", "NONE", "NAN",
    "具体", "详细", "固定", "地址", "住址", "住所", "居所", "门牌", "街里", "镇直", "镇内", "居民",
    "街道", "社区", "小区", "大街", "胡同", "单元", "镇", "乡", "村", "屯", "路", "街", "巷", "组", "社", "号楼", "号", "栋", "室",
];
/// Parts of real names that consist only of such words. They arise because 水乡村 and 双河镇社区 are split after 乡 and 镇.
const REAL: [&str; 4] = ["村", "社区", "大街社区", "街里村"];

/// A home's place and house number, as hashes. 0 means not given.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Site {
    /// Street, estate or village.
    pub place: u32,
    /// Place and house number.
    pub door: u32,
}

impl Site {
    /// Builds the hashes of a home's place (street, estate or village) and house number. `parts` are the address's named parts,
    /// of which the last is used, and `numbers` is the text from the first digit on.
    pub(super) fn of(parts: &[&str], numbers: &str) -> Self {
        let Some((last, _)) = last_named(parts, numbers).filter(|(last, _)| !is_hidden(last)) else { return Self::default() };
        let is_ward = is_ward(numbers);
        // Before a ward number, 光明街 and 光明街道 are the same.
        let bare = last.strip_suffix(if is_ward { "道" } else { "小区" });
        let name = bare.filter(|name| name.chars().nth(1).is_some()).unwrap_or(last);
        let place = hash(name);
        let mut values = runs(numbers).map(value);
        let first = values.next().map(|first| join(place, first));
        let Some(ward) = first.filter(|_| is_ward) else { return Self { place: half(place), door: first.map_or(0, half) } };
        // Hundreds of families live in a ward, so its group acts like a village group. An estate in a ward numbers its own
        // houses.
        let within = after_first_number(numbers).split(|c: char| c.is_ascii_alphanumeric()).next().unwrap_or_default();
        let door = values.next().map(|group| join(join(ward, hash(within)), group));
        // A whole subdistrict or town is too large to be a place, so use the ward.
        let place = if name.ends_with(['街', '镇', '乡']) { ward } else { place };
        Self { place: half(place), door: door.map_or(0, half) }
    }

    /// Returns a second place and house number under which other systems may record the same home, or an empty `Site`. The
    /// address must also give one of these:
    ///
    /// - the village of a hamlet (双井村王家屯3组)
    /// - the subdistrict of a ward (光明街道东安社区3委5组)
    /// - the estate after a street number (民康路12号阳光小区3栋)
    pub(super) fn alternative_site(parts: &[&str], numbers: &str) -> Self {
        let around = &parts[..parts.len().saturating_sub(1)];
        let is_inside = |ends: &[char]| around.last().is_some_and(|part| part.ends_with(ends));
        let is_hamlet = is_inside(&['村']) && (numbers.is_empty() || is_group(numbers));
        if is_hamlet || (is_ward(numbers) && is_inside(&['街', '道', '镇', '乡'])) {
            return Self::of(around, numbers);
        }
        // Groups belong to a village, even if its 村 is omitted: 大岭镇兴隆14社.
        if let Some(name) = parts.last().filter(|name| is_group(numbers) && !name.ends_with(ENDS)) {
            return Self::of(&[&format!("{name}村")], numbers);
        }
        // A hamlet or street numbers its own houses. Its village only distinguishes it from others of that name.
        let of_village = || Self { place: Self::of(around, "").place, ..Self::of(parts, numbers) };
        let is_in_village = is_inside(&['村']) && parts.last().is_some_and(|last| last.ends_with(['屯', '街']));
        Self::of_estate(numbers).or_else(|| is_in_village.then(of_village).filter(|it| it.door != 0)).unwrap_or_default()
    }

    fn of_estate(numbers: &str) -> Option<Self> {
        let rest = after_first_number(numbers).strip_prefix('号')?;
        let (name, numbers) = rest.split_at(rest.find(|c: char| c.is_ascii_alphanumeric())?);
        (name.chars().nth(1).is_some() && !name.starts_with(HOUSE)).then(|| Self::of(&parts(name, true), numbers))
    }
}

/// Returns the hash of the town or subdistrict among an address's named `parts`, or 0 if there is none. The suffix (镇, 乡) is
/// ignored, because many townships have become towns. A leading county name without its 县 is ignored too. `numbers` is the
/// address from the first digit on.
pub(super) fn town(parts: &[&str], numbers: &str) -> u16 {
    let Some((last, before)) = last_named(parts, numbers) else { return 0 };
    // A street may cross several subdistricts, but a village, ward or community lies in one.
    let has_one_subdistrict = last.ends_with(['村', '屯', '委']) || last.ends_with("社区");
    let subdistrict = || before.iter().rev().find_map(|part| part.strip_suffix("街道")).filter(|_| has_one_subdistrict);
    let town = before.iter().rev().find(|part| part.ends_with(['镇', '乡'])).map(|town| town.trim_end_matches(['镇', '乡']));
    town.or_else(subdistrict).map_or(0, |town| short(hash(divisions::strip_county(town))))
}

/// Returns one hash of the village and hamlet in an address, or `None` unless it names both. The hamlet may precede or follow
/// the group: 双井村王家屯3组, 双井村3组王家屯.
///
/// Only two characters of each name count, because 后沟 is also written 后沟屯 and a town may precede the village without its 镇.
pub(super) fn hamlet(parts: &[&str], numbers: &str) -> Option<u64> {
    let is_hamlet = |name: &&str| {
        name.ends_with(['屯', '沟', '堡']) && matches!(name.chars().count(), 2..=5) && !name.contains(['某', '原', '村'])
    };
    let (village, name) = match *parts {
        [.., village] if village.ends_with('村') => {
            let words = numbers.split(|c: char| c.is_ascii_alphanumeric());
            (village, words.filter_map(|word| word.strip_prefix(['组', '社', '队', '号'])).find(is_hamlet)?)
        }
        [.., village, name] if is_hamlet(&name) => (village, name),
        _ => return None,
    };
    let village = village.strip_suffix('村').filter(|village| !village.contains('某'))?;
    Some(village.chars().rev().take(2).chain(name.chars().take(2)).map(u64::from).fold(0, join))
}

/// Returns an address's last named part, such as a street or village, and the parts before it. The last part is used because
/// the enclosing subdistrict or town is often omitted.
///
/// Returns `None` for a district, or a town without a house number, where tens of thousands live.
fn last_named<'a>(parts: &'a [&'a str], numbers: &str) -> Option<(&'a str, &'a [&'a str])> {
    let (&last, before) = parts.split_last()?;
    let is_wide = is_district(last) || (numbers.is_empty() && TOWNS.iter().any(|end| last.ends_with(end)));
    (!is_wide).then_some((last, before))
}

/// Returns whether a string starts with a town, village or street that has its own name. 大岭镇 does, but not 沟村, 南大街 or the 山西路
/// in 长白山西路.
pub(super) fn begins_with_place(text: &str) -> bool {
    let names = text.split(|c: char| c.is_ascii_alphanumeric()).next().unwrap_or_default();
    let name = parts(names, true).first().and_then(|first| LOCAL.iter().find_map(|kind| first.strip_suffix(kind)));
    let second = name.and_then(|name| name.char_indices().nth(1));
    second.is_some_and(|(at, _)| !divisions::is_street(&names[at..]))
}

/// Returns whether the digits after a town or village are a postal code or phone number. House numbers there never have six
/// digits.
pub(super) fn is_no_house(part: &str, numbers: &str) -> bool {
    let is_wide = part.ends_with(['村', '屯']) || TOWNS.iter().any(|end| part.ends_with(end));
    is_wide && numbers.len() >= 6 && after_first_number(numbers).is_empty()
}

/// Returns whether a part of an address consists only of placeholder words such as 不详, as listed in [`PLACEHOLDERS`].
pub(super) fn is_placeholder(mut text: &str) -> bool {
    // Fast path: most addresses have a house number.
    if text.starts_with(|c: char| c.is_ascii_digit()) || REAL.contains(&text) {
        return false;
    }
    while let Some(rest) = PLACEHOLDERS.iter().find_map(|word| text.strip_prefix(*word)) {
        text = rest;
    }
    text.is_empty()
}

/// Returns whether an address part's name or its first number is masked, as in 某路 or 1某号.
pub(super) fn is_hidden(text: &str) -> bool {
    after_first_number(text).starts_with('某')
}

pub(super) fn runs(numbers: &str) -> impl Iterator<Item = &str> {
    numbers.split(|c: char| !c.is_ascii_alphanumeric()).filter(|run| !run.is_empty())
}

pub(super) fn value(digits: &str) -> u64 {
    hash(digits.trim_start_matches('0'))
}

/// Returns the numeric part of an address without its leading digits.
fn after_first_number(numbers: &str) -> &str {
    numbers.trim_start_matches(|c: char| c.is_ascii_digit())
}

/// Returns whether the numeric part of an address starts with a village group (3组), which contains several houses.
pub(super) fn is_group(numbers: &str) -> bool {
    after_first_number(numbers).starts_with(['组', '社', '队'])
}

/// Returns whether the numeric part of an address starts with a house or building number. 3-12 is normalised to 3号12 and does
/// not count, because it may be a group and a house.
pub(super) fn is_house(numbers: &str) -> bool {
    let rest = after_first_number(numbers);
    let is_pair = rest.strip_prefix('号').is_some_and(|after| after.starts_with(|c: char| c.is_ascii_digit()));
    rest.starts_with(HOUSE) && !is_pair
}

/// Returns whether the numeric part of an address starts with a ward. Towns in the north-east number their wards and the groups
/// in each: 3委5组.
pub(super) fn is_ward(numbers: &str) -> bool {
    after_first_number(numbers).starts_with('委')
}

/// Returns whether the first number in `numbers`, the text after the address part `part`, is a street number and not a building
/// number. That is so if `part` is a street or lane, such as 民康路 or 民康路东, or if a housing estate follows the number.
pub(super) fn is_of_street(part: &str, numbers: &str) -> bool {
    let street = part.rsplit_once(['路', '街', '道', '巷', '同']);
    street.is_some_and(|(_, rest)| rest.is_empty() || is_side(rest)) || Site::of_estate(numbers).is_some()
}

/// Returns whether `rest` only qualifies the preceding street or estate, as in 民康路东, 民康路甲 or 民康路南段.
fn is_side(rest: &str) -> bool {
    !matches!(rest, "" | "无" | "某")
        && !rest.ends_with(DISTRICTS)
        && (rest.strip_suffix('段').unwrap_or(rest).chars().nth(1).is_none() || COMMON.contains(&rest))
}

/// Returns whether an address part is a district or larger. 绿园区 is one, although it ends like an estate.
pub(super) fn is_district(part: &str) -> bool {
    part.ends_with(DISTRICTS) && (!ESTATES.iter().any(|end| part.ends_with(end)) || divisions::is_known(part))
}

/// Shortens a hash to 16 bits. The result is never 0.
pub(super) fn short(hash: u64) -> u16 {
    (hash >> 48) as u16 | 1
}

/// Shortens a hash to 32 bits. The result is never 0.
fn half(hash: u64) -> u32 {
    (hash >> 32) as u32 | 1
}

/// Splits the address text `names` into parts such as county, town and village, cutting after each suffix (县, 镇, 村 and so on).
/// A part has at least two characters, so 街道 is not cut after both 街 and 道.
///
/// Once a prefecture or county of Jilin has appeared, a city or county suffix ends a part only if the name is known.
/// `is_in_jilin` means that one appeared before `names`.
pub(super) fn parts(names: &str, mut is_in_jilin: bool) -> SmallVec<&str, 8> {
    let mut parts: SmallVec<&str, 8> = SmallVec::new();
    let (mut start, mut length, mut last) = (0, 0, ' ');
    for (at, c) in names.char_indices() {
        let before = std::mem::replace(&mut last, c);
        length += 1;
        if !ENDS.contains(&c) {
            continue;
        }
        let end = at + c.len_utf8();
        let rest = names.get(end..).unwrap_or_default();
        // `二道区` is not a road, and `红旗大街` is not a banner.
        let is_known = DISTRICTS.contains(&c) && divisions::is_known(&names[start..end]);
        is_in_jilin |= is_known;
        let ends = match c {
            // A county that is misspelled or missing from the table.
            '县' if length == 3 && parts.last().is_some_and(|part| divisions::is_prefecture(part)) => true,
            '省' | '市' | '州' | '盟' | '县' | '旗' if is_in_jilin => false,
            // Do not split 新市镇 or 城区街道.
            '市' | '县' | '区' if length == 2 && (rest.starts_with('镇') || rest.starts_with("街道")) => false,
            '州' if before != '治' && divisions::is_street(rest) => false,
            '道' => matches!(before, '街' | '大'),
            '旗' => length >= 3,
            '区' => !matches!(before, '小' | '社') || !is_side(rest),
            _ => true,
        };
        if is_known || (length >= 2 && ends && !is_inside_name(c, rest)) {
            parts.extend(names.get(start..end));
            (start, length) = (end, 0);
        }
    }
    // Drop generic qualifiers after a village, such as 东, 内 and 附3号.
    let is_in_village = parts.last().is_some_and(|last| last.ends_with(['村', '屯']));
    parts.extend(names.get(start..).filter(|rest| !(rest.is_empty() || is_in_village && is_side(rest))));
    parts
}

/// Returns whether `rest` is a generic lane name that belongs to its street, as in 民康路东胡同 or 民康路一巷.
fn is_lane(rest: &str) -> bool {
    let kind = rest.trim_start_matches(|c: char| DIGITS.contains(&c) || matches!(c, '东' | '南' | '西' | '北'));
    matches!(kind, "胡同" | "巷" | "条" | "弄")
}

/// Returns whether the address suffix `c`, followed by `rest`, is inside a place name and does not end it: 通州区, 北市场街道, 刘家村镇,
/// 鹿乡镇, 红旗街道, 乌拉街镇, 开发区大街, 矿区社区.
fn is_inside_name(c: char, rest: &str) -> bool {
    match c {
        '路' | '街' | '道' | '巷' | '村' | '屯' if CALLED_AFTER.iter().any(|kind| rest.starts_with(kind)) => true,
        '路' | '街' | '道' | '巷' if is_side(rest) || is_lane(rest) => true,
        _ if DISTRICTS.contains(&c) && KINDS.contains(&rest) => true,
        '区' => rest.starts_with("社区"),
        '街' => rest.starts_with(['道', '镇', '乡', '村']),
        '乡' => rest.starts_with('镇'),
        '镇' => rest.starts_with('乡'),
        '州' | '市' => rest.starts_with(['市', '区', '县', '场']),
        '村' | '屯' | '路' => rest.starts_with(['镇', '乡', '村', '街']),
        _ => false,
    }
}
