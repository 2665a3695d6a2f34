//! Decides whether a reread record is a change that must be published.

use std::cmp::Ordering;

use model::event::Event;

/// The latest version of an object.
#[derive(Debug, Clone, Default)]
pub struct Word {
    pub sequence: i64,
    /// The operation and content hash.
    pub said: String,
    /// When the router received it, or its file was first read, in milliseconds since 1970. 0 if unknown.
    pub at: i64,
    /// This reread produced the version.
    pub own: bool,
    /// The hub stores only its hash.
    pub bare: bool,
    /// Its area; 0 if unknown.
    pub area: i64,
}

impl Word {
    /// Whether the event has the same content and area.
    pub fn is_repeated_by(&self, event: &Event) -> bool {
        self.said == event.content_key() && !event.moves_from(self.area)
    }
}

/// What to do with a reread record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    /// The record is unchanged, or older than the latest version.
    Quiet,
    /// The record is published and becomes the latest version of its object.
    News,
    /// The record is published so that it is counted on its row's day, stored, or its time is recorded. The router decides
    /// whether it is a change.
    Late,
    /// The record was already published, but the process died before counting it.
    Counted,
    /// The record ties with the latest version and may be the earlier of the two. It is published at the end of the reread unless
    /// a later version follows.
    Doubt,
}

/// The inputs of the decision other than the latest version.
#[derive(Debug, Clone, Copy, Default)]
pub struct Beside {
    /// The same record has already arrived from the same origin.
    pub heard: bool,
    /// The record replaces a dead letter.
    pub mended: bool,
    /// When its file was first read. 0 if it is known to precede the latest version.
    pub filed: Option<i64>,
    /// All later files are reread after this one.
    pub followed: bool,
    /// Also redeliver unchanged records.
    pub deliver: bool,
    /// The record is in a different area than the latest version.
    pub moved: bool,
    /// The hub stores only a hash of the latest version.
    pub bare: bool,
    /// The record is a bank answer, which may follow a version with a later time.
    pub answers: bool,
    /// The object's only version is the payment line that this record answers.
    pub awaited: bool,
}

/// Chooses the action for a record by comparing it with the latest version of its object.
pub fn judge(last: Option<&Word>, (sequence, content_key): (i64, &str), context: Beside) -> Fate {
    let if_stale = if context.mended { Fate::Late } else { Fate::Quiet };
    let if_newer = if context.heard && !context.mended { Fate::Quiet } else { Fate::News };
    let Some(last) = last else { return if_newer };
    match last.sequence.cmp(&sequence) {
        Ordering::Greater if context.awaited => Fate::News,
        Ordering::Greater if context.answers && !context.heard => Fate::Late,
        Ordering::Greater => if_stale,
        _ if last.said == content_key && !context.moved => match (context.deliver, context.bare) {
            (true, _) if !last.own => Fate::News,
            // A later file that no router has seen. Its time must be recorded, or a late file dated in between would become the
            // latest version. A sequence at or after the first read comes from the clock, and the router already has the
            // relevant one.
            _ if last.sequence < sequence
                && context.filed.is_some_and(|first_read_at| sequence < first_read_at)
                && !context.heard =>
            {
                Fate::Late
            }
            (false, true) if !last.own => Fate::Late,
            _ => if_stale,
        },
        Ordering::Less => if_newer,
        // The row was read or dead-lettered before the latest version arrived. That version may still come from an earlier file
        // that arrived late or was resent. If later files follow, they settle the tie.
        Ordering::Equal if context.filed.is_some_and(|first_read_at| last.at > first_read_at) => {
            if context.followed && !last.own { Fate::Doubt } else { if_stale }
        }
        Ordering::Equal if context.heard => Fate::Doubt,
        Ordering::Equal => Fate::News,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn publishes_only_changed_records() {
        let version = |sequence, content_key: &str| Word { sequence, said: content_key.to_owned(), at: 100, ..Word::default() };
        let (none, arrived) = (Beside::default(), Beside { heard: true, ..Beside::default() });
        let (replacing, deliver) = (Beside { mended: true, ..none }, Beside { deliver: true, ..arrived });
        for (last, context, expected) in [
            (None, none, Fate::News),
            // The record was dead-lettered and waits for an operator.
            (None, arrived, Fate::Quiet),
            (Some(version(5, "a")), arrived, Fate::Quiet),
            (Some(version(5, "a")), none, Fate::Quiet),
            (Some(version(5, "a")), Beside { moved: true, ..arrived }, Fate::Doubt),
            (Some(version(5, "b")), none, Fate::News),
            (Some(version(5, "b")), arrived, Fate::Doubt),
            (Some(version(6, "b")), none, Fate::Quiet),
            (Some(version(6, "b")), Beside { answers: true, awaited: true, ..arrived }, Fate::News),
            (Some(version(6, "b")), Beside { answers: true, ..arrived }, Fate::Quiet),
            (Some(version(6, "b")), Beside { answers: true, ..none }, Fate::Late),
            (Some(version(4, "b")), none, Fate::News),
            (Some(version(6, "b")), replacing, Fate::Late),
            (Some(version(5, "a")), replacing, Fate::Late),
            (Some(version(5, "b")), replacing, Fate::News),
            (Some(version(5, "a")), deliver, Fate::News),
            (Some(version(6, "a")), deliver, Fate::Quiet),
            (Some(Word { own: true, ..version(5, "a") }), deliver, Fate::Quiet),
            (Some(version(4, "a")), Beside { filed: Some(99), ..none }, Fate::Late),
            (Some(Word { own: true, ..version(4, "a") }), Beside { filed: Some(99), ..none }, Fate::Late),
            (Some(version(4, "a")), Beside { filed: Some(99), ..arrived }, Fate::Quiet),
            (Some(version(4, "a")), none, Fate::Quiet),
            (Some(version(3, "a")), Beside { filed: Some(5), ..none }, Fate::Quiet),
            (Some(version(3, "a")), Beside { filed: Some(4), ..none }, Fate::Quiet),
            (Some(version(5, "a")), Beside { bare: true, ..arrived }, Fate::Late),
            (Some(version(6, "a")), Beside { bare: true, ..arrived }, Fate::Quiet),
            (Some(version(5, "b")), Beside { filed: Some(99), ..replacing }, Fate::Late),
            (Some(version(5, "b")), Beside { filed: Some(101), ..replacing }, Fate::News),
            (Some(version(5, "b")), Beside { filed: Some(99), followed: true, ..replacing }, Fate::Doubt),
            (Some(version(5, "b")), Beside { filed: Some(101), followed: true, ..replacing }, Fate::News),
            (Some(Word { own: true, ..version(5, "b") }), Beside { filed: Some(99), followed: true, ..none }, Fate::Quiet),
        ] {
            assert_eq!(judge(last.as_ref(), (5, "a"), context), expected, "{last:?} {context:?}");
        }
    }
}
