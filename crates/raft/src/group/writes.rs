//! Writes: appends several records in one step, so that they share one sync on each manager.

use std::time::Duration;

use dui_managers::state::{Command, Outcome};
use futures_util::stream::{BoxStream, StreamExt};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::RaftError;
use openraft::raft::WriteOption;
use openraft::{Instant as _, LinearizerOption};

use super::{Group, GroupError, write_error};

/// A command that all managers can read.
#[derive(Debug)]
pub struct Checked(Command);

impl Group {
    /// The checks of [`Self::write`], for [`Self::write_all`].
    #[doc(hidden)]
    pub async fn checked(&self, command: dui_kv::Command) -> Result<Checked, GroupError> {
        let command = Command::Kv(command);
        self.trusted()?;
        self.admit(&command).await?;
        Ok(Checked(command))
    }

    /// Appends a record for each command. The stream has their results in order, and can end early
    /// after an error.
    #[doc(hidden)]
    pub async fn write_all(
        &self,
        commands: Vec<Checked>,
    ) -> BoxStream<'static, Result<Outcome, GroupError>> {
        self.await_majority().await;
        let commands = commands.into_iter().map(|it| it.0);
        let stopped = |fatal| write_error(RaftError::Fatal(fatal));
        match self
            .raft
            .client_write_many(commands, WriteOption::default())
            .await
        {
            Ok(results) => Box::pin(results.map(move |result| match result.map_err(stopped)? {
                Ok(written) => Ok(written.response),
                Err(refusal) => Err(write_error(RaftError::APIError(refusal))),
            })),
            Err(fatal) => Box::pin(futures_util::stream::iter([Err(stopped(fatal))])),
        }
    }

    /// openraft refuses writes if no majority has answered for an election timeout. After a stall of
    /// this leader, nobody has been asked. So ask now, or it refuses all that has come meanwhile.
    pub(super) async fn await_majority(&self) {
        let is_overdue = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let heard = metrics.last_quorum_acked;
            heard.is_some_and(|at| at.elapsed() >= self.election_timeout())
                && metrics.membership_config.voter_ids().count() > 1
        };
        if is_overdue {
            // The write tells the caller what is wrong.
            let asking = LinearizerOption::new(None, true);
            _ = self.raft.get_read_linearizer(asking).await;
        }
    }

    /// How long this manager's last sync has taken.
    #[doc(hidden)]
    pub fn sync_time(&self) -> Duration {
        self.store.log.sync_time()
    }
}
