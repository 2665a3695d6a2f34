//! Chinese translations of error titles, remedies and details.

use std::{collections::BTreeMap, sync::LazyLock};

/// The Chinese title and remedy of each error code, parsed from the table rows of `docs/errors.zh-CN.md`: `| CH-4102 | 缺少字段 |
/// … |`.
static CODES: LazyLock<BTreeMap<&str, (&str, &str)>> = LazyLock::new(|| {
    let cells = |line: &'static str| line.strip_prefix("| CH-")?.split_once(" | ");
    let lines = include_str!("../../../../docs/errors.zh-CN.md").lines().filter_map(cells);
    lines.filter_map(|(code, rest)| Some((code, rest.split_once(" | ")?))).collect()
});

/// Returns the Chinese title of an error code, given without the `CH-` prefix.
pub fn title(digits: &str) -> Option<&'static str> {
    CODES.get(digits).map(|(title, _)| *title)
}

/// Returns the Chinese remedy for an error code as plain text. Backticks are removed, and links are reduced to their text.
pub fn remedy(digits: &str) -> Option<String> {
    let mut parts = CODES.get(digits)?.1.trim_end_matches([' ', '|']).split("](");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        if let Some(at) = plain.rfind('[') {
            plain.remove(at);
        }
        plain.push_str(part.split_once(')').map_or(part, |(_, rest)| rest));
    }
    Some(plain.replace('`', ""))
}

/// Pairs of English and Chinese templates for API error details. `{}` marks a variable part.
const DETAILS: &[(&str, &str)] = &[
    ("`to` is before `from`", "`to` 早于 `from`"),
    ("`{}` is invalid", "`{}` 无法使用"),
    ("a day like 2017-07-03", "日期格式如 2017-07-03"),
    ("a digest is 64 hexadecimal digits", "摘要为 64 位十六进制数字"),
    ("a division code of 2 to 12 digits", "2 至 12 位行政区划代码"),
    ("a key cannot retire itself: sign the request with the new key", "不能用密钥停用其自身：请用新密钥签名"),
    (
        "the signing key is retired or about to expire: sign with another key",
        "签名所用的密钥已停用或即将到期：请用另一把密钥签名",
    ),
    ("holders of a foreigner's permanent residence card {}", "外国人永久居留身份证不能在窗口结算：请联系县级民政部门"),
    ("a time in the past, with its zone: 2017-07-03T09:00:00+08:00", "已发生的时间，带时区：2017-07-03T09:00:00+08:00"),
    ("the number on that document. {}", "应为校验位正确的身份证号码；其他号码请用别的 `id_type`"),
    ("either delivery_id or event", "delivery_id 与 event 二选一"),
    ("queries to you are paused", "向贵方的查询已暂停"),
    (
        "give one of `event`, `outcome`, `forward`, or `bank` with `manner`",
        "给出 `event`、`outcome`、`forward` 之一，或 `bank` 与 `manner`",
    ),
    ("none of your agreements covers all disaster reports of a division", "贵方没有涵盖某区划全部灾情数据的协议"),
    ("the id of one of your agreements on this dataset", "贵方关于该数据集的某一协议的 id"),
    ("your partner file allows no networks for endpoints", "尚未约定贵方接收地址所在的网段"),
    ("one of the 145 items", "应为 145 个服务事项之一"),
    ("only data providers can answer queries", "只有核对信息提供单位可以反馈"),
    ("refused, parked or waiting", "refused、parked 或 waiting"),
    ("specify which of your institutions the request is for", "请指明是哪一家机构"),
    (
        "the stored response to this lookup is no longer valid: retry with a new Idempotency-Key",
        "该查询的原应答已失效：请使用新的幂等键重新查询",
    ),
    (
        "the visit has since been cancelled or registered: retry with a new Idempotency-Key",
        "该次就诊此后已取消或重新登记：请使用新的幂等键重新请求",
    ),
    ("the body cannot be read at line {}, column {}", "请求体第 {} 行第 {} 列无法解析"),
    ("the body is not a JSON object", "请求体不是 JSON 对象"),
    ("the body is not UTF-8: send JSON in UTF-8, not in GBK", "请求体不是 UTF-8：JSON 请用 UTF-8 编码，不要用 GBK"),
    ("the body is compressed: send it without gzip", "请求体经过压缩：请不要使用 gzip"),
    ("this field is required", "该字段必填"),
    ("unknown field; known: {}", "未知字段；可用字段：{}"),
    ("expected a string, in quotes", "应为文本，带引号"),
    ("expected an integer, without quotes", "应为整数，不带引号"),
    ("expected true or false, without quotes", "应为 true 或 false，不带引号"),
    ("expected a list", "应为数组"),
    ("expected an object", "应为对象"),
    ("the copy of this delivery has expired", "该次推送的副本已不再保存"),
    ("no such delivery, or it is so old that only its day's bill lists it", "没有该次推送，或时间过久，只列在当日的对账单中"),
    ("the default endpoint cannot be removed", "默认接收地址不能注销"),
    ("the file does not match the manifest: SHA-256 differs", "文件与清单不符：SHA-256 不同"),
    ("the file does not match the manifest: SM3 differs", "文件与清单不符：SM3 不同"),
    ("the institution does not belong to you", "该机构不属于贵方"),
    (
        "an institution's key is valid only for /v1/aid, /v1/keys and /v1/meta",
        "单个机构的密钥只能用于 /v1/aid、/v1/keys 和 /v1/meta",
    ),
    ("the key is already retired, or four keys are already active: retire one", "该密钥已停用，或已有四把有效密钥：请先停用一把"),
    ("your endpoint is set in the partner file: ask the department to change it", "贵方的接收地址由主管部门配置，请联系主管部门"),
    (
        "the keys of this endpoint are set in the partner file: ask the department to change them",
        "该地址的密钥由主管部门配置，请联系主管部门",
    ),
    ("the link is invalid or has expired: request the bill again", "链接无效或已过期：请重新获取对账单"),
    ("the path cannot be decoded", "路径无法解析"),
    (
        "the request was signed for a host that is not in the hub's `http.hosts`, or a proxy has changed `Host`",
        "签名所用的主机不在平台的 `http.hosts` 中，或代理改写了 `Host`",
    ),
    ("the settlement with this key was reversed; expected {}; {}", "该结算已冲正：请用 seq {} 重新结算"),
    ("there is no such path", "没有这个地址"),
    ("there is no such path: remove the trailing `/`", "没有这个地址：请去掉末尾的 `/`"),
    ("there is no such path: the hub cannot be served under a path prefix", "没有这个地址：平台不能置于路径前缀之下"),
    ("unknown dataset", "没有该数据集"),
    ("this cursor was never issued, and the last one is {}", "该游标从未给出，最后一个是 {}"),
    ("this hub is not a sandbox", "本平台不是沙箱"),
    (
        "this process serves only health probes: call one with the role `api` or `adapters`",
        "该进程只应答探针：请访问 `api` 或 `adapters` 角色的进程",
    ),
    ("this is the secret key, and it was not stored", "这是私钥：平台未保存。它可能已泄露，请重新生成密钥对并只发送公钥"),
    ("unknown parameter; known: {}", "未知参数；可用参数：{}"),
    ("your agreement does not cover this division", "贵方协议不覆盖该行政区划"),
    ("your mailbox is full: fetch some events first", "贵方的待领取数据已满：请先领取"),
    ("your partner file does not allow verification requests", "贵方未获准提交核对请求"),
    ("your partner file does not allow settlement", "贵方未获准办理结算"),
    ("your partner file names no platform with such numbers", "贵方没有使用该类编号的平台"),
    ("{} errors: {}", "{} 处错误：{}"),
];

