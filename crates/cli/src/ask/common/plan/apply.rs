//! Apply: writes a plan, in transactions that compare the revision of each key.
//!
//! Only Consul's API sets flags, and only etcd's takes any bytes as a key. No key needs both.

use std::io::{self, IsTerminal};
use std::time::{Duration, Instant};

use dui_client::{Binary, Client, Error};
use dui_node::kv::Limits;
use dui_node::kv::history::Ask;
use serde_json::{Value, json};

use super::undo::{undo_command, way_back};
use super::{Content, Edit, Plan};
use crate::ask::common::past::{NEWEST, Past, entries_at};
use crate::ask::common::phrases::author;
use crate::bar::Bar;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::stderr;
use crate::text::{Text, escape};

/// The gRPC codes for a request above the limits of a node, and for a full quota.
const TOO_LARGE: i32 = 3;
const EXHAUSTED: i32 = 8;
/// What a condition and an operation need besides the key and the value.
const EDIT_BYTES: usize = 40;
/// How often a transaction is sent. Each time, the client tries all its nodes.
const ATTEMPTS: usize = 3;
/// The time between two lines of progress in a log.
const TELL_EVERY: Duration = Duration::from_secs(2);

impl Plan {
    /// Whether it fits into one transaction of a node with the usual limits.
    pub(crate) fn is_small(&self) -> bool {
        self.is_empty()
            || batch(&self.edits, Limits::default().operations()).len() == self.edits.len()
    }

    /// `again` says how to go on after an interruption.
    pub(crate) async fn apply(&self, client: &Client, again: &str) -> Result<(), Failure> {
        let (all, usual) = (self.edits.len(), Limits::default().operations());
        let undo = escape(&format!(
            "while the history lasts, to undo it: {}",
            undo_command(&self.prefix, self.revision)
        ));
        // After `kill -9`, nothing more can be said.
        if !self.is_small() {
            stderr::write(&format!("dui: if this is interrupted, {again}; {undo}\n"));
        }
        // A node may allow more operations than usual.
        let mut most = if all <= Limits::HIGHEST.operations() {
            all
        } else {
            usual
        };
        let (mut done, mut transactions, mut bar, mut told) = (0, 0, Bar::new(), Instant::now());
        while done < all {
            let edits = batch(&self.edits[done..], most);
            match self.write(client, edits).await {
                Ok(Written::All) => (done, transactions) = (done + edits.len(), transactions + 1),
                Ok(Written::TooMany) if edits.len() > usual => most = usual,
                Ok(Written::TooMany) => most = edits.len() / 2,
                Err(Failure { code, text }) => {
                    bar.clear();
                    let undo = if done > 0 {
                        format!(
                            "; {}",
                            escape(&way_back(client, &self.prefix, self.revision).await)
                        )
                    } else {
                        String::new()
                    };
                    let text =
                        format!("{text}\n{done} of {all} changes are confirmed: {again}{undo}");
                    return Err(Failure { code, text });
                }
            }
            bar.show(
                "writing",
                done as f64 / all as f64,
                format_args!("{done} of {all}"),
            );
            if told.elapsed() >= TELL_EVERY && !io::stderr().is_terminal() {
                told = Instant::now();
                stderr::write(&format!("dui: {done} of {all} changes are written\n"));
            }
        }
        bar.clear();
        let undo = way_back(client, &self.prefix, self.revision).await;
        let plural = if transactions == 1 { "" } else { "s" };
        Ok(Screen::stdout().print(&Text::line(format!(
            "done in {transactions} transaction{plural}; {undo}"
        )))?)
    }

    async fn write(&self, client: &Client, edits: &[Edit]) -> Result<Written, Failure> {
        let mut failure = Failure::failed("another client keeps changing these keys");
        for _ in 0..ATTEMPTS {
            match transact(client, edits).await {
                Ok(true) => return Ok(Written::All),
                Ok(false) => {}
                Err(Error::Etcd {
                    code: TOO_LARGE, ..
                }) if edits.len() > 1 => return Ok(Written::TooMany),
                Err(error) => failure = explain(error, &edits[0]),
            }
            // If a leader dies, an attempt can succeed unseen. Its repetition then fails.
            if self.is_written(client, edits).await? {
                return Ok(Written::All);
            }
        }
        Err(failure)
    }

