//! Migrate: copies entries from etcd to a dui cluster, or from dui to etcd. Programs can continue
//! to write during most of the migration.
//!
//! ```text
//!   copy ─▶ follow the changes ─▶ the programs pause ─▶ the rest, leases ─▶ they go on at the other side
//!                                                                        └▶ compare both
//! ```
//!
//! The source and the destination are the two *sides* of a migration. Each transaction at the
//! destination also writes a progress marker (`Note`). The marker stores the revision up to which
//! all changes are copied. So an interrupted migration can resume from that revision.

mod batch;
mod difference;
mod gateway;
mod leases;
mod side;
mod start;
mod users;
mod watch;
mod wire;

use std::io;
use std::time::Duration;

use dui_client::Error;
use serde::Serialize;
use tokio::time::{sleep, timeout};

use self::batch::Batch;
use self::difference::Difference;
use self::gateway::PAUSE;
use self::side::{Note, Side};
use self::watch::{Changed, Told};
use crate::args::EtcdArgs;
use crate::bar::Bar;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::signals::{Children, Signals};
use crate::text::Text;

/// How long to wait for the last changes, after the user has told this command to finish.
const REST_MAX: Duration = Duration::from_secs(30);
/// How long a watch on the source can be silent. If no message arrives in this time, the connection
/// might be broken. The migration then opens a new watch.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// The maximum number of revisions to collect from the source before writing their changes to the
/// destination.
const STEPS_MAX: usize = 1_000;
/// The gRPC code `OUT_OF_RANGE`: the store has compacted the requested revision.
const COMPACTED: i32 = 11;

/// A running migration: its source, its destination and its progress.
struct Migration {
    from: Side,
    to: Side,
    note: Note,
    /// The destination's revision when the progress marker (`note`) was last written.
    noted: Option<i64>,
    /// Whether users must be enabled at the destination, as they are at the source.
    enables_users: bool,
    as_json: bool,
}

/// What the command reports, as text or as JSON.
#[derive(Serialize)]
#[serde(tag = "phase", rename_all = "snake_case")]
enum Report {
    /// The full copy is complete: the destination has the entries that the source had at
    /// `revision`.
    Copied {
        keys: u64,
        changed: u64,
        revision: i64,
    },
    /// The users and roles are copied.
    Users { users: usize, roles: usize },
    /// From now on, each new change is copied.
    Follows { revision: i64 },
    /// All changes are copied, so the client programs can switch to the destination.
    Moved {
        revision: i64,
        to_revision: i64,
        leases: u64,
        leased_keys: u64,
    },
    /// The final comparison found the same entries on both sides.
    Equal { keys: u64, hash: String },
}

/// Runs a migration. Copies all entries, and then each new change, until the user stops this
/// command. Finally, compares the source with the destination.
pub(crate) async fn etcd(args: EtcdArgs) -> Result<(), Failure> {
    let mut signals = Signals::install(Children::Own)?;
    let mut migration = tokio::select! {
        migration = Migration::begin(&args) => migration?,
        () = signals.leave() => return Err(stopped()),
    };
    loop {
        if migration.note.revision == 0 {
            let copied = tokio::select! {
                copied = migration.copy() => copied?,
                () = signals.leave() => return Err(stopped()),
            };
            migration.report(&copied)?;
        }
        let is_compacted = tokio::select! {
            is_compacted = migration.catch_up() => is_compacted?,
            () = signals.leave() => return Err(stopped()),
        };
        if !is_compacted {
            let revision = migration.note.revision;
            migration.report(&Report::Follows { revision })?;
            if !migration.follow(&mut signals).await? {
                return migration.end().await;
            }
        }
        // The source has compacted some changes that were not copied yet. So start again with a
        // full copy.
        migration.note.revision = 0;
    }
}

