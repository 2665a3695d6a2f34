//! Console roles and permissions, and login through OpenID Connect.

pub mod oidc;
pub mod role;
