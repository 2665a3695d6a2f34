//! An institution's daily file: the hub's settlements of a day, and their reconciliation with the institution's list.

use serde_json::{Map, Value, json};

use super::{Caller, InstitutionApi, to_json};
use crate::{
    processing::{
        Error, Settlement,
        reconciliation::SiteLine,
        request::{day, invalid_field},
        yuan,
    },
    repository::settlements,
};
use model::clock;

impl InstitutionApi {
    /// Returns the caller's settlements and reversals of a day, with their count and sum.
    pub(super) async fn day_file(&self, caller: &Caller, params: &Map<String, Value>) -> Result<Value, Error> {
        let date = clock::iso_date(day(params, "date")?);
        let rows = settlements::daily_file(&self.settlements.store, &caller.institution, &date).await?;
        let aid: i64 = rows.iter().map(|row| row.settlement.aid).sum();
        let lines: Vec<Value> = rows
            .into_iter()
            .map(|row| {
                let mut line = to_json(&Settlement::existing(row.settlement));
                if let Some(fields) = line.as_object_mut() {
                    fields.retain(|name, _| !matches!(name.as_str(), "repeated" | "institution" | "settled_on"));
                    fields.insert("recon".to_owned(), row.recon.into());
                }
                line
            })
            .collect();
        let sum = format!("{:.2}", yuan(aid));
        Ok(json!({ "institution": caller.institution, "date": date, "count": lines.len(), "aid_sum": sum, "lines": lines }))
    }

    /// Compares the calling institution's own list of a day's settlements with the hub's, and returns the reconciliation
    /// report. Differences stay open until one side resolves them.
    pub(super) async fn check_day(&self, caller: &Caller, params: &Map<String, Value>) -> Result<Value, Error> {
        let date = clock::iso_date(day(params, "date")?);
        let lines = params.get("lines").cloned().unwrap_or_default();
        // Do not pass on the serde_json error, because it may quote a value.
        let site: Vec<SiteLine> =
            serde_json::from_value(lines).map_err(|_| invalid_field("lines", "objects with idem_key, aid_pay and status"))?;
        Ok(to_json(&self.settlements.reconcile(&caller.institution, &date, &site).await?))
    }
}
