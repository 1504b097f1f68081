//! Writes: appends several records in one step, so that they share one sync on each manager.

use std::time::Duration;

use dui_managers::state::{Command, Outcome};
use futures_util::stream::{BoxStream, StreamExt};
use openraft::errors::RaftError;
use openraft::raft::WriteOption;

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

    /// How long this manager's last sync has taken.
    #[doc(hidden)]
    pub fn sync_time(&self) -> Duration {
        self.store.log.sync_time()
    }
}
