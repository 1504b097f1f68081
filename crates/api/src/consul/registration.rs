//! Registration: reads the bodies that Consul's clients send.
//!
//! Names of fields ignore case and `_`. Go's clients send all fields, so an empty value counts as
//! none. Any other field that dui cannot honour is refused.

use std::collections::BTreeMap;
use std::time::Duration;

use dui_services::catalog::{Check, Definition, Status, parse_duration};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::exchange::refusal::short;

/// Fields that change nothing in dui.
const IGNORED: [&str; 10] = [
    "enabletagoverride",
    "taggedaddresses",
    "name",
    "notes",
    "shell",
    "tlsskipverify",
    "tlsservername",
    "successbeforepassing",
    "failuresbeforewarning",
    "failuresbeforecritical",
];
/// Consul also raises times that are too short, so its clients may send them.
const INTERVAL_MIN: Duration = Duration::from_millis(500);
const DEREGISTER_AFTER_MIN: Duration = Duration::from_secs(60);
const TIMEOUT_MAX: Duration = Duration::from_secs(60);

pub(super) fn definition(body: &[u8]) -> Result<Definition, String> {
    let mut fields = Fields::parse(body)?;
    let name: String = fields.take("name")?.ok_or("Missing service name")?;
    let mut it = Definition::new(&name, fields.take("port")?.unwrap_or(0));
    it.id = fields.take("id")?.or(Some(name));
    it.address = fields.take("address")?;
    it.tags = fields.take("tags")?.unwrap_or_default();
    it.meta = fields.take("meta")?.unwrap_or_default();
    let mut weights = Fields::of(fields.take("weights")?.unwrap_or_default());
    (it.weight, it.warning_weight) = (weights.take("passing")?, weights.take("warning")?);
    let several: Vec<Map<_, _>> = fields.take("checks")?.unwrap_or_default();
    let checks = fields
        .take("check")?
        .into_iter()
        .chain(several)
        .map(Fields::of);
    it.checks = checks
        .filter(|it| !it.0.is_empty())
        .map(check)
        .collect::<Result<_, _>>()?;
    fields.end().map(|()| it)
}

/// The status and the output in the body of `agent/check/update`.
pub(super) fn update(body: &[u8]) -> Result<(Status, String), String> {
    let mut fields = Fields::parse(body)?;
    let status = fields.take("status")?.ok_or("Missing check status")?;
    Ok((status, fields.take("output")?.unwrap_or_default()))
}

fn check(mut fields: Fields) -> Result<Check, String> {
    let mut it = Check::default();
    it.id = fields.take("checkid")?.or(fields.take("id")?);
    (it.http, it.tcp, it.ttl) = (
        fields.take("http")?,
        fields.take("tcp")?,
        fields.duration("ttl")?,
    );
    it.interval = fields.duration("interval")?.map(|it| it.max(INTERVAL_MIN));
    it.timeout = fields.duration("timeout")?.map(|it| it.min(TIMEOUT_MAX));
    it.deregister_after = fields
        .duration("deregistercriticalserviceafter")?
        .map(|it| it.max(DEREGISTER_AFTER_MIN));
    (it.status, it.method) = (fields.take("status")?, fields.take("method")?);
    let headers: BTreeMap<String, Vec<String>> = fields.take("header")?.unwrap_or_default();
    it.headers = headers
        .into_iter()
        .map(|(name, values)| (name, values.join(", ")))
        .collect();
    fields.end().map(|()| it)
}

/// The fields of an object that are not empty, and not read yet.
struct Fields(BTreeMap<String, Value>);

impl Fields {
    fn parse(body: &[u8]) -> Result<Self, String> {
        let object = serde_json::from_slice(body).map(Self::of);
        object.map_err(|why| format!("Request decode failed: {}", short(&why.to_string())))
    }

    fn of(object: Map<String, Value>) -> Self {
        let given = object.into_iter().filter(|(_, value)| !is_empty(value));
        Self(
            given
                .map(|(name, value)| (name.to_ascii_lowercase().replace('_', ""), value))
                .collect(),
        )
    }

    fn take<T: DeserializeOwned>(&mut self, name: &str) -> Result<Option<T>, String> {
        let value = self.0.remove(name).map(serde_json::from_value).transpose();
        value.map_err(|why| format!("the field '{name}': {}", short(&why.to_string())))
    }

    /// A text as Go writes it, or a number of nanoseconds. Zero counts as none.
    fn duration(&mut self, name: &str) -> Result<Option<Duration>, String> {
        let duration = match self.0.remove(name) {
            None => return Ok(None),
            Some(Value::String(text)) => parse_duration(&text),
            Some(other) => other.as_u64().map(Duration::from_nanos),
        };
        let duration =
            duration.ok_or_else(|| format!("the field '{name}' must be a duration such as 10s"))?;
        Ok(Some(duration).filter(|it| !it.is_zero()))
    }

    fn end(self) -> Result<(), String> {
        let unread = self
            .0
            .iter()
            .find(|(name, value)| **value != 0 && !IGNORED.contains(&name.as_str()));
        unread.map_or(Ok(()), |(name, _)| {
            Err(format!(
                "unknown field '{}': dui has checks by HTTP, TCP and TTL, commands only in its settings file, and no mesh",
                short(name)
            ))
        })
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::String(text) => text.is_empty(),
        Value::Array(all) => all.is_empty(),
        Value::Object(all) => all.is_empty(),
        Value::Bool(true) | Value::Number(_) => false,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use serde_json::json;

    use super::*;

    fn read(body: Value) -> Result<Value, String> {
        definition(body.to_string().as_bytes()).map(|it| json!(it))
    }

    #[test]
    fn the_spellings_of_consuls_clients_are_read() {
        let python = json!({"name": "pg", "id": "pg/a", "check": {"ttl": "100.0s", "DeregisterCriticalServiceAfter": "1s"}, "enable_tag_override": true});
        assert_eq!(
            read(python).unwrap(),
            json!({"name": "pg", "port": 0, "id": "pg/a", "checks": [{"ttl": "100s", "deregister_after": "60s"}]})
        );
        let go = json!({
            "Kind": "", "Name": "web", "Port": 80, "Tags": null, "Check": {}, "Connect": {},
            "Weights": {"Passing": 3, "Warning": 0}, "Meta": {"Empty_Value": ""},
            "Checks": [{"HTTP": "http://a", "Interval": 1_000, "Timeout": "0s", "Header": {"A": ["b", "c"]}}],
        });
        let ours = json!({
            "name": "web", "port": 80, "id": "web", "meta": {"Empty_Value": ""}, "weight": 3, "warning_weight": 0,
            "checks": [{"http": "http://a", "interval": "500ms", "headers": {"A": "b, c"}}],
        });
        assert_eq!(read(go).unwrap(), ours);
    }

    #[test]
    fn what_dui_cannot_honour_is_refused() {
        for (body, why) in [
            (json!([]), "decode failed"),
            (json!({"Port": 80}), "Missing service name"),
            (json!({"Name": "a", "Port": 65_536}), "'port'"),
            (json!({"Name": "a", "Kind": "connect-proxy"}), "'kind'"),
            (
                json!({"Name": "a", "Check": {"Args": ["true"], "Interval": "1s"}}),
                "'args'",
            ),
            (json!({"Name": "a", "Check": {"TTL": "10"}}), "a duration"),
        ] {
            assert!(read(body).unwrap_err().contains(why), "{why}");
        }
    }
}
