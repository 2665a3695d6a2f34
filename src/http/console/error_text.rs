//! Describes errors for console users in Chinese: what is wrong, where, and who must act. The original error messages are in
//! English and written for engineers.

use super::{i18n::Lang, record_fields::field_name};
use api::v1::chinese;
use dispatcher::repository::attempts::Attempts;
use errors::{Code, Fault};
use model::schema::DatasetSchema;

/// Returns the localized title of an error code.
pub(super) fn title(lang: Lang, code: &str) -> String {
    let digits = code.strip_prefix("CH-").unwrap_or(code);
    if lang == Lang::En {
        return serde_json::from_value::<Code>(code.into()).map(|parsed| doctor::title(parsed).to_owned()).unwrap_or_default();
    }
    let general = match digits.get(..2).unwrap_or_default() {
        "20" | "21" | "22" | "34" | "35" => "来源数据无法读取",
        "30" => "数据转换失败",
        "31" | "40" | "41" => "数据不符合标准",
        "50" => "人员信息需要核实",
        "51" | "53" => "共享协议或数据有误",
        "60" | "63" | "65" | "66" | "68" | "69" => "推送未成功",
        "67" => "核对查询未成功",
        "70" => "消息队列异常",
        "71" | "72" | "73" | "74" | "75" | "76" | "77" => "业务规则校验未通过",
        _ => "系统运行异常",
    };
    chinese::title(digits).unwrap_or(general).to_owned()
}

/// Returns localized advice for an error code: who must act, and how.
pub(super) fn advice(lang: Lang, code: &str) -> String {
    if lang == Lang::En {
        return serde_json::from_value::<Code>(code.into()).map(doctor::what_to_do).unwrap_or_default();
    }
    let digits = code.strip_prefix("CH-").unwrap_or(code);
    let text = match (digits, digits.get(..2).unwrap_or_default()) {
        ("5303", _) => "平台运维人员与对接单位续签或补充共享协议后，重新推送",
        ("5115", _) => "仍应提供的，平台运维人员与对接单位续签或补充共享协议后重新推送；否则予以放弃",
        ("5304" | "6010" | "6502", _) => "平台运维人员先处理同一对象的前一条异常数据，再重新推送本条",
        ("3510", _) => "平台运维人员向来源系统负责单位核实后，放行或放弃全量数据的删除，再放弃本条",
        ("2072", _) => "来源系统负责单位更正水位列的值，或平台运维人员另选水位列，之后放弃本条",
        ("2073", _) => "平台运维人员改正接入配置的键列，重新读取来源后放弃本条",
        ("3420", _) => "来源系统负责单位补报备注文件，平台运维人员重新读取该文件后放弃本条",
        ("2068", _) => "平台运维人员核实该文件：是新数据的重新读取，是旧副本的予以放弃",
        ("3511", _) => "来源系统负责单位更正日期，平台运维人员修改接入配置后放弃本条",
        ("6311", _) => "平台运维人员修改接入配置或共享协议后放弃本条，再重新读取来源或补发",
        ("3003", _) | (_, "31" | "41") => {
            "来源系统负责单位更正数据，更正后会自动重新接收；数据无误的，由平台运维人员修改接入配置后重新读取来源"
        }
        (_, "20" | "34" | "35") => "来源系统负责单位检查文件或接口后重新报送",
        // A row that was never mapped cannot be replayed, so the source must be read again.
        (_, "30") => "平台运维人员修改接入配置后，重新读取来源",
        (_, "60" | "66" | "68" | "69") => "联系对接单位检查接收接口，恢复后重新推送",
        (_, "63") => "平台运维人员检查大数据平台存储后，重新推送",
        (_, "67") => "核对中心联系对应单位，或补充授权后重新查询",
        (_, "50") => "审核员在“人员核实”中处理",
        _ => "平台运维人员处理",
    };
    text.to_owned()
}

