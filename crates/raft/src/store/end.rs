//! End: a second file that says how long the log is, at least.
//!
//! A log that has lost its tail looks like a log after a crash. So the writer notes the end of the
//! log here after each sync, before it acknowledges anything. The note itself is synced only when
//! the store opens or closes. It is exact after a stop or a killed process. After a power failure it
//! may be old or unreadable, but it never claims more than was durable.
//!
//! ```text
//!   number of the newest file 8 · offset in it 8 · check 8
//! ```

use std::io::{self, Read};

use dui_disk::{Disk, DiskFile, put};

pub(super) const NAME: &str = "end";

/// A place in the log: the number of a file, and an offset in it.
pub(super) type Place = (u64, u64);

/// The open note.
#[derive(Debug)]
pub(super) struct End(Box<dyn DiskFile>);

impl End {
    /// The place up to which the log was durable, if that is known.
    pub(super) fn read(disk: &dyn Disk) -> io::Result<Option<Place>> {
        let mut words = [[0; 8]; 3];
        match disk
            .read(NAME)
            .and_then(|mut file| file.read_exact(words.as_flattened_mut()))
        {
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof
                ) =>
            {
                return Ok(None);
            }
            read => read?,
        }
        let place = (u64::from_le_bytes(words[0]), u64::from_le_bytes(words[1]));
        Ok((encode(place) == words).then_some(place))
    }

    /// Replaces the note in one step, so a start that fails loses no knowledge. `place` must be
    /// durable.
    pub(super) fn create(disk: &dyn Disk, place: Option<Place>) -> io::Result<Self> {
        let note = place.map(encode);
        put(
            disk,
            NAME,
            note.as_ref().map_or(&[], |it| it.as_flattened()),
        )
        .map(Self)
    }

    /// After an error, the frame must not be acknowledged: its loss would pass for a crash.
    pub(super) fn note(&mut self, place: Place) -> io::Result<()> {
        self.0.write_at(encode(place).as_flattened(), 0)
    }

    pub(super) fn sync(&mut self) {
        let _ = self.0.sync();
    }
}

fn encode((number, offset): Place) -> [[u8; 8]; 3] {
    let mut words = [number.to_le_bytes(), offset.to_le_bytes(), [0; 8]];
    let check = blake3::hash(words.as_flattened());
    words[2].copy_from_slice(&check.as_bytes()[..8]);
    words
}
