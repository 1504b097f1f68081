//! Registration: reads the definitions of services and checks that were written for Consul.
//!
//! Names of fields ignore case and `_`. Go's clients send all fields, so an empty value counts as
//! none. Any other field that dui cannot honour is refused.

use std::collections::BTreeMap;
use std::time::Duration;

use dui_services::catalog::{Check, Definition, Status, TaggedAddress, parse_duration};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::exchange::refusal::short;

/// Fields that change nothing in dui. docs/consul.md lists them.
const IGNORED: [&str; 9] = [
    "outputmaxsize",
    "shell",
    "token",
    "locality",
    // A program can register what it has read.
    "datacenter",
    "createindex",
    "modifyindex",
    "contenthash",
    "serviceid",
];
/// Consul also raises times that are too short, so its clients may send them.
const INTERVAL_MIN: Duration = Duration::from_millis(500);
const DEREGISTER_AFTER_MIN: Duration = Duration::from_secs(60);
const TIMEOUT_MAX: Duration = Duration::from_secs(60);
/// Consul's defaults.
const TIMEOUT: Duration = Duration::from_secs(10);
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) fn definition(mut fields: Fields) -> Result<Definition, String> {
    let name: String = fields.take("name")?.ok_or("Missing service name")?;
    let mut it = Definition::new(&name, fields.take("port")?.unwrap_or(0));
    it.id = fields.take("id")?.or(Some(name));
    it.address = fields.take("address")?;
    it.tags = fields.take("tags")?.unwrap_or_default();
    it.meta = fields.take("meta")?.unwrap_or_default();
    it.enable_tag_override = fields.take("enabletagoverride")?.unwrap_or(false);
    let mut weights = Fields::of(fields.take("weights")?.unwrap_or_default());
    (it.weight, it.warning_weight) = (weights.take("passing")?, weights.take("warning")?);
    let tagged: BTreeMap<String, Map<_, _>> = fields.take("taggedaddresses")?.unwrap_or_default();
    for (tag, object) in tagged {
        let (mut fields, mut place) = (Fields::of(object), TaggedAddress::default());
        place.address = fields.take("address")?.unwrap_or_default();
        place.port = fields.take("port")?.unwrap_or(0);
        it.tagged_addresses.insert(tag, place);
    }
    let checks = fields.objects(["check", "checks"])?.into_iter();
    it.checks = checks.map(check).collect::<Result<_, _>>()?;
    fields.end().map(|()| it)
}

/// A check by itself, and the id of its instance unless it is one of the node.
pub(super) fn single_check(mut fields: Fields) -> Result<(Option<String>, Check), String> {
    let (instance, mut it) = (fields.take("serviceid")?, check(fields)?);
    it.id = Some(it.id.or(it.name.clone()).ok_or("Missing check name")?);
    refuse_own_id(&it)?;
    if instance.is_none() {
        it.deregister_after = None;
    }
    Ok((instance, it))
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
    (it.name, it.notes) = (fields.take("name")?, fields.take("notes")?);
    (it.http, it.tcp, it.grpc) = (
        fields.take("http")?,
        fields.take("tcp")?,
        fields.take("grpc")?,
    );
    it.ttl = fields.duration("ttl")?;
    let arguments: Option<Vec<String>> = fields.take("args")?.or(fields.take("scriptargs")?);
    it.command = arguments.as_deref().map(command).or(fields.take("script")?);
    it.interval = fields.duration("interval")?.map(|it| it.max(INTERVAL_MIN));
    it.timeout = fields.duration("timeout")?.map(|it| it.min(TIMEOUT_MAX));
    let mut count = |name| Ok::<_, String>(fields.take::<u16>(name)?.filter(|it| *it > 0));
    let failures = (
        count("failuresbeforewarning")?,
        count("failuresbeforecritical")?,
    );
    let successes = count("successbeforepassing")?;
    // As in Consul, heartbeats are not counted.
    if it.ttl.is_none() {
        let usual = if it.command.is_some() {
            SCRIPT_TIMEOUT
        } else {
            TIMEOUT
        };
        it.timeout.get_or_insert(usual);
        (it.failures_before_warning, it.failures_before_critical) =
            (failures.0.min(failures.1), failures.1);
        it.successes_before_passing = successes;
    }
    let uses_tls = (fields.take("tcpusetls")?, fields.take("grpcusetls")?);
    it.tls = it.tcp.is_some() && uses_tls.0 == Some(true)
        || it.grpc.is_some() && uses_tls.1 == Some(true);
    it.tls_server_name = fields.take("tlsservername")?;
    // Without the field, Consul would verify. But such checks have always passed here.
    it.tls_verify = fields.take("tlsskipverify")? == Some(false);
    it.disable_redirects = fields.take("disableredirects")?.unwrap_or(false);
    it.body = fields.take("body")?;
    it.deregister_after = fields
        .duration("deregistercriticalserviceafter")?
        .map(|it| it.max(DEREGISTER_AFTER_MIN));
    (it.status, it.method) = (fields.take("status")?, fields.take("method")?);
    let headers: BTreeMap<String, Vec<String>> = fields.take("header")?.unwrap_or_default();
    it.headers = headers
        .into_iter()
        .map(|(name, values)| (name, values.join(", ")))
        .collect();
    refuse_own_id(&it)?;
    fields.end().map(|()| it)
}

