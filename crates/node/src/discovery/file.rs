//! File: reads peer addresses from a file that another program writes, one address
//! in each line.
//!
//! The file is read again after each change. An invalid line is reported, and the other
//! lines are still used. If the file cannot be read, the node keeps the addresses that it
//! knows.

use std::fs;
use std::io::{self, Read};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::background::{ADDRESSES_MAX, Background, Findings};
use super::provider::Situation;
use super::reach::Reach;
use super::state::Line;
use crate::options::PeerPlace;

pub(super) const NAME: &str = "file";

/// How often the node checks whether the file has changed.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// The largest accepted size of the file with peer addresses, in bytes. A real list of peers is
/// never larger.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The inode, size and modification time of a file. They show whether the file has changed.
type Look = (u64, u64, Option<SystemTime>);

/// Starts a task that reads the file.
pub(super) fn start(path: PathBuf, node: watch::Receiver<Situation>, line: Line) -> Background {
    Background::start(NAME, move |findings| follow(path, node, line, findings))
}

async fn follow(
    path: PathBuf,
    mut node: watch::Receiver<Situation>,
    line: Line,
    mut findings: Findings,
) {
    let mut seen: Option<Look> = None;
    loop {
        let (from, last) = (path.clone(), seen);
        // Read the file on another thread, so that a hanging file system does not block the node.
        let read = spawn_blocking(move || read_if_changed(&from, last)).await;
        match read {
            Ok(Ok(Some((look, text)))) => {
                seen = Some(look);
                let reach = Reach::of(node.borrow_and_update().here);
                let (addresses, junk) = parse(&text, &reach);
                match junk {
                    None => line.works(),
                    Some(junk) => line.fails(format!("{}: {junk}", path.display())),
                }
                if !findings.tell(addresses).await {
                    return;
                }
            }
            Ok(Ok(None)) => {}
            Ok(Err(error)) => {
                seen = None;
                let user = match error.kind() {
                    io::ErrorKind::PermissionDenied => {
                        format!(" (this node runs as user {})", nix::unistd::geteuid())
                    }
                    _ => String::new(),
                };
                line.fails(format!(
                    "cannot read {}: {error}{user}; the node keeps the addresses that it read \
                     before",
                    path.display()
                ));
            }
            Err(_) => return,
        }
        tokio::select! {
            () = sleep(LOOK_INTERVAL) => {}
            // The node's `Situation` has changed. If the node has a new address, it might be able
            // to reach different peers. So read the file again.
            changed = node.changed() => match changed {
                Ok(()) => seen = None,
                Err(_) => return,
            },
        }
    }
}

fn read_if_changed(path: &Path, last: Option<Look>) -> io::Result<Option<(Look, String)>> {
    use std::os::unix::fs::MetadataExt;

    let metadata = fs::metadata(path)?;
    if !metadata.file_type().is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let look = (metadata.ino(), metadata.len(), metadata.modified().ok());
    if last == Some(look) {
        return Ok(None);
    }
    let mut bytes = Vec::new();
    dui_disk::limited(fs::File::open(path)?, FILE_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(Some((look, decode(&bytes))))
}

/// Decodes UTF-8, or the UTF-16 that Windows PowerShell writes when it redirects output.
fn decode(bytes: &[u8]) -> String {
    let unit = match bytes {
        [0xff, 0xfe, ..] | [1..0x80, 0, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] | [0, 1..0x80, ..] => u16::from_be_bytes,
        _ => return String::from_utf8_lossy(bytes).into_owned(),
    };
    let units: Vec<u16> = bytes.as_chunks().0.iter().copied().map(unit).collect();
    String::from_utf16_lossy(&units)
}

/// Reads the addresses in this text. Also returns an error for the first invalid line.
fn parse(text: &str, reach: &Reach) -> (Vec<SocketAddr>, Option<String>) {
    let (mut addresses, mut junk, mut junk_lines) = (Vec::new(), None, 0);
    // Some editors on Windows write a byte order mark at the beginning.
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let lines = text.lines().flat_map(|line| line.split('\r'));
    for (number, line) in lines.enumerate() {
        let line = line.split('#').next().unwrap_or_default().trim();
        if line.is_empty() {
            continue;
        }
        let place = line.parse::<PeerPlace>().ok();
        let why = match place.and_then(|place| reach.literal(&place)) {
            Some(Ok(address)) if addresses.len() < ADDRESSES_MAX => {
                addresses.push(address);
                continue;
            }
            Some(Ok(_)) => {
                junk = Some(format!("only the first {ADDRESSES_MAX} addresses are used"));
                continue;
            }
            Some(Err(why)) => why,
            None => {
                let shown: String = line.chars().take(40).collect();
                format!(
                    "'{}' is not an address of the form IP[:PORT]",
                    shown.escape_debug()
                )
            }
        };
        junk_lines += 1;
        junk.get_or_insert(format!("line {}: {why}", number + 1));
    }
    if junk_lines > 1 {
        junk = junk.map(|first| format!("{first} (and {} more lines)", junk_lines - 1));
    }
    (addresses, junk)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::net::IpAddr;

    use super::*;

    fn reach() -> Reach {
        Reach::of(IpAddr::from([10, 0, 0, 7]).into())
    }

    #[test]
    fn junk_lines_are_named_and_the_others_used() {
        let text = "# peers\n10.0.0.1\n\n10.0.0.2:99 # two\nseed.example\n\u{7}\n10.0.0.3:1\n";
        let (addresses, junk) = parse(text, &reach());
        let expected = ["10.0.0.1:7781", "10.0.0.2:99", "10.0.0.3:1"];
        let expected = expected.map(|text| text.parse().expect("an address"));
        assert_eq!(addresses, expected);
        assert_eq!(
            junk.expect("two lines are no address"),
            "line 5: 'seed.example' is not an address of the form IP[:PORT] (and 1 more lines)"
        );
        let (none, told) = parse("[fd00::7]:1\n", &reach());
        let told = told.unwrap();
        assert!(
            none.is_empty() && told.contains("does not speak IPv6"),
            "{told}"
        );
    }

    #[test]
    fn a_comment_ends_with_any_line_end() {
        for end in ["\r", "\n", "\r\n"] {
            let text = ["# peers", "10.0.0.1", "junk", ""].join(end);
            let (addresses, junk) = parse(&text, &reach());
            assert!(addresses.len() == 1 && junk.unwrap().starts_with("line 3:"));
        }
    }

    #[test]
    fn a_file_from_windows_is_read() {
        let text = "\u{feff}10.0.0.1\r\n10.0.0.2\r\n";
        let wide = |order: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(order).collect();
        let saved: [Vec<u8>; 3] = [text.into(), wide(u16::to_le_bytes), wide(u16::to_be_bytes)];
        for bytes in saved {
            let (addresses, junk) = parse(&decode(&bytes), &reach());
            assert_eq!((addresses.len(), junk), (2, None));
        }
    }

    #[test]
    fn a_list_without_end_is_cut() {
        let text: String = (0..2_000)
            .map(|n| format!("10.0.{}.{}\n", n / 250, 1 + n % 250))
            .collect();
        let (addresses, junk) = parse(&text, &reach());
        assert_eq!(addresses.len(), ADDRESSES_MAX);
        assert!(junk.is_some_and(|junk| junk.contains("1024")));
    }
}
