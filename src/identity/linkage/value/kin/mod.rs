//! Parses names that describe a person as someone's relative: 王丽之子, 李国强(妻), 赵敏女儿.
//!
//! Hospitals register newborns this way, and offices register relatives whose papers they did not see. The record is about
//! the relative, not about the named person.

mod affixes;
mod mark;
mod relation;

pub use affixes::{adds_a_relative, hints_at_another, is_child_prefix, may_denote_relative};
pub use mark::OrdinalMark;
pub use relation::Kinship;

use super::{
    remark::strip_word_prefix,
    title::{FREQUENT, begins_with_surname, is_compound},
};
use model::china::text::is_ideograph;
use relation::{CHILD, DAUGHTER, ENDS, SEX, SON, WIFE, WOMAN, distant, numbered, parse_term, trim_connector, unlisted_relation};

/// Maximum number of characters parsed, including remarks. Each bracket rescans the rest of the string.
const MAX_CHARS: usize = 200;
/// Characters after 之 in Japanese given names, as in 芥川龙之介.
const JAPANESE: &str = "介助进丞";
/// Words for a newborn that hospitals write before the mother's name.
const NEWBORN: [&str; 12] =
    ["新生儿", "婴儿", "男婴", "女婴", "早产儿", "足月儿", "胎儿", "双胎", "死胎", "死婴", "婴·", "宝宝·"];
/// Labels before a parent's name under which a child is registered. 母 alone is a surname.
const PARENT: [&str; 12] =
    ["母·", "父·", "母亲姓名", "父亲姓名", "母亲", "父亲", "其母亲", "其父亲", "其母", "其父", "妈妈·", "爸爸·"];
/// Terms for non-family relationships. Roles that the named person may have herself, such as 保姆 or 同学, are excluded.
const CLOSE: &str = "邻居 朋友 同事 战友 工友 室友 老乡 男友 女友 男朋友 女朋友 未婚夫 未婚妻 亲家";
/// Characters that form real names with 小子, 丫头 or 姑娘. Old rural residents are registered like this: 吴二小子.
const CALLED: &str = "大二三四五六七八九小老黑白胖";

/// Splits a name such as 王丽之子 into the named person (王丽) and the relative whom the record is about (son). A plain name gives
/// `Kinship::OWN`. All brackets must already be normalised to `(` and `)`.
pub(super) fn read(mut chars: Vec<char>) -> (Vec<char>, Kinship) {
    chars.truncate(MAX_CHARS);
    let counted = mark::mark_readings(&chars).find_map(|(range, order)| {
        let (name, kin) = without_order([&chars[..range.start], &chars[range.end..]].concat());
        (kin.with_ordinal(order) != kin).then(|| (name, kin.with_ordinal(order)))
    });
    counted.unwrap_or_else(|| without_order(chars))
}

/// Splits a name such as 王丽之子 into the named person (王丽) and the relation of the record's subject to them (son). A plain name
/// gives `Kinship::OWN`. Unlike [`read`], it does not handle a birth order mark that is separate from the kinship term.
fn without_order(mut chars: Vec<char>) -> (Vec<char>, Kinship) {
    while let Some(start) = chars.iter().position(|c| *c == '(') {
        let inside = chars[start + 1..].split(|c| *c == ')').next().unwrap_or_default();
        let end = chars.len().min(start + inside.len() + 2);
        if let Some(found) = around_brackets(&chars[..start], inside, outside(&chars[end..])) {
            return found;
        }
        chars.drain(start..end);
    }
    chars.retain(|c| *c != ')');
    if chars.iter().all(char::is_ascii) { in_letters(chars) } else { in_words(chars) }
}

