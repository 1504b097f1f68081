//! Fault: all faults that can happen to a cluster, and some normal events.
//!
//! A fault selects a host with an arbitrary integer. The index of the host is this integer modulo
//! the host count. So a list of faults stays valid if the number of hosts is reduced.

use std::time::Duration;

/// One fault or normal event. Each host is selected by an integer.
#[derive(Clone, Debug, PartialEq)]
pub enum Fault {
    /// The process is killed with SIGKILL.
    Kill(u64),
    /// The host loses power. The process dies, and the kernel no longer answers packets.
    Vanish(u64),
    /// SIGTERM: the node leaves the cluster and exits.
    Leave(u64),
    /// A dead node starts again with the data on its disk.
    Restart(u64),
    /// A dead node restarts at another address. It keeps the data on its disk.
    RestartElsewhere(u64),
    /// A dead node starts again as a new node, at the same address.
    Replace(u64),
    /// Two nodes are killed, exchange their addresses, and start again.
    Swap(u64, u64),
    /// Two nodes are killed. The first node moves to a new address. The second node moves to the
    /// old address of the first node. Then both nodes start again.
    TakeOver(u64, u64),
    /// The host of a running node gets a new address, and the node switches to this address.
    Move(u64),
    /// Two running nodes exchange their addresses at the same time.
    Exchange(u64, u64),
    /// The process is stopped with SIGSTOP, and resumes after this duration.
    Stop(u64, Duration),
    /// The machine sleeps for this duration.
    Sleep(u64, Duration),
    /// The node becomes slow. The first duration is the CPU time that it needs for each input, such
    /// as a packet. The second duration is how long the fault lasts.
    Slow(u64, Duration, Duration),
    /// No UDP packet and no stream frame passes from the first host to the second.
    CutOneWay(u64, u64),
    /// No UDP packet and no stream frame passes between the two hosts.
    Cut(u64, u64),
    /// No UDP packet leaves this host. Streams still work.
    BlockUdpOut(u64),
    /// No UDP packet reaches this host. Streams still work.
    BlockUdpIn(u64),
    /// Splits the hosts into up to four groups. The value has two bits per host, and these bits
    /// select the group. Hosts in different groups cannot reach each other.
    Partition(u128),
    /// Ends a `Partition`: all hosts are in one group again. Other faults stay active.
    Join,
    /// The whole network loses this many packets per million.
    Lose(u32),
    /// This host loses packets. The two rates are in packets per million: first for incoming
    /// packets, then for outgoing packets.
    LoseAt(u64, u32, u32),
    /// The network duplicates this many packets per million.
    Duplicate(u32),
    /// Delays some packets, so that later packets overtake them. The value is the number of delayed
    /// packets per million.
    Reorder(u32),
    /// Packets with more than this number of bytes do not reach the host.
    Narrow(u64, usize),
    /// Each packet to or from this host is delayed by this additional time.
    Delay(u64, Duration),
    /// Sets a wall clock this many ms ahead of the true time. A negative value sets the clock back.
    ClockAhead(u64, i64),
    /// A clock runs too fast or too slow, by this many parts per million.
    Drift(u64, i32),
    /// All wall clocks jump ahead by this many hours.
    HoursPass(u64),
    /// Other hosts see this host at another address, as if a NAT had changed its mapping.
    Readdress(u64),
    /// A disk is full.
    DiskFull(u64),
    /// Ends a `DiskFull`: the disk has free space again.
    DiskFree(u64),
    /// A node publishes an event of this many bytes.
    Publish(u64, usize),
    /// A node receives an announcement of a leader. The second value selects the revision: 0 means
    /// the next revision, and N means N revisions before the newest.
    Lead(u64, u64),
    /// The first node receives a forged announcement of a leader. The second node seems to be the
    /// sender. The third field selects which false values the announcement contains.
    Lie(u64, u64, u64),
    /// The first node gets a forged packet, which claims that the cluster has forgotten the
    /// first node. The second node seems to be the sender.
    LieOfEnd(u64, u64),
    /// An operator tells the first node to forget the second node, which may still be alive.
    Forget(u64, u64),
    /// All faults end, and no new fault begins for the given duration.
    Rest(Duration),
}
