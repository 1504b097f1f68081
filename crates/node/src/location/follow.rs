//! Follow: finds the address that a node has to use after a change of the network.
//!
//! The search runs in a separate task, because DNS lookups are slow and must not block the node's
//! main loop. When the kernel reports a change, the task reacts at once, and uses cached DNS
//! answers. At the same time, the task repeats the DNS lookups, and corrects the address if
//! necessary. One change of the network causes several notifications: for example, for a removed
//! address, a new address and a new route. So notifications that arrive within a few milliseconds
//! are handled as one change. Routes and DNS servers come without a notification, so a node that is
//! alone looks again soon, and then less and less often.

use std::collections::BTreeSet;
use std::future::pending;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::task::{AbortHandle, JoinHandle};
use tokio::time::{Instant, sleep, sleep_until};

use super::{Answers, Candidate, Company, Location, Rules, View, ask, candidates, source_toward};
use crate::discovery::Situation;
use crate::error::StartError;
use crate::host::interfaces::Watch;

/// How long the task waits after it has handled a notification from the kernel. All notifications
/// that arrive in this time are then handled together.
const GATHER: Duration = Duration::from_millis(20);

/// How often the task checks the node's address if the kernel sends no notification.
const INTERVAL: Duration = Duration::from_secs(30);

/// The first interval of a node that is alone, and selects its address itself. It doubles each time.
const ALONE_INTERVAL: Duration = Duration::from_millis(250);

/// The capacity of the channel to the node's main loop. The channel carries reports about network
/// changes.
const NEWS_MAX: usize = 8;

/// Reports that the network has changed, or may have changed.
#[derive(Debug)]
pub(crate) struct News {
    /// The address that the node must use from now on. The value is `None` if the node keeps its
    /// address, or if there is no usable address.
    pub(crate) location: Option<Location>,
    /// Whether the kernel has reported a change.
    pub(crate) network: bool,
}

/// Watches the network, and reports each change. Dropping this value stops the reports.
#[derive(Debug)]
pub(crate) struct Follower {
    news: mpsc::Receiver<News>,
    task: AbortHandle,
}

impl Follower {
    /// Starts the task. `location` is the node's current address, and `known` contains the last
    /// known addresses of its peers.
    pub(crate) fn start(
        rules: Rules,
        location: Location,
        watch: Option<Watch>,
        known: watch::Receiver<Vec<SocketAddr>>,
        situation: watch::Receiver<Situation>,
    ) -> Self {
        let (sender, news) = mpsc::channel(NEWS_MAX);
        let follow = Follow {
            rules,
            answers: location.answers.clone(),
            location,
            known,
            company: Company::NoneYet,
            lost: false,
            news: sender,
        };
        Self {
            news,
            task: tokio::spawn(follow.run(watch, situation)).abort_handle(),
        }
    }

    /// Waits for the next report of a network change. Safe to cancel.
    pub(crate) async fn next(&mut self) -> News {
        match self.news.recv().await {
            Some(news) => news,
            // The channel closes only if the task has panicked, and the panic was already reported.
            // Wait for ever, so that the node keeps its address.
            None => pending().await,
        }
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        self.task.abort();
    }
}

struct Follow {
    rules: Rules,
    /// The address that the node uses, or will use soon.
    location: Location,
    known: watch::Receiver<Vec<SocketAddr>>,
    answers: Answers,
    company: Company,
    /// Whether there is no usable address.
    lost: bool,
    news: mpsc::Sender<News>,
}

/// The events for which this task waits.
enum Wake {
    Kernel,
    Time,
    Situation,
    Answers(Answers),
}

