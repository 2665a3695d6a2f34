//! All SQL of the identity crate. Each table is written by one file only.
//!
//! | file | tables |
//! |---|---|
//! | [`persons`] | `person`, `person_redirect`, `person_identifier`, `person_uncut`, `person_find*`, `identity_turn`, `identity_key_check` |
//! | [`records`] | `source_record`, `statement`, `said`, `statement_moved`, `name_count`, `number_giver` |
//! | [`reviews`] | `review_item`, `cannot_link` |
//! | [`changes`] | `identity_event`, `identity_moved`, `identity_late`, `stored_ids_until` |
//! | [`households`] | `household`, `household_source`, `household_member` |
//! | `accounts` | `person_account` |
//! | `snapshots` | `identity_delta`, `identity_snapshot`, `identity_snapshot_part` |
//! | `loading` | none: it reads persons and records for the in-memory index |

/// Declares result structs. The fields are read from the columns of a row, in order.
macro_rules! result_rows {
    ($($(#[$meta:meta])* $vis:vis struct $name:ident { $($(#[$field_meta:meta])* $field:ident: $type:ty,)* })*) => {$(
        $(#[$meta])*
        $vis struct $name {
            $($(#[$field_meta])* pub $field: $type,)*
        }

        impl super::access::FromRow for $name {
            fn read(row: &db::Row, column: &mut usize) -> Self {
                Self { $($field: super::access::FromRow::read(row, column),)* }
            }
        }
    )*};
}

/// Declares input structs for the `{rows}` placeholder. The first field is `value ->> 0`, and so on.
macro_rules! input_rows {
    ($($(#[$meta:meta])* $vis:vis struct $name:ident<$life:lifetime> { $($(#[$field_meta:meta])* $field:ident: $type:ty,)* })*) => {$(
        $(#[$meta])*
        $vis struct $name<$life> {
            $($(#[$field_meta])* pub $field: $type,)*
        }

        impl db::Cells for $name<'_> {
            fn put(&self, rows: &mut db::Rows) {
                $(db::Cells::put(&self.$field, rows);)*
            }
        }
    )*};
}

mod access;
mod accounts;
pub mod changes;
pub mod households;
mod loading;
pub mod persons;
pub mod records;
pub mod reviews;
mod snapshots;

pub(crate) use access::{Reader, Retirement};
pub(crate) use accounts::*;
pub(crate) use changes::*;
pub(crate) use households::*;
pub(crate) use loading::*;
pub(crate) use persons::*;
pub(crate) use records::*;
pub(crate) use reviews::*;
pub(crate) use snapshots::*;
