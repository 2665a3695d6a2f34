//! Marks by which wards tell twins apart, and registers namesakes: 王丽A, 王丽之子(哥哥), 大王丽, 张伟2.

use std::{iter::successors, ops::Range};

use super::{
    LONGEST,
    relation::{LAST, described},
};
use crate::identity::link::value::{characters, hash, join, remark::before};

/// What may stand between a name and the sign that counts, the longer first: 双胎之大, 老二, 第1, T2.
const BETWEEN: [&str; 17] =
    ["双胞胎", "三胞胎", "龙凤胎", "双胎", "TWIN", "BB", "NO", "双", "第", "老", "之", "男", "女", "T", "B", "·", " "];

/// In the place of a name: what the sexes count, and remarks behind the word for a relative that say something else.
const SEXES: u64 = u64::MAX;
const UNREAD: u64 = SEXES - 1;

/// Which of several of one name is meant. Alone it says nothing: it may be a program's, or the end of an own name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mark {
    /// How the name sounds without it: 张天一 is a first 张天, 张天一(2) a second 张天一.
    stem: u64,
    order: u16,
    /// 一 and 乙 sound the same, and own names end with both.
    is_yi: bool,
    /// A plain numeral, by which each source may count its own namesakes.
    pub is_counter: bool,
    /// A, 甲 or T1, as wards count the twins of a mother. 丁 rather ends an own name.
    is_wards: bool,
}

impl Mark {
    /// All that a folded name has.
    pub fn all(chars: &[char]) -> Box<[Self]> {
        let chars = &chars[..chars.len().min(LONGEST)];
        let name = before_remarks(chars);
        let mut marks = Vec::new();
        for (stem, order) in endings(name).filter(|(stem, _)| name.len() > 2 && !stem.is_empty()) {
            let is_yi = matches!(name.get(stem.len()), Some('一' | '乙'));
            marks.push(Self { is_yi, ..Self::written(stem, order, &name[stem.len()..]) });
        }
        match name {
            ['大' | '老', _, _, ..] => marks.push(Self::of(&name[1..], 1)),
            ['小', _, _, ..] => marks.push(Self::of(&name[1..], LAST)),
            _ => {}
        }
        for (_, remark) in remarks(chars) {
            let order = order_in(remark);
            marks.extend(order.map(|order| Self::written(name, order, remark)));
            // Wards have many ways to tell twins apart: 之女(大,2500g), 之女(A胎), 之女(乐乐).
            if order.is_none() && described(remark).is_none() && super::read(name.to_vec()).1.may_be_twins() {
                marks.push(Self { stem: UNREAD, ..Self::of(&[], hash(remark) as u16) });
            }
            // 之婴(男) and 之婴(女): the sexes are counted apart from any name.
            if let [sex @ ('男' | '女'), rest @ ..] = remark
                && (rest.is_empty() || order.is_some())
            {
                marks.push(Self { stem: SEXES, ..Self::of(&[], u16::from(*sex == '男')) });
            }
        }
        marks.into_boxed_slice()
    }

    fn of(stem: &[char], order: u16) -> Self {
        let sounds = stem.iter().filter(|c| !matches!(c, ' ' | '·')).map(|c| u64::from(characters::sound(*c, false)));
        Self { stem: sounds.fold(0, join), order, is_yi: false, is_counter: false, is_wards: false }
    }

    fn written(stem: &[char], order: u16, signs: &[char]) -> Self {
        let is_wards = signs.iter().any(|c| matches!(c, 'A'..='D' | 'T' | '甲' | '乙' | '丙'));
        Self { is_counter: is_numeral(signs), is_wards, ..Self::of(stem, order) }
    }

    /// Of `(男)` and `(女)`: the code of that sex, and of the other.
    pub fn sexes(self) -> Option<[&'static str; 2]> {
        (self.stem == SEXES).then_some(if self.order == 1 { ["1", "2"] } else { ["2", "1"] })
    }

    /// Whether it is a remark that may as well tell of a bed or an illness.
    pub fn is_unread(self) -> bool {
        self.stem == UNREAD
    }

    /// Whether a ward would write so for a baby of who has that name. Beside 曾士琛 the C of 曾士C is an initial.
    pub fn may_count_twins_of(self, name: &[char]) -> bool {
        self.is_wards && self.stem == Self::of(name, 0).stem
    }

    /// Whether the two count one name alike, in whatever signs.
    pub fn agrees(self, other: Self) -> bool {
        self.stem == other.stem && self.order == other.order
    }

    /// Whether the two count one name otherwise.
    pub fn contradicts(self, other: Self) -> bool {
        self.stem == other.stem && self.order != other.order && !(self.is_yi && other.is_yi)
    }
}

/// What to leave out of a name to have it without a mark, in each way that it can be read, and which of several is meant.
pub(super) fn places(chars: &[char]) -> impl Iterator<Item = (Range<usize>, u16)> {
    // The remarks go with it: 张天一(子) is no first son of 张天.
    let behind = endings(before_remarks(chars)).map(move |(stem, order)| (stem.len()..chars.len(), order));
    behind.chain(remarks(chars).filter_map(|(place, remark)| Some((place, order_in(remark)?))))
}

