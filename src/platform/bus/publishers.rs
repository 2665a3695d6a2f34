//! [`Publishers`]: which RabbitMQ user may publish the records of which system.

use std::collections::BTreeSet;

use crate::{Received, packing::ID_PREFIX};
use errors::Code;
use model::event::cloud_event::attributes_of;

/// A publisher sent a record of a system that it is not bound to.
pub const WRONG_PUBLISHER: Code = Code::new(7010);

#[derive(Debug, Clone, Default)]
pub struct Publishers {
    /// The setting `bus.publishers`, whose items are `<user>:<system>`.
    pub bindings: Vec<String>,
    /// The systems whose records the hub makes itself. Only a bound user may publish for them.
    pub own_systems: BTreeSet<String>,
}

impl Publishers {
    fn allows(&self, user: Option<&str>, system: &str) -> bool {
        if self.bindings.is_empty() {
            return !self.own_systems.contains(system);
        }
        user.is_some_and(|user| self.bindings.iter().any(|binding| binding.rsplit_once(':') == Some((user, system))))
    }

    /// Returns the message unchanged if its publisher may send it. Otherwise puts a line before its body, so that the router
    /// keeps it as a rejected message that no replay can turn into a record.
    pub(crate) fn check(&self, received: Received) -> Received {
        // The router would unpack a message with the hub's own kind of id into records that were not checked.
        let is_pack = received.id.starts_with(ID_PREFIX);
        let user = received.user.as_deref();
        if !is_pack && attributes_of(&received.body).is_none_or(|event| self.allows(user, event.system_name())) {
            return received;
        }
        tracing::warn!(code = %WRONG_PUBLISHER, "a publisher sent a record of a system that `bus.publishers` does not give it");
        let notice = format!("{WRONG_PUBLISHER} the user `{}` may not publish this record\n", user.unwrap_or_default());
        Received { id: String::new(), body: [notice.as_bytes(), &received.body].concat().into(), ..received }
    }
}