/// Interprets the bracketed remark `inside` of a name as a family relation, as in 李国强(妻), and returns (name, relation).
/// `before` and `after` are the text around the brackets. Returns `None` if the remark is only about the named person.
fn around_brackets(before: &[char], inside: &[char], after: Vec<char>) -> Option<(Vec<char>, Kinship)> {
    // After a kinship term, any further remark is about that same relative.
    if !before.is_empty() && !in_words(before.to_vec()).1.is_own() {
        return None;
    }
    let meant = match inside {
        ['男'] => Some(Kinship(SEX | SON)),
        ['女'] => Some(Kinship(SEX | WOMAN | DAUGHTER)),
        ['B', '1'..='9'] => Some(Kinship(CHILD).with_ordinal(numbered(inside).1)),
        ['之', word @ ..] if !word.is_empty() => parse_term(inside).or_else(|| Some(unlisted_relation(word))),
        _ if is_about_another(before, inside) => Some(unlisted_relation(inside)),
        _ => parse_term(inside).or_else(|| distant(inside)).or_else(|| only_in_brackets(inside)),
    };
    match meant {
        // 王丽(女)之子: the text after the bracket is a kinship term, not a name.
        Some(_) if !before.is_empty() && matches!(after.as_slice(), ['之' | '的', _, ..]) => None,
        // 李国强(妻)王芳: her own name follows the bracket.
        Some(_) if !before.is_empty() && count(&after) >= 2 => Some((after, Kinship::OWN)),
        Some(kin) if before.is_empty() => Some((after, kin)),
        Some(kin) => Some((trim_connector(before).to_vec(), kin)),
        // 王丽(男婴,早产)已转院: everything else is a hospital note.
        None if !before.is_empty() && is_of_newborn(inside) => Some((trim_connector(before).to_vec(), Kinship(CHILD))),
        // (王丽)之子.
        None if before.is_empty() && matches!(after.as_slice(), ['之' | '的', _, ..]) => {
            Some(in_words([inside, after.as_slice()].concat())).filter(|(_, kin)| !kin.is_own())
        }
        // 孙(吉吉) is the name 孙喆, not a grandchild.
        None => parse_term(before).filter(|_| count(inside) >= 2 && before != ['孙']).map(|kin| (inside.to_vec(), kin)),
    }
}

/// Returns whether a bracketed `remark` after `name` says that the record is about another person, as in 李国强(死者王丽). It is then
/// unclear whose ID number is given, and a death must not end the benefits of the person who reported it.
fn is_about_another(name: &[char], remark: &[char]) -> bool {
    let labels = &super::words::WORDS.labels;
    let mut named = labels.subject.iter().chain(&labels.after_other_name).filter_map(|label| strip_word_prefix(remark, label));
    !name.is_empty()
        && named.any(|other| is_plain_name(other) && !matches!(other.strip_prefix(name), Some([] | ['领' | '办' | '签'])))
}

/// Returns whether `rest`, the text after 的 in a name, continues a transcribed name, as in 马依的日斯 or 于苏的克·艾力, so that 的 is not a
/// possessive.
fn continues_transcription(rest: &[char]) -> bool {
    rest.contains(&'·') || rest.first().is_some_and(|c| "日里力斯克尔勒丽".contains(*c))
}

/// Returns whether the characters are just a common surname and a given name.
pub(super) fn is_plain_name(chars: &[char]) -> bool {
    matches!(chars.len(), 2 | 3) && begins_with_surname(chars) && chars.iter().all(|c| is_ideograph(*c))
}

/// Parses the contents of a bracket in a name as a relation to the named person, or returns `None`. It covers the terms that
/// count only inside brackets:
///
/// - words that could otherwise end a real name, as in 迈克尔WILSON
/// - words that say on whose behalf the name is used
/// - clerks' phrasings such as 系其子, 患者家属 and 老伴儿
fn only_in_brackets(inside: &[char]) -> Option<Kinship> {
    match inside {
        [.., '冒' | '借', '用'] if !inside.contains(&'被') => return parse_term(&['非', '本', '人']),
        [word @ .., '用' | '儿'] | [word @ .., '看', '病'] | ['系' | '是', word @ ..] | ['患', '者', word @ ..]
            if parse_term(word).is_some() =>
        {
            return parse_term(word);
        }
        _ => {}
    }
    match inside.iter().filter(|c| **c != ' ').collect::<String>().as_str() {
        "SON" | "BOY" | "BABYBOY" | "男胎" => Some(Kinship(SON)),
        "DAUGHTER" | "GIRL" | "BABYGIRL" | "女胎" => Some(Kinship(DAUGHTER)),
        "母亲姓名" | "母名" | "待产儿" | "新生" | "未出生" | "遗腹子" | "脐血" | "脐带血" | "待取名" => {
            Some(Kinship(CHILD))
        }
        "借卡" | "借证" | "冒名" | "顶名" | "冒名顶替" | "非患者" => parse_term(&['非', '本', '人']),
        "未亡人" => Some(Kinship(SEX | WOMAN | WIFE)),
        "引产儿" | "死产" | "死产儿" => parse_term(&['死', '胎']),
        "SPOUSE" => parse_term(&['配', '偶']),
        word if CLOSE.split(' ').any(|close| close == word) => Some(unlisted_relation(inside)),
        _ => None,
    }
}

