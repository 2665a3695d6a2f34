//! [`Kinship`]: family relations and the kinship terms for them.

use crate::linkage::value::hash;

/// The relation of a record's subject to the person named in it, such as "second son". Synonymous terms have the same value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Kinship(pub(super) u16);

/// Kinship terms, one entry per relation. The first two may also give the sex of the named person, as in `王丽(女)`.
const KINSHIP_TERMS: [&str; 40] = [
    "子 儿子 儿 男婴 男孩 男孩子 男宝 男宝宝 小子 公子 男童 男孩儿 新生儿男 婴儿男",
    "女 女儿 女婴 女孩 女孩子 女宝 女宝宝 千金 闺女 姑娘 丫头 女童 女孩儿 新生儿女 婴儿女 囡囡",
    "婴 婴儿 婴孩 孩 孩子 小孩 小孩子 小孩儿 宝宝 宝贝 毛毛 毛头 毛毛头 小毛头 新生儿 幼儿 小儿 娃 娃娃 子女 胎 胎儿 双胎 \
     双胞胎 三胞胎 龙凤胎 早产儿 足月儿 BB BABY NB INFANT NEWBORN CHILD",
    "妻 妻子 老婆 媳妇 内人 爱妻 夫人 太太 遗孀 WIFE",
    "夫 丈夫 老公 HUSBAND",
    "爱人 配偶 老伴 对象 伴侣",
    "父 父亲 生父 爸 爸爸 爹 老爹 FATHER",
    "母 母亲 生母 妈 妈妈 娘 老娘 MOTHER",
    "兄 哥 哥哥 兄长 胞兄",
    "弟 弟弟 胞弟",
    "姐 姐姐 胞姐",
    "妹 妹妹 胞妹",
    "孙 孙子 孙儿 重孙 曾孙",
    "孙女 重孙女 曾孙女",
    "外孙 外孙子",
    "外孙女",
    "侄 侄子 侄儿",
    "侄女",
    "外甥",
    "外甥女",
    "祖父 爷爷",
    "祖母 奶奶",
    "外祖父 外公 姥爷",
    "外祖母 外婆 姥姥",
    "岳父 公公 公爹",
    "岳母 婆婆 婆母",
    "儿媳 儿媳妇 媳",
    "女婿 婿",
    "嫂 嫂子 弟媳 弟妹",
    "姐夫 妹夫",
    "叔 叔叔 伯 伯父 舅 舅舅 姑父 姨父",
    "姑 姑姑 姑母 姨 姨妈 姨母 舅妈 婶 婶子 伯母",
    "父母 双亲",
    "兄弟",
    "姐妹",
    "堂兄 堂哥 表兄 表哥",
    "堂弟 表弟",
    "堂姐 表姐",
    "堂妹 表妹",
    "死胎 死婴",
];
/// Terms for an unspecified relative, or for anyone who is not the named person.
const ANY: &str = "家属 亲属 家人 亲戚 亲人 遗属 遗孤 被监护人 双 非本人";
pub(super) const SON: u16 = 1;
pub(super) const DAUGHTER: u16 = 2;
pub(super) const CHILD: u16 = 3;
pub(super) const WIFE: u16 = 4;
const HUSBAND: u16 = 5;
/// A stillborn child, who must not match the surviving twin.
const STILLBORN: u16 = 40;
/// The relation code for the terms in [`ANY`].
const SOMEBODY: u16 = 0x7f;
/// Relations of which a person can have several.
const MANY: [u16; 17] = [1, 2, 3, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 27, STILLBORN];
/// Flag: the term may describe the named person or a relative of the opposite sex, as with `(男)`, `(女)` and `(孙媳)`.
/// [`Kinship::resolve_by_sex`] resolves it.
pub(super) const SEX: u16 = 0x4000;
/// Flag used with [`SEX`]: the term denotes a woman.
pub(super) const WOMAN: u16 = 0x2000;
/// Bit offset of the ordinal, above the relation code.
const ORDER: u16 = 8;
/// The ordinal for "youngest", who is the second of twins and the third of triplets.
pub(super) const LAST: u16 = 9;

