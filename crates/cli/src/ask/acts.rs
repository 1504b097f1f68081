//! Acts: the commands `dui leave`, `forget` and `health`, which change or check a node.

use std::time::Duration;

use dui::owner;
use dui_client::{Client, Code, Error, LeaveOutcome, Probe};

use super::client::{client, client_of_one};
use crate::args::{ForgetArgs, HealthArgs, LeaveArgs};
use crate::failure::{FAILED, Failure};
use crate::local;
use crate::screen::Screen;
use crate::stderr;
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

/// Removes a member permanently.
pub(crate) async fn forget(args: ForgetArgs) -> Result<(), Failure> {
    let member = client(&args.ask)?.forget(&args.node, args.force).await?;
    let text = || {
        Text::line(match (&*member.name, &member.id) {
            ("", id) => format!("{id} is forgotten"),
            (name, id) => format!("{name} ({id}) is forgotten"),
        })
    };
    Screen::stdout().answer(args.json, &member, text)?;
    if !args.json {
        stderr::write(
            "Its host keeps the keys, and can return as a new node. \"dui expel\" shuts a host out.\n",
        );
    }
    Ok(())
}

/// Checks a node at its health port.
pub(crate) async fn health(args: HealthArgs) -> Result<(), Failure> {
    let given = args.addr.filter(|address| !address.is_empty());
    let client = Client::new(&given.map_or_else(local::health, |it| local::health_at(&it)))?;
    let (probe, answer) = if args.ready {
        (Probe::Ready, "ready")
    } else {
        (Probe::Live, "live")
    };
    // A node that does not answer is not healthy. So every error gives the exit code `FAILED`.
    client.probe(probe).await.map_err(|error| Failure {
        code: FAILED,
        ..error.into()
    })?;
    Ok(Screen::stdout().print(&Text::line(answer))?)
}
