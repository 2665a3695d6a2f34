//! Console roles, their permissions, and the rules for account names.

use serde::Serialize;

use errors::{Code, Fault};

/// Error code: the account's name, division or password is invalid.
pub const BAD_ACCOUNT: Code = Code::new(8310);

/// The role of a console account.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// View pages, with personal data masked.
    Viewer,
    /// Replay dead letters and run the doctor.
    Operator,
    /// Decide review tasks, alerts and corrections, and unmask personal data.
    Reviewer,
    /// Read the audit log and citizens' files.
    Auditor,
    /// Create and disable accounts, and nothing else.
    Security,
    /// Do everything, unless duties are separated.
    Administrator,
    /// Use one partner's portal, and nothing else.
    Partner,
}

/// A permission that a console page or action requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Permission {
    Replay,
    Decide,
    Unmask,
    Audit,
    Inspect,
    /// Manage accounts.
    Manage,
}

impl Role {
    /// The roles of the department's own staff.
    pub const ALL: [Self; 6] = [Self::Viewer, Self::Operator, Self::Reviewer, Self::Auditor, Self::Security, Self::Administrator];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Viewer => "viewer",
            Self::Operator => "operator",
            Self::Reviewer => "reviewer",
            Self::Auditor => "auditor",
            Self::Security => "security",
            Self::Administrator => "administrator",
            Self::Partner => "partner",
        }
    }

    /// Returns the staff role with this name, if there is one.
    pub fn named(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|role| role.as_str() == text)
    }

    /// Parses a stored role name. An unknown name, written by a newer version, gets the least privileged role.
    pub fn parse(text: &str) -> Self {
        if text == Self::Partner.as_str() { Self::Partner } else { Self::named(text).unwrap_or(Self::Viewer) }
    }

    pub fn may(self, permission: Permission) -> bool {
        match self {
            Self::Administrator => true,
            Self::Viewer | Self::Partner => false,
            Self::Operator => matches!(permission, Permission::Replay | Permission::Inspect),
            Self::Reviewer => matches!(permission, Permission::Decide | Permission::Unmask),
            Self::Auditor => matches!(permission, Permission::Audit | Permission::Unmask),
            Self::Security => permission == Permission::Manage,
        }
    }

    /// Returns whether the role has `permission` when separation of duties is on, as China's graded protection scheme (等保)
    /// requires. The administrator then keeps only `Replay` and `Inspect`, and other people manage accounts and the audit log.
    /// Other roles are unaffected.
    pub fn may_with_separate_duties(self, permission: Permission) -> bool {
        self.may(permission) && (self != Self::Administrator || matches!(permission, Permission::Replay | Permission::Inspect))
    }
}

/// Validates an account name: 2 to 32 lower-case letters, digits, `-`, `.` or `_`, starting with a letter.
pub fn check_name(name: &str) -> Result<(), Fault> {
    let plain = name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || matches!(byte, b'-' | b'.' | b'_'));
    if plain && (2..=32).contains(&name.len()) && name.as_bytes()[0].is_ascii_lowercase() {
        return Ok(());
    }
    Err(Fault::new(BAD_ACCOUNT, "the account name is invalid")
        .expected("2 to 32 lower-case letters, digits, `-`, `.` or `_`, starting with a letter (the name appears in the ledger)"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_role_has_exactly_its_permissions() {
        let all = [
            Permission::Replay,
            Permission::Decide,
            Permission::Unmask,
            Permission::Audit,
            Permission::Inspect,
            Permission::Manage,
        ];
        let permissions = |role: Role| all.map(|right| u8::from(role.may(right)));
        assert_eq!(permissions(Role::Viewer), [0, 0, 0, 0, 0, 0]);
        assert_eq!(permissions(Role::Operator), [1, 0, 0, 0, 1, 0]);
        assert_eq!(permissions(Role::Reviewer), [0, 1, 1, 0, 0, 0]);
        assert_eq!(permissions(Role::Auditor), [0, 0, 1, 1, 0, 0]);
        assert_eq!(permissions(Role::Security), [0, 0, 0, 0, 0, 1]);
        assert_eq!(permissions(Role::Administrator), [1, 1, 1, 1, 1, 1]);
        let separated = |role: Role| all.map(|right| u8::from(role.may_with_separate_duties(right)));
        assert_eq!(separated(Role::Administrator), [1, 0, 0, 0, 1, 0]);
        assert_eq!(
            (separated(Role::Security), separated(Role::Auditor)),
            (permissions(Role::Security), permissions(Role::Auditor))
        );
        assert_eq!(Role::parse("emperor"), Role::Viewer);
    }
}
