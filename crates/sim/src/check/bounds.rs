//! Bounds: packets, frames and the memory of each node stay within their limits.
//!
//! The number of rumors must also stay limited. When a new rumor arrives, a node must drop all
//! expired rumors that it still has.

use super::rule::{Check, Truth};
use crate::world::World;

const PACKET_BYTES_MAX: usize = 1_200;
const FRAME_BYTES_MAX: usize = 65_536;
const RUMORS_MAX: usize = 8_192;
const RUMOR_BYTES_MAX: usize = 8 << 20;
const WINDOWS_MAX: usize = 16_384;
const EVENTS_MAX: usize = 1_024;
const PROBES_MAX: usize = 1_024;
/// The largest number of open streams that one node is allowed to have. A node opens two idle
/// streams to its ring neighbours, and up to 64 short-lived streams. The node also accepts streams
/// from its peers, and their number varies. So this limit is only an estimate that is high enough
/// for these tests.
const STREAMS_MAX: usize = 66 * 4;

/// The limit for the average number of inputs that one node handles per second. The limit assumes
/// that each of 64 members sends three rumors in a second. Each rumor arrives from six neighbours,
/// and its id arrives six more times: 64 × 3 × 12 = 2,304.
const INPUTS_MAX: u64 = 2_304;

#[derive(Debug, Default)]
pub(super) struct Bounds {
    /// The total number of inputs of all nodes, at the time of the last call of `look`.
    inputs: u64,
}

impl Check for Bounds {
    fn rule(&self) -> &'static str {
        "bounds"
    }

    fn look(&mut self, world: &World, _: &Truth) -> Result<(), String> {
        let traffic = world.traffic();
        let inputs = traffic.inputs - std::mem::replace(&mut self.inputs, traffic.inputs);
        let each = inputs / world.hosts().len().max(1) as u64;
        within("inputs of each node", each as usize, INPUTS_MAX as usize)?;
        within("packet bytes", traffic.packet_bytes_max, PACKET_BYTES_MAX)?;
        within("frame bytes", traffic.frame_bytes_max, FRAME_BYTES_MAX)?;
        for peer in world.hosts().iter().filter_map(|host| host.peer()) {
            let holds = peer.holdings();
            within("rumors", holds.rumors, RUMORS_MAX)?;
            within("rumor bytes", holds.rumor_bytes, RUMOR_BYTES_MAX)?;
            within("windows", holds.windows, WINDOWS_MAX)?;
            within("events", holds.events, EVENTS_MAX)?;
            within("probes", holds.probes, PROBES_MAX)?;
            within("streams", holds.streams, STREAMS_MAX)?;
        }
        Ok(())
    }

    /// Checks that nodes have dropped their old rumors. Near the end of a run, no rumors are sent
    /// for five seconds. Then each node sends one last rumor. All earlier rumors have expired by
    /// then. The check allows two stored rumors per sender: the last rumor, and a possible
    /// refutation.
    fn end(&mut self, world: &World, _: &Truth) -> Result<(), String> {
        for host in world.hosts() {
            if let Some(peer) = host.peer() {
                let holds = peer.holdings();
                within(
                    "rumors after silence",
                    holds.rumors,
                    2 * world.hosts().len(),
                )?;
            }
        }
        Ok(())
    }
}

fn within(what: &str, got: usize, max: usize) -> Result<(), String> {
    if got > max {
        return Err(format!("{got} {what}, at most {max}"));
    }
    Ok(())
}
