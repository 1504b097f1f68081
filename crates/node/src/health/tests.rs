//! Tests of the health model, with facts and times that the tests make up.

use std::time::Duration;

use super::condition::{CONDITIONS, Kind, StoreUse};
use super::facts::{Facts, Log, Replica, Seat};
use super::memory::{Change, Memory};
use crate::Consumer;
use crate::service::top::pressure::Pressure;

/// A node that was started with `--expect` or with a log.
struct Patient {
    facts: Facts,
    memory: Memory,
    now: Duration,
    log: Vec<String>,
}

impl Patient {
    fn new(seat: Seat) -> Self {
        let mut facts = Facts {
            seat,
            ..Facts::default()
        };
        facts.cluster.voters = 3;
        facts.disk.exists = true;
        let now = Duration::ZERO;
        Self {
            facts,
            memory: Memory::new(now, false),
            now,
            log: Vec::new(),
        }
    }

    fn ready_voter() -> Self {
        let mut ann = Self::new(Seat::Voter);
        ann.facts.log = Log::Fit;
        assert_eq!(ann.after(60), "ready");
        ann
    }

    fn fail(&mut self, kind: Kind) {
        self.facts.failures.insert(kind, vec!["why".into()]);
    }

    fn remedies(&mut self) -> String {
        let (health, _) = self.memory.assess(self.now, &self.facts);
        health.conditions.into_iter().map(|it| it.remedy).collect()
    }

    fn replica(&mut self) -> &mut Replica {
        self.facts.replica.get_or_insert(Replica {
            store: StoreUse {
                bytes: 0,
                quota_bytes: 100,
            },
            wanted_quota_bytes: 100,
            alarm: false,
            version: 1,
            held_back_by: Vec::new(),
            held_by: Vec::new(),
            disputed_by: Vec::new(),
            snapshot_error: None,
        })
    }

    /// The readiness and the names of the conditions, some seconds later.
    fn after(&mut self, secs: u64) -> String {
        self.now += Duration::from_secs(secs);
        let (health, changes) = self.memory.assess(self.now, &self.facts);
        self.log
            .extend(changes.into_iter().map(|change| match change {
                Change::Began(it) => format!("+{}", it.name),
                Change::Ended(name, lasted) => format!("-{name} {lasted:?}"),
            }));
        let mut words = vec![if health.ready { "ready" } else { "unready" }];
        words.extend(health.conditions.iter().map(|it| it.name.as_str()));
        words.join(" ")
    }
}

#[test]
fn a_restarted_voter_is_ready_only_when_it_is_level_with_the_leader() {
    let mut ann = Patient::new(Seat::Voter);
    for (log, told) in [
        (Log::Closed, "unready loading"),
        (Log::Unled, "unready not_following"),
        (Log::Behind(60), "unready catching_up"),
        (Log::Stalled, "unready writes_stalled"),
        (Log::Fit, "ready"),
    ] {
        ann.facts.log = log;
        assert_eq!(ann.after(0), told);
    }
    assert_eq!(ann.log, [""; 0]);
}

#[test]
fn a_short_election_changes_neither_readiness_nor_log_but_a_long_one_does() {
    let mut ann = Patient::ready_voter();
    for (secs, told) in [
        (2, "ready no_leader"),
        (2, "ready no_leader"),
        (3, "unready no_leader"),
    ] {
        ann.facts.cluster.leaderless = Some("electing".into());
        assert_eq!(ann.after(1), "ready no_leader");
        assert_eq!(ann.after(secs), told);
        assert_eq!(ann.after(0), told);
        ann.facts.cluster.leaderless = None;
        assert_eq!(ann.after(1), "ready");
    }
    assert_eq!(ann.log, ["+no_leader", "-no_leader 4s"]);
}

#[test]
fn a_voter_that_was_paused_gets_no_grace() {
    let mut ann = Patient::ready_voter();
    (ann.facts.log, ann.facts.unfollowed) = (Log::Unled, Duration::from_secs(20));
    assert_eq!(ann.after(20), "unready not_following");
    ann.facts.log = Log::Behind(9);
    assert_eq!(ann.after(0), "unready catching_up");
    ann.after(1);
    assert_eq!(ann.log, ["+catching_up"], "a short step has no line");
}

#[test]
fn after_a_fault_of_its_log_a_manager_is_unready_until_it_votes_again() {
    for (log, name) in [
        (Log::Damaged("a bit".into()), "log_damaged"),
        (Log::Newer("format 9".into()), "log_newer"),
        (Log::Failed("EIO".into()), "log_failed"),
        (Log::Diverged, "diverged"),
        (Log::Repairing, "repairing"),
    ] {
        let mut ann = Patient::ready_voter();
        ann.facts.log = log;
        assert_eq!(ann.after(0), format!("unready {name}"));
        (ann.facts.log, ann.facts.cluster.voters) = (Log::Fit, 2);
        for seat in [Seat::StandBy, Seat::Learner] {
            ann.facts.seat = seat;
            assert_eq!(ann.after(0), "unready joining");
        }
        ann.facts.seat = Seat::Voter;
        assert_eq!(ann.after(0), "ready");
    }
}

