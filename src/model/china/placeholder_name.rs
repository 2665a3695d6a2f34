//! Detects placeholders in name fields, such as 不详, 弃婴 and 无名男尸.
//!
//! The result of [`unnamed`] must never change. Mapping scripts build keys from it (as `adapters/funeral/hh.vrl` does for a
//! death with an all-zero number), and installed hubs have their own copies of those scripts. Add new words to the phrases of
//! [`nameless`], which the person index uses.

use std::sync::LazyLock;

use super::text::half_width;

/// The kind of placeholder in a name field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unnamed {
    /// The field is empty or has a word for "not given".
    Unknown,
    /// The field describes a person whose name is unknown or who has no name yet. An ID number next to it probably belongs to
    /// the reporter.
    Somebody,
}

/// Words that mean "not given".
const NOT_GIVEN_WORDS: [&str; 34] = [
    "无",
    "不详",
    "不祥",
    "未知",
    "不明",
    "暂无",
    "没有",
    "空",
    "未填",
    "未填写",
    "未登记",
    "未提供",
    "未录入",
    "未采集",
    "不清楚",
    "不知道",
    "保密",
    "待定",
    "待补",
    "待查",
    "待核实",
    "同上",
    "略",
    "本人",
    "姓名",
    "测试",
    "null",
    "none",
    "nan",
    "nil",
    "n/a",
    "unknown",
    "-",
    "--",
];
/// Prefixes that describe an unnamed person.
const PREFIXES: &str = "匿名 佚名 三无 不详 不明 不知名 不知姓名 不愿透露 拒绝透露 拒报 未知 未命名 未取名 未起名 待取名 待起名 未上户 身份不 身份未 姓名不 姓名未 流浪人 流浪汉 流浪男 \
     流浪女 流浪老 流浪儿 流浪乞讨 爱心人士 爱心市民 好心人 热心人 热心市民 热心群众 unknown unidentified unnamed anonymous noname";
/// Substrings that mark a placeholder wherever they appear.
const SUBSTRINGS: &str = "无名氏 无名男 无名女 无名尸 无名婴 无名儿 无名童 无名老 无名者 无名人 弃婴 弃儿 弃童 尸";
/// Suffixes that describe a person after the place where they were found. Matched only at the end, because charity names
/// contain these words.
const SUFFIXES: &str = "流浪汉 流浪男 流浪女 流浪男子 流浪女子";
/// Descriptions that must match the whole value. A sex and a serial number may follow.
const WHOLE_VALUES: &str = "无名 男 女 婴 婴儿 男婴 女婴 双胞胎 新生儿 新生婴儿 初生婴儿 孤儿 幼儿 儿童 小孩 孩子 男孩 女孩 男童 女童 男子 女子 男性 女性 老人 老头 \
     死婴 死胎 胎儿 市民 群众 村民 居民 哑巴 老太太 老太婆 老大爷 某某 某某某 某男 某女 受助人 受助人员 救助对象 救助人员 智障人员 精神病人 聋哑人 患者 病人 家属 监护人 户主 之子 之女 之婴 儿子 女儿 长子 \
     次子 长女 次女 妻 妻子 夫 丈夫 爱人 父亲 母亲 早产儿 引产儿 引产胎儿 捡拾婴儿 捡拾儿童 暂无姓名 无姓名 路倒 绿色通道 智障 聋哑 残肢 无名白骨 无名遗体 \
     无明氏 无名式 无名士 无主 无主遗体 无主遗骨 无主骨灰 遗体 遗骨 白骨 骨灰 配偶 急诊患者 中年男子 中年女子 中年男性 中年女性 老年男子 老年女子 老年男性 老年女性 \
     无名死者 babyboy babygirl baby infant newborn johndoe janedoe";

/// A pattern that matches one `|`-separated alternative from each part, in order. It must match the whole value, so real
/// names never match by prefix or suffix. A part that ends in `|` is optional.
type Phrase = &'static [&'static str];

