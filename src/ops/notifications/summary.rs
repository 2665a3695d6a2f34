//! The content of a notification. It has only counts, a division and links, because it leaves the department's network.

use std::ops::Range;

use serde::Serialize;
use time::Date;

use db::{Error, Store};
use model::{china::workday, clock};
use versions::repository::alert_list::{AlertFilter, AlertTotals};

/// The pending work of one division.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Summary {
    /// Open alerts that were raised since the previous notification.
    pub new_alerts: i64,
    pub new_high_severity_alerts: i64,
    /// Open alerts that are overdue, or due by the next workday.
    pub due_alerts: i64,
    /// Unanswered disputes that are overdue, or due by the next workday.
    pub due_disputes: i64,
    /// Open service requests that are overdue, or have used 70% of their time.
    pub due_service_requests: i64,
}

impl Summary {
    /// Counts the work under the division code prefix `division`. `raised` is the period of new alerts, in Unix milliseconds.
    pub async fn read(store: &Store, division: &str, raised: Range<i64>, today: Date) -> Result<Self, Error> {
        let due_by = clock::iso_date(workday::add_workdays(today, 1));
        let open = AlertFilter::open(division);
        let new = AlertFilter { raised: Some(raised), ..open.clone() }.sums(store).await?;
        let alerts = |totals: &AlertTotals| totals.alerts;
        let departments = community::list::department_summaries(store, division).await?;
        Ok(Self {
            new_alerts: new.iter().map(alerts).sum(),
            new_high_severity_alerts: new.iter().filter(|totals| totals.severity == "high").map(alerts).sum(),
            due_alerts: open.count_due(store, &due_by).await?,
            due_disputes: disputes::list::count_due(store, division, &due_by).await?,
            due_service_requests: departments.iter().map(|department| department.due + department.overdue).sum(),
        })
    }

    pub fn has_deadlines(&self) -> bool {
        self.due_alerts + self.due_disputes + self.due_service_requests > 0
    }

    /// Formats the counts that are not zero as a Markdown list in Chinese. `console` is the console's URL.
    pub fn markdown(&self, console: &str) -> String {
        let lines = [
            ("新增监管预警", self.new_alerts, "alerts"),
            ("其中高风险", self.new_high_severity_alerts, "alerts"),
            ("即将到期或已逾期的预警", self.due_alerts, "alerts"),
            ("即将到期或已逾期的数据更正", self.due_disputes, "disputes"),
            ("即将到期或已逾期的办件", self.due_service_requests, "services"),
        ];
        let shown = lines.into_iter().filter(|(_, count, _)| *count > 0);
        shown.map(|(label, count, page)| format!("- [{label} {count} 件]({console}/{page})\n")).collect()
    }
}
