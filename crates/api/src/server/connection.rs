//! Connection: what a handler knows about the connection on which its request has
//! arrived.

use std::net::SocketAddr;
use std::sync::Arc;

use dui_node::Admitted;
use tokio::sync::watch;

use crate::server::socket::Stage;
use crate::server::tls::name::Names;

/// Information about a connection. The server stores a copy in the extensions of each request.
#[derive(Clone)]
pub(crate) struct Connection {
    /// The address of the client.
    pub(crate) peer: SocketAddr,
    pub(crate) closing: Closing,
    pub(crate) stage: Arc<Stage>,
    pub(crate) place: Arc<Admitted>,
    pub(crate) encrypted: bool,
    /// The names in the client's certificate. `None` if the client has presented no
    /// certificate. Then the client must send a token with each request.
    pub(crate) certificate: Option<Arc<Names>>,
    /// Whether other requests are open on the same connection.
    pub(crate) is_beside_others: bool,
}

/// Tells the streams of a server that the server is shutting down.
#[derive(Clone)]
pub(crate) struct Closing(watch::Receiver<bool>);

impl Closing {
    /// Wraps a receiver whose value changes to `true` when the shutdown begins.
    pub(crate) fn new(closing: watch::Receiver<bool>) -> Self {
        Self(closing)
    }

    /// Resolves when the shutdown has begun.
    pub(crate) async fn wait(&mut self) {
        // An error means that the server has already stopped. This counts as a shutdown too.
        let _ = self.0.wait_for(|closing| *closing).await;
    }
}

/// Resolves when the server begins to shut down.
pub(crate) async fn end_of_server(connection: &mut Option<Connection>) {
    match connection {
        Some(connection) => connection.closing.wait().await,
        None => std::future::pending().await,
    }
}

/// Resolves when the client has closed its side of the connection. The client may still
/// be reading. The next write shows whether the client has disconnected completely.
pub(crate) async fn end_of_client(stage: Option<Arc<Stage>>) {
    match stage {
        Some(stage) => stage.client_done().await,
        None => std::future::pending().await,
    }
}
