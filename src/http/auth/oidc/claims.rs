//! Maps the claims of an OIDC token to a console account: name, role and division.

use serde_json::Value;
use sha2::{Digest, Sha256};

use super::NO_ACCOUNT;
use crate::role::{Role, check_name};
use disaster::{level, pad_division_code, stem};
use errors::Fault;
use model::china::division;

/// The configuration of which claims are read, and how their values map to roles and divisions.
#[derive(Debug, Clone, Default)]
pub(super) struct ClaimMapping {
    pub name: String,
    pub role: String,
    /// The name of the division claim, or empty if the provider supplies none.
    pub division: String,
    /// The scope of all users if the provider does not name divisions, as [`scope_of`] returns it.
    pub default_scope: Option<String>,
    /// Pairs of group and role. The first match wins, and `*` matches everyone.
    pub roles: Vec<(String, Role)>,
}

/// A user authenticated by the OIDC provider, with the account attributes derived from the claims.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OidcUser {
    pub name: String,
    pub role: Role,
    /// The prefix of the division codes that the user may see, which is empty for the whole province. `None` if the
    /// configuration names no division: an existing account keeps its own, and no new account is created.
    pub division: Option<String>,
    /// The hash of issuer and subject, which identifies the person.
    pub origin: String,
}

impl ClaimMapping {
    /// Derives a console account's name, role and administrative division from the claims of an OIDC token.
    ///
    /// # Errors
    /// A claim is missing, or maps to no role or division. A missing claim never grants a permission.
    pub fn to_user(&self, claims: &Value) -> Result<OidcUser, Fault> {
        let reject = |claim: &str, message: &str, expected: &str| {
            let fault = Fault::new(NO_ACCOUNT, message).at_pointer(format!("/{claim}")).expected(expected);
            Err(fault.hint("the provider's claims must match the hub's `[oidc]` settings"))
        };
        let Some(name) = self.name(claims) else {
            return reject(
                &self.name,
                "the provider supplied no valid account name",
                "2 to 32 letters, digits, `-`, `.` or `_`, here or in `email`",
            );
        };
        let groups = find(claims, &self.role).map(texts).unwrap_or_default();
        let role = self.roles.iter().find(|(group, _)| group == "*" || groups.contains(&group.as_str()));
        let Some((_, role)) = role else {
            if groups.is_empty() {
                return reject(
                    &self.role,
                    "the provider supplied no group",
                    "a string or a list of strings in `oidc.role_claim`",
                );
            }
            let expected = "a group in `oidc.roles`, spelt exactly as the provider sends it, including any path";
            return reject(&self.role, "none of this user's groups is mapped to a role", expected);
        };
        let division = if self.division.is_empty() { self.default_scope.clone() } else { self.division(claims) };
        if division.is_none() && !self.division.is_empty() {
            return reject(&self.division, "the provider supplied no division", "the code of one division of the province");
        }
        let subject = claims["sub"].as_str().unwrap_or_default();
        Ok(OidcUser { name, role: *role, division, origin: origin(claims["iss"].as_str().unwrap_or_default(), subject) })
    }

    /// Returns whether the configured name, role and division claims are all present, and the claims give a valid account name.
    pub fn has_required_claims(&self, claims: &Value) -> bool {
        self.wanted().all(|claim| find(claims, claim).is_some()) && self.name(claims).is_some()
    }

    /// Copies the name, role, division and email claims that `claims` lacks from `more`, the userinfo response or access token.
    /// Does nothing unless `more` has the same `sub`.
    pub fn complete(&self, claims: &mut Value, more: &Value) {
        if more["sub"].as_str().is_none_or(|subject| claims["sub"].as_str() != Some(subject)) {
            return;
        }
        for claim in self.wanted().chain(["email"]) {
            let is_known = find(claims, claim).is_some();
            if let Some(value) = find(more, claim).filter(|_| !is_known) {
                claims[claim] = value.clone();
            }
        }
    }

    fn wanted(&self) -> impl Iterator<Item = &str> {
        [self.name.as_str(), &self.role, &self.division].into_iter().filter(|claim| !claim.is_empty())
    }

