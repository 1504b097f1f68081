//! Home: how a command finds the node of its own host, and the token for it.
//!
//! The node tells anybody on an abstract Unix socket where its data directory is. The token is in a
//! file there, so the permissions of that directory decide who is served.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net;
use std::path::{Path, PathBuf, absolute};
use std::time::Duration;

use nix::sys::socket::{getsockopt, sockopt};
use nix::unistd::geteuid;
use tokio::io::AsyncWriteExt;
use tokio::net::UnixListener;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::config::TOKEN_FILE;
use crate::files::text_file;
use crate::files::token::Secret;

pub(super) const CA_FILE: &str = "ca.pem";
const ANSWER_MAX: Duration = Duration::from_secs(5);
const BYTES_MAX: u64 = 8 << 10;
/// The pause after a failure to accept, such as a lack of file descriptors.
const PAUSE: Duration = Duration::from_millis(100);

/// An enrolled node on this host.
#[derive(Debug)]
pub struct Home {
    pub address: SocketAddr,
    /// The digest of the CA's certificate.
    pub pin: [u8; 16],
    pub dir: PathBuf,
    user: u32,
}

/// Without an address: the name of the first node that is on a network, whatever its port is.
fn name(client: Option<SocketAddr>) -> io::Result<net::SocketAddr> {
    let client = client.map(|it| it.to_string()).unwrap_or_default();
    net::SocketAddr::from_abstract_name(format!("dui/home/{client}"))
}

pub(crate) fn serve(client: SocketAddr, pin: &[u8], dir: &Path, tasks: &mut JoinSet<()>) {
    let dir = absolute(dir).unwrap_or_else(|_| dir.into());
    let answer = [
        pin,
        &client.port().to_be_bytes(),
        dir.as_os_str().as_bytes(),
    ]
    .concat();
    let mut listen = |client| {
        let listener = net::UnixListener::bind_addr(&name(client)?)?;
        listener.set_nonblocking(true)?;
        tasks.spawn(tell(UnixListener::from_std(listener)?, answer.clone()));
        io::Result::Ok(())
    };
    let mut address = client;
    if !client.ip().is_loopback() {
        address = (Ipv4Addr::LOCALHOST, client.port()).into();
        _ = listen(None);
    }
    if let Err(error) = listen(Some(address)) {
        let remedy = format!(
            "pass --token-file {} to commands",
            dir.join(TOKEN_FILE).display()
        );
        tracing::warn!(target: "dui", event = "commands_need_token", %error, remedy);
    }
}

async fn tell(listener: UnixListener, answer: Vec<u8>) {
    loop {
        match listener.accept().await {
            // It fits into the buffer of a new socket.
            Ok((mut stream, _)) => _ = stream.write_all(&answer).await,
            Err(_) => sleep(PAUSE).await,
        }
    }
}

impl Home {
    /// The node with this loopback address, or without one the first node of this host.
    pub fn at(address: Option<SocketAddr>) -> Option<Self> {
        let stream = net::UnixStream::connect_addr(&name(address).ok()?).ok()?;
        let user = getsockopt(&stream, sockopt::PeerCredentials).ok()?.uid();
        stream.set_read_timeout(Some(ANSWER_MAX)).ok()?;
        let mut answer = Vec::new();
        stream.take(BYTES_MAX).read_to_end(&mut answer).ok()?;
        let (pin, rest) = answer.split_first_chunk()?;
        let (port, dir) = rest.split_first_chunk()?;
        let address = address.unwrap_or((Ipv4Addr::LOCALHOST, u16::from_be_bytes(*port)).into());
        // Anybody can take such a name.
        let is_credible = [0, geteuid().as_raw()].contains(&user) || listens(user, address.port());
        is_credible.then(|| Self {
            address,
            pin: *pin,
            dir: OsStr::from_bytes(dir).into(),
            user,
        })
    }

    /// `None` if the node has another user, who could make it a link to any file.
    pub fn own_token_file(&self) -> Option<PathBuf> {
        (self.user == geteuid().as_raw()).then(|| self.dir.join(TOKEN_FILE))
    }

    pub fn ca_file(&self) -> PathBuf {
        self.dir.join(CA_FILE)
    }

    /// Refuses a file of another user than the node's, which could else name any.
    pub fn token(&self) -> Result<Secret, String> {
        let path = self.dir.join(TOKEN_FILE);
        let read = File::open(&path).and_then(|file| match file.metadata()?.uid() == self.user {
            true => text_file::read(file, BYTES_MAX),
            false => Err(io::Error::other(
                "it does not belong to the user of the node",
            )),
        });
        read.map_err(|why| {
            format!(
                "cannot read {}: {why}: run this command as the user of the node or with sudo, or \
                 pass a token of \"dui token create\" with --token-file",
                path.display()
            )
        })
    }
}

/// Whether `user` has a TCP socket that listens at `port`. The kernel lists those first.
fn listens(user: u32, port: u16) -> bool {
    let (user, port) = (user.to_string(), format!(":{port:04X}"));
    ["/proc/net/tcp", "/proc/net/tcp6"]
        .into_iter()
        .flat_map(File::open)
        .any(|table| {
            let rows = BufReader::new(table).lines().skip(1).map_while(Result::ok);
            let rows = rows.map(|it| Vec::from_iter(it.split_whitespace().map(String::from)));
            rows.take_while(|it| it.len() > 7 && it[3] == "0A")
                .any(|it| it[1].ends_with(&port) && it[7] == user)
        })
}
