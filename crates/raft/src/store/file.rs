//! File: one file of a Raft log on disk. It consists of frames with checksums.
//!
//! Each frame is synced before the next one is written. So a crash leaves at most one incomplete
//! frame, at the end of the newest file. That frame was never acknowledged, so it is ignored. But
//! if a frame is damaged, the store refuses to open the log. Skipping a damaged frame would be
//! unsafe: a manager that has lost a vote could vote twice. A manager that has lost an entry could
//! help to elect a leader that also lacks this entry.
//!
//! An incomplete frame and a damaged frame are both unreadable. The store can distinguish them only
//! by their position in the log. An unreadable frame is treated as damaged if a valid frame or
//! another file follows it. It is also treated as damaged if it lies before the offset in the
//! header field `mark`. All bytes before this offset were synced before the file got its final
//! name.
//!
//! When the log is closed, an extra frame is appended, so that a valid frame follows the last real
//! frame. After a crash there is no extra frame. Then only the [end](super::end) shows damage there.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::time::Duration;
use std::{io, thread};

use dui_disk::{
    Appender, Disk, FILES_REMEDY, Format, Frames, HEADER_BYTES, Header, ReadError, Wrong, frame,
    is_out_of_files, prepare, unfinished,
};
use dui_managers::version::ClusterVersion;

use super::end::Place;
use super::format::StoreFormat;
use super::kept::Spots;

/// The format of a log file. In version 1, the whole log was one file of the kind [`WHOLE`].
pub(super) const FORMAT: Format = Format {
    magic: *b"duiraft\0",
    version: ClusterVersion::NEWEST.0,
    mismatch: "not a log of managers",
};

/// The value of the header field `kind` in a file that starts a log. If older files exist, a crash
/// has prevented their removal.
pub(super) const WHOLE: u32 = 0;
/// The value of the header field `kind` in a file that continues the previous file.
pub(super) const NEXT: u32 = 1;

/// The suffix that is added to the name of a log file when a newer file exists. If the file with
/// the highest number has this suffix at startup, a newer file has been lost.
const FOLLOWED: &str = ".full";

/// The number of bytes that are preallocated after the last frame of a log file.
pub(super) const AHEAD_BYTES: usize = 256 << 10;

/// The pause before the sync of a directory is retried. A retry is needed if no file descriptor was
/// free.
const SYNC_AGAIN: Duration = Duration::from_millis(100);
/// The maximum number of retries for a sync of the directory.
const SYNCS_MAX: usize = 50;

/// A file that is complete and synced, but still has its temporary name.
#[derive(Debug)]
pub(super) struct Prepared(Newest);

/// The file to which frames are appended.
#[derive(Debug)]
pub(super) struct Newest {
    pub(super) header: Header,
    version: u32,
    pub(super) appender: Appender,
    pub(super) spots: Spots,
}

impl Newest {
    /// Where the synced frames end. `None` in format 1, whose binaries move frames when they open
    /// the log, so that a note of the end would mislead.
    pub(super) fn end(&self) -> Option<Place> {
        (self.version > ClusterVersion::FIRST.0).then(|| (self.header.number, self.appender.end()))
    }

    /// Brings the header up to the format of the store. It is durable with the next frame.
    pub(super) fn follow(&mut self, format: &StoreFormat) -> io::Result<()> {
        let format = format.of_file(FORMAT);
        if self.version < format.version {
            self.appender.write_header(&self.header, &format)?;
            self.version = format.version;
        }
        Ok(())
    }
}

impl Prepared {
    /// Writes a file that begins with these frames. If the write fails, the existing log files are
    /// unchanged.
    pub(super) fn write(
        disk: &dyn Disk,
        format: &StoreFormat,
        kind: u32,
        number: u64,
        bodies: &[Vec<u8>],
    ) -> io::Result<Self> {
        let (format, salt) = (format.of_file(FORMAT), salt());
        let mut contents = vec![0; HEADER_BYTES];
        for body in bodies {
            let frame = frame(salt, contents.len() as u64, body);
            contents.extend_from_slice(&frame);
        }
        let end = contents.len() as u64;
        let header = Header {
            kind,
            number,
            mark: end,
            salt,
        };
        contents[..HEADER_BYTES].copy_from_slice(&header.encode(&format));
        let file = prepare(disk, &name_of(number), &contents)?;
        let appender = Appender::new(file, salt, end);
        Ok(Self(Newest {
            header,
            version: format.version,
            appender,
            spots: Spots::of(disk, &unfinished(&name_of(number)), salt),
        }))
    }

