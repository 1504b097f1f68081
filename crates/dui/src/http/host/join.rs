//! Join: does the I/O of [`Join`], before the node starts.

use std::net::IpAddr;

use dui_api::trust::now;
use dui_node::kv::roster::TokenList;
use dui_trust::host::join::{Error, Output};
use dui_trust::host::{HostFile, Join};
use tokio::time::sleep;

use super::managers::Managers;

pub(super) async fn run(
    mut join: Join,
    mut managers: Managers,
    source: Option<IpAddr>,
) -> Result<(HostFile, TokenList), Error> {
    loop {
        match join.poll(now()) {
            Output::Ask(ask) => managers.ask(*ask, source),
            Output::Waiting(reason, left) => {
                tracing::warn!(target: "dui", event = "join_waiting", %reason, left_s = left.as_secs());
            }
            Output::Joined(file, token_list) => return Ok((*file, token_list)),
            Output::Failed(error) => return Err(error),
            Output::WakeAt(at) => tokio::select! {
                reply = managers.reply() => join.handle_reply(now(), reply),
                () = sleep(at.saturating_sub(now().mono)) => {}
            },
        }
    }
}
