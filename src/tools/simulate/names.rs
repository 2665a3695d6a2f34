//! Generates fictional names typical of Jilin.
//!
//! Common surnames and given names produce namesakes naturally. Korean names are common in Yanbian. Mongol and Manchu names
//! have middle dots. A few rare characters need four bytes in GB18030 and do not exist in GBK.

use super::random::Random;

/// An ethnic group, with its GB 3304 code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ethnicity {
    /// 汉族.
    Han,
    /// 蒙古族.
    Mongol,
    /// 朝鲜族.
    Korean,
    /// 满族.
    Manchu,
}

impl Ethnicity {
    /// Returns this ethnic group's two-digit code in the national standard GB 3304, such as `01` for Han.
    pub fn code(self) -> &'static str {
        match self {
            Self::Han => "01",
            Self::Mongol => "02",
            Self::Korean => "10",
            Self::Manchu => "11",
        }
    }

    /// Picks an ethnic group for a county at random. The shares are rounded from the prefecture's census.
    pub fn draw(county: &str, random: &mut Random) -> Self {
        let (korean, mongol, manchu) = match county {
            "220323" => (100, 50, 3_000),
            "220721" => (50, 1_000, 200),
            _ if county.starts_with("2224") => (3_500, 20, 300),
            _ => (200, 80, 350),
        };
        let draw = random.below(10_000);
        if draw < korean {
            Self::Korean
        } else if draw < korean + mongol {
            Self::Mongol
        } else if draw < korean + mongol + manchu {
            Self::Manchu
        } else {
            Self::Han
        }
    }
}

// Surnames with their weights.
#[rustfmt::skip]
const SURNAMES: [(&str, u64); 43] = [
    ("王", 90), ("李", 88), ("张", 85), ("刘", 70), ("赵", 40), ("孙", 36), ("于", 28), ("杨", 27), ("陈", 26), ("徐", 24),
    ("高", 22), ("马", 20), ("姜", 18), ("宋", 17), ("周", 17), ("郭", 16), ("吴", 16), ("韩", 14), ("丁", 12), ("董", 11),
    ("曲", 10), ("林", 10), ("朱", 10), ("胡", 9), ("吕", 9), ("何", 8), ("曹", 8), ("邹", 8), ("冯", 8), ("付", 7),
    ("傅", 3), ("战", 3), ("宫", 3), ("初", 3), ("逄", 2), ("丛", 2), ("迟", 2), ("鞠", 2), ("阎", 2),
    ("闫", 4), ("欧阳", 1), ("司徒", 1), ("上官", 1),
];
#[rustfmt::skip]
const KOREAN_SURNAMES: [(&str, u64); 12] = [
    ("金", 90), ("李", 60), ("朴", 55), ("崔", 40), ("郑", 20), ("姜", 14), ("赵", 12), ("尹", 10), ("张", 9), ("林", 8), ("许", 8), ("南", 4),
];
const MANCHU_SURNAMES: [(&str, u64); 8] =
    [("关", 30), ("佟", 15), ("那", 15), ("赫", 10), ("富", 8), ("瓜尔佳·", 2), ("爱新觉罗·", 1), ("叶赫那拉·", 1)];
#[rustfmt::skip]
const MONGOL_NAMES: [&str; 16] = [
    "巴图", "孟和", "敖其尔", "乌力吉", "哈斯", "宝音", "那顺", "朝鲁", "斯琴", "乌兰图雅", "其其格", "萨仁高娃", "娜仁托娅",
    "阿拉坦", "额尔敦", "呼和",
];
const KOREAN_FIRST: &str = "哲英明顺美成龙东春京光昌永正仁贞福海香";
const KOREAN_LAST_MEN: &str = "洙国浩男赫日学根哲植奎范镐";
const KOREAN_LAST_WOMEN: &str = "姬花玉淑子善爱兰今福顺女莲";
const OLD_MEN: &str = "德福财有生贵发才国军建志忠文武庆祥云海洪广玉树林春永金振殿连";
const OLD_WOMEN: &str = "秀桂玉淑凤英兰芝芳珍琴香云霞清荣素艳梅莲华花春";
const YOUNG_MEN: &str = "伟强磊洋勇超杰涛明刚鹏浩宇轩博文俊泽天佳旭晨阳子喆镕";
const YOUNG_WOMEN: &str = "丽娜静敏燕艳娟雪婷欣怡佳涵雨馨琪悦彤梓萱思诗可晴";
/// Characters that code page 936 lacks. All but the first need four bytes in GB18030. (The WHATWG GBK table has the first.)
const RARE: &str = "䶮𠮷㼆𤞤";
/// Pairs of characters with the same sound, used in both directions. This is the most common mistake of clerks who type by
/// ear.
#[rustfmt::skip]
const HOMOPHONES: [(char, char); 16] = [
    ('丽', '莉'), ('伟', '炜'), ('杰', '洁'), ('明', '铭'), ('英', '瑛'), ('华', '桦'), ('玲', '铃'), ('军', '钧'), ('艳', '燕'),
    ('芝', '枝'), ('珍', '贞'), ('志', '智'), ('祥', '翔'), ('洪', '宏'), ('晨', '辰'), ('付', '傅'),
];

