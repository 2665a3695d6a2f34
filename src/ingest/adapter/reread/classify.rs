//! Decides whether a reread record is a change that must be published.

use std::cmp::Ordering;

use model::event::Event;

/// The latest version of an object.
#[derive(Debug, Clone, Default)]
pub struct LatestVersion {
    pub sequence: i64,
    /// The operation and content hash.
    pub content_key: String,
    /// When the router received it, or its file was first read, in milliseconds since 1970. 0 if unknown.
    pub at: i64,
    /// This reread produced the version.
    pub from_reread: bool,
    /// The hub stores only its hash.
    pub hash_only: bool,
    /// Its area; 0 if unknown.
    pub area: i64,
}

impl LatestVersion {
    /// Returns whether `event` merely repeats this version of the record: the same operation and content, in the same
    /// administrative area.
    pub fn is_repeated_by(&self, event: &Event) -> bool {
        self.content_key == event.content_key() && !event.moves_from(self.area)
    }
}

/// What to do with a reread record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RereadAction {
    /// The record is unchanged, or older than the latest version.
    Skip,
    /// The record is published and becomes the latest version of its object.
    Publish,
    /// The record is published so that it is counted on its row's day, stored, or its time is recorded. The router decides
    /// whether it is a change.
    PublishLate,
    /// The record was already published, but the process died before counting it.
    AlreadyPublished,
    /// The record ties with the latest version and may be the earlier of the two. It is published at the end of the reread unless
    /// a later version follows.
    Defer,
}

/// The inputs of the decision other than the latest version.
#[derive(Debug, Clone, Copy, Default)]
pub struct RereadContext {
    /// The same record has already arrived from the same origin.
    pub has_arrived: bool,
    /// The record replaces a dead letter.
    pub replaces_dead_letter: bool,
    /// When its file was first read. 0 if it is known to precede the latest version.
    pub first_read_at: Option<i64>,
    /// All later files are reread after this one.
    pub later_files_follow: bool,
    /// Also redeliver unchanged records.
    pub deliver: bool,
    /// The record is in a different area than the latest version.
    pub moved: bool,
    /// The hub stores only a hash of the latest version.
    pub hash_only: bool,
    /// The record is a bank answer, which may follow a version with a later time.
    pub is_bank_answer: bool,
    /// The object's only version is the payment line that this record answers.
    pub awaiting_answer: bool,
}