/// Formats an error for display: in Chinese as its title, field, HTTP status, file, row, column and code, and in English as the original message
/// with the file name masked. `schema` supplies the field's display name.
pub(super) fn describe_error(lang: Lang, schema: Option<&DatasetSchema>, fault: &Fault) -> String {
    if lang == Lang::En {
        let mut fault = fault.clone();
        fault.place.file = fault.place.file.as_deref().map(mask_file_name);
        return fault.to_string();
    }
    let code = fault.code.to_string();
    let mut text = title(lang, &code);
    if let Some(pointer) = fault.place.pointer.as_deref().filter(|pointer| !pointer.is_empty()) {
        let plain: Vec<&str> = pointer.split('/').map(|part| if part.parse::<usize>().is_ok() { "*" } else { part }).collect();
        text.push_str(&format!("：{}", field_name(lang, schema, &plain.join("/"))));
    }
    if let Some(status) = http_status(&fault.message) {
        text.push_str(&format!("（HTTP {status}）"));
    }
    if let Some(file) = &fault.place.file {
        text.push_str(&format!("（文件 {}）", mask_file_name(file)));
    }
    if let Some(row) = fault.place.row {
        text.push_str(&format!("（第 {row} 行）"));
    }
    if let Some(column) = &fault.place.column {
        text.push_str(&format!("（列：{column}）"));
    }
    format!("{text}（{code}）")
}

/// Returns the HTTP status that an error message names, as in `(status 401)`.
fn http_status(message: &str) -> Option<u16> {
    message.split_once("status ")?.1.get(..3)?.parse().ok()
}

/// Describes a delivery's last failed attempt.
pub(super) fn describe_attempt(lang: Lang, attempts: &Attempts) -> String {
    let code = serde_json::from_value(attempts.code.as_str().into()).unwrap_or(db::FAILED);
    describe_error(lang, None, &Fault::new(code, attempts.message.as_str()))
}

/// Masks the non-ASCII parts of a file name, because clerks name correction files after the citizen. Dates and county codes
/// remain.
fn mask_file_name(file: &str) -> String {
    let mut shown = String::with_capacity(file.len());
    for character in file.chars() {
        if character.is_ascii() {
            shown.push(character);
        } else if !shown.ends_with("***") {
            shown.push_str("***");
        }
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn describes_an_error_in_chinese_with_its_location() {
        let fault = Fault::new(Code::new(4102), "missing").at_pointer("/amount").at_row(7);
        assert_eq!(describe_error(Lang::Zh, None, &fault), "缺少字段：amount（第 7 行）（CH-4102）");
        assert!(describe_error(Lang::En, None, &fault).contains("missing"));
        let of_row = Fault::new(Code::new(3101), "wrong").at_row(5).at_column("身份证号");
        assert!(describe_error(Lang::Zh, None, &of_row).ends_with("（第 5 行）（列：身份证号）（CH-3101）"));
    }

    #[test]
    fn masks_a_citizens_name_in_a_file_name() {
        let fault = Fault::new(Code::new(4102), "missing").in_file("王芳.zip/GL_20170703_王芳补发.csv").at_row(7);
        assert_eq!(describe_error(Lang::En, None, &fault), "CH-4102 ***.zip/GL_20170703_***.csv:7: missing");
    }

    /// The advice must not suggest a replay for a row that cannot be replayed.
    #[test]
    fn advises_a_replay_only_where_it_helps() {
        let replays = |code: &str| advice(Lang::Zh, code).contains("重新推送");
        assert_eq!(["CH-5304", "CH-6010", "CH-6502"].map(replays), [true; 3]);
        assert_eq!(["CH-3002", "CH-3003", "CH-6311"].map(replays), [false; 3]);
    }

    #[test]
    fn code_without_a_title_gets_its_category_title() {
        assert_eq!(title(Lang::Zh, "CH-2099"), "来源数据无法读取");
    }

    /// Without that advice the dead letter would stay open.
    #[test]
    fn advises_discarding_dead_letters_that_never_close() {
        for code in ["CH-2072", "CH-2073", "CH-3420", "CH-3510"] {
            assert!(advice(Lang::Zh, code).contains("放弃本条"), "{code}");
        }
    }
}