    /// Renames the file. From now on, it is the newest file of the log. A crash can undo that
    /// until [`sync_names`] has succeeded.
    pub(super) fn rename(self, disk: &dyn Disk) -> io::Result<Newest> {
        let name = name_of(self.0.header.number);
        disk.rename(&unfinished(&name), &name).map(|()| self.0)
    }

    /// Renames the file durably.
    pub(super) fn publish(self, disk: &dyn Disk) -> io::Result<Newest> {
        let newest = self.rename(disk)?;
        sync_names(disk).map(|()| newest)
    }
}

/// Syncs the directory. If no file descriptor is free for it, waits a few seconds for one.
pub(super) fn sync_names(disk: &dyn Disk) -> io::Result<()> {
    for attempt in 0..SYNCS_MAX {
        match disk.sync_names() {
            Err(error) if is_out_of_files(&error) => {
                if attempt == 0 {
                    tracing::warn!(
                        target: "dui", event = "managers_log_waits", %error, remedy = FILES_REMEDY,
                    );
                }
                thread::sleep(SYNC_AGAIN);
            }
            named => return named,
        }
    }
    disk.sync_names()
}

/// Returns a random salt, so that no two files have the same salt. `RandomState` gets its keys from
/// the operating system, and is random enough for this purpose.
pub(super) fn salt() -> u128 {
    let half = || RandomState::new().build_hasher().finish();
    u128::from(half()) << 64 | u128::from(half())
}

/// Opens the file with this name.
pub(super) fn open(disk: &dyn Disk, name: &str) -> Result<Frames, ReadError> {
    let frames = Frames::open(disk.read(name)?, &FORMAT)?;
    if Some(frames.header().number) != number_of(name) {
        let what = "its name and its header differ";
        return Err(Wrong::Damaged { offset: 0, what }.into());
    }
    Ok(frames)
}

/// Passes the body of each frame to `take`. If the file ends with an incomplete frame, returns the
/// size of this frame. Only the newest file is allowed to end with an incomplete frame.
pub(super) fn read(
    frames: &mut Frames,
    is_newest: bool,
    take: impl FnMut(&[u8]) -> Result<(), &'static str>,
) -> Result<u64, ReadError> {
    frames.each(None, take)?;
    if frames.offset() < frames.header().mark {
        return Err(frames.damaged("a frame's checksum is wrong").into());
    }
    let rest = frames.rest(u64::MAX)?;
    if rest.good || rest.bytes > 0 && !is_newest {
        let what = "a frame's checksum is wrong, and good ones follow";
        return Err(frames.damaged(what).into());
    }
    Ok(rest.bytes)
}

/// The file name for this sequence number. A file keeps this name until a newer file exists.
pub(super) fn name_of(number: u64) -> String {
    format!("log-{number:010}")
}

/// Parses the sequence number from a file name.
pub(super) fn number_of(name: &str) -> Option<u64> {
    let name = name.strip_suffix(FOLLOWED).unwrap_or(name);
    let number = name.strip_prefix("log-")?.parse().ok()?;
    (name_of(number) == name).then_some(number)
}

/// The names of the log's files, by sequence number.
pub(super) fn files_in(names: &[String]) -> BTreeMap<u64, &str> {
    let files = names.iter().map(String::as_str);
    let files = files.filter_map(|name| Some((number_of(name)?, name)));
    files.collect()
}

/// Whether the name has the suffix `FOLLOWED`, which means that a newer file exists.
pub(super) fn is_followed(name: &str) -> bool {
    name.ends_with(FOLLOWED)
}

/// Adds the suffix `FOLLOWED` to the name of a file, to record that a newer file exists. The name
/// of the newer file must already be durable. Returns the name that this file has now.
pub(super) fn note_followed(disk: &dyn Disk, number: u64) -> String {
    let name = name_of(number);
    let followed = format!("{name}{FOLLOWED}");
    match disk.rename(&name, &followed) {
        Ok(()) => followed,
        // Ignore a failed rename, because the log can be read even if the file name lacks the
        // suffix.
        Err(_) => name,
    }
}
