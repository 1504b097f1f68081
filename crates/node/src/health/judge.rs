//! Judge: the pure function from facts to conditions.
//!
//! An unready node gets no requests, and it stops a rolling restart. So a fault that all nodes
//! share makes a node unready only if the next restart would do harm. If NOSPACE made nodes
//! unready, no client could reach the cluster to delete anything.

use std::cmp::Reverse;
use std::time::Duration;

use dui_disk::SPARE_BYTES;
use dui_flow::peer_port::Fill;
use dui_kv::consul::SESSIONS_MAX;

use super::condition::Severity::{Critical, Info, Warning};
use super::condition::{Condition, Kind, Severity, StoreUse};
use super::facts::{Facts, Log, Past, Replica, Seat, Shared};
use crate::managers::Copies;
use crate::service::top::pressure::{Pressure, in_words};

/// For how long a node that was ready stays ready during an election.
pub(super) const GRACE: Duration = Duration::from_secs(3);
/// After this time without an answer from a majority, a leader has lost its quorum.
pub(super) const DESERTED: Duration = Duration::from_secs(2);
/// After this time, a disk operation counts as stuck.
pub(super) const STUCK: Duration = Duration::from_secs(5);
/// After this time, a node that is still starting deserves a warning.
const SLOW_START: Duration = Duration::from_secs(30);
/// With less free space, even one large record does not fit.
const FULL_BYTES: u64 = 1 << 20;
/// Any disk has a slow moment.
const SLOW_SYNCS_MIN: u32 = 3;
const CERTIFICATE_NOTICE: Duration = Duration::from_secs(7 * 86_400);

/// The conditions of a node, the most severe one first.
pub(super) fn judge(facts: &Facts, past: &Past) -> Vec<Condition> {
    // Causes come before their effects, and the sort is stable.
    let mut found = Vec::new();
    found.extend(disk(facts));
    if past.slow_syncs >= SLOW_SYNCS_MIN {
        let cause = format!("a sync of the managers' log takes {:.1?}", facts.last_sync);
        found.push(Kind::DiskSlow.of(Warning, cause));
    }
    found.extend(clocks(facts));
    let Copies { rivalry, rewind } = &facts.cluster.copies;
    found.extend(rivalry.iter().map(|it| Kind::TwoClusters.of(Critical, it)));
    found.extend(rewind.iter().map(|it| Kind::LogWentBack.of(Critical, it)));
    found.extend(log(facts, past));
    found.extend(leader(facts, past));
    found.extend(seat(facts, past));
    found.extend(few_voters(facts, past));
    found.extend(
        facts
            .zone
            .iter()
            .map(|it| Kind::ZoneHoldsQuorum.of(it.0, &it.1)),
    );
    found.extend(life(facts, past));
    if let Some(own) = &facts.replica {
        found.extend(space(own, &facts.pressure));
        found.extend(clients(&facts.pressure));
        found.extend(replica(own));
    }
    if facts.cluster.lacks_api {
        let cause = "the leader is embedded in a program without the API, so requests through older nodes can fail, and etcd's status of a worker lacks figures";
        found.push(Kind::LeaderWithoutApi.of(Info, cause));
    }
    found.extend(shared(&facts.shared));
    found.extend(peer_port(facts.peer_port));
    found.extend(facts.certificate_left.and_then(certificate));
    found.extend(
        facts
            .failures
            .iter()
            .map(|(kind, why)| failure(facts, *kind, why.join("; "))),
    );
    found.extend(detour(facts));
    if facts.is_starved {
        let cause = "this process is stopped most of the time, for more than 60 ms at once";
        found.push(Kind::HostStarved.of(Warning, cause));
    }
    if let count @ 1.. = facts.lagging.len() {
        let some = facts.lagging[..count.min(5)].join(", ");
        let cause =
            format!("the newest tokens or keys are missing on {count} of the members: {some}");
        found.push(Kind::TokensLag.of(Warning, cause));
    }
    for condition in &mut found {
        condition.node.clone_from(&facts.name);
    }
    found.sort_by_key(|it| Reverse(it.severity));
    found
}

fn failure(facts: &Facts, kind: Kind, cause: String) -> Condition {
    let found = match kind {
        Kind::NotRenewed if facts.has_expired => kind.of(
            Critical,
            format!("the certificate of the client port has expired: {cause}"),
        ),
        _ => kind.of(Warning, cause),
    };
    match kind {
        Kind::NotRenewed if facts.cluster.leaderless.is_some() => found.advising(
            "start the managers, and let this node reach their client ports; it then renews by \
             itself. If they all have new addresses, see docs/troubleshooting.md",
        ),
        _ => found,
    }
}