    /// Derives the console account name from the configured name claim, or else from the `email` claim. Returns `None` if
    /// neither gives a valid name.
    fn name(&self, claims: &Value) -> Option<String> {
        let given = [self.name.as_str(), "email"].into_iter().filter_map(|claim| find(claims, claim)?.as_str());
        given.map(normalize_account_name).find(|name| check_name(name).is_ok())
    }

    /// Reads the user's administrative division from the configured claim and returns its code prefix, which is empty for the
    /// whole province. Returns `None` unless the claim names exactly one valid division.
    fn division(&self, claims: &Value) -> Option<String> {
        let [claim] = values(find(claims, &self.division)?) else { return None };
        let text = claim.as_str().map(str::to_owned).or_else(|| claim.as_u64().map(|number| number.to_string()))?;
        scope_of(text.trim())
    }
}

/// Returns the prefix shared by the codes of the administrative division `digits` and its subdivisions, which is empty for the
/// whole province. Returns `None` if there is no such division.
pub(super) fn scope_of(digits: &str) -> Option<String> {
    let code = pad_division_code(digits);
    // Check the length: a code that lost a digit would be padded to a higher division, such as 22010 to a prefecture or 220
    // to the province.
    let is_valid = matches!(digits.len(), 2 | 4 | 6 | 8..=10 | 12) && division::find(&code).is_some();
    let is_valid = is_valid || (matches!(digits.len(), 9 | 12) && division::normalise(&code).is_ok());
    is_valid.then(|| if level(&code) == 1 { String::new() } else { stem(&code).to_owned() })
}

/// Normalizes an OIDC provider's user name, such as `Li.Wei@example.cn`, `CIVIL\liwei`, `Li Wei` or a staff number, into a
/// console account name. The token's `sub` identifies the person, and a name that is taken is rejected later.
///
/// A non-ASCII name gives an empty string, because the ASCII part of `CIVIL\张伟` is the same for all colleagues and identifies
/// nobody in the audit log.
fn normalize_account_name(given: &str) -> String {
    /// Maximum length of an account name.
    const MAX_CHARS: usize = 32;
    let given = given.trim().to_lowercase();
    if !given.is_ascii() {
        return String::new();
    }
    let local = given.split('@').next().unwrap_or_default();
    let given = if given.len() > MAX_CHARS { local } else { given.as_str() };
    let plain = |ch: char| if ch.is_ascii_alphanumeric() || matches!(ch, '-' | '_') { ch } else { '.' };
    let sanitized = given.chars().map(plain).collect::<String>();
    let name = sanitized.trim_matches('.');
    let prefix = if name.starts_with(|first: char| first.is_ascii_digit()) { "u" } else { "" };
    format!("{prefix}{name}").chars().take(MAX_CHARS).collect()
}

/// Returns the hex SHA-256 of an OIDC issuer and subject. This identity hash binds a console account to one user of the
/// provider.
pub fn origin(issuer: &str, subject: &str) -> String {
    let mut hash = Sha256::new();
    hash.update((issuer.len() as u64).to_be_bytes());
    hash.update(issuer);
    hash.update(subject);
    hex::encode(hash.finalize())
}

/// Looks up a claim by name or by dotted path, such as `realm_access.roles`. A `null` value counts as missing.
fn find<'a>(claims: &'a Value, name: &str) -> Option<&'a Value> {
    let found = claims.get(name).or_else(|| name.split('.').try_fold(claims, |value, part| value.get(part)));
    found.filter(|value| !value.is_null())
}

/// Returns an array's items, or a single value as a slice of one.
fn values(value: &Value) -> &[Value] {
    match value {
        Value::Array(all) => all.as_slice(),
        one => std::slice::from_ref(one),
    }
}

