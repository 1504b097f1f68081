//! Client shares: limits how much of a resource one client can use.
//!
//! A fixed limit per client would be too low if there is only one client, and too high if there are
//! many clients. So the limit depends on the free amount. A client can use at most 15 times the
//! amount that remains free. A single client gets 15/16 of the resource. Two clients get 15/31
//! each. So there is always something left for another client.
//!
//! Source: Choudhury and Hahne, "Dynamic Queue Length Thresholds for Shared-Memory
//! Packet Switches", IEEE/ACM Transactions on Networking 6(2), 1998.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use dui_core::NodeId;

/// Limits how much of a resource one client can use: at most `SHARE` times the amount that remains
/// free.
const SHARE: usize = 15;

/// A client or a host whose use of a resource is limited separately.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Consumer {
    /// All unauthenticated clients of one host. An IPv6 host can have any number of addresses, so
    /// all addresses of a /64 network count as one host.
    Host(IpAddr),
    /// A client that has authenticated with this name.
    Named(Arc<str>),
}

impl Consumer {
    /// The text by which one node names this client to another.
    pub fn to_label(&self) -> String {
        match self {
            Self::Named(name) => format!("name={name}"),
            Self::Host(host) => format!("host={host}"),
        }
    }

    /// Reads the result of [`Self::to_label`].
    pub fn from_label(label: &str) -> Option<Self> {
        match label.split_once('=')? {
            ("name", name) => Some(Self::Named(name.into())),
            ("host", host) => host.parse().ok().map(Self::Host),
            _ => None,
        }
    }

    /// The clients on the host of a node that need no token there. No token has a colon.
    #[doc(hidden)]
    pub fn on(node: NodeId) -> Self {
        Self::Named(format!("node:{node}").into())
    }

    /// The host with this address.
    pub fn at(ip: IpAddr) -> Self {
        Self::Host(match ip.to_canonical() {
            IpAddr::V6(ip) if !ip.is_loopback() => {
                IpAddr::V6(Ipv6Addr::from_bits(ip.to_bits() >> 64 << 64))
            }
            other => other,
        })
    }
}

/// Whether a client can take `more` units. The client already has `own` units, and `free` units are
/// unused. The client's new total must not exceed `share` times the number of units that remain
/// free. As an exception, a client with no units can take all free units.
pub(crate) fn may_take(own: usize, more: usize, free: usize, share: usize) -> bool {
    let rest = free.checked_sub(more);
    rest.is_some_and(|rest| own == 0 || own + more <= rest.saturating_mul(share))
}

/// How much of a resource each client uses.
#[derive(Debug, Default)]
pub struct Shares {
    used: usize,
    by_consumer: HashMap<Consumer, usize>,
}

/// The reason why a client could not reserve more of a resource. Nothing was reserved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Full {
    /// Too little of the resource is free. The value is the amount that all clients use together.
    ForAll(usize),
    /// This client has reached its own limit. The value is the amount that the client uses.
    ForOne(usize),
}

impl Shares {
    /// How much all clients use together.
    pub fn used(&self) -> usize {
        self.used
    }

    /// How much each client uses. `None` stands for those without limits.
    #[doc(hidden)]
    pub fn each(&self) -> Vec<(Option<Consumer>, usize)> {
        let rest = self.used - self.by_consumer.values().sum::<usize>();
        let known = self
            .by_consumer
            .iter()
            .map(|(client, used)| (Some(client.clone()), *used));
        known.chain((rest > 0).then_some((None, rest))).collect()
    }

    /// How much this client uses.
    #[doc(hidden)]
    pub fn of(&self, consumer: Option<&Consumer>) -> usize {
        let own = consumer.and_then(|it| self.by_consumer.get(it));
        own.copied().unwrap_or_default()
    }

