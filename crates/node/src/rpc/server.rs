//! Server: answers the requests of other nodes.

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use dui_core::managers_key::Side;
use dui_core::{ClusterName, NodeId, Role, Unsigned};
use dui_flow::budget::{Account, Budget};
use dui_flow::connections::Admitted;
use dui_flow::descriptors::Descriptors;
use dui_flow::peer_port::{PeerPort, Purpose};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{timeout, timeout_at};

use super::assembly::Assembly;
use super::proof::{Prover, Shown};
use super::relay::Relay;
use super::tunnels::Tunnels;
use super::{
    Kind, LINK_REFUSED, MARK, OPEN_MAX, QUEUE_FRAMES_MAX, UNCOUNTED_BYTES, caller, echo, parts,
};
use crate::query::QUERY_TIME_MAX;
use crate::streams::{Sealing, StreamEvent, Tunnel, carry, say, turn_away};

/// The longest time that an answer waits for room in the node's memory budget. The value equals the
/// longest query timeout, so an answer is never dropped while the querying node is still waiting.
const BUDGET_WAIT_MAX: Duration = QUERY_TIME_MAX;

/// The node that has sent a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Caller {
    pub(crate) id: NodeId,
    pub(crate) address: SocketAddr,
    /// Whether it has proven the managers' key, or this node does not demand that.
    pub(crate) may_manage: bool,
}

/// Answers requests. If the answer is `None`, no response is sent.
pub(crate) trait Service: Send + Sync + 'static {
    /// Answers a request of the node `from`.
    fn answer(
        &self,
        from: Caller,
        call: Bytes,
    ) -> Pin<Box<dyn Future<Output = Option<Vec<u8>>> + Send>>;
}

/// Receives the requests of other nodes.
pub(crate) struct RpcServer {
    cluster: ClusterName,
    prover: Prover,
    /// The service that answers requests. If the service is not set yet, the server closes incoming
    /// RPC connections.
    service: OnceLock<Arc<dyn Service>>,
    tunnels: Arc<Tunnels>,
    links: Arc<Tunnels>,
    /// The memory budget for requests and their responses.
    budget: Budget,
    port: Arc<PeerPort>,
    relay: Relay,
}

impl RpcServer {
    pub(crate) fn new(cluster: ClusterName, prover: Prover, budget: Budget) -> Self {
        Self {
            cluster,
            prover,
            service: OnceLock::new(),
            tunnels: Arc::default(),
            links: Arc::default(),
            budget,
            port: PeerPort::new(Descriptors::of_process().peers).into(),
            relay: Relay::new(),
        }
    }

    /// The limits of the port at which the connections arrive.
    pub(crate) fn port(&self) -> &Arc<PeerPort> {
        &self.port
    }

    /// The tunnels that other nodes have opened to this node.
    pub(crate) fn tunnels(&self) -> Arc<Tunnels> {
        self.tunnels.clone()
    }

    /// The links on which other nodes forward requests to this node.
    pub(crate) fn links(&self) -> Arc<Tunnels> {
        self.links.clone()
    }

    /// Sets the service, so that requests are answered from now on.
    pub(crate) fn open(&self, service: Arc<dyn Service>) {
        // `set` cannot fail, because the service is set only once.
        let _ = self.service.set(service);
    }

