//! The envelope of every record: CloudEvents 1.0 in structured mode, the same on every bus, in webhooks and in files.

pub mod cloud_event;
mod delivery;
pub mod disposition;
pub mod id;
mod id_prefix;
pub mod standard;
pub mod version;

use errors::Code;

pub use cloud_event::{BACKFILL, Data, Event, Op, Quality, QualityLevel, RawRecord};
pub use delivery::{Delivery, Outcome, Target};
pub use disposition::Disposition;
pub use id::{
    ContentHash, Dataset, DeliveryId, EventId, Occurrence, PartitionKey, PersonKey, SubscriptionId, System, in_groups, object_of,
    objects_of, unlike_numbers, without_groups,
};
pub use id_prefix::{IdPrefix, IdScheme, is_derived};
pub use standard::{Attributes, delivered_id, stored_id};

/// A message on the bus is not a CloudEvent of the hub.
pub const NOT_AN_EVENT: Code = Code::new(5301);
