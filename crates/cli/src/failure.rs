//! Failure: the exit code of a failed command, and a message that says what to do.

use std::io;

use crate::text::escape;
use crate::{host_node, words};

/// The exit code for a negative result, such as a refused request. `dui run` also uses this code if
/// its node leaves the cluster, but no other node confirms the leave.
pub(crate) const FAILED: u8 = 1;
/// The exit code for an invalid command line. The argument parser uses the same code.
const USAGE: u8 = 2;
/// The exit code if no node has answered. In this case, the result of the request is unknown.
const NO_ANSWER: u8 = 3;
/// The exit code for an invalid configuration (`EX_CONFIG`). Nothing was started, and a restart
/// will not help.
pub(crate) const CONFIG: u8 = 78;

/// Why a command has failed.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) code: u8,
    /// What has failed and what to do. If this is empty, nothing is printed.
    pub(crate) text: String,
}

impl Failure {
    /// A failure of a request or a system call.
    pub(crate) fn failed(text: impl Into<String>) -> Self {
        let text = text.into();
        Self { code: FAILED, text }
    }

    /// A failure because of wrong arguments.
    pub(crate) fn usage(text: impl Into<String>) -> Self {
        let text = text.into();
        Self { code: USAGE, text }
    }

    /// A failure because a program other than dui, such as etcd, does not answer.
    pub(crate) fn no_answer(text: impl Into<String>) -> Self {
        let (code, text) = (NO_ANSWER, text.into());
        Self { code, text }
    }

    /// A failure because of the configuration.
    pub(crate) fn config(text: impl Into<String>) -> Self {
        let text = text.into();
        Self { code: CONFIG, text }
    }

    /// The result of a command whose stdout was closed by the reading program, such as `head`. This
    /// is not an error, so the exit code is 0 and there is no message.
    fn nobody_reads() -> Self {
        let text = String::new();
        Self { code: 0, text }
    }
}

impl From<dui_client::Error> for Failure {
    fn from(error: dui_client::Error) -> Self {
        let code = match error {
            dui_client::Error::BadAddress { .. }
            | dui_client::Error::BadToken
            | dui_client::Error::BadCertificate(_) => USAGE,
            dui_client::Error::Problem(_) | dui_client::Error::Etcd { .. } => FAILED,
            _ => NO_ANSWER,
        };
        // The error message may come from another program. So escape it, and put it on one line.
        let text = escape(&words::of_commands(&host_node::explain(&error)));
        Self { code, text }
    }
}

/// Converts an error that occurred while writing JSON.
impl From<serde_json::Error> for Failure {
    fn from(error: serde_json::Error) -> Self {
        Self::failed(format!("cannot write JSON: {error}"))
    }
}

/// Converts an error that occurred while writing to stdout.
impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::BrokenPipe => Self::nobody_reads(),
            _ => Self::failed(format!("cannot write to stdout: {error}")),
        }
    }
}