#[test]
fn without_a_quorum_voters_are_unready_and_workers_go_on() {
    for (seat, expect, told) in [
        (Seat::Voter, None, "unready no_quorum"),
        (Seat::StandBy, Some(3), "unready no_quorum"),
        (Seat::StandBy, None, "ready no_quorum"),
        (Seat::Worker, None, "ready no_quorum"),
    ] {
        let mut ann = Patient::ready_voter();
        (ann.facts.seat, ann.facts.cluster.expect) = (seat, expect);
        ann.facts.cluster.down.push("bo".into());
        assert_eq!(ann.after(1), "ready voter_down");
        ann.facts.cluster.down.push("cy".into());
        ann.facts.cluster.leaderless = Some(String::new());
        assert_eq!(ann.after(0), told);
    }
}

#[test]
fn a_new_manager_is_ready_when_it_votes_or_enough_others_vote() {
    for (has_disk, voters, down, told) in [
        (true, 1, 0, "ready"),
        (false, 1, 0, "unready joining"),
        (false, 2, 0, "unready joining"),
        (false, 3, 0, "ready"),
        (true, 3, 1, "unready joining"),
        (true, 5, 1, "ready"),
    ] {
        let mut ann = Patient::new(Seat::StandBy);
        ann.facts.disk.exists = has_disk;
        let cluster = &mut ann.facts.cluster;
        (cluster.expect, cluster.voters) = (Some(3), voters);
        cluster.down = vec!["bo".into(); down];
        assert_eq!(ann.after(0), told, "{has_disk} {voters} {down}");
    }
}

#[test]
fn a_log_that_opens_again_on_a_full_disk_does_not_make_its_voter_ready() {
    let mut ann = Patient::ready_voter();
    ann.facts.disk.free_bytes = Some(4 << 20);
    assert_eq!(ann.after(1), "ready disk_full", "deletes still work");
    ann.facts.disk.free_bytes = Some(0);
    ann.facts.log = Log::Failed("no space".into());
    assert_eq!(ann.after(1), "unready disk_full log_failed");
    ann.facts.log = Log::Fit;
    assert_eq!(ann.after(10), "unready disk_full");
    ann.facts.disk.free_bytes = Some(1 << 30);
    assert_eq!(ann.after(1), "ready");
}

#[test]
fn what_all_nodes_can_have_at_once_leaves_them_ready() {
    let check = |name: &str, change: fn(&mut Patient)| {
        let mut ann = Patient::ready_voter();
        change(&mut ann);
        assert_eq!(ann.after(9), format!("ready {name}"));
    };
    check("leader_without_api", |it| it.facts.cluster.lacks_api = true);
    check("two_clusters", |it| {
        it.facts.cluster.copies.rivalry = Some("two".into())
    });
    check("log_went_back", |it| {
        it.facts.cluster.copies.rewind = Some("back".into())
    });
    check("few_voters", |it| {
        (it.facts.cluster.expect, it.facts.cluster.voters_max) = (Some(5), 5)
    });
    check("peer_port_full", |it| it.facts.peer_port.has_refused = true);
    check("peer_port_full", |it| {
        (it.facts.peer_port.busy, it.facts.peer_port.total) = (21, 32)
    });
    check("not_renewed", |it| it.fail(Kind::NotRenewed));
    check("zone_holds_quorum", |it| {
        it.facts.zone = Some((super::Severity::Warning, "a".into()))
    });
    check("tokens_lag", |it| it.facts.lagging.push("bo".into()));
    check("file_not_in_use", |it| it.fail(Kind::FileNotInUse));
    check("nospace", |it| it.replica().alarm = true);
    check("store_nearly_full", |it| it.replica().store.bytes = 81);
    check("snapshot_failing", |it| {
        it.replica().snapshot_error = Some("full".into())
    });
    check("copies_differ", |it| {
        it.replica().disputed_by.push("bo".into())
    });
    check("version_held", |it| it.replica().held_by.push("bo".into()));
    check("version_held_back", |it| {
        it.replica().held_back_by.push("bo".into())
    });
    check("shared_full", |it| it.facts.shared.value_bytes = (9, 10));
    check("shared_full", |it| {
        it.facts.shared.tombstone_bytes = (9, 10)
    });
    check("shared_not_stored", |it| {
        it.facts.shared.write_error = Some("full".into())
    });
    check("sessions_nearly_full", |it| {
        it.replica();
        it.facts.pressure.sessions = 80_001
    });
    check("token_nearly_full", |it| {
        it.replica();
        it.facts.pressure.fullest = Some(("batch".into(), 9, 10))
    });
    check("shared_parted", |it| it.facts.shared.parted = 1);
    check("clock_ahead", |it| {
        it.facts.shared.clock_ahead = Some(it.now)
    });
    check("clocks_apart", |it| {
        it.facts.kept_out_by_clock = vec![([10, 0, 0, 2], 7781).into()]
    });
    check("certificate_expiring", |it| {
        it.facts.certificate_left = Some(it.now)
    });
    check("certificate_expired", |it| {
        it.facts.certificate_left = Some(Duration::ZERO)
    });
}

