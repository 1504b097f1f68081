//! etcd: connects the client port with the crate that answers requests for etcd's
//! API.
//!
//! These requests have the same limits as all other requests. The module `call` recognizes etcd
//! requests, and converts refusals to etcd's error codes and messages. `handler` checks the
//! client's role, and forwards the request. `received` is the request body, and `answer` is the
//! response body. Both bodies may be streams that last for days.

mod answer;
mod call;
mod counted;
mod handler;
mod received;

pub(crate) use call::{Call, token};
pub(crate) use counted::Counted;
pub(crate) use handler::handle;
