//! Priority: which requests must not wait behind their own client's other requests.
//!
//! A client that has used up a limit can repeat a read or a write later. But a refused renewal costs
//! it a lock, and a refused release keeps the lock from everybody else. So a gate has room for these
//! that normal requests cannot take. A priority never overtakes other clients: where clients take
//! turns, it is one more line in the same fair queue. With one line for both, a release would have to
//! pay for the flood before it.
//!
//! A request gets its priority once, from the table of the door through which it enters: `routes` in
//! `dui-api`, `methods` in `dui-etcd`, or `Method` in `dui-node`. Each step on its behalf keeps it,
//! also on another node.

/// Nodes send the numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Priority {
    Normal = 0,
    /// It ends or frees something for which others may wait, or it concerns who may do what.
    Urgent = 1,
    /// It keeps a lease, a session or a check alive.
    Renewal = 2,
}

/// A larger change is never urgent. On a thin link, it would delay the renewals behind it.
pub const URGENT_BYTES_MAX: usize = 4 << 10;
/// For the same reason, the urgent changes of one client have at most so much on a link.
pub const URGENT_LINK_BYTES_MAX: usize = 32 << 10;
