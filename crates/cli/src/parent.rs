//! Parent: starts commands that are killed when this process dies.
//!
//! To start such a command, this binary starts itself again as a child process. The child asks the
//! kernel to send it SIGKILL when its parent dies, so that the command cannot continue without
//! supervision. The child also unblocks all signals, because it has inherited the signal mask of
//! this process. With that mask, SIGTERM would have no effect on the command. If this process has
//! raised its limit of open files, the child restores the original limit. Finally, the child calls
//! `exec` to become the command.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::process::CommandExt;
use std::sync::OnceLock;

use nix::sys::prctl;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::{SigSet, Signal};
use nix::unistd::getppid;
use tokio::process::Command;

use crate::failure::Failure;

/// The original soft limit of open files. Commands are started with this limit. The value is stored
/// when this process raises its own limit.
static FILES: OnceLock<u64> = OnceLock::new();

/// Raises the limit of open files for this process, but not for its commands.
pub(crate) fn raise_own_file_limit() -> io::Result<()> {
    let former = dui_node::raise_file_limit()?;
    FILES.get_or_init(|| former);
    Ok(())
}

/// Builds the child process that will `exec` the user's command. `command` has the program and its
/// arguments.
pub(crate) fn child(command: impl IntoIterator<Item: AsRef<OsStr>>) -> Command {
    // `/proc/self/exe` still works after an upgrade has replaced the binary on disk.
    let mut child = Command::new("/proc/self/exe");
    let parent = std::process::id().to_string();
    child
        .arg0("dui")
        .args(["lock", "-", "--parent", &parent])
        .args(FILES.get().map(|files| format!("--files={files}")))
        .arg("--")
        .args(command);
    child
}

/// Replaces this process with the command (`exec`). Returns only if that fails. `files`
/// is the soft limit of open files for the command.
pub(crate) fn become_command(parent: i32, files: Option<u64>, command: &[OsString]) -> Failure {
    if let Err(failure) = end_with(parent, Signal::SIGKILL) {
        return failure;
    }
    let _ = SigSet::empty().thread_set_mask();
    if let (Some(soft), Ok((_, hard))) = (files, getrlimit(Resource::RLIMIT_NOFILE)) {
        // If this fails, the command runs with the higher limit.
        let _ = setrlimit(Resource::RLIMIT_NOFILE, soft, hard);
    }
    let (program, arguments) = match command {
        [program, arguments @ ..] => (program.as_os_str(), arguments),
        [] => (OsStr::new(""), command),
    };
    let error = std::process::Command::new(program).args(arguments).exec();
    let text = format!("cannot start {}: {error}", program.display());
    Failure { code: 127, text }
}

/// Asks the system to send this process a signal when its parent dies.
pub(crate) fn end_with(parent: i32, by: Signal) -> Result<(), Failure> {
    prctl::set_pdeathsig(by)
        .map_err(|error| Failure::failed(format!("cannot watch the parent process: {error}")))?;
    // If the parent died before `set_pdeathsig`, no signal will come. So check that the parent is
    // still there.
    match getppid().as_raw() {
        id if id == parent => Ok(()),
        _ => Err(Failure::failed(format!(
            "the parent process {parent} has ended"
        ))),
    }
}
