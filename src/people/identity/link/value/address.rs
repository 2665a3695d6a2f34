//! Chinese addresses: the district, the street or village, the door, the whole.

use super::{Number, characters, half_width, hash, join, place};
use base::domain::{division, text::is_ideograph};

/// What of an address is compared: hashes, 0 for a part that is not there. The short ones are never looked up, only compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Address {
    /// Everything but country and province, without spaces and the words for parts of a house.
    pub full: u64,
    /// Street, estate or village.
    pub place: u64,
    /// Place and house number.
    pub door: u64,
    /// County, district of a city, or city of county rank.
    pub district: u16,
    /// Prefecture, of a county in Jilin even if it is not said.
    pub city: u16,
    /// Town around the place. Many a village, street or home of another town has the same name, and many a source leaves the town out.
    pub town: u16,
    /// Room in a large house, or house of a village's group.
    pub room: u16,
}

/// Where a named part of an address ends.
const ENDS: [char; 16] = ['省', '市', '州', '盟', '县', '区', '旗', '镇', '乡', '村', '屯', '组', '路', '街', '道', '巷'];
/// Ends of what is larger than a town.
const DISTRICTS: [char; 7] = ['省', '市', '县', '区', '旗', '州', '盟'];
/// Parts that are as often written as not, and identify nothing that the others do not.
const OPTIONAL: [&str; 3] = ["街道", "社区", "办事处"];
const TOWNS: [&str; 4] = ["镇", "乡", "街道", "办事处"];
/// Parts of towns that are called as if they were districts.
const ESTATES: [&str; 6] = ["小区", "园区", "校区", "院区", "片区", "新区"];
/// Beginnings that tell no home from another.
const COUNTRY: [&str; 6] = ["中国", "吉林省", "本省", "本市", "本县", "本区"];
const HOUSE: [char; 10] = ['号', '栋', '幢', '楼', '座', '单', '元', '室', '户', '门'];
/// Each at the place of its value; 十 has its own rule.
const DIGITS: [char; 11] = ['零', '一', '二', '三', '四', '五', '六', '七', '八', '九', '十'];
/// What numbers in an address count.
const COUNTED: &str = "号栋幢楼座单组社队委";
/// A village's group of houses, in full.
const GROUPS: [&str; 5] = ["村民小组", "居民小组", "村民组", "居民组", "小组"];

impl Address {
    /// Reads an address. Nothing, when it is shorter than two characters.
    pub fn read(text: &str) -> Option<Self> {
        let chars: String = without_ordinals(numerals(groups(text.chars().map(half_width).filter_map(plain).collect())));
        // A postal code may stand first.
        let mut rest = chars
            .split_at_checked(6)
            .filter(|(code, _)| code.bytes().all(|c| c.is_ascii_digit()))
            .map_or(&*chars, |(_, rest)| rest);
        for part in COUNTRY {
            rest = rest.strip_prefix(part).unwrap_or(rest);
        }
        rest = place::behind_province(rest);
        rest.chars().nth(1)?;
        let (county, rest) = place::spoken(rest).map_or((None, rest), |(county, rest)| (Some(county), rest));
        let (names, numbers) = rest.split_at(rest.find(|c: char| c.is_ascii_alphanumeric()).unwrap_or(rest.len()));
        let parts = parts(names);
        let (city, district) = match county {
            Some(county) => (place::around(county), Some(county)),
            None => within(&parts),
        };
        let (place, town) = place_of(&parts, !numbers.is_empty());
        let mut digits = numbers.split(|c: char| !c.is_ascii_alphanumeric()).filter(|digits| !digits.is_empty());
        let value = |digits: &str| hash(digits.trim_start_matches('0'));
        // Each stage of an estate counts its houses from 1.
        let houses = parts.last().filter(|part| is_stage(part)).map_or(place, |stage| join(place, hash(*stage)));
        let door = digits.next().filter(|_| place != 0).map_or(0, |digits| join(houses, value(digits)));
        // In a village the first number is that of a group of houses.
        let is_group = numbers.trim_start_matches(|c: char| c.is_ascii_digit()).starts_with(['组', '社', '队']);
        let room = if is_group { digits.next() } else { digits.next_back().filter(|digits| digits.len() >= 3) };
        let room = room.map_or(0, |digits| short(value(digits)));
        let large: usize = parts.iter().take_while(|part| is_district(part)).map(|part| part.len()).sum();
        // 13栋201 is not 1栋3201.
        let whole = rest.get(large..).unwrap_or_default().split(HOUSE).filter(|part| !part.is_empty());
        let full = whole.fold(hash(&district.or(city)), |full, part| join(full, hash(part)));
        let [city, district] = [city, district].map(|name| name.map_or(0, |name| short(hash(name))));
        Some(Self { full, city, district, place, door, town, room })
    }

