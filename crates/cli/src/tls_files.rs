//! TLS files: loads the certificate and the private key of the client port. Also loads the
//! certificate authorities that sign client certificates.
//!
//! The node reads the files again when one of them has changed. A new certificate and its key are
//! not written at the same moment. So the node first waits until the files have not changed for a
//! second. If the new files cannot be used, the node logs the reason, and keeps its current TLS
//! configuration.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use dui::files::access::{others_write, permissions, unreadable, warn_of_owner};
use dui::files::file_version::FileVersion;
use dui::files::text_file;
use dui_api::{App, BadTls, Tls};
use dui_client::rfc3339;
use dui_node::limited;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use zeroize::Zeroizing;

use crate::keys;
use crate::settings::{MinVersion, Settings};
use crate::signals::Signals;

/// How often the node checks the TLS files for changes.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// The node logs a warning when its certificate expires within this time.
const REMINDER: Duration = Duration::from_secs(7 * 86_400);

/// The TLS files of a node.
pub(crate) struct TlsFiles {
    paths: Paths,
    /// The versions that the files had when they were last read.
    read: Versions,
    /// The versions that the files had at the last check for changes.
    seen: Versions,
    /// When the current certificate expires. `None` after the expiry warning was logged.
    expires_at: Option<SystemTime>,
}

#[derive(Clone)]
struct Paths {
    certificate: PathBuf,
    key: PathBuf,
    client_ca: Option<PathBuf>,
    client_crl: Option<PathBuf>,
    min_version: MinVersion,
}

/// For each file, its version or the error from reading its metadata.
type Versions = Vec<Result<FileVersion, ErrorKind>>;

impl TlsFiles {
    /// Reads the TLS files for the first time. Returns `None` if the settings contain no TLS files.
    ///
    /// # Errors
    /// If a file cannot be used. The message gives the file and the reason.
    pub(crate) async fn open(settings: &Settings) -> Result<Option<(Self, Tls)>, String> {
        let certificate = settings.tls_cert.value.clone();
        let key = settings.tls_key.value.clone();
        let (Some(certificate), Some(key)) = (certificate, key) else {
            return Ok(None);
        };
        keys::guard();
        let paths = Paths {
            certificate,
            key,
            client_ca: settings.client_ca.value.clone(),
            client_crl: settings.client_crl.value.clone(),
            min_version: settings.tls_min_version.value,
        };
        let (read, tls) = elsewhere(&paths, Paths::read).await?;
        let tls = tls?;
        let files = Self {
            seen: read.clone(),
            read,
            expires_at: Some(tls.expires_at()),
            paths,
        };
        files.tell(&tls);
        Ok(Some((files, tls)))
    }

    /// Polls the files for changes, and passes each new TLS configuration to the API.
    pub(crate) async fn follow(mut self, app: App, mut signals: Signals) {
        loop {
            let asked = tokio::select! {
                () = sleep(LOOK_INTERVAL) => false,
                () = signals.reload() => true,
            };
            self.remind();
            // `elsewhere` fails only if the process is exiting.
            let Ok(now) = elsewhere(&self.paths, Paths::versions).await else {
                return;
            };
            let is_settled = now == self.seen;
            self.seen = now;
            if asked || is_settled && self.seen != self.read {
                self.take_over(&app).await;
            }
        }
    }

    async fn take_over(&mut self, app: &App) {
        let Ok((read, tls)) = elsewhere(&self.paths, Paths::read).await else {
            return;
        };
        self.read = read;
        match tls {
            Ok(tls) => {
                self.expires_at = Some(tls.expires_at());
                self.tell(&tls);
                app.use_tls(tls);
            }
            Err(reason) => tracing::error!(
                target: "dui", event = "tls_not_read", reason,
                remedy = "correct the files; until then the node uses the previous certificates",
            ),
        }
    }

    fn tell(&self, tls: &Tls) {
        tracing::info!(
            target: "dui", event = "tls_read", file = %self.paths.certificate.display(),
            expires_at = written(tls.expires_at()),
        );
    }

    /// Logs a warning if the certificate expires soon. The warning is not repeated. Clients refuse
    /// a node whose certificate has expired.
    fn remind(&mut self) {
        if let Some(at) = self.expires_at
            && at < SystemTime::now() + REMINDER
        {
            self.expires_at = None;
            tracing::warn!(
                target: "dui", event = "certificate_expires", at = written(at),
                file = %self.paths.certificate.display(),
                remedy = "replace the certificate and its key; the node reloads the files automatically",
            );
        }
    }
}

/// Runs `work` in another thread, because the file system might hang.
async fn elsewhere<T: Send + 'static>(paths: &Paths, work: fn(&Paths) -> T) -> Result<T, String> {
    let paths = paths.clone();
    let done = spawn_blocking(move || work(&paths)).await;
    done.map_err(|error| error.to_string())
}

impl Paths {
    fn versions(&self) -> Versions {
        let all = [
            Some(&self.certificate),
            Some(&self.key),
            self.client_ca.as_ref(),
            self.client_crl.as_ref(),
        ];
        let version = |path: &PathBuf| match fs::metadata(path) {
            Ok(found) => Ok(FileVersion::of(&found)),
            Err(error) => Err(error.kind()),
        };
        all.into_iter().flatten().map(version).collect()
    }

    /// Reads the files. Also returns the versions that the files had just before the read.
    fn read(&self) -> (Versions, Result<Tls, String>) {
        (self.versions(), self.tls())
    }

    fn tls(&self) -> Result<Tls, String> {
        let (certificate, key) = (text(&self.certificate)?, text(&self.key)?);
        warn_if_open(&self.key)?;
        let client_ca = self.client_ca.as_deref().map(text).transpose()?;
        let new = match self.min_version {
            MinVersion::Tls12 => Tls::allowing_tls12,
            MinVersion::Tls13 => Tls::new,
        };
        let tls = new(&certificate, &key, client_ca.as_ref().map(|it| &it[..]));
        let tls = tls.map_err(|bad| {
            let path = match bad {
                BadTls::Certificate(_) => &self.certificate,
                BadTls::Key(_) => &self.key,
                BadTls::ClientCa(_) => self.client_ca.as_ref().unwrap_or(&self.certificate),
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
    warn_of_owner(path, &found);
    read(file).map_err(failed)
}

/// Logs a warning if every user of this machine can read the private key file.
fn warn_if_open(key: &Path) -> Result<(), String> {
    let place = key.display();
    let found = fs::metadata(key).map_err(|error| format!("{place}: {error}"))?;
    if permissions(&found).is_some_and(|mode| mode & 0o004 != 0) {
        let reason = format!("everybody on this machine can read {place}: chmod 600 {place}");
        tracing::warn!(target: "dui", event = "tls_key_open", reason);
    }
    Ok(())
}

fn written(at: SystemTime) -> String {
    let since = at.duration_since(UNIX_EPOCH).unwrap_or_default();
    rfc3339(since.as_secs() * 1_000)
}
