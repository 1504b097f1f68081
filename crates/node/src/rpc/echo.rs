//! Echo: one request on a stream of its own, which shows whether a link carries full packets.
//!
//! The hello is padded to the size of a full packet, and so is the answer, with spaces. A link that
//! drops such packets jams only this stream. An older node reads the hello, and closes in order.

use std::time::Duration;

use dui_core::NodeId;
use dui_core::wire::FRAME_BYTES_MAX;
use dui_flow::peer_port::Purpose;
use socket2::SockRef;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::client::RpcClient;
use super::{Hello, Kind};
use crate::streams::{Sealing, hear, say};

/// A jumbo frame.
const PACKET_BYTES_MAX: u32 = 9_000;
/// The caller waits twice as long, and must not take a slow answer for a lost one.
pub(super) const ANSWER_MAX: Duration = Duration::from_secs(1);

/// What is wrong with the link to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LinkFault {
    /// No stream gets an answer.
    Broken,
    /// Only small packets pass.
    Narrow,
}

impl RpcClient {
    /// Sends `request` in a full packet, directly or `via` a voter. The answer is blank if the
    /// request is empty, or if the node is too old or too busy to answer.
    pub(crate) async fn echo(
        &self,
        to: NodeId,
        via: Option<(NodeId, Purpose)>,
        request: &[u8],
    ) -> Option<Vec<u8>> {
        self.exchange(to, via, request, PACKET_BYTES_MAX).await
    }

    /// A direct echo that says why it has failed.
    pub(crate) async fn examine(&self, to: NodeId, request: &[u8]) -> Result<Vec<u8>, LinkFault> {
        if let Some(answer) = self.echo(to, None, request).await {
            return Ok(answer);
        }
        self.exchange(to, None, &[], 0)
            .await
            .ok_or(LinkFault::Broken)?;
        // The link may just have come back.
        self.echo(to, None, request).await.ok_or(LinkFault::Narrow)
    }

    async fn exchange(
        &self,
        to: NodeId,
        via: Option<(NodeId, Purpose)>,
        request: &[u8],
        padding_max: u32,
    ) -> Option<Vec<u8>> {
        let ends = self.0.ends(to).await.ok()?;
        let (socket, mut sealing) = self.0.open(to, via, ends).await.ok()?;
        let full = SockRef::from(&socket).tcp_mss().unwrap_or(padding_max);
        let hello = Hello {
            body: request.into(),
            padding: vec![0; full.min(padding_max) as usize],
            ..self.0.hello(to)
        };
        say(&socket, &mut sealing, hello.frame(Kind::Echo))
            .await
            .ok()?;
        // A node that has waited in vain for the hello resets the stream, which is an error here.
        match timeout(2 * ANSWER_MAX, socket.peek(&mut [0]))
            .await
            .ok()?
            .ok()?
        {
            0 => Some(Vec::new()),
            _ => hear(&socket, &mut sealing).await,
        }
    }
}

pub(super) async fn answer(
    socket: TcpStream,
    mut sealing: Sealing,
    hello: &Hello,
    answer: Option<Vec<u8>>,
) {
    let mut frame = answer
        .filter(|it| it.len() <= FRAME_BYTES_MAX)
        .unwrap_or_default();
    frame.resize(frame.len().max(hello.padding.len()).max(1), b' ');
    _ = timeout(ANSWER_MAX, say(&socket, &mut sealing, frame)).await;
}
