//! Loopback lock: lets the kernel decide which manager creates the cluster, if the managers use
//! loopback addresses.
//!
//! Only managers without `--expect` use this lock. The lock is the name of an abstract Unix socket.
//! Only one process at a time can bind such a name, and the kernel frees the name when that process
//! ends. Like loopback addresses, the names are local to a network namespace. These are the names:
//!
//! - The manager that binds `\0dui/CLUSTER/founder` creates the cluster alone. The other managers
//!   cannot bind the name, so they join that cluster.
//! - Each manager that belongs to a cluster binds one of the sixteen names `seat/N`. A manager
//!   creates a cluster only if all of these names are free.
//! - If a cluster has lost its majority permanently, the manager that binds `heir/ID` creates a new
//!   cluster from the old cluster's data.
//! - Each manager that runs the group of a cluster binds `\0dui/ID/NODE`, and one `\0dui/ID/N`.
//!   Names cannot be listed. But if more numbers are bound than names of the nodes that an heir
//!   knows, then it has missed a manager, and must not go on.

use std::fmt::Display;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use dui_core::{ClusterName, NodeId};
use dui_managers::ids::ClusterId;

const MEMBER_NAMES: usize = 16;
/// How many managers of one machine can show that they run the group of a cluster.
const LOG_NAMES: usize = 256;

/// The abstract Unix socket names that this manager has bound. Each name works as a lock.
#[derive(Debug)]
pub(crate) struct LoopbackLock {
    cluster: ClusterName,
    first: Option<UnixDatagram>,
    member: Option<UnixDatagram>,
    successor: Option<(ClusterId, UnixDatagram)>,
    log: Option<(ClusterId, [UnixDatagram; 2])>,
}

impl LoopbackLock {
    pub(crate) fn new(cluster: ClusterName) -> Self {
        Self {
            cluster,
            first: None,
            member: None,
            successor: None,
            log: None,
        }
    }

    /// Whether this manager is allowed to create a replacement for `cluster`, which has lost its
    /// majority. Only one manager gets this permission, and only if it has `compared` the logs of
    /// all managers that run the group.
    ///
    /// # Errors
    /// The same as for [`Self::may_bootstrap`].
    pub(crate) fn may_continue(
        &mut self,
        cluster: ClusterId,
        compared: &[NodeId],
    ) -> io::Result<bool> {
        // Managers start and end meanwhile. Of the counts before and after, the higher one is safe.
        let before = count_bound(cluster, 0..LOG_NAMES)?;
        let known = count_bound(cluster, compared)?;
        if before.max(count_bound(cluster, 0..LOG_NAMES)?) > known {
            return Ok(false);
        }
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

    /// Shows that this manager runs the group of `cluster`. A system without abstract sockets
    /// shows nothing, and there no manager continues alone.
    pub(crate) fn show_log(&mut self, cluster: ClusterId, me: NodeId) {
        if self.log.as_ref().is_none_or(|(of, _)| *of != cluster) {
            let take = |name: &dyn Display| bind(&format!("dui/{cluster}/{name}")).ok()?;
            let number = || (0..LOG_NAMES).find_map(|number| take(&number));
            self.log = take(&me).and_then(|name| Some((cluster, [name, number()?])));
        }
    }

    /// Takes back [`Self::show_log`].
    pub(crate) fn hide_log(&mut self) {
        self.log = None;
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
        bind(&format!("dui/{}/{name}", self.cluster))
    }
}

fn bind(name: &str) -> io::Result<Option<UnixDatagram>> {
    match UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(name)?) {
        Ok(socket) => Ok(Some(socket)),
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => Ok(None),
        Err(error) => Err(error),
    }
}

/// How many of these names of a cluster are bound. It connects, because a trial to bind would look
/// like a manager to others that count.
fn count_bound(cluster: ClusterId, names: impl IntoIterator<Item: Display>) -> io::Result<usize> {
    let (socket, mut count) = (UnixDatagram::unbound()?, 0);
    for name in names {
        let address = SocketAddr::from_abstract_name(format!("dui/{cluster}/{name}"))?;
        match socket.connect_addr(&address) {
            Ok(()) => count += 1,
            Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {}
            Err(error) => return Err(error),
        }
    }
    Ok(count)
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
            assert!(all[0].may_continue(green, &[]).unwrap());
            assert!(!all[1].may_continue(green, &[]).unwrap());
        }
        assert!(all[1].may_continue(blue, &[]).unwrap());
        all[0].release();
        assert!(all[1].may_continue(green, &[]).unwrap());
    }

    #[test]
    fn no_manager_continues_a_cluster_while_one_that_it_has_missed_runs_the_group() {
        let mut all = locks("missed", 3);
        let cluster = ClusterId(u128::from(std::process::id()) << 64);
        let [ann, bo, cy] = [1, 2, 3].map(NodeId);
        for (lock, id) in all.iter_mut().zip([ann, bo, cy]) {
            lock.show_log(cluster, id);
        }
        assert!(!all[0].may_continue(cluster, &[ann, bo]).unwrap());
        all[1].hide_log();
        let is_allowed = all[0].may_continue(cluster, &[ann, bo]).unwrap();
        assert!(!is_allowed, "as many as it knows, but not those");
        assert!(all[0].may_continue(cluster, &[ann, bo, cy]).unwrap());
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
