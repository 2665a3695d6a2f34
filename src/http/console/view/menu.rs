//! The navigation menu: the pages that the viewer may open, grouped by task, with counts of pending work.

use super::super::{parts::thousands, site, viewer::Viewer};
use auth::role::Permission;

/// A group of menu entries.
pub(super) struct Group {
    pub(super) name: &'static str,
    pub(super) entries: Vec<Entry>,
}

pub(super) struct Entry {
    pub(super) path: &'static str,
    pub(super) label: &'static str,
    pub(super) chinese_label: &'static str,
    pub(super) here: bool,
    /// The formatted count of pending work, or empty for none.
    pub(super) waits: String,
}

/// A menu entry's definition: path, Chinese label, English label and required permission.
pub(in super::super) type MenuItemSpec = (&'static str, &'static str, &'static str, Option<Permission>);

/// The menu groups, as (Chinese name, English name, entries).
pub(in super::super) const ENTRIES: [(&str, &str, &[MenuItemSpec]); 4] = [
    (
        "工作",
        "Work",
        &[
            ("/console", "工作台", "My work", None),
            ("/console/alerts", "监管预警", "Alerts", None),
            ("/console/reviews", "人员核实", "Identity review", Some(Permission::Decide)),
            ("/console/checks", "家庭经济状况核对", "Verification", None),
            ("/console/settlements", "医疗救助", "Medical assistance", None),
            ("/console/services", "社区服务", "Community services", None),
            ("/console/disputes", "数据更正", "Corrections", None),
            ("/console/disasters", "灾情", "Disasters", None),
        ],
    ),
    (
        "查询",
        "Look up",
        &[
            ("/console/citizens", "服务对象档案", "Citizen file", Some(Permission::Unmask)),
            ("/console/records", "数据记录", "Records", None),
            ("/console/changes", "合并与拆分", "Merges and splits", Some(Permission::Decide)),
            ("/console/ledger", "审计日志", "Audit log", Some(Permission::Audit)),
        ],
    ),
    (
        "运行",
        "Operation",
        &[
            ("/console/monitor", "运行监控", "Monitor", None),
            ("/console/failures", "交换异常", "Failures", None),
            ("/console/books", "数据对账", "Reconciliation", None),
            ("/console/topology", "数据流向", "Topology", None),
            ("/console/map", "县区图", "Map", None),
            ("/console/doctor", "运行检查", "Doctor", Some(Permission::Inspect)),
        ],
    ),
    (
        "管理",
        "Directory",
        &[
            ("/console/adapters", "接入系统", "Adapters", None),
            ("/console/partners", "对接单位", "Partners", None),
            ("/console/catalogue", "数据目录", "Catalogue", None),
            ("/console/accounts", "账号管理", "Accounts", Some(Permission::Manage)),
            ("/console/password", "修改密码", "Change password", None),
        ],
    ),
];

const PORTAL_ENTRIES: [(&str, &str, &[MenuItemSpec]); 1] = [(
    "对接单位门户",
    "Partner portal",
    &[
        ("/portal", "对接概况", "Overview", None),
        ("/portal/deliveries", "推送记录", "Deliveries", None),
        ("/portal/reconciliation", "每日对账", "Reconciliation", None),
        ("/portal/agreements", "共享协议", "Agreements", None),
        ("/portal/keys", "签名密钥", "Keys", None),
        ("/v1/docs", "接口文档", "API reference", None),
        ("/portal/password", "修改密码", "Change password", None),
    ],
)];

/// Formats the number of pending work items to show beside the menu entry with this `path`. Returns an empty string if there
/// are none.
fn waits(viewer: &Viewer, path: &str) -> String {
    let count = match path {
        "/console/alerts" => viewer.waits.alerts,
        "/console/reviews" => viewer.waits.reviews,
        "/console/checks" => viewer.waits.verifications,
        "/console/disputes" => viewer.waits.disputes,
        _ => 0,
    };
    if count == 0 { String::new() } else { thousands(count) }
}

/// Returns whether `path` is the menu entry's page or a page under it.
fn is_under_entry(path: &str, entry: &str) -> bool {
    path == entry || entry != site::base_of(entry) && path.strip_prefix(entry).is_some_and(|rest| rest.starts_with('/'))
}

pub(super) fn groups(viewer: &Viewer) -> Vec<Group> {
    let page = viewer.path.split('?').next().unwrap_or_default();
    let of = |specs: &[MenuItemSpec]| {
        let visible = specs
            .iter()
            .filter(|(.., permission)| !viewer.name.is_empty() && permission.is_none_or(|permission| viewer.may(permission)));
        visible
            .map(|(path, zh, en, _)| Entry {
                path,
                label: viewer.lang.t(zh, en),
                chinese_label: zh,
                here: is_under_entry(page, path),
                waits: waits(viewer, path),
            })
            .collect::<Vec<_>>()
    };
    let groups = if viewer.is_in_portal() { &PORTAL_ENTRIES[..] } else { &ENTRIES[..] }
        .iter()
        .map(|(zh, en, specs)| Group { name: viewer.lang.t(zh, en), entries: of(specs) });
    groups.filter(|group| !group.entries.is_empty()).collect()
}
