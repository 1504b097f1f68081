//! Sessions: what ends a session of Consul at the second node, as the first one judges it.

use dui_catalog::sessions::{Bond, Output, Reaper, mark};
use dui_core::MemberState;
use serde_json::json;

use crate::site::Site;

struct Scene {
    site: Site,
    reaper: Reaper,
    bond: Bond,
    boot: &'static str,
    run: u64,
    questions: usize,
}

impl Scene {
    /// The third node is a namesake on another host.
    fn new(check: &str) -> Self {
        let bond = Bond {
            node: "bo".into(),
            anchor: String::new(),
            checks: vec![check.into()],
            may_wait: true,
        };
        let (site, reaper) = (Site::of(&["ann", "bo", "bo"]), Reaper::default());
        let mut it = Self {
            site,
            reaper,
            bond,
            boot: "first",
            run: 1,
            questions: 0,
        };
        it.register();
        it.bond.anchor = format!("{} {}", it.site.members[1].id, it.mark());
        assert_eq!((it.pass(60), it.questions), (None, 1));
        it
    }

    fn register(&mut self) {
        self.site.register(1, json!({"name": "web", "id": "web", "checks": [{"id": "up", "ttl": "1h", "status": "passing"}]}));
    }

    fn mark(&self) -> String {
        let checks = self.bond.checks.iter().map(String::as_str);
        mark(
            self.boot,
            &self.run.to_string(),
            &self.site.agents[1].owner,
            checks,
        )
    }

    /// The reason, if the session ends within this time.
    fn pass(&mut self, seconds: u64) -> Option<&'static str> {
        for _ in 0..seconds {
            self.site.pass(1_000);
            let (now, catalog) = (self.site.now.mono, self.site.agents[0].catalog());
            match self
                .reaper
                .look(now, [&self.bond].into_iter(), catalog, |_| self.run)
                .pop()
            {
                Some((_, Output::End(reason))) => return Some(reason),
                Some((bond, Output::Ask(sight))) => {
                    let is_own = sight.0 == self.site.members[1].id;
                    let mark = if is_own {
                        self.mark()
                    } else {
                        "other 9 0 0".into()
                    };
                    self.reaper.handle_mark(bond, sight, &mark);
                    self.questions += 1;
                }
                None => {}
            }
        }
        None
    }

    fn restart(&mut self, away_s: u64, boot: &'static str) -> Option<&'static str> {
        self.site.set_state(1, MemberState::Failed);
        let ended = self.pass(away_s);
        (self.run, self.boot) = (self.run + 1, boot);
        self.site.set_state(1, MemberState::Alive);
        ended.or_else(|| self.pass(60))
    }
}

#[test]
fn a_reboot_ends_a_session_however_fast_it_is_and_a_restart_does_not() {
    for (check, away_s) in [("serfHealth", 0), ("serfHealth", 25), ("up", 10)] {
        let mut scene = Scene::new(check);
        assert_eq!(scene.restart(away_s, "first"), None);
        scene.reaper = Reaper::default();
        assert_eq!(
            scene.restart(away_s, "second"),
            Some("its host has rebooted")
        );
    }
}

#[test]
fn a_session_ends_with_a_host_that_stays_away() {
    let mut scene = Scene::new("serfHealth");
    scene.site.set_state(2, MemberState::Left);
    assert_eq!(scene.restart(32, "first"), Some("its node is gone"));
}

#[test]
fn a_check_that_returns_is_a_new_one_unless_the_node_has_restarted() {
    for (runs, end) in [(0, Some("a check was removed")), (1, None)] {
        let mut scene = Scene::new("up");
        scene.register();
        assert_eq!(scene.pass(10), None);
        scene.site.agents[1].owner.deregister("web").unwrap();
        scene.run += runs;
        scene.register();
        assert_eq!(scene.pass(10), end);
        scene.site.agents[1].owner.deregister("web").unwrap();
        scene.register();
        assert_eq!(scene.pass(10), Some("a check was removed"));
    }
}

#[test]
fn a_session_with_a_ttl_and_no_mark_ends_only_with_a_node_that_has_failed() {
    for (state, end) in [
        (MemberState::Left, None),
        (MemberState::Failed, Some("its node is gone")),
    ] {
        let mut scene = Scene::new("serfHealth");
        scene.bond.anchor = scene.site.members[1].id.to_string();
        assert_eq!(scene.restart(5, "second"), None);
        (1..3).for_each(|at| scene.site.set_state(at, state));
        assert_eq!(scene.pass(120), end);
    }
}