impl Follow {
    async fn run(mut self, watch: Option<Watch>, mut situation: watch::Receiver<Situation>) {
        let mut asking: Option<JoinHandle<Answers>> = None;
        let mut pause = ALONE_INTERVAL;
        let mut look_at = self.next_look(pause);
        loop {
            let wake = tokio::select! {
                () = changed(&watch) => Wake::Kernel,
                answers = answered(&mut asking) => Wake::Answers(answers),
                () = sleep_until(look_at) => Wake::Time,
                Ok(()) = situation.changed() => Wake::Situation,
            };
            self.company = match (situation.borrow().alone, self.company) {
                (false, _) => Company::Present,
                (true, Company::NoneYet) => Company::NoneYet,
                (true, Company::Present | Company::Lost) => Company::Lost,
            };
            pause = match wake {
                Wake::Time => (pause * 2).min(INTERVAL),
                Wake::Kernel | Wake::Situation => ALONE_INTERVAL,
                Wake::Answers(_) => pause,
            };
            if matches!(wake, Wake::Situation) {
                look_at = look_at.min(self.next_look(pause));
                continue;
            }
            let kernel = matches!(wake, Wake::Kernel);
            if let Wake::Answers(answers) = wake {
                asking = None;
                // Add the new answers to the old ones. If no server has answered for a name, the
                // previous answer for this name is kept.
                self.answers.extend(answers);
            } else {
                look_at = self.next_look(pause);
                let names = self.names();
                if !names.is_empty() && asking.is_none() {
                    let ipv4 = Some(self.location.bind.ip().is_ipv4());
                    asking = Some(tokio::spawn(ask(names, ipv4)));
                }
            }
            let location = self.look();
            if kernel || location.is_some() {
                let network = kernel;
                if self.news.send(News { location, network }).await.is_err() {
                    return;
                }
            }
            if kernel {
                sleep(GATHER).await;
            }
        }
    }

    fn next_look(&self, if_alone: Duration) -> Instant {
        let is_searching = self.company != Company::Present && self.rules.open();
        Instant::now() + if is_searching { if_alone } else { INTERVAL }
    }

    fn names(&self) -> BTreeSet<String> {
        let here = candidates().unwrap_or_default();
        self.rules.names(&self.view(&here, &[]))
    }

    fn view<'a>(&'a self, here: &'a [Candidate], known: &'a [SocketAddr]) -> View<'a> {
        View {
            here,
            answers: &self.answers,
            known,
            source: &source_toward,
            current: Some(&self.location),
            last: self.location.last,
            company: self.company,
        }
    }

    /// Applies the rules for address selection again. Returns the new address of the node, or
    /// `None` if the node keeps its address. Logs a warning if there is no usable address.
    fn look(&mut self) -> Option<Location> {
        // If the addresses cannot be listed now, the next check tries again.
        let here = candidates().ok()?;
        let known = self.known.borrow().clone();
        let view = self.view(&here, &known);
        let found = match self.rules.locate(&view) {
            Ok(found) if found.bind.ip().is_unspecified() || view.has(found.bind.ip()) => Ok(found),
            Ok(found) => Err(format!("no interface has {}", found.bind)),
            Err(StartError::AddressUnsettled { why, .. }) => Err(why),
            Err(error) => Err(error.to_string()),
        };
        match found {
            Ok(found) => {
                let moves = !found.is(&self.location);
                if std::mem::take(&mut self.lost) && !moves {
                    tracing::info!(
                        target: "dui", event = "address_back", address = %found.interface(),
                    );
                }
                self.location = found.clone();
                moves.then_some(found)
            }
            Err(reason) => {
                if !std::mem::replace(&mut self.lost, true) {
                    let remedy = if self.rules.movable() {
                        "the node waits for a new address and then continues with it"
                    } else {
                        "the node continues when the address comes back; start the node with --bind INTERFACE or --bind auto to follow an address that changes"
                    };
                    tracing::warn!(
                        target: "dui", event = "address_lost",
                        address = %self.location.interface(), reason, remedy,
                    );
                }
                None
            }
        }
    }
}

/// Waits for the next notification from the kernel. If `watch` is `None`, this function never
/// returns.
async fn changed(watch: &Option<Watch>) {
    match watch {
        Some(watch) => watch.changed().await,
        None => pending().await,
    }
}

/// Waits for the results of the DNS lookups. If no lookup is running, this function never returns.
async fn answered(asking: &mut Option<JoinHandle<Answers>>) -> Answers {
    match asking {
        // If the lookup task was cancelled or has panicked, treat this as a lookup without answers.
        Some(task) => task.await.unwrap_or_default(),
        None => pending().await,
    }
}
