//! Who is under contract, by the record of the institution.

use std::sync::Arc;

use serde_json::Value;
use time::Date;

use super::{Caller, Window};
use crate::settle::{NO_CONTRACT, desk::Error};
use base::{clock, error::Fault};

/// What the record of an institution says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::settle) struct Contract {
    pub pharmacy: bool,
    /// Six digits of the county in which it lies.
    pub county: String,
    open: bool,
    from: String,
    to: String,
}

impl Contract {
    pub(super) fn read(body: &Value) -> Option<Self> {
        let text = |field: &str| body[field].as_str().unwrap_or_default();
        let pharmacy = match text("type") {
            "PHARMACY" => true,
            "HOSPITAL" | "CLINIC" => false,
            _ => return None,
        };
        Some(Self {
            pharmacy,
            county: text("division_code").get(..6)?.to_owned(),
            open: body["designated"] == true && text("status") == "open",
            from: text("contract_from").to_owned(),
            to: text("contract_to").to_owned(),
        })
    }

    pub(in crate::settle) fn holds(&self, day: Date) -> bool {
        let day = clock::iso_date(day);
        self.open && !self.from.is_empty() && self.from <= day && (self.to.is_empty() || day <= self.to)
    }
}

impl Window {
    /// The contract of the caller, if it holds on a day.
    pub(in crate::settle) async fn contract(&self, caller: &Caller, day: Date) -> Result<Contract, Error> {
        let known = self.contract_of(&caller.institution).await?;
        let refused = |message: &'static str| Fault::new(NO_CONTRACT, message).hint("ask the county's bureau of civil affairs");
        match known.as_ref() {
            None => Err(refused("no hospital or pharmacy of this code is known").into()),
            Some(contract) if contract.holds(day) => Ok(contract.clone()),
            Some(_) => Err(refused("the institution is not under contract on this day").into()),
        }
    }

    pub(in crate::settle) async fn contract_of(&self, institution: &str) -> Result<Arc<Option<Contract>>, Error> {
        if let Some(known) = self.contracts.get(institution) {
            return Ok(known);
        }
        let sql = "SELECT body FROM fact WHERE dataset = 'institution' AND subject = $1 AND deleted = 0 ORDER BY sequence DESC";
        let rows = self.desk.store.read(sql, &[institution.into()]).await?;
        let bodies: Vec<_> = rows.iter().map(|row| store::sealed::open(&self.desk.keys, row.str(0))).collect::<Result<_, _>>()?;
        let found = Arc::new(bodies.iter().find_map(|body| Contract::read(&serde_json::from_slice(body).ok()?)));
        // Who is not known yet may be in a moment.
        if found.is_some() {
            self.contracts.insert(institution.to_owned(), Arc::clone(&found));
        }
        Ok(found)
    }
}
