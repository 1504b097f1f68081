//! Show: prints a plan, with one mark for each key: `+` is added, `~` changed, `-` removed, and `=`
//! left alone.

use std::io;

use super::{Content, Edit, Fate, Plan};
use crate::ask::common::value::shown;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::text::Text;

const EDITS_IN_A_WRITE: usize = 256;

impl Plan {
    pub(crate) fn show(&self, with_values: bool) -> io::Result<()> {
        let screen = Screen::stdout();
        let edits = Vec::from_iter(self.with(Fate::Written));
        for edits in edits.chunks(EDITS_IN_A_WRITE) {
            screen.print(&edits.iter().map(|it| it.text(with_values)).collect())?;
        }
        let count = |mark| edits.iter().filter(|it| it.mark() == mark).count();
        let mut sum = match ['+', '~', '-'].map(count) {
            [0, 0, 0] => "nothing to change".into(),
            [added, changed, removed] => {
                format!("{added} to add, {changed} to change, {removed} to remove")
            }
        };
        for (fate, why) in [
            (Fate::Held, "of a lease or a lock"),
            (
                Fate::Spared,
                "the import leaves out names that begin with a dot",
            ),
        ] {
            let line = |it: &Edit| Text::line(format!("= {}", dui_api::key_text(&it.key)));
            screen.print(&self.with(fate).map(line).collect())?;
            if let count @ 1.. = self.with(fate).count() {
                sum += &format!("; {count} left alone, because {why}");
            }
        }
        screen.print(&Text::line(sum))
    }

    /// Other commands end with success if nobody reads on, but this one has not done its work.
    pub(crate) fn unseen(error: io::Error) -> Failure {
        Failure::failed(format!(
            "cannot show the difference ({error}), so nothing was changed"
        ))
    }
}

impl Edit {
    fn mark(&self) -> char {
        match (&self.old, &self.new) {
            (None, _) => '+',
            (_, None) => '-',
            _ => '~',
        }
    }

    fn text(&self, with_values: bool) -> Text {
        let mut head = format!("{} {}", self.mark(), dui_api::key_text(&self.key));
        if let (old, new) = self.flags()
            && old != new
        {
            head += &format!("  (flags {old} -> {new})");
        }
        match (&self.old, &self.new) {
            (Some(old), Some(new)) if with_values => [head]
                .into_iter()
                .chain(difference(old, new))
                .map(Text::line)
                .collect(),
            (Some(it), _) | (_, Some(it)) if with_values => {
                Text::line(format!("{head}  {}", shown(&it.value.clone().into())))
            }
            _ => Text::line(head),
        }
    }
}

/// The lines of both values, from the first that differs to the last.
fn difference(old: &Content, new: &Content) -> Vec<String> {
    let (Ok(old), Ok(new)) = (str::from_utf8(&old.value), str::from_utf8(&new.value)) else {
        return vec![format!(
            "    binary, {} -> {} bytes",
            old.value.len(),
            new.value.len()
        )];
    };
    let [old, new] = [old, new].map(|it| Vec::from_iter(it.split('\n')));
    let start = old.iter().zip(&new).take_while(|(a, b)| a == b).count();
    let (old, new) = (&old[start..], &new[start..]);
    let end = old
        .iter()
        .rev()
        .zip(new.iter().rev())
        .take_while(|(a, b)| a == b)
        .count();
    let sides = [('-', old), ('+', new)].into_iter();
    sides
        .flat_map(|(mark, all)| {
            all[..all.len() - end]
                .iter()
                .map(move |it| format!("    {mark} {it}"))
        })
        .collect()
}
