//! Whether a record that is read again is news.

use std::cmp::Ordering;

use model::event::Event;

/// The last word of an object.
#[derive(Debug, Clone, Default)]
pub struct Word {
    pub sequence: i64,
    /// Operation and content.
    pub said: String,
    /// When the router heard it, or its file was first read, in milliseconds since 1970; 0 if unknown.
    pub at: i64,
    /// This reading said it.
    pub own: bool,
    /// The hub has a hash of it only.
    pub bare: bool,
    /// Its area; 0 if unknown.
    pub area: i64,
}

impl Word {
    /// Whether a record says nothing else.
    pub fn is_repeated_by(&self, event: &Event) -> bool {
        self.said == event.content_key() && !event.moves_from(self.area)
    }
}

/// What is to be done with a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    /// It is as it was, or older than what is known.
    Quiet,
    /// It goes on and is the last word of its object.
    News,
    /// It goes on to be counted on the day of its row, to be kept, or for its time; the router will tell whether it is news.
    Late,
    /// It went on before, and the process died before it was counted.
    Counted,
    /// Another word of the same moment, which may be the earlier one: news if no later one follows until the end of the reading.
    Doubt,
}

/// What is known beside the last word.
#[derive(Debug, Clone, Copy, Default)]
pub struct Beside {
    /// The very record came from the very place before.
    pub heard: bool,
    /// It takes the place of a dead letter.
    pub mended: bool,
    /// When its file was first read; 0 where it is known to have come before the last word.
    pub filed: Option<i64>,
    /// All files that came after its own are read behind it.
    pub followed: bool,
    /// What has not changed is delivered again too.
    pub deliver: bool,
    /// It lies in another area than the last word.
    pub moved: bool,
    /// The hub has nothing but a hash of its last word.
    pub bare: bool,
    /// It is a bank's answer, which may follow a word of a later time.
    pub answers: bool,
    /// The only word of its object is the line that it answers.
    pub awaited: bool,
}

/// Judges a word of an object by its last one.
pub fn judge(last: Option<&Word>, (sequence, said): (i64, &str), beside: Beside) -> Fate {
    let old = if beside.mended { Fate::Late } else { Fate::Quiet };
    let fresh = if beside.heard && !beside.mended { Fate::Quiet } else { Fate::News };
    let Some(last) = last else { return fresh };
    match last.sequence.cmp(&sequence) {
        Ordering::Greater if beside.awaited => Fate::News,
        Ordering::Greater if beside.answers && !beside.heard => Fate::Late,
        Ordering::Greater => old,
        _ if last.said == said && !beside.moved => match (beside.deliver, beside.bare) {
            (true, _) if !last.own => Fate::News,
            // A later file that no router has had: without its time, a late file in between would be the last word.
            // The time of its first reading, or a later one, is that of the clock: the router has had the one that counts.
            _ if last.sequence < sequence && beside.filed.is_some_and(|filed| sequence < filed) && !beside.heard => Fate::Late,
            (false, true) if !last.own => Fate::Late,
            _ => old,
        },
        Ordering::Less => fresh,
        // Read, or set aside, before the last word came. That may be of an earlier file all the same, heard late or sent again:
        // where the later ones follow, they will tell.
        Ordering::Equal if beside.filed.is_some_and(|filed| last.at > filed) => {
            if beside.followed && !last.own {
                Fate::Doubt
            } else {
                old
            }
        }
        Ordering::Equal if beside.heard => Fate::Doubt,
        Ordering::Equal => Fate::News,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_changed_is_news() {
        let word = |sequence, said: &str| Word { sequence, said: said.to_owned(), at: 100, ..Word::default() };
        let (none, heard) = (Beside::default(), Beside { heard: true, ..Beside::default() });
        let (mended, deliver) = (Beside { mended: true, ..none }, Beside { deliver: true, ..heard });
        for (last, beside, expected) in [
            (None, none, Fate::News),
            // It was set aside, and waits for somebody's decision.
            (None, heard, Fate::Quiet),
            (Some(word(5, "a")), heard, Fate::Quiet),
            (Some(word(5, "a")), none, Fate::Quiet),
            (Some(word(5, "a")), Beside { moved: true, ..heard }, Fate::Doubt),
            (Some(word(5, "b")), none, Fate::News),
            (Some(word(5, "b")), heard, Fate::Doubt),
            (Some(word(6, "b")), none, Fate::Quiet),
            (Some(word(6, "b")), Beside { answers: true, awaited: true, ..heard }, Fate::News),
            (Some(word(6, "b")), Beside { answers: true, ..heard }, Fate::Quiet),
            (Some(word(6, "b")), Beside { answers: true, ..none }, Fate::Late),
            (Some(word(4, "b")), none, Fate::News),
            (Some(word(6, "b")), mended, Fate::Late),
            (Some(word(5, "a")), mended, Fate::Late),
            (Some(word(5, "b")), mended, Fate::News),
            (Some(word(5, "a")), deliver, Fate::News),
            (Some(word(6, "a")), deliver, Fate::Quiet),
            (Some(Word { own: true, ..word(5, "a") }), deliver, Fate::Quiet),
            (Some(word(4, "a")), Beside { filed: Some(99), ..none }, Fate::Late),
            (Some(Word { own: true, ..word(4, "a") }), Beside { filed: Some(99), ..none }, Fate::Late),
            (Some(word(4, "a")), Beside { filed: Some(99), ..heard }, Fate::Quiet),
            (Some(word(4, "a")), none, Fate::Quiet),
            (Some(word(3, "a")), Beside { filed: Some(5), ..none }, Fate::Quiet),
            (Some(word(3, "a")), Beside { filed: Some(4), ..none }, Fate::Quiet),
            (Some(word(5, "a")), Beside { bare: true, ..heard }, Fate::Late),
            (Some(word(6, "a")), Beside { bare: true, ..heard }, Fate::Quiet),
            (Some(word(5, "b")), Beside { filed: Some(99), ..mended }, Fate::Late),
            (Some(word(5, "b")), Beside { filed: Some(101), ..mended }, Fate::News),
            (Some(word(5, "b")), Beside { filed: Some(99), followed: true, ..mended }, Fate::Doubt),
            (Some(word(5, "b")), Beside { filed: Some(101), followed: true, ..mended }, Fate::News),
            (Some(Word { own: true, ..word(5, "b") }), Beside { filed: Some(99), followed: true, ..none }, Fate::Quiet),
        ] {
            assert_eq!(judge(last.as_ref(), (5, "a"), beside), expected, "{last:?} {beside:?}");
        }
    }
}