/// Templates for the settlement error details that a hospital clerk needs. A trailing `{}` matches the expected value and the
/// hint.
const SETTLEMENT_DETAILS: &[(&str, &str)] = &[
    ("unknown field; did you mean `{}`?", "未知字段：是否应为 `{}`？"),
    ("unknown field{}", "未知字段：pointer 指明该字段"),
    ("a required amount is missing{}", "缺少必填的金额"),
    ("the in-scope amount exceeds the total{}", "政策范围内费用大于总费用"),
    ("the amount is given twice with different values{}", "同一金额给出了两个不同的值"),
    ("the amount is negative{}", "金额为负数"),
    ("the identity number has a wrong length{}", "身份证号码位数不对"),
    ("the check character of the identity number is wrong{}", "身份证号码校验位错误：请核对号码"),
    ("the identity number lost its last three digits in a spreadsheet{}", "身份证号码末三位已在电子表格中丢失"),
    ("no person has this ID number", "查无此号码：请核对号码"),
    ("the person died before this day", "登记信息显示该人员在此日之前已死亡"),
    ("the person has no assistance status on this day", "该人员当日不具有救助对象身份"),
    ("the admission date is in the future", "入院日期晚于今天"),
    ("the discharge date is before the admission date", "出院日期早于入院日期"),
    ("the visit date is too far in the past{}", "已超过报送期限：请联系县级民政部门补登就诊后重发账单"),
    ("the patient has an open stay at this hospital under another number{}", "该患者在本院另有未结算的住院：请先结算或取消"),
    (
        "the visit number belongs to another admission{}",
        "该就诊号已用于另一次入院：请另编就诊号（如住院号加住院次数），不要冲正之前的结算",
    ),
    ("the visit is already settled{}", "该就诊已结算：请先冲正"),
    ("the visit was cancelled concurrently", "该就诊已被取消"),
    ("the stay was not pre-settled{}", "住院须先预结算"),
    ("the amounts differ from the last pre-settlement{}", "金额与最近一次预结算不同：请重新预结算"),
    ("the cap was used elsewhere since the pre-settlement{}", "预结算后封顶线额度已在别处使用，或政策已修改：请重新预结算"),
    ("a reversal cannot be reversed{}", "冲正不能撤回：请以下一个 seq 重新结算"),
    ("the settlement is reconciled{}", "该结算已对账：冲正须经县级民政部门批准"),
    ("the settlement is already in a statement{}", "该结算已列入清算单：由县级民政部门在下期清算单中调整"),
    ("quantity times price does not equal the amount{}", "数量乘单价与金额不符"),
];

