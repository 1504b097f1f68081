//! Schedule: a node that has `--backup-dir` saves a backup at intervals, and removes old ones.
//!
//! The name of a file holds its time and its cluster, so the directory is the only state. Only
//! backups of the current cluster are removed. After a loss of all managers, an empty new cluster
//! must not push out the backups that are needed.
//!
//! A clock that was ahead leaves files with times in the future. They look newer than every later
//! backup, so they are reported, and are neither counted nor removed.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use dui_node::Handle;
use dui_node::health::Duty;
use dui_node::kv::Level;
use dui_node::service::{Error, Service};
use futures_util::StreamExt;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use super::title::Title;
use crate::config::Config;
use crate::files::save::Draft;

/// The longest pause after a backup has failed.
pub(super) const RETRY: Duration = Duration::from_secs(30);
/// A backup that takes longer than this, or than its interval, counts as failing until it ends.
const TURN_MAX: Duration = Duration::from_secs(600);
/// The longest wait for the next piece. The leader encodes the state twice before the first one.
const PIECE_TIMEOUT: Duration = Duration::from_secs(120);
/// An unfinished file that nobody has written for this long was left by a killed process.
const ABANDONED: Duration = Duration::from_secs(3_600);
/// How far the clocks of nodes that share a directory may differ.
const SKEW_MAX: Duration = Duration::from_secs(60);
/// For this time, the backups of an earlier cluster are a condition.
const EARLIER_FOR: Duration = Duration::from_hours(24);
const STAMP: &str = "%Y%m%dT%H%M%SZ";

/// The scheduled backups of a node.
#[derive(Clone)]
pub(crate) struct Schedule {
    dir: PathBuf,
    every: Duration,
    keep: usize,
    /// The files that were seen before their time. They do not count when that time comes either,
    /// because their data is older than their names say. Each has the moment at which it comes.
    future: BTreeMap<Saved, Instant>,
    /// The newest complete backup of the current cluster.
    newest: watch::Sender<PathBuf>,
    /// When it found only the backups of another cluster, beside a cluster that has begun empty.
    found_earlier: Option<Instant>,
}

/// A backup in the directory.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Saved {
    made: SystemTime,
    cluster: String,
}

impl Schedule {
    /// `None` without `--backup-dir`.
    pub(crate) fn of(config: &Config) -> Option<Self> {
        Some(Self {
            dir: config.backup_dir.clone()?,
            every: config.backup_interval,
            keep: config.backup_keep.get() as usize,
            future: BTreeMap::new(),
            newest: watch::Sender::default(),
            found_earlier: None,
        })
    }

    /// Changes with each new backup, and when the node has found a fresh one at its start.
    pub(crate) fn newest(&self) -> watch::Receiver<PathBuf> {
        self.newest.subscribe()
    }

    /// Makes backups for ever. `note` gets the time of the newest, and the number of failures.
    pub(crate) async fn run(mut self, handle: Handle, duty: Duty, note: impl Fn(SystemTime, u64)) {
        let (mut newest, mut failures) = (SystemTime::now(), 0);
        note(newest, failures);
        // If the directory cannot be read, the first backup fails and reports it.
        let limit = self.every.clamp(TURN_MAX / 30, TURN_MAX);
        newest = duty
            .attempt(limit, self.apart(Self::unsaved_since))
            .await
            .unwrap_or(newest);
        duty.rest();
        loop {
            note(newest, failures);
            handle.consistent().other_leader(None).await;
            let pause = match duty.attempt(limit, self.turn(&handle)).await {
                Ok(made) => {
                    newest = made;
                    handle.note_backup(made);
                    self.every
                        .saturating_sub(made.elapsed().unwrap_or_default())
                }
                Err(error) => {
                    failures += 1;
                    tracing::error!(
                        target: "dui", event = "backup_failed", dir = %self.dir.display(),
                        reason = %error, remedy = "check the directory and its disk; the node tries again",
                    );
                    RETRY.min(self.every)
                }
            };
            note(newest, failures);
            // A backup that takes longer than the interval must not keep the leader busy.
            sleep(pause.max(RETRY.min(self.every) / 2)).await;
        }
    }

