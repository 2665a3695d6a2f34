//! Similarity of personal names, including homophones, look-alike characters and missing characters.

mod letters;

use super::Level;
use crate::linkage::value::{
    kin::{hints_at_another, is_child_prefix, may_denote_relative},
    name::{Name, UNREAD, WILD, has_other_sound, is_pinyin, is_rare, look_alike, parts_of},
};
use letters::{in_letters, in_two_scripts};

/// Similarity levels of names, best first.
pub const NAME: [&str; 11] = [
    "equal",
    "homophone",
    "look-alike",
    "swapped",
    "wild",
    "letters",
    "dropped",
    "one-character",
    "given-name",
    "surname",
    "none",
];
const EQUAL: Level = 0;
const HOMOPHONE: Level = 1;
const LOOK_ALIKE: Level = 2;
const IN_ANOTHER_ORDER: Level = 3;
const PARTLY_UNKNOWN: Level = 4;
const LETTERS: Level = 5;
const DROPPED: Level = 6;
const ONE_CHARACTER: Level = 7;
const GIVEN_NAME: Level = 8;
const SURNAME: Level = 9;
const NONE: Level = 10;

/// Names with at least this many characters may have several typos, as Uighur, Mongolian and foreign names do when
/// transcribed by ear.
const LONG: usize = 5;
/// One typo is tolerated per this many characters of a long name.
const CHARS_PER_TYPO: usize = 3;
/// Minimum width, in characters, of a column that truncates names.
const MIN_TRUNCATED_LEN: usize = 8;

/// Counts from a position-by-position comparison of two names of equal length.
#[derive(Default)]
struct Pairs {
    same: usize,
    wild: usize,
    homophones: usize,
    look_alikes: usize,
    others: usize,
    /// Position of the last mismatch.
    last: usize,
    /// Number of mismatches before the first dot, in names that have one.
    before_dot: usize,
}

/// Returns the similarity level of two names. Returns `None` if too little of one is known, or their scripts cannot be
/// compared.
pub(super) fn compare(one: &Name, other: &Name) -> Option<Level> {
    if one.kin != other.kin {
        return Some(if one.may_describe_the_child_of(other) { DROPPED } else { NONE });
    }
    if one.term == other.term {
        // Partial names can be equal by chance, and a whole family shares a surname.
        return (!one.is_surname()).then(|| if one.is_partial() { PARTLY_UNKNOWN } else { EQUAL });
    }
    // A former name counts as nearly equal, but the vetoes for similar names still apply.
    if one.former == other.term || other.former == one.term {
        return Some(HOMOPHONE);
    }
    let level = match (one.is_latin(), other.is_latin()) {
        (false, false) if one.is_surname() && other.is_surname() => (one.sounds != other.sounds).then_some(NONE),
        (false, false) => in_characters(one, other),
        (true, true) => Some(in_letters(one, other)),
        _ if one.sorted == other.sorted && one.sorted != 0 => Some(LETTERS),
        (true, false) => in_two_scripts(one, other),
        (false, true) => in_two_scripts(other, one),
    };
    level.max(as_a_relative(one, other)).max(as_a_relative(other, one))
}

/// Returns a low similarity level if `long` seems to name a relative of `short`: it is a different spelling of `short` followed
/// by a kinship term, such as 之子 (son of). Returns `None` otherwise, including when `long` starts with exactly `short`. The
/// level is the same as it would be with an identical spelling.
fn as_a_relative(short: &Name, long: &Name) -> Option<Level> {
    let (name, rest) = long.split_after_prefix(short).filter(|_| !long.chars.starts_with(&short.chars))?;
    let is_hint = matches!(rest, ['子' | '女', ..])
        || (!long.has_parts() && name.len() < MIN_TRUNCATED_LEN && hints_at_another(name, rest));
    if may_denote_relative(rest) { Some(NONE) } else { is_hint.then_some(SURNAME) }
}