/// Words for the circumstances in which a person was found or came to an office.
const STATE: &str = "流浪|乞讨|乞丐|拾荒|盲流|走失|走丢|迷路|失踪|被拐|打拐|遗弃|被遗弃|弃养|捡拾|痴呆|失智|智障|弱智|聋哑|残疾|精神病|精神障碍|\
     醉酒|昏迷|受助|求助|救助|来电|来访|不祥|无名|无人认领|弃|被弃|孤残|急诊|门诊|急救|抢救|车祸|外伤|临时|独居|空巢|孤寡|留守|失能";
const AGE: &str = "小|老|老年|中年|青年|年轻|成年|未成年|";
const PERSON_NOUNS: &str = "者|人|人员|对象|患者|病人|氏|男|女|汉|儿|婴|童|男子|女子|男性|女性|男人|女人|妇女|少年|少女|儿童|男童|女童|男孩|女孩|孩子|\
     婴儿|男婴|女婴|老头|老太|老太太|小孩|大爷|先生|女士|伤者|死者|逝者|死婴|胎儿|骨灰|骸骨|遗骸|尸骨|";
const YET: &str = "暂|暂时|尚|还|";
const NOT: &str = "未|不|无|没|没有|待|无法";
/// Patterns that describe a person, or say that the person gave no name.
const PERSON_PHRASES: [Phrase; 12] = [
    &[STATE, AGE, PERSON_NOUNS],
    &[STATE, STATE, AGE, PERSON_NOUNS],
    &[AGE, "男孩|女孩|男人|女人|妇女|男士|女士|先生|姑娘|伙子"],
    &["哑|聋|盲|疯|傻", "男|女|人|子"],
    &["死者|逝者|亡者|伤者|伤员|某人|某患者|路人|未名氏|无姓氏|死产儿|捡婴|拾婴|小宝宝|小毛头|男宝|女宝"],
    &[YET, NOT, "留|留下|取|起|报|知|知道|告知|提供|登记|", "名字|姓名"],
    &[YET, NOT, "留|取|起|命|具|署", "名"],
    &["不便|不愿|不肯|拒绝", "留|透露|告知|提供", "名|名字|姓名|"],
    &["低保|五保|特困|贫困|脱贫|空挂|农|黑", "户|对象|人员"],
    &["患儿|学生|成员|家庭成员|新增|新增人员|新增成员|未落户|已注销|外籍|外籍人士|外籍人员|外国人"],
    &["120|110", "患者|病人|送来"],
    &["名字|姓氏|身源", NOT, "详|明|知|清|定"],
];
/// Patterns that clerks, spreadsheets and programs write for a missing value.
const NOT_GIVEN_PHRASES: [Phrase; 6] = [
    &[YET, NOT, "确认|确定|核实|核对|查找|查询|查明|补充|补录|填写|登记|录入|采集|提供|告知|完善|辨认|识别|实名"],
    &[YET, NOT, "记录|信息|数据|资料|此人"],
    &["暂缺|缺失|空缺|空白|待核|不清|其他|其它|查无此人|漏填|看不清|字迹不清|生僻字|见备注|同前|作废|test|unk|undefined"],
    &["测试", "患者|病人|用户|数据|人员"],
    &["not", "known|given|stated|provided|available"],
    &["#", "n/a|ref|value|name|num|null|div/0", "!|?|"],
];

/// The sorted characters that can start a phrase, used to rule out most names quickly. At least one of a phrase's first two
/// parts is mandatory.
static FIRST_CHARS: LazyLock<Vec<char>> = LazyLock::new(|| {
    let parts = PERSON_PHRASES.into_iter().chain(NOT_GIVEN_PHRASES).flat_map(|phrase| phrase.iter().take(2));
    let mut first: Vec<char> = parts.flat_map(|part| part.split('|')).filter_map(|word| word.chars().next()).collect();
    first.sort_unstable();
    first.dedup();
    first
});

/// Classifies a placeholder in a name field, such as 不详 or 弃婴, for person matching. It recognises the words of [`unnamed`] and
/// further phrases. Returns `None` for a real name.
pub fn nameless(text: &str) -> Option<Unnamed> {
    let listed = |text: &str| unnamed(text).or_else(|| phrase(text));
    listed(text).or_else(|| listed(strip_marker(text)?).filter(|kind| *kind == Unnamed::Somebody))
}