    /// Whether it lies in the county that gave a resident's number out.
    pub fn is_origin_of(&self, number: &Number) -> bool {
        let county = number.text().get(..6).filter(|_| number.form == 0).and_then(division::find);
        county.is_some_and(|county| self.district == short(hash(place::stem(county.name))))
    }
}

/// 三村民小组 is 三组.
fn groups(text: String) -> String {
    match GROUPS.iter().find(|group| text.contains(**group)) {
        Some(group) => text.replace(*group, "组"),
        None => text,
    }
}

/// 第3组 is 3组: else 第 would be the name of a place, and that of every village.
fn without_ordinals(mut text: String) -> String {
    let is_ordinal = |text: &str, at: usize| text[at + '第'.len_utf8()..].starts_with(|c: char| c.is_ascii_digit());
    let ordinals: Vec<usize> = text.rmatch_indices('第').map(|(at, _)| at).filter(|at| is_ordinal(&text, *at)).collect();
    for at in ordinals {
        text.remove(at);
    }
    text
}

/// Numbers in characters before the word for what they count: 十二号, 三组. 二道区 and 三道街 are names.
fn numerals(text: String) -> String {
    if !text.contains(DIGITS) {
        return text;
    }
    let mut out = String::with_capacity(text.len());
    let mut chars = text.chars().peekable();
    let mut run = String::new();
    while let Some(c) = chars.next() {
        if DIGITS.contains(&c) {
            run.push(c);
            if chars.peek().is_some_and(|next| DIGITS.contains(next)) {
                continue;
            }
            match chars.peek().filter(|next| COUNTED.contains(**next)).and_then(|_| number(&run)) {
                Some(number) => out.push_str(&number.to_string()),
                None => out.push_str(&run),
            }
            run.clear();
        } else {
            out.push(c);
        }
    }
    out
}

/// Up to ninety-nine, or digit by digit.
fn number(run: &str) -> Option<u32> {
    let value = |c: char| DIGITS.iter().position(|digit| *digit == c).and_then(|place| u32::try_from(place).ok());
    match run.split_once('十') {
        Some((tens, ones)) => {
            let part = |text: &str, empty: u32| match text.chars().count() {
                0 => Some(empty),
                1 => text.chars().next().and_then(value),
                _ => None,
            };
            Some(part(tens, 1)? * 10 + part(ones, 0)?)
        }
        None => run.chars().try_fold(0_u32, |sum, c| sum.checked_mul(10)?.checked_add(value(c)?)),
    }
}

/// Never 0.
fn short(hash: u64) -> u16 {
    (hash >> 48) as u16 | 1
}

/// Letters and digits, characters in their simplified form. A sign between two numbers keeps them apart.
fn plain(c: char) -> Option<char> {
    match c {
        c if is_ideograph(c) || c.is_alphanumeric() => Some(characters::simplify(c).to_ascii_uppercase()),
        '-' | '－' | '—' | '#' => Some('号'),
        _ => None,
    }
}

fn is_optional(part: &str) -> bool {
    OPTIONAL.iter().any(|end| part.ends_with(end))
}

fn is_district(part: &str) -> bool {
    part.ends_with(DISTRICTS) && !is_optional(part) && !ESTATES.iter().any(|end| part.ends_with(end))
}

