//! Display names of systems, receivers, datasets, purposes, offices and rules. Chinese pages show the catalogue names, and
//! English pages show the identifiers that the CLI uses.

use std::collections::BTreeMap;

use super::{Console, i18n::Lang, view::Cell};
use model::china::codes::CodeLists;

/// Chinese names of the hub's internal source systems.
const INTERNAL_SYSTEMS: [(&str, &str); 6] = [
    ("sandbox", "联调环境"),
    ("backfill", "历史数据补发"),
    ("person-index", "人员索引"),
    ("settlement", "医疗救助结算"),
    ("exchange", "家庭经济状况核对"),
    ("community-services", "社区服务"),
];

const PURPOSES: [(&str, &str); 20] = [
    ("asset-verification", "家庭经济状况核对"),
    ("audit", "审计监督"),
    ("case-status", "案件进度反馈"),
    ("certificate-check", "证照核验"),
    ("code-exchange", "代码交换"),
    ("donation-register", "捐赠登记"),
    ("home-care-order", "居家养老派单"),
    ("national-report", "上报民政部"),
    ("national-statistics", "全国统计"),
    ("one-card-payment", "一卡通发放"),
    ("payment-split", "资金分账"),
    ("payroll", "代发到户"),
    ("public-notice", "公示公开"),
    ("reconciliation", "对账"),
    ("register-check", "登记核验"),
    ("service-status", "服务事项进度反馈"),
    ("service-work", "服务事项办理"),
    ("statistics", "统计分析"),
    ("payment", "资金发放"),
    ("plain", "直接提供"),
];

const OFFICES: [(&str, &str); 12] = [
    ("social-assistance", "社会救助处"),
    ("social-affairs", "社会事务处"),
    ("grassroots", "基层政权和社区建设处"),
    ("social-welfare", "社会福利处"),
    ("disaster-relief", "救灾处"),
    ("verification-centre", "居民家庭经济状况核对中心"),
    ("planning-finance", "规划财务处"),
    ("ageing-office", "老龄工作办公室"),
    ("veterans", "优抚处"),
    ("resettlement", "安置处"),
    ("social-org", "社会组织管理局"),
    ("social-work", "社会工作处"),
];

/// Chinese names of the built-in alerts on cases and service requests, which are not defined in a rule file.
const BUILT_IN_ALERTS: [(&str, &str); supervision::removed::BUILT_IN_FINDINGS.len()] = [
    ("service-overdue", "服务事项超期未办结"),
    ("illegal-step", "办理环节不合规定"),
    ("step-skipped", "缺少办理环节"),
    ("publicity-short", "公示不足七日"),
    ("unknown-state", "案件状态无法识别"),
    ("number-not-used", "姓名疑为称谓，身份证号未被采用"),
    ("key-reused", "编号重复使用，原记录已被覆盖"),
];

/// Chinese names of the ledger chains that exist only once.
const CHAINS: [(&str, &str); 7] = [
    ("agreements", "共享协议"),
    ("console", "控制台"),
    ("login", "登录"),
    ("operator", "人工操作"),
    ("correction", "数据更正"),
    ("files", "文件交换"),
    ("unsent", "未推送数据"),
];

/// Chinese names of the prefixes that adapters put before a source system's person reference.
const REFERENCES: [(&str, &str); 21] = [
    ("accept", "受理单"),
    ("account", "账户"),
    ("adoption", "收养登记"),
    ("apply", "申请"),
    ("card", "卡"),
    ("certificate", "证书"),
    ("child", "儿童"),
    ("event", "事件"),
    ("family", "家庭"),
    ("head", "户主"),
    ("member", "家庭成员"),
    ("official", "工作人员"),
    ("order", "订单"),
    ("party", "当事人"),
    ("person", "人员"),
    ("request", "申请"),
    ("rescue", "救助"),
    ("resident", "入住人员"),
    ("soldier", "退役士兵"),
    ("subsidy", "补贴"),
    ("volunteer", "志愿者"),
];

