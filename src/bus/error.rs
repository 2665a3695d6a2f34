//! What goes wrong on the bus: the codes, and what an operator can do about each.

use base::error::{Code, Fault};

/// The bus could not be reached, or did not answer in time.
pub const UNREACHABLE: Code = Code::new(7001);
/// The broker refused what was asked (permission, precondition, unknown queue).
pub const REFUSED: Code = Code::new(7002);
/// The folder of the embedded bus could not be read or written.
pub const STORAGE: Code = Code::new(7003);

/// The bus answers and takes no messages: too little memory or disk.
pub const BLOCKED: Code = Code::new(7004);

/// What the embedded bus has written is damaged.
pub const DAMAGED: Code = Code::new(7005);

/// A message is larger than the broker allows.
pub const TOO_LARGE: Code = Code::new(7006);

/// A queue of the broker refuses messages.
pub const QUEUE_REFUSES: Code = Code::new(7007);

/// The folder of the embedded bus, or its journal, was removed, moved or replaced while it was open.
pub const GONE: Code = Code::new(7008);

/// The queues of the prefix are those of another hub.
pub const FOREIGN: Code = Code::new(7009);

/// Why a call on the bus failed as a whole.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// No connection, no answer in our own time limit, or the channel closed. Try again.
    #[error("{UNREACHABLE}: the bus is not reachable: {0}")]
    Unreachable(String),
    /// The broker refused; trying again does not help.
    #[error("{REFUSED}: the bus refused: {0}")]
    Refused(String),
    /// The embedded bus could not use its folder.
    #[error("{STORAGE}: the embedded bus could not use its folder: {0}")]
    Storage(String),
    /// Something in its folder is not as it was written.
    #[error("{DAMAGED}: the embedded bus is damaged: {0}")]
    Damaged(String),
    /// The folder of this path is not the one that was opened: what is written would be lost at the next start.
    #[error("{GONE}: the folder `{0}` of the embedded bus, or its journal, was removed, moved or replaced while the hub ran")]
    Gone(String),
    /// It answers, and what is published to it waits.
    #[error("{BLOCKED}: the bus takes no messages for now: {0}")]
    Blocked(String),
    /// The queues of these names refuse what is published to them.
    #[error("{QUEUE_REFUSES}: the broker refuses messages for {0}: the queue is full or has no leader")]
    Queue(String),
}

impl Error {
    pub fn fault(&self) -> Fault {
        let (code, hint) = match self {
            // Said by version 4 of the broker as a refusal, by those before it as the end of the connection.
            Self::Refused(text) | Self::Unreachable(text) if text.contains("exchange type") => {
                (REFUSED, "enable the plugin of the broker: `rabbitmq-plugins enable rabbitmq_consistent_hash_exchange`")
            }
            Self::Refused(text) if is_limit(text) => (REFUSED, RAISE_LIMIT),
            Self::Refused(text) if is_declared_otherwise(text) => {
                (REFUSED, "it was made with other arguments: empty and delete it, and the hub makes it anew")
            }
            Self::Unreachable(_) => (UNREACHABLE, "check `bus.url` and that the broker runs"),
            Self::Refused(_) => (REFUSED, "check the user's permissions on the vhost"),
            Self::Blocked(_) => {
                (BLOCKED, "give the broker memory or disk (`rabbitmqctl status` names the alarm); the hub goes on by itself")
            }
            Self::Queue(_) => (
                QUEUE_REFUSES,
                "take `max-length` and `max-length-bytes` out of the broker's policies, or start its nodes; do not purge the queue",
            ),
            Self::Damaged(_) => (DAMAGED, "look at the disk; `civilhub serve` goes on with what is whole"),
            Self::Gone(_) => {
                (GONE, "stop the hub, put the folder back if it was moved, start the hub, then see `civilhub books`")
            }
            Self::Storage(text) if is_out_of_files(text) => (STORAGE, "raise `LimitNOFILE` of the service, or `ulimit -n`"),
            Self::Storage(_) => (STORAGE, "check space and permissions of the data folder; one process may use it at a time"),
        };
        Fault::new(code, self.to_string()).hint(hint)
    }
}

/// Whether the broker refuses a queue or an exchange because it has one of that name with other arguments.
pub(super) fn is_declared_otherwise(text: &str) -> bool {
    text.contains("inequivalent arg")
}

/// The fault of a message of `size` bytes at a broker that takes `limit`.
pub fn too_large(size: usize, limit: usize) -> Fault {
    Fault::new(TOO_LARGE, format!("the broker takes no message of {size} bytes"))
        .expected(format!("at most {limit} bytes"))
        .hint("raise `max_message_size` in `rabbitmq.conf` of each node, then `civilhub dead replay --code CH-7006`")
}

/// What to do about a limit of connections or queues.
pub const RAISE_LIMIT: &str = "raise the limit (`rabbitmqctl list_vhost_limits`, `list_user_limits`): each process needs up to three connections, the hub a queue for each partner and partition and two more";

/// Whether the broker's words are of such a limit: `connection limit (1) is reached`, `queue limit in vhost 'v' (3) is reached`.
pub(super) fn is_limit(text: &str) -> bool {
    text.contains(" limit ") && text.contains("is reached")
}

/// Whether the words are of `ENFILE` or `EMFILE`, which have no kind of their own.
pub(super) fn is_out_of_files(text: &str) -> bool {
    text.contains("(os error 23)") || text.contains("(os error 24)")
}