impl Migration {
    async fn begin(args: &EtcdArgs) -> Result<Self, Failure> {
        let (from, mut to) = start::sides(args).await?;
        let (note, noted) = start::claim(&from, &mut to, args).await?;
        let mut migration = Self {
            from,
            to,
            note,
            noted,
            enables_users: false,
            as_json: args.json,
        };
        if migration.from.is_whole()
            && let Err(failure) = migration.copy_users().await
        {
            start::warn(format!(
                "users and roles are not copied, which needs root or the role admin on both sides \
                 ({}). Create them at {} yourself, or run the command again",
                failure.text, migration.to.name
            ));
        }
        Ok(migration)
    }

    async fn copy_users(&mut self) -> Result<(), Failure> {
        let Some(auth) = users::read(&self.from.gateway).await? else {
            return Ok(());
        };
        users::write(&auth, &self.to.gateway).await?;
        self.enables_users = auth.is_enabled();
        let (users, roles) = (auth.users().count(), auth.roles().count());
        self.report(&Report::Users { users, roles })
    }

    /// Copies all entries that the source has now.
    async fn copy(&mut self) -> Result<Report, Error> {
        loop {
            let revision = self.from.header().await?.revision;
            match self.copy_at(revision).await {
                // The source compacted its history during the copy, and no longer has `revision`,
                // so try again with a newer revision. The next attempt is faster, because it skips
                // the entries that are already copied.
                Err(Error::Etcd {
                    code: COMPACTED, ..
                }) => {}
                copied => return copied,
            }
        }
    }

    async fn copy_at(&mut self, revision: i64) -> Result<Report, Error> {
        let all = self.from.count(revision).await?.max(1);
        let (to, noted) = (&self.to, &mut self.noted);
        let mut difference =
            Difference::new((&self.from, revision), (&self.to, 0)).without_leased();
        let (mut batch, mut bar, mut changed) = (Batch::default(), Bar::new(), 0);
        while let Some(change) = difference.next().await? {
            let entry = change.remedy();
            if !batch.has_room([&entry]) {
                to.write(&batch, Some(&self.note), noted).await?;
                batch = Batch::default();
            }
            batch.add(entry);
            changed += 1;
            let count = difference.count;
            bar.show(
                "copying",
                count as f64 / all as f64,
                format_args!("{count} keys"),
            );
        }
        bar.clear();
        let keys = difference.count;
        // Write the last batch and the updated progress marker in one transaction. Update
        // `self.note` only after that transaction has succeeded.
        let note = Note {
            revision,
            ..self.note.clone()
        };
        to.write(&batch, Some(&note), noted).await?;
        self.note = note;
        Ok(Report::Copied {
            keys,
            changed,
            revision,
        })
    }

    /// Copies the changes that the source has received since the full copy. Stops when the
    /// destination is at most [`STEPS_MAX`] revisions behind. Returns `true` if the source has
    /// compacted changes that were not copied yet.
    async fn catch_up(&mut self) -> Result<bool, Error> {
        loop {
            let last = self.from.header().await?.revision;
            let missing = last - self.note.revision;
            if self.apply_all(Some(last)).await? {
                return Ok(true);
            }
            if missing <= STEPS_MAX as i64 {
                return Ok(false);
            }
        }
    }

    /// Copies each new change, until this command is stopped. Returns `true` if a new full copy is
    /// needed, because the source has compacted changes that were not copied yet.
    async fn follow(&mut self, signals: &mut Signals) -> Result<bool, Failure> {
        tokio::select! {
            compacted = self.apply_all(None) => return Ok(compacted?),
            () = signals.leave() => {}
        }
        let last = self.from.header().await?.revision;
        let rest = timeout(REST_MAX, self.apply_all(Some(last))).await;
        let late = "the last changes did not arrive in time: run the command again to continue";
        Ok(rest.map_err(|_| Failure::failed(late))??)
    }

