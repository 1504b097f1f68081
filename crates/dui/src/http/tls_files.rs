//! TLS files: loads the certificate and the private key of the client port. Also loads the
//! certificate authorities that sign client certificates.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use dui_api::{App, BadTls, Tls};
use dui_client::rfc3339;
use dui_node::limited;
use zeroize::Zeroizing;

use crate::config::HttpConfig;
use crate::files::access::{others_write, permissions, unreadable, warn_of_owner};
use crate::files::text_file;
use crate::reload::{Files, Outcome, Reloader, User};

/// The node logs a warning when its certificate expires within this time.
const REMINDER: Duration = Duration::from_secs(7 * 86_400);

/// The TLS files of a node, and what they had at the start.
pub(super) struct TlsFiles {
    certificate: Option<PathBuf>,
    files: Files<Tls>,
    tls: Tls,
}

struct Paths {
    /// The certificate and its key. `None` if the cluster issues them.
    pair: Option<[PathBuf; 2]>,
    client_ca: Option<PathBuf>,
    client_crl: Option<PathBuf>,
    allow_tls12: bool,
}

impl TlsFiles {
    /// Reads the files for the first time. Returns `None` if the settings name none.
    pub(super) async fn open(config: &HttpConfig) -> Result<Option<Self>, String> {
        let certificate = config.tls_cert.clone();
        if certificate.is_none() && config.client_ca.is_none() {
            return Ok(None);
        }
        let paths = Paths {
            pair: certificate
                .clone()
                .zip(config.tls_key.clone())
                .map(Into::into),
            client_ca: config.client_ca.clone(),
            client_crl: config.client_crl.clone(),
            allow_tls12: config.allow_tls12,
        };
        let all = paths.all().cloned().collect();
        let (files, tls) =
            Files::open(all, move || paths.tls().and_then(|it| paths.warn(it))).await;
        Ok(Some(Self {
            certificate,
            files,
            tls: tls?,
        }))
    }

    /// Makes the API use these files, and each later version.
    pub(super) fn follow(self, app: &App, reloader: &mut Reloader) {
        let mut port = ClientPort {
            app: app.clone(),
            certificate: self.certificate,
            expires_at: None,
        };
        port.use_tls(self.tls);
        reloader.follow(self.files, port);
    }
}

struct ClientPort {
    app: App,
    certificate: Option<PathBuf>,
    /// When the current certificate expires. `None` after the warning about that.
    expires_at: Option<SystemTime>,
}

impl ClientPort {
    fn use_tls(&mut self, tls: Tls) {
        self.expires_at = self.certificate.as_ref().map(|_| tls.expires_at());
        self.app.use_tls(tls);
        tracing::info!(
            target: "dui", event = "tls_read", file = self.certificate.as_ref().map(|it| display(it.display())),
            expires_at = self.expires_at.map(written),
        );
    }
}

impl User<Tls> for ClientPort {
    async fn take(&mut self, tls: Tls, _is_asked: bool) -> Outcome {
        self.use_tls(tls);
        Ok(())
    }

    fn report(&self, reason: &str) {
        tracing::error!(
            target: "dui", event = "tls_not_read", reason,
            remedy = "correct the files; until then the node uses the previous certificates",
        );
    }

    /// Logs a warning if the certificate expires soon. The warning is not repeated. Clients refuse
    /// a node whose certificate has expired.
    fn tick(&mut self) {
        if let Some(at) = self.expires_at
            && at < SystemTime::now() + REMINDER
        {
            self.expires_at = None;
            tracing::warn!(
                target: "dui", event = "certificate_expires", at = written(at),
                file = self.certificate.as_ref().map(|it| display(it.display())),
                remedy = "replace the certificate and its key; the node reloads the files automatically",
            );
        }
    }
}

impl Paths {
    fn all(&self) -> impl Iterator<Item = &PathBuf> {
        let always = self.pair.iter().flatten();
        always.chain(&self.client_ca).chain(&self.client_crl)
    }

    /// Logs what is odd about files that can be used.
    fn warn(&self, tls: Tls) -> Result<Tls, String> {
        for path in self.all() {
            let place = path.display();
            let found = fs::metadata(path).map_err(|error| format!("{place}: {error}"))?;
            warn_of_owner(path, &found);
            if self.pair.as_ref().is_some_and(|[_, key]| key == path)
                && permissions(&found).is_some_and(|mode| mode & 0o004 != 0)
            {
                let reason =
                    format!("everybody on this machine can read {place}: chmod 600 {place}");
                tracing::warn!(target: "dui", event = "tls_key_open", reason);
            }
        }
        if let (Some(path), lists @ 1..) = (&self.client_crl, tls.foreign_lists()) {
            tracing::warn!(
                target: "dui", event = "crl_of_other_authority", file = %path.display(), lists,
                remedy = "check that this is the right file: such a list counts only if its authority is an intermediate one",
            );
        }
        Ok(tls)
    }

    fn tls(&self) -> Result<Tls, String> {
        let client_ca = self.client_ca.as_deref().map(text).transpose()?;
        let client_ca = client_ca.as_ref().map(|it| &it[..]);
        let new = match self.allow_tls12 {
            true => Tls::allowing_tls12,
            false => Tls::new,
        };
        let tls = match &self.pair {
            Some([certificate, key]) => new(&text(certificate)?, &text(key)?, client_ca),
            None => Tls::of_clients(client_ca.unwrap_or_default(), self.allow_tls12)
                .map_err(BadTls::ClientCa),
        };
        let tls = tls.map_err(|bad| {
            let path = match (&bad, self.pair.clone()) {
                (BadTls::Certificate(_), Some([path, _])) | (BadTls::Key(_), Some([_, path])) => {
                    path
                }
                _ => self.client_ca.clone().unwrap_or_default(),
            };
            format!("{}: {bad}", path.display())
        })?;
        let Some(path) = &self.client_crl else {
            return Ok(tls);
        };
        let revoking = tls.revoking(&trusted(path, revocations)?);
        revoking.map_err(|why| format!("{}: {why}", path.display()))
    }
}

fn text(path: &Path) -> Result<Zeroizing<Vec<u8>>, String> {
    trusted(path, text_file::read_pem)
}

/// Reads a revocation list, which is DER or PEM.
fn revocations(file: File) -> io::Result<Zeroizing<Vec<u8>>> {
    /// Room for about 400,000 revoked certificates.
    const BYTES_MAX: u64 = 16 << 20;
    let mut bytes = Zeroizing::new(Vec::new());
    limited(file, BYTES_MAX).read_to_end(&mut bytes)?;
    match **bytes {
        // A sequence of ASN.1 with a long length.
        [0x30, 0x81..=0x84, ..] => Ok(bytes),
        _ => text_file::read_pem(&bytes[..]),
    }
}

/// Reads a file. Returns an error if other users can write it.
fn trusted<T>(path: &Path, read: fn(File) -> io::Result<T>) -> Result<T, String> {
    let place = path.display();
    let failed = |error: io::Error| format!("cannot read {place}: {}", unreadable(path, &error));
    let file = File::open(path).map_err(failed)?;
    let found = file.metadata().map_err(failed)?;
    if let Some(mode) = permissions(&found).filter(|mode| others_write(*mode)) {
        return Err(format!(
            "other users can write {place} (mode {mode:04o}), so they could decide which clients \
             and nodes are trusted: run chmod go-w {place}"
        ));
    }
    read(file).map_err(failed)
}

fn written(at: SystemTime) -> String {
    let since = at.duration_since(UNIX_EPOCH).unwrap_or_default();
    rfc3339(since.as_secs() * 1_000)
}
