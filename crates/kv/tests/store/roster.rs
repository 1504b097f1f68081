//! Roster: the rules for tokens, invitations and hosts.

use dui_kv::roster::{
    Edit, Host, Invitation, Patch, Standing, Target, Token, Visit, World, keys_at,
};
use dui_kv::{Command, Loading, Store};

#[derive(Clone, Default)]
struct Leader {
    store: Store,
    now_ms: u64,
}

fn host(id: &str) -> Host {
    Host {
        id: id.into(),
        name: id.into(),
        ip: id.into(),
        ..Host::default()
    }
}

impl Leader {
    fn founded() -> Self {
        let (mut leader, host) = (
            Self::default(),
            Host {
                is_manager: true,
                ..host("first")
            },
        );
        leader
            .returns(&Standing {
                host,
                ..Standing::default()
            })
            .unwrap();
        leader.invite("any", None);
        leader
    }

    fn apply(&mut self, patch: &Patch) -> bool {
        self.store
            .apply(&Command {
                now_ms: 0,
                change: Some(patch.to_change()),
            })
            .is_ok()
    }

    /// Also checks that a snapshot has the whole roster.
    fn edit(&mut self, edit: Edit) -> Result<(), String> {
        let decided = self.store.roster().decide(
            &edit,
            &World {
                now_ms: self.now_ms,
                is_live: &|node| node == "live",
                forgotten: &[],
            },
        );
        if let Some(patch) = decided.map_err(|it| format!("{}: {}", it.code, it.why))? {
            assert!(self.apply(&patch) && !self.apply(&patch));
        }
        let mut loading = Loading::default();
        self.store
            .snapshot()
            .for_each(|part| loading.read(&part).unwrap());
        assert_eq!(loading.finish().unwrap().roster(), self.store.roster());
        Ok(())
    }

    fn invite(&mut self, id: &str, uses_max: Option<u32>) {
        self.edit(Edit::Invite(Invitation {
            id: id.into(),
            expires_ms: 100,
            uses_max,
            ..Invitation::default()
        }))
        .unwrap();
    }

    fn visit(&mut self, host: Host, standing: Option<Standing>) -> Result<Standing, String> {
        let id = host.id.clone();
        self.edit(Edit::Visit(Box::new(Visit {
            authority: "ours".into(),
            host,
            standing,
            ..Visit::default()
        })))?;
        Ok(self.store.roster().standing(&id).unwrap())
    }

    fn joins(&mut self, host: Host, invitation: &str) -> Result<Standing, String> {
        self.visit(
            Host {
                invitation: invitation.into(),
                ..host
            },
            None,
        )
    }

    fn returns(&mut self, standing: &Standing) -> Result<Standing, String> {
        self.visit(standing.host.clone(), Some(standing.clone()))
    }

    fn expel(&mut self, text: &str) -> Result<(), String> {
        self.edit(Edit::Expel(Target {
            text: text.into(),
            node: String::new(),
        }))
    }

    fn advance(&mut self, steps: u64) {
        for _ in 0..steps {
            self.edit(Edit::Advance(self.store.roster().rotation().step))
                .unwrap();
        }
    }
}

#[track_caller]
fn refused<T: std::fmt::Debug>(outcome: Result<T, String>, words: &str) {
    assert!(outcome.as_ref().unwrap_err().contains(words), "{outcome:?}");
}

#[test]
fn an_invitation_ends_in_three_ways_but_not_for_a_host_whose_answer_was_lost() {
    let mut leader = Leader::founded();
    leader.invite("once", Some(1));
    let ann = leader.joins(host("ann"), "once");
    refused(leader.joins(host("bo"), "once"), "used up");
    leader.now_ms = 100;
    refused(leader.joins(host("bo"), "any"), "expired");
    leader.edit(Edit::RevokeInvitation("any".into())).unwrap();
    refused(leader.joins(host("bo"), "any"), "revoked");
    let again = leader.joins(host("ann"), "once").unwrap();
    assert_eq!(again.revoked[0].id, "any");
    let revoked = Vec::new();
    assert_eq!(Standing { revoked, ..again }, ann.unwrap());
}

#[test]
fn a_host_takes_neither_the_node_of_another_nor_a_new_name() {
    let mut leader = Leader::founded();
    leader
        .joins(
            Host {
                node: "1".into(),
                ..host("ann")
            },
            "any",
        )
        .unwrap();
    let thief = leader
        .joins(
            Host {
                node: "2".into(),
                ..host("thief")
            },
            "any",
        )
        .unwrap();
    let lie = Host {
        node: "1".into(),
        name: "ann".into(),
        ..thief.host.clone()
    };
    assert_eq!(leader.visit(lie, Some(thief.clone())), Ok(thief));
}