fn phrase(text: &str) -> Option<Unnamed> {
    FIRST_CHARS.binary_search(&text.chars().find_map(normalize_char)?).ok()?;
    let plain = text_before_bracket(text);
    let matches_any = |phrases: &[Phrase]| phrases.iter().any(|phrase| matches_phrase(strip_serial(&plain), phrase));
    if matches_any(&PERSON_PHRASES) {
        Some(Unnamed::Somebody)
    } else {
        matches_any(&NOT_GIVEN_PHRASES).then_some(Unnamed::Unknown)
    }
}

/// Strips the suffix with which a hospital ward tells unnamed patients apart: 无名A, 新生儿-1, 无名#3. Returns `None` if there is no
/// such suffix.
fn strip_marker(text: &str) -> Option<&str> {
    let word = text.trim_end_matches(|c: char| half_width(c).is_ascii());
    let letters = text[word.len()..].chars().filter(|c| c.is_alphabetic()).count();
    (word.len() < text.len() && letters <= 1 && word.chars().nth(1).is_some()).then_some(word)
}

fn matches_phrase(text: &str, phrase: &[&str]) -> bool {
    let Some((part, rest)) = phrase.split_first() else { return text.is_empty() };
    part.split('|').filter_map(|word| text.strip_prefix(word)).any(|text| matches_phrase(text, rest))
}

/// Classifies a placeholder in a name field, such as 不详 or 弃婴, for mapping scripts. Returns `None` for a real name. An empty
/// string is a placeholder.
pub fn unnamed(text: &str) -> Option<Unnamed> {
    let text = text.trim();
    // Fast path: a placeholder starts with one of a few characters, or contains a character that names do not have.
    let first = text.chars().next().map_or(' ', plain);
    let is_suspect =
        " 无不未暂没空保待同略本姓测弃匿佚拒身流乞爱好热男女婴双新初孤幼儿小孩老某受救智精聋患病家监户之长次妻夫丈父母死胎市群村居哑早引捡路绿残遗配急中-"
            .contains(first);
    // Real names contain these two as well, and text after a bracket is ignored: 【长春】顺达物流 is a real name.
    let is_suspect = is_suspect || (first != '【' && text.contains(['流', '骨']));
    if !is_suspect && !first.is_ascii() && !text.contains(['弃', '尸', '棄', '屍', '无', '無']) {
        return None;
    }
    let plain = text_before_bracket(text);
    if plain.is_empty() || NOT_GIVEN_WORDS.contains(&plain.as_str()) {
        return Some(Unnamed::Unknown);
    }
    let word = strip_serial(&plain);
    // 男男 is a name.
    let sexless = word.strip_suffix(['男', '女']).filter(|rest| rest.chars().nth(1).is_some()).unwrap_or(word);
    let any_word = |words: &str, predicate: &dyn Fn(&str) -> bool| words.split_ascii_whitespace().any(predicate);
    let is_somebody = any_word(PREFIXES, &|start| plain.starts_with(start))
        || any_word(SUBSTRINGS, &|part| plain.contains(part))
        || any_word(SUFFIXES, &|end| word.ends_with(end))
        || any_word(WHOLE_VALUES, &|whole| whole == word || whole == sexless || whole == plain)
        || (plain.ends_with("无名") && plain.chars().count() > 3);
    is_somebody.then_some(Unnamed::Somebody)
}

/// Returns the text before the first bracket, in half-width lower case and without whitespace.
fn text_before_bracket(text: &str) -> String {
    text.split(['(', '（', '[', '【']).next().unwrap_or_default().chars().filter_map(normalize_char).collect()
}

/// Strips the serial number from the end of a placeholder name: ASCII digits and any of 号, 甲, 乙, 丙, 一, 二 and 三. For example,
/// `无名氏2号` becomes `无名氏`.
fn strip_serial(words: &str) -> &str {
    words.trim_end_matches(|c: char| c.is_ascii_digit() || matches!(c, '号' | '甲' | '乙' | '丙' | '一' | '二' | '三'))
}