fn refuse_own_id(check: &Check) -> Result<(), String> {
    let id = check.id.as_deref().unwrap_or_default();
    match matches!(id, "serfHealth" | "_node_maintenance")
        || id.starts_with("_service_maintenance:")
    {
        true => Err(format!(
            "the node has the check id '{}' itself: choose another",
            short(id)
        )),
        false => Ok(()),
    }
}

/// The shell's line that starts a program with these arguments.
fn command(arguments: &[String]) -> String {
    let quoted = arguments
        .iter()
        .map(|it| format!(" '{}'", it.replace('\'', r"'\''")));
    format!("exec{}", quoted.collect::<String>())
}

/// The fields of an object that are not empty, and not read yet.
pub(super) struct Fields(BTreeMap<String, Value>);

impl Fields {
    pub(super) fn parse(body: &[u8]) -> Result<Self, String> {
        let object = serde_json::from_slice(body).map(Self::of);
        object.map_err(|why| format!("Request decode failed: {}", short(&why.to_string())))
    }

    pub(super) fn of(object: Map<String, Value>) -> Self {
        let given = object.into_iter().filter(|(_, value)| !is_empty(value));
        Self(
            given
                .map(|(name, value)| (name.to_ascii_lowercase().replace('_', ""), value))
                .collect(),
        )
    }

    fn take<T: DeserializeOwned>(&mut self, name: &str) -> Result<Option<T>, String> {
        let read = |value: Value| {
            let first = T::deserialize(&value);
            first
                .or_else(|why| whole(&value).map_or(Err(why), |it| T::deserialize(Value::from(it))))
        };
        let value = self.0.remove(name).map(read).transpose();
        value.map_err(|why| match name {
            // The parser would quote the value, which can be a secret.
            "header" => "the field 'header' must have a list of texts for each name".into(),
            "args" | "scriptargs" => format!("the field '{name}' must be a list of texts"),
            _ => format!("the field '{name}': {}", short(&why.to_string())),
        })
    }

    /// The objects in these fields. Each field can have one, or a list.
    pub(super) fn objects(&mut self, names: [&str; 2]) -> Result<Vec<Self>, String> {
        let mut all: Vec<Map<_, _>> = Vec::new();
        for name in names {
            match self.0.get(name) {
                Some(Value::Array(_)) => all.extend(self.take::<Vec<_>>(name)?.unwrap_or_default()),
                _ => all.extend(self.take(name)?),
            }
        }
        all.retain(|object| !object.iter().all(|(name, value)| is_idle(name, value)));
        Ok(all.into_iter().map(Self::of).collect())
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
            .find(|(name, value)| !is_idle(name, value) && !IGNORED.contains(&name.as_str()));
        unread.map_or(Ok(()), |(name, _)| {
            Err(format!(
                "unknown field '{}': dui has checks by HTTP, TCP, gRPC, TTL and scripts, and no mesh: see docs/consul.md",
                short(name)
            ))
        })
    }
}