    /// Makes a backup if one is due. Returns the time of the newest.
    async fn turn(&mut self, handle: &Handle) -> io::Result<SystemTime> {
        let header = handle.consistent().header().await;
        let header = header.ok_or_else(|| io::Error::other("the node knows no cluster"))?;
        let cluster = format!("{:016x}", header.cluster_id);
        let saved = self.apart(Self::list).await?;
        self.note_future(&saved);
        self.note_earlier_life(handle, &saved, &cluster).await;
        saved
            .iter()
            .rfind(|it| self.counts(it, &cluster))
            .inspect(|it| handle.note_backup(it.made));
        let is_fresh = |it: &&Saved| {
            self.counts(it, &cluster) && it.made.elapsed().is_ok_and(|age| age < self.every)
        };
        if let Some(fresh) = saved.iter().rfind(is_fresh) {
            self.announce(fresh);
            return Ok(fresh.made);
        }
        let made = SystemTime::now();
        let new = Saved { made, cluster };
        let path = self.dir.join(new.name());
        let title = save(&handle.service(), path.clone()).await?;
        tracing::info!(
            target: "dui", event = "backup_saved", file = %path.display(), bytes = title.bytes,
            revision = title.entries_revision(),
        );
        self.announce(&new);
        self.apart(move |this| this.prune(&new)).await?;
        Ok(made)
    }

    async fn note_earlier_life(&mut self, handle: &Handle, saved: &[Saved], cluster: &str) {
        let are_foreign = !saved.is_empty() && saved.iter().all(|it| it.cluster != cluster);
        if are_foreign && handle.has_begun_empty().await {
            self.found_earlier.get_or_insert_with(Instant::now);
        }
        let is_recent = self
            .found_earlier
            .is_some_and(|it| it.elapsed() < EARLIER_FOR);
        let why = is_recent.then(|| {
            let dir = self.dir.display();
            format!("this cluster has begun empty, and {dir} has backups of an earlier one")
        });
        handle.note_earlier_life("backups", why.as_deref(), Duration::ZERO);
    }

    fn announce(&self, saved: &Saved) {
        let path = self.dir.join(saved.name());
        if *self.newest.borrow() != path {
            self.newest.send_replace(path);
        }
    }

    fn is_ahead(&self, saved: &Saved) -> bool {
        saved.made > SystemTime::now() + SKEW_MAX.min(self.every)
    }

    /// Whether `saved` is one of the backups of `cluster` that the schedule keeps.
    fn counts(&self, saved: &Saved, cluster: &str) -> bool {
        saved.cluster == cluster && !self.future.contains_key(saved)
    }

    /// Finds the files from the future among `saved`, and reports them.
    fn note_future(&mut self, saved: &[Saved]) {
        let (now, wall) = (Instant::now(), SystemTime::now());
        let comes = |it: &Saved| match it.made.duration_since(wall) {
            Ok(wait) if self.is_ahead(it) => Some(now + wait),
            // If its time came too soon, this node's clock was behind, and the file is right.
            _ => {
                let age = wall.duration_since(it.made).unwrap_or_default();
                let expected = self.future.get(it).copied();
                expected.filter(|at| *at + age <= now + 2 * SKEW_MAX)
            }
        };
        let future = saved.iter().filter_map(|it| Some((it.clone(), comes(it)?)));
        self.future = future.collect();
        if let Some(first) = self.future.keys().next() {
            tracing::warn!(
                target: "dui", event = "backups_from_future", count = self.future.len(),
                file = %self.dir.join(first.name()).display(),
                remedy = "check the clock. If it is right, these files are older than their names say: remove them",
            );
        }
    }

    /// The backups in the directory, oldest first. Creates the directory if it is missing.
    fn list(&self) -> io::Result<Vec<Saved>> {
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.dir)?;
        let mut all = Vec::new();
        for entry in fs::read_dir(&self.dir)? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            all.extend(Saved::named(&name));
            // The name of a draft is that of its backup, a process id, and `.new`.
            let drafted = name.strip_suffix(".new").and_then(|it| it.rsplit_once('.'));
            if drafted.is_some_and(|(name, _)| Saved::named(name).is_some()) {
                let written = entry.metadata()?.modified()?;
                if written + ABANDONED < SystemTime::now() {
                    remove(&entry.path())?;
                }
            }
        }
        all.sort();
        Ok(all)
    }

    /// The time of the newest backup. Without one, that of the directory: a node that restarts often
    /// must not look as if it had just saved.
    fn unsaved_since(&self) -> io::Result<SystemTime> {
        match self.list()?.iter().rfind(|it| !self.is_ahead(it)) {
            Some(newest) => Ok(newest.made),
            None => fs::metadata(&self.dir)?.created(),
        }
    }

    /// Removes the oldest backups of the cluster of `new`, but never `new` itself.
    fn prune(&self, new: &Saved) -> io::Result<()> {
        let mut others = self.list()?;
        others.retain(|it| self.counts(it, &new.cluster) && it.name() != new.name());
        // These have appeared while the backup was written.
        others.retain(|it| !self.is_ahead(it));
        let mut surplus = others.iter().rev().skip(self.keep - 1);
        surplus.try_for_each(|old| remove(&self.dir.join(old.name())))
    }

    async fn apart<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let this = self.clone();
        spawn_blocking(move || work(&this)).await?
    }
}

