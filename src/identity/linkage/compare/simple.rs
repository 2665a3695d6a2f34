//! Similarity of dates, addresses and phone numbers.

use super::Level;
use crate::linkage::value::{Address, PartialDate, Phone, Site, date::MAX_LUNAR_OFFSET_DAYS, dwelling::differ, phone::are_near};

/// Similarity levels of dates, best first.
pub const DATE: [&str; 8] = ["equal", "lunar", "swapped", "one-digit", "vague", "near", "year", "none"];
const VAGUE: Level = 4;
const YEAR: Level = 6;
/// Similarity levels of addresses, best first.
pub const ADDRESS: [&str; 5] = ["equal", "door", "place", "district", "none"];
/// Similarity levels of phone numbers, best first.
pub const PHONE: [&str; 3] = ["equal", "one-digit", "none"];
/// Similarity levels of categorical values, such as sex.
pub const CATEGORY: [&str; 2] = ["equal", "differs"];

/// Returns the similarity level of two dates. Returns `None` if they differ and one is an epoch date, which usually means
/// "unknown".
pub(super) fn dates(one: PartialDate, other: PartialDate) -> Option<Level> {
    let level = of_two_days(one, other);
    let is_filling = level >= VAGUE && one.is_epoch() != other.is_epoch();
    (!is_filling).then_some(level)
}

fn of_two_days(one: PartialDate, other: PartialDate) -> Level {
    if one == other {
        // Equal placeholders for an unknown day prove the year at most.
        return if one.is_vague() { VAGUE } else { 0 };
    }
    let same_year = one.year == other.year;
    if one.shares_month(other) {
        VAGUE
    } else if one.is_lunar_of(other) || other.is_lunar_of(one) {
        1
    } else if same_year && (one.month, one.day) == (other.day, other.month) {
        2
    } else if (are_near(one.packed().into(), other.packed().into()) && !are_years_apart(one, other))
        || (one.year.abs_diff(other.year) == 100 && !one.is_vague() && one.is_short_for(other))
    {
        3
    } else if same_year && (one.is_vague() || other.is_vague()) && !are_months_apart(one, other) {
        VAGUE
    } else if is_near(one, other) {
        5
    } else if same_year {
        YEAR
    } else {
        7
    }
}

/// Returns whether two imprecise dates are more than two years apart. A date is imprecise if it has no day, or is the
/// placeholder 1 January or 1 July.
///
/// One wrong digit is not a typo here: 1941 and 1981 are father and son, and 1952 and 1955 are brothers or namesakes. An
/// estimated age is off by less.
fn are_years_apart(one: PartialDate, other: PartialDate) -> bool {
    one.is_vague() && other.is_vague() && one.year.abs_diff(other.year) > 2
}

/// Returns whether the month numbers of two dates differ by more than two, the most by which the lunar and solar calendars
/// differ. Returns false if a month is unknown or may be a placeholder: January or July with no day or with day 1.
fn are_months_apart(one: PartialDate, other: PartialDate) -> bool {
    let has_real_month = |day: PartialDate| (1..=12).contains(&day.month) && !(day.is_vague() && matches!(day.month, 1 | 7));
    has_real_month(one) && has_real_month(other) && one.month.abs_diff(other.month) > 2
}

/// Returns whether two dates may be the same birthday, recorded inexactly. They may have the same month and day, up to two
/// years apart. Or one may be a lunar date: they are at most `MAX_LUNAR_OFFSET_DAYS` apart, or two months if a day is unknown.
fn is_near(one: PartialDate, other: PartialDate) -> bool {
    let is_close =
        || one.date().zip(other.date()).is_some_and(|(one, other)| (one - other).whole_days().abs() <= MAX_LUNAR_OFFSET_DAYS);
    // The twelfth lunar month falls in the next solar year.
    let months = |day: PartialDate| u32::from(day.year) * 12 + u32::from(day.month);
    let is_next = one.day.min(other.day) == 0 && one.month.min(other.month) > 0 && months(one).abs_diff(months(other)) <= 2;
    one.year.abs_diff(other.year) <= 2 && ((one.month, one.day) == (other.month, other.day) || is_close() || is_next)
}

