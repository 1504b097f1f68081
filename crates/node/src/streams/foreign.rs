//! Foreign: recognizes other protocols at the peer port by their first bytes.
//!
//! An operator might give the wrong port to the health check of an orchestrator. Then the health
//! check connects to the peer port every few seconds. The node logs the recognized protocol.
//! Without this hint, the operator would mistake the health check for a node with another protocol
//! version.

/// Returns the name of the protocol whose connections begin with these bytes. Returns `None` if the
/// bytes are not recognized. In that case, the sender might be a dui node.
pub(super) fn protocol_of(start: [u8; 4]) -> Option<&'static str> {
    const METHODS: [&[u8; 4]; 10] = [
        b"GET ", b"HEAD", b"POST", b"PUT ", b"DELE", b"OPTI", b"PATC", b"CONN", b"TRAC",
        // The beginning of an HTTP/2 connection that is not upgraded from HTTP/1.1.
        b"PRI ",
    ];
    match start {
        // The beginning of a TLS handshake record, in all TLS versions up to 1.3.
        [0x16, 0x03, ..] => Some("TLS"),
        start if METHODS.contains(&&start) => Some("HTTP"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::protocol_of;

    #[test]
    fn requests_are_told_from_nodes() {
        for (start, protocol) in [
            (b"GET ", Some("HTTP")),
            (b"PRI ", Some("HTTP")),
            (b"\x16\x03\x01\x02", Some("TLS")),
            (b"SSH-", None),
            (b"\x02abc", None),
            (b"\x00\x00\x01\x00", None),
        ] {
            assert_eq!(protocol_of(*start), protocol, "{start:?}");
        }
    }
}
