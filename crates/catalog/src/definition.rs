//! Definition: an instance as somebody registers it, and the limits that it must keep.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::check::{Check, Target};
use crate::record::{OF_NODE, TaggedAddress, is_host, is_name};

const ID_BYTES_MAX: usize = 256;
/// For an instance, and for a node.
pub(crate) const CHECKS_MAX: usize = 16;
/// Traefik keeps its whole configuration in tags, which takes a few kilobytes.
const JSON_BYTES_MAX: usize = 16 << 10;

/// An instance to register. Its JSON is the body of `POST /v1/services`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Definition {
    /// The name of the service: letters, digits, `-`, `_`, `.` and `:`.
    pub name: String,
    /// The port of the instance, or 0.
    pub port: u16,
    /// Unique on its node. Default: `NAME-PORT`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// An IP address or a host name. Default: the address of the node, also after that changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// Words by which lookups can select the instance.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<String>,
    /// Any further facts.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub meta: BTreeMap<String, String>,
    /// Its share of the requests. Default 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weight: Option<u16>,
    /// Its share while a check warns. Default 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning_weight: Option<u16>,
    /// At most 16. Without any, the instance is healthy while its node is up.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<Check>,
    /// Further addresses, by their purpose. Consul's routes show them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[doc(hidden)]
    pub tagged_addresses: BTreeMap<String, TaggedAddress>,
    /// A flag that Consul's routes show.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[doc(hidden)]
    pub enable_tag_override: bool,
}

/// What is wrong with a definition, and what would be right.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Invalid(pub(crate) String);

impl Definition {
    /// An instance without checks, at the address of its node.
    pub fn new(name: impl Into<String>, port: u16) -> Self {
        Self {
            name: name.into(),
            port,
            ..Self::default()
        }
    }

    /// The id of the instance.
    pub fn id(&self) -> String {
        match (&self.id, self.check_of_node()) {
            (Some(id), _) => id.clone(),
            (None, Some(check)) => format!("{OF_NODE}{check}"),
            (None, None) => format!("{}-{}", self.name, self.port),
        }
    }

    /// Fills in the defaults for a process at `ip`, which is not the host of its node. The id tells
    /// it from its replicas, at whichever node it registers.
    #[doc(hidden)]
    pub fn place_at(&mut self, ip: std::net::IpAddr) {
        let address = self.address.get_or_insert_with(|| ip.to_string());
        let id = format!("{}-{}-{address}", self.name, self.port);
        let id = match id.len() > ID_BYTES_MAX {
            true => format!("{}-{address:.200}", self.port),
            false => id,
        };
        self.id.get_or_insert(id);
    }

    /// Stands for a check of the whole node, in the node's configuration. The check needs an id.
    #[doc(hidden)]
    pub fn of_node(check: Check) -> Self {
        Self {
            checks: vec![check],
            ..Self::default()
        }
    }

    /// The id of the check, if this is the result of [`Self::of_node`].
    pub(crate) fn check_of_node(&self) -> Option<&str> {
        match &self.checks[..] {
            [check] if self.name.is_empty() && self.id.is_none() => check.id.as_deref(),
            _ => None,
        }
    }

    /// Adds a check that has an id, or replaces the one with that id.
    #[doc(hidden)]
    pub fn add_check(&mut self, check: Check) {
        self.fix_check_ids();
        match self.checks.iter_mut().find(|it| it.id == check.id) {
            Some(earlier) => *earlier = check,
            None => self.checks.push(check),
        }
    }

    /// Makes the ids of the checks independent of their number and their order.
    pub(crate) fn fix_check_ids(&mut self) {
        let ids: Vec<String> = self.check_ids().collect();
        for (check, id) in self.checks.iter_mut().zip(ids) {
            check.id = Some(id);
        }
    }

    /// The ids of the checks. The defaults are Consul's, because its clients rely on them.
    pub fn check_ids(&self) -> impl Iterator<Item = String> {
        (1..)
            .zip(&self.checks)
            .map(|(number, check)| match &check.id {
                Some(id) => id.clone(),
                None if self.checks.len() == 1 => format!("service:{}", self.id()),
                None => format!("service:{}:{number}", self.id()),
            })
    }

    /// Checks all that does not depend on a node.
    ///
    /// # Errors
    /// [`Invalid`].
    pub fn validate(&self) -> Result<(), Invalid> {
        if !is_name(&self.name) {
            let name: String = self.name.chars().take(64).collect();
            return Err(Invalid(format!(
                "{name:?} is no name of a service: use 1 to 255 letters, digits, '-', '_', '.' and ':', and begin with a letter or a digit"
            )));
        }
        self.validate_rest()
    }

    /// The same, but it also accepts the result of [`Self::of_node`].
    #[doc(hidden)]
    pub fn validate_own(&self) -> Result<(), Invalid> {
        match self.check_of_node() {
            Some(_) => self.validate_rest(),
            None => self.validate(),
        }
    }

