//! Reload: keeps what a node uses equal to what its files say, or reports that it is not.
//!
//! Each set of [`Files`] has a task of its own, so a mount that hangs holds up no other. Complete
//! files go to their [`User`]. If they cannot be read or used, the node keeps what it has, and has
//! the condition `file_not_in_use` until they can.

mod files;
mod version;

use std::pin::pin;
use std::time::Duration;

use dui_node::Handle;
use futures_util::future::join_all;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

pub use self::files::Files;
use self::files::Occasion;

const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Unchanged files can become usable, as when the process has file descriptors again.
const RETRY_EVERY: Duration = Duration::from_secs(10);
/// Files that are not complete after this time are reported.
const COMPLETE_MAX: Duration = Duration::from_secs(10);

/// The part of a node that uses the contents of some files.
pub trait User<T>: Send + 'static {
    /// Puts the contents to use. `is_asked` says whether an operator has asked for a reload.
    fn take(&mut self, contents: T, is_asked: bool) -> impl Future<Output = Outcome> + Send;

    /// Logs why the files are not in use. A reason is repeated only if an operator asks.
    fn report(&self, _reason: &str) {}

    /// Is called before each look at the files.
    fn tick(&mut self) {}
}

/// Whether files are in use, or why not.
pub type Outcome = Result<(), String>;
type Request = oneshot::Sender<Outcome>;

/// Follows all files of a node, until it is dropped.
pub struct Reloader {
    node: Handle,
    /// The names of each set of files, and the way to its task.
    sets: Vec<(String, mpsc::Sender<Request>)>,
    tasks: JoinSet<()>,
}

impl Reloader {
    pub(crate) fn new(node: Handle) -> Self {
        Self {
            node,
            sets: Vec::new(),
            tasks: JoinSet::new(),
        }
    }

    /// Gives `user` each later version of `files`.
    pub fn follow<T: Send + 'static>(&mut self, files: Files<T>, user: impl User<T>) {
        let (node, set) = (self.node.clone(), self.sets.len());
        let note = move |problem: Option<&str>| node.note_file_problem(set, problem);
        if let Some(problem) = &files.problem {
            user.report(problem);
            note(Some(problem));
        }
        let (ask, requests) = mpsc::channel(1);
        self.sets.push((files.names(), ask));
        self.tasks.spawn(follow(files, user, requests, note));
    }

    /// Reads all files now. The error has a line for each set that is not in use.
    pub(crate) async fn reload(&self) -> Outcome {
        let all = self.sets.iter().map(|(names, ask)| async move {
            let (request, answer) = oneshot::channel();
            let asked = async { tokio::join!(ask.send(request), answer).1 };
            match timeout(COMPLETE_MAX, asked).await {
                Ok(Ok(outcome)) => outcome.err(),
                _ => Some(incomplete(names)),
            }
        });
        let problems: Vec<_> = join_all(all).await.into_iter().flatten().collect();
        match problems.is_empty() {
            true => Ok(()),
            false => Err(problems.join("\n")),
        }
    }
}

async fn follow<T: Send + 'static>(
    mut files: Files<T>,
    mut user: impl User<T>,
    mut requests: mpsc::Receiver<Request>,
    note: impl Fn(Option<&str>),
) {
    let (names, mut read_at) = (files.names(), Instant::now());
    loop {
        let request = tokio::select! {
            () = sleep(LOOK_EVERY), if !names.is_empty() => None,
            Some(request) = requests.recv() => Some(request),
            else => return,
        };
        let is_asked = request.is_some();
        user.tick();
        let earlier = files.problem.clone();
        let occasion = match earlier {
            _ if is_asked => Occasion::Asked,
            Some(_) if read_at.elapsed() >= RETRY_EVERY => Occasion::Retry,
            _ => Occasion::Routine,
        };
        let changed = {
            let mut changed = pin!(files.changed(occasion));
            loop {
                match timeout(COMPLETE_MAX, &mut changed).await {
                    Ok(changed) => break changed,
                    Err(_) => note(Some(&incomplete(&names))),
                }
            }
        };
        if let Some(contents) = changed {
            read_at = Instant::now();
            files.problem = match contents {
                Ok(contents) => user.take(contents, is_asked).await.err(),
                Err(problem) => Some(problem),
            };
        }
        let problem = files.problem.as_deref();
        note(problem);
        if let Some(reason) = problem.filter(|_| is_asked || files.problem != earlier) {
            user.report(reason);
        }
        if let Some(request) = request {
            _ = request.send(files.problem.clone().map_or(Ok(()), Err));
        }
    }
}

fn incomplete(names: &str) -> String {
    format!("{names}: a program keeps writing, or the file system does not answer")
}
