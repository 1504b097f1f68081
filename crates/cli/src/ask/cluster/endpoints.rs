//! Endpoints: `dui endpoints` shows the URLs at which clients reach the members.

use crate::args::EndpointsArgs;
use crate::ask::common::client::client;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::table::Table;

pub(crate) async fn endpoints(args: EndpointsArgs) -> Result<(), Failure> {
    let client = client(&args.ask)?;
    let list = client.endpoints(args.node.as_deref(), args.role).await?;
    if let (Some(node), None, []) = (&args.node, args.role, &list.endpoints[..]) {
        return Err(Failure::failed(format!(
            "{node} has not told its URL: \"dui why {node}\" shows whether it is alive"
        )));
    }
    let screen = Screen::stdout();
    screen.answer(args.json, &list, || {
        let mut table = Table::new(&["NAME", "URL"]);
        for endpoint in &list.endpoints {
            table.row(vec![
                endpoint.name.as_str().into(),
                endpoint.url.as_str().into(),
            ]);
        }
        table.render(screen.layout())
    })
}
