//! Patience: lets a command with many requests wait at a limit of the rate, instead of ending halfway.

use std::time::Duration;

use dui_client::{Code, Error};
use tokio::time::{Instant, sleep};

const PAUSE: Duration = Duration::from_millis(250);
/// For one request. Other programs with the same token may use up the whole rate.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// The gRPC code for a limit of the rate, of the space, or of the size of a message.
pub(crate) const EXHAUSTED: i32 = 8;

/// Repeats a request for as long as the node is too busy to begin it.
pub(crate) async fn patiently<T>(
    mut request: impl AsyncFnMut() -> Result<T, Error>,
) -> Result<T, Error> {
    let began = Instant::now();
    loop {
        match request().await {
            Err(error) if is_busy(&error) && began.elapsed() < WAIT_MAX => sleep(PAUSE).await,
            answer => return answer,
        }
    }
}

pub(crate) fn is_busy(error: &Error) -> bool {
    match error {
        Error::Etcd { code, why, .. } => *code == EXHAUSTED && why.contains("too many requests"),
        _ => error.is(Code::TooManyRequests) || error.is(Code::Overloaded),
    }
}
