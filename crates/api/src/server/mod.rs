//! Server: accepts connections, and speaks HTTP and TLS on them.

pub(crate) mod connection;
pub(crate) mod http1;
pub(crate) mod http2;
pub(crate) mod http_threads;
pub(crate) mod patience;
pub(crate) mod port;
pub(crate) mod serve;
pub(crate) mod session;
pub(crate) mod socket;
pub(crate) mod tls;
