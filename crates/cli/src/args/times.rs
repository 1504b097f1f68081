//! Times: the flag that selects the time zone in which a command shows timestamps.

use clap::Args;

use crate::time::Clock;

/// How times are shown.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct Times {
    /// Shows times in UTC, instead of the time zone of this host.
    #[arg(long)]
    pub(crate) utc: bool,
}

impl Times {
    /// The clock that the command uses to show times.
    pub(crate) fn clock(self) -> Clock {
        Clock::now(self.utc)
    }
}
