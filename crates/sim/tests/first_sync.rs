//! First sync: a node that has just started knows when it has the shared entries.

mod shelf;

use dui_sim::{Town, ms, secs};
use shelf::{fill, put};

fn is_synced(town: &mut Town, name: &str) -> bool {
    town.with(name, |peer, now| {
        peer.sync_entries(now) && peer.settled(now)
    })
}

#[test]
fn a_newcomer_that_calls_itself_synced_has_every_older_entry() {
    let sizes = [
        (0, 1),
        (1, 10),
        (40, 10),
        (100, 3_000),
        (5_000, 200),
        (5, 300_000),
    ];
    for (seed, (entries, value_bytes)) in (0..36).zip(sizes.into_iter().cycle()) {
        let mut town = Town::of(seed, ["ann", "bo"]);
        fill(&mut town, "ann", entries, value_bytes);
        town.run(secs(10)).take(ms(1 + seed / 6 * 10)).move_in("cy");
        let mut writes = 0;
        while !is_synced(&mut town, "cy") {
            // These writes keep the digests apart.
            writes += 1;
            assert!(writes < 2_000, "seed {seed}: never synced");
            put(&mut town, "busy", "ann", &writes.to_string());
            town.run(ms(5));
        }
        let held = town.with("cy", |peer, now| peer.list(now, "filled/", None, 10_000));
        assert_eq!(held.len(), entries, "seed {seed}");
    }
}

#[test]
fn the_first_node_stays_synced_when_others_arrive() {
    let mut town = Town::of(1, ["ann"]);
    assert!(is_synced(town.run(secs(5)), "ann"));
    town.move_in("bo");
    for _ in 0..100 {
        assert!(is_synced(town.run(ms(5)), "ann"));
    }
}