/// Prefixes of kinship terms with their ordinal, as in `长子` and `二女儿`. Prefixes that are not ordinals, as in `养父`, have codes
/// for the kind of relative.
const BEFORE: [(&str, u16); 12] = [
    ("长大首", 1),
    ("次二", 2),
    ("三", 3),
    ("四", 4),
    ("五", 5),
    ("六", 6),
    ("七", 7),
    ("幼小末老", LAST),
    ("独", 0),
    ("养继", 10),
    ("前亡已故", 11),
    ("双", 12),
];
/// The possible last characters of the terms above and of their ordinal suffixes. Used as a quick filter.
pub(super) const ENDS: &str = "金子女儿婴孩宝贝毛生娃BYCDTNRE婆妻妇人夫公偶伴象侣父亲爸爹母妈娘兄哥长弟姐妹孙甥侄爷奶姥姑媳婿嫂叔伯舅姨婶属戚孤胎双123456789A甲乙丙一二三大小童头丫太孀男囡";

impl Kinship {
    /// The record is about the named person.
    pub const OWN: Self = Self(0);

    pub fn is_own(self) -> bool {
        self == Self::OWN
    }

    /// Decides whether an ambiguous term such as (女) describes the named person or a relative. `sex` is the code in the ID
    /// number (`"1"` male, `"2"` female).
    ///
    /// `李国强(女)` with a man's number means his daughter. With a woman's number, or none, the result is `Kinship::OWN`.
    /// Unambiguous relations are returned unchanged.
    pub fn resolve_by_sex(self, sex: Option<&str>) -> Self {
        match (self.0 & WOMAN != 0, sex) {
            _ if self.0 & SEX == 0 => self,
            (true, Some("1")) | (false, Some("2")) => Self(self.0 & 0xff),
            _ => Self::OWN,
        }
    }

    /// Adds a birth order to the relation, turning "son" into "second son". Returns it unchanged if it already has one, or if a
    /// person cannot have several such relatives.
    pub(super) fn with_ordinal(self, order: u16) -> Self {
        if MANY.contains(&self.0) { Self(self.0 | (order << ORDER)) } else { self }
    }

    /// Returns whether two relations have ordinals that exclude each other. The first son is neither the second nor the
    /// youngest, but the second may be "the son" or "the youngest".
    pub fn has_conflicting_ordinal(self, other: Self) -> bool {
        let [one, other] = [self, other].map(|kin| (kin.0 & 0xff, kin.0 >> ORDER));
        one.0 == other.0 && one.1 != other.1 && matches!((one.1.min(other.1), one.1.max(other.1)), (1..=7, 1..=7) | (1, LAST))
    }

    /// Returns whether the term applies to either sex, such as 之婴, 宝宝 or 家属.
    pub fn is_of_either_sex(self) -> bool {
        matches!(self.0 & 0xff, CHILD | STILLBORN | SOMEBODY)
    }

    /// For a son or daughter, returns the code of that sex and of the opposite sex (`"1"` male, `"2"` female). `None` for other
    /// relations.
    pub fn sexes(self) -> Option<[&'static str; 2]> {
        match self.0 & (SEX | 0xff) {
            SON => Some(["1", "2"]),
            DAUGHTER => Some(["2", "1"]),
            _ => None,
        }
    }

    /// Whether a son, a daughter or a child of either sex is meant.
    pub fn is_child(self) -> bool {
        (SON..=CHILD).contains(&(self.0 & (SEX | 0xff)))
    }

    /// Returns whether the term could describe both of two twins: 之女, 之孙 and 家属, but not 之妻.
    pub(super) fn may_be_twins(self) -> bool {
        let relation = self.0 & (SEX | 0xff);
        MANY.contains(&relation) || relation == SOMEBODY
    }

    /// Returns whether two terms could describe the same child, such as 之婴 and 之女, or 二宝 and 之次女.
    pub fn may_be_one_child(self, other: Self) -> bool {
        let (one, another) = (self.0 & 0xff, other.0 & 0xff);
        let are_children = [one, another].iter().all(|kin| (SON..=CHILD).contains(kin));
        are_children && self.0 >> ORDER == other.0 >> ORDER && (one == another || one.max(another) == CHILD)
    }

    /// Returns whether the relation is wife or husband and the ID number's `sex` code fits that spouse, so that the number is
    /// the spouse's and not the named person's.
    pub fn has_own_number(self, sex: Option<&str>) -> bool {
        matches!((self.0 & 0xff, sex), (WIFE, Some("2")) | (HUSBAND, Some("1")))
    }
}

