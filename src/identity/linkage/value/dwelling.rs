//! Parses the address parts that distinguish homes at one house number: hamlet, phase, building, unit and room.

use std::borrow::Cow;

use smallvec::SmallVec;

use super::{
    char_filter::CharFilter,
    site::{is_group, is_house, is_of_street, is_ward, runs, short, value},
    spelling::{DIGITS, number},
};

/// Suffixes for the phases and sections of a housing estate, as in 二期 and A区. Each numbers its buildings from 1.
const STAGES: [char; 2] = ['期', '区'];
/// Highest section number of a housing estate. 二七区 is a district.
const MAX_SECTION: u32 = 20;
/// Keywords of collective addresses, where unrelated persons are registered together.
#[rustfmt::skip]
const COLLECTIVE: [&str; 21] = [
    "集体户", "公共户", "集体宿舍", "学生宿舍", "人才市场", "看守所", "救助站", "救助管理站",
    "福利院", "福利中心", "敬老院", "养老院", "护理院", "光荣院", "老年公寓", "养老中心", "幸福院", "养护院", "颐养院", "托老所", "康养中心",
];
/// Institutions whose address clerks enter when a person's own is unknown. The address must end with one, because 医院路 and 政府街
/// have homes. 办事处 is normalised to 街道 earlier.
const OFFICES: [&str; 11] = ["医院", "卫生院", "服务中心", "街道", "政府", "民政局", "派出所", "村部", "大学", "学院", "学校"];
/// Suffixes of places where thousands of persons live.
const LARGE: [&str; 6] = ["路", "街", "大道", "附近", "农场", "林业局"];
/// Flag: the words say which number is the building and which is the unit.
const NAMED: u8 = 1;
/// Flag: the address is one of [`COLLECTIVE`] or [`OFFICES`], without a room.
const SHARED: u8 = 2;
/// Flag: the address is one of [`LARGE`], without a house number.
const WIDE: u8 = 4;
/// Mask of the five bits that hold a hash of the hamlet. One pair of hamlets in 31 collides.
const HAMLET: u8 = 0b1111_1000;

/// The location of a home within a house or estate, as hashes. 0 means not given.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Dwelling {
    /// Phase and section of the estate.
    stages: [u8; 2],
    /// Building and unit (单元), or the first two numbers if the words do not say which is which. For a house in a village
    /// group, unit and room.
    counts: [u16; 2],
    /// [`NAMED`], [`SHARED`], [`WIDE`] and [`HAMLET`], packed because one more byte would grow every value of every record by
    /// eight.
    flags: u8,
    /// Whether the first number is a village group (true) or a house (false). `None` if the words do not say.
    of_group: Option<bool>,
    /// The room in a large building, or the house in a village group.
    pub room: u16,
}

impl Dwelling {
    /// Parses the building, unit and room from `numbers`, the text after the last named `part` of an address. `stages` holds
    /// the hashes of the housing estate's phase and section.
    pub(super) fn of(part: &str, numbers: &str, stages: [u8; 2]) -> Self {
        if is_group(numbers) {
            return Self::in_group(numbers, stages);
        }
        // The first number after a street is not a building, because an estate may follow it.
        let outer = if is_ward(numbers) { 2 } else { usize::from(is_of_street(part, numbers)) };
        let words = numbers.split(|c: char| c.is_ascii_alphanumeric()).filter(|word| !word.is_empty()).chain([""]);
        let steps: SmallVec<(&str, &str), 8> = runs(numbers).zip(words).collect();
        let inner = || steps.iter().copied().skip(outer.max(1));
        // A postal code or phone number may follow 501室.
        let last = inner().find(|(digits, word)| digits.len() >= 3 && word.starts_with('室')).or_else(|| inner().next_back());
        let room = last.map(|(digits, _)| digits).filter(|digits| digits.len() >= 3);
        let steps = steps.iter().copied().take(steps.len() - usize::from(room.is_some()));
        let (mut in_order, mut named, mut are_named) = ([0; 2], [0; 2], true);
        for (at, (digits, word)) in steps.skip(outer).take(2).enumerate() {
            // Ignore floors and short room numbers, which are numbered too inconsistently.
            if outer + at > 0 && word.starts_with(['楼', '层', '室', '户']) {
                break;
            }
            in_order[at] = count(digits);
            if word.starts_with(['单', '门']) {
                named[1] = count(digits);
                break;
            }
            named[0] = count(digits);
            are_named &= at == 0 && (word.starts_with(['栋', '幢', '座']) || word.starts_with("号楼"));
        }
        let of_group = is_house(numbers).then_some(false);
        let (counts, marks) = if are_named { (named, NAMED) } else { (in_order, 0) };
        let is_wide = numbers.is_empty() && LARGE.iter().any(|end| part.ends_with(*end));
        let marks = if is_wide { marks | WIDE } else { marks };
        Self { stages, counts, flags: marks, of_group, room: room.map_or(0, count) }
    }

