//! Event loop: the task that runs the core, and how other tasks reach it.

pub(crate) mod alarm;
pub(crate) mod arrivals;
pub(crate) mod core_handle;
pub(crate) mod driver;
pub(crate) mod journal;
pub(crate) mod leave;
pub(crate) mod moving;
pub(crate) mod readiness;
pub(crate) mod replies;
pub(crate) mod shell;