    /// Serves a connection until it ends. `hello` is its first frame.
    pub(crate) async fn serve(
        &self,
        (socket, mut sealing): (TcpStream, Sealing),
        address: SocketAddr,
        admitted: &Admitted,
        hello: &[u8],
    ) {
        let prover = &self.prover;
        let Some((kind, from, hello)) = caller(hello, &self.cluster, prover.me) else {
            return;
        };
        let Some(shown) = prover.check(&sealing, Side::Caller, from, &hello.proof) else {
            return prover.refuse(Unsigned::Signature, address).await;
        };
        // Until it is judged, a link must not count against those that arrive with it.
        if kind != Kind::Rpc {
            admitted.waits();
        }
        let judging = async {
            if hello.wants_proof {
                let proof = prover.prove(&sealing, Side::Callee);
                say(&socket, &mut sealing, proof).await.ok()?;
            }
            Some(shown.is_manager() || self.seems_manager(from).await)
        };
        let judged = tokio::select! {
            biased;
            () = admitted.evicted() => None,
            is_manager = judging => is_manager,
        };
        let Some(is_manager) = judged else {
            return turn_away(socket);
        };
        admitted.works();
        let serving = async {
            let queue = match kind {
                Kind::Rpc => {
                    let idle = (!is_manager).then_some(admitted);
                    return self
                        .answer((from, address, shown), socket, sealing, idle)
                        .await;
                }
                Kind::Echo => {
                    let answer = self.answer_once(from, address, &hello.body).await;
                    return echo::answer(socket, sealing, &hello, answer).await;
                }
                Kind::Relay => {
                    self.relay
                        .carry(&prover.core, socket, sealing, &hello)
                        .await;
                    return;
                }
                Kind::Link => &self.links,
                Kind::Tunnel => &self.tunnels,
            };
            let mut tunnel = Tunnel::new(from, shown.is_manager(), socket, sealing);
            if let Some(kept) = self.port.keep_link(hello.purpose(), is_manager) {
                return tokio::select! {
                    () = queue.carry(tunnel) => {}
                    () = kept.replaced.notified() => {}
                };
            }
            admitted.waits();
            // An older node would take any byte for a greeting.
            let understands = kind == Kind::Link && hello.purpose() != Purpose::Untold;
            if understands && tunnel.0.write_u8(LINK_REFUSED).await.is_ok() {
                let _ = tunnel.0.flush().await;
            }
        };
        // Workers call too, so each call is judged, and not the connection.
        tokio::select! {
            () = serving => {}
            () = prover.outdated(shown, false) => {}
            () = admitted.evicted() => {}
        }
    }

    /// An echo has no proof, so its request has the rights of a worker.
    async fn answer_once(
        &self,
        id: NodeId,
        address: SocketAddr,
        request: &[u8],
    ) -> Option<Vec<u8>> {
        let service = self.service.get().filter(|_| !request.is_empty())?;
        let from = Caller {
            id,
            address,
            may_manage: false,
        };
        let answering = service.answer(from, Bytes::copy_from_slice(request));
        timeout(echo::ANSWER_MAX, answering).await.ok()?
    }

    /// Whether a node without a proof counts as a manager. That only gives it room at the port.
    async fn seems_manager(&self, id: NodeId) -> bool {
        if self.prover.demands() {
            return false;
        }
        let role = self
            .prover
            .core
            .ask(move |peer, _| peer.member(id).map(|it| it.role));
        role.await == Ok(Some(Role::Manager))
    }

    /// If the connection has a `place`, another one may take that while no request is open.
    async fn answer(
        &self,
        (id, address, shown): (NodeId, SocketAddr, Shown),
        socket: TcpStream,
        sealing: Sealing,
        place: Option<&Admitted>,
    ) {
        let Some(service) = self.service.get() else {
            return;
        };
        let (events, mut received) = mpsc::channel(QUEUE_FRAMES_MAX);
        let (frames, queue) = mpsc::channel(QUEUE_FRAMES_MAX);
        let carrying = carry(socket, sealing, queue, events);
        let answering = async {
            let mut assembly = Assembly::new(self.budget.clone());
            let busy = Arc::new(Semaphore::new(OPEN_MAX));
            loop {
                let next = match (assembly.deadline(), place) {
                    (Some(deadline), _) => timeout_at(deadline, received.recv()).await,
                    (None, Some(place)) => Ok(next_or_idle(&mut received, &busy, place).await),
                    (None, None) => Ok(received.recv().await),
                };
                let Ok(Some(StreamEvent::Frame(_, frame))) = next else {
                    break;
                };
                let request = match assembly.take(frame).await {
                    Ok(Some(request)) => request,
                    Ok(None) => continue,
                    Err(_) => break,
                };
                let (number, account) = (request.number, request.account);
                let Ok(permit) = busy.clone().acquire_owned().await else {
                    break;
                };
                let from = Caller {
                    id,
                    address,
                    may_manage: shown.is_manager() || !self.prover.demands(),
                };
                let (answering, frames) = (service.answer(from, request.bytes), frames.clone());
                tokio::spawn(async move {
                    if let Some(answer) = answering.await {
                        respond(number, &answer, account, &frames).await;
                    }
                    drop(permit);
                });
            }
        };
        tokio::select! {
            () = carrying => {}
            () = answering => {}
        }
    }
}

