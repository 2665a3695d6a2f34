//! The user who requested a page, with their permissions, division and language.

use std::{collections::BTreeMap, sync::Arc};

use axum::http::{Method, request::Parts};

use super::{FORBIDDEN, fields::RejectedForm, guard::cookie, i18n::Lang, site, table_params::TableParams};
use auth::role::{Permission, Role};
use errors::Fault;

/// Name of the language cookie.
pub(super) const LANGUAGE: &str = "civilhub_lang";
/// Name of the cookie that carries the message about an action to the next page.
pub(super) const FLASH: &str = "civilhub_message";

/// The user who requested a page, with the context needed to render it.
#[derive(Debug, Clone)]
pub(super) struct Viewer {
    pub name: String,
    pub role: Role,
    /// Whether separation of duties is on: the system, the accounts and the audit log then have different administrators.
    pub separate_duties: bool,
    /// Whether the password is still the one set by the account's creator.
    pub has_initial_password: bool,
    /// Prefix of the division codes that the user may see. Empty means the whole province.
    pub division: String,
    pub csrf: String,
    pub lang: Lang,
    /// The session ID, which is the hash of the session token.
    pub session: String,
    /// The requested page's path and query, used by the language switch.
    pub path: String,
    /// Whether this is a GET request, which the URL alone can repeat.
    pub is_get: bool,
    /// The requested table sorting, paging, search and export.
    pub table_params: TableParams,
    /// Counts of pending work, for the menu.
    pub waits: PendingCounts,
    /// The slug of the partner whose portal this account opens. It is empty for staff.
    pub partner: String,
    /// The officers' own names, by login name.
    pub display_names: Arc<BTreeMap<String, String>>,
    /// The message about the user's last action, or empty.
    pub flash: String,
    /// The form on this page that the user just submitted, if it was rejected.
    pub rejected_form: Option<Arc<RejectedForm>>,
    /// The reason for which this page is unmasked. The page must write the access to the audit log.
    pub unmask_reason: Option<String>,
    /// Whether the manual is installed, so that pages may link to it.
    pub has_manual: bool,
}

/// Counts of pending work items by kind, within the viewer's division.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct PendingCounts {
    pub alerts: i64,
    pub reviews: i64,
    pub verifications: i64,
    pub disputes: i64,
}

impl Viewer {
    /// Creates an anonymous viewer for a request without a session.
    pub fn anonymous(parts: &Parts) -> Self {
        Self {
            name: String::new(),
            role: Role::Viewer,
            separate_duties: false,
            has_initial_password: false,
            division: String::new(),
            csrf: String::new(),
            lang: cookie(&parts.headers, LANGUAGE).and_then(Lang::parse).unwrap_or_default(),
            session: String::new(),
            path: if parts.method == Method::POST {
                page_of(parts.uri.path()).to_owned()
            } else {
                parts.uri.path_and_query().map_or_else(|| "/console".to_owned(), ToString::to_string)
            },
            is_get: parts.method == Method::GET,
            table_params: TableParams::default(),
            waits: PendingCounts::default(),
            partner: String::new(),
            display_names: Arc::default(),
            flash: String::new(),
            rejected_form: parts.extensions.get().cloned(),
            unmask_reason: None,
            has_manual: false,
        }
    }

    /// Returns the path prefix of the site that the user is on.
    pub fn base(&self) -> &'static str {
        site::base_of(&self.path)
    }

    /// Returns the URL of a page of the manual in the user's language, or `None` if the user cannot reach the manual.
    pub fn manual(&self, page: &str) -> Option<String> {
        (self.has_manual && !self.is_in_portal()).then(|| format!("/console/manual/{}/{page}", self.lang.t("zh", "en")))
    }

    pub fn is_in_portal(&self) -> bool {
        self.base() == site::PORTAL
    }

    /// Returns how pages name the user with this login name, or an actor in the audit log that is not a user.
    pub fn officer(&self, login: &str) -> String {
        match (self.display_names.get(login), login) {
            (Some(name), _) => format!("{name}（{login}）"),
            (None, "the hub") => self.lang.t("平台自动", login).to_owned(),
            (None, "unknown") => self.lang.t("命令行", "command line").to_owned(),
            (None, _) => login.to_owned(),
        }
    }

    /// Returns whether the user must change their password: separation of duties is on and the account still has its initial
    /// password. The account's creator knows that password and must not retain access.
    pub fn must_change_password(&self) -> bool {
        self.separate_duties && self.has_initial_password
    }

    /// Returns whether `path` is blocked until the user changes the password.
    pub fn is_blocked_from(&self, path: &str) -> bool {
        self.must_change_password() && !matches!(path.strip_prefix(self.base()), Some("/password" | "/logout"))
    }

    /// Returns whether the user may see data of `division`. Data without a division is visible only to province-wide
    /// accounts.
    pub fn sees(&self, division: &str) -> bool {
        self.division.is_empty() || division.starts_with(&self.division)
    }

    pub fn may(&self, permission: Permission) -> bool {
        self.division_allows(permission)
            && if self.separate_duties { self.role.may_with_separate_duties(permission) } else { self.role.may(permission) }
    }

    /// Returns whether the user's division allows `permission`. Auditing and account management are province-only, because the
    /// audit log covers all counties and a county account could otherwise escalate its own permissions.
    fn division_allows(&self, permission: Permission) -> bool {
        self.division.is_empty() || !matches!(permission, Permission::Audit | Permission::Manage)
    }

    /// Fails with a forbidden error unless the user has `permission`.
    pub fn need(&self, permission: Permission) -> Result<(), Fault> {
        if self.may(permission) {
            return Ok(());
        }
        if !self.division_allows(permission) {
            return Err(Fault::new(FORBIDDEN, "this needs a province-wide account"));
        }
        Err(Fault::new(FORBIDDEN, format!("the role `{}` does not allow this", self.role.as_str()))
            .hint("ask an administrator of the console"))
    }
}

/// Returns the path of the page that contains the form posted to `path`, or `path` itself if they are the same. For example,
/// `/console/logout` gives `/console/login`. The language switch needs this because it returns with a GET, which some form
/// paths do not accept.
pub(super) fn page_of(path: &str) -> &str {
    match path {
        "/console/logout" => "/console/login",
        "/portal/logout" => "/portal/login",
        "/portal/filter" => "/portal",
        "/console/requests" => "/console/failures",
        "/console/find" | "/console/filter" | "/console/unmask" => "/console",
        _ if path.starts_with("/console/sights") || path.starts_with("/console/failures/") => "/console/failures",
        _ => path,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_path_maps_to_a_linkable_page() {
        for (form, page) in [
            ("/console/sights/1", "/console/failures"),
            ("/console/failures/replay", "/console/failures"),
            ("/console/requests", "/console/failures"),
            ("/console/records/1", "/console/records/1"),
            ("/console/logout", "/console/login"),
        ] {
            assert_eq!(page_of(form), page);
        }
    }
}
