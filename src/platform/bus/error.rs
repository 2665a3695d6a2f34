//! Bus errors: their codes, and the operator hint for each.

use errors::{Code, Fault};

/// Error code: the bus is unreachable or timed out.
pub const UNREACHABLE: Code = Code::new(7001);
/// Error code: the broker rejected a request (permission, precondition, unknown queue).
pub const REFUSED: Code = Code::new(7002);
/// Error code: the folder of the embedded bus could not be read or written.
pub const STORAGE: Code = Code::new(7003);

/// Error code: the bus responds but accepts no messages, because memory or disk space is low.
pub const BLOCKED: Code = Code::new(7004);

/// Error code: the data of the embedded bus is corrupt.
pub const DAMAGED: Code = Code::new(7005);

/// Error code: a message is larger than the broker allows.
pub const TOO_LARGE: Code = Code::new(7006);

/// Error code: a broker queue rejects messages.
pub const QUEUE_REFUSES: Code = Code::new(7007);

/// Error code: the folder or journal of the embedded bus was removed, moved or replaced while it was open.
pub const GONE: Code = Code::new(7008);

/// Error code: the queues with this prefix belong to another hub.
pub const FOREIGN: Code = Code::new(7009);

/// An error that fails a whole bus call.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// There is no connection, the call timed out, or the channel closed. The call can be retried.
    #[error("{UNREACHABLE}: the bus is not reachable: {0}")]
    Unreachable(String),
    /// The broker responds, but published messages wait for their confirms.
    #[error("{UNREACHABLE}: the broker does not confirm published messages")]
    Unconfirmed,
    /// The broker rejected the request. A retry does not help.
    #[error("{REFUSED}: the bus rejected the request: {0}")]
    Refused(String),
    /// The embedded bus could not use its folder.
    #[error("{STORAGE}: the embedded bus could not use its folder: {0}")]
    Storage(String),
    /// The data in the folder of the embedded bus is corrupt.
    #[error("{DAMAGED}: the embedded bus is damaged: {0}")]
    Damaged(String),
    /// The folder at this path is no longer the one that was opened. Further writes would be lost at the next start.
    #[error(
        "{GONE}: the folder `{0}` of the embedded bus, or its journal, was removed, moved or replaced while the hub was running"
    )]
    Gone(String),
    /// The bus responds but blocks publishers.
    #[error("{BLOCKED}: the bus is not accepting messages for now: {0}")]
    Blocked(String),
    /// The named queues reject published messages.
    #[error("{QUEUE_REFUSES}: the broker rejects messages for {0}: the queue is full or has no leader")]
    Queue(String),
}

impl Error {
    pub fn fault(&self) -> Fault {
        let (code, hint) = match self {
            Self::Refused(text) if is_limit(text) => (REFUSED, RAISE_LIMIT),
            Self::Refused(text) if has_different_arguments(text) => {
                (REFUSED, "it was declared with different arguments: drain and delete it, and the hub will recreate it")
            }
            Self::Unreachable(_) => (UNREACHABLE, "check `bus.url` and that the broker is running"),
            Self::Unconfirmed => (UNREACHABLE, "check that a majority of the broker's nodes run and can reach each other"),
            Self::Refused(_) => (REFUSED, "check the user's permissions on the vhost"),
            Self::Blocked(_) => (
                BLOCKED,
                "give the broker more memory or disk space (`rabbitmqctl status` shows the alarm). The hub resumes \
                     automatically",
            ),
            Self::Queue(_) => (
                QUEUE_REFUSES,
                "remove `max-length` and `max-length-bytes` from the broker's policies, or start its nodes. Do not purge \
                 the queue",
            ),
            Self::Damaged(_) => (DAMAGED, "check the disk. `civilhub serve` continues with the intact messages"),
            Self::Gone(_) => {
                (GONE, "stop the hub, put the folder back if it was moved, start the hub, then see `civilhub books`")
            }
            Self::Storage(text) if is_out_of_files(text) => (STORAGE, "raise `LimitNOFILE` of the service, or `ulimit -n`"),
            Self::Storage(_) => {
                (STORAGE, "check free space and permissions of the data folder. Only one process may use it at a time")
            }
        };
        Fault::new(code, self.to_string()).hint(hint)
    }
}

/// Returns whether a broker error says that the queue or exchange already exists with different arguments.
pub(super) fn has_different_arguments(text: &str) -> bool {
    text.contains("inequivalent arg")
}

/// Builds the error for a message of `size` bytes that exceeds the broker's `limit`.
pub fn too_large(size: usize, limit: usize) -> Fault {
    Fault::new(TOO_LARGE, format!("a message of {size} bytes is too large for the broker"))
        .expected(format!("at most {limit} bytes"))
        .hint("raise `max_message_size` in `rabbitmq.conf` of each node, then `civilhub dead replay --code CH-7006`")
}

/// The operator hint for a connection or queue limit.
pub const RAISE_LIMIT: &str = "raise the limit (`rabbitmqctl list_vhost_limits`, `list_user_limits`). Each process needs up to three connections, \
     and the hub needs one queue per partner and per partition, plus two";

/// Returns whether a broker error reports a limit, such as `connection limit (1) is reached` or `queue limit in vhost 'v' (3)
/// is reached`.
pub(super) fn is_limit(text: &str) -> bool {
    text.contains(" limit ") && text.contains("is reached")
}

/// Returns whether an error text reports `ENFILE` or `EMFILE`, which have no `ErrorKind` of their own.
pub(super) fn is_out_of_files(text: &str) -> bool {
    text.contains("(os error 23)") || text.contains("(os error 24)")
}
