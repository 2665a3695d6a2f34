//! The named parts of an address, and which of them are a home's place and door.

use smallvec::SmallVec;

use super::{hash, join, place, spelling::DIGITS};

/// Words for a house and its parts.
pub(super) const HOUSE: [char; 10] = ['号', '栋', '幢', '楼', '座', '单', '元', '室', '户', '门'];
/// Where a named part of an address ends.
const ENDS: [char; 16] = ['省', '市', '州', '盟', '县', '区', '旗', '镇', '乡', '村', '屯', '组', '路', '街', '道', '巷'];
/// Ends of what is larger than a town.
const DISTRICTS: [char; 7] = ['省', '市', '县', '区', '旗', '州', '盟'];
const TOWNS: [&str; 3] = ["镇", "乡", "街道"];
/// Parts of towns that are called as if they were districts.
const ESTATES: [&str; 7] = ["社区", "小区", "园区", "校区", "院区", "片区", "新区"];
/// What may be called after a street or village, and is no name by itself: 重庆路社区.
const CALLED_AFTER: [&str; 3] = ["社区", "小区", "街道"];
/// Words that are no name when nothing else is left: 开发区大街, 都市花园.
const KINDS: [&str; 9] = ["路", "街", "大街", "大路", "大道", "村", "花园", "家园", "小区"];
/// What any street, estate or community has, so that it is a name only together with theirs: 民康路家属楼, 阳光小区高层.
#[rustfmt::skip]
const COMMON: [&str; 31] = [
    "家属楼", "家属院", "住宅楼", "居民楼", "综合楼", "平房", "高层", "多层", "车库",
    "回迁楼", "廉租房", "公租房", "保障房", "安置房", "东苑", "西苑", "南苑", "北苑",
    "附近", "对面", "交汇", "交汇处", "交叉口", "东侧", "西侧", "南侧", "北侧", "东门", "西门", "南门", "北门",
];
/// What a town, village or street ends in, the longer first. Estates are called after any county: 龙山花园小区.
const LOCAL: [&str; 11] = ["街道", "大街", "大路", "大道", "胡同", "镇", "乡", "村", "屯", "路", "街"];
/// What stands for a part that is not known, and what a mask leaves of one: 不详, XX村, the 路号 of `**路**号`. Of two that begin alike,
/// the longer first.
#[rustfmt::skip]
const UNSAID: [&str; 48] = [
    "不详", "未知", "不明", "暂无", "没有", "未填写", "未填", "其他", "其它", "同上", "待查", "无", "某", "X", "NULL", "NONE", "NAN",
    "具体", "详细", "固定", "地址", "住址", "住所", "居所", "门牌", "街里", "镇直", "镇内", "居民",
    "街道", "社区", "小区", "大街", "胡同", "单元", "镇", "乡", "村", "屯", "路", "街", "巷", "组", "社", "号楼", "号", "栋", "室",
];
/// Parts of real names that have only such words: 水乡村 and 双河镇社区 are cut behind 乡 and 镇.
const REAL: [&str; 4] = ["村", "社区", "大街社区", "街里村"];

/// Hashes, 0 for what is not said.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Site {
    /// Street, estate or village.
    pub place: u32,
    /// Place and house number.
    pub door: u32,
}

impl Site {
    /// The last of the `parts`, and the house that the `numbers` behind them begin with.
    pub(super) fn of(parts: &[&str], numbers: &str) -> Self {
        let Some((last, _)) = last_named(parts, numbers).filter(|(last, _)| !is_hidden(last)) else { return Self::default() };
        let is_ward = is_ward(numbers);
        // Before a ward 光明街 is 光明街道.
        let bare = last.strip_suffix(if is_ward { "道" } else { "小区" });
        let name = bare.filter(|name| name.chars().nth(1).is_some()).unwrap_or(last);
        let place = hash(name);
        let mut values = runs(numbers).map(value);
        let first = values.next().map(|first| join(place, first));
        let Some(ward) = first.filter(|_| is_ward) else { return Self { place: half(place), door: first.map_or(0, half) } };
        // Hundreds of families live in a ward: its group is what a village's is. An estate in it counts its own houses.
        let within = counted(numbers).split(|c: char| c.is_ascii_alphanumeric()).next().unwrap_or_default();
        let door = values.next().map(|group| join(join(ward, hash(within)), group));
        // A whole subdistrict or town is no place.
        let place = if name.ends_with(['街', '镇', '乡']) { ward } else { place };
        Self { place: half(place), door: door.map_or(0, half) }
    }