/// The prefecture, and the last of the large parts that an address begins with. Many leave out one or the other, and zones are in no
/// one's district or in several.
fn within<'a>(parts: &[&'a str]) -> (Option<&'a str>, Option<&'a str>) {
    let large = || parts.iter().take_while(|part| is_district(part));
    let last = large().last().filter(|part| !place::is_prefecture(part));
    let city = large().find(|part| place::is_prefecture(part)).map(|part| place::stem(part));
    let around = || last.and_then(|part| place::around(place::stem(part)));
    (city.or_else(around), last.filter(|part| !place::is_zone(part)).map(|part| place::stem(part)))
}

/// The last named part, since the subdistrict or town around it is left out as often as not; and that town.
/// A town with no house in it is no place: tens of thousands live there.
fn place_of(parts: &[&str], has_house: bool) -> (u64, u16) {
    let (last, before) = match parts {
        // 前进村委会 is 前进村.
        [before @ .., village, "委会" | "民委员会"] => (village, before),
        [before @ .., estate, stage] if is_stage(stage) => (estate, before),
        [before @ .., last] => (last, before),
        [] => return (0, 0),
    };
    if is_district(last) || (!has_house && TOWNS.iter().any(|end| last.ends_with(end))) {
        return (0, 0);
    }
    let town = before.iter().rev().find(|part| part.ends_with(['镇', '乡']));
    let name = last.strip_suffix("小区").filter(|name| name.chars().nth(1).is_some()).unwrap_or(last);
    (hash(name), town.map_or(0, |town| town_of(town)))
}

/// Many a township has become a town, and a county may stand before it without its 县.
fn town_of(part: &str) -> u16 {
    short(hash(place::behind_county(part.trim_end_matches(['镇', '乡']))))
}

/// 二期: every large estate has one.
fn is_stage(part: &str) -> bool {
    part.ends_with('期') && part.chars().count() <= 2
}

/// Cuts after each ending; a name has two characters at least, so that `大街`, `街道` and `社区` end once.
fn parts(names: &str) -> Vec<&str> {
    let mut parts = Vec::with_capacity(8);
    let (mut start, mut length, mut last) = (0, 0, ' ');
    let mut chars = names.char_indices().peekable();
    while let Some((at, c)) = chars.next() {
        length += 1;
        // `二道区` is no road, `红旗大街` no banner.
        let ends = match c {
            '道' => matches!(last, '街' | '大'),
            '旗' => length >= 3,
            _ => ENDS.contains(&c),
        };
        last = c;
        if length >= 2 && ends && !chars.peek().is_some_and(|(_, next)| goes_on(c, *next)) {
            let end = at + c.len_utf8();
            parts.extend(names.get(start..end));
            (start, length) = (end, 0);
        }
    }
    parts.extend(names.get(start..).filter(|rest| !rest.is_empty()));
    parts
}