/// Parses characters that consist only of a kinship term, with an optional birth order, such as 次子. Returns `None` for any
/// other text.
pub(super) fn parse_term(chars: &[char]) -> Option<Kinship> {
    let start = chars.iter().position(|c| !matches!(c, '之' | '的' | '其' | '他' | '她' | '·' | ' ')).unwrap_or(chars.len());
    let chars = &chars[start..];
    if let Some(order) = twin(chars) {
        return Some(Kinship(CHILD).with_ordinal(order));
    }
    let (word, after) = numbered(chars);
    let word = trim_connector(word);
    let whole = relation(word).map(|kin| Kinship(kin | (after << ORDER)));
    whole.or_else(|| {
        let (first, rest) = word.split_first()?;
        let before = BEFORE.iter().find(|(words, _)| words.contains(*first)).map(|(_, order)| *order)?;
        // 大夫 is a doctor, 小姐 is any young woman, and 三夫 ends a Japanese name. Only children, similar relatives and siblings
        // take ordinals.
        let is_meant = |kin: &u16| (before > 9 || MANY.contains(kin)) && word != ['小', '姐'];
        relation(rest).filter(is_meant).map(|kin| Kinship(kin | (before.max(after) << ORDER)))
    })
}

/// Returns the birth order in a hospital's nickname for a twin, such as 大宝, or `None`. 长宝 and 三宝 are names, and 二胎 covers both
/// twins of a second birth.
fn twin(chars: &[char]) -> Option<u16> {
    match chars {
        ['大', '宝' | '毛' | '双'] => Some(1),
        ['二', '宝' | '毛' | '双'] => Some(2),
        ['小', '宝' | '毛' | '双'] => Some(LAST),
        _ => None,
    }
}

/// Splits a kinship term such as 之子2, 之婴A or 之女甲 into (term, birth order). The birth order is 0 if there is none.
pub(super) fn numbered(chars: &[char]) -> (&[char], u16) {
    let Some((last, word)) = chars.split_last().filter(|(_, word)| !word.is_empty()) else { return (chars, 0) };
    let order = match last {
        '1'..='9' => *last as u16 - '0' as u16,
        'A'..='D' if !word.iter().any(char::is_ascii_alphabetic) => *last as u16 - 'A' as u16 + 1,
        '甲' | '一' | '大' => 1,
        '乙' | '二' => 2,
        '丙' | '三' => 3,
        '小' => LAST,
        _ => return (chars, 0),
    };
    (word, order)
}

fn relation(chars: &[char]) -> Option<u16> {
    // Quick filter, because most remarks end differently and the lists are long.
    if !chars.last().is_some_and(|last| ENDS.contains(*last)) {
        return None;
    }
    let is_in = |words: &str| words.split(' ').any(|word| word.chars().eq(chars.iter().copied()));
    let known = KINSHIP_TERMS.iter().position(|words| is_in(words)).and_then(|index| u16::try_from(index + 1).ok());
    known.or_else(|| is_in(ANY).then_some(SOMEBODY))
}

/// Derives a relation from a kinship term that is not in the built-in list, by hashing it. Two different terms rarely collide.
pub(super) fn unlisted_relation(word: &[char]) -> Kinship {
    Kinship(0x80 | hash(word) as u16 & 0x7f)
}

/// Parses a term for an uncle, aunt or in-law that is not in the built-in list, such as 二叔, 小姑子 or 孙媳. Returns `None` for any
/// other word.
///
/// Household lists put such terms in brackets to describe the named member. So the relation means someone else only if the ID
/// number is of the opposite sex.
pub(super) fn distant(word: &[char]) -> Option<Kinship> {
    let sex = match word {
        [.., '叔' | '伯' | '舅' | '婿'] | [.., '叔' | '伯' | '舅', '子'] => SEX,
        [.., '姑' | '姨' | '婶' | '嫂' | '媳'] | [.., '姑' | '姨' | '婶' | '嫂', '子'] | [.., '媳', '妇'] => {
            SEX | WOMAN
        }
        _ => return None,
    };
    let is_kin = match word {
        // 孙阿姨 is a person with the surname 孙.
        ['孙', next, ..] => matches!(next, '媳' | '女' | '婿'),
        _ => word.first().is_some_and(|c| "大二三四五小老表堂侄外".contains(*c)),
    };
    (is_kin && word.len() <= 3).then(|| Kinship(sex | unlisted_relation(word).0))
}

/// Trims the trailing dot, space, 之 or 的 that precedes a kinship term.
pub(super) fn trim_connector(chars: &[char]) -> &[char] {
    let length = chars.iter().rposition(|c| !matches!(c, '·' | ' ' | '之' | '的')).map_or(0, |last| last + 1);
    &chars[..length]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kinship_term_passes_the_last_character_filter() {
        for word in KINSHIP_TERMS.iter().chain([&ANY]).flat_map(|words| words.split(' ')) {
            assert!(word.ends_with(|c| ENDS.contains(c)), "{word}");
        }
    }
}
