//! Detects XML attributes that give an amount's unit. If `Ccy="USD"` or `unit="万元"` were ignored, the amount would be read as
//! yuan.

use crate::china::codes::CodeLists;

/// Returns whether an XML attribute of an amount, given by local name and value, declares a currency or unit other than yuan.
pub fn is_other_than_yuan(attribute: &str, value: &str) -> bool {
    let is_one_of = |allowed: &[&str]| value.is_empty() || allowed.contains(&value.to_lowercase().as_str());
    match attribute.to_lowercase().as_str() {
        "unit" | "unitcode" | "单位" if is_organisation(value) => false,
        "ccy" | "currency" | "currencycode" | "currencyid" | "unit" | "unitcode" | "币种" | "单位" => {
            let currency = CodeLists::embedded().get("currency").and_then(|list| list.find(value));
            !is_one_of(&["元", "yuan"]) && currency.is_none_or(|entry| entry.code != "CNY")
        }
        "multiplier" | "factor" => !is_one_of(&["1"]),
        _ => false,
    }
}

/// Returns whether the value of an XML `unit` attribute names an organisation instead of a unit of money, since 单位 also means
/// the provider or employer. Only clear cases count, because a number may be a multiplier or a unit code.
fn is_organisation(value: &str) -> bool {
    let find = |list: &str| CodeLists::embedded().get(list).and_then(|list| list.find(value));
    let is_bank = find("bank").is_some_and(|bank| bank.code == value) && find("currency").is_none();
    is_bank || (["行", "社", "局", "公司", "中心"].iter().any(|suffix| value.ends_with(suffix)) && !value.contains('元'))
}