    /// Watches the source and copies its changes. If `last` is set, stops at that revision. After a
    /// transient error, opens a new watch. Returns `true` if the source has compacted changes that
    /// were not copied yet.
    async fn apply_all(&mut self, last: Option<i64>) -> Result<bool, Error> {
        while last.is_none_or(|last| self.note.revision < last) {
            match self.apply(last).await {
                Ok(true) => return Ok(true),
                // All changes up to `last` are copied.
                Ok(false) if last.is_some_and(|last| self.note.revision >= last) => {}
                Err(error) if !error.may_pass() => return Err(error),
                Ok(false) | Err(_) => sleep(PAUSE).await,
            }
        }
        Ok(false)
    }

    /// Opens one watch and copies its changes, at most up to the revision `last`. Returns `true` if
    /// the source has compacted changes that were not copied yet.
    async fn apply(&mut self, last: Option<i64>) -> Result<bool, Error> {
        let mut watch = self.from.watch(self.note.revision + 1).await?;
        let mut next = None;
        while last.is_none_or(|last| self.note.revision < last) {
            let told = match next.take() {
                Some(told) => told,
                None => match timeout(SILENCE_MAX, watch.next()).await {
                    Ok(told) => told?,
                    // The watch was silent for too long, so its connection may be broken. The
                    // caller opens a new watch.
                    Err(_) => return Ok(false),
                },
            };
            let mut steps = match told {
                Some(Told::Changes(changes, last)) => steps(changes, last),
                Some(Told::Compacted) => return Ok(true),
                None => return Ok(false),
            };
            // Also add the changes that have already arrived. A transaction with many
            // changes is only slightly slower than a transaction with one change.
            while steps.len() < STEPS_MAX
                && let Ok(more) = timeout(Duration::ZERO, watch.next()).await
            {
                match more? {
                    Some(Told::Changes(changes, last)) => steps.extend(self::steps(changes, last)),
                    other => {
                        next = Some(other);
                        break;
                    }
                }
            }
            if !steps.is_empty() {
                self.write(steps).await?;
            }
        }
        Ok(false)
    }

    /// Writes the changes in `steps` to the destination. Puts as many revisions as possible into
    /// each transaction.
    async fn write(&mut self, steps: Vec<Step>) -> Result<(), Error> {
        let mut batch = Batch::default();
        // Work on a copy of the progress marker. This future may be cancelled before the entries
        // are written. In that case, `self.note` must remain unchanged.
        let mut note = self.note.clone();
        for Step {
            revision,
            mut changes,
        } in steps
        {
            changes.retain(|change| self.from.covers(&change.entry.key));
            if !batch.has_room(changes.iter().map(|change| &change.entry)) {
                self.flush(&mut batch, &note).await?;
            }
            for Changed { entry, .. } in changes {
                // If many keys were deleted together, the changes of one revision
                // might not fit into one transaction.
                if !batch.has_room([&entry]) {
                    self.flush(&mut batch, &note).await?;
                }
                batch.add(entry);
            }
            note.revision = revision;
        }
        self.flush(&mut batch, &note).await
    }

    async fn flush(&mut self, batch: &mut Batch, note: &Note) -> Result<(), Error> {
        self.to.write(batch, Some(note), &mut self.noted).await?;
        self.note.clone_from(note);
        *batch = Batch::default();
        Ok(())
    }

