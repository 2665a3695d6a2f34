//! Parses Chinese addresses into comparable parts: district, street or village, house number, and the full address.

use std::borrow::Cow;

use super::{
    Number, divisions,
    dwelling::{Dwelling, without_stages},
    hash, join,
    site::{self, HOUSE, Site, is_district, short},
    spelling,
    town::before_village,
};
use model::china::division;

/// A parsed address, as hashes of its parts. 0 means that a part is missing. The short hashes are only compared and never
/// used for lookups.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Address {
    /// Hash of the whole address without country, province, spaces and the words for parts of a building.
    pub full: u64,
    /// The last named place, such as a street or village, and the house number in it.
    pub site: Site,
    /// An alternative name of the same home, which other systems may give on its own.
    pub also: Site,
    /// The county, urban district or county-level city.
    pub district: u16,
    /// The prefecture, which is inferred for counties in Jilin. It is needed because many cities have a 铁西区.
    pub city: u16,
    /// The town. Villages, streets and care homes in different towns often share a name, but many sources omit the town.
    pub town: u16,
    /// The dwelling within the house, such as unit and room.
    pub inside: Dwelling,
}

/// Address prefixes that do not distinguish homes and are removed.
const COUNTRY: [&str; 6] = ["中国", "吉林省", "本省", "本市", "本县", "本区"];

impl Address {
    /// Parses an address. Returns `None` if it is shorter than two characters.
    pub fn read(text: &str) -> Option<Self> {
        let chars = spelling::standard(text);
        let mut rest = &*without_code(&chars);
        for part in COUNTRY {
            rest = rest.strip_prefix(part).unwrap_or(rest);
        }
        rest = divisions::strip_province(rest);
        rest.chars().nth(1)?;
        let (county, rest) = divisions::parse_leading_county(rest).map_or((None, rest), |(county, rest)| (Some(county), rest));
        let rest = if county.is_some() { Cow::Borrowed(rest) } else { add_county_suffix(rest) };
        let (rest, stages) = without_stages(&rest);
        let (names, numbers) = rest.split_at(rest.find(|c: char| c.is_ascii_alphanumeric()).unwrap_or(rest.len()));
        let mut parts = site::parts(names, county.is_some());
        let numbers = if site::is_placeholder(numbers) || site::is_hidden(numbers) { "" } else { numbers };
        // Keep a meaningless part if a house number follows, or the number would attach to the previous part.
        while numbers.is_empty() && parts.last().is_some_and(|last| site::is_placeholder(last)) {
            parts.pop();
        }
        let numbers = if parts.last().is_some_and(|last| site::is_no_house(last, numbers)) { "" } else { numbers };
        let (city, district) = match county {
            Some(county) => (divisions::prefecture_of(divisions::current_name(county)), Some(county)),
            None => prefecture_and_district(&parts),
        };
        let district = district.map(divisions::current_name);
        let large: usize = parts.iter().take_while(|part| is_district(part)).map(|part| part.len()).sum();
        // Hash the parts separately, because 13栋201 is not 1栋3201.
        let whole = rest.get(large..).unwrap_or_default().split(HOUSE).filter(|part| !part.is_empty());
        let full = whole.fold(hash(&district.or(city)), |full, part| join(full, hash(part)));
        let full = if stages == [0; 2] { full } else { join(full, hash(&stages)) };
        let town = site::town(&parts, numbers);
        let implied_town =
            district.zip(parts.last()).filter(|_| town == 0).and_then(|(county, last)| before_village(county, last));
        let [city, district] = [city, district].map(|name| name.map_or(0, |name| short(hash(name))));
        let inside = Dwelling::of(parts.last().copied().unwrap_or_default(), numbers, stages).with_collective_flag(&rest);
        let inside = inside.in_hamlet(site::hamlet(&parts, numbers));
        let site = Site::of(&parts, numbers);
        let (town, also) = match implied_town {
            Some((town, village)) => (short(hash(divisions::strip_county(town))), Site::of(&[village], numbers)),
            None => (town, Site::alternative_site(&parts, numbers)),
        };
        // If one name of the home is masked, use the alternative as its only name.
        let is_masked = parts.last().is_some_and(|last| site::is_hidden(last));
        let (site, also) = if is_masked { (also, Site::default()) } else { (site, also) };
        Some(Self { full, site, also, district, city, town, inside })
    }