pub(super) fn addresses(one: &Address, other: &Address) -> Option<Level> {
    let one_city = !differ(one.city, other.city);
    // Require a house number, because without it a whole village has the same address.
    if one_city && one.full == other.full && one.site.door != 0 {
        return Some(0);
    }
    // Many sources omit the district.
    let is_open = one.district == 0 || other.district == 0;
    // The prefecture of every county in Jilin is known.
    let is_outside = |it: &Address, of: &Address| it.city == 0 && differ(it.district, of.city);
    let one_district =
        one_city && if is_open { !is_outside(one, other) && !is_outside(other, one) } else { one.district == other.district };
    let is_near = !is_open || agree(one.city, other.city) || agree(one.town, other.town);
    if one_district
        && !differ(one.town, other.town)
        && let Some(level) = in_one_place(one, other, is_near)
    {
        return Some(level);
    }
    let is_vague = |address: &Address| address.district == 0 && address.site.place == 0;
    match () {
        () if one_city && agree(one.district, other.district) => Some(3),
        // One address does not even give a district.
        () if is_vague(one) || is_vague(other) => None,
        () if is_open && one_district => Some(3),
        () => Some(4),
    }
}

/// Returns the similarity level of two nearby addresses: 1 (`door`) for the same house, or 2 (`place`) for the same village or
/// street when a house number is missing. Level 2 requires `near`, which says that they are in the same area. Returns `None`
/// otherwise, including for two different houses in one street.
fn in_one_place(one: &Address, other: &Address, near: bool) -> Option<Level> {
    let meet = |left: Site, right: Site| match () {
        () if left.place == 0 || left.place != right.place => None,
        () if left.door == 0 || right.door == 0 => near.then_some(2),
        // Two houses in one street or village are different homes.
        () => (left.door == right.door && !one.inside.differs(other.inside)).then_some(1),
    };
    // Secondary place names conflict only if they are of the same kind. A village does not contradict a housing estate.
    if one.also.place == 0 || other.also.place == 0 || one.has_estate() != other.has_estate() {
        return [meet(one.site, other.site), meet(one.also, other.site), meet(one.site, other.also)].into_iter().flatten().min();
    }
    // Many villages have a 王家屯. The same room number shows that an estate is only spelled differently.
    let is_one = if one.also.place == other.also.place {
        // Only an estate has its own house numbers: 王家屯3-12 is 王家屯3组12号, although it names no village group.
        !one.has_estate() || one.also.door == other.also.door
    } else {
        agree(one.inside.room, other.inside.room)
    };
    meet(one.site, other.site).filter(|level| is_one || (*level == 2 && one.also.place == other.also.place))
}

fn agree(one: u16, other: u16) -> bool {
    one != 0 && one == other
}