    /// `false` if all keys are as before. Fails if another client has changed one.
    async fn is_written(&self, client: &Client, edits: &[Edit]) -> Result<bool, Failure> {
        let ask = Ask {
            cursor: edits[0].key.clone(),
            ..entries_at(&self.prefix, NEWEST)
        };
        let mut present = Past::Cluster(client).read(ask).await?;
        let (mut next, mut are_met, mut changed) = (present.next().await?, true, None);
        for edit in edits {
            while next.as_ref().is_some_and(|it| *it.key() < *edit.key) {
                next = present.next().await?;
            }
            let now = next.as_ref().filter(|it| it.key() == edit.key);
            let is_met = edit.is_met_by(now.map(Content::from).as_ref());
            are_met &= is_met;
            if now.map_or(0, |it| it.entry.revision) != edit.revision
                && (changed.is_none() || !is_met)
            {
                changed = Some((&edit.key, now.map_or("another client".into(), author)));
            }
        }
        match changed {
            Some((key, by)) if !are_met => Err(Failure::failed(escape(&format!(
                "{by} has changed '{}' meanwhile, and that change stays",
                String::from_utf8_lossy(key)
            )))),
            _ => Ok(are_met),
        }
    }
}

enum Written {
    All,
    /// None, because the limits of the node are lower.
    TooMany,
}

/// The first edits that fit into one transaction. At least one.
fn batch(edits: &[Edit], most: usize) -> &[Edit] {
    let (mut bytes, mut has_flags, mut has_bytes) = (0, false, false);
    let fitting = edits.iter().take(most).take_while(|it| {
        bytes += EDIT_BYTES + 2 * it.key.len() + it.new.as_ref().map_or(0, |it| it.value.len());
        has_flags |= sets_flags(it);
        has_bytes |= str::from_utf8(&it.key).is_err();
        bytes <= Limits::default().request_bytes() && !(has_flags && has_bytes)
    });
    &edits[..fitting.count().max(1)]
}

fn sets_flags(edit: &Edit) -> bool {
    edit.flags().0 != edit.flags().1 && str::from_utf8(&edit.key).is_ok()
}

/// Whether the conditions have held. Consul's API says no with an error.
async fn transact(client: &Client, edits: &[Edit]) -> Result<bool, Error> {
    let value = |edit: &Edit| edit.new.as_ref().map(|it| Binary(it.value.clone()));
    if edits.iter().any(sets_flags) {
        let operations = edits.iter().map(|it| {
            let verb = if it.new.is_some() { "cas" } else { "delete-cas" };
            let (key, (_, flags)) = (String::from_utf8_lossy(&it.key), it.flags());
            json!({"KV": {"Verb": verb, "Key": key, "Index": it.revision, "Value": value(it), "Flags": flags}})
        });
        return client
            .consul_txn(&Vec::from_iter(operations))
            .await
            .map(|()| true);
    }
    let parts = edits.iter().map(|it| {
        let key = Binary(it.key.clone());
        let operation = match value(it) {
            Some(value) => json!({"request_put": {"key": key, "value": value}}),
            None => json!({"request_delete_range": {"key": key}}),
        };
        (
            json!({"key": key, "target": "MOD", "mod_revision": it.revision}),
            operation,
        )
    });
    let (compare, success): (Vec<_>, Vec<_>) = parts.unzip();
    let answer: Value = client
        .gateway("kv/txn", &json!({"compare": compare, "success": success}))
        .await?;
    Ok(answer["succeeded"] == true)
}

fn explain(error: Error, first: &Edit) -> Failure {
    let remedy = match &error {
        Error::Etcd {
            code: TOO_LARGE, ..
        } => {
            format!(
                ": raise --max-request-bytes for '{}'",
                escape(&String::from_utf8_lossy(&first.key))
            )
        }
        Error::Etcd {
            code: EXHAUSTED,
            why,
            ..
        } if why.contains("space") => {
            ": raise the quota; a compaction would also remove the history for a revert".into()
        }
        _ => String::new(),
    };
    let Failure { code, text } = error.into();
    Failure {
        code,
        text: text + &remedy,
    }
}