fn is_of_newborn(remark: &[char]) -> bool {
    let remark: String = remark.iter().collect();
    // 新生儿科 is a department, and 新生儿黄疸 is a diagnosis.
    let is_alone = |rest: &str| !rest.starts_with(|c| is_ideograph(c) && !"男女".contains(c));
    let mentions = |word: &&str| remark.split_once(word).is_some_and(|(_, rest)| is_alone(rest));
    !remark.contains(['母', '妇', '父'])
        && ["新生儿", "男婴", "女婴", "早产儿", "足月儿", "未取名", "未起名"].iter().any(mentions)
}

/// Returns the characters outside brackets.
fn outside(chars: &[char]) -> Vec<char> {
    let mut depth = 0_u32;
    let keep = |c: &char| {
        depth = match c {
            '(' => depth + 1,
            ')' => depth.saturating_sub(1),
            _ => return depth == 0,
        };
        false
    };
    chars.iter().copied().filter(keep).collect()
}

/// Returns whether the characters are a real name that only resembles a description of a relative, such as 王之双. Misreading it
/// would take away its bearer's ID number, which hospitals use for lookups.
fn is_real_name(chars: &[char]) -> bool {
    match chars {
        // 王之双 is a name, but 王之女 is a hospital's shorthand.
        [_, '之', last] => !"子女婴父母夫妻".contains(*last),
        // 张王之涵 has the surnames of both parents.
        [_, second, '之', last] => FREQUENT.contains(*second) && parse_term(&[*last]).is_none(),
        [_, which, '小', '子'] | [_, which, '丫', '头'] | [_, which, '姑', '娘'] => CALLED.contains(*which),
        _ => false,
    }
}

fn in_words(chars: Vec<char>) -> (Vec<char>, Kinship) {
    if is_real_name(&chars) {
        return (chars, Kinship::OWN);
    }
    if let Some(at) = chars.iter().rposition(|c| matches!(c, '之' | '的')).filter(|at| *at > 0) {
        let rest = &chars[at + 1..];
        if let Some(kin) = parse_term(rest) {
            return (trim_connector(&chars[..at]).to_vec(), kin);
        }
        // 王丽之子张小宝: the person's own name follows the kinship term.
        let own = (1..=3).rev().find(|length| count(rest) >= length + 2 && parse_term(&rest[..*length]).is_some());
        if let Some(length) = own {
            return (rest[length..].to_vec(), Kinship::OWN);
        }
        // In a real name, 之 comes last or directly after the surname. 的 may be a syllable of a transcribed name.
        let is_named = count(&chars[..at]) >= 2 && !is_compound(&chars[..at]);
        let is_possessive =
            chars[at] == '之' || (is_plain_name(&chars[..at]) && count(rest) >= 2 && !continues_transcription(rest));
        if is_possessive && is_named && rest.first().is_some_and(|c| is_ideograph(*c) && !JAPANESE.contains(*c)) {
            return (trim_connector(&chars[..at]).to_vec(), unlisted_relation(rest));
        }
    }
    if let Some((name, kin)) = parse_newborn_prefix(&chars) {
        return (name.to_vec(), kin);
    }
    if let Some(found) = parse_latin_marker(&chars) {
        return found;
    }
    if !chars.last().is_some_and(|last| ENDS.contains(*last)) {
        return (chars, Kinship::OWN);
    }
    // Without 之 or 的, only kinship terms of two or more characters can be distinguished from a name.
    for length in (2..=5).rev().filter(|length| chars.len() >= length + 2) {
        let (before, word) = chars.split_at(chars.len() - length);
        if let Some(kin) = parse_term(word).filter(|_| !is_compound(before)) {
            return (trim_connector(before).to_vec(), kin);
        }
    }
    (chars, Kinship::OWN)
}

