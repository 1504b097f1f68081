//! Service: the `[[service]]` tables of the settings file, and the values of settings for services.

use std::net::IpAddr;

use dui_services::catalog::{Definition, Subnet};
use serde_json::Value as Json;
use toml::Spanned;
use toml::de::DeValue;

use super::value::{Shape, Value, items};

/// The key of the tables.
pub(super) const KEY: &str = "service";

/// Reads the tables. A problem comes with the offset of its table in the file.
pub(super) fn instances(tables: &Spanned<DeValue<'_>>) -> Result<Vec<Definition>, (usize, String)> {
    let DeValue::Array(tables) = tables.get_ref() else {
        return Err((
            tables.span().start,
            "begin each instance with the line [[service]]".into(),
        ));
    };
    let mut all: Vec<Definition> = Vec::new();
    for table in tables.iter() {
        let it = instance(table.get_ref(), &all).map_err(|why| (table.span().start, why))?;
        all.push(it);
    }
    Ok(all)
}

fn instance(table: &DeValue<'_>, earlier: &[Definition]) -> Result<Definition, String> {
    let it: Definition =
        serde_path_to_error::deserialize(json(table)).map_err(|why| why.to_string())?;
    it.validate().map_err(|why| why.to_string())?;
    let id = it.id();
    if earlier.iter().any(|other| other.id() == id) {
        return Err(format!(
            "an earlier instance has the id '{id}' too: give this one another id"
        ));
    }
    if it
        .checks
        .iter()
        .any(|check| check.deregister_after.is_some())
    {
        return Err("an instance stays while it is in this file: remove deregister_after".into());
    }
    Ok(it)
}

fn json(value: &DeValue<'_>) -> Json {
    match value {
        DeValue::String(text) => text.as_ref().into(),
        DeValue::Integer(it) => i64::from_str_radix(it.as_str(), it.radix()).ok().into(),
        DeValue::Float(it) => it.as_str().parse::<f64>().ok().into(),
        DeValue::Boolean(on) => (*on).into(),
        DeValue::Datetime(time) => time.to_string().into(),
        DeValue::Array(all) => all.iter().map(|it| json(it.get_ref())).collect(),
        DeValue::Table(all) => all
            .iter()
            .map(|(key, it)| (key.get_ref().as_ref(), json(it.get_ref())))
            .collect(),
    }
}

/// The name of a datacenter, in lower case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Datacenter(pub(crate) String);

impl Value for Datacenter {
    const EXPECTED: &'static str = "a DNS label such as eu-west";

    fn parse(text: &str) -> Result<Self, String> {
        dui::allowed::datacenter(text).map(Self)
    }
}

/// The name of a zone, in lower case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Zone(pub(crate) String);

impl Value for Zone {
    const EXPECTED: &'static str = "a name such as eu-west-1a";

    fn parse(text: &str) -> Result<Self, String> {
        dui::allowed::zone(text).map(Self)
    }
}

impl Value for IpAddr {
    const EXPECTED: &'static str = "an IP address";

    fn parse(text: &str) -> Result<Self, String> {
        text.parse()
            .map_err(|_| format!("expected {}, got '{text}'", Self::EXPECTED))
    }
}

impl Value for Vec<Subnet> {
    const SHAPE: Shape = Shape::List;
    const EXPECTED: &'static str = "subnets such as 172.17.0.0/16";

    fn parse(text: &str) -> Result<Self, String> {
        let subnet = |text: &str| {
            let parsed = text
                .parse()
                .or_else(|_| text.parse::<IpAddr>().map(Subnet::from));
            parsed.map_err(|_| format!("expected {}, got '{text}'", Self::EXPECTED))
        };
        items(text).map(subnet).collect()
    }
}

impl Value for Vec<String> {
    const SHAPE: Shape = Shape::List;
    const EXPECTED: &'static str = "host names or IP addresses";

    fn parse(text: &str) -> Result<Self, String> {
        Ok(items(text).map(String::from).collect())
    }
}
