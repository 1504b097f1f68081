//! Transaction: sends some edits, each on the condition that its key is as the plan has found it.
//!
//! Only Consul's API sets flags, and only etcd's takes any bytes as a key. No key needs both.

use dui_client::room::Room;
use dui_client::{Binary, Client, Error};
use dui_node::kv::Limits;
use dui_node::kv::consul::OPS_MAX;
use serde_json::{Value, json};

use super::{Edit, Plan};
use crate::etcd_json::prefix_range;

/// What a condition and an operation need besides the key and the value.
const EDIT_BYTES: usize = 40;
/// The condition for the whole prefix visits each key, and a node limits such visits.
const GUARDED_MAX: usize = 100_000;
/// The gRPC code for a condition of Consul that does not hold.
const ABORTED: i32 = 10;

#[derive(Default)]
pub(super) struct Size {
    count: usize,
    bytes: usize,
    has_flags: bool,
    has_bytes: bool,
}

pub(super) enum Outcome {
    /// With its revision, if the API tells.
    Written(Option<u64>),
    /// A condition does not hold.
    Crossed,
}

impl Size {
    pub(super) fn add(&mut self, edit: &Edit) {
        self.add_condition(&edit.key);
        self.bytes += edit.key.len() + edit.new.as_ref().map_or(0, |it| it.value.len());
        self.has_flags |= edit.flags().0 != edit.flags().1 && str::from_utf8(&edit.key).is_ok();
    }

    pub(super) fn fits(&self, room: &Room) -> bool {
        let bytes_max = Limits::default().request_bytes();
        self.count as u64 <= room.operations
            && self.bytes <= bytes_max.min(room.request_bytes as usize)
            && !(self.has_flags && (self.has_bytes || self.count > OPS_MAX))
    }

    fn add_condition(&mut self, key: &[u8]) {
        (self.count, self.bytes) = (self.count + 1, self.bytes + EDIT_BYTES + key.len());
        self.has_bytes |= str::from_utf8(key).is_err();
    }
}

/// The size of a transaction that has only this edit, as a node measures it.
pub(super) fn request_bytes(edit: &Edit, has_condition: bool) -> usize {
    let number = |it: u64| 1 + (it | 1).ilog2() as usize / 7;
    let field = |bytes: usize| 1 + number(bytes as u64) + bytes;
    let (key, value) = (
        edit.key.len(),
        edit.new.as_ref().map_or(0, |it| it.value.len()),
    );
    if edit.flags().0 != edit.flags().1 {
        return EDIT_BYTES + key + value;
    }
    let condition = field(2 + field(key) + 1 + number(edit.revision));
    field(field(field(key) + field(value))) + usize::from(has_condition) * condition
}

impl Plan {
    /// With `since`, the transaction also demands that no other key has changed after that revision.
    /// One condition finds each put. A removal needs one for its key, and those go in while they fit.
    pub(super) async fn transact(
        &self,
        client: &Client,
        edits: &[&Edit],
        room: &Room,
        since: Option<u64>,
    ) -> Result<Outcome, Error> {
        let mut size = Size::default();
        edits.iter().for_each(|it| size.add(it));
        let of_consul = size.has_flags;
        let mut fits = |key: &[u8]| {
            size.add_condition(key);
            size.fits(room)
        };
        let since = since.filter(|_| self.scope.is_prefix && self.keys.len() <= GUARDED_MAX);
        let since = since.filter(|_| fits(self.scope.text.repeat(2).as_bytes()));
        let others = since.map_or(&[][..], |_| &self.keys);
        let equal = others.iter().filter(|it| it.is_guarded());
        let equal = equal.take_while(|it| fits(&it.key));
        let value = |edit: &Edit| edit.new.as_ref().map(|it| Binary(it.value.clone()));
        if of_consul {
            let key = |edit: &Edit| dui_api::key_text(&edit.key);
            let checks = equal.map(
                |it| json!({"KV": {"Verb": "check-index", "Key": key(it), "Index": it.revision}}),
            );
            let writes = edits.iter().map(|it| {
                let verb = if it.new.is_some() { "cas" } else { "delete-cas" };
                json!({"KV": {"Verb": verb, "Key": key(it), "Index": it.revision, "Value": value(it), "Flags": it.flags().1}})
            });
            return match client
                .consul_txn(&Vec::from_iter(checks.chain(writes)))
                .await
            {
                Err(Error::Etcd { code: ABORTED, .. }) => Ok(Outcome::Crossed),
                written => written.map(|()| Outcome::Written(None)),
            };
        }
        let key = |edit: &Edit| Binary(edit.key.clone());
        let (start, end) = prefix_range(self.scope.text.as_bytes());
        let no_put = since.map(|it| {
            json!({"key": start, "range_end": end, "target": "MOD", "result": "LESS", "mod_revision": it + 1})
        });
        let exist = equal.map(
            |it| json!({"key": key(it), "target": "MOD", "result": "GREATER", "mod_revision": 0}),
        );
        let unchanged = edits
            .iter()
            .map(|it| json!({"key": key(it), "target": "MOD", "mod_revision": it.revision}));
        let success = edits.iter().map(|it| match value(it) {
            Some(value) => json!({"request_put": {"key": key(it), "value": value}}),
            None => json!({"request_delete_range": {"key": key(it)}}),
        });
        let compare = Vec::from_iter(unchanged.chain(no_put).chain(exist));
        let request = json!({"compare": compare, "success": Vec::from_iter(success)});
        let answer: Value = client.gateway("kv/txn", &request).await?;
        let revision = answer["header"]["revision"].as_str();
        Ok(match answer["succeeded"] == true {
            true => Outcome::Written(revision.and_then(|it| it.parse().ok())),
            false => Outcome::Crossed,
        })
    }
}
