//! [`Kin`]: relations, and the words for them.

use crate::identity::link::value::hash;

/// How the one who is meant is related to the one who is named; words for one relation are one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Kin(pub(super) u16);

/// Words by relation. The first two may also be about the sex of who is named: `王丽(女)`.
const WORDS: [&str; 40] = [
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
/// Relatives of whom nothing more is said, and whoever is only said not to be the one who is named.
const ANY: &str = "家属 亲属 家人 亲戚 亲人 遗属 遗孤 被监护人 双 非本人";
pub(super) const SON: u16 = 1;
pub(super) const DAUGHTER: u16 = 2;
pub(super) const CHILD: u16 = 3;
pub(super) const WIFE: u16 = 4;
const HUSBAND: u16 = 5;
/// Not the twin who lives.
const STILLBORN: u16 = 40;
/// One of [`ANY`].
const SOMEBODY: u16 = 0x7f;
/// Relations of which somebody may have several.
const MANY: [u16; 17] = [1, 2, 3, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 27, STILLBORN];
/// Not yet known whether it is about who is named, or about a relative of the other sex: `(男)`, `(女)`, `(孙媳)`.
pub(super) const SEX: u16 = 0x4000;
/// Beside [`SEX`]: the word is one for a woman.
pub(super) const WOMAN: u16 = 0x2000;
/// Which of several, in the bits above the relation.
const ORDER: u16 = 8;
/// The youngest, who is the second of twins and the third of three.
pub(super) const LAST: u16 = 9;

/// `长子`, `二女儿`, `养父`: by the number that is meant; those without one say what kind of relative it is.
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
/// In one of these every word above ends, or the number behind it.
pub(super) const ENDS: &str = "金子女儿婴孩宝贝毛生娃BYCDTNRE婆妻妇人夫公偶伴象侣父亲爸爹母妈娘兄哥长弟姐妹孙甥侄爷奶姥姑媳婿嫂叔伯舅姨婶属戚孤胎双123456789A甲乙丙一二三大小童头丫太孀男囡";

impl Kin {
    /// Whoever is meant is the one who is named.
    pub const OWN: Self = Self(0);

    pub fn is_own(self) -> bool {
        self == Self::OWN
    }

    /// By the sex in the number beside it: `王丽(女)` is a woman, `李国强(女)` his daughter.
    pub fn settle(self, sex: Option<&str>) -> Self {
        match (self.0 & WOMAN != 0, sex) {
            _ if self.0 & SEX == 0 => self,
            (true, Some("1")) | (false, Some("2")) => Self(self.0 & 0xff),
            _ => Self::OWN,
        }
    }

    /// The so-manieth of its kind, unless it says so itself.
    pub(super) fn counted(self, order: u16) -> Self {
        if MANY.contains(&self.0) { Self(self.0 | (order << ORDER)) } else { self }
    }

    /// Whether both are counted, and differently: the first son is not the second, as "the son" or "the youngest" may be, nor the youngest.
    pub fn is_counted_otherwise(self, other: Self) -> bool {
        let [one, other] = [self, other].map(|kin| (kin.0 & 0xff, kin.0 >> ORDER));
        one.0 == other.0 && one.1 != other.1 && matches!((one.1.min(other.1), one.1.max(other.1)), (1..=7, 1..=7) | (1, LAST))
    }

    /// Whether a brother and a sister are both called so: 之婴, 宝宝, 家属.
    pub fn is_of_either_sex(self) -> bool {
        matches!(self.0 & 0xff, CHILD | STILLBORN | SOMEBODY)
    }

    /// Of a son or daughter: the code of that sex, and of the other.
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

    /// Whether twins may both be called so: 之女, 之孙, 家属, but not 之妻.
    pub(super) fn may_be_twins(self) -> bool {
        let relation = self.0 & (SEX | 0xff);
        MANY.contains(&relation) || relation == SOMEBODY
    }

    /// Whether both may be words for one child: 之婴 and 之女, 二宝 and 之次女.
    pub fn may_be_one_child(self, other: Self) -> bool {
        let (one, another) = (self.0 & 0xff, other.0 & 0xff);
        let are_children = [one, another].iter().all(|kin| (SON..=CHILD).contains(kin));
        are_children && self.0 >> ORDER == other.0 >> ORDER && (one == another || one.max(another) == CHILD)
    }

    /// Whether a number of this sex is that of the one who is meant: of husband and wife only one can have it.
    pub fn has_own_number(self, sex: Option<&str>) -> bool {
        matches!((self.0 & 0xff, sex), (WIFE, Some("2")) | (HUSBAND, Some("1")))
    }
}

/// The relation that the characters name, if they name nothing else.
pub(super) fn described(chars: &[char]) -> Option<Kin> {
    let start = chars.iter().position(|c| !matches!(c, '之' | '的' | '其' | '他' | '她' | '·' | ' ')).unwrap_or(chars.len());
    let chars = &chars[start..];
    if let Some(order) = twin(chars) {
        return Some(Kin(CHILD).counted(order));
    }
    let (word, after) = numbered(chars);
    let word = ended(word);
    let whole = relation(word).map(|kin| Kin(kin | (after << ORDER)));
    whole.or_else(|| {
        let (first, rest) = word.split_first()?;
        let before = BEFORE.iter().find(|(words, _)| words.contains(*first)).map(|(_, order)| *order)?;
        // 大夫 is a doctor, 小姐 any young woman, 三夫 the end of a Japanese name: only children, their like and siblings are numbered.
        let is_meant = |kin: &u16| (before > 9 || MANY.contains(kin)) && word != ['小', '姐'];
        relation(rest).filter(is_meant).map(|kin| Kin(kin | (before.max(after) << ORDER)))
    })
}

/// Which of twins, as wards call them. 长宝 and 三宝 are names, and 二胎 are both twins of a second birth.
fn twin(chars: &[char]) -> Option<u16> {
    match chars {
        ['大', '宝' | '毛' | '双'] => Some(1),
        ['二', '宝' | '毛' | '双'] => Some(2),
        ['小', '宝' | '毛' | '双'] => Some(LAST),
        _ => None,
    }
}

/// The number behind a word: 之子2, 之婴A, 之女甲.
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
    // Most remarks end otherwise, and the lists are long.
    if !chars.last().is_some_and(|last| ENDS.contains(*last)) {
        return None;
    }
    let is_in = |words: &str| words.split(' ').any(|word| word.chars().eq(chars.iter().copied()));
    let known = WORDS.iter().position(|words| is_in(words)).and_then(|place| u16::try_from(place + 1).ok());
    known.or_else(|| is_in(ANY).then_some(SOMEBODY))
}