#[test]
fn a_name_means_all_joins_of_one_host_but_never_two_hosts() {
    let mut leader = Leader::founded();
    let [old, wiped, other] = [("old", "a"), ("wiped", "a"), ("other", "b")].map(|(id, ip)| {
        leader
            .joins(
                Host {
                    name: "web".into(),
                    ip: ip.into(),
                    ..host(id)
                },
                "any",
            )
            .unwrap()
    });
    refused(leader.expel("web"), "other at b");
    leader.expel("other").and(leader.expel("web")).unwrap();
    for standing in [old, wiped, other] {
        refused(leader.returns(&standing), "expelled");
    }
    refused(leader.joins(host("again"), "any"), "revoked");
}

#[test]
fn a_name_never_means_both_a_dead_host_and_a_live_one_at_its_address() {
    let mut leader = Leader::founded();
    for node in ["dead", "live"] {
        let web = Host {
            name: "web".into(),
            ip: "a".into(),
            node: node.into(),
            ..host(node)
        };
        leader.joins(web, "any").unwrap();
    }
    refused(leader.expel("web"), "dead at a (down), live at a (alive)");
}

#[test]
fn an_expulsion_at_any_step_ends_with_a_key_that_the_host_never_had() {
    for steps in 0..=3 {
        let mut leader = Leader::founded();
        let [_, thief] = ["ann", "thief"].map(|it| leader.joins(host(it), "any").unwrap());
        leader.expel("ann").unwrap();
        leader.advance(steps);
        let known = keys_at(leader.returns(&thief).unwrap().step);
        leader.expel("thief").unwrap();
        leader.advance(9);
        leader.expel("thief").unwrap();
        let rotation = leader.store.roster().rotation();
        assert!(
            rotation.steps_left() == 0
                && keys_at(rotation.step).iter().all(|it| !known.contains(it))
        );
    }
}

#[test]
fn a_roster_from_a_backup_learns_of_later_hosts_and_expulsions() {
    let mut leader = Leader::founded();
    let thief = leader.joins(host("thief"), "any").unwrap();
    let mut restored = leader.clone();
    let late = leader.joins(host("late"), "any").unwrap();
    leader.expel("thief").unwrap();
    leader.advance(3);
    assert_eq!(
        restored
            .returns(&leader.returns(&late).unwrap())
            .unwrap()
            .step,
        3
    );
    refused(restored.returns(&thief), "expelled");
    refused(restored.joins(host("wiped"), "any"), "revoked");
}

#[test]
fn after_a_restore_no_expulsion_leads_to_a_key_of_the_lost_cluster() {
    for (has_witness, first, second) in [
        (false, "early", "thief"),
        (true, "early", "thief"),
        (true, "thief", "early"),
    ] {
        let mut lost = Leader::founded();
        let node = if has_witness { "live" } else { "" }.into();
        let witness = lost
            .joins(
                Host {
                    node,
                    ..host("ann")
                },
                "any",
            )
            .unwrap();
        let [_, thief] = ["early", "thief"].map(|it| lost.joins(host(it), "any").unwrap());
        let mut restored = lost.clone();
        lost.expel("early").unwrap();
        lost.advance(3);
        let [witness, thief] = [witness, thief].map(|it| lost.returns(&it).unwrap());

        let host = Host {
            is_manager: true,
            joined_ms: 50,
            ..host("heir")
        };
        restored
            .returns(&Standing {
                host,
                ..Standing::default()
            })
            .unwrap();
        restored.expel(first).and(restored.expel(second)).unwrap();
        restored.advance(3);
        if has_witness {
            restored.returns(&witness).unwrap();
        }
        let goal = restored.store.roster().rotation().goal;
        assert!(keys_at(goal) > keys_at(thief.step), "{has_witness}");
    }
}

#[test]
fn tokens_have_one_name_each_and_a_limit_until_they_expire() {
    let mut leader = Leader::default();
    let token = |name: &str, line: &str| {
        Edit::AddToken(Token {
            name: name.into(),
            line: line.repeat(600_000),
            created_ms: 0,
            expires_ms: Some(50),
        })
    };
    leader
        .edit(token("ci", "a"))
        .and(leader.edit(token("ci", "a")))
        .unwrap();
    refused(leader.edit(token("ci", "b")), "token_exists");
    refused(leader.edit(token("cd", "b")), "roster_full");
    leader.now_ms = 50;
    leader.edit(token("ci", "b")).unwrap();
    assert_eq!(
        leader.store.roster().token_list().tokens[0].expires_ms,
        Some(100)
    );
    refused(leader.expel("ann"), "own_files");
}

