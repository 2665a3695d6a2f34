//! Attributes of XML that say what an amount is counted in. Passed over, `Ccy="USD"` or `unit="万元"` would make yuan of it.

use base::domain::codes::CodeLists;

/// Whether an attribute, by its local name, makes something else than yuan of an amount.
pub fn is_other_than_yuan(attribute: &str, said: &str) -> bool {
    let is_one_of = |words: &[&str]| said.is_empty() || words.contains(&said.to_lowercase().as_str());
    match attribute.to_lowercase().as_str() {
        "unit" | "unitcode" | "单位" if is_organisation(said) => false,
        "ccy" | "currency" | "currencycode" | "currencyid" | "unit" | "unitcode" | "币种" | "单位" => {
            let currency = CodeLists::embedded().get("currency").and_then(|list| list.find(said));
            !is_one_of(&["元", "yuan"]) && currency.is_none_or(|entry| entry.code != "CNY")
        }
        "multiplier" | "factor" => !is_one_of(&["1"]),
        _ => false,
    }
}

/// A unit is also who answers, or who employs. Only what is surely one counts: a number may be a multiple, or the code of a measure.
fn is_organisation(said: &str) -> bool {
    let find = |list: &str| CodeLists::embedded().get(list).and_then(|list| list.find(said));
    let is_bank = find("bank").is_some_and(|bank| bank.code == said) && find("currency").is_none();
    is_bank || (["行", "社", "局", "公司", "中心"].iter().any(|end| said.ends_with(end)) && !said.contains('元'))
}
