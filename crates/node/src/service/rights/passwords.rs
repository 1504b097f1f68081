//! Passwords: hashes and checks passwords on other threads, at a bounded cost.
//!
//! One hash takes about 60 ms, and anybody may try to log in. So the attempts of one source for one
//! user wait in a *line*, and only the first of each line waits for a thread. A flood fills its own
//! line, and delays another client by one hash.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bcrypt::{HashParts, Version};
use dui_core::NodeId;
use dui_core::mutex::lock;
use dui_flow::client_shares::Consumer;
use dui_kv::{AuthError, User};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::sleep;

use crate::service::error::Error;

/// The cost of a new hash, as in etcd.
const COST: u32 = 10;
/// A check at this cost takes 4 s. Each further step would double that.
const COST_MAX: u32 = 16;
/// Bcrypt ignores the rest of a longer password.
const PASSWORD_BYTES_MAX: usize = 72;
/// How long a line rests after a wrong password.
const PENALTY: Duration = Duration::from_millis(250);
const LINE_LENGTH_MAX: usize = 256;
const LINES_MAX: usize = 1_024;
const REMEMBERED_MAX: usize = 32_768;

/// Where an attempt comes from.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Source {
    Host(Option<Consumer>),
    Node(NodeId),
}

pub(crate) struct Passwords {
    runtime: Handle,
    threads: Arc<Semaphore>,
    lines: Mutex<HashMap<(Source, String), Arc<Semaphore>>>,
    /// Fast hashes of the right passwords. Etcd's clients log in again for each stream.
    remembered: Arc<Mutex<HashSet<blake3::Hash>>>,
}

impl Passwords {
    /// Call this on the runtime of the node.
    pub(crate) fn new() -> Self {
        Self {
            runtime: Handle::current(),
            threads: Semaphore::new(1).into(),
            lines: Mutex::default(),
            remembered: Arc::default(),
        }
    }

    pub(crate) async fn hash(&self, password: String) -> Result<Vec<u8>, Error> {
        if password.len() > PASSWORD_BYTES_MAX {
            return Err(AuthError::BadPassword.into());
        }
        let mut salt = [0; 16];
        getrandom::fill(&mut salt).map_err(Error::internal)?;
        let hash = move || bcrypt::hash_with_salt(password, COST, salt);
        let hash = in_turn(self.threads.clone(), hash).await;
        let hash = hash.ok_or(Error::Stopped)?.map_err(Error::internal)?;
        Ok(hash.format_for_version(Version::TwoA).into())
    }

    pub(crate) async fn check(
        &self,
        source: Source,
        user: &User,
        mut password: String,
    ) -> Result<(), Error> {
        let hash = usable(&user.hash)
            .ok_or(AuthError::WrongPassword)?
            .to_owned();
        password.truncate(password.ceil_char_boundary(PASSWORD_BYTES_MAX));
        let line = self.line(source, &user.name).ok_or(Error::Overloaded)?;
        let turn = line.acquire_owned().await.map_err(Error::internal)?;
        // Not before the turn: a guess would otherwise be answered at once, however long the line.
        let pair = blake3::hash([hash.as_bytes(), password.as_bytes()].concat().as_slice());
        if lock(&self.remembered).contains(&pair) {
            return Ok(());
        }
        let (threads, remembered) = (self.threads.clone(), self.remembered.clone());
        let (verdict, is_right) = oneshot::channel();
        // A task keeps the turn, so that a client that hangs up does not skip its penalty.
        self.runtime.spawn(async move {
            let verify = move || bcrypt::verify(password, &hash).unwrap_or(false);
            let is_right = in_turn(threads, verify).await == Some(true);
            if is_right {
                let mut remembered = lock(&remembered);
                if remembered.len() >= REMEMBERED_MAX {
                    remembered.clear();
                }
                remembered.insert(pair);
            }
            // The client may have gone.
            let _ = verdict.send(is_right);
            if !is_right {
                sleep(PENALTY).await;
            }
            drop(turn);
        });
        match is_right.await.map_err(|_| Error::Stopped)? {
            true => Ok(()),
            false => Err(AuthError::WrongPassword.into()),
        }
    }

