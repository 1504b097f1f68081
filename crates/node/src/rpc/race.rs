//! Race: tries several ways, one a little after the other, and takes the first that works.
//!
//! Source: Happy Eyeballs (RFC 8305), section 5.

use std::future::Future;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::time::sleep;

/// The next try begins when one fails, or `stagger` after the last. If all fail, the error is that of
/// `first`.
pub(crate) async fn first_success<T, E, F: Future<Output = Result<T, E>>>(
    stagger: Duration,
    first: F,
    others: impl IntoIterator<Item = F>,
) -> Result<T, E> {
    let marked = |is_first: bool, it: F| async move { (is_first, it.await) };
    let mut others = Vec::from_iter(others).into_iter();
    let mut running = FuturesUnordered::from_iter([marked(true, first)]);
    let mut error = None;
    loop {
        tokio::select! {
            biased;
            Some((is_first, result)) = running.next() => match result {
                Ok(found) => return Ok(found),
                Err(why) if is_first => error = Some(why),
                Err(_) => {}
            },
            () = sleep(stagger), if others.len() > 0 => {}
        }
        running.extend(others.next().map(|it| marked(false, it)));
        if let Some(why) = error.take_if(|_| running.is_empty()) {
            return Err(why);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tokio::time::Instant;

    use super::*;

    /// Each way takes some ms, and works or not. Returns the outcome, its time, and the ways tried.
    async fn race(ways: [(u64, bool); 3]) -> (Result<usize, usize>, u128, usize) {
        let (began, tried) = (Instant::now(), &Cell::new(0));
        let way = |at: usize| async move {
            tried.set(tried.get() + 1);
            sleep(Duration::from_millis(ways[at].0)).await;
            ways[at].1.then_some(at).ok_or(at)
        };
        let found = first_success(Duration::from_millis(200), way(0), [way(1), way(2)]).await;
        (found, began.elapsed().as_millis(), tried.get())
    }

    #[tokio::test(start_paused = true)]
    async fn another_way_is_tried_only_when_one_fails_or_is_slow() {
        assert_eq!(
            race([(150, true), (1, true), (1, true)]).await,
            (Ok(0), 150, 1)
        );
        assert_eq!(
            race([(900, true), (10, true), (1, true)]).await,
            (Ok(1), 210, 2)
        );
        assert_eq!(
            race([(5, false), (900, true), (10, true)]).await,
            (Ok(2), 215, 3)
        );
        assert_eq!(
            race([(900, true), (1, false), (1, false)]).await,
            (Ok(0), 900, 3)
        );
        assert_eq!(
            race([(1, false), (9, false), (90, false)]).await,
            (Err(0), 100, 3)
        );
    }
}
