//! HTTP: sends the request of a check, and reads no more of the answer than its status.
//!
//! A certificate is not verified, as in the probes of Kubernetes. It rarely names the address of an
//! instance, and a node has no list of authorities.

use std::io;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use dui_catalog::Check;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, SignatureScheme};
use tokio::io::{
    AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader, copy, sink,
};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

/// No more of an answer is read.
const ANSWER_BYTES_MAX: u64 = 64 << 10;
/// How long the rest of an answer may take. A server whose answer is not read logs an error.
const REST_MAX: Duration = Duration::from_millis(100);

static TLS: LazyLock<TlsConnector> = LazyLock::new(|| {
    let builder = ClientConfig::builder_with_provider(provider().into());
    let builder = builder
        .with_safe_default_protocol_versions()
        .expect("ring has them");
    let builder = builder
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyServer));
    Arc::new(builder.with_no_client_auth()).into()
});

#[expect(deprecated, reason = "the node has this cryptography already")]
fn provider() -> CryptoProvider {
    ring::default_provider()
}

/// The request of a check whose definition is valid.
pub(crate) fn request(check: &Check, (host, port): (&str, u16), path: &str) -> String {
    let host = match host.contains(':') {
        true => format!("[{host}]:{port}"),
        false => format!("{host}:{port}"),
    };
    let usual = [
        ("Host", &*host),
        ("User-Agent", "dui-check"),
        ("Accept", "*/*"),
        ("Connection", "close"),
    ];
    let is_given = |name: &str| check.headers.keys().any(|it| it.eq_ignore_ascii_case(name));
    let given = check
        .headers
        .iter()
        .map(|(name, value)| (&**name, &**value));
    let headers = usual
        .into_iter()
        .filter(|(name, _)| !is_given(name))
        .chain(given);
    let headers: String = headers
        .map(|(name, value)| format!("{name}: {value}\r\n"))
        .collect();
    let method = check.method.as_deref().unwrap_or("GET");
    format!("{method} {path} HTTP/1.1\r\n{headers}\r\n")
}

/// The status of the answer to `request`. With `tls_name`, the connection uses TLS.
pub(crate) async fn status(
    stream: TcpStream,
    tls_name: Option<&String>,
    request: &str,
) -> io::Result<u16> {
    let Some(name) = tls_name else {
        return exchange(stream, request).await;
    };
    let name = ServerName::try_from(name.clone()).map_err(io::Error::other)?;
    exchange(TLS.connect(name, stream).await?, request).await
}

async fn exchange(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    request: &str,
) -> io::Result<u16> {
    stream.write_all(request.as_bytes()).await?;
    stream.flush().await?;
    let mut answer = BufReader::new(stream.take(ANSWER_BYTES_MAX));
    let (mut line, mut is_first) = (Vec::new(), true);
    while answer.read_until(b'\n', &mut line).await? > 0 {
        match code(&line).filter(|_| is_first) {
            Some(code @ 200..) => {
                _ = timeout(REST_MAX, copy(&mut answer, &mut sink())).await;
                return Ok(code);
            }
            None if is_first => break,
            // The real answer follows the empty line of an interim one, such as 103.
            _ => is_first = line.trim_ascii().is_empty(),
        }
        line.clear();
    }
    Err(io::Error::other("the answer is missing, or is not HTTP"))
}

fn code(line: &[u8]) -> Option<u16> {
    let digits = line.strip_prefix(b"HTTP/1.")?.get(2..5)?;
    str::from_utf8(digits).ok()?.parse().ok()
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

#[cfg(test)]
mod tests {
    use tokio::io::{join, repeat};

    use super::*;

    #[tokio::test]
    async fn only_the_final_status_counts_and_no_answer_is_read_without_end() {
        for (answer, status) in [
            ("HTTP/1.0 204\r\n", Some(204)),
            (
                "HTTP/1.1 103 Early\r\nLink: a\r\n\r\nHTTP/1.1 503 No\r\n",
                Some(503),
            ),
            ("SSH-2.0\r\nHTTP/1.1 200 OK\r\n", None),
            ("", None),
        ] {
            let endless = join(answer.as_bytes().chain(repeat(b'x')), sink());
            assert_eq!(exchange(endless, "").await.ok(), status, "{answer}");
        }
    }
}