/// Templates for the expected values of fields in authorisations, verification requests and lookups.
const REQUEST_FIELD_DETAILS: &[(&str, &str)] = &[
    ("1 to 200 characters on one line", "应为 1 至 200 个字符，不换行"),
    ("1 to 40 letters, digits, hyphens", "应为 1 至 40 个字母、数字或连字符"),
    ("1 to 50 persons with name and number", "应为 1 至 50 人，各有姓名和证件号码"),
    ("1 to 500", "应为 1 至 500"),
    ("a code of `id_type`, such as 01", "应为 `id_type` 的代码，如 01"),
    ("a date such as 2017-07-03, not in the future", "日期格式如 2017-07-03，不得晚于今天"),
    ("a division code of 12 digits", "应为 12 位行政区划代码"),
    ("a number of 1 to 40 characters", "编号应为 1 至 40 个字符"),
    ("amounts like 1000.00, by kind", "按种类填写金额，格式如 1000.00"),
    ("an amount like 480.00", "金额格式如 480.00"),
    ("codes of providers, like ICBC", "应为信息提供单位的代码，如 ICBC"),
    ("each person once, with a number of their own", "每人只列一次，证件号码各不相同"),
    ("either `person` with `name` and `id_number`, {}", "`person`（含 `name` 和 `id_number`）与 `number` 二选一"),
    ("every member of the household", "应列出全部家庭成员"),
    ("query kinds, such as DEPOSIT", "应为查询种类，如 DEPOSIT"),
    ("the SHA-256 of the signed image, {}", "应为授权书影像的 SHA-256，64 位十六进制数字"),
    ("the name of a person, in letters and on one line", "应为由文字组成的姓名，不换行"),
    ("the person who has signed the authorisation", "应为签署授权书的人员"),
    ("two dates such as 2017-07-03, {}", "日期格式如 2017-07-03，截止日期不得早于签署日期"),
    ("the requester's name, 1 to 60 characters", "应为经办人，1 至 60 个字符"),
];

/// Templates for the expected values of fields in a provider's answer. The first match wins.
const ANSWER_FIELD_DETAILS: &[(&str, &str)] = &[
    ("ANSWERED, or the outcome PARTIAL", "应为 ANSWERED，或将 outcome 填为 PARTIAL"),
    ("FOUND, NONE, MISMATCH or PARTIAL", "应为 FOUND、NONE、MISMATCH 或 PARTIAL"),
    ("a code or name of `{}` {}", "应为 `{}` 的代码或名称 {}"),
    ("a day like {}", "日期格式如 {}"),
    ("a list", "应为数组"),
    ("an amount in yuan, 0.00 if there is nothing", "应填写金额（元），没有则填 0.00"),
    ("an amount like {}", "金额格式如 {}"),
    ("an amount of 0.00 or more", "金额不得为负数"),
    ("at most {} accounts", "至多 {} 个账户"),
    ("both totals together as the accounts have it", "两项合计之和应与各账户之和相符"),
    ("date and amount", "应有 date 和 amount"),
    ("each current account once", "每个活期账户只列一次"),
    ("no more than the accounts have", "合计不得大于各账户之和"),
    ("no entries with {}", "outcome 为 {} 时不得列出账户或其他财产"),
    ("one object", "应为对象"),
    ("one of {}", "应为以下之一：{}"),
    ("one string", "应为文本，带引号"),
    ("only what was owned on the day of the query", "只列查询基准日已拥有的财产"),
    ("only {}", "可用字段：{}"),
    ("the balance, 0.00 if there is none", "应填写余额，没有则填 0.00"),
    ("the day of the query", "应为查询基准日"),
    ("the name in the query", "应为查询中的姓名"),
    ("the number of a query to you", "应为发给贵方的查询的编号"),
    ("the number of the query", "应为查询中的号码"),
    ("true or false", "应为 true 或 false"),
    ("a description", "应填写财产名称"),
    ("at least one entry", "应列出查到的账户或其他财产"),
];

