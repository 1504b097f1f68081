//! Rights: `dui rights` shows what the managers allow this client.

use dui_client::KeyRange;

use crate::args::RightsArgs;
use crate::ask::common::client::client;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::text::Text;

pub(crate) async fn rights(args: RightsArgs) -> Result<(), Failure> {
    let rights = client(&args.ask)?.rights().await?;
    if args.json {
        return Ok(Screen::stdout().print(&Text::json(&rights)?)?);
    }
    let name = rights.name.as_deref().unwrap_or("-");
    let mut text = Text::line(format!("name   {name}"));
    text.push(Text::line(format!("role   {}", rights.role)));
    let both = [
        ("read ", &rights.read, &rights.read_shared),
        ("write", &rights.write, &rights.write_shared),
    ];
    for (what, ranges, shared) in both {
        let kind = if shared.is_empty() {
            ""
        } else {
            " of consistent entries"
        };
        let none = ranges.is_empty().then(|| "no keys".to_owned());
        let own = ranges.iter().map(described).chain(none).map(|it| it + kind);
        for keys in shared
            .iter()
            .map(|it| described(it) + " of shared entries")
            .chain(own)
        {
            text.push(Text::line(format!("{what}  {keys}")));
        }
    }
    for service in &rights.services {
        text.push(Text::line(format!("{:5}  service {service}", rights.role)));
    }
    for service in &rights.read_services {
        text.push(Text::line(format!("read   service {service}")));
    }
    Ok(Screen::stdout().print(&text)?)
}

fn described(
    KeyRange {
        from, to, prefix, ..
    }: &KeyRange,
) -> String {
    match (prefix.as_deref(), to) {
        (Some(""), _) => "all keys".into(),
        (Some(prefix), _) => format!("prefix {prefix}"),
        (None, Some(to)) if to.strip_suffix("%00") == Some(from) => format!("key {from}"),
        (None, Some(to)) => format!("from {from} up to {to}"),
        (None, None) => format!("from {from} on"),
    }
}
