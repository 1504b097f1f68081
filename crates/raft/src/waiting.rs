//! Waiting: looks at a condition often at first, and then less often.

use std::time::Duration;

use tokio::time::{Instant, sleep};

/// The shortest and the longest pause between two looks at a condition.
const LOOK_MIN: Duration = Duration::from_millis(2);
pub(crate) const LOOK_MAX: Duration = Duration::from_millis(300);

/// Pauses between two looks: the longer the wait has lasted, the longer the pause.
pub(crate) async fn pause(began: Instant) {
    sleep((began.elapsed() / 2).clamp(LOOK_MIN, LOOK_MAX)).await;
}

pub(crate) async fn until(holds: impl Fn() -> bool) {
    let began = Instant::now();
    while !holds() {
        pause(began).await;
    }
}