/// Translates an error detail into Chinese. Returns `fallback` if there is no translation.
pub fn detail(english: &str, fallback: &str) -> String {
    // Errors from the hub's internal components start with their CH-code.
    let coded = english.strip_prefix("CH-").and_then(|rest| Some((rest.get(..4)?, title(rest.get(..4)?)?)));
    if let Some((digits, title)) = coded {
        let expected = english.strip_prefix("CH-6711").and_then(|rest| rest.split_once("; expected "));
        let expected = expected.and_then(|(_, expected)| translate_with(ANSWER_FIELD_DETAILS, expected));
        let expected = expected.map(|expected| format!("：{expected}")).unwrap_or_default();
        return format!("{title}（CH-{digits}）{expected}");
    }
    [DETAILS, SETTLEMENT_DETAILS, REQUEST_FIELD_DETAILS]
        .into_iter()
        .find_map(|templates| translate_with(templates, english))
        .unwrap_or_else(|| fallback.to_owned())
}

fn translate_with(templates: &[(&str, &str)], english: &str) -> Option<String> {
    templates.iter().find_map(|(template, chinese)| fill_template(template, chinese, english))
}

/// Matches `english` against `template`, and fills the captured values into the `chinese` template. Returns `None` if it does not
/// match.
fn fill_template(template: &str, chinese: &str, english: &str) -> Option<String> {
    let (mut rest, mut values) = (english, Vec::new());
    let mut parts = template.split("{}");
    rest = rest.strip_prefix(parts.next()?)?;
    for part in parts {
        let end = if part.is_empty() { rest.len() } else { rest.find(part)? };
        values.push(&rest[..end]);
        rest = &rest[end + part.len()..];
    }
    let complete = rest.is_empty();
    complete.then(|| values.into_iter().fold(chinese.to_owned(), |text, value| text.replacen("{}", value, 1)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn translates_a_detail_with_its_variable_parts() {
        for (english, chinese) in [
            ("the body cannot be read at line 3, column 14", "请求体第 3 行第 14 列无法解析"),
            ("unknown parameter; known: after and limit", "未知参数；可用参数：after and limit"),
            ("`limit` is invalid", "`limit` 无法使用"),
            ("unknown field; did you mean `date`?", "未知字段：是否应为 `date`？"),
            ("the stay was not pre-settled; pre-settle again, then settle", "住院须先预结算"),
            ("something else", "内容无效"),
        ] {
            assert_eq!(detail(english, "内容无效"), chinese);
        }
        assert!(detail("CH-6703: the household has revoked the authorisation", "").ends_with("（CH-6703）"));
    }

    /// The translation must include the expected value, not only say that the field is invalid.
    #[test]
    fn translates_the_expected_value_of_a_field() {
        assert_eq!(detail("a date such as 2017-07-03, not in the future", "?"), "日期格式如 2017-07-03，不得晚于今天");
        for (expected, end) in [
            ("an amount like 1200.50", "（CH-6711）：金额格式如 1200.50"),
            ("only kind, name", "：可用字段：kind, name"),
            ("only what was owned on the day of the query", "：只列查询基准日已拥有的财产"),
            ("something else", "（CH-6711）"),
        ] {
            let translated = detail(&format!("CH-6711: the answer is invalid; expected {expected}"), "?");
            assert!(translated.ends_with(end), "{translated}");
        }
    }

    #[test]
    fn every_title_belongs_to_a_documented_code() {
        let docs = include_str!("../../../../docs/errors.md");
        assert!(CODES.len() > 300);
        for (digits, (title, _)) in CODES.iter() {
            assert!(docs.contains(&format!("### CH-{digits} ")), "{digits} is not a documented code");
            assert!(!title.is_ascii(), "{title}");
        }
    }

    /// A new error detail needs a Chinese translation.
    #[test]
    fn every_api_error_detail_has_a_chinese_translation() {
        let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("v1");
        let mut count = 0;
        let files = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
        for file in files.filter(|path| path.extension().is_some_and(|end| end == "rs")) {
            let text = std::fs::read_to_string(file).unwrap();
            let of_fields = text.split("invalid(\"/").skip(1).filter_map(|call| call.split_once("\", ")?.1.strip_prefix('"'));
            for call in text.split(".detail(\"").skip(1).chain(of_fields) {
                let english = call.split("\")").next().unwrap();
                assert_ne!(detail(english, "?"), "?", "{english}");
                count += 1;
            }
        }
        assert!(count > 20, "{count}");
    }
}