/// Normalises a character to lower case. Returns `None` for whitespace.
fn normalize_char(c: char) -> Option<char> {
    let c = plain(c);
    (!c.is_whitespace()).then(|| c.to_ascii_lowercase())
}

/// Converts a character to half-width, and simplifies the few traditional characters that occur in placeholder names.
fn plain(c: char) -> char {
    match half_width(c) {
        '無' => '无',
        '棄' => '弃',
        '嬰' => '婴',
        '兒' => '儿',
        '屍' => '尸',
        '詳' => '详',
        '雙' => '双',
        c => c,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unnamed_recognises_placeholders() {
        for text in ["", " ", "不详", "無", "ＮＵＬＬ", "n/a", "-", "未填写", "不祥", "(男)"] {
            assert_eq!(unnamed(text), Some(Unnamed::Unknown), "{text}");
        }
        let described = [
            "弃婴",
            "棄嬰",
            "弃婴2号",
            "女弃婴",
            "无名氏",
            "無名氏",
            "无名氏3",
            "无名男尸（河边）",
            "男尸",
            "外地无名",
            "未知名男子",
            "不详男性",
            "流浪人员",
            "三无人员",
            "长春站流浪男",
            "无主遗体",
            "无明氏2",
            "白骨",
            "配偶",
            "中年男子",
            "热心市民王女士",
            "女婴1",
            "新生儿",
            "新生儿男",
            "智障女2",
            "引产胎儿",
            "暂无姓名",
            "路倒",
            "之子",
            "待取名",
            "死胎",
            "市民",
            "某某",
            "匿名",
            "爱心人士",
            "Unknown male",
            "Baby Boy",
        ];
        for text in described {
            assert_eq!(unnamed(text), Some(Unnamed::Somebody), "{text}");
        }
    }

    #[test]
    fn phrases_affect_nameless_but_not_unnamed() {
        let somebody = "流浪者 走失老人2 被拐儿童（女） 遗弃女婴 残疾乞讨人员 盲流 来电人 小男孩 先生 哑女 未留名 暂未取名 没名字 不便透露 名字不详 \
            无名患者 无名死婴 弃男婴 车祸伤者 临时患者 独居老人 留守儿童 低保户 五保对象 家庭成员2 患儿 120患者 死者 无人认领 路人甲 无名A 无名_01 女婴Ｂ 新生儿-1 伤员#3";
        let nothing =
            "待确认 尚未核实 暂缺 查无此人 #N/A ＃REF! #DIV/0! undefined Test1 not\u{3000}known 无记录 无法辨认 测试患者";
        for (texts, kind) in [(somebody, Unnamed::Somebody), (nothing, Unnamed::Unknown)] {
            for text in texts.split(' ') {
                assert_eq!((nameless(text), unnamed(text)), (Some(kind), None), "{text}");
            }
        }
        assert_eq!([nameless("无名氏"), nameless("不祥")], [Some(Unnamed::Somebody), Some(Unnamed::Unknown)]);
    }

    #[test]
    fn real_names_are_not_placeholders() {
        let names = "王芳 无双 张无名 辛弃疾 未来 老舍 家明 男男 小孩儿 李不凡 王丽之子 Nana 婴宁 好日 爱华 同同 本山 长孙无忌 路遥 李亚男 王李氏 吴名 张浪 中年 无名小吃店 流浪动物救助站";
        // 吴名氏 can be the real name on an identity card.
        let near =
            "吴名氏 李不祥 【低保】王李氏 【低保】张浪 【长春】顺达物流 【吉林】骨伤医院 长春市流浪汉救助协会 无主灯照明商行";
        let like_phrases =
            "尚明 尚清 查明 来福 小男 其木格 张三 王先生 流浪者张伟 Testa Notburga Wumingshi 车莉 门宝 路仁 王丽A 男A 老人lin";
        for text in names.split(' ').chain(near.split(' ')).chain(like_phrases.split(' ')).chain(["Baby Kim"]) {
            assert_eq!(nameless(text), None, "{text}");
        }
    }
}
