//! A citizen's request as one platform reports it, its status log, and the ways in which it can be linked to a matter.

/// The platform request opened its service request.
pub(super) const FIRST: &str = "first";
/// One request names the other as its origin.
pub(super) const STATED: &str = "stated";
/// The hub matched the applicant and the service item.
pub(super) const DERIVED: &str = "derived";
/// An officer made the link.
pub(super) const MANUAL: &str = "hand";

/// A citizen's request as one citizen-facing platform reports it. The hub combines the platform requests for one application
/// into a service request (`Matter`).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct PlatformRequest {
    pub object_id: String,
    pub system: String,
    pub request_no: String,
    pub origin_no: String,
    pub person: String,
    pub item: String,
    pub division: String,
    pub status: String,
    pub score: i64,
    pub first_at: i64,
    pub reported_at: i64,
    pub accepted_at: i64,
    pub completed_at: i64,
    pub event_id: String,
    pub record: String,
    pub matter: String,
    pub link: String,
    pub changed: i64,
    /// The status log: entries for the [`Self::earlier`] versions, followed by the [`status_log_entry`] of this version. A deletion adds
    /// no entry of its own.
    pub status_log: String,
    /// True if this is an earlier version that the platform has since replaced.
    pub is_superseded: bool,
    /// When the platform first reported the current decision, across the stored versions. 0 if the request is undecided.
    pub decided_at: i64,
}

impl PlatformRequest {
    /// Returns this platform request with [`Self::decided_at`] set to when it was completed or rejected, or to 0 if it is
    /// undecided. If several versions in a row report a decision, the earliest time counts. Decisions before the last undecided
    /// version are ignored.
    pub fn with_decision_time(self) -> Self {
        let earlier = self.earlier();
        let decided_at = earlier.iter().chain([&self]).rev().map_while(Self::answer).min().unwrap_or(0);
        Self { decided_at, ..self }
    }

    /// Returns when the request was completed or rejected (Unix milliseconds), or `None` if this version reports no decision.
    fn answer(&self) -> Option<i64> {
        match self.status.as_str() {
            "EVALUATED" if self.completed_at > 0 => Some(self.completed_at),
            "COMPLETED" | "REJECTED" | "EVALUATED" => Some(self.reported_at),
            _ => None,
        }
    }

    /// Returns whether this platform request was decided before `other` was made, which means that the citizen applied again.
    ///
    /// If `other` is decided too, it must also have been accepted after this decision. A request known only by its ending may
    /// have been made at any time, and two platforms may close one service request on different days.
    pub fn is_answered_before(&self, other: &Self) -> bool {
        let requested_at = if other.decided_at > 0 { other.accepted_at.min(other.first_at) } else { other.first_at };
        self.decided_at > 0 && self.decided_at < requested_at
    }

    /// Returns the request's status log without its last entry, which describes the current version. Empty if there are no
    /// earlier entries.
    pub fn earlier_status_log(&self) -> &str {
        self.status_log.rfind(", ").map_or("", |end| &self.status_log[..end + 2])
    }

    /// Reconstructs this platform request's earlier versions from its status log, oldest first, starting with the last
    /// processed version. Status, times and score come from the log. All other fields, such as citizen, item and division, have
    /// their current values.
    pub fn earlier(&self) -> Vec<Self> {
        let version = |entry: &str| {
            let mut parts = entry.rsplit(' ');
            let mut number = || parts.next()?.parse::<i64>().ok();
            let (score, completed_at, accepted_at, reported_at) = (number()?, number()?, number()?, number()?);
            let (status, entry) = (parts.next()?.to_owned(), entry.to_owned());
            Some(Self {
                status,
                score,
                reported_at,
                accepted_at,
                completed_at,
                status_log: entry,
                is_superseded: true,
                ..self.clone()
            })
        };
        self.earlier_status_log().split_terminator(", ").filter_map(version).collect()
    }
}

/// Formats a status and its time (Unix milliseconds) as the entry `STATUS@time ` of a request's or case's status log. A row has
/// only the latest status, but deadlines need earlier statuses too, because a suspension may end before it is processed.
pub(super) fn status_log_entry(status: &str, at: i64) -> String {
    format!("{status}@{at} ")
}

/// Parses the status and time of each [`status_log_entry`] in a status log.
pub(super) fn parse_status_log(log: &str) -> impl Iterator<Item = (&str, i64)> {
    log.split(' ').filter_map(|entry| entry.split_once('@')).filter_map(|(status, at)| Some((status, at.parse().ok()?)))
}