/// Endings that are inside a name: 通州区, 北市场街道, 刘家村镇, 鹿乡镇, 红旗街道.
fn goes_on(c: char, next: char) -> bool {
    match c {
        '街' => next == '道',
        '乡' => next == '镇',
        '州' | '市' => matches!(next, '市' | '区' | '县' | '场'),
        '村' | '屯' | '路' => matches!(next, '镇' | '乡' | '村' | '街'),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Address {
        Address::read(text).unwrap()
    }

    #[test]
    fn the_same_door() {
        let long = read("吉林省长春市朝阳区红旗街道西安社区人民大街123号4栋2单元501室");
        let short = read("长春市朝阳区人民大街１２３号4-2-501");
        assert_eq!((long.district, long.place, long.door), (short.district, short.place, short.door));
        assert_eq!(read("長春市朝陽區人民大街123號").door, long.door);
        assert_eq!(read("朝阳区人民大街125号").place, long.place);
        assert_eq!(read("长岭县太平川镇岭川路社区西安大街9号").door, read("松原市长岭县西安大街9号").door);
        assert_ne!(read("朝阳区人民大街125号").door, long.door);
        assert_ne!(read("宽城区人民大街123号").district, long.district);
        assert_eq!(read("二道区建设路135号").district, read("长春市二道区").district);
        assert_ne!(read("四平市公主岭市红旗大街3号").district, read("绿园区红旗大街3号").district);
        assert_eq!(read("通州区新华路3号").district, read("北京市通州区").district);
        assert_eq!(read("梨树县安居小区5-1-301").place, read("四平市梨树县安居小区").place);
        assert!(["梨树县", "梨树县太平镇", "南关区永吉街道"].iter().all(|text| read(text).place == 0));
        assert_eq!(read("长岭县太平乡前进村").town, read("长岭县太平镇前进村").town);
        let (long, short) = (read("长岭县太平镇前进村3组"), read("长岭县前进村3组"));
        assert_eq!((long.door, short.town), (short.door, 0));
        assert_ne!(long.town, read("长岭县新安镇前进村3组").town);
        assert_eq!(read("人民大街3号4栋2单元501室").room, read("人民大街3号4-2-501").room);
    }

    #[test]
    fn one_house_in_many_spellings() {
        let same = |one: &str, other: &str| {
            let (left, right) = (read(one), read(other));
            assert_eq!((left.district, left.place, left.door), (right.district, right.place, right.door), "{one} {other}");
        };
        let house = "吉林省长春市南关区民康路12号3单元501室";
        for text in [
            "长春南关民康路12号3-501",
            "130022 长春市南关区民康路012号03-0501",
            "南关区民康路十二号3单元501",
            "长春市南关区民康路12#3-501",
            "吉林省长春市南关区桃源街道民康路12号楼501",
        ] {
            same(house, text);
            assert_eq!(read(text).room, read(house).room, "{text}");
        }
        for text in ["蛟河市安居小区6-4-802", "吉林蛟河安居小区6#4-802", "吉林市蛟河市安居小区6号楼4单元802", "蛟河市安居6幢802"]
        {
            same("吉林省吉林市蛟河市安居小区6栋4单元802室", text);
        }
        same("榆树市五棵树镇双井村3组", "长春榆树双井村三组");
        same("榆树市双井村3组", "榆树市双井村委会3组");
        same("延边朝鲜族自治州安图县永庆乡", "延边州安图县永庆乡");
        same("辽宁省沈阳市和平区太原街3号", "沈阳市和平区太原街3号");
        same("梨树县太平镇A座1201", "梨树县太平镇A栋1201");
        assert_eq!(read("二道区三道街5号").place, read("三道街9号").place);
    }

    #[test]
    fn the_province_without_its_kind() {
        for text in ["吉林长春农安县民康路244号", "吉林长春市农安县民康路244号", "吉林农安县民康路244号"]
        {
            assert_eq!(read(text), read("吉林省长春市农安县民康路244号"), "{text}");
        }
        assert_eq!(read("吉林吉林永吉县青年路133号"), read("吉林市永吉县青年路133号"));
        assert_ne!(read("吉林长春路3号").place, read("长春路3号").place);
    }

    /// 民小组, 第 and 二期 were places, so that all villages and estates of a county were one.
    #[test]
    fn words_that_every_place_has() {
        for group in ["第三村民小组", "第3村民小组", "三村民组", "第三组", "第3组", "3小组"] {
            assert_eq!(read(&format!("榆树市大岭镇双井村{group}")), read("榆树市大岭镇双井村3组"), "{group}");
        }
        assert_eq!(read("南关区阳光小区二期3栋501").place, read("南关区阳光小区3栋501").place);
        assert_ne!(read("南关区阳光小区二期3栋501").door, read("南关区阳光小区一期3栋501").door);
        assert_ne!(read("梨树县孤家子镇新立村").town, read("梨树县三家子镇新立村").town);
        assert_ne!(read("榆树市大岭镇敬老院").town, read("榆树市新立镇敬老院").town);
        assert_eq!(read("榆树五棵树镇中心街3号").town, read("榆树市五棵树乡中心街3号").town);
    }

    #[test]
    fn the_same_whole() {
        assert_eq!(read("榆树市五棵树镇双井村3组12号").full, read("吉林省榆树市五棵树镇双井村 3组12号").full);
        assert_ne!(read("南关区阳光家园13栋201").full, read("南关区阳光家园1栋3201").full);
        assert_eq!(parts("榆树市五棵树镇双井村"), ["榆树市", "五棵树镇", "双井村"]);
        assert!(Address::read("无").is_none());
    }
}
