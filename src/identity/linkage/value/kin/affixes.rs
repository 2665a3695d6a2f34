//! Detects kinship terms in the extra characters of a longer name. On its own, 王丽婴 may be anyone's name. Compared with 王丽, it
//! is probably her baby.

use super::relation::{Kinship, distant, parse_term};
use crate::linkage::value::{name::WILD, title::is_compound};

/// One-character kinship terms that can also end a real name. Only a comparison with the same name without them shows their
/// meaning.
const SINGLE: &str = "婴父母夫妻孩妈爸婿媳孙B";
/// Characters that indicate kinship, birth or care in any word after a complete name.
const KINSHIP_HINTS: &str = "子女儿婴孩毛崽父母爸妈夫妻胎脐亲友属护陪承";
/// One-character terms for relatives. In a longer suffix they may be a form of address (王丽阿姨). 娃 is excluded because it ends
/// names such as 斯琴高娃.
const SHORT: &str = "兄哥弟姐妹叔伯舅姑姨婶嫂侄甥爹娘爷奶姥婆";
/// Kinship terms that follow or precede a name in Latin letters. Some are surnames, so only a comparison with the bare name
/// shows their meaning.
const LATIN_SUFFIXES: &str =
    "BABY BB NB INFANT NEWBORN CHILD SON DAUGHTER BOY GIRL BABYBOY BABYGIRL TWIN WIFE HUSBAND ZHIZI ZHINV";
const LATIN_PREFIXES: &str = "BABY BABYOF BABYBOY BABYGIRL BO NB SONOF DAUGHTEROF CHILDOF WIFEOF";

/// Returns whether the suffix `rest` of a longer name may denote a relative, as in 王丽婴 compared with 王丽.
pub fn may_denote_relative(rest: &[char]) -> bool {
    // An underscore, as in 王丽_婴, is parsed as a missing character.
    rest.iter().find(|c| **c != WILD).is_some_and(|c| SINGLE.contains(*c))
}

/// Returns whether the prefix of a longer name is a word for a child, as in 宝宝王丽 compared with 王丽.
pub fn is_child_prefix(start: &[char]) -> bool {
    parse_term(start).is_some_and(Kinship::is_child)
}

/// Returns whether `long` is `short` plus a kinship term in Latin letters, ignoring spaces: KIMSOOYEONBABY compared with KIM
/// SOOYEON.
pub fn adds_a_relative(long: &[char], short: &[char]) -> bool {
    let is_one = |rest: Option<&[char]>, words: &str| {
        rest.is_some_and(|rest| words.split(' ').any(|word| word.chars().eq(rest.iter().copied())))
    };
    is_one(long.strip_prefix(short), LATIN_SUFFIXES) || is_one(long.strip_suffix(short), LATIN_PREFIXES)
}

/// Returns whether `rest`, the text after `name`, suggests that the record is about someone other than the named person. True
/// for 王丽监护人 (her guardian) and 王丽华宝 (her baby). False if `rest` describes the named person or continues the name, as in 王丽宝.
pub fn hints_at_another(name: &[char], rest: &[char]) -> bool {
    match rest {
        [last] => {
            let is_whole = name.len() > 2 + usize::from(name.get(..2).is_some_and(is_compound));
            is_whole && (*last == '宝' || KINSHIP_HINTS.contains(*last) || SHORT.contains(*last))
        }
        // Such as 王丽二叔.
        _ if distant(rest).is_some() => true,
        // A household is listed under the name and ID number of its head.
        ['孤', '儿'] | ['家', '庭'] | ['家', '庭', '户'] => false,
        ['家', '长', ..] | ['当', '家', ..] | ['老', '头'] | ['代' | '经', '办', ..] | ['新' | '所', '生', ..] => {
            true
        }
        // 王丽家老二 is a member of her family, but 欧阳家明 is a name.
        _ => {
            rest != name && ((rest.starts_with(&['家']) && !is_compound(name)) || rest.iter().any(|c| KINSHIP_HINTS.contains(*c)))
        }
    }
}
