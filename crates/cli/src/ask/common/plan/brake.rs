//! Brake: finds a removal that has the size of an accident, such as a wrong prefix or a failed download.

use std::collections::BTreeMap;
use std::iter;

use super::{Edit, Fate, Plan, named};

/// So many removals are no longer small: in the whole prefix, and in one of its folders.
const OF_PREFIX_MIN: usize = 3;
const OF_FOLDER_MIN: usize = 5;

impl Plan {
    /// Describes it, if the plan removes most of the prefix or of a folder in it.
    pub(crate) fn mass_removal(&self) -> Option<String> {
        if !self.scope.is_prefix {
            return None;
        }
        let (prefix, mut counts) = (self.scope.text.len(), BTreeMap::<_, (usize, usize)>::new());
        let is_present =
            |it: &&Edit| it.is_guarded() || it.fate == Fate::Written && it.old.is_some();
        for Edit { key, new, .. } in self.keys.iter().filter(is_present) {
            let folders = (prefix + 1..=key.len()).filter(|end| key[end - 1] == b'/');
            for end in iter::once(prefix).chain(folders) {
                let (removed, all) = counts.entry(&key[..end]).or_default();
                (*removed, *all) = (*removed + usize::from(new.is_none()), *all + 1);
            }
        }
        let (folder, (removed, all)) = counts.into_iter().find(|&(folder, (removed, all))| {
            let least = match folder.len() == prefix {
                // If no key stays, the source is most likely that of something else.
                true => all.clamp(2, OF_PREFIX_MIN),
                false => OF_FOLDER_MIN,
            };
            removed >= least && 2 * removed > all
        })?;
        let folder = named(folder);
        Some(format!("{removed} of the {all} keys in '{folder}'"))
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Content, Scope};
    use super::*;

    #[test]
    fn only_the_removal_of_most_of_a_prefix_or_a_large_folder_counts() {
        // Each letter is a key in that folder. A capital one is removed.
        for (keys, found) in [
            ("aaA", None),
            ("aAA", None),
            ("aaaBBB", None),
            ("aaaaaBBBB", None),
            ("aaaaaaaaaaAAAAAAAAAA", None),
            ("A", None),
            ("AB", Some("2 of the 2 keys in 's/'")),
            ("aABC", Some("3 of the 4 keys in 's/'")),
            ("aaaaaaaaabbBBBBB", Some("5 of the 7 keys in 's/b/'")),
        ] {
            let mut plan = Plan {
                scope: Scope::prefix("s/"),
                ..Plan::default()
            };
            for (number, letter) in keys.chars().enumerate() {
                let key = format!("s/{}/{number}", letter.to_ascii_lowercase());
                let new = letter.is_lowercase().then(Content::default);
                plan.add(key.into(), 1, Some(Content::default()), new);
            }
            assert_eq!(plan.mass_removal().as_deref(), found, "{keys}");
        }
    }
}