fn texts(value: &Value) -> Vec<&str> {
    values(value).iter().filter_map(Value::as_str).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn mapping() -> ClaimMapping {
        let roles = vec![("admins".to_owned(), Role::Administrator), ("desk".to_owned(), Role::Operator)];
        ClaimMapping {
            name: "preferred_username".into(),
            role: "realm_access.roles".into(),
            division: "division".into(),
            default_scope: None,
            roles,
        }
    }

    fn claims() -> Value {
        json!({ "iss": "i", "sub": "s", "preferred_username": "Li.Wei@example.cn", "division": "220104000000",
            "realm_access": { "roles": ["staff", "desk", "admins"] } })
    }

    #[test]
    fn claims_make_an_account() {
        let user = mapping().to_user(&claims()).unwrap();
        assert_eq!(
            (user.name.as_str(), user.role, user.division.as_deref()),
            ("li.wei.example.cn", Role::Administrator, Some("220104"))
        );
        let mut everybody = mapping();
        everybody.roles = vec![("*".to_owned(), Role::Viewer)];
        everybody.division.clear();
        let user = everybody.to_user(&claims()).unwrap();
        assert_eq!((user.role, user.division), (Role::Viewer, None), "the province is never implied");
        everybody.default_scope = scope_of("220000");
        assert_eq!(everybody.to_user(&claims()).unwrap().division.as_deref(), Some(""));
        assert_ne!(origin("ab", "c"), origin("a", "bc"));
    }

    #[test]
    fn provider_user_names_are_normalized_to_account_names() {
        for (given, name) in [
            ("Li.Wei@example.cn", "li.wei.example.cn"),
            ("CIVIL\\liwei", "civil.liwei"),
            ("Li Wei", "li.wei"),
            ("00417", "u00417"),
            ("someone.with.a.long.name@civil-affairs.jl.example.cn", "someone.with.a.long.name"),
            ("张伟", ""),
            ("CIVIL\\张伟", ""),
            ("张伟@example.cn", ""),
        ] {
            assert_eq!(normalize_account_name(given), name);
        }
    }

    #[test]
    fn claims_are_read_as_providers_write_them() {
        for (name, value, account) in [
            ("division", json!(220_104), "li.wei.example.cn"),
            ("division", json!(["220104"]), "li.wei.example.cn"),
            ("division", json!("22010400"), "li.wei.example.cn"),
            ("preferred_username", json!("张伟"), "zw.example.cn"),
            ("preferred_username", Value::Null, "zw.example.cn"),
        ] {
            let mut claims = claims();
            claims["email"] = json!("zw@example.cn");
            claims[name] = value;
            let user = mapping().to_user(&claims).unwrap();
            assert_eq!((user.name.as_str(), user.division.as_deref()), (account, Some("220104")), "{claims}");
        }
        let mut claims = claims();
        claims["division"] = Value::Null;
        assert!(!mapping().has_required_claims(&claims), "`userinfo` may have it");
    }

    /// Keycloak puts realm roles only in the access token. Dex puts groups in the ID token if that scope is requested.
    #[test]
    fn missing_claims_are_filled_only_from_the_same_subject() {
        let mapping = ClaimMapping { division: String::new(), ..mapping() };
        let mut claims = json!({ "iss": "i", "sub": "s", "preferred_username": "li.wei" });
        assert!(!mapping.has_required_claims(&claims));
        mapping.complete(&mut claims, &json!({ "sub": "another", "realm_access": { "roles": ["admins"] } }));
        assert!(!mapping.has_required_claims(&claims), "claims of another subject are ignored");
        mapping.complete(&mut claims, &json!({ "sub": "s", "preferred_username": "x", "realm_access": { "roles": ["admins"] } }));
        let user = mapping.to_user(&claims).unwrap();
        assert_eq!((user.name.as_str(), user.role), ("li.wei", Role::Administrator), "the ID token's claims take precedence");
    }

    #[test]
    fn missing_or_invalid_claims_grant_no_permission() {
        for (name, value) in [
            ("preferred_username", Value::Null),
            ("preferred_username", json!("张伟")),
            ("realm_access", json!({ "roles": ["staff"] })),
            ("realm_access", json!({ "roles": ["*"] })),
            ("realm_access", Value::Null),
            ("division", Value::Null),
            ("division", json!("")),
            ("division", json!("999999")),
            ("division", json!("220")),
            ("division", json!("22010")),
            ("division", json!(["220104", "220102"])),
        ] {
            let mut claims = claims();
            claims[name] = value.clone();
            let fault = mapping().to_user(&claims).unwrap_err();
            assert_eq!(fault.code, NO_ACCOUNT, "{name} {value}");
            assert!(!fault.to_string().contains("张伟"));
        }
        let mut province = claims();
        province["division"] = json!("220000");
        assert_eq!(mapping().to_user(&province).unwrap().division.as_deref(), Some(""));
    }
}
