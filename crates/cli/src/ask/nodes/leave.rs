//! Leave: `dui leave` makes a node leave its cluster.

use std::time::Duration;

use dui::owner;
use dui_client::{Client, Code, Error, LeaveOutcome};

use crate::args::LeaveArgs;
use crate::ask::common::client::client_of_one;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::text::Text;

/// Makes the node leave its cluster. Without `--wait`, this function returns as soon as the node
/// begins to leave.
pub(crate) async fn leave(args: LeaveArgs) -> Result<(), Failure> {
    let client = client_of_one(&args.ask)?;
    let asked = match args.wait {
        true => left(&client).await.map(Some),
        false => tokio::select! {
            outcome = client.leave() => outcome.map(Some),
            () = begun(&client) => Ok(None),
        },
    };
    let outcome = match asked {
        Err(refused) if lacks_right(&refused) => {
            let leaving = owner::leave(client.address()).await.ok_or(refused)?;
            let stopped = |_| Failure::failed("the node stopped before it had left");
            match args.wait {
                true => Some(leaving.outcome().await.map_err(stopped)?),
                false => None,
            }
        }
        outcome => outcome?,
    };
    match outcome {
        Some(outcome) => report(&outcome),
        None => Ok(Screen::stdout().print(&Text::line("leaving"))?),
    }
}

fn lacks_right(error: &Error) -> bool {
    let codes = [
        Code::NoToken,
        Code::WrongToken,
        Code::RoleTooLow,
        Code::TokensNotRead,
    ];
    codes.into_iter().any(|code| error.is(code))
}

/// Asks the node to leave, and waits until it has left. A long drain time can make the request time
/// out. The request is then repeated, as long as the node still answers.
async fn left(client: &Client) -> Result<LeaveOutcome, Error> {
    loop {
        match client.leave().await {
            Err(Error::Timeout { .. }) if client.this().await.is_ok() => {}
            outcome => return outcome,
        }
    }
}

/// Waits until the node reports that it is leaving.
async fn begun(client: &Client) {
    loop {
        tokio::time::sleep(Duration::from_millis(20)).await;
        if client.this().await.is_ok_and(|this| this.leaving) {
            return;
        }
    }
}

fn report(outcome: &LeaveOutcome) -> Result<(), Failure> {
    let LeaveOutcome { acked, wanted, .. } = outcome;
    if *wanted > 0 && *acked == 0 {
        return Err(Failure::failed(format!(
            "the node has left, but none of {wanted} peers confirmed it in time: other nodes may \
             list it as failed; check with \"dui members\" on another node"
        )));
    }
    let text = match wanted {
        0 => "left; nobody else was there".into(),
        _ => format!("left; {acked} of {wanted} peers confirmed"),
    };
    Ok(Screen::stdout().print(&Text::line(text))?)
}
