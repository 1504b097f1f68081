//! Waiting: a trial waits for a condition. If it never holds, a rule is broken.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::record::Broken;

/// The longest time that a trial waits for a condition, such as the election of a leader.
const PATIENCE: Duration = Duration::from_secs(90);
/// The time between two checks while a trial waits for a condition.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// Waits until a condition holds.
pub(crate) async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) -> Result<(), Broken> {
    let holding = async {
        while !holds().await {
            sleep(LOOK_EVERY).await;
        }
    };
    let held = timeout(PATIENCE, holding).await;
    held.map_err(|_| broken("recovery", format!("never: {what}")))
}

pub(crate) fn broken(rule: &'static str, what: String) -> Broken {
    Broken { rule, what }
}
