//! Free files: checks that a command has enough free file descriptors for its files and sockets.
//!
//! Without enough file descriptors, any step of a command could fail. The error would then look
//! like a problem with a disk or the network. If the async runtime cannot get its file descriptors,
//! it panics.

use std::io;
use std::os::fd::AsFd;

use dui_node::FILES_REMEDY;

use crate::args::Command;
use crate::failure::Failure;
use crate::parent::raise_own_file_limit;

/// How many file descriptors a node needs. A manager in a one-node cluster opens about 25.
const NODE_MIN: usize = 32;
/// How many file descriptors a command needs, except for `dui run`. The async runtime opens six of
/// them.
const COMMAND_MIN: usize = 12;

/// Checks that enough file descriptors are free. Call this before the runtime is created.
pub(crate) fn check(command: &Command) -> Result<(), Failure> {
    let (what, needed) = match command {
        Command::Run(_) | Command::Init(_) | Command::Join(_) => {
            // Ignore the error here. After logging is set up, the node tries to raise the limit
            // again. If that attempt fails, the node logs the error.
            let _ = raise_own_file_limit();
            ("a node", NODE_MIN)
        }
        _ => ("this command", COMMAND_MIN),
    };
    let opened = (0..needed).map(|_| io::stderr().as_fd().try_clone_to_owned());
    let all = opened.collect::<io::Result<Vec<_>>>();
    all.map(drop).map_err(|error| {
        let needs = format!("{what} needs {needed} free file descriptors");
        Failure::config(format!("{needs}: {error}; {FILES_REMEDY}"))
    })
}