fn find(list: &[(&str, &'static str)], slug: &str) -> Option<&'static str> {
    list.iter().find(|(key, _)| *key == slug).map(|(_, zh)| *zh)
}

/// Returns the references under which a source system may know the person who filed the application `number`.
pub(super) fn references_of_application(number: &str) -> [String; 6] {
    ["accept", "apply", "order", "request", "rescue", "subsidy"].map(|kind| format!("{kind}:{number}"))
}

/// Returns the name of `code` in a code list, or the code itself if the list lacks it.
pub(super) fn code(lang: Lang, list: &str, code: &str) -> String {
    let entry = CodeLists::embedded().get(list).and_then(|list| list.find(code));
    entry.map_or(code, |entry| lang.t(&entry.zh, if entry.en.is_empty() { &entry.zh } else { &entry.en })).to_owned()
}

/// Returns the name of a schema's sensitivity level.
pub(super) fn sensitivity(lang: Lang, level: u8) -> &'static str {
    match level {
        0 => lang.t("公开", "public"),
        1 => lang.t("内部", "internal"),
        2 => lang.t("个人信息", "personal"),
        _ => lang.t("敏感个人信息", "sensitive"),
    }
}

/// Returns the display name of the purpose for which an agreement shares data, such as `payroll`: its Chinese name, or the slug
/// in English.
pub(super) fn purpose(lang: Lang, slug: &str) -> String {
    lang.t(find(&PURPOSES, slug).unwrap_or("其他用途"), slug).to_owned()
}

/// Returns the display name of the civil affairs office that is responsible for a source system: its Chinese name, or the slug
/// in English.
pub(super) fn office(lang: Lang, slug: &str) -> String {
    lang.t(find(&OFFICES, slug).unwrap_or("其他处室"), slug).to_owned()
}

/// Returns the display name of a field's masking form, such as `plain` or `hashed`.
pub(super) fn form(lang: Lang, form: &str) -> &str {
    let zh = match form {
        "plain" => "原文",
        "screened" => "原文（个人号码除外）",
        "masked" => "脱敏",
        "hashed" => "哈希值",
        "coarse" => "概略值",
        "encrypted" => "加密",
        _ => "其他形式",
    };
    lang.t(zh, form)
}

/// Translates the ID that a source system uses for a person into Chinese for display. For example, `family:162` becomes 家庭 162.
/// Returns `text` unchanged on English pages, or if its form is unknown.
pub(super) fn reference(lang: Lang, text: &str) -> String {
    let translated = text.split_once(':').and_then(|(kind, number)| match number.split_once("#/") {
        // A person without a number of their own is referenced by a position in a record.
        Some((record, _)) => Some(format!("记录 {record}")),
        None => Some(format!("{} {number}", find(&REFERENCES, kind)?)),
    });
    translated.filter(|_| lang == Lang::Zh).unwrap_or_else(|| text.to_owned())
}

impl Console {
    /// Formats a reference to an audit log row (`chain#row`) or a dead letter (`dead <id>`) in Chinese. English pages show the
    /// reference unchanged.
    pub(super) fn proof(&self, lang: Lang, proof: &str) -> String {
        if lang == Lang::En {
            return proof.to_owned();
        }
        let Some((chain, row)) = proof.rsplit_once('#') else { return proof.replacen("dead ", "异常数据 ", 1) };
        let name = match chain.split_once('.') {
            Some(("router", number)) if number.parse::<u16>() == Ok(bus::PRIORITY) => "校验分发（灾情优先）".to_owned(),
            Some(("router", number)) => format!("校验分发（第 {number} 组）"),
            Some(("deliver", slug)) => format!("推送（{}）", self.receiver(lang, slug)),
            Some(("resend", slug)) => format!("补发（{}）", self.receiver(lang, slug)),
            Some(("adapter", rest)) => format!("读取（{}）", self.system(lang, rest.split('.').next().unwrap_or_default())),
            _ => find(&CHAINS, chain).map_or_else(|| self.system(lang, chain), str::to_owned),
        };
        format!("{name}日志第 {row} 条")
    }

    pub(super) fn system(&self, lang: Lang, slug: &str) -> String {
        let name = self.hub.adapters.iter().find(|spec| spec.slug.as_str() == slug).map(|spec| spec.name.as_str());
        let name =
            name.or_else(|| find(&INTERNAL_SYSTEMS, slug)).or_else(|| Some(self.hub.agreements.partner(slug)?.name.as_str()));
        // A retired system has no name any more, and its slug tells it from other retired ones.
        lang.pick(
            name.map_or_else(|| if slug.is_empty() { String::new() } else { format!("未登记的系统（{slug}）") }, str::to_owned),
            slug.to_owned(),
        )
    }

    /// Returns a table cell with the name of the source system or partner `slug` that a record came from, linked to its console
    /// page. Internal and disabled systems get no link.
    pub(super) fn origin(&self, lang: Lang, slug: &str) -> Cell {
        if self.hub.adapters.iter().any(|spec| spec.slug.as_str() == slug) {
            Cell::link(self.system(lang, slug), format!("/console/adapters/{slug}"))
        } else if self.hub.agreements.partner(slug).is_some() {
            Cell::link(self.receiver(lang, slug), format!("/console/partners/{slug}"))
        } else {
            self.system(lang, slug).into()
        }
    }

    pub(super) fn receiver(&self, lang: Lang, slug: &str) -> String {
        let name = self.hub.agreements.partner(slug).map_or("其他单位", |partner| partner.name.as_str());
        lang.t(if slug.is_empty() { "" } else { name }, slug).to_owned()
    }

    pub(super) fn dataset(&self, lang: Lang, slug: &str) -> String {
        let other = if slug == redelivery::test_event::DATASET { "测试事件" } else { "其他数据" };
        let title = self.hub.registry.latest(&slug.into()).map_or(other, |schema| schema.title.as_str());
        lang.t(if slug.is_empty() { "" } else { title }, slug).to_owned()
    }

    /// Returns the display name of the data in a dead letter. `name` is either a dataset, or a table or file of the source
    /// `system`. On Chinese pages, a table or file is shown as the names of the first two datasets that it maps to.
    pub(super) fn content(&self, lang: Lang, system: &str, name: &str) -> String {
        let spec = self.hub.adapters.iter().find(|spec| spec.slug.as_str() == system);
        let object = spec.and_then(|spec| spec.objects.iter().find(|object| object.name == name));
        let Some(object) = object.filter(|_| lang == Lang::Zh) else { return self.dataset(lang, name) };
        let names: Vec<String> = object.datasets.iter().take(2).map(|dataset| self.dataset(lang, dataset.as_str())).collect();
        names.join("、")
    }

    /// Returns the field names that the adapter of `system` declares for its source table or file `name`. The list is empty if
    /// `name` is a dataset or is unknown.
    pub(super) fn declared_names(&self, system: &str, name: &str) -> Vec<String> {
        let spec = self.hub.adapters.iter().find(|spec| spec.slug.as_str() == system);
        spec.map(|spec| spec.declared_field_names(name)).unwrap_or_default()
    }

    /// Returns the display name of a supervision rule.
    pub(super) fn rule(&self, lang: Lang, id: &str) -> String {
        let rules = self.rules.get_or_init(|| {
            let forms = self.hub.policies.rules.as_deref().unwrap_or_default().iter().map(|rule| &rule.definition);
            forms.map(|form| (form.id.clone(), (form.name_zh.clone(), form.name.clone()))).collect()
        });
        match (lang, rules.get(id)) {
            (Lang::Zh, Some((zh, _))) if !zh.is_empty() => zh.clone(),
            (Lang::Zh, _) => find(&BUILT_IN_ALERTS, id).unwrap_or("其他预警").to_owned(),
            (Lang::En, Some((_, name))) => format!("{id}: {name}"),
            (Lang::En, None) => id.to_owned(),
        }
    }

    /// Returns the IDs of the supervision rules and built-in alerts whose display name satisfies the predicate `has`.
    pub(super) fn rules_matching(&self, lang: Lang, has: &dyn Fn(&str) -> bool) -> Vec<String> {
        let _ = self.rule(lang, "");
        let ids = self.rules.get().into_iter().flat_map(BTreeMap::keys).map(String::as_str);
        ids.chain(BUILT_IN_ALERTS.map(|(id, _)| id)).filter(|id| has(&self.rule(lang, id))).map(str::to_owned).collect()
    }

    /// Returns the IDs and names of the rules that give leads, or else of those that give alerts.
    pub(super) fn rule_choices(&self, lang: Lang, leads: bool) -> Vec<(String, String)> {
        let rules = self.hub.policies.rules.as_deref().unwrap_or_default().iter().map(|rule| &rule.definition);
        let ids = rules.filter(|rule| (rule.severity == supervision::rule::Severity::Lead) == leads).map(|rule| rule.id.as_str());
        let built_in = BUILT_IN_ALERTS.map(|(id, _)| id).into_iter().filter(|_| !leads);
        ids.chain(built_in).map(|id| (id.to_owned(), self.rule(lang, id))).collect()
    }

    /// Returns the display name of a queue.
    pub(super) fn queue_name(&self, lang: Lang, queue: &str) -> String {
        match (lang, queue.split_once('.')) {
            (Lang::En, _) => queue.to_owned(),
            (_, Some(("deliver", slug))) => format!("推送：{}", self.receiver(lang, slug)),
            (_, Some(("records", "priority"))) => "待处理：灾情优先".to_owned(),
            (_, Some(("records", "intake"))) => "待处理：外部发布".to_owned(),
            (_, Some(("records", number))) => format!("待处理：第 {number} 组"),
            _ => "异常数据".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reference_kind_is_translated_to_chinese() {
        assert_eq!(["family:162", "A:1", "***"].map(|text| reference(Lang::Zh, text)), ["家庭 162", "A:1", "***"]);
        assert_eq!(reference(Lang::Zh, "funeral-record:7#/person_key"), "记录 7");
        assert_eq!(reference(Lang::En, "family:162"), "family:162");
    }
}