    /// Parses the house, unit and room from the numeric part of an address in a village group (组). The house may be a block of
    /// flats, as in 1组团3栋2单元501. `stages` holds the hashes of the estate's phase and section.
    fn in_group(numbers: &str, stages: [u8; 2]) -> Self {
        let house = Self { stages, of_group: Some(true), room: runs(numbers).nth(1).map_or(0, count), ..Self::default() };
        // After 3组12号, further digits are a phone number or a date.
        if !numbers.contains(['团', '区', '栋', '幢', '座', '楼', '单']) {
            return house;
        }
        let mut words = numbers.split(|c: char| c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
        let is_floor = words.nth(2).is_some_and(|word| word.starts_with(['楼', '层']));
        let within = || runs(numbers).skip(2);
        let stairway = within().next().filter(|digits| digits.len() < 3 && !is_floor).map_or(0, count);
        let counts = within().find(|digits| matches!(digits.len(), 3 | 4)).map_or([0; 2], |flat| [stairway, count(flat)]);
        Self { counts, ..house }
    }

    /// Marks the dwelling as a collective address, shared by unrelated persons, if the whole `address` names an institution
    /// such as a care home and gives no room.
    pub(super) fn with_collective_flag(mut self, address: &str) -> Self {
        let is_office = || OFFICES.iter().any(|word| address.ends_with(*word));
        let is_collective = || {
            let filter = CharFilter::of(address);
            COLLECTIVE.iter().any(|word| word.starts_with(|c| filter.may_contain(c)) && address.contains(*word))
        };
        // The house number in a village group is not a room: 3组12号敬老院.
        let is_whole_house = self.of_group == Some(true) && self.counts[1] == 0 && !address.contains('室');
        if (self.room == 0 || is_whole_house) && (is_collective() || is_office()) {
            self.flags |= SHARED;
        }
        self
    }

    /// Returns the dwelling with a five-bit digest of `hamlet`, the hash of the hamlet's name, so that equal house numbers in
    /// different hamlets can be told apart.
    pub(super) fn in_hamlet(self, hamlet: Option<u64>) -> Self {
        let mark = hamlet.map_or(0, |hamlet| (hamlet % 31 + 1) as u8) << HAMLET.trailing_zeros();
        Self { flags: self.flags | mark, ..self }
    }

    /// Returns whether the address is a whole care home, office or collective household.
    pub fn is_collective(self) -> bool {
        self.flags & SHARED != 0
    }

    /// Returns whether the address is a whole street, state farm or forestry bureau.
    pub fn is_wide(self) -> bool {
        self.flags & WIDE != 0
    }

    /// Returns whether the address's wording shows that its first number is a house number, not a village group.
    pub(super) fn is_of_house(self) -> bool {
        self.of_group == Some(false)
    }

    /// Returns whether two dwellings differ in a part that both addresses give, such as the hamlet, estate phase, building,
    /// unit or room.
    pub fn differs(self, other: Self) -> bool {
        let (left, right) = (self.counts, other.counts);
        // The 3 in 12号3-501 may be a building or a unit.
        let is_among = |few: [u16; 2], all: [u16; 2]| few.iter().all(|count| *count == 0 || all.contains(count));
        let by_counts = if (self.flags & other.flags & NAMED) != 0 || !(left.contains(&0) || right.contains(&0)) {
            differ(left[0], right[0]) || differ(left[1], right[1])
        } else {
            !is_among(left, right) && !is_among(right, left)
        };
        let by_stages = self.stages.into_iter().zip(other.stages).any(|(left, right)| differ(left.into(), right.into()));
        let by_kind = self.of_group.zip(other.of_group).is_some_and(|(left, right)| left != right);
        let by_hamlet = differ((self.flags & HAMLET).into(), (other.flags & HAMLET).into());
        by_counts || by_stages || by_kind || by_hamlet || differ(self.room, other.room)
    }
}

/// Returns whether both hashes are present (non-zero) and different.
pub fn differ(one: u16, other: u16) -> bool {
    one != 0 && other != 0 && one != other
}

fn count(digits: &str) -> u16 {
    short(value(digits))
}

/// Removes a housing estate's phase (二期) and section (A区) from an address, because they would be mistaken for a district or a
/// house. Returns the rest, and the hashes of phase and section (0 if absent).
pub(super) fn without_stages(address: &str) -> (Cow<'_, str>, [u8; 2]) {
    let (mut text, mut stages) = (Cow::Borrowed(address), [0; 2]);
    // Work from the end, so that earlier offsets stay valid after a removal.
    for (at, word) in address.rmatch_indices(STAGES) {
        let (Some(before), Some(after)) = (text.get(..at), text.get(at..).and_then(|rest| rest.strip_prefix(word))) else {
            continue;
        };
        let has_house = after.starts_with(|c: char| c.is_ascii_alphanumeric());
        let is_quarter = word == "区";
        let Some((name, mark)) = marked(before, is_quarter, has_house).filter(|_| has_house || after.is_empty()) else {
            continue;
        };
        stages[usize::from(is_quarter)] = mark.bytes().fold(0_u8, |sum, byte| sum.wrapping_mul(31).wrapping_add(byte)).max(1);
        let sign = if name.ends_with(|c: char| c.is_ascii_alphanumeric()) { "号" } else { "" };
        text = Cow::Owned(format!("{name}{sign}{after}"));
    }
    (text, stages)
}

/// Splits the label of a housing estate's phase (期) or section (区) from the end of `before`, the address text preceding that
/// suffix. Returns (remaining text, label), such as `A`, `2` for 二, or 东. Returns `None` if there is no label.
///
/// `is_quarter` means that the suffix is 区, and `has_house` that a house number follows it.
fn marked(before: &str, is_quarter: bool, has_house: bool) -> Option<(&str, String)> {
    let name = before.trim_end_matches(|c: char| c.is_ascii_alphanumeric());
    if name.len() < before.len() {
        return Some((name, before[name.len()..].trim_start_matches('0').to_owned()));
    }
    let name = before.trim_end_matches(DIGITS);
    if name.len() < before.len() {
        let counted = number(&before[name.len()..]).filter(|counted| !is_quarter || *counted <= MAX_SECTION)?;
        return Some((name, counted.to_string()));
    }
    let (at, mark) = before.char_indices().next_back()?;
    let name = &before[..at];
    // 铁东区 and 城西区 are districts, and a district has no house numbers.
    let is_side = || {
        matches!(mark, '东' | '南' | '西' | '北' | '中')
            && !["铁", "市", "市城"].iter().any(|end| name.ends_with(end))
            && (has_house || name.ends_with(['园', '苑', '城', '区', '村', '屯', '路', '街']))
    };
    (!is_quarter || is_side()).then(|| (name, mark.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strips_estate_phases_but_keeps_districts() {
        for text in ["万科城五区3栋", "万科城二期A区3栋", "万科城A区二期3栋", "万科城12期3栋", "万科城首期3栋", "万科城东区3栋"]
        {
            assert_eq!(without_stages(text).0, "万科城3栋", "{text}");
        }
        for text in ["铁东区", "铁西区3委5组", "郑州市二七区", "西宁市城东区", "高新北区", "五一小区3栋", "万科城一期紫台3栋"]
        {
            assert_eq!(without_stages(text), (Cow::Borrowed(text), [0; 2]), "{text}");
        }
        let mut sides = ["东", "南", "西", "北", "中"].map(|side| without_stages(&format!("万科城{side}区")).1);
        sides.sort_unstable();
        assert!(sides.windows(2).all(|pair| pair[0] != pair[1]));
    }
}
