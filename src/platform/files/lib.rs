//! Local files: crash-safe writes, permissions, and readers for hand-edited text and strict JSON.

pub mod durable;
pub mod json;
pub mod permissions;
pub mod text_file;
