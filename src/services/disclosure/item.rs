//! One line of a public notice, restricted to the fields that may be published. Each field is validated, so that private data
//! cannot leak through the wrong column.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use identity::linkage::value::kin;
use model::{china::text::is_ideograph, schema::integer};

/// Placeholder for a name that must not be published.
pub const WITHHELD: &str = "***";

/// Maximum length of a name in characters. Ethnic minority names can be long.
const MAX_NAME_CHARS: usize = 20;
/// Terms that reveal illness, disability, bereavement, guardianship or imprisonment. No personal name contains them.
const SENSITIVE_TERMS: &str = "病 症 癌 瘤 残 障 瘫 聋 哑 盲 痴 癫 痫 梗 肝 肾 肺 精神 透析 艾滋 中风 结核 尿毒 抑郁 自闭 弱智 失明 失能 截肢 孤儿 已故 死亡 \
    白血 梅毒 麻风 低智 吸毒 服刑 孤女 弃婴 监护 代养";
/// Common surnames that rarely start a given name.
const SURNAMES: &str =
    "王李张刘陈杨黄赵吴周徐孙马朱胡郭何高罗郑梁谢宋唐许韩冯邓曹彭曾肖田董袁潘于蒋蔡余杜苏程魏吕丁任沈姚卢姜崔朴";
/// Terms that identify a person, especially a child, by relation to the head of the household. The person index recognizes
/// more such terms at the end of a name.
const KINSHIP_TERMS: [&str; 14] =
    ["之子", "之女", "儿子", "女儿", "长子", "次子", "长女", "次女", "孩子", "子女", "孙子", "孙女", "儿童", "未成年"];

/// One household's line in a public notice.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NoticeItem {
    pub head_name: String,
    pub covered_count: i64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub per_capita_income: Option<String>,
    pub amount_month: String,
}

impl NoticeItem {
    /// Builds one household's line of a public notice from the four fields that may be published: name, person count, income
    /// and monthly amount. Validates each, and returns `None` without a valid person count and amount.
    pub fn of(value: &Value) -> Option<Self> {
        Some(Self {
            head_name: publishable_name(value["head_name"].as_str().unwrap_or_default()),
            covered_count: integer(&value["covered_count"]).filter(|count| (1..=20).contains(count))?,
            per_capita_income: value["per_capita_income"]
                .as_str()
                .map(unpadded)
                .filter(|text| is_amount(text))
                .map(str::to_owned),
            amount_month: value["amount_month"].as_str().map(unpadded).filter(|text| is_amount(text))?.to_owned(),
        })
    }

    /// Applies the current publication rules to a stored line of a public notice, because lists stay up for years and earlier
    /// releases were less strict. Hides an unpublishable name. Except for donations and purchases, drops an income of a million
    /// yuan or more, and returns `None` for such a monthly amount.
    pub(super) fn revalidate(self, kind: &str) -> Option<Self> {
        // No household gets a million yuan a month. Seven or more digits are a phone number in the wrong column.
        let fits = |amount: &String| matches!(kind, "DONATION" | "PURCHASE") || unpadded(amount).len() <= "999999.99".len();
        Some(Self {
            head_name: publishable_name(&self.head_name),
            covered_count: self.covered_count,
            per_capita_income: self.per_capita_income.filter(fits),
            amount_month: Some(self.amount_month).filter(fits)?,
        })
    }
}

/// Returns the text if it is exactly one personal name, and [`WITHHELD`] otherwise.
fn publishable_name(text: &str) -> String {
    let plain = (2..=MAX_NAME_CHARS).contains(&text.chars().count()) && text.chars().all(|c| is_ideograph(c) || c == '·');
    let is_sensitive =
        SENSITIVE_TERMS.split(' ').chain(KINSHIP_TERMS).any(|term| text.contains(term)) || kin::names_a_relative(text);
    // A name without a middle dot has at most four characters. Anything longer is two names or a remark.
    let is_single_name = match text.chars().collect::<Vec<_>>()[..] {
        // 苏龙高娃 is a single Mongolian female name.
        [_, _] | [_, _, _] | [_, _, '高', '娃'] => true,
        // Adapters remove the space from two names such as 张伟 李娜.
        [first, _, third, _] => !SURNAMES.contains(first) || !SURNAMES.contains(third),
        _ => text.contains('·'),
    };
    if plain && is_single_name && !is_sensitive { text.to_owned() } else { WITHHELD.to_owned() }
}

/// Strips leading zeros. The schema allows them for fixed-width files, and they must not make an amount look like a phone
/// number.
fn unpadded(amount: &str) -> &str {
    let zeros = amount.as_bytes().windows(2).take_while(|pair| pair[0] == b'0' && pair[1].is_ascii_digit()).count();
    &amount[zeros..]
}

fn is_amount(text: &str) -> bool {
    let digits = |part: &str, range: std::ops::RangeInclusive<usize>| {
        range.contains(&part.len()) && part.bytes().all(|byte| byte.is_ascii_digit())
    };
    text.split_once('.').is_some_and(|(yuan, fen)| digits(yuan, 1..=9) && digits(fen, 2..=2))
}

/// Returns the text if it is an office phone number: digits and hyphens, too short for an ID number, and not a mobile number.
pub(super) fn publishable_hotline(text: &str) -> Option<&str> {
    let is_well_formed = (5..=14).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-');
    // A mobile number is personal, even with a digit too many or too few. 010 is Beijing's area code.
    let is_mobile =
        |number: &str, min_length: usize| number.len() >= min_length && number.starts_with('1') && !number.starts_with("10");
    let digits = text.replace('-', "");
    let bare = digits.trim_start_matches('0');
    // An office number may also start with 861 and have an extension.
    (is_well_formed && !is_mobile(bare, 10) && !bare.strip_prefix("86").is_some_and(|rest| is_mobile(rest, 11))).then_some(text)
}
