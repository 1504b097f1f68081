//! Survey: reads the whole prefix again, and compares it with what the plan expects by now.

use dui_client::Client;
use dui_client::history::PastVersion;
use dui_node::kv::history::Moment;

use super::{Content, Edit, Fate, Plan, named};
use crate::ask::common::past::Past;
use crate::ask::common::phrases::author;
use crate::failure::Failure;
use crate::text::escape;

pub(super) struct Survey {
    pub(super) revision: u64,
    /// Whether the edits in doubt are written.
    pub(super) is_written: bool,
    /// Names a key that another client has changed.
    pub(super) conflict: Option<Failure>,
}

impl Plan {
    /// The edits before those in `doubt` are written, and the later ones are not. Without doubt, all are.
    pub(super) async fn survey(
        &self,
        client: &Client,
        at: Moment,
        doubt: &[&Edit],
    ) -> Result<Survey, Failure> {
        let mut present = Past::Cluster(client).read(self.scope.at(at)).await?;
        let (revision, mut next) = (present.page.revision, present.next().await?);
        let mut keys = self.keys.iter().peekable();
        // A key in doubt that is as wanted shows a conflict only if another one is not.
        let (mut is_written, mut conflict, mut forestalled) = (true, None, None);
        loop {
            let edit = keys.next_if(|it| next.as_ref().is_none_or(|now| *it.key <= *now.key()));
            let now = next.take_if(|now| edit.is_none_or(|it| it.key == now.key()));
            if now.is_some() {
                next = present.next().await?;
            }
            let (edit, now) = match (edit, now.as_ref()) {
                (None, None) => break,
                (None, Some(now)) if now.held || self.spares(now.key()) => continue,
                (None, Some(now)) => {
                    conflict.get_or_insert_with(|| changed(now.key(), Some(now)));
                    continue;
                }
                (Some(edit), now) if edit.fate == Fate::Written || edit.is_guarded() => (edit, now),
                _ => continue,
            };
            let is_met = edit.is_met_by(now.map(Content::from).as_ref());
            let is_as_before = now.map_or(0, |it| it.entry.revision) == edit.revision;
            let is_due =
                edit.is_guarded() || doubt.first().is_none_or(|it| edit.turn() < it.turn());
            let is_in_doubt = !is_due && doubt.last().is_some_and(|it| edit.turn() <= it.turn());
            is_written &= is_met || !is_in_doubt;
            if !is_met && (is_due || !is_as_before) {
                conflict.get_or_insert_with(|| changed(&edit.key, now));
            } else if is_in_doubt && !is_as_before {
                forestalled.get_or_insert_with(|| changed(&edit.key, now));
            }
        }
        Ok(Survey {
            revision,
            is_written,
            conflict: conflict.or(forestalled.filter(|_| !is_written)),
        })
    }
}

fn changed(key: &[u8], now: Option<&PastVersion>) -> Failure {
    let (by, key) = (now.map_or("another client".into(), author), named(key));
    Failure::failed(format!(
        "{} has changed '{key}' meanwhile, and that change stays",
        escape(&by)
    ))
}