/// Picks a surname for the ethnic group. Mongols use none, so it is empty for them.
pub fn surname(ethnicity: Ethnicity, random: &mut Random) -> &'static str {
    match ethnicity {
        Ethnicity::Han => random.weighted(&SURNAMES),
        Ethnicity::Korean => random.weighted(&KOREAN_SURNAMES),
        Ethnicity::Manchu if random.chance(5_000) => random.weighted(&MANCHU_SURNAMES),
        Ethnicity::Manchu => random.weighted(&SURNAMES),
        Ethnicity::Mongol => "",
    }
}

/// Generates a full name for a man or woman of this ethnic group. `birth_year` selects the naming style. `shared` is a
/// given-name character shared with a twin or sibling.
pub fn full(
    ethnicity: Ethnicity,
    surname: &str,
    man: bool,
    birth_year: i32,
    shared: Option<char>,
    random: &mut Random,
) -> String {
    match ethnicity {
        Ethnicity::Mongol => mongol(random),
        Ethnicity::Korean => {
            let last = if man { KOREAN_LAST_MEN } else { KOREAN_LAST_WOMEN };
            let first = shared.unwrap_or_else(|| random.character(KOREAN_FIRST));
            format!("{surname}{first}{}", random.character(last))
        }
        Ethnicity::Han | Ethnicity::Manchu => format!("{surname}{}", given(man, birth_year, shared, random)),
    }
}

fn mongol(random: &mut Random) -> String {
    let given = random.pick(&MONGOL_NAMES);
    if random.chance(4_000) { format!("{}·{given}", random.pick(&MONGOL_NAMES)) } else { given.to_owned() }
}

fn given(man: bool, birth_year: i32, shared: Option<char>, random: &mut Random) -> String {
    let list = match (man, birth_year < 1975) {
        (true, true) => OLD_MEN,
        (true, false) => YOUNG_MEN,
        (false, true) => OLD_WOMEN,
        (false, false) => YOUNG_WOMEN,
    };
    let last = if random.chance(30) { random.character(RARE) } else { random.character(list) };
    match shared {
        Some(first) => format!("{first}{last}"),
        None if random.chance(2_500) => last.to_string(),
        None => format!("{}{last}", random.character(list)),
    }
}

/// Replaces one character of the name with a homophone. Returns `None` if the name has no commonly confused character.
pub fn homophone(name: &str) -> Option<String> {
    for (left, right) in HOMOPHONES {
        if name.contains(left) {
            return Some(name.replacen(left, &right.to_string(), 1));
        }
        if name.contains(right) {
            return Some(name.replacen(right, &left.to_string(), 1));
        }
    }
    None
}

/// Returns the name as a GBK system stores it. Unsupported characters become a look-alike or a question mark.
pub fn in_gbk(name: &str) -> String {
    name.chars()
        .map(|character| match character {
            '䶮' => '龑',
            '𠮷' => '吉',
            '㼆' | '𤞤' => '?',
            other => other,
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_list_fits_its_encodings() {
        for text in [OLD_MEN, OLD_WOMEN, YOUNG_MEN, YOUNG_WOMEN, KOREAN_FIRST, KOREAN_LAST_MEN, KOREAN_LAST_WOMEN] {
            assert!(!encoding_rs::GBK.encode(text).2, "{text} has a character outside GBK");
        }
        for character in RARE.chars() {
            let name = character.to_string();
            assert!(!encoding_rs::GB18030.encode(&name).2);
            assert!(in_gbk(&name) != name && !encoding_rs::GBK.encode(&in_gbk(&name)).2, "{character}");
        }
    }

    #[test]
    fn homophones_go_both_ways() {
        assert_eq!(homophone("李丽").as_deref(), Some("李莉"));
        assert_eq!(homophone("李莉").as_deref(), Some("李丽"));
        assert_eq!(homophone("王强"), None);
    }

    #[test]
    fn a_third_of_yanbian_is_korean() {
        let mut random = Random::new(1, "people", 0);
        let koreans = (0..10_000).filter(|_| Ethnicity::draw("222401", &mut random) == Ethnicity::Korean).count();
        assert!((3_200..3_800).contains(&koreans), "{koreans}");
    }
}
