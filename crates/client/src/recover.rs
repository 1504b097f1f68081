//! Recover: decisions that only an operator can make, and backups of the managers'
//! state.

use std::fmt;
use std::io::{Cursor, Read};
use std::pin::pin;
use std::str::FromStr;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::Method;
use hyper::body::Incoming;
use hyper::header::CONTENT_TYPE;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::client::{Call, Client, OPERATE_TIMEOUT};
use crate::connect::Payload;
use crate::error::{Error, not_understood};
use crate::path::query;
use crate::sending::{body, no_answer, within};
use crate::upload::Upload;

/// The longest time that the client waits for the next piece of a backup. The first piece can take
/// a long time, because it contains a checksum. To compute the checksum, the leader must first
/// encode the whole backup.
const PIECE_TIMEOUT: Duration = Duration::from_secs(60);
/// The assumed write speed of a slow disk, in bytes per second.
const STORED_BYTES: u64 = 8 << 20;

/// Which shared entries to keep after a long network partition between two sides of a cluster. The
/// choice is needed if the partition lasted so long that the nodes no longer remember all deletions
/// from that time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum SharedChoice {
    /// Keeps the entries from both sides of the partition. If only one side has deleted an entry,
    /// that entry reappears. It is enough to choose this option on one node.
    Keep,
    /// The responding node drops its own entries, and uses the entries from the other side of the
    /// partition. Choose this option on every node of the side that drops its entries.
    Discard,
}

impl SharedChoice {
    /// The name of the choice in requests and responses: `keep` or `discard`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Keep => "keep",
            Self::Discard => "discard",
        }
    }
}

impl fmt::Display for SharedChoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for SharedChoice {
    type Err = UnknownChoice;

    fn from_str(word: &str) -> Result<Self, UnknownChoice> {
        let choices = [Self::Keep, Self::Discard];
        let choice = choices.into_iter().find(|choice| choice.as_str() == word);
        choice.ok_or(UnknownChoice)
    }
}

/// The text is not the name of a [`SharedChoice`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("use keep or discard")]
pub struct UnknownChoice;

/// The effect of a recovery on the node's shared entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Recovered {
    /// The option that the operator has chosen in the request.
    pub shared: SharedChoice,
    /// Number of entries that the node has kept or dropped.
    pub entries: u64,
}

/// A new cluster that one manager has created alone, from the state of an old cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RecoveredCluster {
    /// The id of the new cluster.
    pub cluster_id: String,
    /// The id of the old cluster, from which the state was recovered.
    pub recovered_from: String,
    /// The last revision of the old cluster, from which the state was recovered.
    pub revision_before: u64,
    /// The fencing token of the new cluster's first leader. It is higher than all revisions of
    /// the old cluster.
    pub revision: u64,
    /// The number of recovered log records that the old cluster might not have committed. The new
    /// cluster contains these records. The number is 0 after a restore from a backup.
    #[serde(default)]
    pub records_unknown: u64,
}

/// The node has given up its id. After a restart it is a new node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GivenUp {
    /// The former id of the node.
    pub id: String,
    /// Whether the node must be restarted now. Always true.
    pub restart: bool,
}

/// The node has dropped its proposal to create a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Abandoned {
    /// Always true.
    pub abandoned: bool,
}

/// A backup that arrives in pieces.
#[derive(Debug)]
pub struct BackupPieces {
    body: Incoming,
    address: String,
}

impl BackupPieces {
    /// The next piece, or `None` at the end of the backup.
    ///
    /// # Errors
    /// See [`Error`]. After an error, the backup is incomplete.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        let (body, address) = (&mut self.body, self.address.as_str());
        loop {
            let frame = within(PIECE_TIMEOUT, address, async { Ok(body.frame().await) });
            let Some(frame) = frame.await? else {
                return Ok(None);
            };
            let frame = frame.map_err(|error| no_answer(address, &error, true))?;
            // Ignore frames after the data (trailers).
            if let Ok(piece) = frame.into_data() {
                return Ok(Some(piece));
            }
        }
    }
}

/// Methods that carry out an operator's decisions. Each method affects the responding node.
///
/// # Errors
/// See [`Error`]. The same is true for all methods.
impl Client {
    /// Decides which shared entries to keep after a long network partition. Nodes remember a
    /// deletion only for a limited time. This decision is needed if the partition lasted longer
    /// than that time.
    pub async fn recover_shared(&self, choice: SharedChoice) -> Result<Recovered, Error> {
        let path = query("/v1/recover", &[("shared", Some(choice.as_str()))]);
        self.json(Call::new(Method::POST, path), self.timeout).await
    }

    /// Makes the node create a new cluster alone. Use this method if a majority of the voters is
    /// permanently lost. The node must be a manager that has a copy of the replicated state. If a
    /// majority of the voters is alive, the node refuses the request. `force` skips this check.
    pub async fn recover_quorum(&self, force: bool) -> Result<RecoveredCluster, Error> {
        let force = force.then_some("true");
        let path = query("/v1/recover", &[("quorum", Some("true")), ("force", force)]);
        self.json(Call::new(Method::POST, path), OPERATE_TIMEOUT)
            .await
    }

