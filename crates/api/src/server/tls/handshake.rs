//! Handshake: sets up a new connection on a port that has TLS enabled.
//!
//! The first byte shows whether a client uses TLS or plain HTTP. The node allocates no
//! TLS state before this byte has arrived. So a client that connects and sends nothing
//! uses no memory for TLS.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use rustls::server::Acceptor;
use rustls::{CertificateError, Error, PeerIncompatible};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::LazyConfigAcceptor;

use super::config::Tls;
use super::name::Names;
use super::stream::Stream;

/// The first byte of every TLS connection: the content type of a handshake record.
pub(crate) const RECORD: u8 = 22;

/// The longest wait for the client's first byte, and for the handshake after it.
const TIMEOUT: Duration = Duration::from_secs(10);

/// How long the connection stays open after a certificate is refused, so that the client can read
/// the reason.
const LINGER: Duration = Duration::from_secs(1);

/// What is known about a connection after the handshake.
pub(crate) struct Begun {
    /// The connection. It is not encrypted if the client does not use TLS.
    pub(crate) stream: Stream,
    /// `None` if the client has presented no certificate.
    pub(crate) certificate: Option<Arc<Names>>,
}

/// Performs the TLS handshake on a new connection. If the client uses plain HTTP, returns the
/// connection without encryption.
pub(crate) async fn handshake(tls: &Tls, stream: TcpStream) -> io::Result<Begun> {
    timeout(TIMEOUT, begin(tls, stream)).await?
}

async fn begin(tls: &Tls, stream: TcpStream) -> io::Result<Begun> {
    let mut first = [0];
    if stream.peek(&mut first).await? == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    if first != [RECORD] {
        return Ok(Begun::plain(stream));
    }
    let begun = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
    let config = tls.config(&begun.client_hello());
    let stream = match begun.into_stream(config).into_fallible().await {
        Ok(stream) => Stream::Tls(Box::new(stream)),
        Err((error, stream)) => {
            if invalid_certificate(&error).is_some() {
                let _ = timeout(LINGER, end(stream)).await;
            }
            return Err(error);
        }
    };
    let certificate = stream.certificates().and_then(<[_]>::first);
    let certificate = certificate
        .filter(|it| !tls.clients.ignore(it))
        .map(|shown| Names::of(shown).into());
    Ok(Begun {
        stream,
        certificate,
    })
}

/// Closes a connection after the client's certificate was refused. Before closing, this function
/// reads and discards the remaining input, because the client may already have sent its request. If
/// the connection were closed immediately, the client would not receive the reason for the refusal.
async fn end(mut stream: TcpStream) -> io::Result<()> {
    stream.shutdown().await?;
    let mut rest = [0; 1024];
    while stream.read(&mut rest).await? > 0 {}
    Ok(())
}

impl Begun {
    /// A connection without TLS.
    pub(crate) fn plain(stream: TcpStream) -> Self {
        Self {
            stream: Stream::Plain(stream),
            certificate: None,
        }
    }
}

/// What is wrong with the client's certificate. `None` if the handshake has failed
/// for another reason.
pub(crate) fn invalid_certificate(error: &io::Error) -> Option<&CertificateError> {
    match error.get_ref()?.downcast_ref::<Error>()? {
        Error::InvalidCertificate(why) => Some(why),
        _ => None,
    }
}

/// Whether the handshake has failed because the client offers no version that the port accepts.
pub(crate) fn is_too_old(error: &io::Error) -> bool {
    matches!(
        error.get_ref().and_then(|it| it.downcast_ref::<Error>()),
        Some(Error::PeerIncompatible(
            PeerIncompatible::SupportedVersionsExtensionRequired
                | PeerIncompatible::Tls12NotOffered
                | PeerIncompatible::Tls12NotOfferedOrEnabled
        ))
    )
}
