//! Runs: reads the last runs of a job, and finds those that were lost.

use dui_client::runs::{Runs, SUFFIX, State};
use dui_client::{Client, Code, Error, LockQueue, ReadOptions};

/// Returns all locks, and the runs under the lock `name` if the caller may read them.
pub(super) async fn locks_and_runs(
    client: &Client,
    name: &str,
) -> Result<(Vec<LockQueue>, Option<Runs>), Error> {
    let before = read(client, name).await?;
    let locks = client.locks().await?;
    let Some(before) = before else {
        return Ok((locks, None));
    };
    let queue = locks.iter().find(|it| it.name == name);
    let holds = |token| {
        let mut places = queue
            .iter()
            .flat_map(|it| it.holders.iter().chain(&it.waiting));
        places.any(|it| it.token == token)
    };
    // A run may begin or end between two requests. It is lost only if it runs in both reads.
    let mut after = read(client, name).await?;
    for run in after.iter_mut().flat_map(|it| &mut it.runs) {
        if run.state == State::Running && before.runs.contains(run) && !holds(run.token) {
            run.state = State::Lost;
        }
    }
    Ok((locks, after))
}

async fn read(client: &Client, name: &str) -> Result<Option<Runs>, Error> {
    let key = format!("{name}{SUFFIX}");
    match client.get_consistent(&key, &ReadOptions::default()).await {
        Err(error) if error.is(Code::RoleTooLow) || error.is(Code::BadKey) => Ok(None),
        entry => Ok(entry?.and_then(|it| Runs::parse(it.value.as_bytes()))),
    }
}