    /// What other registers call the same home, where an address says both: the village of a hamlet (双井村王家屯3组), the subdistrict
    /// of a ward (光明街道东安社区3委5组), the estate behind a street's number (民康路12号阳光小区3栋).
    pub(super) fn beside(parts: &[&str], numbers: &str) -> Self {
        let around = &parts[..parts.len().saturating_sub(1)];
        let lies_in = |ends: &[char]| around.last().is_some_and(|part| part.ends_with(ends));
        let is_hamlet = lies_in(&['村']) && (numbers.is_empty() || is_group(numbers));
        if is_hamlet || (is_ward(numbers) && lies_in(&['街', '道', '镇', '乡'])) {
            return Self::of(around, numbers);
        }
        // Groups are a village's, though it is often named without the word: 大岭镇兴隆14社.
        if let Some(name) = parts.last().filter(|name| is_group(numbers) && !name.ends_with(ENDS)) {
            return Self::of(&[&format!("{name}村")], numbers);
        }
        // A hamlet or street counts its own houses: its village tells it from another of that name, and has no such door.
        let of_village = || Self { place: Self::of(around, "").place, ..Self::of(parts, numbers) };
        let is_in_village = lies_in(&['村']) && parts.last().is_some_and(|last| last.ends_with(['屯', '街']));
        Self::of_estate(numbers).or_else(|| is_in_village.then(of_village).filter(|it| it.door != 0)).unwrap_or_default()
    }

    fn of_estate(numbers: &str) -> Option<Self> {
        let rest = counted(numbers).strip_prefix('号')?;
        let (name, numbers) = rest.split_at(rest.find(|c: char| c.is_ascii_alphanumeric())?);
        (name.chars().nth(1).is_some() && !name.starts_with(HOUSE)).then(|| Self::of(&parts(name, true), numbers))
    }
}

/// The town around the place; 0 if there is none. Many a township has become a town, and a county may stand before it without its 县.
pub(super) fn town(parts: &[&str], numbers: &str) -> u16 {
    let Some((last, before)) = last_named(parts, numbers) else { return 0 };
    // A street may run through several subdistricts, a village, ward or community lies in one.
    let lies_in_one = last.ends_with(['村', '屯', '委']) || last.ends_with("社区");
    let subdistrict = || before.iter().rev().find_map(|part| part.strip_suffix("街道")).filter(|_| lies_in_one);
    let town = before.iter().rev().find(|part| part.ends_with(['镇', '乡'])).map(|town| town.trim_end_matches(['镇', '乡']));
    town.or_else(subdistrict).map_or(0, |town| short(hash(place::behind_county(town))))
}

/// A village and its hamlet as one hash, whether the hamlet stands before the numbers or behind one: 双井村王家屯3组, 双井村3组王家屯.
/// Two characters of each count, since 后沟 is 后沟屯 too, and a town may stand before the village without its 镇.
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

/// The last named part, since the subdistrict or town around it is left out as often as not; and those before it.
/// A town with no house in it is no place: tens of thousands live there.
fn last_named<'a>(parts: &'a [&'a str], numbers: &str) -> Option<(&'a str, &'a [&'a str])> {
    let (&last, before) = parts.split_last()?;
    let is_wide = is_district(last) || (numbers.is_empty() && TOWNS.iter().any(|end| last.ends_with(end)));
    (!is_wide).then_some((last, before))
}

/// Whether a text begins with a town, village or street that has a name of its own: 大岭镇, but not 沟村, 南大街 or the 山西路 of 长白山西路.
pub(super) fn begins_with_place(text: &str) -> bool {
    let names = text.split(|c: char| c.is_ascii_alphanumeric()).next().unwrap_or_default();
    let name = parts(names, true).first().and_then(|first| LOCAL.iter().find_map(|kind| first.strip_suffix(kind)));
    let second = name.and_then(|name| name.char_indices().nth(1));
    second.is_some_and(|(at, _)| !place::is_street(&names[at..]))
}

/// Whether all that follows a town or village is a postal code or telephone: it counts no houses by the hundred thousand.
pub(super) fn is_no_house(part: &str, numbers: &str) -> bool {
    let is_wide = part.ends_with(['村', '屯']) || TOWNS.iter().any(|end| part.ends_with(end));
    is_wide && numbers.len() >= 6 && counted(numbers).is_empty()
}

/// Whether a part, or what stands for the numbers, has nothing but words of [`UNSAID`].
pub(super) fn says_nothing(mut text: &str) -> bool {
    // Most addresses have a house, and are spared the list.
    if text.starts_with(|c: char| c.is_ascii_digit()) || REAL.contains(&text) {
        return false;
    }
    while let Some(rest) = UNSAID.iter().find_map(|word| text.strip_prefix(*word)) {
        text = rest;
    }
    text.is_empty()
}

