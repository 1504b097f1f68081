//! Session: the data that the server needs to serve one connection, with HTTP/1.1 or HTTP/2.

use std::time::Duration;

use crate::access::guard::Routes;
use crate::server::connection::Connection;
use crate::server::port::Port;

/// The routes, the limits and the client of a connection.
pub(crate) struct Session {
    pub(crate) port: Port,
    pub(crate) routes: Routes,
    /// Whether the connection stays open after a response. `false` if the server will refuse the
    /// client with an error response.
    pub(crate) keep_alive: bool,
    /// The longest wait for the head of a request.
    pub(crate) head_timeout: Duration,
    pub(crate) connection: Connection,
}
