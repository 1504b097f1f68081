//! Allocator: mimalloc, and the task that makes it return unused memory.

use std::time::Duration;

/// A node keeps entries for long, and one thread often frees what another has allocated. mimalloc
/// handles both with less CPU time than the system's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// How long a node keeps memory that it no longer needs.
const UNUSED_MEMORY_KEPT: Duration = Duration::from_secs(30);

/// Returns unused memory to the system, for as long as the node runs.
///
/// mimalloc does this only as a side effect of allocations. A node that becomes idle would keep
/// the memory of its busiest moment for hours.
pub(crate) async fn give_memory_back() {
    loop {
        tokio::time::sleep(UNUSED_MEMORY_KEPT).await;
        // SAFETY: `mi_collect` has no preconditions, and touches no block that is in use.
        #[expect(unsafe_code, reason = "mimalloc offers this only as a C function")]
        unsafe {
            libmimalloc_sys::mi_collect(true);
        }
    }
}
