//! Gzip: inflates a request that a client has compressed.
//!
//! A few kilobytes can inflate to megabytes. The end of the data states the inflated length, so the
//! node can refuse a request, or count its memory, before it inflates anything.

use std::io::Read;

use bytes::Bytes;
use flate2::read::GzDecoder;
use tonic::Status;

use crate::unary::too_long;

/// The length that `compressed` claims to have when it is inflated.
pub(crate) fn inflated_length(compressed: &[u8], bytes_max: usize) -> Result<usize, Status> {
    let length = compressed.last_chunk().ok_or_else(not_gzip)?;
    match u32::from_le_bytes(*length) as usize {
        _ if !compressed.starts_with(&[0x1f, 0x8b]) => Err(not_gzip()),
        length if length > bytes_max => Err(too_long(bytes_max)),
        length => Ok(length),
    }
}

/// Inflates `compressed`, which must give exactly `length` bytes.
pub(crate) fn inflate(compressed: &[u8], length: usize) -> Result<Bytes, Status> {
    let mut message = Vec::with_capacity(length + 1);
    let mut inflating = GzDecoder::new(compressed).take(length as u64 + 1);
    match inflating.read_to_end(&mut message) {
        Ok(read) if read == length => Ok(message.into()),
        _ => Err(Status::internal(
            "grpc: failed to decompress the received message",
        )),
    }
}

fn not_gzip() -> Status {
    Status::unimplemented("dui: a request can be compressed only with gzip")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use flate2::Compression;
    use flate2::read::GzEncoder;
    use tonic::Code;

    use super::*;

    #[test]
    fn a_request_inflates_only_as_far_as_it_has_announced() {
        let mut compressed = Vec::new();
        let mut encoder = GzEncoder::new(&[7; 100_000][..], Compression::default());
        encoder.read_to_end(&mut compressed).unwrap();
        assert_eq!(inflated_length(&compressed, 100_000).unwrap(), 100_000);
        assert_eq!(inflate(&compressed, 100_000).unwrap(), [7; 100_000][..]);
        let refused = inflated_length(&compressed, 99_999).unwrap_err();
        assert_eq!(refused.code(), Code::ResourceExhausted);
        assert_eq!(inflate(&compressed, 10).unwrap_err().code(), Code::Internal);
        let snappy = inflated_length(b"\xff\x06\0\0sNaPpY", 99).unwrap_err();
        assert_eq!(snappy.code(), Code::Unimplemented);
    }
}