fn is_numeral(chars: &[char]) -> bool {
    chars.iter().all(|c| matches!(c, '0'..='9' | '·' | ' '))
}

fn before_remarks(chars: &[char]) -> &[char] {
    chars.split(|c| *c == '(').next().unwrap_or_default()
}

/// Where brackets stand, and what they hold.
fn remarks(chars: &[char]) -> impl Iterator<Item = (Range<usize>, &[char])> {
    (0..chars.len()).filter(move |at| chars[*at] == '(').map(move |start| {
        let remark = chars[start + 1..].split(|c| *c == ')').next().unwrap_or_default();
        (start..chars.len().min(start + remark.len() + 2), remark)
    })
}

/// Which of several a remark means, if it says no more than that. 二胎 are both twins of a second birth.
fn order_in(remark: &[char]) -> Option<u16> {
    endings(remark).find(|(rest, _)| rest.is_empty() || described(rest).is_some()).map(|(_, order)| order)
}

/// What stands before a mark at the end, for the shortest mark first.
fn endings(chars: &[char]) -> impl Iterator<Item = (&[char], u16)> {
    successors(ordinal(chars), |&(rest, order)| Some((BETWEEN.iter().find_map(|word| before(rest, word))?, order)))
}

/// What stands before a sign that counts, and its number.
fn ordinal(chars: &[char]) -> Option<(&[char], u16)> {
    let chars = match chars {
        [rest @ .., '号' | '宝' | '毛' | '双' | '婴' | '子' | '女' | ' '] => rest,
        _ => chars,
    };
    // Words for relatives.
    if matches!(chars, [.., '兄', '弟' | '长'] | [.., '姐' | '弟', '妹']) {
        return None;
    }
    let (rest, order) = match chars {
        [rest @ .., '0', digit @ '1'..='9'] | [rest @ .., digit @ '1'..='9'] => (rest, *digit as u16 - '0' as u16),
        [rest @ .., letter @ 'A'..='D'] => (rest, *letter as u16 - 'A' as u16 + 1),
        [rest @ .., '丁' | '四'] => (rest, 4),
        [rest @ .., 'I', 'I', 'I'] | [rest @ .., '丙' | '三'] => (rest, 3),
        [rest @ .., 'I', 'I'] | [rest @ .., '乙' | '二' | '次'] => (rest, 2),
        [rest @ .., '哥', '哥']
        | [rest @ .., '姐', '姐']
        | [rest @ .., 'I' | '甲' | '一' | '大' | '长' | '老' | '先' | '兄' | '哥' | '姐'] => (rest, 1),
        [rest @ .., '弟', '弟'] | [rest @ .., '妹', '妹'] | [rest @ .., '小' | '幼' | '少' | '后' | '弟' | '妹'] => {
            (rest, LAST)
        }
        _ => return None,
    };
    // The end of a bed's number or of a syllable is none, nor is an initial. Adapters keep no spaces, so none may decide.
    let word = before(rest, " ").unwrap_or(rest);
    let goes_on = |is: fn(&char) -> bool| word.last().is_some_and(is) && chars.last().is_some_and(is);
    let is_baby = || ["BB", "BABY", "TWIN"].iter().any(|baby| before(word, baby).is_some());
    let is_part = goes_on(char::is_ascii_digit) || (goes_on(char::is_ascii_alphabetic) && !is_baby());
    (!is_part).then_some((rest, order))
}

#[cfg(test)]
mod tests {
    use crate::identity::link::{
        Reason, Record,
        tests::{HOME, check},
        value::Name,
    };

    const NUMBER: &str = "220171198203150243";

