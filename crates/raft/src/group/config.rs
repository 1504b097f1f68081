//! Config: the settings of the Raft library.

use dui_managers::election_timeout::ElectionTimeout;
use openraft::{Config, SnapshotPolicy};

/// The time between two heartbeats, in ms. It is also the timeout of a heartbeat request.
const HEARTBEAT_MS: u64 = 300;
/// How long a snapshot transfer waits for the next response, in ms. It is long, because the
/// receiver answers the last part only when the snapshot is on disk.
const SNAPSHOT_MS: u64 = 10_000;
/// The maximum number of log records in one append request. The request's size in bytes is limited
/// separately.
const PAYLOAD_MAX: u64 = 256;
/// The capacity of the queue for batches of log records that are not applied yet. The queue grows
/// until the state has been loaded. If this queue is full, openraft no longer answers other
/// managers.
const BATCHES_MAX: u64 = 1 << 16;

pub(super) fn config(election_timeout: ElectionTimeout) -> Config {
    Config {
        cluster_name: "dui".into(),
        heartbeat_interval: HEARTBEAT_MS,
        election_timeout_min: election_timeout.min_ms(),
        election_timeout_max: election_timeout.max_ms(),
        install_snapshot_timeout: SNAPSHOT_MS,
        max_payload_entries: PAYLOAD_MAX,
        state_machine_channel_size: Some(BATCHES_MAX),
        // Turn off openraft's own snapshot policy. Instead, the module `compaction` decides when to
        // make a snapshot. Unlike openraft, that module also limits the size of the log in bytes.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        enable_pre_vote: Some(true),
        // A repaired manager comes back with an empty log. See `repair` for why that is safe.
        allow_log_reversion: Some(true),
        // `Group::update_campaigning` turns elections on.
        enable_elect: false,
        // Otherwise a restarted leader would campaign at once, whatever `enable_elect` says.
        enable_leader_restore: Some(false),
        // The pauses between attempts to reach a follower are short. So a follower gets the missing
        // records soon after it becomes reachable again.
        backoff: Some("50ms 100ms ...500ms".into()),
        ..Config::default()
    }
}
