//! Flow: shares out a node's connections, open files, memory and time among its clients.
//!
//! A request passes up to eleven *gates*, in this order. The last column says how one with a
//! [priority] gets past its own client's other requests.
//!
//! | | gate | it bounds | decided by | when it is full | with a priority |
//! |---|---|---|---|---|---|
//! | 1 | port | connections, in all and of one host | `descriptors`, `connections` | an idle one closes, else refused | served on the spare connections |
//! | 2 | client's connections | those of one token or user | `connections` | refused | counts as another client |
//! | 3 | rate | requests a second of one client | `access/rates` in `dui-api` | refused | a rate of its own |
//! | 4 | open requests | their memory; streams and the gateway's requests | `budget`, `client_shares` | refused; the gateway waits | a little more; no limit at the gateway |
//! | 5 | body | large bodies in memory, and their slowest speed | `memory_lane`, `pace` | waits | is small |
//! | 6 | peer port | the links of workers at the leader | `peer_port` | refused | a node with leases comes first |
//! | 7 | link | bytes on their way to the leader | `turns`, in `forward` of `dui-node` | waits | a link or a line of its own |
//! | 8 | long work | passes over many keys, bursts of messages | `passes`, `rounds` | waits | renewals have rounds of their own |
//! | 9 | leader's room | the cost of writes in the log; renewals under way | `turns`, `allowance`, in `dui-leader` | waits, then refused | a line of its own |
//! | 10 | space | a token's quota, its share of the store, the disks | `client_limits` in `dui-kv`, `space` in `dui-raft` | refused | what frees space needs none |
//! | 11 | answer | large answers in memory, and their slowest speed | `memory_lane`, `pace` | a read waits | is small |
//!
//! Gates 6 and 7 are for a request that another node forwards. At the leader, its body and its answer
//! pass 5 and 11 once more. `turns` is the one fair queue, and `ledger` counts for `dui top`.
//!
//! This crate is a part of `dui`, and promises no interface of its own.

#[doc(hidden)]
pub mod allowance;
#[doc(hidden)]
pub mod budget;
#[doc(hidden)]
pub mod buffer;
#[doc(hidden)]
pub mod client_shares;
#[doc(hidden)]
pub mod connections;
#[doc(hidden)]
pub mod descriptors;
mod fair_queue;
#[doc(hidden)]
pub mod ledger;
#[doc(hidden)]
pub mod memory_lane;
#[doc(hidden)]
pub mod pace;
mod pass_turns;
#[doc(hidden)]
pub mod passes;
#[doc(hidden)]
pub mod peer_port;
#[doc(hidden)]
pub mod priority;
#[doc(hidden)]
pub mod rounds;
#[doc(hidden)]
pub mod turns;
