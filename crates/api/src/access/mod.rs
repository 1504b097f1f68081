//! Access: decides which clients are served, and what they may do.

pub(crate) mod audit;
pub(crate) mod auth;
pub(crate) mod guard;
pub(crate) mod limits;
pub(crate) mod openness;
mod own_host;
pub(crate) mod permission;
pub(crate) mod permit;
pub(crate) mod priority;
pub(crate) mod rates;
pub(crate) mod reviews;
pub(crate) mod sender;
mod shown;
pub(crate) mod users;
