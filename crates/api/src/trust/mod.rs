//! Trust: the routes and the I/O for the state machines of `dui_trust`.

pub(crate) mod follow;
pub(crate) mod issuer;
pub(crate) mod routes;
mod shown;
pub(crate) mod state;
mod system;

pub use state::Enrolment;
pub use system::{NoRandomness, new_key, now, random, sign};