    /// Returns whether the address names a housing estate after its street and house number. A village as the second place name
    /// does not count. It is recognised by sharing the house number of the first place.
    pub fn has_estate(&self) -> bool {
        self.also.place != 0 && self.inside.is_of_house() && self.also.door != self.site.door
    }

    /// Returns whether the address is in the county that issued a resident ID number.
    pub fn is_origin_of(&self, number: &Number) -> bool {
        let county = number.text().get(..6).filter(|_| number.form == 0).and_then(division::find);
        county.is_some_and(|county| self.district == short(hash(divisions::current_name(divisions::stem(county.name)))))
    }
}

/// Removes a leading postal code, or replaces a leading county code with the county's name.
fn without_code(address: &str) -> Cow<'_, str> {
    let split = address.strip_prefix("邮编").unwrap_or(address).split_at_checked(6);
    let Some((code, rest)) = split.filter(|(code, _)| code.bytes().all(|c| c.is_ascii_digit())) else { return address.into() };
    match division::find(code).filter(|found| found.level == 3 && !rest.contains(['省', '市', '县'])) {
        Some(county) => format!("{}{rest}", county.name).into(),
        None => rest.into(),
    }
}

/// Adds a county's omitted suffix, turning 榆树大岭镇 into 榆树市大岭镇. 榆树沟村 and 西安大路 stay unchanged.
fn add_county_suffix(address: &str) -> Cow<'_, str> {
    let bare = divisions::bare(address).filter(|(_, rest)| site::begins_with_place(rest));
    bare.map_or(Cow::Borrowed(address), |(name, rest)| Cow::Owned(format!("{name}{rest}")))
}