/// Decides whether a reread record is skipped, published or deferred. `last` is the latest version of that record in the hub,
/// if any. `sequence` (version order) and `content_key` (operation and content hash) describe the reread version.
pub fn classify(last: Option<&LatestVersion>, sequence: i64, content_key: &str, context: RereadContext) -> RereadAction {
    let if_stale = if context.replaces_dead_letter { RereadAction::PublishLate } else { RereadAction::Skip };
    let if_newer = if context.has_arrived && !context.replaces_dead_letter { RereadAction::Skip } else { RereadAction::Publish };
    let Some(last) = last else { return if_newer };
    match last.sequence.cmp(&sequence) {
        Ordering::Greater if context.awaiting_answer => RereadAction::Publish,
        Ordering::Greater if context.is_bank_answer && !context.has_arrived => RereadAction::PublishLate,
        Ordering::Greater => if_stale,
        _ if last.content_key == content_key && !context.moved => match (context.deliver, context.hash_only) {
            (true, _) if !last.from_reread => RereadAction::Publish,
            // A later file that no router has seen. Its time must be recorded, or a late file dated in between would become the
            // latest version. A sequence at or after the first read comes from the clock, and the router already has the
            // relevant one.
            _ if last.sequence < sequence
                && context.first_read_at.is_some_and(|first_read_at| sequence < first_read_at)
                && !context.has_arrived =>
            {
                RereadAction::PublishLate
            }
            (false, true) if !last.from_reread => RereadAction::PublishLate,
            _ => if_stale,
        },
        Ordering::Less => if_newer,
        // The row was read or dead-lettered before the latest version arrived. That version may still come from an earlier file
        // that arrived late or was resent. If later files follow, they settle the tie.
        Ordering::Equal if context.first_read_at.is_some_and(|first_read_at| last.at > first_read_at) => {
            if context.later_files_follow && !last.from_reread { RereadAction::Defer } else { if_stale }
        }
        Ordering::Equal if context.has_arrived => RereadAction::Defer,
        Ordering::Equal => RereadAction::Publish,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn publishes_only_changed_records() {
        let version = |sequence, content_key: &str| LatestVersion {
            sequence,
            content_key: content_key.to_owned(),
            at: 100,
            ..LatestVersion::default()
        };
        let (none, arrived) = (RereadContext::default(), RereadContext { has_arrived: true, ..RereadContext::default() });
        let (replacing, deliver) =
            (RereadContext { replaces_dead_letter: true, ..none }, RereadContext { deliver: true, ..arrived });
        for (last, context, expected) in [
            (None, none, RereadAction::Publish),
            // The record was dead-lettered and waits for an operator.
            (None, arrived, RereadAction::Skip),
            (Some(version(5, "a")), arrived, RereadAction::Skip),
            (Some(version(5, "a")), none, RereadAction::Skip),
            (Some(version(5, "a")), RereadContext { moved: true, ..arrived }, RereadAction::Defer),
            (Some(version(5, "b")), none, RereadAction::Publish),
            (Some(version(5, "b")), arrived, RereadAction::Defer),
            (Some(version(6, "b")), none, RereadAction::Skip),
            (
                Some(version(6, "b")),
                RereadContext { is_bank_answer: true, awaiting_answer: true, ..arrived },
                RereadAction::Publish,
            ),
            (Some(version(6, "b")), RereadContext { is_bank_answer: true, ..arrived }, RereadAction::Skip),
            (Some(version(6, "b")), RereadContext { is_bank_answer: true, ..none }, RereadAction::PublishLate),
            (Some(version(4, "b")), none, RereadAction::Publish),
            (Some(version(6, "b")), replacing, RereadAction::PublishLate),
            (Some(version(5, "a")), replacing, RereadAction::PublishLate),
            (Some(version(5, "b")), replacing, RereadAction::Publish),
            (Some(version(5, "a")), deliver, RereadAction::Publish),
            (Some(version(6, "a")), deliver, RereadAction::Skip),
            (Some(LatestVersion { from_reread: true, ..version(5, "a") }), deliver, RereadAction::Skip),
            (Some(version(4, "a")), RereadContext { first_read_at: Some(99), ..none }, RereadAction::PublishLate),
            (
                Some(LatestVersion { from_reread: true, ..version(4, "a") }),
                RereadContext { first_read_at: Some(99), ..none },
                RereadAction::PublishLate,
            ),
            (Some(version(4, "a")), RereadContext { first_read_at: Some(99), ..arrived }, RereadAction::Skip),
            (Some(version(4, "a")), none, RereadAction::Skip),
            (Some(version(3, "a")), RereadContext { first_read_at: Some(5), ..none }, RereadAction::Skip),
            (Some(version(3, "a")), RereadContext { first_read_at: Some(4), ..none }, RereadAction::Skip),
            (Some(version(5, "a")), RereadContext { hash_only: true, ..arrived }, RereadAction::PublishLate),
            (Some(version(6, "a")), RereadContext { hash_only: true, ..arrived }, RereadAction::Skip),
            (Some(version(5, "b")), RereadContext { first_read_at: Some(99), ..replacing }, RereadAction::PublishLate),
            (Some(version(5, "b")), RereadContext { first_read_at: Some(101), ..replacing }, RereadAction::Publish),
            (
                Some(version(5, "b")),
                RereadContext { first_read_at: Some(99), later_files_follow: true, ..replacing },
                RereadAction::Defer,
            ),
            (
                Some(version(5, "b")),
                RereadContext { first_read_at: Some(101), later_files_follow: true, ..replacing },
                RereadAction::Publish,
            ),
            (
                Some(LatestVersion { from_reread: true, ..version(5, "b") }),
                RereadContext { first_read_at: Some(99), later_files_follow: true, ..none },
                RereadAction::Skip,
            ),
        ] {
            assert_eq!(classify(last.as_ref(), 5, "a", context), expected, "{last:?} {context:?}");
        }
    }
}
