//! Fault: all faults that can happen to a cluster, and some normal events.
//!
//! A fault selects a host with an arbitrary integer. The index of the host is
//! this integer modulo the host count. So a plan also works with fewer hosts.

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
    /// A dead node starts again with the data on its disk, at another address.
    RestartElsewhere(u64),
    /// A dead node starts again as a new node, at the same address.
    Replace(u64),
    /// Two nodes are killed and start again, each at the other's address.
    Swap(u64, u64),
    /// Both nodes are killed. The first moves to a new address, and the second
    /// to the old address of the first. Then both start again.
    TakeOver(u64, u64),
    /// The host of a running node gets a new address, and the node switches to this address.
    Move(u64),
    /// Two running nodes exchange their addresses at the same time.
    Exchange(u64, u64),
    /// The process is stopped with SIGSTOP, and resumes after this duration.
    Stop(u64, Duration),
    /// The machine sleeps for this duration.
    Sleep(u64, Duration),
    /// Each input takes more CPU time. The first duration is the CPU time per
    /// input. The second duration is how long the fault lasts.
    Slow(u64, Duration, Duration),
    /// No packet and no frame passes from the first host to the second.
    CutOneWay(u64, u64),
    /// No packet and no frame passes between the two hosts.
    Cut(u64, u64),
    /// No packet leaves this host. Streams still work.
    BlockUdpOut(u64),
    /// No packet reaches this host. Streams still work.
    BlockUdpIn(u64),
    /// The value has two bits per host, which select the group of that host.
    /// Hosts in different groups cannot reach each other.
    Partition(u128),
    /// Ends a `Partition`: all hosts are in one group again. Other faults stay active.
    Join,
    /// Packet loss on the whole network, per million.
    Lose(u32),
    /// Packet loss at this host, per million: first for incoming, then for outgoing packets.
    LoseAt(u64, u32, u32),
    /// How many packets arrive twice, per million.
    Duplicate(u32),
    /// Delays this many packets per million, so that later packets overtake them.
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
    /// A node gets leader news. The second value selects the revision: 0 means
    /// the next revision, and N means N revisions before the newest.
    Lead(u64, u64),
    /// The first node gets forged leader news. The second node seems to be the
    /// sender. The third field selects the wrong values in the news.
    Lie(u64, u64, u64),
    /// The first node gets a forged packet, which claims that the cluster has forgotten the
    /// first node. The second node seems to be the sender.
    LieOfEnd(u64, u64),
    /// An operator tells the first node to forget the second node, which may still be alive.
    Forget(u64, u64),
    /// All faults end, and nothing happens for this time.
    Rest(Duration),
}