/// Waits for the next frame. When all requests are answered, the connection offers its place.
async fn next_or_idle(
    received: &mut mpsc::Receiver<StreamEvent>,
    busy: &Semaphore,
    place: &Admitted,
) -> Option<StreamEvent> {
    tokio::select! {
        biased;
        next = received.recv() => return next,
        _ = busy.acquire_many(OPEN_MAX as u32) => place.waits(),
    }
    let next = received.recv().await;
    place.works();
    next
}

impl std::fmt::Debug for RpcServer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RpcServer")
            .field("me", &self.prover.me)
            .finish_non_exhaustive()
    }
}

/// Whether `frame` opens an RPC connection or a tunnel.
pub(crate) fn is_hello(frame: &[u8]) -> bool {
    frame.first() == Some(&MARK)
}

/// Sends the answer to the request `number`. `account` is the request's reservation in the node's
/// memory budget. If memory for the answer cannot be reserved before a timeout, the answer is
/// dropped.
async fn respond(number: u32, answer: &[u8], mut account: Account, frames: &mpsc::Sender<Vec<u8>>) {
    if answer.len() > UNCOUNTED_BYTES {
        // First release the memory budget that the request has reserved. Otherwise, each response
        // would keep its reservation while it waits for more memory. Several such responses could
        // deadlock.
        account = account.another();
        tokio::select! {
            room = timeout(BUDGET_WAIT_MAX, account.wait(answer.len())) => if room.is_err() {
                tracing::debug!(target: "dui", event = "answer_dropped", bytes = answer.len());
                return;
            },
            () = frames.closed() => return,
        }
    }
    for part in parts(number, answer) {
        if frames.send(part).await.is_err() {
            break;
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    const SOON: Duration = Duration::from_secs(1);
    const ANSWER: &[u8] = &[7; 30_000];

    fn holding(budget: &Budget, bytes: usize) -> Account {
        let account = budget.call();
        account.take(bytes).unwrap();
        account
    }

    #[tokio::test(start_paused = true)]
    async fn large_requests_with_large_answers_do_not_wait_for_each_other() {
        let budget = Budget::new(100_000);
        let (frames, queue) = mpsc::channel(QUEUE_FRAMES_MAX);
        let [one, two] = [1, 2].map(|n| respond(n, ANSWER, holding(&budget, 40_000), &frames));
        let both = timeout(SOON, async { tokio::join!(one, two) }).await;
        both.expect("both answers are sent");
        assert_eq!((queue.len(), budget.used()), (2, 0));
    }

    #[tokio::test(start_paused = true)]
    async fn an_answer_stops_waiting_for_the_budget_when_its_connection_ends() {
        let budget = Budget::new(100_000);
        let _other = holding(&budget, 100_000);
        let (frames, queue) = mpsc::channel(QUEUE_FRAMES_MAX);
        let mut responding = Box::pin(respond(1, ANSWER, budget.call(), &frames));
        timeout(SOON, &mut responding).await.unwrap_err();
        drop(queue);
        timeout(SOON, responding).await.expect("the wait ends");
    }

    #[tokio::test(start_paused = true)]
    async fn an_answer_is_dropped_if_the_budget_stays_full() {
        let budget = Budget::new(100_000);
        let _other = holding(&budget, 100_000);
        let (frames, queue) = mpsc::channel(QUEUE_FRAMES_MAX);
        let responding = respond(1, ANSWER, budget.call(), &frames);
        timeout(120 * SOON, responding)
            .await
            .expect("the wait ends");
        assert!(queue.is_empty());
    }
}
