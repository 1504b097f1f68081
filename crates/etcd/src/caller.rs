//! Caller: identifies the client of a request, for per-client limits and for logging.
//!
//! When a node forwards a long-running call, it puts the client's identity into a header. So the
//! leader can apply one memory limit to all watches of a client, even if the client uses several
//! nodes.

use std::net::IpAddr;

use dui_node::Consumer;
use http::HeaderMap;
use tonic::Request;

/// The header that identifies the client of a forwarded request. Only other nodes can set
/// this header.
const HEADER: &str = "dui-client";

/// The client of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Caller {
    /// The client whose limits apply. `None` if no per-client limits apply.
    pub consumer: Option<Consumer>,
    /// The address of the client. `None` if it is not known.
    pub address: Option<IpAddr>,
}

impl Caller {
    /// Reads the client's identity from the headers of a request that another node has forwarded.
    pub(crate) fn forwarded(headers: &HeaderMap) -> Option<Self> {
        let consumer = Consumer::from_label(headers.get(HEADER)?.to_str().ok()?)?;
        Some(Self {
            consumer: Some(consumer),
            address: None,
        })
    }
}

/// Creates a request to another node on behalf of this client.
pub(crate) fn request_for<T>(client: Option<&Consumer>, message: T) -> Request<T> {
    let mut request = Request::new(message);
    let text = client.map(Consumer::to_label);
    // Token names are ASCII, so this string is a valid header value.
    if let Some(Ok(value)) = text.map(|text| text.parse()) {
        request.metadata_mut().insert(HEADER, value);
    }
    request
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leader_learns_the_client_of_a_forwarded_request() {
        let host = Consumer::at([0xfd00_u16, 0, 0, 1, 0, 0, 0, 7].into());
        for client in [None, Some(Consumer::Named("ann".into())), Some(host)] {
            let request = request_for(client.as_ref(), ());
            let caller = Caller::forwarded(&request.metadata().clone().into_headers());
            assert_eq!(caller.and_then(|caller| caller.consumer), client);
        }
    }
}