/// Returns the prefecture and the district from the leading administrative parts of an address. Either is often omitted.
///
/// A development zone lies in no district or in several, and many counties have a 经济开发区. So a county named before a zone
/// takes priority.
fn prefecture_and_district<'a>(parts: &[&'a str]) -> (Option<&'a str>, Option<&'a str>) {
    let large = || parts.iter().take_while(|part| is_district(part));
    let is_county = |part: &str| part.ends_with('县') || (divisions::is_known(part) && !divisions::is_prefecture(part));
    let county = large().filter(|part| is_county(part) && !divisions::is_zone(part)).last();
    let last = county.or_else(|| large().last().filter(|part| !divisions::is_prefecture(part)));
    let elsewhere = large().take(large().count().saturating_sub(1)).find_map(|part| divisions::city_outside_jilin(part));
    let around = || last.and_then(|part| divisions::prefecture_of_full_name(part));
    let stated = || large().find(|part| divisions::is_prefecture(part)).map(|part| divisions::stem(part));
    (elsewhere.or_else(around).or_else(stated), last.filter(|part| !divisions::is_zone(part)).map(|part| divisions::stem(part)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Address {
        Address::read(text).unwrap()
    }

    #[test]
    fn parses_district_street_and_house_number() {
        let long = read("吉林省长春市朝阳区红旗街道西安社区人民大街123号4栋2单元501室");
        let short = read("长春市朝阳区人民大街１２３号4-2-501");
        assert_eq!((long.district, long.site.place, long.site.door), (short.district, short.site.place, short.site.door));
        assert_eq!(read("長春市朝陽區人民大街123號").site.door, long.site.door);
        assert_eq!(read("朝阳区人民大街125号").site.place, long.site.place);
        assert_eq!(read("长岭县太平川镇岭川路社区西安大街9号").site.door, read("松原市长岭县西安大街9号").site.door);
        assert_ne!(read("朝阳区人民大街125号").site.door, long.site.door);
        assert_ne!(read("宽城区人民大街123号").district, long.district);
        assert_eq!(read("二道区建设路135号").district, read("长春市二道区").district);
        assert_ne!(read("四平市公主岭市红旗大街3号").district, read("绿园区红旗大街3号").district);
        assert_eq!(read("通州区新华路3号").district, read("北京市通州区").district);
        assert_eq!(read("梨树县安居小区5-1-301").site.place, read("四平市梨树县安居小区").site.place);
        assert!(["梨树县", "梨树县太平镇", "南关区永吉街道"].iter().all(|text| read(text).site.place == 0));
        assert_eq!(read("长岭县太平乡前进村").town, read("长岭县太平镇前进村").town);
        let (long, short) = (read("长岭县太平镇前进村3组"), read("长岭县前进村3组"));
        assert_eq!((long.site.door, short.town), (short.site.door, 0));
        assert_ne!(long.town, read("长岭县新安镇前进村3组").town);
        assert_eq!(read("人民大街3号4栋2单元501室").inside.room, read("人民大街3号4-2-501").inside.room);
    }

    #[test]
    fn spellings_of_one_house_are_equal() {
        let same = |one: &str, other: &str| {
            let (left, right) = (read(one), read(other));
            assert_eq!(
                (left.district, left.site.place, left.site.door),
                (right.district, right.site.place, right.site.door),
                "{one} {other}"
            );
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
            assert_eq!(read(text).inside.room, read(house).inside.room, "{text}");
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
        assert_eq!(read("二道区三道街5号").site.place, read("三道街9号").site.place);
    }

    #[test]
    fn province_may_omit_its_suffix() {
        for text in ["吉林长春农安县民康路244号", "吉林长春市农安县民康路244号", "吉林农安县民康路244号"]
        {
            assert_eq!(read(text), read("吉林省长春市农安县民康路244号"), "{text}");
        }
        assert_eq!(read("吉林吉林永吉县青年路133号"), read("吉林市永吉县青年路133号"));
        assert_ne!(read("吉林长春路3号").site.place, read("长春路3号").site.place);
    }

    /// 民小组, 第 and 二期 must not be parsed as place names, or all villages and estates of a county would be equal.
    #[test]
    fn generic_words_are_not_place_names() {
        for group in ["第三村民小组", "第3村民小组", "三村民组", "第三组", "第3组", "3小组"] {
            assert_eq!(read(&format!("榆树市大岭镇双井村{group}")), read("榆树市大岭镇双井村3组"), "{group}");
        }
        assert_eq!(read("南关区阳光小区二期3栋501").site.place, read("南关区阳光小区3栋501").site.place);
        assert!(read("南关区阳光小区二期3栋501").inside.differs(read("南关区阳光小区一期3栋501").inside));
        assert_ne!(read("梨树县孤家子镇新立村").town, read("梨树县三家子镇新立村").town);
        assert_ne!(read("榆树市大岭镇敬老院").town, read("榆树市新立镇敬老院").town);
        assert_eq!(read("榆树五棵树镇中心街3号").town, read("榆树市五棵树乡中心街3号").town);
    }

    /// 办事处 must not start the next part, and 社区 after a street must not become the place name.
    #[test]
    fn official_suffixes_equal_their_short_forms() {
        for (official, short) in [
            ("南关区南岭街道办事处华阳社区居民委员会阳光小区3栋501", "南关区南岭街道华阳社区阳光小区3栋501"),
            ("榆树市大岭镇双井村村民委员会3组", "榆树市大岭镇双井村3组"),
            ("长春市市辖区民康路12号", "长春市民康路12号"),
            ("吉林省-白城市-大安市-民康路12-3", "大安市民康路12号3"),
            ("龙潭区乌拉街满族镇阿拉底村3组", "龙潭区乌拉街镇阿拉底村3组"),
            ("白山市八道江区民康路12号", "白山市浑江区民康路12号"),
        ] {
            assert_eq!(read(official).full, read(short).full, "{official}");
            assert_eq!(read(official).site, read(short).site, "{official}");
        }
        assert_ne!(read("宽城区福山路社区3组").site, read("宽城区银山路社区3组").site);
    }

    #[test]
    fn parses_names_that_look_like_numbers_or_districts() {
        assert_eq!(read("长岭县前七号镇十二号村3组").site, read("长岭县十二号村3组").site);
        assert_ne!(read("长岭县前七号镇十二号村3组").site, read("长岭县前七号镇十七号村3组").site);
        assert_eq!(read("南关区永吉街道五一社区阳光小区3栋").site, read("南关区阳光小区3栋").site);
        let (east, west) = (read("南关区万科花园东区3栋"), read("南关区万科花园西区3栋"));
        assert_eq!((east.district, east.site.place), (read("南关区").district, read("南关区万科花园").site.place));
        assert!(east.inside.differs(west.inside));
        assert_eq!(read("南关区恒大御景五区3栋").district, east.district);
    }

    /// For example, 三县堡乡 is not in a county 三县, 一座营镇 is not a building, and 朝阳坡镇 is not in 朝阳区.
    #[test]
    fn parses_every_town_of_the_province_in_every_spelling() {
        let above = |below: &division::Division| division::find(&below.parent.to_string()).unwrap();
        for town in division::all().into_iter().filter(|it| matches!(it.kind, "town" | "township") && !it.name.contains('（')) {
            let (county, name) = (above(town), town.name);
            let (city, county) = (above(county).name, county.name);
            let whole = read(&format!("吉林省{city}{county}{name}双井村3组"));
            assert_eq!(whole.site, read("双井村3组").site, "{name}");
            assert!(divisions::is_zone(county) || whole == read(&format!("{county}{name}双井村3组")), "{name}");
            let short = read(&format!("{city}{name}双井村3组"));
            assert_eq!((short.city, short.district, short.town), (whole.city, 0, whole.town), "{name}");
        }
    }

    /// If 不详 were a village, namesakes in one county would be merged by it.
    #[test]
    fn placeholder_is_not_a_place_name() {
        let parts = |it: Address| (it.city, it.district, it.town, it.site, it.also);
        for known in ["长春市南关区", "榆树市大岭镇", "榆树市大岭镇双井村"] {
            for rest in ["不详", "其他", "无", "(具体地址不详)", "无固定住所", "某某屯", "XX路XX号", "××路××号", "null"]
            {
                assert_eq!(parts(read(&format!("{known}{rest}"))), parts(read(known)), "{known}{rest}");
            }
        }
        for real in ["无名村", "水乡村", "北正镇村", "双河镇社区", "大街社区", "马鞍镇街里村"] {
            assert_ne!(read(&format!("榆树市{real}")).site.place, 0, "{real}");
        }
        assert_ne!(read("南关区民康路某小区3栋").site, read("南关区民康路3号").site);
        crate::linkage::tests::check(&[["王丽", "", "", "女", "长春市南关区不详", ""]; 2], &["0", "1"]);
    }

    /// A generic last word would match every estate or village. A county code must not be read as a postal code.
    #[test]
    fn generic_last_word_is_not_the_place_name() {
        for (one, other) in [
            ("阳光小区回迁楼3栋501", "锦绣小区回迁楼3栋501"),
            ("东安社区廉租房3栋501", "西林社区廉租房3栋501"),
            ("阳光小区南苑3栋501", "锦绣小区南苑3栋501"),
            ("太平村附3号", "永安村附3号"),
        ] {
            assert_ne!(read(one).site.place, read(other).site.place, "{one}");
        }
        assert!(["太平村东3组", "太平村委3组", "太平村西侧3组"].iter().all(|text| read(text).site == read("太平村3组").site));
        assert_eq!(read("220182太平村3组"), read("榆树市太平村3组"));
        assert_eq!(read("220182吉林省榆树市太平村3组"), read("榆树市太平村3组"));
    }

    #[test]
    fn village_may_be_written_as_a_brigade_or_without_its_suffix() {
        let village = read("前郭县小城子镇兴隆村14社49号");
        for text in ["兴隆大队14社49号", "兴隆大队十四社49号", "兴隆村大队14社49号"] {
            assert_eq!(read(&format!("前郭县小城子镇{text}")), village, "{text}");
        }
        assert_eq!(read("前郭县小城子镇兴隆14社49号").also, village.site);
        assert_ne!(read("交警大队3号").site, read("交警村3号").site);
    }

    #[test]
    fn full_hash_ignores_province_and_spaces() {
        assert_eq!(read("榆树市五棵树镇双井村3组12号").full, read("吉林省榆树市五棵树镇双井村 3组12号").full);
        assert_ne!(read("南关区阳光家园13栋201").full, read("南关区阳光家园1栋3201").full);
        assert_eq!(site::parts("榆树市五棵树镇双井村", false)[..], ["榆树市", "五棵树镇", "双井村"]);
        assert!(Address::read("无").is_none());
    }
}
