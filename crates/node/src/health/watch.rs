//! Watch: judges the health of a node every second, so that the log reports conditions even if
//! no client asks.

use std::io::ErrorKind;
use std::time::Duration;

use tokio::time::sleep;

use super::condition::Kind;
use super::pulse::is_starved;
use crate::clock;
use crate::event_loop::core_handle::HandleError;
use crate::handle::Handle;
use crate::service::top::pressure::Pressure;

const INTERVAL: Duration = Duration::from_secs(1);

/// Runs until the node stops.
pub(crate) async fn watch(handle: Handle) {
    tokio::select! {
        () = handle.core.stopped() => {}
        _ = judge(&handle) => {}
        () = measure_disk(&handle), if handle.data_dir().is_some() => {}
    }
}

async fn judge(handle: &Handle) -> Result<(), HandleError> {
    // With these conditions, a manager's own log cannot tell whether the leader still leads.
    let blind = [
        Kind::NotFollowing,
        Kind::LogFailed,
        Kind::LogDamaged,
        Kind::LogNewer,
        Kind::Repairing,
        Kind::DiskHangs,
    ];
    loop {
        sleep(INTERVAL).await;
        let suspect = handle.monitor.notes().pressure.most_sessions.clone();
        let pressure = Pressure::of(handle, suspect).await;
        handle.monitor.notes().pressure = pressure;
        let health = handle.health().await?;
        handle
            .monitor
            .latest
            .send_replace(health.conditions.clone());
        handle
            .managers
            .group()
            .inspect(|it| it.set_starved(is_starved()));
        let is_denied = handle.monitor.notes().denial.is_some();
        if is_denied || health.conditions.iter().any(|it| it.is_any(&blind)) {
            handle.ask_leader(INTERVAL).await?;
        }
    }
}

async fn measure_disk(handle: &Handle) {
    loop {
        let began = clock::mono();
        match handle.free_bytes().await {
            Err(error) if error.kind() == ErrorKind::TimedOut => {
                handle
                    .monitor
                    .notes()
                    .disk_silent_since
                    .get_or_insert(began);
            }
            // The writers report other errors, when they matter.
            free => {
                let mut notes = handle.monitor.notes();
                (notes.free_bytes, notes.disk_silent_since) = (free.unwrap_or_default(), None);
            }
        }
        sleep(INTERVAL).await;
    }
}