    fn validate_rest(&self) -> Result<(), Invalid> {
        let bytes = serde_json::to_vec(self).map_or(usize::MAX, |json| json.len());
        let is_id =
            |id: &String| (1..=ID_BYTES_MAX).contains(&id.len()) && !id.contains(char::is_control);
        // A default id has that of the instance in it, and must stay valid when it is fixed.
        let usual = format!("service:{}", self.id());
        let ids = self.checks.iter().flat_map(|check| &check.id);
        let is_usual = |id: &&String| {
            id.strip_prefix(&usual)
                .is_some_and(|rest| rest.len() < 4 && rest.chars().all(|it| it.is_ascii_graphic()))
        };
        let ids = ids.filter(|id| !is_usual(id));
        let why = if self.checks.len() > CHECKS_MAX {
            format!(
                "the instance has {} checks, but at most {CHECKS_MAX} are allowed",
                self.checks.len()
            )
        } else if bytes > JSON_BYTES_MAX {
            format!(
                "the definition has {bytes} bytes as JSON, but at most {JSON_BYTES_MAX} are allowed: shorten its tags and meta"
            )
        } else if !ids.chain(&self.id).all(is_id) {
            format!("an id must have 1 to {ID_BYTES_MAX} bytes, and no control characters")
        } else if self
            .tagged_addresses
            .values()
            .any(|it| it.port > u16::MAX.into())
        {
            "the port of a tagged address must be at most 65535".into()
        } else if !self.address.as_deref().is_none_or(is_host) {
            "the address must be an IP address or a host name, without a port".into()
        } else {
            return self.validate_checks();
        };
        Err(Invalid(why))
    }

    fn validate_checks(&self) -> Result<(), Invalid> {
        let ids: Vec<String> = self.check_ids().collect();
        for (at, check) in self.checks.iter().enumerate() {
            let why = match check.validate() {
                Err(why) => why,
                Ok(probe) if probe.target() == Some(&Target::Instance) && self.port == 0 => {
                    "the instance has no port to check".into()
                }
                Ok(_) if ids[..at].contains(&ids[at]) => "an earlier check has the same id".into(),
                Ok(_) => continue,
            };
            return Err(Invalid(format!("check {}: {why}", at + 1)));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use serde_json::{Value, json};

    use super::*;

    fn verdict(mut fields: Value) -> Result<(), String> {
        fields
            .as_object_mut()
            .unwrap()
            .entry("name")
            .or_insert("web".into());
        let definition: Definition = serde_json::from_value(fields).map_err(|it| it.to_string())?;
        let again = serde_json::from_value(json!(definition)).unwrap();
        assert_eq!(definition, again);
        definition.validate().map_err(|it| it.to_string())
    }

    #[test]
    fn what_people_register_is_accepted() {
        for fields in [
            json!({"name": "Pg_main-2", "id": "pg/a", "address": "db.example."}),
            json!({"name": "providers:org.shop.Cart:1.0", "port": 1, "checks": [{"grpc": "/a.B"}]}),
            json!({"address": "fd00::1", "tags": ["traefik.rule=Host(`a`)"], "meta": {"ü": ""}}),
            json!({"port": 1, "checks": [{"tcp": ""}, {"tcp": ":80"}, {"ttl": "1m30s"}]}),
        ] {
            assert_eq!(verdict(fields.clone()), Ok(()), "{fields}");
        }
    }

    #[test]
    fn a_refusal_names_the_limit() {
        let check = |check: Value| json!({"checks": [check]});
        for (fields, why) in [
            (json!({"name": "a/b"}), "no name of a service"),
            (json!({"name": "_a"}), "no name of a service"),
            (
                json!({"name": "", "checks": [{"id": "a", "ttl": "1s"}]}),
                "no name",
            ),
            (json!({"name": "a".repeat(256)}), "1 to 255"),
            (json!({"id": "a\n"}), "control"),
            (json!({"address": "10.0.0.1:80"}), "without a port"),
            (json!({"address": "10.0.0.256"}), "IP address"),
            (json!({"tags": ["a".repeat(16_384)]}), "at most 16384"),
            (
                json!({"checks": vec![json!({"ttl": "1s"}); 17]}),
                "at most 16",
            ),
            (
                json!({"checks": vec![json!({"ttl": "1s", "id": "a"}); 2]}),
                "same id",
            ),
            (json!({"prot": 80}), "unknown field `prot`"),
            (check(json!({})), "exactly one"),
            (check(json!({"tcp": "a:1", "ttl": "1s"})), "exactly one"),
            (check(json!({"tcp": ""})), "no port"),
            (check(json!({"tcp": "a"})), "HOST:PORT"),
            (
                check(json!({"tcp": "a:1", "interval": "1ms"})),
                "from 500ms",
            ),
            (check(json!({"ttl": "10"})), "a duration"),
            (
                check(json!({"http": "http://a", "method": "DELETE"})),
                "POST or OPTIONS",
            ),
            (check(json!({"grpc": "a/b"})), "HOST:PORT"),
            (check(json!({"tcp": "u@a:1"})), "HOST:PORT"),
            (check(json!({"http": "http://a", "tls": true})), "https://"),
            (
                check(json!({"ttl": "1s", "failures_before_critical": 2})),
                "no runs",
            ),
            (
                check(json!({"tcp": "a:1", "failures_before_warning": 2})),
                "at least as high",
            ),
            (
                check(json!({"http": "http://a", "body": "b", "headers": {"content-Length": "0"}})),
                "length of the body",
            ),
            (
                check(json!({"http": "http://a", "headers": {"a": "b\r\nc: d"}})),
                "header",
            ),
        ] {
            let refusal = verdict(fields).unwrap_err();
            assert!(refusal.contains(why), "{why}: {refusal}");
        }
    }
}
