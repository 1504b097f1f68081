//! Held locks: `dui lock` and `dui elect` run a command while this process holds a lock or is the
//! elected leader.

use std::fs::read_to_string;
use std::future::pending;
use std::time::Duration;

use dui_client::{Code, HeldLock, Lock, LockOptions};
use tokio::time::timeout;

use super::client::reach;
use super::cooldown::Cooldown;
use super::heritage::Heritage;
use crate::args::{ElectArgs, HoldArgs, LockArgs};
use crate::failure::Failure;
use crate::guard;
use crate::parent::become_command;
use crate::screen::Screen;
use crate::signals::{Children, Signals};
use crate::tenure::{Task, failed};
use crate::text::Text;

/// The timeout for releasing a lock. If no node answers, the lock is released when its
/// lease expires.
const RELEASE_MAX: Duration = Duration::from_secs(2);
/// How long the holder of a lock gets to begin its cooldown, before a process that may not wait fails.
const BEGIN_MAX: Duration = Duration::from_secs(5);
/// The minimum TTL of a lease. The managers raise a shorter TTL to this value.
const TTL_MIN: Duration = Duration::from_secs(2);

/// Waits for a lock, and then runs the command. Returns the exit code of the
/// command.
pub(crate) async fn lock(args: LockArgs) -> Result<u8, Failure> {
    let LockArgs { name, hold, .. } = args;
    if let Some(parent) = args.parent {
        return Err(become_command(parent, args.files, &hold.command));
    }
    if let Some(pipe) = args.guard {
        return guard::stand(pipe, &hold.command).map_err(failed);
    }
    check_command(&hold)?;
    let mut signals = signals(&hold)?;
    let (client, target) = reach(&hold.ask, true).await?;
    let heritage = Heritage::of(target, &client).await;
    let options = options(&hold).slots(args.slots).who(value(&hold));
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
        match &cooldown {
            Some(it) if !it.begin(&lock, value(&hold)).await? => Ok(0),
            _ => meanwhile(&lock, &hold, &heritage, &mut signals).await,
        }
    };
    let done = run.await;
    let _ = timeout(RELEASE_MAX, lock.release()).await;
    done
}

/// Waits until this process wins the election, and then runs the user's command. Returns the exit
/// code of the command.
pub(crate) async fn elect(args: ElectArgs) -> Result<u8, Failure> {
    let ElectArgs { name, hold } = args;
    check_command(&hold)?;
    let mut signals = signals(&hold)?;
    let (client, target) = reach(&hold.ask, true).await?;
    let heritage = Heritage::of(target, &client).await;
    let (options, value) = (options(&hold), value(&hold));
    let leadership = client.campaign_until(&name, value, &options, signals.leave());
    let leadership = leadership.await?.map_err(|()| stopped(&name))?;
    let done = meanwhile(&leadership, &hold, &heritage, &mut signals).await;
    let _ = timeout(RELEASE_MAX, leadership.resign()).await;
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
    args: &HoldArgs,
    heritage: &Heritage,
    signals: &mut Signals,
) -> Result<u8, Failure> {
    if !args.command.is_empty() {
        let task = Task {
            command: &args.command,
            heritage,
            time_max: args.timeout,
            ttl: args.ttl.max(TTL_MIN),
        };
        return task.run(lock, signals).await;
    }
    let held = HeldLock {
        name: lock.name().into(),
        key: lock.key().into(),
        token: lock.token(),
        lease: lock.lease().into(),
    };
    let text = || Text::line(format!("{}  token {}", held.name, held.token));
    Screen::stdout().answer(args.json, &held, text)?;
    tokio::select! {
        () = signals.leave() => Ok(0),
        () = lock.lost() => Err(Failure::failed(format!(
            "no node has renewed the lock '{}' in time: another client may have it now",
            lock.name()
        ))),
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
    given.unwrap_or_else(|| {
        let host = read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        format!("{}:{}", host.trim(), std::process::id())
    })
}

fn stopped(name: &str) -> Failure {
    Failure::failed(format!("stopped while waiting for the lock '{name}'"))
}
