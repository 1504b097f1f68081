//! Held locks: `dui lock` and `dui elect` run a command while this process holds a lock or is the
//! elected leader.

use std::future::pending;
use std::time::{Duration, Instant};

use dui_client::job::Job;
use dui_client::runs::{Run, SUFFIX};
use dui_client::{Client, Code, Error, HeldLock, Lock, LockOptions, host, who};
use serde::Serialize;
use tokio::time::timeout;

use super::holder::warn;
use super::job_store::JobStore;
use super::{shared_tie, slot};
use crate::args::{ElectArgs, HoldArgs, LockArgs};
use crate::ask::common::client::reach;
use crate::ask::common::heritage::Heritage;
use crate::command_guard;
use crate::failure::Failure;
use crate::parent::become_command;
use crate::screen::Screen;
use crate::signals::{Children, Signals};
use crate::tenure::{End, Task, failed, loss};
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
        crate::parent::take_file_limit(args.files);
        if args.to_stderr {
            nix::unistd::dup2_stdout(std::io::stderr()).map_err(|it| failed(it.into()))?;
        }
        return command_guard::stand(pipe, &hold.command).map_err(failed);
    }
    check_command(&hold)?;
    let mut signals = signals(&hold)?;
    let (client, target) = reach(&hold.ask, true).await?;
    let client = holding(client, &hold)?;
    let mut heritage = Heritage::of(target, &client).await;
    let who = value(&hold);
    let options = options(&hold).slots(args.slots.unwrap_or(1)).who(&*who);
    let store = &JobStore(&client);
    let job = args.cooldown.map(|cooldown| Job {
        store,
        name: &name,
        cooldown,
    });
    if let Some(job) = &job
        && job.is_skipped(None).await?
    {
        return Ok(0);
    }
    let mut stop = async || {
        let begins = async {
            match &job {
                Some(it) => it.skipped(None).await,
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
        Err(error) if error.is(Code::LockHeld) && job.is_some() => {
            return timeout(BEGIN_MAX, stop())
                .await
                .unwrap_or(Err(error.into()));
        }
        Err(error) => return Err(error.into()),
    };
    let run = async {
        // The mark comes first: the job needs it, so nothing else may take its room in a quota.
        if let Some(job) = &job
            && !job
                .begin((lock.key(), lock.token()), &who)
                .await
                .map_err(not_begun)?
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
        match &job {
            Some(job) => recorded(job, &lock, task(&hold, &heritage), &mut signals).await,
            None => meanwhile(&lock, slot, &hold, &heritage, &mut signals).await,
        }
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
    let client = holding(client, &hold)?;
    let heritage = Heritage::of(target, &client).await;
    let (options, value) = (options(&hold), value(&hold));
    let leadership = client.campaign_until(&name, value, &options, signals.leave());
    let leadership = leadership.await?.map_err(|()| stopped(&name))?;
    let done = meanwhile(&leadership, None, &hold, &heritage, &mut signals).await;
    let _ = leadership.resign().await;
    done
}

fn holding(client: Client, args: &HoldArgs) -> Result<Client, Failure> {
    let client = client.with_advice(warn);
    match args.tied {
        true => shared_tie::tied(client).map_err(failed),
        false => Ok(client.with_tied_leases(false)),
    }
}

fn not_begun(error: Error) -> Failure {
    let may_be_marked = error.may_pass();
    let mut failure = Failure::from(error);
    if may_be_marked {
        failure.text += "\nthe command was not started, but its cooldown may have begun: if no other host has run it, run it without --cooldown";
    }
    failure
}

/// Runs the command of a job. A failed write of its record is only a warning.
async fn recorded(
    job: &Job<'_, JobStore<'_>>,
    lock: &Lock,
    task: Task<'_>,
    signals: &mut Signals,
) -> Result<u8, Failure> {
    // The end writes the whole run again, and reports a failure.
    let _ = job.record(&Run::begun(host(), lock.token())).await;
    let began = Instant::now();
    let end = task.run(lock, signals).await;
    let exit_code = match &end {
        Ok(End::Exited(code)) | Err(Failure { code, .. }) => Some(*code),
        Ok(End::Late(_)) => None,
        Ok(End::Lost) => return End::Lost.code(lock),
    };
    let run = Run::ended(host(), lock.token(), exit_code, began.elapsed());
    if let Err(why) = job.record(&run).await {
        let (name, why) = (job.name, Failure::from(why).text);
        warn(&format!(
            "cannot record this run in the key '{name}{SUFFIX}': {why}"
        ));
    }
    end?.code(lock)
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
    args.value.clone().unwrap_or_else(who)
}

fn stopped(name: &str) -> Failure {
    Failure::failed(format!("stopped while waiting for the lock '{name}'"))
}