/// A relation that no list has, behind a word that says that it is one. Two such words are seldom taken for one.
pub(super) fn unheard_of(word: &[char]) -> Kin {
    Kin(0x80 | hash(word) as u16 & 0x7f)
}

/// Uncles, aunts and in-laws that no list has: 二叔, 小姑子, 孙媳. In brackets a list of a household says so what its members are
/// themselves, so only a number of the other sex shows that somebody else is meant.
pub(super) fn distant(word: &[char]) -> Option<Kin> {
    let sex = match word {
        [.., '叔' | '伯' | '舅' | '婿'] | [.., '叔' | '伯' | '舅', '子'] => SEX,
        [.., '姑' | '姨' | '婶' | '嫂' | '媳'] | [.., '姑' | '姨' | '婶' | '嫂', '子'] | [.., '媳', '妇'] => {
            SEX | WOMAN
        }
        _ => return None,
    };
    let is_kin = match word {
        // 孙阿姨 is somebody of that surname.
        ['孙', next, ..] => matches!(next, '媳' | '女' | '婿'),
        _ => word.first().is_some_and(|c| "大二三四五小老表堂侄外".contains(*c)),
    };
    (is_kin && word.len() <= 3).then(|| Kin(sex | unheard_of(word).0))
}

/// Without the dot or word before the relation.
pub(super) fn ended(chars: &[char]) -> &[char] {
    let length = chars.iter().rposition(|c| !matches!(c, '·' | ' ' | '之' | '的')).map_or(0, |last| last + 1);
    &chars[..length]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_word_ends_as_it_must() {
        for word in WORDS.iter().chain([&ANY]).flat_map(|words| words.split(' ')) {
            assert!(word.ends_with(|c| ENDS.contains(c)), "{word}");
        }
    }
}
