//! What a longer name has more than a shorter one. By itself 王丽婴 may be anybody's name; beside 王丽 it is rather her baby.

use super::relation::{Kin, described, distant};
use crate::identity::link::value::{name::WILD, title::is_compound};

/// Words of one character that an own name may end with, too: only the same name without it tells what they mean.
const SINGLE: &str = "婴父母夫妻孩妈爸婿媳孙B";
/// Behind a whole name these speak of kinship, birth or care, in whatever word they stand.
const TELLING: &str = "子女儿婴孩毛崽父母爸妈夫妻胎脐亲友属护陪承";
/// Relatives in one character. Within a longer rest they may be a form of address (王丽阿姨), and 娃 ends names: 斯琴高娃.
const SHORT: &str = "兄哥弟姐妹叔伯舅姑姨婶嫂侄甥爹娘爷奶姥婆";
/// Words for a relative around a name in letters. Some are surnames, so only the name without them tells.
const BEHIND_LETTERS: &str =
    "BABY BB NB INFANT NEWBORN CHILD SON DAUGHTER BOY GIRL BABYBOY BABYGIRL TWIN WIFE HUSBAND ZHIZI ZHINV";
const BEFORE_LETTERS: &str = "BABY BABYOF BABYBOY BABYGIRL BO NB SONOF DAUGHTEROF CHILDOF WIFEOF";

/// Whether what a longer name has behind a shorter one may name a relative of its bearer: 王丽婴 beside 王丽.
pub fn may_mean_another(rest: &[char]) -> bool {
    // A line below, as in 王丽_婴, is read as a character that is missing.
    rest.iter().find(|c| **c != WILD).is_some_and(|c| SINGLE.contains(*c))
}

/// Whether what a longer name has before a shorter one is a word for a child: 宝宝王丽 beside 王丽.
pub fn announces_a_child(start: &[char]) -> bool {
    described(start).is_some_and(Kin::is_child)
}

/// Whether a name in letters is another one with a word for a relative, however it is spaced: KIMSOOYEONBABY beside KIM SOOYEON.
pub fn adds_a_relative(long: &[char], short: &[char]) -> bool {
    let is_one = |rest: Option<&[char]>, words: &str| {
        rest.is_some_and(|rest| words.split(' ').any(|word| word.chars().eq(rest.iter().copied())))
    };
    is_one(long.strip_prefix(short), BEHIND_LETTERS) || is_one(long.strip_suffix(short), BEFORE_LETTERS)
}

/// Whether what stands behind a name is no rest of it, nor a remark about its bearer: 王丽监护人, 王丽华宝. 王丽宝 is a name.
pub fn hints_at_another(name: &[char], rest: &[char]) -> bool {
    match rest {
        [last] => {
            let is_whole = name.len() > 2 + usize::from(name.get(..2).is_some_and(is_compound));
            is_whole && (*last == '宝' || TELLING.contains(*last) || SHORT.contains(*last))
        }
        // 王丽二叔.
        _ if distant(rest).is_some() => true,
        // A household goes by the name and number of its head.
        ['孤', '儿'] | ['家', '庭'] | ['家', '庭', '户'] => false,
        ['家', '长', ..] | ['当', '家', ..] | ['老', '头'] | ['代' | '经', '办', ..] | ['新' | '所', '生', ..] => {
            true
        }
        // 王丽家老二 is of her house; 欧阳家明 is a name.
        _ => rest != name && ((rest.starts_with(&['家']) && !is_compound(name)) || rest.iter().any(|c| TELLING.contains(*c))),
    }
}