fn in_characters(one: &Name, other: &Name) -> Option<Level> {
    let level = if one.chars.len() == other.chars.len() { of_one_length(one, other) } else { of_two_lengths(one, other) }?;
    let is_spelt = level >= ONE_CHARACTER && (one.spells_a_part(other) || other.spells_a_part(one));
    Some(if is_spelt { LETTERS } else { level })
}

fn of_one_length(one: &Name, other: &Name) -> Option<Level> {
    let pairs = pairs(one, other);
    if pairs.others == 0 {
        return match pairs {
            Pairs { wild: 1.., same, homophones, .. } if same + homophones < 2 => None,
            Pairs { wild: 1.., .. } => Some(PARTLY_UNKNOWN),
            Pairs { look_alikes: 1.., .. } => Some(LOOK_ALIKE),
            _ => Some(HOMOPHONE),
        };
    }
    if one.sorted == other.sorted && one.sorted != 0 {
        return Some(IN_ANOTHER_ORDER);
    }
    let length = one.chars.len();
    if pairs.same + pairs.homophones + pairs.look_alikes == 0 {
        return Some(by_surname(one, other));
    }
    Some(match pairs.others {
        1 if pairs.last == 0 && length < LONG => GIVEN_NAME,
        // This includes a one-character given name. With an equal ID number it is an ordinary typo.
        1 => ONE_CHARACTER,
        // Brothers share everything after the dot, so that part's length does not excuse mismatches in a short name before
        // it.
        _ if pairs.before_dot > 1 && one.length_before_dot().max(other.length_before_dot()) < LONG => by_surname(one, other),
        others if length >= LONG && others <= length / CHARS_PER_TYPO => ONE_CHARACTER,
        _ => by_surname(one, other),
    })
}

fn pairs(one: &Name, other: &Name) -> Pairs {
    let mut pairs = Pairs::default();
    for (index, (left, right)) in one.chars.iter().zip(&other.chars).enumerate() {
        let sounds = (one.sounds[index], other.sounds[index]);
        let are_pinyin = is_pinyin(sounds.0) && is_pinyin(sounds.1);
        let count = match (left, right) {
            _ if left == right && *left != WILD => &mut pairs.same,
            _ if are_pinyin && sounds.0 == sounds.1 => &mut pairs.homophones,
            (&WILD, c) if are_pinyin && has_other_sound(*c, sounds.0) => &mut pairs.homophones,
            (c, &WILD) if are_pinyin && has_other_sound(*c, sounds.1) => &mut pairs.homophones,
            // A character that one system typed in pinyin is one that the other cannot encode either.
            (&WILD, &WILD) if is_pinyin(sounds.0) != is_pinyin(sounds.1) => &mut pairs.homophones,
            (&WILD, &WILD) if !are_pinyin => &mut pairs.wild,
            (&WILD, c) | (c, &WILD) if !are_pinyin && is_rare(*c) => &mut pairs.homophones,
            (&WILD, _) | (_, &WILD) if !are_pinyin => &mut pairs.wild,
            _ if sounds.0 == sounds.1 => &mut pairs.homophones,
            _ if has_other_sound(*left, sounds.1) || has_other_sound(*right, sounds.0) => &mut pairs.homophones,
            _ if look_alike(*left, *right) => &mut pairs.look_alikes,
            _ => {
                pairs.last = index;
                pairs.before_dot += usize::from(index < one.length_before_dot().max(other.length_before_dot()));
                &mut pairs.others
            }
        };
        *count += 1;
    }
    pairs
}

