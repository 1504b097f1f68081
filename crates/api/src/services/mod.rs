//! Services: the routes of the catalog. Consul's routes for it are in `consul`.

pub(crate) mod access;
pub(crate) mod down;
pub(crate) mod list;
pub(crate) mod own;
pub(crate) mod reader;
