//! Replaces the crate of this name, which links a static copy of unixODBC. That copy has no iconv, so it would damage Chinese
//! text from drivers without Unicode functions. Linking the system's library instead would keep the hub from starting without it.