#[test]
fn a_clock_that_is_ahead_deletes_no_token_while_there_is_room() {
    let mut leader = Leader::default();
    let mut create = |now_ms, name: &str, life_ms| {
        leader.now_ms = now_ms;
        let token = Token {
            name: name.into(),
            line: "x".repeat(300_000),
            created_ms: 0,
            expires_ms: Some(life_ms),
        };
        leader.edit(Edit::AddToken(token)).unwrap();
        let tokens = &leader.store.roster().token_list().tokens;
        Vec::from_iter(tokens.iter().map(|it| it.name.clone()))
    };
    create(0, "long", 500);
    create(0, "short", 50);
    assert_eq!(create(9_000, "new", 50), ["long", "new", "short"]);
    assert_eq!(create(9_000, "newer", 50), ["long", "new", "newer"]);
    assert_eq!(create(700_000_000, "late", 50), ["late", "new", "newer"]);
    assert_eq!(create(1_400_000_000, "last", 50), ["last", "late"]);
}

#[test]
fn the_name_of_an_expelled_host_hides_no_member() {
    let mut leader = Leader::founded();
    let [_, thief] = ["ann", "thief"].map(|it| {
        leader
            .joins(
                Host {
                    node: it.into(),
                    ..host(it)
                },
                "any",
            )
            .unwrap()
    });
    let renamed = Edit::Expel(Target {
        text: "ann".into(),
        node: "thief".into(),
    });
    refused(leader.edit(renamed.clone()), "ambiguous_name");
    leader.expel("ann").and(leader.edit(renamed)).unwrap();
    refused(leader.returns(&thief), "expelled");
}

#[test]
fn a_restore_ends_all_invitations() {
    let (mut leader, host_of_restore) = (
        Leader::founded(),
        Host {
            is_manager: true,
            ..host("new")
        },
    );
    let standing = Some(Standing {
        host: host_of_restore.clone(),
        ..Standing::default()
    });
    let visit = Visit {
        first_invitation: None,
        authority: "ours".into(),
        host: host_of_restore,
        standing,
        has_restored: true,
        may_rename: false,
        seen_at: None,
    };
    leader.edit(Edit::Visit(visit.into())).unwrap();
    refused(leader.joins(host("thief"), "any"), "revoked");
}

#[test]
fn an_expulsion_gives_an_end_to_an_endless_invitation_that_a_restore_has_revoked() {
    let mut leader = Leader::founded();
    let endless = Invitation {
        id: "endless".into(),
        expires_ms: 7_258_118_400_000,
        ..Invitation::default()
    };
    leader.edit(Edit::Invite(endless)).unwrap();
    let honest = leader.joins(host("ann"), "endless").unwrap();
    leader.joins(host("thief"), "endless").unwrap();
    let mut restorer = Visit {
        authority: "ours".into(),
        has_restored: true,
        ..Visit::default()
    };
    (restorer.host.id, restorer.host.is_manager) = ("new".into(), true);
    restorer.standing.get_or_insert_default().host = restorer.host.clone();
    leader.edit(Edit::Visit(restorer.into())).unwrap();
    leader.now_ms = 50;
    leader.expel("thief").unwrap();
    let revoked = leader.returns(&honest).unwrap().revoked;
    let ended = revoked.iter().find(|it| it.id == "endless").unwrap();
    assert_eq!(ended.ended_ms, 50);
}

#[test]
fn new_secrets_end_all_hosts_and_the_tokens_of_administrators() {
    let mut leader = Leader::founded();
    for role in ["admin", "write"] {
        leader
            .edit(Edit::AddToken(Token {
                name: role.into(),
                line: format!("{role}:"),
                ..Token::default()
            }))
            .unwrap();
    }
    let standing = Some(Standing {
        host: host("new"),
        ..Standing::default()
    });
    let visit = Visit {
        authority: "others".into(),
        host: host("new"),
        standing,
        ..Visit::default()
    };
    leader.edit(Edit::Visit(visit.into())).unwrap();
    let roster = leader.store.roster();
    assert!(roster.hosts().map(|it| &it.id).eq(["new"]));
    assert!(
        roster
            .token_list()
            .tokens
            .iter()
            .map(|it| &it.name)
            .eq(["write"])
    );
}

#[test]
fn a_new_host_keeps_its_name_only_in_the_place_of_a_lost_one() {
    let mut leader = Leader::founded();
    leader
        .joins(
            Host {
                node: "lost".into(),
                ..host("ann")
            },
            "any",
        )
        .unwrap();
    for (ip, is_live, forgotten, name) in [
        ("ann", false, "", "ann"),
        ("ann", true, "", "ann-new"),
        ("other", false, "", "ann-new"),
        ("other", false, "lost", "ann"),
    ] {
        let host = Host {
            id: "new".into(),
            ip: ip.into(),
            invitation: "any".into(),
            ..host("ann")
        };
        let visit = Visit {
            authority: "ours".into(),
            host,
            may_rename: true,
            ..Visit::default()
        };
        let world = World {
            now_ms: 0,
            is_live: &|_| is_live,
            forgotten: &[forgotten.into()],
        };
        let patch = leader
            .store
            .roster()
            .decide(&Edit::Visit(visit.into()), &world);
        assert_eq!(patch.unwrap().unwrap().hosts[0].name, name);
    }
}