/// Parses a baby's name written as a label followed by a parent's name: 新生儿王丽, 女婴-王丽, 母:王丽. Returns the parent's name and the
/// baby's relation to them.
fn parse_newborn_prefix(chars: &[char]) -> Option<(&[char], Kinship)> {
    // Fast path: most names are shorter than a label plus a name.
    if chars.len() < 4 {
        return None;
    }
    let is_first = |word: &&&str| word.chars().eq(chars.iter().copied().take(word.chars().count()));
    let label = NEWBORN.iter().chain(&PARENT).find(is_first)?;
    let (word, name) = chars.split_at(label.chars().count());
    let name = name.strip_prefix(&['·']).unwrap_or(name);
    let kin = if PARENT.contains(label) { Kinship(CHILD) } else { parse_term(word)? };
    (count(name) >= 2).then_some((name, kin))
}

/// Parses Latin baby markers next to a Chinese name: `B/O王丽`, or `王丽B1` and `王丽B2` for her twins. Returns the named person and
/// the baby's relation to them, or `None` without a marker.
fn parse_latin_marker(chars: &[char]) -> Option<(Vec<char>, Kinship)> {
    if let [before @ .., 'B', '1'..='9'] = chars {
        let name = trim_connector(before);
        let is_named = count(name) >= 2 && name.last().is_some_and(|c| is_ideograph(*c));
        return is_named.then(|| (name.to_vec(), Kinship(CHILD).with_ordinal(numbered(chars).1)));
    }
    let (letters, name) = chars.split_at(chars.iter().position(|c| !c.is_ascii()).filter(|at| *at > 1)?);
    let spaced = letters.iter().chain(&[' ']).chain(name).copied().collect();
    Some(in_letters(spaced)).filter(|(_, kin)| !kin.is_own())
}

/// Splits a description in Latin letters (`BABY OF WANG LI`, `B/O WANG LI`, `WANG LI BABY`) into the named person and the
/// relation. Any other name is returned unchanged with `Kinship::OWN`.
fn in_letters(chars: Vec<char>) -> (Vec<char>, Kinship) {
    let text: String = chars.iter().collect();
    let words: Vec<&str> = text.split(' ').filter(|word| !word.is_empty()).collect();
    let kin = |word: &str| parse_term(&word.chars().collect::<Vec<_>>());
    let join = |words: &[&str]| words.join(" ").chars().collect::<Vec<char>>();
    match words.as_slice() {
        [before @ .., "BABY" | "BB" | "INFANT" | "NEWBORN"] if !before.is_empty() => (join(before), Kinship(CHILD)),
        [.., word, "OF", _] | [word, "OF", ..] if word.len() > 2 => {
            let at = words.iter().position(|word| *word == "OF").unwrap_or_default();
            let kin = kin(word).or(match *word {
                "SON" | "BOY" => Some(Kinship(SON)),
                "DAUGHTER" | "GIRL" => Some(Kinship(DAUGHTER)),
                _ => None,
            });
            kin.map_or((chars, Kinship::OWN), |kin| (join(&words[at + 1..]), kin))
        }
        // Before a single Latin word, these letters may be initials.
        ["BB", rest @ ..] if rest.len() > 1 || !text.is_ascii() => (join(rest), Kinship(CHILD)),
        ["S", "O", rest @ ..] if rest.len() > 1 => (join(rest), Kinship(SON)),
        ["D", "O", rest @ ..] if rest.len() > 1 => (join(rest), Kinship(DAUGHTER)),
        ["W", "O", rest @ ..] if rest.len() > 1 => (join(rest), Kinship(WIFE)),
        ["BABY" | "INFANT" | "NEWBORN", rest @ ..] | ["B", "O", rest @ ..] if !rest.is_empty() => (join(rest), Kinship(CHILD)),
        _ => (chars, Kinship::OWN),
    }
}

fn count(chars: &[char]) -> usize {
    chars.iter().filter(|c| c.is_alphabetic()).count()
}

/// Returns the relation (baby, son or daughter) that a hospital may have meant by the last character of a name such as 王丽婴 or
/// 王丽子. `None` for any other character.
pub(super) fn ending_in(last: char) -> Option<Kinship> {
    if "婴子女".contains(last) { parse_term(&[last]) } else { None }
}

/// Returns whether a string describes a person as a named person's relative.
pub fn names_a_relative(text: &str) -> bool {
    !read(text.chars().collect()).1.is_own()
}

