//! Parent: starts commands that are killed when this process dies.
//!
//! To start such a command, this process runs its own binary as a child process. The child performs
//! three steps, and then replaces itself with the command (`exec`). First, it uses `set_pdeathsig`
//! to get SIGKILL when its parent dies. Second, it unblocks all signals, because the inherited
//! signal mask would block SIGTERM. Third, it restores the original limit of open files, if the
//! parent has raised that limit.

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

/// The original soft limit of open files, before this process raised it. Child processes get the
/// original limit.
static FILES: OnceLock<u64> = OnceLock::new();

/// Raises the limit of open files for this process. Commands that this process starts keep the
/// original limit.
pub(crate) fn raise_own_file_limit() -> io::Result<()> {
    let former = dui_node::raise_file_limit()?;
    FILES.get_or_init(|| former);
    Ok(())
}

/// The flag that passes the original limit of open files on.
pub(crate) fn files_flag() -> Option<String> {
    FILES.get().map(|files| format!("--files={files}"))
}

/// Takes the limit of that flag. If this fails, the raised limit stays.
pub(crate) fn take_file_limit(files: Option<u64>) {
    if let (Some(soft), Ok((_, hard))) = (files, getrlimit(Resource::RLIMIT_NOFILE)) {
        let _ = setrlimit(Resource::RLIMIT_NOFILE, soft, hard);
    }
}

/// Builds the child process that will `exec` the user's command. `command` contains the program and
/// its arguments.
pub(crate) fn child(command: impl IntoIterator<Item: AsRef<OsStr>>) -> Command {
    // `/proc/self/exe` still works after an upgrade has replaced the binary on disk.
    let mut child = Command::new("/proc/self/exe");
    let parent = std::process::id().to_string();
    child
        .arg0("dui")
        .args(["lock", "-", "--parent", &parent])
        .args(files_flag())
        .arg("--")
        .args(command);
    child
}

/// Builds the child of a node that runs a script. It does not get the cluster key.
pub(crate) fn of_node(script: &str) -> Command {
    let mut child = child(["sh", "-c", script]);
    child.env_remove("DUI_KEY");
    child
}

/// Replaces this process with the command (`exec`). Returns only if that fails. `files`
/// is the soft limit of open files for the command.
pub(crate) fn become_command(parent: i32, files: Option<u64>, command: &[OsString]) -> Failure {
    if let Err(failure) = end_with(parent, Signal::SIGKILL) {
        return failure;
    }
    let _ = SigSet::empty().thread_set_mask();
    take_file_limit(files);
    let (program, arguments) = match command {
        [program, arguments @ ..] => (program.as_os_str(), arguments),
        [] => (OsStr::new(""), command),
    };
    let error = std::process::Command::new(program).args(arguments).exec();
    let text = format!("cannot start {}: {error}", program.display());
    Failure { code: 127, text }
}

/// Asks the kernel to send the signal `by` to this process when the parent process dies.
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
