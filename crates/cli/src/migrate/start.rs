//! Start: connects to both sides, and decides whether and from where a migration may begin.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use dui::files::text_file;
use dui_client::Error;
use dui_node::consensus::state::revision_after;
use zeroize::Zeroizing;

use super::batch::Batch;
use super::difference::has_entries;
use super::gateway::{Gateway, Login};
use super::side::{Note, Side};
use crate::args::EtcdArgs;
use crate::ask::{client, client_at};
use crate::failure::Failure;
use crate::text::Text;
use crate::text::escape;

/// The gRPC codes with which a node declines to adopt entries: the role is too low, a manager is
/// too old, or the leader is.
const DECLINED: [i32; 3] = [7, 9, 12];

/// Returns the source and the destination.
pub(super) async fn sides(args: &EtcdArgs) -> Result<(Side, Side), Failure> {
    let gateway = Gateway::new(client_at(&args.url, &args.files(), None)?, login(args)?);
    let logged_in = gateway.log_in().await;
    let theirs = Side::new(gateway, &args.prefix, "etcd");
    let ours = Side::new(Gateway::new(client(&args.ask)?, None), &args.prefix, "dui");
    match logged_in.and(theirs.header().await) {
        Err(Error::Unreachable { address, why }) => Err(Failure::no_answer(format!(
            "etcd does not answer at {address} ({why}): pass one of its client URLs"
        ))),
        Err(Error::Etcd { why, .. }) if why.ends_with("user name is empty") => Err(
            Failure::failed("etcd demands a login: pass --etcd-user and --etcd-password-file"),
        ),
        Err(Error::NotUnderstood { address, why }) => Err(Failure::no_answer(format!(
            "{address} answers, but not as etcd's JSON gateway ({}): pass a client URL, and start \
             etcd with --enable-grpc-gateway=true. With a configuration file, the gateway is off \
             unless the file has enable-grpc-gateway: true",
            escape(&why)
        ))),
        Err(error) => Err(error.into()),
        Ok(_) if args.back => Ok((ours, theirs)),
        Ok(_) => Ok((theirs, ours)),
    }
}

fn login(args: &EtcdArgs) -> Result<Option<Login>, Failure> {
    let Some(user) = args.etcd_user.as_deref().filter(|user| !user.is_empty()) else {
        return Ok(None);
    };
    let (name, password) = match (&args.etcd_password_file, user.split_once(':')) {
        (Some(path), _) => (user, password_in(path)?),
        (None, Some((name, password))) => (name, Zeroizing::new(password.into())),
        (None, None) => {
            let why = "--etcd-user has no password: pass --etcd-password-file, or NAME:PASSWORD";
            return Err(Failure::usage(why));
        }
    };
    let name = name.into();
    Ok(Some(Login { name, password }))
}

/// The first line of a file.
fn password_in(path: &Path) -> Result<Zeroizing<String>, Failure> {
    let text = File::open(path).and_then(|file| text_file::read(file, 64 << 10));
    let text =
        text.map_err(|error| Failure::failed(format!("cannot read {}: {error}", path.display())))?;
    Ok(Zeroizing::new(
        text.lines().next().unwrap_or_default().into(),
    ))
}

/// Writes the progress marker, before any entries. If an earlier migration is still running, its
/// writes then fail. Returns the marker, and the revision at which it was written.
pub(super) async fn claim(
    from: &Side,
    to: &mut Side,
    args: &EtcdArgs,
) -> Result<(Note, Option<i64>), Failure> {
    let (source, destination) = (from.header().await?, to.header().await?);
    if destination.cluster_id == source.cluster_id {
        // Each write of the marker would be a new change to copy, so the migration would never end.
        return Err(Failure::usage(
            "both addresses lead to the same cluster: pass the address of etcd as URL, and the \
             address of a dui node with --addr",
        ));
    }
    let earlier = resumable(to, &source.cluster_id, args.replace).await?;
    let note = |adopted| {
        let earlier = earlier.as_ref().filter(|it| it.adopted == adopted);
        Note {
            from: source.cluster_id.clone(),
            revision: earlier.map_or(0, |it| it.revision),
            adopted,
        }
    };
    let mut noted = None;
    let mut why = "etcd cannot take over revisions".to_owned();
    if !args.back {
        to.adopts = true;
        let batch = Batch::above(first_revision(source.revision));
        why = match to.write(&batch, Some(&note(true)), &mut noted).await {
            Ok(()) => return Ok((note(true), noted)),
            Err(Error::Etcd { code, why, .. }) if DECLINED.contains(&code) => format!(
                "dui takes over revisions only from the role admin, and when all its managers \
                 run this release ({why})"
            ),
            Err(Error::NotUnderstood { .. }) => "this node of dui runs an older release".into(),
            Err(error) => return Err(error.into()),
        };
        to.adopts = false;
    }
    warn(format!(
        "{why}, so the entries get new ones. Restart every program that watches keys or holds a \
         lock before it uses {}",
        to.name
    ));
    warn_of_fall(source.revision, destination.revision, to.name);
    to.write(&Batch::default(), Some(&note(false)), &mut noted)
        .await?;
    Ok((note(false), noted))
}

/// The marker of an interrupted migration from `source` that this one continues.
async fn resumable(to: &Side, source: &str, replaces: bool) -> Result<Option<Note>, Failure> {
    let name = to.name;
    match to.note().await? {
        _ if replaces => Ok(None),
        Some(note) if note.from == source => Ok(Some(note)),
        Some(_) => Err(Failure::failed(format!(
            "{name} has entries from an unfinished migration of another cluster: pass --replace \
             to replace them"
        ))),
        None if has_entries(to).await? => Err(Failure::failed(format!(
            "{name} has entries already: pass --replace to replace them, or a --prefix that \
             matches none of them"
        ))),
        None => Ok(None),
    }
}

/// Where the destination begins to count. The source goes on during the migration, so this leaves
/// the same room as a restore does.
fn first_revision(source: i64) -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let wall_ms = now.unwrap_or_default().as_millis() as u64;
    revision_after(source.unsigned_abs(), wall_ms).map_or(source, |it| it as i64)
}

/// Warns if programs that move from the revision `source` find the lower one `destination`.
pub(super) fn warn_of_fall(source: i64, destination: i64, to: &str) {
    if destination < source {
        warn(format!(
            "revisions and fencing tokens go back, from {source} to {destination}. A snapshot \
             keeps them: \"etcdctl snapshot save\" at the source, and a restore at {to}"
        ));
    }
}

pub(super) fn warn(what: String) {
    let text = Text::line(format!("warning: {what}"));
    let _ = io::stderr().write_all(text.as_str().as_bytes());
}