/// A number as templates write it: `8080.0` or `"8080"`.
fn whole(value: &Value) -> Option<u32> {
    let number = value.as_f64().or_else(|| value.as_str()?.parse().ok())?;
    Some(number as u32).filter(|it| f64::from(*it) == number)
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(all) => all.is_empty(),
        Value::Object(all) => all.is_empty(),
        Value::Bool(_) | Value::Number(_) => false,
    }
}

/// Whether a field asks for nothing.
fn is_idle(name: &str, value: &Value) -> bool {
    match (name.to_ascii_lowercase().replace('_', "").as_str(), value) {
        ("sidecarservice", Value::Object(_)) => false,
        (_, Value::Object(all)) => all.iter().all(|(name, value)| is_idle(name, value)),
        ("namespace" | "partition", _) if *value == "default" => true,
        ("kind", _) if *value == "typical" => true,
        _ => is_empty(value) || *value == 0 || *value == false,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use serde_json::json;

    use super::*;

    fn read(body: Value) -> Result<Value, String> {
        Fields::parse(body.to_string().as_bytes())
            .and_then(definition)
            .map(|it| json!(it))
    }

    #[test]
    fn the_spellings_of_consuls_clients_are_read() {
        let python = json!({"name": "pg", "id": "pg/a", "check": {"ttl": "100.0s", "DeregisterCriticalServiceAfter": "1s"}, "enable_tag_override": true});
        assert_eq!(
            read(python).unwrap(),
            json!({"name": "pg", "port": 0, "id": "pg/a", "checks": [{"ttl": "100s", "deregister_after": "60s"}], "enable_tag_override": true})
        );
        let go = json!({
            "Kind": "", "Name": "web", "Port": "80", "Tags": null, "Check": {}, "Connect": {"Native": false},
            "Proxy": {"Expose": {}}, "Namespace": "default",
            "Weights": {"Passing": 3.0, "Warning": 0}, "Meta": {"Empty_Value": ""},
            "Checks": [{"HTTP": "http://a", "Interval": 1_000, "Timeout": "0s", "OutputMaxSize": 9, "TLSSkipVerify": false, "Header": {"A": ["b", "c"]}}],
        });
        let ours = json!({
            "name": "web", "port": 80, "id": "web", "meta": {"Empty_Value": ""}, "weight": 3, "warning_weight": 0,
            "checks": [{"http": "http://a", "interval": "500ms", "timeout": "10s", "tls_verify": true, "headers": {"A": "b, c"}}],
        });
        assert_eq!(read(go).unwrap(), ours);
    }

    #[test]
    fn what_dui_cannot_honour_is_refused() {
        for (body, why) in [
            (json!([]), "decode failed"),
            (json!({"Name": "a", "Port": 80.5}), "'port'"),
            (
                json!({"Name": "a", "Check": {"CheckID": "serfHealth"}}),
                "choose another",
            ),
            (
                json!({"Name": "a", "Check": {"Header": {"A": "secret"}}}),
                "list of texts",
            ),
            (json!({"Port": 80}), "Missing service name"),
            (json!({"Name": "a", "Port": 65_536}), "'port'"),
            (json!({"Name": "a", "Kind": "connect-proxy"}), "'kind'"),
            (
                json!({"Name": "a", "Check": {"UDP": "a:1", "Interval": "1s"}}),
                "'udp'",
            ),
            (
                json!({"name": "a", "connect": {"sidecar_service": {}}}),
                "no mesh",
            ),
            (json!({"Name": "a", "Check": {"TTL": "10"}}), "a duration"),
        ] {
            assert!(read(body).unwrap_err().contains(why), "{why}");
        }
    }
}