    /// Finishes the migration after all changes are copied: copies the leases, removes the
    /// progress marker, and then compares the source with the destination.
    async fn end(&mut self) -> Result<(), Failure> {
        let (to, note, noted) = (&self.to, &self.note, &mut self.noted);
        let write = async |batch| to.write(&batch, Some(note), noted).await;
        let copied = leases::copy(&self.from, write).await?;
        // No watch has reported the adopted entries. So all revisions until now are compacted, and
        // whoever watches the destination lists its keys again.
        let revision = self.note.revision;
        let last = Batch::above(revision.max(self.to.header().await?.revision));
        self.to.write(&last, None, &mut self.noted).await?;
        let to_revision = self.to.header().await?.revision;
        start::warn_of_fall(revision, to_revision, self.to.name);
        // An open destination would refuse the comparison once it has users. It serves all programs
        // until then, and etcd's clients log in when they are told to.
        let enables_later = self.enables_users && !users::is_closed(&self.to.gateway).await;
        if self.enables_users && !enables_later {
            users::enable(&self.to.gateway).await?;
        }
        self.report(&Report::Moved {
            revision,
            to_revision,
            leases: copied.leases,
            leased_keys: copied.keys,
        })?;
        // Read the source at its newest revision. If a program wrote to the source after the last
        // copied change, the comparison then finds that write.
        let now = self.from.header().await?.revision;
        let mut difference = Difference::new((&self.from, now), (&self.to, to_revision));
        let mut differ = 0_u64;
        while let Some(change) = difference.next().await? {
            differ += u64::from(!copied.explains(&change, (&self.from, &self.to)).await?);
        }
        if enables_later {
            users::enable(&self.to.gateway).await?;
        }
        if differ > 0 {
            return Err(Failure::failed(format!(
                "{differ} keys differ: did a program write during the move? Run the command again \
                 with --replace, before programs use {}",
                self.to.name
            )));
        }
        self.report(&Report::Equal {
            keys: difference.count,
            hash: difference.hash(),
        })
    }

    fn report(&self, report: &Report) -> Result<(), Failure> {
        let (from, to) = (self.from.name, self.to.name);
        let text = match report {
            _ if self.as_json => Text::json(report)?,
            Report::Copied {
                keys,
                changed,
                revision,
            } => Text::line(format!(
                "copied   {keys} keys of {from} at revision {revision}, with {changed} changes"
            )),
            Report::Users { users, roles } => Text::line(format!(
                "users    {users} with their passwords, and {roles} roles"
            )),
            Report::Follows { .. } => Text::line(format!(
                "follows  stop the programs that write to {from}, then stop this command (^C)"
            )),
            Report::Moved {
                leases,
                leased_keys,
                ..
            } => {
                let mut text = Text::default();
                if *leases > 0 {
                    text.push(Text::line(format!(
                        "leases   {leases} with {leased_keys} keys"
                    )));
                }
                text.push(Text::line(format!(
                    "moved    programs can use {to} from now on"
                )));
                text
            }
            Report::Equal { keys, hash } => {
                Text::line(format!("equal    {keys} keys, with the hash {hash}"))
            }
        };
        match Screen::stdout().print(&text) {
            // If stdout is closed, continue the migration. The exit code still shows whether the
            // migration succeeded.
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
            printed => Ok(printed?),
        }
    }
}

/// The changes of one revision.
struct Step {
    revision: i64,
    changes: Vec<Changed>,
}

/// Groups changes by revision, with one `Step` for each revision. `last` is the newest revision
/// that was received from the source. The result has a step for `last`, even if that step is empty.
fn steps(changes: Vec<Changed>, last: i64) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    for change in changes {
        match steps.last_mut() {
            Some(step) if step.revision == change.revision => step.changes.push(change),
            _ => steps.push(Step {
                revision: change.revision,
                changes: vec![change],
            }),
        }
    }
    // The migration might ignore all keys that changed in revision `last`. In that case, add an
    // empty step, so that the recorded progress still advances to `last`.
    if last > steps.last().map_or(0, |step| step.revision) {
        steps.push(Step {
            revision: last,
            changes: Vec::new(),
        });
    }
    steps
}

