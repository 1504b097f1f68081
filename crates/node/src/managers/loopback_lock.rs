//! Loopback lock: lets the kernel decide which manager creates the cluster, if the managers use
//! loopback addresses.
//!
//! Only managers without `--expect` use this lock. The lock is the name of an abstract Unix socket.
//! Only one process at a time can bind such a name, and the kernel frees the name when that process
//! ends. Like loopback addresses, the names are local to a network namespace. There are three kinds
//! of names:
//!
//! - The manager that binds `\0dui/CLUSTER/founder` creates the cluster alone. The other managers
//!   cannot bind the name, so they join that cluster.
//! - Each manager that belongs to a cluster binds one of the sixteen names `seat/N`. A manager
//!   creates a cluster only if all of these names are free.
//! - If a cluster has lost its majority permanently, the manager that binds `heir/ID` creates a new
//!   cluster from the old cluster's data.

use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use dui_core::ClusterName;
use dui_managers::ids::ClusterId;

const MEMBER_NAMES: usize = 16;

/// The abstract Unix socket names that this manager has bound. Each name works as a lock.
#[derive(Debug)]
pub(crate) struct LoopbackLock {
    cluster: ClusterName,
    first: Option<UnixDatagram>,
    member: Option<UnixDatagram>,
    successor: Option<(ClusterId, UnixDatagram)>,
}

impl LoopbackLock {
    pub(crate) fn new(cluster: ClusterName) -> Self {
        Self {
            cluster,
            first: None,
            member: None,
            successor: None,
        }
    }

    /// Whether this manager is allowed to create a replacement for `cluster`, which has lost its
    /// majority. Only one manager gets this permission.
    ///
    /// # Errors
    /// The same as for [`Self::may_bootstrap`].
    pub(crate) fn may_continue(&mut self, cluster: ClusterId) -> io::Result<bool> {
        if self.successor.as_ref().is_none_or(|(of, _)| *of != cluster) {
            let bound = self.bind(&format!("heir/{cluster}"))?;
            self.successor = bound.map(|socket| (cluster, socket));
        }
        Ok(self.successor.is_some())
    }

    /// Whether this manager must create the cluster now. Returns `true` if this manager can bind
    /// the abstract socket `founder`, and no manager on loopback belongs to a cluster yet.
    ///
    /// # Errors
    /// If the system has no abstract sockets.
    pub(crate) fn may_bootstrap(&mut self) -> io::Result<bool> {
        if self.first.is_none() {
            self.first = self.bind("founder")?;
        }
        if self.first.is_none() {
            return Ok(false);
        }
        for number in 0..MEMBER_NAMES {
            // This `bind` only tests whether the socket name `seat/N` is free. The socket is
            // dropped at once, which frees the name again.
            if self.bind(&format!("seat/{number}"))?.is_none() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Binds one of the sixteen abstract socket names `seat/N`. A bound name shows other managers
    /// that a cluster already exists. If all names are taken, this manager binds no name. This is
    /// harmless, because one bound name is enough to prevent a second cluster.
    ///
    /// # Errors
    /// The same as for [`Self::may_bootstrap`].
    pub(crate) fn show_membership(&mut self) -> io::Result<()> {
        for number in 0..MEMBER_NAMES {
            if self.member.is_some() {
                break;
            }
            self.member = self.bind(&format!("seat/{number}"))?;
        }
        Ok(())
    }

    /// Releases the abstract socket name `heir/ID`. Another manager can then create a replacement
    /// for the lost cluster `ID`.
    pub(crate) fn release(&mut self) {
        self.successor = None;
    }

    /// Releases the abstract socket name `seat/N`, because this manager no longer belongs to a
    /// cluster.
    pub(crate) fn hide_membership(&mut self) {
        self.member = None;
    }

    fn bind(&self, name: &str) -> io::Result<Option<UnixDatagram>> {
        let name = format!("dui/{}/{name}", self.cluster);
        let address = SocketAddr::from_abstract_name(name.as_bytes())?;
        match UnixDatagram::bind_addr(&address) {
            Ok(socket) => Ok(Some(socket)),
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => Ok(None),
            Err(error) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn locks(name: &str, count: usize) -> Vec<LoopbackLock> {
        let cluster: ClusterName = format!("{name}-{}", std::process::id()).parse().unwrap();
        (0..count)
            .map(|_| LoopbackLock::new(cluster.clone()))
            .collect()
    }

    #[test]
    fn one_of_many_may_bootstrap_and_after_it_the_next() {
        let mut all = locks("one", 3);
        let may: Vec<bool> = all
            .iter_mut()
            .map(|one| one.may_bootstrap().unwrap())
            .collect();
        assert_eq!(may, [true, false, false]);
        all.remove(0);
        let may: Vec<bool> = all
            .iter_mut()
            .map(|one| one.may_bootstrap().unwrap())
            .collect();
        assert_eq!(may, [true, false]);
    }

    #[test]
    fn one_manager_continues_a_cluster() {
        let mut all = locks("heir", 2);
        let (green, blue) = (ClusterId(1), ClusterId(2));
        for _ in 0..2 {
            assert!(all[0].may_continue(green).unwrap());
            assert!(!all[1].may_continue(green).unwrap());
        }
        assert!(all[1].may_continue(blue).unwrap());
        all[0].release();
        assert!(all[1].may_continue(green).unwrap());
    }

    #[test]
    fn no_manager_may_bootstrap_while_another_belongs_to_a_cluster() {
        let mut all = locks("seat", 3);
        assert!(all[0].may_bootstrap().unwrap());
        all[0].show_membership().unwrap();
        all[1].show_membership().unwrap();
        all.remove(0);
        assert!(
            !all[1].may_bootstrap().unwrap(),
            "another manager is still a member"
        );
        all[0].hide_membership();
        assert!(all[1].may_bootstrap().unwrap());
    }
}
