//! The catalogue of 145 service items and the 11 departments that handle them.

use std::sync::LazyLock;

use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// A service that a citizen can apply for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceItem {
    /// The item code: two digits for the department and three for the item.
    #[serde(rename = "item_code")]
    pub code: String,
    #[serde(rename = "dept_no")]
    pub dept: String,
    pub name_zh: String,
    pub name_en: String,
    pub kind: String,
    pub promised_workdays: u32,
    /// The source system in which the request becomes a case, or empty if there is none.
    pub hub_system: String,
}

/// A government department that handles service items.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Department {
    #[serde(rename = "dept_no")]
    pub no: String,
    pub slug: String,
    pub name_zh: String,
    pub name_en: String,
    pub items: usize,
}

/// Returns all service items, ordered by code.
pub fn items() -> &'static [ServiceItem] {
    static ITEMS: LazyLock<Vec<ServiceItem>> = LazyLock::new(|| read(include_str!("../../../config/codes/service_items.csv")));
    &ITEMS
}

/// Returns all departments, ordered by number.
pub fn departments() -> &'static [Department] {
    static ALL: LazyLock<Vec<Department>> = LazyLock::new(|| read(include_str!("../../../config/codes/service_departments.csv")));
    &ALL
}

fn read<T: DeserializeOwned>(text: &str) -> Vec<T> {
    csv::Reader::from_reader(text.as_bytes()).deserialize().filter_map(Result::ok).collect()
}

/// Finds a service item by code.
pub fn item(code: &str) -> Option<&'static ServiceItem> {
    items().iter().find(|item| item.code == code)
}

/// Finds a department by number or slug.
pub fn department(name: &str) -> Option<&'static Department> {
    departments().iter().find(|department| department.no == name || department.slug == name)
}

/// Returns whether a request for the service item `code` starts a new case in a source system. Only applications do. The other
/// items concern an existing case.
pub(super) fn becomes_case(code: &str) -> bool {
    item(code).is_some_and(|item| !item.hub_system.is_empty()) && !matches!(code, "01002" | "01003" | "01004")
}
