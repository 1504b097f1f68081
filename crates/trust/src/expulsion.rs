//! Expulsion: the managers that the cluster cannot do without.

use dui_core::NodeId;
use dui_kv::roster::{Host, Refused};

/// Refuses to expel `hosts` if the cluster would then have no leader to change its key.
pub fn check(
    hosts: &[Host],
    leader: Option<NodeId>,
    voters: &[NodeId],
    is_live: impl Fn(&NodeId) -> bool,
) -> Result<(), Refused> {
    let goes = |id: &NodeId| {
        hosts
            .iter()
            .any(|it| it.is_manager && it.node.parse() == Ok(*id))
    };
    let staying = voters.iter().filter(|id| is_live(id) && !goes(id)).count();
    if leader.as_ref().is_some_and(goes) {
        let why = "this manager leads: run \"dui leader move\" first";
        Err(Refused::new("forget_self", why))
    } else if voters.iter().any(goes) && staying <= voters.len() / 2 {
        let why =
            "the other voters that are alive would be no majority: start the missing ones first";
        Err(Refused::new("no_quorum", why))
    } else {
        Ok(())
    }
}
