//! TLS: encrypts the client port, and checks the certificates of clients.
//!
//! The module `config` has the certificate of the node, and the CAs that sign client
//! certificates. `pem` reads their files. `handshake` sets up a connection. The module `name` reads
//! the name in a client's certificate. `stream` is a connection with or without TLS, and hides this
//! difference from other modules.

mod clients;
mod config;
mod handshake;
pub(crate) mod name;
mod pem;
mod stream;

pub use config::Tls;
pub(crate) use handshake::{Begun, RECORD, handshake, invalid_certificate, is_too_old};
pub use pem::BadTls;
pub(crate) use stream::Stream;