    /// Makes the node give up its state as a manager. You must restart the node afterwards.
    /// It then starts as a new node.
    pub async fn recover_reset(&self) -> Result<GivenUp, Error> {
        let path = query("/v1/recover", &[("reset", Some("true"))]);
        self.json(Call::new(Method::POST, path), OPERATE_TIMEOUT)
            .await
    }

    /// Makes the node immediately drop its proposal to create a cluster.
    pub async fn abandon_bootstrap(&self) -> Result<Abandoned, Error> {
        let path = query("/v1/recover", &[("abandon_bootstrap", Some("true"))]);
        self.json(Call::new(Method::POST, path), OPERATE_TIMEOUT)
            .await
    }

    /// The former name of [`Self::abandon_bootstrap`].
    #[deprecated(note = "use abandon_bootstrap")]
    pub async fn abandon_founding(&self) -> Result<Abandoned, Error> {
        self.abandon_bootstrap().await
    }

    /// Downloads a backup of the managers' replicated state, for use with
    /// [`restore`](Self::restore). Any node can create the backup. A majority of the
    /// managers confirms that the backup is up to date. For a large backup, use
    /// [`backup_in_pieces`](Self::backup_in_pieces).
    pub async fn backup(&self) -> Result<Bytes, Error> {
        let mut pieces = self.backup_in_pieces().await?;
        let mut backup = Vec::new();
        while let Some(piece) = pieces.next().await? {
            backup.extend_from_slice(&piece);
        }
        Ok(backup.into())
    }

    /// The same as [`backup`](Self::backup), but does not load the whole backup into memory.
    pub async fn backup_in_pieces(&self) -> Result<BackupPieces, Error> {
        let call = Call::get("/v1/backup");
        let (response, address) = self.answer(&call, OPERATE_TIMEOUT).await?;
        let body = response.into_body();
        Ok(BackupPieces { body, address })
    }

    /// Makes the node create a cluster alone, from a backup. The node must be a
    /// manager that belongs to no cluster. If the backup is large, use
    /// [`restore_from`](Self::restore_from).
    pub async fn restore(&self, backup: impl Into<Bytes>) -> Result<RecoveredCluster, Error> {
        self.restore_from(Cursor::new(backup.into())).await
    }

    /// The same as [`restore`](Self::restore), but streams the backup from a file. The client tries
    /// only one node.
    pub async fn restore_from(
        &self,
        file: impl Read + Send + 'static,
    ) -> Result<RecoveredCluster, Error> {
        self.restore_above(file, None).await
    }

    /// The same as [`restore_from`](Self::restore_from). The revisions of the new cluster begin
    /// above `revision`. Nodes of older releases ignore it.
    pub async fn restore_above(
        &self,
        file: impl Read + Send + 'static,
        revision: Option<u64>,
    ) -> Result<RecoveredCluster, Error> {
        self.upload_backup(file, revision, false).await
    }

    /// The same as [`restore_above`](Self::restore_above), but the backup may come from a cluster
    /// with another name. The new cluster has the name of the node's cluster. Nodes of older
    /// releases refuse such a backup.
    pub async fn restore_renamed(
        &self,
        file: impl Read + Send + 'static,
        revision: Option<u64>,
    ) -> Result<RecoveredCluster, Error> {
        self.upload_backup(file, revision, true).await
    }

    async fn upload_backup(
        &self,
        file: impl Read + Send + 'static,
        revision: Option<u64>,
        renames: bool,
    ) -> Result<RecoveredCluster, Error> {
        let revision = revision.map(|it| it.to_string());
        let parameters = [
            ("min_revision", revision.as_deref()),
            ("rename", renames.then_some("true")),
        ];
        let path = query("/v1/restore", &parameters);
        let call = Call::new(Method::PUT, path).with(CONTENT_TYPE, "application/octet-stream");
        let address = self.address().to_owned();
        let (upload, sent) = Upload::of(file);
        let mut answer = pin!(async {
            let payload = Payload::Right(upload);
            let response = self.send_with(payload, &call, &address).await?;
            body(response, &address).await
        });
        let answer = loop {
            let before = sent.load(Ordering::Relaxed);
            // After the last piece, the node writes the whole backup to disk. So the
            // timeout grows with the number of bytes sent.
            let limit = OPERATE_TIMEOUT + Duration::from_secs(before / STORED_BYTES);
            match timeout(limit, &mut answer).await {
                Ok(answer) => break answer?,
                Err(_) if sent.load(Ordering::Relaxed) > before => {}
                Err(_) => {
                    return Err(Error::Timeout {
                        address: address.clone(),
                        after: limit,
                    });
                }
            }
        };
        serde_json::from_slice(&answer).map_err(|why| not_understood(&address, why))
    }
}