fn stopped() -> Failure {
    Failure::failed("stopped before all entries were copied: run the command again to continue")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::io::{BufRead, BufReader, Read, Write};
    use std::net::{TcpListener, TcpStream};
    use std::thread;
    use std::time::Instant;

    use dui_client::Client;

    use super::gateway::Gateway;
    use super::*;

    const STORED: &str = r#"{"header":{"revision":"9"},"succeeded":true}"#;

    /// Creates a migration with one fake store as both source and destination. The store sends
    /// `answers` in order. A real etcd gateway limits the size of a message. To simulate this
    /// limit, the store refuses a watch request that does not allow fragmented messages.
    fn migration<const N: usize>(answers: [&'static str; N]) -> Migration {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = Client::new(&listener.local_addr().unwrap().to_string()).unwrap();
        thread::spawn(move || {
            for answer in answers {
                let (mut stream, _) = listener.accept().unwrap();
                let request = body(&stream);
                let is_whole = request.contains("create_request") && !request.contains("fragment");
                let answer = match is_whole {
                    true => r#"{"code":8,"message":"grpc: received message larger than max"}"#,
                    false => answer,
                };
                let status = match answer.contains("code") {
                    true => "503 Service Unavailable",
                    false => "200 OK",
                };
                let head = format!("HTTP/1.1 {status}\r\nconnection: close\r\n\r\n");
                let _ = stream.write_all((head + answer + "\n").as_bytes());
            }
        });
        let side = |name| Side::new(Gateway::new(client.clone(), None), "", name);
        Migration {
            from: side("etcd"),
            to: side("dui"),
            note: Note {
                from: String::new(),
                revision: 1,
                adopted: false,
            },
            noted: None,
            enables_users: false,
            as_json: false,
        }
    }

    /// Reads a request, and returns its body.
    fn body(stream: &TcpStream) -> String {
        let mut stream = BufReader::new(stream);
        let (mut line, mut length) = (String::new(), 0);
        while stream.read_line(&mut line).unwrap() > "\r\n".len() {
            if let Some(value) = line.strip_prefix("content-length:") {
                length = value.trim().parse().unwrap();
            }
            line.clear();
        }
        let mut body = vec![0; length];
        stream.read_exact(&mut body).unwrap();
        String::from_utf8(body).unwrap()
    }

    /// Checks that the migration pauses before it reopens a watch. Without this pause, a store that
    /// closes each watch at once would get thousands of requests a second.
    #[tokio::test]
    async fn a_watch_that_ends_before_the_last_change_is_opened_again_after_a_pause() {
        let change = r#"{"result":{"events":[{"kv":{"key":"YQ==","mod_revision":"2"}}]}}"#;
        let ended = r#"{"result":{"canceled":true}}"#;
        let mut migration = migration([ended, change, STORED]);
        let began = Instant::now();
        assert!(!migration.apply_all(Some(2)).await.unwrap());
        assert!(began.elapsed() >= PAUSE);
    }

    #[tokio::test]
    async fn a_revision_counts_as_copied_only_after_its_last_fragment() {
        let first = concat!(
            r#"{"result":{"fragment":true,"events":[{"kv":{"key":"YQ==","mod_revision":"2"}},"#,
            r#"{"kv":{"key":"Yg==","mod_revision":"3"}}]}}"#
        );
        let rest = concat!(
            r#"{"result":{"events":[{"kv":{"key":"Yg==","mod_revision":"3"}},"#,
            r#"{"kv":{"key":"Yw==","mod_revision":"3"}}]}}"#
        );
        // The fake store closes the first watch after it has sent the fragment `first`.
        let mut migration = migration([first, STORED, rest, STORED]);
        let began = Instant::now();
        assert!(!migration.apply_all(Some(3)).await.unwrap());
        assert!(began.elapsed() >= PAUSE, "there was only one watch");
    }

    #[tokio::test]
    async fn a_copy_survives_a_compaction_and_a_change_of_the_leader() {
        let mut migration = migration([
            r#"{"header":{"revision":"5"}}"#,
            r#"{"count":"1"}"#,
            "{}",
            r#"{"code":11,"message":"mvcc: required revision has been compacted"}"#,
            r#"{"header":{"revision":"7"}}"#,
            r#"{"count":"1"}"#,
            "{}",
            r#"{"kvs":[{"key":"YQ==","value":"MQ=="}]}"#,
            r#"{"code":14,"message":"etcdserver: leader changed"}"#,
            STORED,
        ]);
        let copied = migration.copy().await.unwrap();
        assert!(matches!(copied, Report::Copied { keys: 1, .. }));
        assert_eq!(migration.note.revision, 7);
    }
}
