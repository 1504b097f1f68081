//! Held locks: `dui lock` and `dui elect` run a command while this process holds a lock or is the
//! elected leader.

use std::future::pending;
use std::time::Duration;

use dui_client::{Code, HeldLock, Lock, LockOptions};
use serde::Serialize;
use tokio::time::timeout;

use super::cooldown::Cooldown;
use super::holder::{host, warn};
use super::runs::Recording;
use super::slot;
use crate::args::{ElectArgs, HoldArgs, LockArgs};
use crate::ask::common::client::reach;
use crate::ask::common::heritage::Heritage;
use crate::command_guard;
use crate::failure::Failure;
use crate::parent::become_command;
use crate::screen::Screen;
use crate::signals::{Children, Signals};
use crate::tenure::{Task, failed, loss};
use crate::text::Text;

/// How long the holder of a lock gets to begin its cooldown, before a process that may not wait fails.
const BEGIN_MAX: Duration = Duration::from_secs(5);

/// What a holder without a command prints.
#[derive(Serialize)]
struct Holding {
    #[serde(flatten)]
    held: HeldLock,
    #[serde(skip_serializing_if = "Option::is_none")]
    slot: Option<u32>,
}

/// Waits for a lock, and then runs the command. Returns the exit code of the
/// command.
pub(crate) async fn lock(args: LockArgs) -> Result<u8, Failure> {
    let LockArgs { name, hold, .. } = args;
    if let Some(parent) = args.parent {
        return Err(become_command(parent, args.files, &hold.command));
    }
    if let Some(pipe) = args.guard {
        return command_guard::stand(pipe, &hold.command).map_err(failed);
    }
    check_command(&hold)?;
    let mut signals = signals(&hold)?;
    let (client, target) = reach(&hold.ask, true).await?;
    let client = client.with_advice(warn);
    let mut heritage = Heritage::of(target, &client).await;
    let who = value(&hold);
    let options = options(&hold).slots(args.slots.unwrap_or(1)).who(&*who);
    let cooldown = args
        .cooldown
        .map(|time| Cooldown::new(&client, &name, time));
    if let Some(cooldown) = &cooldown
        && cooldown.is_on().await?
    {
        return Ok(0);
    }
    // A waiting process gives up when another run begins, since that run may outlast the cooldown.
    let mut stop = async || {
        let begins = async {
            match &cooldown {
                Some(it) => it.begins().await,
                None => pending().await,
            }
        };
        tokio::select! {
            () = signals.leave() => Err(stopped(&name)),
            () = begins => Ok(0),
        }
    };
    let lock = match client.lock_until(&name, &options, stop()).await {
        Ok(Ok(lock)) => lock,
        Ok(Err(done)) => return done,
        Err(error) if error.is(Code::LockHeld) && cooldown.is_some() => {
            return timeout(BEGIN_MAX, stop())
                .await
                .unwrap_or(Err(error.into()));
        }
        Err(error) => return Err(error.into()),
    };
    let run = async {
        // The mark comes first: the job needs it, so nothing else may take its room in a quota.
        if let Some(cooldown) = &cooldown
            && !cooldown.begin(&lock, who.clone()).await?
        {
            return Ok(0);
        }
        let mut slot = None;
        if let Some(slots) = args.slots {
            slot = tokio::select! {
                slot = slot::take(&client, &lock, slots, &who) => slot?,
                () = signals.leave() => return Err(stopped(&name)),
            };
            heritage.set_slot(slot);
        }
        let Some(time) = args.cooldown else {
            return meanwhile(&lock, slot, &hold, &heritage, &mut signals).await;
        };
        let recording = Recording::begin(&client, &lock, time).await;
        let end = task(&hold, &heritage).run(&lock, &mut signals).await;
        if let Some(recording) = recording {
            recording.end(&end).await;
        }
        end?.code(&lock)
    };
    let done = run.await;
    let _ = lock.release().await;
    done
}

/// Waits until this process wins the election, and then runs the user's command. Returns the exit
/// code of the command.
pub(crate) async fn elect(args: ElectArgs) -> Result<u8, Failure> {
    let ElectArgs { name, hold } = args;
    check_command(&hold)?;
    let mut signals = signals(&hold)?;
    let (client, target) = reach(&hold.ask, true).await?;
    let client = client.with_advice(warn);
    let heritage = Heritage::of(target, &client).await;
    let (options, value) = (options(&hold), value(&hold));
    let leadership = client.campaign_until(&name, value, &options, signals.leave());
    let leadership = leadership.await?.map_err(|()| stopped(&name))?;
    let done = meanwhile(&leadership, None, &hold, &heritage, &mut signals).await;
    let _ = leadership.resign().await;
    done
}

fn signals(args: &HoldArgs) -> Result<Signals, Failure> {
    Signals::install(match args.command.is_empty() {
        true => Children::Own,
        false => Children::Command,
    })
}

/// Refuses a command line that ends with `--`. This happens with `dui lock NAME -- $COMMAND` if the
/// variable is empty. Without this check, `dui lock` would run no command and would hold the lock
/// until it is stopped.
fn check_command(args: &HoldArgs) -> Result<(), Failure> {
    let last = std::env::args_os().next_back();
    if args.command.is_empty() && last.is_some_and(|last| last == "--") {
        return Err(Failure::usage(
            "there is no command after \"--\": add one. To keep the lock until this process is \
             stopped, leave \"--\" out",
        ));
    }
    Ok(())
}

/// Runs the user's command while `lock` is held. If there is no command, prints the fencing token
/// of the lock, and keeps the lock until this process is stopped.
async fn meanwhile(
    lock: &Lock,
    slot: Option<u32>,
    args: &HoldArgs,
    heritage: &Heritage,
    signals: &mut Signals,
) -> Result<u8, Failure> {
    if !args.command.is_empty() {
        let end = task(args, heritage).run(lock, signals).await?;
        return end.code(lock);
    }
    let held = HeldLock {
        name: lock.name().into(),
        key: lock.key().into(),
        token: lock.token(),
        lease: lock.lease().into(),
    };
    let mut text = Text::line(format!("{}  token {}", held.name, held.token));
    if let Some(slot) = slot {
        text.push(Text::line(format!("{}  slot {slot}", held.name)));
    }
    Screen::stdout().answer(args.json, &Holding { held, slot }, || text)?;
    tokio::select! {
        () = signals.leave() => Ok(0),
        () = lock.lost() => Err(Failure::failed(loss(lock))),
    }
}

fn task<'a>(args: &'a HoldArgs, heritage: &'a Heritage) -> Task<'a> {
    Task {
        command: &args.command,
        heritage,
        time_max: args.timeout,
    }
}

fn options(args: &HoldArgs) -> LockOptions {
    let options = LockOptions::default().ttl(args.ttl);
    match args.wait {
        Some(wait) => options.wait(wait),
        None => options,
    }
}

fn value(args: &HoldArgs) -> String {
    let given = args.value.clone();
    given.unwrap_or_else(|| format!("{}:{}", host(), std::process::id()))
}

fn stopped(name: &str) -> Failure {
    Failure::failed(format!("stopped while waiting for the lock '{name}'"))
}
