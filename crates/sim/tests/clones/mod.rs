//! Clones: copies of all managers start at other addresses, while the originals run.

use dui_core::{Event, ManagersKeys, Role};
use dui_sim::{Town, ms, secs};

use crate::thief::{HONEST, MANAGERS, found, move_in, private};

const CLONES: [&str; 3] = ["ann2", "bo2", "cy2"];

/// Plays the clones in an empty town, with the managers' key if `seed` is even. Returns the first
/// harm that they have done.
pub(crate) fn harm(mut town: Town, seed: u64) -> Option<String> {
    let keys = match seed % 2 {
        0 => private(&[1]),
        _ => ManagersKeys::default(),
    };
    found(&mut town, &keys);
    for clone in CLONES {
        move_in(&mut town, clone, Role::Manager, &keys);
        town.kill(clone);
    }
    town.run(secs(5));
    // In two of three runs, the clones first form a cluster of their own.
    town.partition(&CLONES).take(ms(seed % 5 * 4 + 1));
    for (original, clone) in MANAGERS.into_iter().zip(CLONES) {
        town.copy_identity(original, clone).start(clone);
    }
    town.run(secs(seed % 3 * 10)).heal().run(secs(60));
    let mut pairs = MANAGERS.into_iter().zip(CLONES);
    let runs = |name| town.resident(name).peer().is_some();
    if let Some((original, _)) = pairs.clone().find(|(it, clone)| !runs(it) || runs(clone)) {
        return Some(format!("{original} has not outlived its clone"));
    }
    pairs.find_map(|(original, clone)| {
        let cloned = (town.id(original), town.address(clone));
        let is_taken = |(_, event): &(_, Event)| match event {
            Event::MemberAlive(it) => (it.id, it.address) == cloned,
            _ => false,
        };
        let misled = HONEST.into_iter().find(|name| {
            town.events(name).iter().any(is_taken)
                || town.address_of(name, original) != Some(town.address(original))
        });
        Some(format!("{} takes a clone for {original}", misled?))
    })
}
