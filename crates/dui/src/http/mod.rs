//! HTTP: the client port and the health port.

pub mod listeners;
pub mod owner;