#[test]
fn the_name_of_a_client_is_private_whatever_it_contains() {
    const NAME: &str = "secret; top: secret";
    let mut ann = Patient::ready_voter();
    ann.facts.log = Log::Stalled;
    ann.replica().store.bytes = 81;
    ann.facts.pressure = Pressure {
        sessions: 80_001,
        most_sessions: Some(Consumer::Named(NAME.into())),
        largest: Some(NAME.into()),
        fullest: Some((NAME.into(), 9, 10)),
        is_crowded: true,
        busiest: Some(Consumer::Named(NAME.into())),
    };
    for alarm in [false, true] {
        ann.replica().alarm = alarm;
        let (health, _) = ann.memory.assess(ann.now, &ann.facts);
        let anonymous = health.clone().anonymous().conditions;
        assert_eq!(anonymous.len(), 5);
        for (whole, public) in health.conditions.iter().zip(anonymous) {
            assert!(whole.cause.contains(NAME), "{whole}");
            assert!(!format!("{public:?}").contains("secret"), "{public:?}");
            // An older node and a bug report cut the text.
            assert_eq!(whole.cause.split("; top: ").next(), Some(&*public.cause));
        }
    }
}

#[test]
fn a_cause_without_a_private_part_is_never_cut() {
    let mut ann = Patient::ready_voter();
    ann.facts.log = Log::Failed("/data; top: 1 is read-only".into());
    let (health, _) = ann.memory.assess(ann.now, &ann.facts);
    assert_eq!(
        health.anonymous().conditions[0].cause,
        "/data; top: 1 is read-only"
    );
}

#[test]
fn voters_are_few_only_if_the_leader_would_take_more() {
    for (expect, voters_max, voters, said) in [
        (3, 5, 1, "ready few_voters"),
        (4, 5, 3, "ready"),
        (7, 5, 5, "ready"),
        (7, 7, 5, "ready few_voters"),
    ] {
        let mut ann = Patient::ready_voter();
        let cluster = &mut ann.facts.cluster;
        (cluster.expect, cluster.voters_max, cluster.voters) = (Some(expect), voters_max, voters);
        assert_eq!(ann.after(1), said, "{voters} of {expect}");
    }
}

#[test]
fn the_manual_lists_every_condition() {
    let page = include_str!("../../testdata/health.md");
    let table = page.lines().skip_while(|line| *line != "## Conditions");
    let names = table.filter_map(|line| Some(line.strip_prefix("| `")?.split_once('`')?.0));
    assert_eq!(names.collect::<Vec<_>>(), CONDITIONS);
}

#[test]
fn a_condition_of_the_api_has_no_metric_and_its_remedy_names_its_subject() {
    for (kind, remedy) in [
        (
            Kind::MembersFailed,
            "start it again. If it is gone for good, run \"dui forget web\"",
        ),
        (Kind::ServiceDown, "\"dui services web\" says why"),
    ] {
        assert!(!CONDITIONS.contains(&kind.name()));
        assert_eq!(
            kind.of(super::Severity::Warning, "why").about("web").remedy,
            remedy
        );
    }
}

#[test]
fn a_manager_is_not_ready_beside_the_voter_that_it_replaces() {
    let mut ann = Patient::new(Seat::StandBy);
    (ann.facts.cluster.voters, ann.facts.cluster.has_namesake) = (3, true);
    assert_eq!(ann.after(0), "unready joining");
    // Under another name, it learns this only when that voter has failed.
    ann.facts.cluster.has_namesake = false;
    assert_eq!(ann.after(0), "ready");
    ann.facts.cluster.down.push("bo".into());
    assert_eq!(ann.after(0), "unready joining");
}

#[test]
fn no_remedy_is_harmful_or_impossible() {
    let mut ann = Patient::ready_voter();
    ann.facts.cluster.down.push("bo".into());
    ann.fail(Kind::NotRenewed);
    assert!(
        ["dui forget", "dui invite"]
            .iter()
            .all(|it| ann.remedies().contains(it))
    );
    ann.facts.cluster.forgotten = 1;
    assert!(!ann.remedies().contains("dui forget"));
    (ann.facts.cluster.leaderless, ann.facts.cluster.deserted) = (Some("why".into()), true);
    assert_eq!(ann.after(9), "unready no_quorum not_renewed");
    assert!(
        !["recover", "dui invite"]
            .iter()
            .any(|it| ann.remedies().contains(it))
    );
    ann.facts.disk.hangs = Some(ann.now);
    assert_eq!(ann.after(1), "unready disk_hangs not_renewed");
}

#[test]
fn only_recent_slow_syncs_in_a_row_are_a_condition() {
    let mut ann = Patient::ready_voter();
    for ms in [2_001, 2_002, 3, 2_004, 2_004, 2_005, 2_006] {
        assert_eq!(ann.after(1), "ready");
        ann.facts.last_sync = Duration::from_millis(ms);
    }
    assert_eq!([ann.after(1), ann.after(31)], ["ready disk_slow", "ready"]);
}
