//! Replies: sends results to the tasks that wait for them.
//!
//! Waking a task on another thread takes a system call. Often, many results are ready at the same
//! time. So the results are grouped by tokio runtime, and each group is passed to one helper task
//! on its runtime. The helper task then wakes the waiting tasks without further system calls.
//!
//! Two operations are slow: freeing memory that another thread has allocated, and updating a
//! reference count from several threads. So the memory that holds a result is both allocated and
//! freed on the thread of the waiting task.

use std::fmt;

use tokio::runtime::Handle;
use tokio::sync::oneshot;

/// Sends one result to the task that waits for it.
#[derive(Debug)]
pub(crate) struct ReplyTo<T>(Box<Slot<T>>);

#[derive(Debug)]
struct Slot<T> {
    result: Option<T>,
    sender: oneshot::Sender<T>,
    /// The runtime of the task that waits. The value is `None` if the task does not run on tokio.
    runtime: Option<Handle>,
}

/// A result that [`Replies`] will send.
pub(crate) type Reply = Box<dyn Deliver>;

/// A result that is ready, together with the channel to the task that waits for it.
pub(crate) trait Deliver: Send {
    /// The runtime of the task that waits.
    fn runtime(&self) -> Option<&Handle>;
    /// Sends the result to the waiting task.
    fn deliver(self: Box<Self>);
}

/// Results that are ready, but not sent yet.
#[derive(Default)]
pub(crate) struct Replies {
    by_runtime: Vec<(Handle, Vec<Reply>)>,
}

impl<T: Send + 'static> ReplyTo<T> {
    /// Creates a sender for the task that calls this function, and the receiver for the result. No
    /// other task is allowed to await the receiver.
    pub(crate) fn this_task() -> (Self, oneshot::Receiver<T>) {
        let (sender, received) = oneshot::channel();
        let slot = Slot {
            result: None,
            sender,
            runtime: Handle::try_current().ok(),
        };
        (Self(Box::new(slot)), received)
    }

    /// Creates the reply with this result.
    pub(crate) fn with(self, result: T) -> Reply {
        let mut slot = self.0;
        slot.result = Some(result);
        slot
    }
}

impl<T: Send> Deliver for Slot<T> {
    fn runtime(&self) -> Option<&Handle> {
        self.runtime.as_ref()
    }

    fn deliver(self: Box<Self>) {
        let Self { result, sender, .. } = *self;
        if let Some(result) = result {
            // Ignore a send error. It only means that the task has stopped waiting.
            let _ = sender.send(result);
        }
    }
}

impl Replies {
    /// Adds results. [`Self::send`] will send them.
    pub(crate) fn add(&mut self, replies: impl IntoIterator<Item = Reply>) {
        for reply in replies {
            let Some(runtime) = reply.runtime() else {
                reply.deliver();
                continue;
            };
            let mut known = self.by_runtime.iter_mut();
            match known.find(|(known, _)| known.id() == runtime.id()) {
                Some((_, replies)) => replies.push(reply),
                None => self.by_runtime.push((runtime.clone(), vec![reply])),
            }
        }
    }

    /// Sends all results that were added.
    pub(crate) fn send(&mut self) {
        if self.by_runtime.is_empty() {
            return;
        }
        let here = Handle::try_current().ok().map(|here| here.id());
        for (runtime, replies) in self.by_runtime.drain(..) {
            let at_once = here == Some(runtime.id()) || replies.len() == 1;
            let send = move || replies.into_iter().for_each(|reply| reply.deliver());
            // Deliver the results directly if the waiting tasks run on the current runtime, or if
            // there is only one result. In these cases, a separate task would save no system call.
            if at_once {
                send();
            } else {
                runtime.spawn(async move { send() });
            }
        }
    }
}

impl fmt::Debug for Replies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replies").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use tokio::runtime::Builder;

    use super::*;

    #[test]
    fn results_reach_the_tasks_of_every_runtime() {
        let runtimes = [(); 2].map(|()| Builder::new_current_thread().build().unwrap());
        let mut replies = Replies::default();
        let mut waiting = Vec::new();
        for number in 0..6 {
            let _entered = runtimes[number % 2].enter();
            let (to, result) = ReplyTo::this_task();
            replies.add([to.with(number)]);
            waiting.push(result);
        }
        runtimes[0].block_on(async { replies.send() });
        for (number, result) in waiting.into_iter().enumerate() {
            assert_eq!(runtimes[number % 2].block_on(result), Ok(number));
        }
    }
}