/// Writes the leader's state to `path`. The disk may hang, so only other threads touch it.
async fn save(service: &Service, path: PathBuf) -> io::Result<Title> {
    let unsent = |why: &str| io::Error::other(format!("the leader did not send a backup: {why}"));
    if let Err(Error::Denied(_)) = service.require(Level::Admin, "").await {
        return Err(unsent(
            "a worker has no right to it: set --backup-dir on a manager",
        ));
    }
    let mut pieces = service
        .backup()
        .await
        .map_err(|it| unsent(&it.to_string()))?;
    let mut writing = spawn_blocking(move || Ok((Draft::new(&path)?, Title::default())));
    loop {
        let (mut draft, mut title) = writing.await?.map_err(|error: io::Error| error)?;
        let failure = match timeout(PIECE_TIMEOUT, pieces.next()).await {
            Ok(Some(Ok(piece))) => {
                writing = spawn_blocking(move || {
                    title.read(&piece);
                    draft.write(&piece).map(|()| (draft, title))
                });
                continue;
            }
            Ok(None) if title.is_complete() => None,
            Ok(Some(Err(error))) => Some(unsent(&error.to_string())),
            Ok(None) | Err(_) => Some(unsent("it has ended too early")),
        };
        let end = move || failure.map_or_else(|| draft.finish(), Err);
        return spawn_blocking(end).await?.map(|()| title);
    }
}

/// Removes a file, unless another node that shares the directory was faster.
fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

impl Saved {
    fn name(&self) -> String {
        let made = Timestamp::try_from(self.made).unwrap_or_default();
        format!("dui-{}-{}.backup", made.strftime(STAMP), self.cluster)
    }

    /// The inverse of [`Self::name`]. `None` for any other file.
    fn named(name: &str) -> Option<Self> {
        let middle = name.strip_prefix("dui-")?.strip_suffix(".backup")?;
        let (stamp, cluster) = middle.split_once('-')?;
        let made = TimeZone::UTC.to_timestamp(DateTime::strptime(STAMP, stamp).ok()?);
        let saved = Self {
            made: SystemTime::try_from(made.ok()?).ok()?,
            cluster: cluster.into(),
        };
        (saved.name() == name).then_some(saved)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn only_the_oldest_backups_of_the_same_cluster_are_removed() {
        let dir = tempfile::tempdir().unwrap();
        let (new, old) = (
            "dui-20260101T000000Z-aa.backup",
            "dui-20260102T000000Z-aa.backup",
        );
        let kept = [
            "dui-20250101T000000Z-bb.backup",
            // The clock was set back before this one was made.
            new,
            "dui-20260103T000000Z-aa.backup",
            "dui-20260104T000000Z-aa.backup.7.new",
            "dui-mine-aa.backup",
        ];
        let abandoned = "dui-20260101T000000Z-aa.backup.7.new";
        for name in kept.into_iter().chain([old, abandoned]) {
            let file = fs::File::create(dir.path().join(name)).unwrap();
            if name == abandoned {
                file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
            }
        }
        let schedule = Schedule {
            dir: dir.path().into(),
            every: Duration::ZERO,
            keep: 2,
            future: BTreeMap::new(),
            newest: watch::Sender::default(),
            found_earlier: None,
        };
        schedule.prune(&Saved::named(new).unwrap()).unwrap();
        let left = fs::read_dir(dir.path()).unwrap();
        let mut left: Vec<_> = left.map(|it| it.unwrap().file_name()).collect();
        left.sort();
        assert_eq!(left, kept);
    }

    #[test]
    fn a_file_from_the_future_counts_again_only_if_the_own_clock_was_behind() {
        let (now, minute) = (Instant::now(), Duration::from_secs(60));
        let saved = |made| Saved {
            made,
            cluster: "aa".into(),
        };
        let wall = SystemTime::now();
        let [reached, real, ahead] = [wall, wall - 30 * minute, wall + 600 * minute].map(saved);
        let mut schedule = Schedule {
            dir: PathBuf::new(),
            every: Duration::from_secs(3_600),
            keep: 2,
            future: [(reached.clone(), now), (real.clone(), now)].into(),
            newest: watch::Sender::default(),
            found_earlier: None,
        };
        let all = [reached, real, ahead];
        schedule.note_future(&all);
        assert_eq!(
            all.map(|it| schedule.counts(&it, "aa")),
            [false, true, false]
        );
    }
}
