//! Lease: `dui lease` creates, renews, revokes and lists leases of consistent entries.

use std::time::Duration;

use dui_client::{Client, Error, Lease, LeaseList};
use tokio::time::{Instant, sleep};

use super::client::{client, client_of_any};
use crate::args::{GrantArgs, KeepAliveArgs, LeaseCommand, LeasesArgs, RevokeArgs};
use crate::failure::Failure;
use crate::screen::Screen;
use crate::text::Text;
use crate::time;

/// How long to wait before retrying a lease renewal that failed with a temporary error.
const RETRY: Duration = Duration::from_millis(500);

/// Grants, renews, revokes or lists leases.
pub(crate) async fn lease(command: LeaseCommand) -> Result<(), Failure> {
    match command {
        LeaseCommand::Grant(args) => grant(args).await,
        LeaseCommand::KeepAlive(args) => keep_alive(args).await,
        LeaseCommand::Revoke(args) => revoke(args).await,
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
        let lease = renewed(&client, &args.id, ends).await?;
        print(&lease, args.json)?;
        if args.once {
            return Ok(());
        }
        let ttl = Duration::from_millis(lease.ttl_ms);
        ends = Instant::now() + ttl;
        sleep(ttl / 3).await;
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

async fn revoke(args: RevokeArgs) -> Result<(), Failure> {
    let revoked = client(&args.ask)?.revoke_lease(&args.id).await?;
    let text = || {
        Text::line(format!(
            "{} is revoked, and its entries are deleted",
            args.id
        ))
    };
    Screen::stdout().answer(args.json, &revoked, text)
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
