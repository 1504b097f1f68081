//! Replace: the steps on disk by which a damaged store becomes an empty one.
//!
//! ```text
//!   condemned      is written    from now on the store does not open
//!   damaged-NAME   the old log and snapshot get these names
//!   barrier        is written    the record that the log must reach before the manager votes
//!   log-…1         is written    with the vote for the leader of that record
//!   condemned      is removed
//! ```
//!
//! After a crash between these steps, the [repair](crate::repair) begins again.

use std::io;
use std::path::Path;

use dui_disk::{Disk, put, read_whole};
use dui_managers::version::ClusterVersion;
use prost::Message;

use super::error::{StoreError, failed_at};
use super::file::{self, Prepared, WHOLE};
use super::format::StoreFormat;
use super::held::Held;
use super::writer::bodies_of;
use super::{end, snapshots};
use crate::codec::{log_id_in, log_id_out};
use crate::types::LogId;

pub(super) const CONDEMNED: &str = "condemned";
pub(super) const BARRIER: &str = "barrier";
pub(super) const ASIDE: &str = "damaged-";

/// Makes every later attempt to open the store report damage. Removes the files that an earlier
/// repair has put aside.
pub(super) fn condemn(disk: &dyn Disk) -> io::Result<()> {
    let names = disk.list()?;
    if names.iter().any(|name| name == CONDEMNED) {
        return disk.sync_names();
    }
    for name in names.iter().filter(|name| name.starts_with(ASIDE)) {
        disk.remove(name)?;
    }
    // An empty file fits on a full disk.
    put(disk, CONDEMNED, &[]).map(drop)
}

/// Replaces the files of a closed store. They are kept if `room_bytes` are free beside them.
/// Returns whether they are.
pub(crate) fn replace(
    disk: &dyn Disk,
    barrier: LogId,
    version: ClusterVersion,
    room_bytes: u64,
) -> io::Result<bool> {
    condemn(disk)?;
    let names = disk.list()?;
    let keeps = disk.free_bytes()? >= room_bytes;
    for name in &names {
        if file::number_of(name).is_some() || name == snapshots::NAME || name == end::NAME {
            // If the name is taken, this file is from an attempt that was cut short.
            let aside = format!("{ASIDE}{name}");
            match keeps && !names.contains(&aside) {
                true => disk.rename(name, &aside)?,
                false => disk.remove(name)?,
            }
        }
    }
    write_barrier(disk, barrier)?;
    let bodies = bodies_of(&Held::behind(barrier))?;
    Prepared::write(disk, &StoreFormat::of(version.0), WHOLE, 1, &bodies)?.publish(disk)?;
    disk.remove(CONDEMNED)?;
    disk.sync_names()?;
    // An operator may remove the old files at any time.
    disk.renew()?;
    Ok(keeps)
}

pub(super) fn write_barrier(disk: &dyn Disk, barrier: LogId) -> io::Result<()> {
    let body = log_id_out(&barrier).encode_to_vec();
    put(
        disk,
        BARRIER,
        &[blake3::hash(&body).as_bytes(), &body[..]].concat(),
    )
    .map(drop)
}

pub(super) fn read_barrier(disk: &dyn Disk, dir: &Path) -> Result<LogId, StoreError> {
    let bytes = read_whole(disk, BARRIER, 1 << 20).map_err(failed_at(dir))?;
    let barrier = bytes.and_then(|bytes| {
        let (check, body) = bytes.split_first_chunk()?;
        let id = Message::decode(body).ok()?;
        log_id_in(&id)
            .ok()
            .filter(|_| blake3::hash(body).as_bytes() == check)
    });
    barrier.ok_or_else(|| StoreError::Damaged {
        file: dir.join(BARRIER),
        offset: 0,
        what: "its checksum is wrong",
    })
}
