//! Awaited: tells an address that has not come yet from a setting that can never work.
//!
//! At a boot, a node may start before DHCP, a VPN, a route or DNS. Nothing tells that from a typing
//! error, so both are awaited, with a reason for the operator.

use super::view::{View, list};
use super::{Location, Rules};
use crate::error::StartError;
use crate::host::place::Place;
use crate::options::Options;

impl Options {
    /// The same as [`Self::locate`], but an error whose cause can pass is the inner one, as text.
    #[doc(hidden)]
    pub async fn locate_or_await(&self) -> Result<Result<Location, String>, StartError> {
        self.survey(|rules, view| match rules.locate(view) {
            Ok(at) if !at.bind.ip().is_loopback() && at.bind.is_absent() => Ok(Err(format!(
                "this machine does not have {}; {}",
                at.bind,
                list(view.here)
            ))),
            Err(StartError::AddressUnsettled { why, .. }) if rules.may_settle(view) => Ok(Err(why)),
            decided => decided.map(Ok),
        })
        .await
    }
}

impl Rules {
    /// Whether more addresses, routes or DNS answers could end [`StartError::AddressUnsettled`].
    pub(super) fn may_settle(&self, view: &View<'_>) -> bool {
        let has_hints = self.has_peers(view)
            || self.pod_ip.is_some()
            || self.advertise.as_ref().is_some_and(|it| *it != Place::Auto);
        // Without a key, the node would refuse the address when it comes.
        self.beyond_loopback
            && match &self.bind {
                Place::Address(ip) if !ip.is_unspecified() => !view.has(*ip),
                Place::Subnet(it) => view.within(*it).is_empty() && !it.address.is_multicast(),
                Place::LinkLocal { .. } | Place::Named(_) => true,
                Place::Address(_) | Place::Auto => {
                    has_hints || view.plausible(self.family(view)).is_empty()
                }
            }
    }
}
