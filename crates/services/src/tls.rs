//! TLS: secures the connection of a check.
//!
//! A certificate is verified only if the check asks for it. As in the probes of Kubernetes, it
//! rarely names the address of an instance.

use std::io;
use std::sync::Arc;

use dui_catalog::Check;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use tokio::net::TcpStream;
use tokio::sync::OnceCell;
use tokio::task::spawn_blocking;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

static AUTHORITIES: OnceCell<Arc<dyn ServerCertVerifier>> = OnceCell::const_new();

pub(crate) async fn secure(
    stream: TcpStream,
    host: &str,
    check: &Check,
) -> io::Result<TlsStream<TcpStream>> {
    let verifier = match check.tls_verify {
        true => AUTHORITIES.get_or_try_init(authorities).await?.clone(),
        false => Arc::new(AnyServer),
    };
    let builder = ClientConfig::builder_with_provider(provider().into());
    let builder = builder
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?;
    let mut config = builder
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_no_client_auth();
    config.resumption = Resumption::disabled();
    config
        .alpn_protocols
        .extend(check.grpc.as_ref().map(|_| b"h2".to_vec()));
    let name = check.tls_server_name.as_deref().unwrap_or(host);
    let name = ServerName::try_from(name.to_owned()).map_err(io::Error::other)?;
    TlsConnector::from(Arc::new(config))
        .connect(name, stream)
        .await
}

async fn authorities() -> io::Result<Arc<dyn ServerCertVerifier>> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(
        spawn_blocking(rustls_native_certs::load_native_certs)
            .await?
            .certs,
    );
    match WebPkiServerVerifier::builder_with_provider(roots.into(), provider().into()).build() {
        Ok(verifier) => Ok(verifier),
        Err(_) => Err(io::Error::other(
            "the node's host has no certificate authorities: set SSL_CERT_FILE",
        )),
    }
}

#[expect(deprecated, reason = "the node has this cryptography already")]
fn provider() -> CryptoProvider {
    ring::default_provider()
}

#[derive(Debug)]
struct AnyServer;

impl ServerCertVerifier for AnyServer {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        provider()
            .signature_verification_algorithms
            .supported_schemes()
    }
}