fn of_two_lengths(one: &Name, other: &Name) -> Option<Level> {
    let (short, long) = if one.chars.len() < other.chars.len() { (one, other) } else { (other, one) };
    let length = short.chars.len();
    if length == 1 {
        // Only a surname: the rest of the name could not be encoded.
        return match long.chars[1..] {
            _ if short.chars[0] == WILD => None,
            _ if short.chars[0] != long.chars[0] => {
                (long.sounds[0] != UNREAD && long.sounds[0] != short.sounds[0]).then_some(NONE)
            }
            [missing] if missing != WILD && is_rare(missing) => Some(PARTLY_UNKNOWN),
            _ => None,
        };
    }
    if let Some(long) = long.without_lost_dot(short) {
        return of_one_length(short, &long);
    }
    if is_in_parts(short, long) {
        return Some(LOOK_ALIKE);
    }
    if long.chars.starts_with(&short.chars) {
        return Some(compare_with_suffix(short, long));
    }
    // The person's own name in homophones or with one typo, with the father's name omitted.
    if long.ends_after(length) && !short.is_partial() {
        match short.sounds.iter().zip(&long.sounds).filter(|(one, other)| one != other).count() {
            0 => return Some(DROPPED),
            1 if length >= CHARS_PER_TYPO => return Some(ONE_CHARACTER),
            _ => {}
        }
    }
    if long.chars.strip_suffix(short.chars.as_slice()).is_some_and(is_child_prefix) {
        return Some(NONE);
    }
    if let Some(level) = compare_around_placeholder(short, long) {
        return level;
    }
    if let Some(missing) = lacking(&short.sounds, &long.sounds) {
        // 沈帆 versus 沈凡琳 would need two typos at once, and is more likely a sister.
        let is_rest = || {
            short
                .chars
                .iter()
                .zip(long.chars[..missing].iter().chain(&long.chars[missing + 1..]))
                .all(|(one, other)| one == other || *one == WILD || *other == WILD)
        };
        return Some(if is_rest() { missing_one(long.chars[missing]) } else { ONE_CHARACTER });
    }
    // The part after the dot may be the person's own name or the father's. Only an ID number can tell.
    if long.chars.ends_with(&short.chars) {
        return Some(ONE_CHARACTER);
    }
    let max_typos = long.chars.len() / CHARS_PER_TYPO;
    let is_long = length >= LONG && long.chars.len() - length <= max_typos;
    if is_long && strsim::generic_levenshtein(&short.sounds, &long.sounds) <= max_typos {
        return Some(ONE_CHARACTER);
    }
    Some(by_surname(one, other))
}

/// Returns the similarity level of two names, where `long` must start with `short`. The extra characters decide. A kinship term
/// suggests a relative and rates low. A repetition, an omitted clan name or truncation by a narrow column rates as a shortened
/// form of the same name.
fn compare_with_suffix(short: &Name, long: &Name) -> Level {
    let length = short.chars.len();
    match &long.chars[length..] {
        // The name was typed twice, or a son has the same name as his father.
        rest if rest == short.chars.as_slice() => DROPPED,
        // Many Korean women's names end like this, so it may be her own name if all else matches.
        ['子' | '女', ..] => SURNAME,
        rest if may_denote_relative(rest) => NONE,
        // A father's or clan name after the own name is often omitted, and narrow columns truncate.
        _ if long.ends_after(length) || length >= MIN_TRUNCATED_LEN => DROPPED,
        rest if hints_at_another(&short.chars, rest) => SURNAME,
        [missing] => missing_one(*missing),
        // 斯琴 and 斯琴高娃 are different names, and may belong to sisters.
        _ => ONE_CHARACTER,
    }
}

/// Returns whether `long` writes a rare character of `short` as its components, such as 王吉吉 for 王喆.
fn is_in_parts(short: &Name, long: &Name) -> bool {
    let at = short.chars.iter().zip(&long.chars).take_while(|(one, other)| one == other).count();
    let [rare, rest @ ..] = &short.chars[at..] else { return false };
    parts_of(*rare).any(|parts| parts.chars().chain(rest.iter().copied()).eq(long.chars[at..].iter().copied()))
}

