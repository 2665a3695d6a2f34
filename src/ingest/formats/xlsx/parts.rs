//! Maps the sheets of an `.xlsx` to their ZIP parts. Limits are counted once per part, so no two sheets may share one.

use std::collections::{BTreeMap, BTreeSet};

use quick_xml::events::BytesStart;

use super::BROKEN;
use errors::Fault;

/// The sheets and relationships found in a workbook.
#[derive(Default)]
pub struct SheetParts {
    /// The relationship id of each sheet.
    sheets: Vec<String>,
    /// The relationship ids of only the sheets in the workbook part, in the order in which `calamine` lists them.
    listed: Vec<String>,
    /// The file names of the target parts, by relationship id. Folders are dropped, because a path can be written in several
    /// ways.
    targets: BTreeMap<String, BTreeSet<String>>,
}

impl SheetParts {
    /// Records one XML element that links a sheet to the ZIP entry with its cells. A `sheet` element gives the relationship id,
    /// and a worksheet's `Relationship` element gives the entry for that id. `in_workbook_part` says that the element is in the
    /// workbook's main XML file.
    pub fn record_element(&mut self, element: &BytesStart<'_>, in_workbook_part: bool) {
        let (mut id, mut target, mut is_worksheet) = (String::new(), String::new(), false);
        for attribute in element.attributes().with_checks(false).flatten() {
            match attribute.key.local_name().as_ref() {
                "id" | "Id" => id = attribute.value.to_string(),
                "Target" => target = file_name(&attribute.value),
                "Type" => is_worksheet = attribute.value.ends_with("worksheet"),
                _ => {}
            }
        }
        if element.local_name().as_ref() == "sheet" {
            self.listed.extend(in_workbook_part.then(|| id.clone()));
            self.sheets.push(id);
        } else if is_worksheet {
            self.targets.entry(id).or_default().insert(target);
        }
    }

    /// Iterates over the sheets in workbook order, giving the [`file_name`] of the ZIP entry that holds each sheet's cells, or
    /// `None` for a chart sheet.
    pub fn file_names(&self) -> impl Iterator<Item = Option<&String>> {
        self.listed.iter().map(|id| self.targets.get(id)?.first())
    }

    /// Checks that no two sheets of the workbook point to the same part (ZIP entry).
    ///
    /// # Errors
    /// Two sheets share a part.
    pub fn check(&self) -> Result<(), Fault> {
        let mut seen = BTreeSet::new();
        let mut parts = self.sheets.iter().filter_map(|id| self.targets.get(id)).flatten();
        if parts.all(|part| seen.insert(part)) { Ok(()) } else { Err(ambiguous_sheets_error("their cells")) }
    }
}

/// Returns the last segment of the path of a workbook part (ZIP entry), in lowercase.
pub fn file_name(path: &str) -> String {
    path.rsplit(['/', '\\']).next().unwrap_or_default().to_ascii_lowercase()
}

/// Builds the error for a workbook in which two sheets share something. `shared` completes the message, as in "a name" or
/// "their cells".
pub fn ambiguous_sheets_error(shared: &str) -> Fault {
    Fault::new(BROKEN, format!("two sheets of the workbook share {shared}")).hint("open it in Excel and save it again")
}