/// Returns whether a string describes a named person's relative or is a bare kinship term.
pub(super) fn mentions_relative(text: &str) -> bool {
    is_relation(text) || names_a_relative(text)
}

/// Returns whether a string is only a kinship term.
pub(super) fn is_relation(text: &str) -> bool {
    parse_term(&text.chars().collect::<Vec<_>>()).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(text: &str) -> (String, Kinship) {
        let (chars, kin) = read(text.chars().collect());
        (chars.into_iter().collect(), kin)
    }

    #[test]
    fn parses_descriptions_of_a_relative() {
        let son = of("王丽之子").1;
        assert!(!son.is_own());
        let texts = "王丽之子 王丽儿子 王丽的儿子 王丽(之子) 王丽(子) 王丽之男婴 王丽之(子) 之子(王丽) 王丽·之子 王丽之子(户主)";
        for text in texts.split(' ') {
            assert_eq!(of(text), ("王丽".to_owned(), son), "{text}");
        }
        let others = "王丽之女 王丽女儿 王丽之婴 王丽婴儿 王丽小孩 王丽长子 王丽之次子 王丽之子2 王丽幼女 王丽母亲 王丽之父 王丽丈夫 王丽(妻) 王丽(爱人) 王丽家属 \
            王丽外孙女 王丽BB 王丽大儿子 王丽之双胞胎 王丽胎儿 王丽(死胎) 王丽大宝 王丽之小双 王丽遗孀 王丽(表妹) 王丽之友 王丽(之友) 王丽(已故)(夫) \
            王丽(男婴,早产) 王丽(新生儿女) 王丽(男婴3200g)已转院 新生儿王丽 婴儿王丽 女婴·王丽 王丽新生儿女 王丽小毛头 王丽囡囡 王丽他妈 王丽她爸 \
            王丽(B1) 王丽(三胞胎) 王丽(未取名)";
        for text in others.split_whitespace() {
            let (name, kin) = of(text);
            assert_eq!(name, "王丽", "{text}");
            assert!(!kin.is_own() && kin != son, "{text}");
        }
        assert_ne!(of("王丽之长子").1, of("王丽之次子").1);
        assert_eq!(of("王丽之子A").1, of("王丽之子1").1);
        assert_eq!(of("BABY OF WANG LI"), of("WANG LI BABY"));
        assert_eq!(of("B O WANG LI"), of("WANG LI BABY"));
        assert_eq!(of("W O WANG LI"), of("WIFE OF WANG LI"));
        assert_eq!(of("B O王丽"), of("王丽BB"));
        assert_eq!([of("王丽B1"), of("王丽·B2")], [of("王丽大宝"), of("王丽二宝")]);
        assert_eq!(of("SON OF WANG LI"), ("WANG LI".to_owned(), son));
    }

    /// Under her number, such records must not be linked to the named person.
    #[test]
    fn brackets_and_colloquial_terms_denote_a_relative() {
        for text in ["王丽(SON)", "王丽(BABY BOY)", "王丽(儿子用)", "王丽(男胎)"] {
            assert_eq!(of(text), of("王丽之子"), "{text}");
        }
        assert_eq!([of("王丽(母亲姓名)"), of("王丽(SPOUSE)")], [of("王丽之婴"), of("王丽配偶")]);
        assert!(["迈克尔WILSON", "王丽(曾用)", "王丽(停用)"].iter().all(|text| of(text).1.is_own()));
        for rest in ["家老二", "家的", "当家的", "老头"] {
            assert!(hints_at_another(&['王', '丽'], &rest.chars().collect::<Vec<_>>()), "{rest}");
        }
        assert!(!hints_at_another(&['欧', '阳'], &['家', '明']));
    }

    #[test]
    fn household_links_to_its_head_but_a_member_does_not() {
        use crate::linkage::tests::check;
        let of = |name| [name, "220171198203150243", "1982-03-15", "女", "", ""];
        for (name, person) in [("邝雨家庭", "0"), ("邝雨家庭户", "0"), ("邝雨家庭成员", "1")] {
            println!("{name}");
            check(&[of("邝雨"), of(name)], &["0", person]);
        }
    }

    #[test]
    fn parent_label_or_neighbour_remark_denotes_another_person() {
        let name = |text| crate::linkage::value::Name::read(text).unwrap();
        for text in
            ["母:王丽", "父：王丽", "母-王丽", "母亲:王丽", "母亲姓名：王丽", "其母王丽", "其父亲:王丽", "BB王丽", "bb-王丽"]
        {
            assert_eq!(name(text), name("王丽之婴"), "{text}");
        }
        assert_eq!([of("王丽(邻居)"), of("BB WANG LI")], [of("王丽之邻居"), of("WANG LI BABY")]);
        for text in ["母秀丽", "母 秀丽", "其木格玛", "BB KING", "W. O. MITCHELL", "王丽(邻居代办)", "王丽(护工)"]
        {
            assert!(name(text).kin.is_own(), "{text}");
        }
    }

    /// Under her number, such records must not be linked to the named woman.
    #[test]
    fn short_kinship_suffix_or_birth_prefix_denotes_another_person() {
        use crate::linkage::tests::check;
        let beside =
            |name| [["邝雨华", "220171198203150243", "1982-03-15", "女", "", ""], [name, "220171198203150243", "", "", "", ""]];
        for name in "邝雨华弟 邝雨华嫂 邝雨华爹 邝雨华二叔 婴-邝雨华 宝宝:邝雨华 胎儿邝雨华 死婴:邝雨华 妈妈:邝雨华".split(' ')
        {
            println!("{name}");
            check(&beside(name), &["0", "1"]);
        }
        for (name, rest) in [("王招", "弟"), ("欧阳小", "妹"), ("斯琴高", "娃"), ("王丽华", "阿姨")] {
            let [name, rest] = [name, rest].map(|text| text.chars().collect::<Vec<_>>());
            assert!(!hints_at_another(&name, &rest), "{name:?}");
        }
    }

    #[test]
    fn twin_ordinals_are_parsed_in_any_position() {
        let (first, second) = (of("王丽之长女"), of("王丽之次女"));
        let texts = "王丽之女(大) 王丽之女(1) 王丽之女·1 王丽(之女)(A) 王丽之女(双胎之大) 王丽之女(老大) 王丽之女(大宝) 王丽之女(大双) \
            王丽之女(T1) 王丽之女T1 王丽之女(01) 王丽之女1号 王丽之女大双 王丽之女老大(早产) 王丽之女(第1) 王丽之女(女婴1)";
        for text in texts.split(' ') {
            assert_eq!(of(text), first, "{text}");
            assert_eq!(of(&text.replace('大', "二").replace('1', "2").replace('A', "B")), second, "{text}");
        }
        assert_ne!(of("王丽大宝"), of("王丽二宝"));
        assert_eq!([of("王丽之子(哥哥)"), of("王丽之子(弟弟)")], [of("王丽之长子"), of("王丽之幼子")]);
        assert!(of("王丽大宝").1.has_conflicting_ordinal(of("王丽小宝").1));
        // The second is the youngest of two, but not of three.
        assert!(of("王丽二宝") != of("王丽小宝") && !of("王丽二宝").1.has_conflicting_ordinal(of("王丽小宝").1));
        for (one, other) in [("王丽(弟)", "王丽之弟"), ("王丽之兄长", "王丽之兄"), ("张天一(子)", "张天一之子")]
        {
            assert_eq!(of(one), of(other), "{one}");
        }
        assert_eq!([of("王丽之女(二胎)(大)"), of("王丽之女(二胎)")], [first, of("王丽之女")]);
        assert_eq!([of("王丽(女)之女"), of("王丽(产妇)之女")], [of("王丽之女"), of("王丽之女")]);
        assert_eq!(of("王丽之女(女)"), of("王丽之女"));
        assert_eq!(of("王丽之女(床位12)"), of("王丽之女"));
    }

    #[test]
    fn real_names_are_not_parsed_as_descriptions() {
        let names = "王丽 金顺子 王子 李公子 张小妹 欧阳小妹 司马长子 王羲之 陈宝宝 买买提 刘之女子涵 孙女 王小宝 阿拉坦·三宝 王羲之WANG 刘之涵 欧阳之涵 芥川龙之介 吾买尔·阿的力 KIM MINJUN";
        for text in names.split(' ').chain(["SON HEUNGMIN", "VAN DER OF"]) {
            let expected = if text == "刘之女子涵" { "子涵" } else { text };
            assert_eq!(of(text), (expected.to_owned(), Kinship::OWN), "{text}");
        }
        for (text, own) in [
            ("王丽之子张小宝", "张小宝"),
            ("李国强(妻)王芳", "王芳"),
            ("王芳(户主)", "王芳"),
            ("王芳(新生儿科)", "王芳"),
            ("王丽(已故)(大)", "王丽"),
        ] {
            assert_eq!(of(text), (own.to_owned(), Kinship::OWN), "{text}");
        }
    }

    /// Otherwise their numbers would count as a relative's, and hospital lookups would fail.
    #[test]
    fn names_that_resemble_descriptions_are_real_names() {
        for text in "王之双 张王之涵 李杨之一 南宫之涵 鲜于长女 夏侯小妹 吴二小子 韩三丫头 包白姑娘".split(' ')
        {
            assert_eq!(of(text), (text.to_owned(), Kinship::OWN), "{text}");
        }
        for text in ["王之女", "李杨之子", "李杨宝宝", "南宫丽之女", "张三女儿", "王丽丫头"] {
            assert!(!of(text).1.is_own(), "{text}");
        }
    }

    #[test]
    fn stops_parsing_a_megabyte_of_brackets_early() {
        assert_eq!(of(&format!("王丽{}之子", "()".repeat(500_000))), ("王丽".to_owned(), Kinship::OWN));
    }

    #[test]
    fn bracketed_in_law_is_a_relative_if_the_number_has_the_other_sex() {
        for (words, same, other) in [("孙媳 孙媳妇 侄媳 二姨 大嫂 小姑子", "2", "1"), ("二叔 大舅 孙女婿 小叔子", "1", "2")]
        {
            for word in words.split(' ') {
                let (name, kin) = of(&format!("李文({word})"));
                assert_eq!(
                    (name.as_str(), kin.resolve_by_sex(Some(same)), kin.resolve_by_sex(None)),
                    ("李文", Kinship::OWN, Kinship::OWN),
                    "{word}"
                );
                assert!(!kin.resolve_by_sex(Some(other)).is_own(), "{word}");
            }
        }
        // These describe the named person, or somebody who acts for them.
        for word in "监护人 代办 代领 户主 已故 孙媳代领 张阿姨 孙阿姨".split(' ') {
            assert_eq!(of(&format!("李文({word})")), ("李文".to_owned(), Kinship::OWN), "{word}");
        }
    }

    #[test]
    fn bracketed_sex_is_resolved_by_the_number() {
        let (name, kin) = of("李国强(女)");
        assert_eq!(
            (name.as_str(), kin.resolve_by_sex(Some("2")), kin.resolve_by_sex(None)),
            ("李国强", Kinship::OWN, Kinship::OWN)
        );
        assert_eq!(kin.resolve_by_sex(Some("1")), of("李国强之女").1);
        assert!(of("李国强(妻)").1.has_own_number(Some("2")) && !of("李国强(妻)").1.has_own_number(Some("1")));
    }

    /// For example, his wife's death must not be recorded as his own.
    #[test]
    fn remark_about_another_person_prevents_linking_by_number() {
        use crate::linkage::tests::{HOME, check};
        let number = "220171198203150251";
        let beside = |name| [["李文", number, "1982-03-15", "男", HOME, ""], [name, number, "", "", HOME, ""]];
        let others = "李文(死者王丽) 李文(患儿:李明) 李文(代王丽华) 李文(借卡) 李文(顶名) 李文(未亡人) 李文(待取名) 李文的大人 \
            李文的同事 李文(患儿李文宝) 李文(代孙子)";
        let own = "李文(患者李文) 李文(患者本人) 李文(代办) 李文(代领人王丽) 李文(患儿) 李文(代李文领)";
        for (names, person) in [(others, "1"), (own, "0")] {
            for name in names.split(' ') {
                println!("{name}");
                check(&beside(name), &["0", person]);
            }
        }
        assert_eq!(["马依的日斯", "于苏的克·艾力"].map(|name| of(name).1), [Kinship::OWN; 2]);
        assert_eq!(of("王丽(未亡人)").1.resolve_by_sex(Some("2")), Kinship::OWN);
    }
}
