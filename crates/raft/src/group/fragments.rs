//! Fragments: cuts an encoded call into several requests, and joins them again.
//!
//! Fragments can arrive in any order, twice, or after their sender has restarted. Each of them
//! carries the hash of its call, so the fragments of different calls never pass for one call.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use dui_core::NodeId;
use dui_core::mutex::lock;
use tokio::time::{Instant, sleep};

use crate::rpc::call::Fragment;

/// The limit for all incomplete calls together. The largest record has 16 MiB.
const BYTES_MAX: usize = 32 << 20;
/// A fragment counts as at least this large, which limits their number.
const COUNTED_BYTES_MIN: usize = 4 << 10;
/// An incomplete call is dropped if nothing has arrived for this long. No sender waits longer.
const IDLE_MAX: Duration = Duration::from_secs(30);

/// The unsent rest of a call.
pub(super) struct Cutter(Fragment);

impl Cutter {
    pub(super) fn new(number: u64, call: Vec<u8>) -> Self {
        Self(Fragment {
            number,
            hash: blake3::hash(&call).as_bytes().to_vec(),
            length: call.len() as u64,
            offset: 0,
            bytes: call.into(),
        })
    }

    /// Returns the next fragment, and what is left.
    pub(super) fn cut(mut self, bytes_max: usize) -> (Fragment, Option<Self>) {
        let rest = &mut self.0;
        let bytes = rest.bytes.split_to(bytes_max.min(rest.bytes.len()));
        let next = Fragment {
            bytes,
            ..rest.clone()
        };
        rest.offset += next.bytes.len() as u64;
        (next, Some(self).filter(|rest| !rest.0.bytes.is_empty()))
    }
}

/// The sender, the number and the hash of a call.
type Key = (NodeId, u64, [u8; blake3::OUT_LEN]);

/// The incomplete calls of other managers. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct Fragments(Arc<Mutex<Incomplete>>);

#[derive(Debug, Default)]
struct Incomplete {
    calls: BTreeMap<Key, Arriving>,
    is_swept: bool,
}

#[derive(Debug)]
struct Arriving {
    by_offset: BTreeMap<u64, Bytes>,
    length: u64,
    counted_bytes: usize,
    heard: Instant,
}

impl Fragments {
    /// Adds a fragment. Returns its call if that is complete now.
    pub(super) fn take(
        &self,
        from: NodeId,
        fragment: Fragment,
    ) -> Result<Option<Bytes>, &'static str> {
        let hash = fragment
            .hash
            .try_into()
            .map_err(|_| "a fragment without a hash")?;
        if fragment.length > BYTES_MAX as u64 {
            return Err("the call is too large");
        }
        let key = (from, fragment.number, hash);
        let mut all = lock(&self.0);
        let mut call = all.calls.remove(&key).unwrap_or_else(|| Arriving {
            by_offset: BTreeMap::new(),
            length: 0,
            counted_bytes: 0,
            heard: Instant::now(),
        });
        call.heard = Instant::now();
        call.by_offset.entry(fragment.offset).or_insert_with(|| {
            call.length += fragment.bytes.len() as u64;
            call.counted_bytes += fragment.bytes.len().max(COUNTED_BYTES_MIN);
            fragment.bytes
        });
        if call.length >= fragment.length {
            drop(all);
            let whole = Vec::from_iter(call.by_offset.into_values()).concat();
            return match blake3::hash(&whole) == hash {
                true => Ok(Some(whole.into())),
                false => Err("the fragments do not fit together"),
            };
        }
        all.calls.insert(key, call);
        while all.counted_bytes() > BYTES_MAX
            && let Some((&oldest, _)) = all.calls.iter().min_by_key(|(_, call)| call.heard)
        {
            all.calls.remove(&oldest);
        }
        if !std::mem::replace(&mut all.is_swept, true) {
            tokio::spawn(self.clone().sweep());
        }
        Ok(None)
    }

    /// Drops the calls that their senders have given up. Returns when no call is left.
    async fn sweep(self) {
        while lock(&self.0).drop_idle() {
            sleep(IDLE_MAX).await;
        }
    }
}

impl Incomplete {
    fn counted_bytes(&self) -> usize {
        self.calls.values().map(|call| call.counted_bytes).sum()
    }

    /// Returns whether calls are left.
    fn drop_idle(&mut self) -> bool {
        self.calls.retain(|_, call| call.heard.elapsed() < IDLE_MAX);
        self.is_swept = !self.calls.is_empty();
        self.is_swept
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANN: NodeId = NodeId(1);

    fn halves(call: &[u8]) -> [Fragment; 2] {
        let (first, rest) = Cutter::new(1, call.into()).cut(call.len() / 2);
        [first, rest.expect("a second half").cut(usize::MAX).0]
    }

    #[tokio::test]
    async fn calls_with_one_number_are_joined_in_any_order_and_do_not_mix() {
        let all = Fragments::default();
        let ([ab, cd], [wx, mut yz]) = (halves(b"abcd"), halves(b"wxyz"));
        for early in [cd.clone(), cd, wx] {
            assert_eq!(all.take(ANN, early), Ok(None));
        }
        assert_eq!(all.take(ANN, ab), Ok(Some("abcd".into())));
        yz.bytes = "yy".into();
        assert_eq!(all.take(ANN, yz), Err("the fragments do not fit together"));
    }

    #[tokio::test(start_paused = true)]
    async fn incomplete_calls_are_bounded_in_bytes_and_time() {
        let all = Fragments::default();
        let [first, _] = halves(&vec![7; 2 << 20]);
        for number in 0..50 {
            assert_eq!(
                all.take(
                    ANN,
                    Fragment {
                        number,
                        ..first.clone()
                    }
                ),
                Ok(None)
            );
        }
        assert_eq!(lock(&all.0).counted_bytes(), BYTES_MAX);
        sleep(2 * IDLE_MAX).await;
        assert_eq!(lock(&all.0).counted_bytes(), 0);
    }
}
