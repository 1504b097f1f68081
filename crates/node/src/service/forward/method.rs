//! Method: the kinds of requests that a node forwards.

use dui_flow::priority::Priority;

/// A kind of forwarded request. Nodes send its number, so the numbers never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[non_exhaustive]
#[repr(i32)]
pub enum Method {
    /// Reads a range.
    Range = 1,
    /// Writes a key.
    Put = 2,
    /// Deletes a range.
    Delete = 3,
    /// Runs a transaction.
    Txn = 4,
    /// Removes history.
    Compact = 5,
    /// Makes a change that has a request id.
    Once = 6,
    /// Lists, sets or clears alarms.
    Alarm = 7,
    /// Creates a lease.
    Grant = 8,
    /// Ends a lease.
    Revoke = 9,
    /// Renews leases.
    Renew = 10,
    /// Shows a lease.
    TimeToLive = 11,
    /// Lists the leases.
    Leases = 12,
    /// Waits for a lock or leadership in one call.
    Campaign = 13,
    /// Shows the leader of an election.
    Leader = 14,
    /// Waits for a lock or leadership for a limited time.
    Wait = 15,
    /// Shows a queue.
    Look = 16,
    /// Lists the queues.
    List = 17,
    /// Opens a stream of watches.
    Watch = 18,
    /// Takes over entries and leases of another store.
    Adopt = 19,
    /// Shows or checks the caller's rights.
    Rights = 20,
    /// Logs a user in.
    Login = 21,
    /// Shows users and roles.
    Accounts = 22,
    /// Changes users and roles.
    Administer = 23,
    /// Carries out an operator's command.
    Command = 24,
    /// Hashes the entries.
    #[doc(hidden)]
    Hash = 25,
    /// Sends the entries as etcd's database file.
    #[doc(hidden)]
    Snapshot = 26,
    /// Sends a backup.
    #[doc(hidden)]
    Backup = 27,
    /// Hands the leadership over, and waits for the successor.
    #[doc(hidden)]
    MoveLeader = 28,
    /// Reads or changes tokens, invitations and hosts.
    #[doc(hidden)]
    Roster = 29,
    /// Reads Consul's keys or sessions.
    #[doc(hidden)]
    ConsulRead = 30,
    /// Runs a transaction of Consul, or creates a session.
    #[doc(hidden)]
    ConsulTxn = 31,
    /// Waits until a session begins or ends.
    #[doc(hidden)]
    ConsulWait = 32,
    /// Shows who is busy, and what is large.
    #[doc(hidden)]
    Top = 33,
    /// Lists changes, or the entries of a moment, with who and when.
    #[doc(hidden)]
    History = 34,
    /// Stays open while a lease is tied to a process.
    #[doc(hidden)]
    Tie = 35,
    /// Lists the tied leases.
    #[doc(hidden)]
    Ties = 36,
    /// Shows how much the caller could write.
    #[doc(hidden)]
    Room = 37,
    /// Creates a lease together with its place in a queue.
    #[doc(hidden)]
    Enter = 38,
}

/// Which leaders of older releases know a method.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Class {
    /// All of them: on a link if they accept one, and otherwise as gRPC.
    Store,
    /// Only those that judge their callers. They accept links.
    Rights,
    /// Those with the API, and only as gRPC, even if they accept links.
    Maintenance,
}

/// How long an answer can take.
#[derive(PartialEq)]
enum Length {
    Short,
    /// As long as the caller is willing to wait.
    Long,
}

impl Method {
    pub(crate) fn class(self) -> Class {
        self.row().0
    }

    pub(crate) fn is_long(self) -> bool {
        self.row().1 == Length::Long
    }

    /// The priority of a request, unless it is a step of one that has a higher priority.
    pub(crate) fn priority(self) -> Priority {
        self.row().2
    }

    fn row(self) -> (Class, Length, Priority) {
        use {Class::*, Length::*, Priority::*};
        match self {
            Self::Range => (Store, Short, Normal),
            Self::Put => (Store, Short, Normal),
            Self::Delete => (Store, Short, Normal),
            Self::Txn => (Store, Short, Normal),
            Self::Compact => (Store, Long, Urgent),
            Self::Once => (Store, Short, Normal),
            Self::Alarm => (Store, Short, Urgent),
            Self::Grant => (Store, Short, Normal),
            Self::Revoke => (Store, Short, Urgent),
            Self::Renew => (Store, Short, Renewal),
            Self::TimeToLive => (Store, Short, Normal),
            Self::Leases => (Store, Short, Normal),
            Self::Campaign => (Store, Long, Normal),
            Self::Leader => (Store, Short, Normal),
            Self::Wait => (Store, Long, Normal),
            Self::Look => (Store, Long, Normal),
            Self::List => (Store, Long, Normal),
            Self::Watch => (Store, Short, Normal),
            Self::Adopt => (Store, Short, Normal),
            // A renewal of a user waits for the check of its login.
            Self::Rights => (Rights, Short, Urgent),
            Self::Login => (Rights, Short, Normal),
            Self::Accounts => (Rights, Short, Normal),
            Self::Administer => (Rights, Short, Urgent),
            Self::Command => (Rights, Long, Normal),
            Self::Hash => (Maintenance, Long, Normal),
            Self::Snapshot => (Maintenance, Long, Normal),
            Self::Backup => (Maintenance, Long, Normal),
            Self::MoveLeader => (Maintenance, Short, Normal),
            Self::Roster => (Rights, Short, Normal),
            Self::ConsulRead => (Rights, Short, Normal),
            Self::ConsulTxn => (Rights, Short, Normal),
            Self::ConsulWait => (Rights, Long, Normal),
            Self::Top => (Rights, Short, Normal),
            Self::History => (Rights, Short, Normal),
            Self::Tie => (Rights, Long, Normal),
            Self::Ties => (Rights, Short, Normal),
            Self::Room => (Rights, Short, Normal),
            Self::Enter => (Rights, Short, Normal),
        }
    }
}