    fn of<'a>(name: &'a str, number: &'a str, born: &'a str) -> [&'a str; 6] {
        [name, number, born, "女", HOME, "14005802577"]
    }

    #[test]
    fn marks_that_contradict_are_two_whatever_else_agrees() {
        let pairs = "邝雨A/邝雨B 邝雨Ａ/邝雨ｃ 邝雨甲/邝雨乙 邝雨大/邝雨小 邝雨一/邝雨二 邝雨Ⅰ/邝雨Ⅱ 邝雨T1/邝雨T2 \
            邝雨(大)/邝雨(小) 邝雨(T1)/邝雨(T2) 大邝雨/小邝雨 邝雨老大/邝雨老二 邝大宝/邝二宝 邝雨A婴/邝雨B婴 邝雨TWINA/邝雨TWINC 邝雨(大)/邝宇(小) \
            邝天一(A)/邝天一(C) 邝雨A(2)/邝雨C(2) 邝雨家属(1)/邝雨家属(2) 邝雨之子(哥哥)/邝雨之子(弟弟) 邝雨之女(姐姐)/邝雨之女(妹妹) \
            邝雨之女(T1)/邝雨之女(T2) 邝雨之女大双/邝雨之女小双 邝雨之女(二宝)/邝雨之女(小宝) 邝雨之婴(男)/邝雨之婴(女) 邝雨之婴(男1)/邝雨之婴(女1)";
        for (one, other) in pairs.split_whitespace().filter_map(|pair| pair.split_once('/')) {
            for (number, born) in [(NUMBER, "2023-03-14"), (NUMBER, "1982-03-15"), (NUMBER, ""), ("", "2023-03-14")] {
                println!("{one} {other} {number} {born}");
                check(&[of(one, number, born), of(other, number, born)], &["0", "1"]);
            }
        }
    }

    #[test]
    fn numerals_are_a_sources_own_where_both_bear_out_one_number() {
        let pairs = "邝雨1/邝雨2 邝雨①/邝雨② 邝雨（01）/邝雨（02） 邝雨(1)/邝宇(2) 邝天一(1)/邝天一(2) 邝雨(大)/邝雨(2)";
        for (one, other) in pairs.split(' ').filter_map(|pair| pair.split_once('/')) {
            println!("{one} {other}");
            let own = of(one, NUMBER, "1982-03-15");
            check(&[own, of(other, NUMBER, "1982-03-15")], &["0", "0"]);
            check(&[own, of(other, NUMBER, "")], &["0", "1"]);
            check(&[own, [other, NUMBER, "1982-03-15", "男", HOME, ""]], &["0", "1"]);
            // Twins under their mother's number, under one that was made of county and birthday, and under none.
            for (number, born) in [(NUMBER, "2023-03-14"), (NUMBER, ""), ("220171197003150009", "1970-03-15"), ("", "2023-03-14")]
            {
                check(&[of(one, number, born), of(other, number, born)], &["0", "1"]);
            }
        }
    }

    #[test]
    fn a_name_without_a_mark_does_not_join_two_that_have_one() {
        for number in [NUMBER, ""] {
            let texts = ["邝雨", "邝雨(大)", "邝雨(小)"]
                .map(|name| of(name, number, "1982-03-15").map(|text| (!text.is_empty()).then(|| text.to_owned())));
            let mut engine = check(&[], &[]).engine;
            engine.counts_terms = true;
            let records = texts.map(|texts| Record::of(&engine.judge.rules, &texts));
            let [plain, elder, younger] = records.map(|record| engine.link(&record).person).map(|person| engine.root(person));
            assert!(plain == elder && elder != younger, "{number}");
        }
    }

    #[test]
    fn a_name_that_fits_two_with_marks_is_for_a_human() {
        let marked = |name| [name, "", "1982-03-15", "女", HOME, ""];
        // It says more than they do, and must still wait for them.
        let clusters = check(&[marked("邝雨(大)"), marked("邝雨(小)"), of("邝雨", "", "1982-03-15")], &["0", "1", "2"]);
        assert!(clusters.engine.questions.iter().any(|question| question.reason == Reason::Ambiguous));
    }

    #[test]
    fn a_wards_mark_under_a_womans_number_needs_her_birthday() {
        let mother = of("邝雨", NUMBER, "1982-03-15");
        for name in ["邝雨A", "邝雨Ｃ", "邝雨(A)", "邝雨(T2)", "邝雨甲", "邝雨(乙)"] {
            println!("{name}");
            for twin in [of(name, NUMBER, ""), [name, NUMBER, "", "", "", ""]] {
                let questions = check(&[mother, twin], &["0", "1"]).engine.questions;
                assert!(questions.iter().any(|question| question.reason == Reason::NumberHeldByOtherName));
            }
            check(&[mother, of(name, NUMBER, "1982-03-15")], &["0", "0"]);
            check(&[of(name, NUMBER, ""); 2], &["0", "0"]);
        }
        // The birthday is enough, whatever the number is worth.
        check(&["邝雨", "邝雨(A)"].map(|name| of(name, "220171197003150009", "1970-03-15")), &["0", "0"]);
        let mans = "220171197001010053";
        for (one, other, number) in [("邝雨", "邝雨A", mans), ("邝雨", "邝雨(2)", NUMBER), ("曾士琛", "曾士C", NUMBER)]
        {
            check(&[one, other].map(|name| [name, number, "", "", HOME, "14005802577"]), &["0", "0"]);
        }
    }

    #[test]
    fn initials_and_own_names_have_no_marks() {
        for name in "王甲,张一,李大明,李小明,梁a,曾士Z,曾士zhi,SMITH JOHN A,Smith John C.,JOHN SMITH III".split(',')
        {
            assert!(Name::read(name).unwrap().marks.is_empty(), "{name}");
        }
    }

    #[test]
    fn a_mark_on_one_side_and_the_end_of_an_own_name_part_nobody() {
        let pairs = "邝雨/邝雨1 邝雨/邝雨(2) 邝雨/邝雨A 邝雨(1)/邝雨(A) 邝天一/邝天一(2) 邝天一/邝天一2 邝天一/邝天乙 邝雨(65)/邝雨(66) 邝小姐/邝小妹 \
            梁琦/梁q 赵瑄/赵X 曾士祯/曾士Z 曾士琛/曾士C 李小明/李大明";
        for (one, other) in pairs.split(' ').filter_map(|pair| pair.split_once('/')) {
            println!("{one} {other}");
            check(&[of(one, NUMBER, "1982-03-15"), of(other, NUMBER, "1982-03-15")], &["0", "0"]);
        }
    }
}
