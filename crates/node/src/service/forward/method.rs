//! Method: the kinds of requests that a node forwards.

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

impl Method {
    /// Whether the answer can take as long as the caller is willing to wait.
    pub(crate) fn is_long(self) -> bool {
        matches!(
            self,
            Self::Compact
                | Self::Campaign
                | Self::Wait
                | Self::Look
                | Self::List
                | Self::Command
                | Self::Hash
                | Self::Snapshot
                | Self::Backup
                | Self::ConsulWait
        )
    }

    pub(crate) fn class(self) -> Class {
        use Method::*;
        match self {
            Range | Put | Delete | Txn | Compact | Once | Alarm | Grant | Revoke | Renew
            | TimeToLive | Leases | Campaign | Leader | Wait | Look | List | Watch | Adopt => {
                Class::Store
            }
            Rights | Login | Accounts | Administer | Command | Roster | ConsulRead | ConsulTxn
            | ConsulWait | Top | History => Class::Rights,
            Hash | Snapshot | Backup | MoveLeader => Class::Maintenance,
        }
    }
}
