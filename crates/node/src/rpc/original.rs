//! Original: before a node starts at a new address, it asks whether it still runs at the old one.
//!
//! If it does, this data directory is a copy, and must neither serve nor vote. A node that has
//! really moved finds nobody there, or another node. An original that this check misses stops the
//! copy as soon as the two hear of each other.

use std::net::SocketAddr;
use std::time::Duration;

use dui_core::ClusterName;
use dui_core::managers_key::Side;
use tokio::time::timeout;

use super::proof::Prover;
use super::{Hello, Kind};
use crate::host::host_ip::HostIp;
use crate::streams::{connect, hear, say};

/// A host that is gone sends no refusal, so each move from such a host is delayed by this time.
const CONNECT_MAX: Duration = Duration::from_millis(100);
/// How long a process that accepts the connection has to say who it is.
const ANSWER_MAX: Duration = Duration::from_secs(1);

/// Whether a node with this node's id answers at `address`.
pub(crate) async fn runs_at(
    prover: &Prover,
    cluster: &ClusterName,
    source: HostIp,
    address: SocketAddr,
) -> bool {
    let Ok(Ok(mut socket)) = timeout(CONNECT_MAX, connect(source, address)).await else {
        return false;
    };
    // A node answers the request for its proof only if the hello names its id.
    let hello = Hello {
        wants_proof: true,
        ..Hello::new(cluster, prover.me, prover.me)
    };
    let asking = async {
        let mut sealing = prover.security.open(&mut socket, address).await.ok()?;
        say(&socket, &mut sealing, hello.frame(Kind::Rpc))
            .await
            .ok()?;
        let proof = hear(&socket, &mut sealing).await?;
        prover.check(&sealing, Side::Callee, prover.me, &proof)
    };
    let shown = timeout(ANSWER_MAX, asking).await.ok().flatten();
    // A worker that has got a manager's old address must not keep that manager from starting.
    let signs = prover.security.managers.borrow().signer().is_some();
    shown.is_some_and(|shown| shown.is_manager() || !(signs && prover.demands()))
}
