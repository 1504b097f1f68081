//! Tests of whole nodes inside this process.

#![allow(clippy::unwrap_used)]

mod examples;
mod joining;
mod life;
mod place;
mod reloading;