fn detour(facts: &Facts) -> Option<Condition> {
    let (leader, via) = facts
        .detour
        .as_ref()
        .filter(|_| facts.cluster.leaderless.is_none())?;
    let (severity, effect) = match via {
        Some(via) => (Warning, format!("so requests go through {via}")),
        None => (Critical, "and no other voter relays".into()),
    };
    let cause = format!(
        "the link between {} and the leader {leader} fails, {effect}",
        facts.name
    );
    Some(Kind::LinkBroken.of(severity, cause))
}

fn clocks(facts: &Facts) -> Option<Condition> {
    let first = facts.kept_out_by_clock.first()?;
    let others = match facts.kept_out_by_clock.len() - 1 {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    let cause = format!(
        "this node refuses the node at {first}{others}: either this clock is more than a day \
         behind, or theirs is ahead"
    );
    Some(Kind::ClocksApart.of(Warning, cause))
}

fn peer_port(
    Fill {
        busy,
        total,
        has_refused,
    }: Fill,
) -> Option<Condition> {
    let used = format!("other nodes use {busy} of the {total} streams of the peer port");
    match has_refused {
        true => Some(Kind::PeerPortFull.of(Critical, used + ", and further ones were refused")),
        false => (busy > total / 3 * 2).then(|| Kind::PeerPortFull.of(Warning, used)),
    }
}

fn life(facts: &Facts, past: &Past) -> Option<Condition> {
    let found = if facts.leaving {
        Kind::Leaving.of(Info, "the node is leaving")
    } else if facts.searching {
        let cause = "the node has found no peer yet and is still in its first discovery window";
        Kind::Starting.of(Info, cause)
    } else if facts.shared.syncing {
        let cause = "the node has not yet fetched the shared entries from a peer";
        Kind::SyncingShared.of(of_start(past), cause)
    } else {
        return None;
    };
    Some(found.unready())
}

fn disk(facts: &Facts) -> Option<Condition> {
    if let Some(waited) = facts.disk.hangs {
        let cause = format!(
            "the disk of the data directory has not answered for {} s",
            waited.as_secs()
        );
        return Some(Kind::DiskHangs.of(Critical, cause).unready());
    }
    let free = facts.disk.free_bytes.filter(|free| *free < SPARE_BYTES)?;
    let cause = format!("the disk of the data directory has {} free", mib(free));
    if free >= FULL_BYTES {
        return Some(Kind::DiskFull.of(Warning, cause));
    }
    // The log looks well until its next record. NOSPACE keeps the store from filling its own
    // disk, so other files have filled it, and deleting entries is not the cure.
    Some(
        Kind::DiskFull
            .of(Critical, cause)
            .unready_if(facts.seat == Seat::Voter),
    )
}

fn log(facts: &Facts, past: &Past) -> Option<Condition> {
    let found = match &facts.log {
        Log::Damaged(why) => Kind::LogDamaged.of(Critical, why),
        Log::Newer(why) => Kind::LogNewer.of(Critical, why),
        Log::Failed(why) => Kind::LogFailed.of(Critical, why),
        Log::Diverged => Kind::Diverged.of(
            Critical,
            "this manager's state differs from that of the others",
        ),
        Log::Repairing => {
            Kind::Repairing.of(Warning, "this manager replaces its bad copy of the log")
        }
        _ => return lag(facts, past),
    };
    Some(found.unready())
}

/// Finds out why a voter with a sound log is not level with the leader.
fn lag(facts: &Facts, past: &Past) -> Option<Condition> {
    if facts.seat != Seat::Voter || facts.leaving || facts.disk.hangs.is_some() {
        return None;
    }
    let found = match facts.log {
        Log::Closed => Kind::Loading.of(Warning, "this manager loads and checks its log"),
        Log::Behind(records) => {
            let cause = format!("this voter is {records} records behind the leader");
            Kind::CatchingUp.of(Warning, cause)
        }
        Log::Stalled => {
            let cause = "no majority stores the records of this leader";
            Kind::WritesStalled
                .of(Critical, cause)
                .blaming(busiest(&facts.pressure))
        }
        Log::Unled if facts.cluster.leaderless.is_none() => {
            Kind::NotFollowing.of(Critical, "this voter gets no records from the leader")
        }
        _ => return None,
    };
    Some(with_grace(found.unready(), past))
}

fn leader(facts: &Facts, past: &Past) -> Option<Condition> {
    let cluster = &facts.cluster;
    let (voters, down) = (cluster.voters, cluster.down.join(", "));
    let alive = voters - cluster.down.len();
    // Other nodes stay ready without a leader, because members and shared entries still work.
    let needs_leader = facts.seat == Seat::Voter || cluster.expect.is_some();
    let cause = match &cluster.leaderless {
        _ if facts.leaving => return None,
        // A node that has just started might not know all members yet.
        None if down.is_empty() || past.uptime < GRACE => return None,
        None => {
            let found = Kind::VoterDown.of(Warning, format!("voters are missing: {down}"));
            return Some(match cluster.forgotten == cluster.down.len() {
                true => found.advising(
                    "add a manager in place of each that was forgotten, and start the others",
                ),
                false => found,
            });
        }
        Some(_) if voters > 0 && alive <= voters / 2 => {
            format!("{alive} of the {voters} managers that vote are alive; missing: {down}")
        }
        // A manager whose disk hangs cannot even store the vote for its successor.
        Some(_) if facts.disk.hangs.is_some() => return None,
        Some(_) if cluster.deserted => "this manager led, but no majority answers it".into(),
        Some(why) => {
            // A cluster can run without managers on purpose.
            let severity = if needs_leader || voters > 0 {
                Critical
            } else {
                Info
            };
            let found = Kind::NoLeader.of(severity, format!("the node knows no leader: {why}"));
            return Some(with_grace(found.unready_if(needs_leader), past));
        }
    };
    let is_sure = past.has_served || past.unsettled >= GRACE;
    let severity = if is_sure { Critical } else { Info };
    let found = Kind::NoQuorum.of(severity, cause).unready_if(needs_leader);
    Some(match alive > voters / 2 {
        true => {
            found.advising("most voters are alive: check their conditions, and the links to them")
        }
        false => found,
    })
}

/// Within this time, the members notice that a host has vanished.
const DETECTION: Duration = Duration::from_secs(15);

/// A manager that comes back with a new id or a new log has no vote at first. If it were ready,
/// a rolling restart would stop the second of three voters.
fn seat(facts: &Facts, past: &Past) -> Option<Condition> {
    let cluster = &facts.cluster;
    // The voter that this manager replaces counts as alive until its failure is detected.
    let is_early = facts.seat == Seat::StandBy && past.uptime < DETECTION;
    let (voters, down) = (
        cluster.voters,
        cluster
            .down
            .len()
            .max(usize::from(is_early && cluster.has_namesake)),
    );
    if past.has_served && !is_early || voters == 0 || facts.log.is_faulty() {
        return None;
    }
    let has_no_spare = down > 0 && voters - down <= voters / 2 + 1;
    let is_short = !facts.disk.exists && voters < cluster.expect.unwrap_or(0) as usize;
    let cause = match facts.seat {
        Seat::Learner => "this manager receives the log, and does not vote yet".into(),
        Seat::StandBy if has_no_spare || is_short || voters.is_multiple_of(2) => {
            format!(
                "this manager does not vote yet, and only {} others do",
                voters - down
            )
        }
        _ => return None,
    };
    Some(Kind::Joining.of(of_start(past), cause).unready())
}

/// A manager that has just started may be the one that is missing.
fn few_voters(facts: &Facts, past: &Past) -> Option<Condition> {
    let cluster = &facts.cluster;
    if cluster.expect <= Some(1)
        && cluster.voters == 1
        && cluster.voters_max > 1
        && !cluster.demoted.is_empty()
    {
        let names = cluster.demoted.join(", ");
        let cause =
            format!("only one manager votes, so the cluster survives no failure; demoted: {names}");
        return Some(Kind::FewVoters.of(Warning, cause));
    }
    let (voters, expect) = (cluster.voters, cluster.expect? as usize);
    // The leader keeps the number of voters odd.
    let wanted = expect.min(cluster.voters_max);
    let is_short = voters > 0 && voters.div_ceil(2) < wanted.div_ceil(2);
    let is_known = past.uptime >= GRACE && !facts.leaving;
    let survived = match voters.saturating_sub(1) / 2 {
        0 => "no failure".into(),
        1 => "one failure".into(),
        count => format!("{count} failures"),
    };
    let cause = format!(
        "only {voters} of the {expect} expected managers can vote, so the cluster survives {survived}"
    );
    (is_short && is_known).then(|| Kind::FewVoters.of(Warning, cause))
}

fn space(own: &Replica, pressure: &Pressure) -> Option<Condition> {
    let StoreUse { bytes, quota_bytes } = own.store;
    let mut cause = format!(
        "the consistent entries use {} of {}",
        mib(bytes),
        mib(quota_bytes)
    );
    if quota_bytes < own.wanted_quota_bytes {
        cause += " (a voter's disk or the leader's setting lowers the quota)";
    }
    let found = if own.alarm {
        Kind::NoSpace.of(Critical, format!("the alarm NOSPACE refuses puts; {cause}"))
    } else if is_nearly_full((bytes, quota_bytes)) {
        Kind::StoreNearlyFull.of(Warning, cause)
    } else {
        return None;
    };
    Some(found.blaming(pressure.largest.clone()))
}

fn clients(pressure: &Pressure) -> Vec<Condition> {
    let mut found = Vec::new();
    if is_nearly_full((pressure.sessions, SESSIONS_MAX as u64)) {
        let cause = format!(
            "{} of {SESSIONS_MAX} sessions are in use",
            pressure.sessions
        );
        let top = pressure.most_sessions.as_ref().map(in_words);
        found.push(Kind::SessionsNearlyFull.of(Warning, cause).blaming(top));
    }
    if let Some((name, bytes, quota)) = &pressure.fullest
        && is_nearly_full((*bytes, *quota))
    {
        let cause = format!("a token uses {} % of its quota", bytes * 100 / quota);
        let top = Some(format!("the token {name}"));
        found.push(Kind::TokenNearlyFull.of(Warning, cause).blaming(top));
    }
    if pressure.is_crowded {
        let cause = "some writes wait more than a second for their turn";
        found.push(
            Kind::WritesQueued
                .of(Info, cause)
                .blaming(busiest(pressure)),
        );
    }
    found
}

fn busiest(pressure: &Pressure) -> Option<String> {
    pressure.busiest.as_ref().map(in_words)
}

fn replica(own: &Replica) -> Vec<Condition> {
    let mut found = Vec::new();
    if !own.disputed_by.is_empty() {
        let names = own.disputed_by.join(", ");
        let cause = format!("the state of {names} differs, and no majority says which is right");
        found.push(Kind::CopiesDiffer.of(Critical, cause));
    }
    if let Some(why) = &own.snapshot_error {
        let cause = format!("the log grows, because no snapshot can be saved: {why}");
        found.push(Kind::SnapshotFailing.of(Warning, cause));
    }
    if !own.held_back_by.is_empty() {
        let (version, names) = (own.version, own.held_back_by.join(", "));
        let cause = format!("the cluster version stays at {version} because of {names}");
        found.push(Kind::VersionHeldBack.of(Info, cause));
    }
    if !own.held_by.is_empty() {
        let (version, names) = (own.version, own.held_by.join(", "));
        let cause = format!("--hold-version on {names} keeps the cluster version at {version}");
        found.push(Kind::VersionHeld.of(Info, cause));
    }
    found
}

fn shared(shared: &Shared) -> Vec<Condition> {
    let mut found = Vec::new();
    if let Some(why) = &shared.write_error {
        let cause = format!("shared entries cannot be stored in {why}");
        found.push(Kind::SharedNotStored.of(Critical, cause));
    }
    let budgets = [
        ("shared entries", shared.value_bytes),
        ("tombstones", shared.tombstone_bytes),
    ];
    if let Some((what, (used, most))) = budgets.into_iter().find(|it| is_nearly_full(it.1)) {
        let cause = format!("{what} use {} of {}", mib(used), mib(most));
        found.push(Kind::SharedFull.of(Warning, cause));
    }
    if shared.parted > 0 {
        let cause = format!(
            "after a long time without contact, this node exchanges no shared entries with {} of \
             the members",
            shared.parted
        );
        found.push(Kind::SharedParted.of(Warning, cause));
    }
    if let Some(ahead) = shared.clock_ahead {
        let cause = format!(
            "shared writes are refused, because the clock is {} s ahead",
            ahead.as_secs()
        );
        found.push(Kind::ClockAhead.of(Critical, cause));
    }
    found
}

fn certificate(left: Duration) -> Option<Condition> {
    let what = "the certificate of the client port";
    if left.is_zero() {
        return Some(Kind::CertificateExpired.of(Critical, format!("{what} has expired")));
    }
    let cause = format!("{what} expires within {} h", left.as_secs() / 3_600 + 1);
    (left < CERTIFICATE_NOTICE).then(|| Kind::CertificateExpiring.of(Warning, cause))
}

/// Softens a condition that every election causes for a moment. A restarted voter gets no grace
/// for its readiness: it must first prove that it follows the leader.
fn with_grace(mut condition: Condition, past: &Past) -> Condition {
    if past.unsettled < GRACE {
        condition.severity = Info;
        let is_trusted = past.is_new && !condition.is_any(&[Kind::CatchingUp]);
        condition.unready &= !past.has_served && !is_trusted;
    }
    condition
}

fn of_start(past: &Past) -> Severity {
    if past.uptime < SLOW_START {
        Info
    } else {
        Warning
    }
}

pub(crate) fn is_nearly_full((used, most): (u64, u64)) -> bool {
    used > most - most / 5
}

fn mib(bytes: u64) -> String {
    format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20))
}