/// Returns the similarity level of two names that differ only in that one lacks the character `missing`. A rare character is
/// penalised less, because old systems cannot encode it.
fn missing_one(missing: char) -> Level {
    if missing != WILD && is_rare(missing) { HOMOPHONE } else { DROPPED }
}

/// Compares `short`, a name with a placeholder for unreadable characters, with the longer name `long`. Returns `None` if there
/// is no placeholder, or `long` does not fit the characters around it.
///
/// Returns `Some(Some(level))` if the placeholder stands for two characters and at least two others match. Returns `Some(None)`
/// if the names fit but too little is left to compare. A trailing placeholder cannot stand for more than two characters, which
/// would be a kinship term, unless `long` has several parts.
fn compare_around_placeholder(short: &Name, long: &Name) -> Option<Option<Level>> {
    let gap = short.chars.iter().zip(&short.sounds).position(|(c, sound)| *c == WILD && !is_pinyin(*sound))?;
    let after_gap = short.chars.len() - gap - 1;
    let is_two = long.chars.len() == short.chars.len() + 1;
    let is_same =
        |mine: usize, theirs: usize| short.chars[mine] == long.chars[theirs] || short.sounds[mine] == long.sounds[theirs];
    let is_around = (is_two || gap == 0 || after_gap > 0 || long.has_parts())
        && (0..gap).all(|at| is_same(at, at))
        && (1..=after_gap).all(|back| is_same(short.chars.len() - back, long.chars.len() - back));
    is_around.then_some((is_two && gap + after_gap >= 2).then_some(PARTLY_UNKNOWN))
}

/// Returns the position of the syllable that the shorter name lacks, if that is the only difference.
fn lacking(short: &[u16], long: &[u16]) -> Option<usize> {
    let same = short.iter().zip(long).take_while(|(one, other)| one == other).count();
    (long.len() == short.len() + 1 && short[same..] == long[same + 1..]).then_some(same)
}

