//! Limits: how large a request may be.
//!
//! A node checks them before a request reaches the log. They have no influence on how a command is
//! applied, so managers with different limits still have equal stores.

/// The default for the largest request, in bytes.
pub const REQUEST_BYTES_MAX: usize = 1_536 * 1_024;

/// As in etcd, a message may be this much larger than a request. So a request that is only a little
/// too large gets the store's error, and not that of the transport.
const ENVELOPE_BYTES: usize = 512 << 10;

/// The limits of one request. The defaults are those of etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    request_bytes: usize,
    operations: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self::new(REQUEST_BYTES_MAX, 128)
    }
}

impl Limits {
    /// The highest limits. A larger record would not fit into a frame of the log together with
    /// others.
    pub const HIGHEST: Self = Self {
        request_bytes: 10 << 20,
        operations: 10_000,
    };

    /// Creates limits. Values above [`Self::HIGHEST`] are lowered to it.
    pub fn new(request_bytes: usize, operations: usize) -> Self {
        Self {
            request_bytes: request_bytes.min(Self::HIGHEST.request_bytes),
            operations: operations.min(Self::HIGHEST.operations),
        }
    }

    /// The largest write, in bytes.
    pub const fn request_bytes(self) -> usize {
        self.request_bytes
    }

    /// The largest message that a node reads, in bytes.
    pub const fn message_bytes(self) -> usize {
        self.request_bytes + ENVELOPE_BYTES
    }

    /// The most operations in each branch of a transaction, and the most conditions.
    pub const fn operations(self) -> usize {
        self.operations
    }

    /// The most conditions and operations of a transaction together with its nested transactions.
    pub fn parts(self) -> usize {
        (4 * self.operations).max(8_192)
    }
}
