//! The events of a watch. They arrive in the order in which the watched node saw them.

use crate::consistent_entry::{ConsistentChange, Revision};
use crate::entry::SharedChange;
use crate::leader::Leader;
use crate::member::{Forgotten, Member, MemberList};
use crate::user_event::UserEvent;
use crate::view::View;

/// One event of `GET /v1/watch`.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum WatchEvent {
    /// The current members. When you get this event, discard all earlier state, including entries.
    /// The current entries follow one by one. This event comes first if you watch members, the
    /// leader or shared entries. It is sent again whenever the stream has skipped events.
    Reset(MemberList),
    /// A member has appeared, has come back, or has refuted a suspicion.
    MemberAlive(Member),
    /// A member is suspected.
    MemberSuspect(Member),
    /// A member has been declared failed.
    MemberFailed(Member),
    /// A member has left the cluster voluntarily.
    MemberLeft(Member),
    /// A member is no longer listed.
    MemberForgotten(Forgotten),
    /// The cluster has a new leader, or has lost its leader. After a reset, this event reports the
    /// current leader. The value is boxed, because it is large and this event is rare.
    LeaderChanged(Box<Leader>),
    /// The managers have agreed on a new view of the members.
    ViewChanged(View),
    /// A user event.
    UserEvent(UserEvent),
    /// A shared entry has changed. Between a reset and [`Self::Complete`], this event also reports
    /// each entry that already existed. The stream never sends an older state of an entry after a
    /// newer state.
    SharedChanged(SharedChange),
    /// The stream has sent all state that existed at the time of the last `Reset` event.
    Complete,
    /// A consistent entry changed.
    ConsistentChanged(ConsistentChange),
    /// The stream has sent all changes of consistent entries up to this revision.
    /// This event comes at the beginning, and then from time to time.
    Progress(Revision),
    /// The watch has missed some changes of consistent entries before this revision. The nodes no
    /// longer store these changes. Read the entries again.
    Compacted(Revision),
    /// The watched node is leaving. This is the last event.
    Leaving,
}
