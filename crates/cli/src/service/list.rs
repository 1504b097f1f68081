//! List: `dui services` shows the instances, and why one is not healthy.

use std::time::{Duration, Instant};

use dui_client::{Client, Code, Error, Instance, InstanceList, ServiceQuery};
use tokio::time::sleep;

use crate::args::ServicesArgs;
use crate::ask::client;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::table::{Cell, Layout, Table};
use crate::text::{Paint, Text};

const WAIT: Duration = Duration::from_secs(60);
const RETRY: Duration = Duration::from_millis(100);
/// How long a node that is starting gets, and under `--watch` one that restarts.
const PATIENCE: Duration = Duration::from_secs(10);

pub(crate) async fn services(args: ServicesArgs) -> Result<(), Failure> {
    let (client, mut screen) = (client(&args.ask)?, Screen::stdout());
    let mut query = ServiceQuery::default();
    (query.name, query.tag, query.healthy) = (args.name, args.tag, args.healthy);
    loop {
        let list = ask(&client, &query).await?;
        let is_new = query.after.is_none_or(|(index, _)| index != list.index);
        if !args.watch {
            return screen.answer(args.json, &list, || table(&list.instances, screen.layout()));
        } else if is_new && args.json {
            screen.print(&Text::json(&list)?)?;
        } else if is_new {
            screen.draw(
                &table(&list.instances, screen.layout_of_picture()),
                &Text::default(),
            )?;
        }
        query.after = Some((list.index, WAIT));
    }
}

async fn ask(client: &Client, query: &ServiceQuery) -> Result<InstanceList, Error> {
    let mut first_failure = None;
    loop {
        let answer = client.services(query).await;
        let may_pass = match &answer {
            Err(Error::Problem(it)) => {
                it.is(Code::NotReady) || it.is(Code::Leaving) && query.after.is_some()
            }
            Err(Error::Unreachable { .. } | Error::Broken { .. }) => query.after.is_some(),
            _ => false,
        };
        if !may_pass || first_failure.get_or_insert_with(Instant::now).elapsed() > PATIENCE {
            return answer;
        }
        sleep(RETRY).await;
    }
}

fn table(instances: &[Instance], layout: Layout) -> Text {
    let mut table = Table::new(&["SERVICE", "ID", "NODE", "ADDRESS", "STATUS", "TAGS", "WHY"]);
    for it in instances {
        let paint = match it.status.as_str() {
            "passing" => Paint::Good,
            "warning" => Paint::Doubtful,
            _ => Paint::Bad,
        };
        table.row(vec![
            it.name.as_str().into(),
            it.id.as_str().into(),
            it.node.as_str().into(),
            place(&it.address, it.port).into(),
            Cell::painted(&it.status, paint),
            Cell::value(it.tags.join(",")),
            Cell::prose(it.why.clone().unwrap_or_default()),
        ]);
    }
    table.render(layout)
}

/// `HOST:PORT`.
pub(crate) fn place(host: &str, port: u16) -> String {
    match host.contains(':') {
        true => format!("[{host}]:{port}"),
        false => format!("{host}:{port}"),
    }
}