fn by_surname(one: &Name, other: &Name) -> Level {
    if one.chars.first() == other.chars.first() { SURNAME } else { NONE }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(one: &str, other: &str, expected: Option<&str>) {
        let (left, right) = (Name::read(one).unwrap(), Name::read(other).unwrap());
        for (left, right) in [(&left, &right), (&right, &left)] {
            assert_eq!(compare(left, right).map(|level| NAME[usize::from(level)]), expected, "{one} {other}");
        }
    }

    #[test]
    fn rates_every_name_similarity_level() {
        check("张国强", "張國強", Some("equal"));
        check("王丽欣", "王丽馨", Some("homophone"));
        check("王晴", "王睛", Some("look-alike"));
        check("李己", "李末", Some("one-character"));
        check("王士强", "王土强", Some("look-alike"));
        check("张国强", "国强张", Some("swapped"));
        check("张?强", "张国强", Some("wild"));
        check("张?", "张强", None);
        check("张国?", "张国喆", Some("homophone"));
        check("Zhang Guoqiang", "张国强", Some("letters"));
        check("GUOQIANG ZHANG", "张国强", Some("letters"));
        check("Zhang Guoqian", "Zhang Guoqiang", Some("one-character"));
        check("Zhang Guoqxang", "张国强", Some("one-character"));
        check("Zhang Wei", "张国强", Some("surname"));
        check("Wang Wei", "Li Wei", Some("given-name"));
        check("Wang Fang", "Li Wei", Some("none"));
        check("张强", "张国强", Some("dropped"));
        check("沈帆", "沈凡琳", Some("one-character"));
        check("张国强", "张国伟", Some("one-character"));
        check("张国强", "刘国强", Some("given-name"));
        check("张国强", "张小梅", Some("surname"));
        check("张国强", "李小梅", Some("none"));
    }

    #[test]
    fn handles_characters_that_could_not_be_encoded() {
        check("梁qi", "梁琦", Some("homophone"));
        check("梁qi", "梁伟", Some("one-character"));
        check("曾士zhen", "曾士祯", Some("homophone"));
        check("曾士", "曾士祯", Some("homophone"));
        check("赵欣", "赵倩欣", Some("homophone"));
        check("赵xin", "赵欣倩", Some("homophone"));
        // A different character next to the missing one: these are two brothers.
        check("赵信", "赵欣倩", Some("one-character"));
        check("孙信sheng", "孙信晟", Some("homophone"));
        check("卢?", "邓军", Some("none"));
        check("赵?xuan", "赵子瑄", Some("wild"));
        check("赵xuan", "赵瑄", Some("homophone"));
        check("李", "李䶮", Some("wild"));
        check("李", "李伟", None);
        check("李", "王䶮", Some("none"));
        check("王吉吉", "王喆", Some("look-alike"));
        check("刘方方土宇", "刘堃宇", Some("look-alike"));
        check("王双吉", "王喆", Some("look-alike"));
        check("王吉祥", "王喆", Some("surname"));
        check("欧?强", "欧阳国强", Some("wild"));
    }

    #[test]
    fn a_surname_alone_can_only_rule_out_a_match() {
        check("王先生", "王先生", None);
        check("王某某", "王建国", None);
        check("张大娘", "章女士", None);
        check("老王", "李建国", Some("none"));
        check("老王", "老李", Some("none"));
    }

    #[test]
    fn a_masked_name_conflicts_only_in_its_visible_characters() {
        check("萧**", "肖金超", None);
        check("阎某", "闫娟", None);
        check("史某某", "*英", None);
        check("****格", "乌兰其其格", None);
        check("乌***格", "乌兰其其格", None);
        check("阿**", "阿依古丽·买买提", None);
        check("****花", "乌兰其其格", Some("none"));
        check("王**", "王丽监护人", Some("surname"));
    }

    #[test]
    fn a_stated_former_name_matches() {
        check("李婷(曾用名:李淑兰)", "李淑兰", Some("homophone"));
        check("李婷（原名李淑兰）", "李婷", Some("equal"));
        check("李婷(曾用名李淑兰)", "李淑兰之女", Some("none"));
    }

    #[test]
    fn characters_with_two_readings_match_either() {
        check("CENG GUOQIANG", "曾国强", Some("letters"));
        check("王长英", "王常英", Some("homophone"));
        check("热依汗·阿不都拉", "热依汗·阿卜都拉", Some("homophone"));
        check("王朝英", "王昭英", Some("homophone"));
        check("WANG CHANGYING", "王长英", Some("letters"));
        check("WANG ZHANGYING", "王长英", Some("letters"));
        check("ZHAOHUI WANG", "王朝辉", Some("letters"));
        check("YUE JIANHUA", "乐建华", Some("letters"));
        check("CHONG JIANHUA", "种建华", Some("letters"));
        check("JIN SHUNYU", "金淑女", Some("letters"));
        check("QIANOUYANG", "欧阳倩", Some("letters"));
        // A reading specific to a surname does not apply to a given name. A reading accepted for Latin letters does not apply
        // between characters.
        check("WANG CHONG", "王种", Some("one-character"));
        check("种建华", "崇建华", Some("given-name"));
        check("王长英", "王章英", Some("one-character"));
    }

    #[test]
    fn a_partly_pinyin_name_is_read_like_a_fully_pinyin_one() {
        check("ceng国强", "曾国强", Some("letters"));
        check("王pingan", "王平安", Some("letters"));
        check("王yue", "王玉娥", Some("letters"));
        check("王pingan", "王平", Some("surname"));
        check("ceng国强", "曾国伟", Some("none"));
        check("wang西安", "王先", Some("none"));
    }

    #[test]
    fn simplifying_a_character_keeps_its_sound() {
        check("WANG QIAN", "王乾", Some("letters"));
        check("李han东", "李捍东", Some("homophone"));
        check("王乾", "王干", Some("look-alike"));
        check("王乾", "王甘", Some("one-character"));
    }

    #[test]
    fn long_names_and_kinship_suffixes_are_not_matched_loosely() {
        check("艾力·买买提", "艾尼·买买提", Some("one-character"));
        check("艾力·买买提", "艾力", Some("dropped"));
        check("阿依古莉·热娜", "阿依古丽", Some("dropped"));
        check("艾力·买买提", "买买提", Some("one-character"));
        check("阿依古丽·买买提", "古丽·买买提", Some("one-character"));
        check("斯琴", "斯琴高娃", Some("one-character"));
        check("吐尔逊·艾合买提", "图尔荪·艾海买提", Some("one-character"));
        check("吐尔逊", "图尔荪·艾海买提", Some("one-character"));
        check("阿布都热依木", "阿不都热衣木", Some("homophone"));
        check("王丽之长子", "王丽之次子", Some("none"));
        check("王丽", "王丽之子", Some("none"));
        check("王丽", "王丽子", Some("surname"));
        check("王丽", "王丽婴", Some("none"));
        check("王丽", "王丽B", Some("none"));
        check("王丽", "王丽_婴", Some("none"));
        for text in ["王丽华宝", "王丽华毛", "王丽华监护人", "王丽华家长", "王丽华脐血", "王丽华一胎"]
        {
            check("王丽华", text, Some("surname"));
        }
        check("王丽", "王丽宝", Some("dropped"));
        check("欧阳金", "欧阳金宝", Some("dropped"));
        check("葛建国", "葛建国男", Some("dropped"));
        for remark in ["已迁出", "已办", "学生", "组长", "孤儿"] {
            check("王子涵", &format!("王子涵{remark}"), Some("one-character"));
        }
        check("王丽", "王丽华", Some("dropped"));
        check("王丽", "王丽王丽", Some("dropped"));
        check("王子涵", "王子涵王子涵", Some("dropped"));
    }

    /// If the kinship term counted as a dropped character, a newborn would be matched with its mother.
    #[test]
    fn a_kinship_term_counts_after_any_spelling_of_the_name() {
        for mother in ["潘sheng2霞", "潘sheng霞", "潘?霞", "潘昇?", "潘昇xia", "潘升霞", "PAN SHENGXIA"] {
            for (term, level) in
                [("婴", "none"), ("B", "none"), ("之女", "none"), ("宝宝", "none"), ("女", "surname"), ("毛", "surname")]
            {
                check(mother, &format!("潘昇霞{term}"), Some(level));
            }
        }
        check("潘昇霞", "潘sheng霞婴", Some("none"));
        check("王?", "王建夫", None);
        check("欧阳?", "欧阳建夫", Some("wild"));
        check("王li", "王丽宝", Some("dropped"));
    }

    #[test]
    fn a_wrong_symbol_may_replace_the_middle_dot() {
        for name in ["艾力?买买提", "艾力??买买提", "艾力●买买提", "艾力\u{fffd}买买提", "艾利?买买提"]
        {
            check(name, "艾力·买买提", Some("homophone"));
        }
        check("艾尼?买买提", "艾力·买买提", Some("one-character"));
        check("艾力?·买买提", "艾力·买买提", Some("dropped"));
        check("张*强", "张·强", Some("dropped"));
    }

    #[test]
    fn compares_foreign_names_in_two_scripts() {
        check("KIM MINJUN", "金民俊", None);
        check("IVANOV SERGEI", "谢尔盖", None);
        check("KIM MINJUN", "Minjun Kim", Some("swapped"));
        check("KIM MINJUN", "KIMMINJUN", Some("equal"));
        check("MINJUN KIM", "KIMMINJUN", Some("swapped"));
        check("KIM MINJUN", "KIM MINJUNG", Some("one-character"));
        check("KIM MINJUN", "PARK JISUNG", Some("none"));
    }
}
