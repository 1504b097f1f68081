//! Ask: adds a timeout to calls to the node, so that an unresponsive node is detected.

use std::time::Duration;

use dui_client::Code;
use dui_node::HandleError;

use crate::exchange::refusal::Refusal;

/// The longest wait for the node's main loop. Normally the main loop answers within microseconds.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Waits for the node to answer `question`, with the default timeout.
pub(crate) async fn ask<T>(
    question: impl Future<Output = Result<T, HandleError>>,
) -> Result<T, Refusal> {
    ask_within(TIMEOUT, question).await
}

/// Waits for the node to answer `question`. Returns the error `stalled` if the node
/// does not answer within `timeout`.
pub(crate) async fn ask_within<T>(
    timeout: Duration,
    question: impl Future<Output = Result<T, HandleError>>,
) -> Result<T, Refusal> {
    match tokio::time::timeout(timeout, question).await {
        Ok(answer) => answer.map_err(Refusal::from),
        Err(_) => Err(Refusal::new(
            Code::Stalled,
            format!(
                "the node's main loop did not answer within {timeout:?}: check the load of its host, or ask another node"
            ),
        )),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[tokio::test]
    async fn a_node_that_is_stuck_is_called_stalled() {
        let never = std::future::pending::<Result<(), HandleError>>();
        let refusal = ask_within(Duration::from_millis(1), never)
            .await
            .unwrap_err();
        assert!(refusal.problem().is(Code::Stalled));
    }

    #[tokio::test]
    async fn a_node_that_has_stopped_is_no_stalled_one() {
        let stopped = async { Err::<(), _>(HandleError::Stopped) };
        assert!(ask(stopped).await.unwrap_err().problem().is(Code::Stopped));
    }
}
