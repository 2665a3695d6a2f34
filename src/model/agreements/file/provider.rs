//! Parses the `[provider]` table of a partner file: the verification queries that the partner answers, and its deadline.

use std::time::Duration;

use super::codes::{INVALID, MISSING};
use crate::toml_reader::Section;
use crate::{
    agreements::{
        agreement::{Agreement, DisclosureMode},
        partner::{AnswerDeadline, ProviderSettings},
    },
    china::codes::CodeLists,
    clock,
};

/// The dataset of queries.
const QUERY: &str = "asset-query";
/// The default answer deadline in workdays. `ONLINE` is the default for online providers.
const WORKDAYS: u32 = 5;
const ONLINE: AnswerDeadline = AnswerDeadline::Time(Duration::from_secs(2 * 3600));
const MAX_DEADLINE: Duration = Duration::from_secs(30 * 86_400);

pub(super) fn provider(root: &Section<'_>, slug: &str, agreements: &[Agreement]) -> Option<ProviderSettings> {
    let query = root.open_section("query");
    let format = query.and_then(|query| query.get("format").and_then(|format| format.get_ref().as_str()).map(str::to_owned));
    let Some(section) = root.section("provider", &["code", "answers", "within"]) else {
        return bank_defaults(agreements, format);
    };
    let code = section.get("code").and_then(|_| section.optional_text("code")).unwrap_or_else(|| slug.to_owned());
    let kinds = kinds(&section, "answers");
    if section.get("answers").is_none() {
        section.report_error(MISSING, "answers", "`answers` is missing", "codes of `query_kind`, like VEHICLE");
    }
    let format = format.unwrap_or_else(|| "json".to_owned());
    if ["csv", "fixed"].contains(&format.as_str())
        && !kinds.iter().all(|kind| ProviderSettings::ACCOUNTS.contains(&kind.as_str()))
    {
        let expected = "DEPOSIT and WEALTH, or another `format` under [query]";
        section.report_error(INVALID, "answers", "the file formats only support bank accounts", expected);
    }
    if format == "fixed" && code.len() > 8 {
        section.report_error(INVALID, "code", "the code is too long for a fixed-width file header", "a `code` of up to 8 bytes");
    }
    if !agreements.iter().any(|agreement| agreement.dataset == QUERY && agreement.when == DisclosureMode::Requested) {
        let expected = "an agreement on `asset-query` with `when = \"requested\"`";
        section.report_error(MISSING, "answers", "no agreement allows sending queries to this provider", expected);
    }
    Some(ProviderSettings { code, kinds, within: within(&section), format })
}

/// Returns the kinds of verification query (codes of `query_kind`, such as `VEHICLE`) listed under `key`, and reports unknown
/// kinds.
pub(super) fn kinds(section: &Section<'_>, key: &str) -> Vec<String> {
    let list = CodeLists::embedded().get("query_kind");
    let mut kinds = Vec::new();
    for written in section.texts(key) {
        match list.and_then(|list| list.find(&written)) {
            Some(entry) => kinds.push(entry.code.clone()),
            None => section.report_error(INVALID, key, "unknown query kind", "codes of `query_kind`, like VEHICLE"),
        }
    }
    kinds
}

fn within(section: &Section<'_>) -> AnswerDeadline {
    let default_deadline = AnswerDeadline::Workdays(WORKDAYS);
    let Some(text) = section.get("within").and_then(|_| section.optional_text("within")) else { return default_deadline };
    let days = text.strip_suffix(" workdays").and_then(|days| days.parse::<u32>().ok()).filter(|days| (1..=60).contains(days));
    let time = clock::duration(&text).filter(|time| !time.is_zero() && *time <= MAX_DEADLINE);
    days.map(AnswerDeadline::Workdays).or_else(|| time.map(AnswerDeadline::Time)).unwrap_or_else(|| {
        section.report_error(
            INVALID,
            "within",
            "`within` is not a valid deadline",
            "a duration such as 2h, or a number of workdays such as 5 workdays",
        );
        default_deadline
    })
}

/// Derives the settings for answering verification queries when a partner file has no `[provider]` table. If its on-request
/// `asset-query` agreement filters on a bank from the `bank_codes` list, the partner answers account queries with that bank's
/// deadline and, unless `format` is given, its format. Otherwise returns `None`.
fn bank_defaults(agreements: &[Agreement], format: Option<String>) -> Option<ProviderSettings> {
    let query_agreement =
        agreements.iter().find(|agreement| agreement.dataset == QUERY && agreement.when == DisclosureMode::Requested)?;
    let (_, code) = query_agreement.filter.iter().find(|(field, _)| field == "provider")?;
    let bank = CodeLists::embedded().get("bank_codes")?.entries.iter().find(|bank| *code == bank.code.as_str())?;
    let (default_format, within) = match bank.more.get("query_transport_for_demo").map(String::as_str) {
        Some("xml_https") => ("xml", ONLINE),
        Some("sftp_csv") => ("csv", AnswerDeadline::Workdays(WORKDAYS)),
        Some("sftp_fixed") => ("fixed", AnswerDeadline::Workdays(WORKDAYS)),
        _ => ("json", ONLINE),
    };
    let kinds = ProviderSettings::ACCOUNTS.map(str::to_owned).to_vec();
    Some(ProviderSettings { code: bank.code.clone(), kinds, within, format: format.unwrap_or_else(|| default_format.to_owned()) })
}
