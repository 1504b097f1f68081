//! Forward: carries requests to the leader, and its answers back.

pub(super) mod link;
pub(super) mod links;
pub(super) mod method;
pub(super) mod older;
pub(super) mod scout;
pub(super) mod serve;
#[cfg(test)]
mod tests;
pub(super) mod ways;