/// Whether a mask stands for the name of a part, or in the first number: 某路, 1某号.
pub(super) fn is_hidden(text: &str) -> bool {
    counted(text).starts_with('某')
}

pub(super) fn runs(numbers: &str) -> impl Iterator<Item = &str> {
    numbers.split(|c: char| !c.is_ascii_alphanumeric()).filter(|run| !run.is_empty())
}

pub(super) fn value(digits: &str) -> u64 {
    hash(digits.trim_start_matches('0'))
}

/// What follows the first number.
fn counted(numbers: &str) -> &str {
    numbers.trim_start_matches(|c: char| c.is_ascii_digit())
}

/// In a village the first number is that of a group of houses.
pub(super) fn is_group(numbers: &str) -> bool {
    counted(numbers).starts_with(['组', '社', '队'])
}

/// Whether the first number is that of a house or building. 3-12 is spelt 3号12 here, and may be a group and a house in it.
pub(super) fn is_house(numbers: &str) -> bool {
    let rest = counted(numbers);
    let is_pair = rest.strip_prefix('号').is_some_and(|behind| behind.starts_with(|c: char| c.is_ascii_digit()));
    rest.starts_with(HOUSE) && !is_pair
}

/// Towns of the north-east count wards, and groups in each: 3委5组.
pub(super) fn is_ward(numbers: &str) -> bool {
    counted(numbers).starts_with('委')
}

/// Whether the first of the `numbers` behind a `part` is a street's: by the name, or because an estate follows it.
pub(super) fn is_of_street(part: &str, numbers: &str) -> bool {
    let behind = part.rsplit_once(['路', '街', '道', '巷', '同']);
    behind.is_some_and(|(_, rest)| rest.is_empty() || is_side(rest)) || Site::of_estate(numbers).is_some()
}

/// What ends the name of a street or estate, and is none by itself: 民康路东, 民康路甲, 民康路南段.
fn is_side(rest: &str) -> bool {
    !matches!(rest, "" | "无" | "某")
        && !rest.ends_with(DISTRICTS)
        && (rest.strip_suffix('段').unwrap_or(rest).chars().nth(1).is_none() || COMMON.contains(&rest))
}

/// 绿园区 is one, though it ends as an estate does.
pub(super) fn is_district(part: &str) -> bool {
    part.ends_with(DISTRICTS) && (!ESTATES.iter().any(|end| part.ends_with(end)) || place::is_known(part))
}

/// Never 0.
pub(super) fn short(hash: u64) -> u16 {
    (hash >> 48) as u16 | 1
}

/// Never 0.
fn half(hash: u64) -> u32 {
    (hash >> 32) as u32 | 1
}

/// Cuts after each ending; a name has two characters at least, so that `大街`, `街道` and `社区` end once.
/// Behind a prefecture or county of Jilin, which may also stand before the `names`, all cities and counties are known by name.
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
        // `二道区` is no road, `红旗大街` no banner.
        let is_known = DISTRICTS.contains(&c) && place::is_known(&names[start..end]);
        is_in_jilin |= is_known;
        let ends = match c {
            // One that is misspelt, or that the table lacks.
            '县' if length == 3 && parts.last().is_some_and(|part| place::is_prefecture(part)) => true,
            '省' | '市' | '州' | '盟' | '县' | '旗' if is_in_jilin => false,
            // 新市镇, 城区街道.
            '市' | '县' | '区' if length == 2 && (rest.starts_with('镇') || rest.starts_with("街道")) => false,
            '州' if before != '治' && place::is_street(rest) => false,
            '道' => matches!(before, '街' | '大'),
            '旗' => length >= 3,
            '区' => !matches!(before, '小' | '社') || !is_side(rest),
            _ => true,
        };
        if is_known || (length >= 2 && ends && !goes_on(c, rest)) {
            parts.extend(names.get(start..end));
            (start, length) = (end, 0);
        }
    }
    // Every village has its 东, 内 and 附3号.
    let is_in_village = parts.last().is_some_and(|last| last.ends_with(['村', '屯']));
    parts.extend(names.get(start..).filter(|rest| !(rest.is_empty() || is_in_village && is_side(rest))));
    parts
}

/// A lane that is called after its street, as that of many another is: 民康路东胡同, 民康路一巷.
fn is_lane(rest: &str) -> bool {
    let kind = rest.trim_start_matches(|c: char| DIGITS.contains(&c) || matches!(c, '东' | '南' | '西' | '北'));
    matches!(kind, "胡同" | "巷" | "条" | "弄")
}

/// Endings that are inside a name: 通州区, 北市场街道, 刘家村镇, 鹿乡镇, 红旗街道, 乌拉街镇, 开发区大街, 矿区社区.
fn goes_on(c: char, rest: &str) -> bool {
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
