//! Forms of address, such as 王先生, 张大娘, 老李 and 王某某. They reveal only a surname, which a whole family shares.

/// Titles that follow a surname when the given name is unknown or omitted.
const TITLES: &str = "某 某某 XX XXX 氏 先生 女士 小姐 同志 师傅 老师 医生 大夫 主任 经理 大爷 大娘 大妈 大叔 大伯 大婶 大哥 大姐 大嫂 阿姨 叔叔 爷爷 奶奶 \
     婆婆 老太 老太太 老汉 老头 老人 姓 姓男子 姓女子 姓老人";
/// The possible last characters of a title. Used as a quick filter.
const ENDS: &str = "某X氏生士姐志傅师夫任理爷娘妈叔伯婶哥嫂姨奶婆太汉头人姓子";
/// Titles that can also follow a full name.
const POLITE: [[char; 2]; 3] = [['先', '生'], ['女', '士'], ['同', '志']];
/// Common surnames. After 老 or 小 only these count as surnames, because 小红 and 小梅 are full names among Mongols.
pub(super) const FREQUENT: &str = "王李张刘陈杨黄赵吴周徐孙马朱胡郭何罗郑梁谢宋唐许韩冯邓曹彭肖董袁潘于蒋蔡杜魏吕姜崔朴";
/// Two-character surnames, so that 欧阳小妹 is read as a name. Surnames that may be a full name, such as 宗政 and 钟离, are excluded:
/// 宗政小宝 may be her baby.
const COMPOUND: &str = "欧阳 司马 上官 诸葛 东方 皇甫 尉迟 慕容 司徒 公孙 令狐 长孙 南宫 西门 鲜于 独孤 司空 夏侯 端木 申屠 呼延 完颜 淳于 澹台 \
     万俟 闻人 赫连 公羊 公冶 公西 公良 单于 太叔 仲孙 颛孙 轩辕 宇文 闾丘 亓官 司寇 子车 巫马 漆雕 壤驷 拓跋 夹谷 宰父 百里 东郭 东门 南门 羊舌 第五";

/// Strips a form of address from a name. Returns any other name unchanged.
pub(super) fn without_title(chars: &[char]) -> &[char] {
    match chars {
        ['老' | '小', surname] if FREQUENT.contains(*surname) => &chars[1..],
        [_, .., last] if ENDS.contains(*last) => {
            let (surname, rest) = chars.split_at(if is_compound(&chars[..2]) { 2 } else { 1 });
            if TITLES.split_ascii_whitespace().any(|title| title.chars().eq(rest.iter().copied())) {
                // Keep only the first character of a compound surname, as for any other surname.
                return &surname[..1];
            }
            POLITE.iter().find_map(|title| chars.strip_suffix(title)).filter(|name| name.len() > 1).unwrap_or(chars)
        }
        _ => chars,
    }
}

/// Returns the sex code (`"1"` male, `"2"` female) implied by a title at the end of a name, such as 先生. `None` without such a
/// title.
pub(super) fn sex_of(titled: &[char]) -> Option<&'static str> {
    match titled {
        [.., '爷' | '叔' | '伯' | '哥' | '汉' | '头'] | [.., '先', '生'] | [.., '男', '子'] => Some("1"),
        [.., '士' | '姐' | '娘' | '妈' | '婶' | '嫂' | '姨' | '奶' | '婆' | '太' | '氏'] | [.., '女', '子'] => {
            Some("2")
        }
        _ => None,
    }
}

/// Returns whether a name starts with a common or compound surname. There is no complete list, so this is approximate.
pub(super) fn begins_with_surname(chars: &[char]) -> bool {
    chars.first().is_some_and(|first| FREQUENT.contains(*first)) || chars.get(..2).is_some_and(is_compound)
}

pub(super) fn is_compound(chars: &[char]) -> bool {
    COMPOUND.split(' ').any(|name| name.chars().eq(chars.iter().copied()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(text: &str) -> String {
        without_title(&text.chars().collect::<Vec<_>>()).iter().collect()
    }

    #[test]
    fn stripping_a_title_leaves_the_surname() {
        for title in TITLES.split_ascii_whitespace() {
            assert_eq!(of(&format!("王{title}")), "王", "{title}");
        }
        assert_eq!([of("老王"), of("欧阳先生"), of("王秀英女士")], ["王", "欧", "王秀英"]);
    }

    /// 医生 ends like 先生, but must not mark a woman as male.
    #[test]
    fn profession_implies_no_sex() {
        let sex = |text: &str| sex_of(&text.chars().collect::<Vec<_>>());
        assert_eq!(["孙医生", "孙先生", "孙女士"].map(sex), [None, Some("1"), Some("2")]);
    }

    #[test]
    fn real_names_are_not_stripped() {
        for name in ["王春生", "王李氏", "小红", "老舍", "李大志", "王", "欧阳", "MAX", "金顺子"] {
            assert_eq!(of(name), name);
        }
    }
}
