//! Lease: `dui lease` creates, renews, revokes and shows leases of consistent entries.

use std::time::Duration;

use dui_client::{Client, Error, Lease, LeaseList};
use tokio::time::{Instant, sleep};

use crate::args::{GrantArgs, KeepAliveArgs, LeaseCommand, LeasesArgs, OneLeaseArgs};
use crate::ask::common::client::{client, client_of_any};
use crate::failure::Failure;
use crate::screen::Screen;
use crate::table::Record;
use crate::text::Text;
use crate::time;

/// How long to wait before retrying a lease renewal that failed with a temporary error.
const RETRY: Duration = Duration::from_millis(500);

/// Grants, renews, revokes or shows leases.
pub(crate) async fn lease(command: LeaseCommand) -> Result<(), Failure> {
    match command {
        LeaseCommand::Grant(args) => grant(args).await,
        LeaseCommand::KeepAlive(args) => keep_alive(args).await,
        LeaseCommand::Revoke(args) => revoke(args).await,
        LeaseCommand::Show(args) => show(args).await,
        LeaseCommand::List(args) => list(args).await,
    }
}

async fn grant(args: GrantArgs) -> Result<(), Failure> {
    let lease = client(&args.ask)?.grant_lease(args.ttl).await?;
    print(&lease, args.json)
}

/// Renews a lease whenever a third of its TTL has passed.
async fn keep_alive(args: KeepAliveArgs) -> Result<(), Failure> {
    let client = client_of_any(&args.ask).await?;
    let mut ends = Instant::now();
    loop {
        let asked = Instant::now();
        let lease = renewed(&client, &args.id, ends).await?;
        print(&lease, args.json)?;
        if args.once {
            return Ok(());
        }
        let ttl = Duration::from_millis(lease.ttl_ms);
        ends = Instant::now() + ttl;
        sleep((ttl / 3).saturating_sub(asked.elapsed())).await;
    }
}

/// Renews a lease. Retries after temporary errors until the lease expires at `ends`.
async fn renewed(client: &Client, id: &str, ends: Instant) -> Result<Lease, Error> {
    loop {
        match client.keep_alive(id).await {
            Err(error) if error.may_pass() && Instant::now() < ends => sleep(RETRY).await,
            renewed => return renewed,
        }
    }
}

async fn revoke(args: OneLeaseArgs) -> Result<(), Failure> {
    let revoked = client(&args.ask)?.revoke_lease(&args.id).await?;
    let text = || {
        Text::line(format!(
            "{} is revoked, and its entries are deleted",
            args.id
        ))
    };
    Screen::stdout().answer(args.json, &revoked, text)
}

async fn show(args: OneLeaseArgs) -> Result<(), Failure> {
    let lease = client(&args.ask)?.lease(&args.id).await?;
    let screen = Screen::stdout();
    screen.answer(args.json, &lease, || {
        let short = |ms| time::short(Duration::from_millis(ms));
        let mut record = Record::default();
        record.field("id", &lease.id);
        record.field("ttl", short(lease.ttl_ms));
        record.field("remaining", short(lease.remaining_ms));
        record.field("keys", lease.key_count.to_string());
        for key in &lease.keys {
            record.field("key", key);
        }
        record.render(screen.layout())
    })
}

async fn list(args: LeasesArgs) -> Result<(), Failure> {
    let leases = client(&args.ask)?.leases().await?;
    let list = LeaseList { leases };
    let text = || list.leases.iter().map(Text::line).collect::<Text>();
    Screen::stdout().answer(args.json, &list, text)
}

fn print(lease: &Lease, as_json: bool) -> Result<(), Failure> {
    let ttl = time::short(Duration::from_millis(lease.ttl_ms));
    let text = || Text::line(format!("{}  {ttl}", lease.id));
    Screen::stdout().answer(as_json, lease, text)
}