    /// Reserves `more` units of the resource for `consumer`. `limit` is the size of the resource.
    /// If `consumer` is `None`, only this total limit applies.
    ///
    /// # Errors
    /// [`Full`]. In that case, nothing is reserved.
    pub fn take(
        &mut self,
        consumer: Option<&Consumer>,
        more: usize,
        limit: usize,
    ) -> Result<(), Full> {
        let free = limit.saturating_sub(self.used);
        if more > free {
            return Err(Full::ForAll(self.used));
        }
        let own = self.of(consumer);
        if consumer.is_some() && !may_take(own, more, free, SHARE) {
            return Err(Full::ForOne(own));
        }
        self.take_anyway(consumer, more);
        Ok(())
    }

    /// Adds `more` to the amount that this client uses, without checking the limits.
    #[doc(hidden)]
    pub fn take_anyway(&mut self, consumer: Option<&Consumer>, more: usize) {
        self.used += more;
        let Some(consumer) = consumer.filter(|_| more > 0) else {
            return;
        };
        match self.by_consumer.get_mut(consumer) {
            Some(own) => *own += more,
            None => {
                self.by_consumer.insert(consumer.clone(), more);
            }
        }
    }

    /// Releases `amount` units that this client has taken.
    pub fn give_back(&mut self, consumer: Option<&Consumer>, amount: usize) {
        self.used -= amount;
        let Some(consumer) = consumer else { return };
        if let Some(own) = self.by_consumer.get_mut(consumer) {
            *own -= amount;
            if *own == 0 {
                self.by_consumer.remove(consumer);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(name: &str) -> Option<Consumer> {
        Some(Consumer::Named(name.into()))
    }

    /// Takes one unit for each client in turn, until no client can take more.
    fn fill(shares: &mut Shares, limit: usize, consumers: &[Option<Consumer>]) -> Vec<usize> {
        let mut taken = vec![0; consumers.len()];
        loop {
            let before = shares.used();
            for (consumer, taken) in consumers.iter().zip(&mut taken) {
                *taken += usize::from(shares.take(consumer.as_ref(), 1, limit).is_ok());
            }
            if shares.used() == before {
                return taken;
            }
        }
    }

    #[test]
    fn the_more_consumers_the_less_for_each_and_always_something_for_the_next() {
        let all: Vec<_> = ["ann", "bo", "cy", "di"].map(named).into();
        for (count, each) in [(1, 240), (2, 123), (3, 83)] {
            let mut shares = Shares::default();
            let taken = fill(&mut shares, 256, &all[..count]);
            assert!(taken.iter().all(|own| own.abs_diff(each) <= 1), "{taken:?}");
            assert_eq!(shares.take(all[3].as_ref(), 1, 256), Ok(()));
        }
    }

    #[test]
    fn without_a_consumer_only_the_whole_is_limited() {
        let mut shares = Shares::default();
        assert_eq!(fill(&mut shares, 256, &[None]), [256]);
        assert_eq!(shares.take(None, 1, 256), Err(Full::ForAll(256)));
    }

    #[test]
    fn what_is_given_back_can_be_taken_again() {
        let mut shares = Shares::default();
        let ann = named("ann");
        shares.take(ann.as_ref(), 100, 100).expect("it fits alone");
        assert_eq!(
            shares.take(named("bo").as_ref(), 1, 100),
            Err(Full::ForAll(100))
        );
        shares.give_back(ann.as_ref(), 30);
        assert_eq!(shares.take(ann.as_ref(), 10, 100), Ok(()));
        assert_eq!(shares.take(ann.as_ref(), 20, 100), Err(Full::ForOne(80)));
        shares.give_back(ann.as_ref(), 80);
        assert!(shares.by_consumer.is_empty() && shares.used() == 0);
    }

    #[test]
    fn a_network_of_ipv6_is_one_host_and_a_mapped_address_the_one_that_it_is() {
        let at = |text: &str| Consumer::at(text.parse().expect("an address"));
        assert_eq!(at("fd00::1"), at("fd00::ffff:0:0:2"));
        assert_ne!(at("fd00::1"), at("fd00:0:0:1::1"));
        assert_eq!(at("::ffff:10.0.0.1"), at("10.0.0.1"));
        assert_ne!(at("::1"), at("::2"));
    }
}