    /// Each attempt in a line holds a clone of its semaphore. `None` if there is no room.
    fn line(&self, source: Source, name: &str) -> Option<Arc<Semaphore>> {
        let (mut lines, key) = (lock(&self.lines), (source, name.to_owned()));
        if lines.len() >= LINES_MAX && !lines.contains_key(&key) {
            lines.retain(|_, line| Arc::strong_count(line) > 1);
            (lines.len() < LINES_MAX).then_some(())?;
        }
        let line = lines.entry(key).or_insert_with(|| Semaphore::new(1).into());
        (Arc::strong_count(line) <= LINE_LENGTH_MAX).then(|| line.clone())
    }
}

async fn in_turn<T: Send + 'static>(
    threads: Arc<Semaphore>,
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let turn = threads.acquire_owned().await.ok()?;
    let done = tokio::task::spawn_blocking(move || (work(), turn)).await;
    done.ok().map(|(result, _turn)| result)
}

/// Refuses a hash with which nobody could log in, unless it is empty on purpose.
pub(super) fn check_hash(hash: &[u8]) -> Result<(), AuthError> {
    match hash.is_empty() || usable(hash).is_some() {
        true => Ok(()),
        false => Err(AuthError::BadPassword),
    }
}

fn usable(hash: &[u8]) -> Option<&str> {
    let text = str::from_utf8(hash).ok()?;
    (text.parse::<HashParts>().ok()?.get_cost() <= COST_MAX).then_some(text)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use futures_util::FutureExt;

    use super::*;

    const WRONG: Result<(), Error> = Err(Error::Denied(AuthError::WrongPassword));

    fn ann() -> User {
        let hash = bcrypt::hash_with_salt("right", 4, [7; 16]).unwrap();
        User::new("ann".into(), Some(hash.to_string().into()))
    }

    #[tokio::test]
    async fn a_flood_fills_only_its_own_line_and_learns_nothing_from_a_full_one() {
        let (passwords, ann) = (Passwords::new(), ann());
        let from = |node, password: &str| {
            Box::pin(passwords.check(Source::Node(NodeId(node)), &ann, password.into()))
        };
        assert_eq!(from(1, "right").await, Ok(()));
        let mut flood: Vec<_> = (0..LINE_LENGTH_MAX).map(|_| from(2, "guess")).collect();
        assert!(flood.iter_mut().all(|it| it.now_or_never().is_none()));
        assert_eq!(from(2, "guess").await, Err(Error::Overloaded));
        assert_eq!(from(2, "right").await, Err(Error::Overloaded));
        assert_eq!(from(3, "right").await, Ok(()));
        assert_eq!(from(3, "guess").await, WRONG);
    }

    #[tokio::test]
    async fn a_client_that_hangs_up_keeps_its_line_busy() {
        let (passwords, ann) = (Passwords::new(), ann());
        let check = |password: &str| passwords.check(Source::Host(None), &ann, password.into());
        assert_eq!(check("right").await, Ok(()));
        assert_eq!(check("right").now_or_never(), Some(Ok(())));
        assert_eq!(check("guess").now_or_never(), None);
        assert_eq!(check("right").now_or_never(), None);
    }

    #[tokio::test]
    async fn a_password_has_at_most_72_bytes_and_all_of_them_count() {
        let (passwords, long) = (Passwords::new(), "é".repeat(36));
        let too_long = passwords.hash(format!("{long}x")).await;
        assert_eq!(too_long, Err(AuthError::BadPassword.into()));
        let user = User::new("bo".into(), passwords.hash(long.clone()).await.ok());
        assert!(user.hash.starts_with(b"$2a$10$"));
        let check = |password| passwords.check(Source::Host(None), &user, password);
        assert_eq!(check(long).await, Ok(()));
        assert_eq!(check("é".repeat(35) + "è").await, WRONG);
    }

    #[test]
    fn a_hash_that_would_take_minutes_is_refused() {
        let hash = String::from_utf8(ann().hash).unwrap();
        assert_eq!(check_hash(hash.as_bytes()), Ok(()));
        for bad in [hash.replace("$04$", "$17$").as_str(), "plain", &hash[..30]] {
            assert_eq!(check_hash(bad.as_bytes()), Err(AuthError::BadPassword));
        }
    }
}
