//! Kit: the node options that are needed for network diagnosis (`dui doctor`).

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Mutex;

use crate::host::free_space::FreeSpace;
use crate::options::{Options, Provider};

/// The node options that are needed for network diagnosis.
#[derive(Debug)]
pub(crate) struct Kit {
    /// Whether the node has its keys from the roster.
    pub(crate) is_enrolled: bool,
    pub(crate) options: Options,
    /// The peer port that other nodes probably use. 0 if it is unknown.
    pub(crate) usual_port: u16,
    /// The data directory of the node. The examiner (the temporary node of `dui doctor`) does not
    /// use this directory, because a diagnosis must not change anything.
    pub(crate) data_dir: Option<PathBuf>,
    pub(crate) free_space: FreeSpace,
    /// The addresses at which hosts have been before, by the provider that greets them.
    pub(crate) former: Mutex<BTreeMap<&'static str, Vec<SocketAddr>>>,
}

impl Kit {
    pub(crate) fn of(options: &Options, is_enrolled: bool) -> Self {
        let mut options = options.clone();
        let data_dir = options.data_dir.take();
        Self {
            is_enrolled,
            usual_port: options.peer_port.number,
            options,
            data_dir,
            free_space: FreeSpace::default(),
            former: Mutex::default(),
        }
    }

    /// Whether a diagnosis may scan the network for unknown peers. This is allowed if multicast or
    /// broadcast is among the discovery methods.
    pub(crate) fn looks_around(&self) -> bool {
        let link =
            |provider: &Provider| matches!(provider, Provider::Multicast | Provider::Broadcast);
        self.options.discovery.iter().any(link)
    }
}
