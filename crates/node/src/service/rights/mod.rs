//! Rights: who asks, and what the managers allow it.
//!
//! A request is judged on the manager that carries it out, against the same state on which it runs.
//! The node of the client only passes on what the client has shown.

pub(super) mod accounts;
pub(super) mod command;
pub(super) mod identity;
pub(super) mod judge;
pub(super) mod login;
pub(super) mod own;
pub(super) mod owner;
pub(super) mod passwords;
pub(super) mod rules;
