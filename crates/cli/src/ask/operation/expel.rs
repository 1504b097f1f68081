//! Expel: `dui expel` shuts a host out. It and `dui keys rotate` follow the change of the cluster key.

use std::time::Duration;

use dui_client::{Client, Error, Expulsion, Rollout};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use crate::args::{Ask, ExpelArgs};
use crate::ask::common::client::client;
use crate::ask::common::phrases::some_of;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::text::Text;

/// How long the command waits for a leader, and at the end for a member that does not confirm.
const PATIENCE: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(100);

#[derive(Serialize)]
struct Done {
    #[serde(flatten)]
    expulsion: Expulsion,
    #[serde(flatten)]
    rollout: Rollout,
}

pub(crate) async fn expel(args: ExpelArgs) -> Result<(), Failure> {
    let (client, screen) = (client(&args.ask)?, Screen::stdout());
    let say = |line: &str| {
        if args.json {
            Ok(())
        } else {
            screen.print(&Text::line(line))
        }
    };
    // Without a node there is nothing to wait for.
    client.protection().await?;
    let expulsion = patiently(async || client.expel(&args.node).await).await?;
    for it in &expulsion.expelled {
        let revoked = it
            .invitation
            .as_ref()
            .map(|id| format!(", and its invitation {id} is revoked"));
        say(&format!(
            "{} at {} is expelled{}",
            it.name,
            it.ip,
            revoked.unwrap_or_default()
        ))?;
    }
    let followed = follow(&client, &say).await;
    remarks(&expulsion).iter().try_for_each(|it| say(it))?;
    let rollout = followed?;
    let late = some_of(&rollout.waiting);
    screen.answer(args.json, &Done { expulsion, rollout }, Text::default)?;
    confirmed(&late)
}

pub(crate) async fn rotate(ask: &Ask) -> Result<(), Failure> {
    let (client, screen) = (client(ask)?, Screen::stdout());
    let say = |line: &str| screen.print(&Text::line(line));
    client.rotate_key().await?;
    let rollout = follow(&client, &say).await?;
    say("Make a new backup: the older ones do not know the new key.")?;
    confirmed(&some_of(&rollout.waiting))
}

fn confirmed(late: &str) -> Result<(), Failure> {
    match late.is_empty() {
        true => Ok(()),
        false => Err(Failure::failed(format!(
            "these members may still accept the old key, and \"dui status\" on them says why: {late}"
        ))),
    }
}

async fn follow(
    client: &Client,
    say: &impl Fn(&str) -> std::io::Result<()>,
) -> Result<Rollout, Failure> {
    let (mut said, mut until) = (String::new(), Instant::now() + PATIENCE);
    loop {
        let rollout = patiently(async || client.rollout().await)
            .await
            .map_err(|error| {
                let Failure { code, text } = error.into();
                Failure {
                    code,
                    text: format!(
                        "{text}\nthe managers change the key by themselves: repeat this command \
                         to see how far they are"
                    ),
                }
            })?;
        let mut line = match (rollout.steps_left, rollout.waiting.is_empty()) {
            (0, true) => "the cluster key is changed",
            (0, false) => "removing the old cluster key",
            (1, _) => "switching to the new cluster key",
            (2 | 3, _) => "handing out a new cluster key",
            _ => "finishing an earlier change of the cluster key",
        }
        .to_owned();
        if !rollout.waiting.is_empty() {
            line += &format!(": waiting for {}", some_of(&rollout.waiting));
        }
        if line != said {
            say(&line)?;
            said = line;
        }
        if rollout.steps_left > 0 {
            until = Instant::now() + PATIENCE;
        } else if rollout.waiting.is_empty() || Instant::now() > until {
            if !rollout.absent.is_empty() {
                say(&format!(
                    "these members are down, and fetch it when they return: {}",
                    some_of(&rollout.absent)
                ))?;
            }
            return Ok(rollout);
        }
        sleep(PAUSE).await;
    }
}

async fn patiently<T>(ask: impl AsyncFn() -> Result<T, Error>) -> Result<T, Error> {
    let until = Instant::now() + PATIENCE;
    loop {
        match ask().await {
            Err(error) if error.may_pass() && Instant::now() < until => sleep(PAUSE).await,
            answer => return answer,
        }
    }
}

fn remarks(expulsion: &Expulsion) -> Vec<String> {
    let mut all = vec![String::new()];
    let lines: &[&str] = match expulsion.expelled.iter().any(|it| it.role == "manager") {
        true => &[
            "THIS IS NOT ENOUGH IF THE HOST IS STOLEN. A manager has all entries, and the secrets from",
            "which every key and certificate comes. Make a backup, run \"dui init --restore BACKUP\"",
            "without --secrets, let all hosts join anew, and replace all tokens and passwords.",
        ],
        false => &[
            "The host may still know:",
            "- all shared entries, events and services up to now, and it may have changed them;",
            "- the tokens and passwords of the clients that used it, and what they read or wrote.",
            "  Replace them: see \"dui token list\". If one was an administrator's, also look for",
            "  strangers in \"dui invite list\" and \"dui invite hosts\";",
            "- its certificate, which is valid for its own address and names until it expires.",
            "Make a new backup: the older ones know neither this expulsion nor the new key.",
            "If new workers start with the revoked line, replace it: \"dui invite --ttl 3650d >worker.join\".",
        ],
    };
    all.extend(lines.iter().map(|it| (*it).to_owned()));
    let others: Vec<_> = expulsion
        .same_invitation
        .iter()
        .map(|it| format!("{} at {}", it.name, it.ip))
        .collect();
    if !others.is_empty() {
        all.push(format!(
            "These hosts joined with the same invitation. Expel any that is not yours: {}",
            some_of(&others)
        ));
    }
    all
}