pub(super) fn phones(one: Phone, other: Phone) -> Level {
    let any = |are: fn(u64, u64) -> bool| one.pairs(other).any(|(left, right)| are(left, right));
    match () {
        () if any(|left, right| left == right) => 0,
        () if any(are_near) => 1,
        () => 2,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_of_dates() {
        let level = |one, other| {
            let (one, other) = (PartialDate::read(one).unwrap(), PartialDate::read(other).unwrap());
            assert_eq!(dates(one, other), dates(other, one));
            dates(one, other).map_or("", |level| DATE[usize::from(level)])
        };
        assert_eq!(level("1953-08-05", "19530805"), "equal");
        assert_eq!(level("2017-10-04", "2017-08-15"), "lunar");
        assert_eq!(level("1953-08-05", "1953-05-08"), "swapped");
        assert_eq!(level("1953-08-05", "1958-08-05"), "one-digit");
        assert_eq!(level("1953-08-05", "1953-01-01"), "vague");
        assert_eq!([level("1953-11-25", "1953-07-01"), level("1953-07-01", "1953-07-01")], ["vague"; 2]);
        assert_eq!(level("1953-08-05", "1953-08"), "vague", "a missing day is not a wrong digit");
        let months = ["1953-01", "1953-07", "1953-09", "1953-08", "1953-03"].map(|month| level("1953-11-25", month));
        assert_eq!(months, ["vague", "vague", "vague", "year", "year"]);
        assert_eq!(level("1953-08-25", "1953-09-11"), "near");
        assert_eq!(level("1953-08-25", "1953-12-11"), "year");
        assert_eq!(level("1953-08-25", "1966-12-11"), "none");
        assert_eq!([level("1952-01-01", "1955-01-01"), level("1952-07-01", "1958-07-01"), level("1952", "1955")], ["none"; 3]);
        assert_eq!(level("1953-08-25", "1970-01-01"), "");
        assert_eq!(level("1970-01-01", "1970-01-01"), "vague", "both dates mean unknown");
    }

    #[test]
    fn levels_of_addresses() {
        let level = |one: &str, other: &str| {
            let (one, other) = (Address::read(one).unwrap(), Address::read(other).unwrap());
            assert_eq!(addresses(&one, &other), addresses(&other, &one));
            addresses(&one, &other).map_or("", |level| ADDRESS[usize::from(level)])
        };
        let home = "吉林省长春市南关区民康路12号3单元501室";
        assert_eq!(level(home, "南关区民康路12号3-501"), "equal");
        // Many sources omit the district, or name a development zone that spans several.
        assert_eq!(level(home, "长春市民康路12号3单元501室"), "door");
        assert_eq!(level(home, "长春市高新区民康路12号"), "door");
        assert_eq!(level(home, "四平市民康路12号3单元501室"), "none");
        assert_eq!(level("长春市民康路12号", "四平市民康路12号"), "none");
        assert_eq!(level(home, "长春市"), "");
        assert_eq!(level(home, "长春市民康路"), "place");
        assert_eq!(level(home, "南关区民康路88号"), "district", "two houses are two homes");
        assert_eq!(level("榆树市五棵树镇双井村3组", "双井村"), "district");
        assert_eq!(level("榆树市五棵树镇双井村3组", "五棵树镇双井村"), "place");
        for (one, other, expected) in [
            ("双井村王家屯3组", "双井村3组", "door"),
            ("双井村王家屯3组", "大岭镇王家屯3组", "door"),
            ("双井村王家屯", "双井村3组", "place"),
            ("双井村王家屯3组", "双井村5组", "district"),
            ("双井村王家屯3组", "双井村李家屯3组", "district"),
            ("双井村王家屯3组", "前进村王家屯3组", "district"),
            ("民康路12号阳光小区3栋501", "阳光小区3-501", "door"),
            ("民康路12号阳光小区3栋501", "民康路12号3栋501", "door"),
            ("民康路12号阳光小区3栋501", "民康路12号阳光家园3栋501", "door"),
            ("民康路12号阳光小区3栋501", "阳光小区4栋501", "district"),
            ("正阳街道东安社区三委5组", "正阳街3委5组", "door"),
            ("正阳街道3委", "正阳街道3委5组", "place"),
            ("正阳街道3委5组", "正阳街道3委12组", "district"),
            ("正阳街道3委5组", "正阳街3号", "district"),
            ("正阳街道3委", "正阳街88号", "district"),
            ("正阳街道3委", "正阳街道9委5组", "district"),
            ("正阳街道3委5组", "正阳街道3委阳光小区5栋", "district"),
            ("民康路12号阳光小区3栋501", "民康路12号阳光小区4栋501", "district"),
            ("吉昌镇倒木村3组", "吉昌镇倒木朝鲜族村3组", "district"),
            ("金斗朝鲜族满族乡双井村3组", "金斗乡双井村3组", "equal"),
            ("兴隆街道朝阳村3组", "龙嘉街道朝阳村3组", "district"),
            ("兴隆街道朝阳村3组", "兴隆镇朝阳村3组", "door"),
            ("正阳街道一社区3组", "培英街道一社区3组", "district"),
            ("正阳街道民康路12号", "培英街道民康路12号", "door"),
            ("正阳街道办事处3委5组", "培英街道办事处3委5组", "district"),
        ] {
            let (one, other) = (format!("榆树市{one}"), format!("榆树市{other}"));
            assert_eq!(level(&one, &other), expected, "{one} {other}");
        }
    }

    /// Comparing only the first number and the room would give neighbours the same home.
    #[test]
    fn a_differing_part_in_both_addresses_separates_homes() {
        for (one, other, expected) in [
            ("阳光小区3栋1单元501", "阳光小区3栋2单元501", "district"),
            ("阳光小区3-1-501", "阳光小区3号楼二单元501", "district"),
            ("阳光小区3栋1门501", "阳光小区3栋2门501", "district"),
            ("阳光小区3栋2单元501", "阳光小区3幢501", "door"),
            ("阳光小区3/2/501", "阳光小区3栋2单元501", "equal"),
            ("阳光小区3 2–501", "阳光小区3.2.501", "equal"),
            ("阳光小区13/2/501", "阳光小区1/3/2501", "district"),
            ("阳光小区三栋二单元五零一室", "阳光小区3-2-501", "equal"),
            ("阳光小区三栋二单元五零一室", "阳光小区三栋二单元六零二室", "district"),
            ("阳光小区3栋501室(邮编130400)", "阳光小区3栋501室 0431-85800777", "door"),
            ("阳光小区3栋2单元501 2019.3迁入", "阳光小区3栋2单元602 2019.3迁入", "district"),
            ("民康路12号130501", "民康路12号130602", "district"),
            ("阳光小区3栋501室 130400", "阳光小区3栋602室 130400", "district"),
            ("双井行政村第三生产队", "双井村3组", "door"),
            ("阳光小区3-2-5-501", "阳光小区3栋2单元501", "door"),
            ("民康路12号3栋501", "民康路12号4栋501", "district"),
            ("民康路12号3-501", "民康路12号4单元501", "district"),
            ("民康路12号4-2-501", "民康路12号2栋4单元501", "district"),
            ("民康路12号3栋2单元501", "民康路12号3单元501", "district"),
            ("民康路12号3栋501", "民康路12号2单元501", "door"),
            ("民康路12号3#501", "民康路12号3栋2单元501", "door"),
            ("民康路12号阳光小区3-501", "阳光小区3栋2单元501", "door"),
            ("长吉北线12号阳光小区3栋2单元501", "阳光小区3-2-501", "door"),
            ("民康路南段12号3栋1单元501", "民康路南段12号3栋2单元501", "district"),
            ("阳光小区A区3栋", "阳光小区A区4栋", "district"),
            ("阳光小区A区3栋", "阳光小区B区3栋", "district"),
            ("阳光小区A区3栋", "阳光小区3栋", "door"),
            ("万科城一区3栋", "万科城1区3号楼", "equal"),
            ("万科城五区3栋", "万科城六区3栋", "district"),
            ("万科城二期A区3栋", "万科城2期3栋", "door"),
            ("民康路南段12号", "岳阳街南段12号", "district"),
            ("民康路甲12号", "岳阳街甲12号", "district"),
            ("阳光小区东3栋", "海棠小区东3栋", "district"),
            ("正阳街道3委5组12号", "正阳街道3委5组45号", "district"),
            ("正阳街道3委5组12号", "正阳街道3委5组", "door"),
            ("红星农场1分场3队", "红星农场1分场5队", "district"),
            ("双井村三社", "双井村3组", "door"),
            ("双井村3组", "双井村3号", "district"),
            ("双井村3组12号", "双井村3号", "district"),
            ("双井村王家屯3组", "双井村3号楼2单元", "district"),
            ("双井村3组12号", "双井村3-12", "door"),
            ("双井村3组12号 130400", "双井村3组12号 14000001234", "door"),
            ("双井村3组12号 0431-85800777", "双井村3组12号 140-0000-1234", "door"),
            ("阳光小区一组团3栋5楼501", "阳光小区一组团3栋2单元501", "door"),
            ("阳光小区一组团3栋501", "阳光小区一组团3栋602", "district"),
            ("阳光小区一组团3栋1单元501", "阳光小区一组团3栋2单元501", "district"),
            ("阳光小区一组团3栋501", "阳光小区1组团3-2-501", "door"),
            ("阳光小区一组团3栋501", "阳光小区一组团3栋", "door"),
            ("大岭镇第2社区3栋501", "大岭镇第2社区3栋602", "district"),
        ] {
            let [left, right] = [one, other].map(|text| Address::read(&format!("榆树市{text}")).unwrap());
            let levels = [addresses(&left, &right), addresses(&right, &left)];
            assert_eq!(levels.map(|level| ADDRESS[usize::from(level.unwrap())]), [expected; 2], "{one} {other}");
        }
    }

    fn assert_levels(pairs: &[(&str, &str, &str)]) {
        for (one, other, expected) in pairs {
            let [left, right] = [one, other].map(|text| Address::read(text).unwrap());
            let levels = [addresses(&left, &right), addresses(&right, &left)];
            assert_eq!(levels.map(|level| ADDRESS[usize::from(level.unwrap())]), [*expected; 2], "{one} {other}");
        }
    }

    /// Districts of different cities may have the same name, including cities outside Jilin.
    #[test]
    fn the_same_street_address_in_another_city_differs() {
        assert_levels(&[
            ("北京市朝阳区民康路12号", "长春市朝阳区民康路12号", "none"),
            ("辽宁省沈阳市铁西区民康路12号", "鞍山市铁西区民康路12号", "none"),
            ("南通市经济技术开发区民康路12号", "南关区民康路12号", "none"),
            ("沈阳市民康路12号", "长春市民康路12号", "none"),
            ("辽宁沈阳市和平区民康路12号", "沈阳市和平区民康路12号", "equal"),
            ("沈阳市和平区民康路12号", "和平区民康路12号", "equal"),
            ("家住长春市朝阳区民康路12号", "朝阳区民康路12号", "equal"),
            ("长春市公主岭市民康路12号", "四平市公主岭市民康路12号", "equal"),
            ("朝阳市朝阳县民康路12号", "朝阳县民康路12号", "equal"),
            ("德阳市绵竹市新市镇双井村3组", "绵竹市新市镇双井村3组", "equal"),
            ("八道江区民康路12号", "白山市民康路12号", "door"),
        ]);
    }

    /// For example, 广州路 and 贵州路 are streets and not divisions.
    #[test]
    fn a_division_suffix_inside_a_name_is_not_a_division() {
        assert_levels(&[
            ("长春市宽城区广州路12号", "长春市宽城区贵州路12号", "district"),
            ("长春市宽城区广州路12号", "宽城区广州路12号", "equal"),
            ("长春市宽城区苏州南街12号", "苏州南街12号", "door"),
            ("长春市南关区万科城市花园3栋", "长春市万科城市花园3栋", "door"),
            ("长春市南关区都市花园3栋", "长春市南关区加州花园3栋", "district"),
            ("长春市南关区市府路12号", "长春市市府路12号", "door"),
            ("长春市南关区新区路12号", "长春市南关区园区路12号", "district"),
            ("绿园区民康路12号", "南关区民康路12号", "none"),
            ("梨树县开发区大街12号", "永吉县开发区大街12号", "none"),
            ("西安市蓝田县民康路12号", "蓝田县民康路12号", "equal"),
            ("长春市长春市南关区民康路12号", "南关区民康路12号", "equal"),
            ("长春市青山县太平镇双井村3组", "青山县太平镇双井村3组", "equal"),
        ]);
    }

    /// The county must be kept even without a prefecture before it, or namesakes of two counties would share an address.
    #[test]
    fn a_development_zone_is_not_a_county_and_does_not_hide_one() {
        assert_levels(&[
            ("梨树县经济开发区民康路12号", "永吉县经济开发区民康路12号", "none"),
            ("青山县经济开发区民康路12号", "白水县经济开发区民康路12号", "none"),
            ("梨树县城东工业区民康路12号", "永吉县城东工业区民康路12号", "none"),
            ("龙潭区金珠工业区民康路12号", "吉林市龙潭区民康路12号", "equal"),
            ("金珠工业区民康路12号", "吉林市龙潭区金珠工业区民康路12号", "door"),
        ]);
    }

    #[test]
    fn a_county_or_city_is_recognized_without_its_suffix() {
        assert_levels(&[
            ("榆树双井村3组", "榆树市双井村3组", "equal"),
            ("榆树大岭镇双井村3组", "德惠市大岭镇双井村3组", "none"),
            ("长春民康路12号", "南关区民康路12号", "door"),
            ("延边万宝镇江北村3组", "安图县万宝镇江北村3组", "door"),
            ("二道江鸭园镇西热村3组", "二道江区鸭园镇西热村3组", "equal"),
            ("白山乡鲍家村3组", "梨树县白山乡鲍家村3组", "door"),
            ("西安大路12号", "朝阳区西安大路12号", "door"),
            ("长白山西路12号", "延吉市长白山西路12号", "door"),
            ("龙山花园小区3栋", "南关区龙山花园小区3栋", "door"),
            ("长春花园小区3栋", "南关区花园小区3栋", "district"),
            ("松原乾安民康路12号", "干安县民康路12号", "equal"),
            ("二道白河镇长胜村3组", "安图县二道白河镇长胜村3组", "door"),
        ]);
    }

    #[test]
    fn handles_lanes_hamlets_hundreds_and_postal_codes() {
        assert_levels(&[
            ("榆树市民康路东胡同3号", "榆树市岳阳街东胡同3号", "district"),
            ("榆树市民康路一巷3号", "榆树市岳阳街一巷3号", "district"),
            ("榆树市双井村东屯12号", "榆树市前进村东屯12号", "district"),
            ("榆树市双井村东屯12号", "榆树市双井村12号", "district"),
            ("榆树市双井村东屯12号", "榆树市大岭镇双井村东屯12号", "door"),
            ("榆树市民康路一百二十三号", "榆树市民康路123号", "equal"),
            ("榆树市民康路一百零五号", "榆树市民康路一〇五号", "equal"),
            ("榆树市民康路一〇五号", "榆树市岳阳街一〇五号", "district"),
            ("榆树市大岭镇 130400", "榆树市大岭镇 130400", "district"),
            ("榆树市双井村 130400", "榆树市双井村3组", "place"),
            ("邮编130400 榆树市双井村3组", "榆树市双井村3组", "equal"),
            ("榆树市阳光小区3栋2单元501 130400", "榆树市阳光小区3-2-501", "door"),
            ("榆树市阳光小区3-2-501 14000001234", "榆树市阳光小区3栋2单元501室", "door"),
            ("榆树市阳光小区3-2-501 130400", "榆树市阳光小区3-2-602 130400", "district"),
        ]);
    }

    /// `**村` is not a village name, and `1**号` is not house number 1.
    #[test]
    fn masked_address_parts_do_not_identify_a_home() {
        for rest in [
            "大岭镇**村",
            "大岭镇XX村3组",
            "大岭镇****3组",
            "正阳街道无",
            "正阳街道**社区",
            "某某路8号",
            "**小区3栋",
            "大岭镇街里",
        ] {
            let text = format!("榆树市{rest}");
            assert_levels(&[(text.as_str(), text.as_str(), "district")]);
        }
        assert_levels(&[
            ("南关区人民大街1**号", "南关区人民大街1号", "place"),
            ("榆树市双井村**屯3组", "榆树市双井村3组", "door"),
            ("榆树市双井村**屯12号", "榆树市双井村5组", "district"),
            ("南关区**路8号阳光小区3栋501", "南关区阳光小区3栋501", "door"),
            ("南关区**路8号阳光小区3栋501", "南关区**路8号阳光小区3栋501", "equal"),
            ("南关区人民大街1**号阳光小区3栋501", "南关区阳光小区3栋501", "door"),
            ("南关区**路**号阳光小区3栋501", "南关区阳光小区3栋501", "door"),
            ("南关区人民大街**号二单元501", "南关区人民大街2号", "district"),
            ("榆树市****双井村3组", "榆树市双井村3组", "equal"),
            ("南关区阳光小区3*2*501", "南关区阳光小区3-2-501", "equal"),
        ]);
    }

    /// 2社区 is a community name and not a village group, and the estate after it must be read.
    #[test]
    fn a_number_in_a_place_name_is_not_a_house_number() {
        assert_levels(&[
            ("榆树市大岭镇2社区阳光小区3栋", "榆树市大岭镇2社区海棠小区3栋", "district"),
            ("榆树市大岭镇2社区阳光小区3栋", "榆树市阳光小区3栋", "door"),
            ("榆树市大岭镇第一社会福利院3栋301", "榆树市大岭镇1社3号", "district"),
            ("榆树市第一社会福利院3栋301", "榆树市第1社会福利院3栋301", "equal"),
            ("长岭县太平镇8家子村3组", "长岭县太平镇八家子村3组", "equal"),
            ("前郭县红旗农场10分场3队", "前郭县红旗农场十分场3队", "equal"),
            ("前郭县红旗农场21分场3队", "前郭县红旗农场二十一分场3队", "equal"),
        ]);
    }

    /// Comparing only the last place name would make every 家属楼 in a county the same building.
    #[test]
    fn a_generic_place_name_is_compared_with_its_parent() {
        assert_levels(&[
            ("榆树市民康路家属楼3栋", "榆树市岳阳街家属楼3栋", "district"),
            ("榆树市民康路家属楼3栋", "榆树市正阳街道民康路家属楼3号楼", "door"),
            ("榆树市阳光小区高层3栋501", "榆树市海棠小区高层3栋501", "district"),
            ("榆树市东安社区平房3号", "榆树市西安社区平房3号", "district"),
            ("榆树市双井村前街12号", "榆树市前进村前街12号", "district"),
            ("榆树市双井村前街12号", "榆树市大岭镇双井村前街12号", "door"),
            ("榆树市双井村阳光小区3栋501", "榆树市民康路12号阳光小区3栋501", "door"),
            ("榆树市双井村民康路12号", "榆树市双井村民康路12号阳光小区3栋", "door"),
            ("榆树市正阳街道东安委5组", "榆树市培英街道东安委5组", "district"),
        ]);
    }

    /// The village of one address must not be compared with the estate of the other.
    #[test]
    fn a_village_does_not_contradict_an_estate() {
        assert_levels(&[
            ("榆树市双井村中心街12号", "榆树市双井村中心街12号阳光小区3栋", "door"),
            ("榆树市双井村中心街12号3栋", "榆树市中心街12号阳光小区3栋", "door"),
            ("榆树市双井村中心街12号4栋", "榆树市中心街12号阳光小区3栋", "district"),
            ("榆树市中心街12号海棠小区3栋", "榆树市中心街12号阳光小区3栋", "district"),
            ("榆树市双井村东屯12号", "榆树市前进村东屯", "district"),
        ]);
    }

    #[test]
    fn two_spellings_of_a_hamlet_house_match_after_a_village() {
        assert_levels(&[
            ("榆树市双井村王家屯3-12", "榆树市双井村王家屯3组12号", "door"),
            ("榆树市双井村王家屯3-12", "榆树市双井村王家屯5组12号", "district"),
            ("榆树市双井村王家屯3号", "榆树市双井村王家屯3组", "district"),
        ]);
    }

    /// The hamlet may follow a number, and its name need not end in 屯.
    #[test]
    fn different_hamlets_in_both_addresses_separate_homes() {
        assert_levels(&[
            ("榆树市双井村3组王家屯", "榆树市双井村3组李家屯", "district"),
            ("榆树市双井村王家屯3组", "榆树市双井村三社李家窝堡", "district"),
            ("榆树市双井村3组12号东屯", "榆树市双井村3组12号西屯", "district"),
            ("榆树市双井村后沟12号", "榆树市前进村后沟12号", "district"),
            ("榆树市双井村王家屯3组12号", "榆树市前进村王家屯3组12号", "district"),
            ("榆树市双井村3组王家屯", "榆树市双井村3组", "door"),
            ("榆树市双井村3组王家屯", "榆树市双井村王家屯3组", "door"),
            ("榆树市双井村3组后沟屯", "榆树市双井村后沟3组", "door"),
            ("榆树市双井村3组王家屯", "榆树市双井村3组**屯", "door"),
            ("榆树市双井村3组王家屯", "榆树市双井村3组(原李家屯)", "door"),
            ("榆树市双井村3组王家屯", "榆树市双井村3组供销社", "door"),
            ("榆树市双井村后沟12号", "榆树市后沟12号", "door"),
            ("榆树市双井村后沟12号", "榆树市**村后沟12号", "door"),
            ("榆树市大岭双井村后沟12号", "榆树市大岭镇双井村后沟12号", "door"),
        ]);
    }

    /// Ignoring area codes and extensions would give strangers the same phone number.
    #[test]
    fn differing_area_codes_or_extensions_separate_phone_numbers() {
        for (one, other, expected) in [
            ("0433-2580777", "0434-2580777", "none"),
            ("0433-2580777", "2580777", "equal"),
            ("0433-2580777", "0433-2580778", "one-digit"),
            ("14000001234 (0433)2580777", "0434-2580777", "none"),
            ("14000001234 0451-85800777", "0431-85800777", "none"),
            ("0433-2580777转801", "2580777分机802", "none"),
            ("0433-2580777-801", "2580777#801", "equal"),
            ("0433-2580777-801", "0433-2580777", "equal"),
            ("1400000-1234", "14000001234", "equal"),
        ] {
            let level = phones(Phone::read(one).unwrap(), Phone::read(other).unwrap());
            assert_eq!(PHONE[usize::from(level)], expected, "{one} {other}");
        }
    }
}
