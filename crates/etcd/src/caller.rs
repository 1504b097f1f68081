//! Caller: identifies the client of a request, for per-client limits and for logging.
//!
//! When a node forwards a call, it puts the client's credentials into a header. So the leader can
//! judge the client, and apply one memory limit to it, even if the client uses several nodes.

use std::net::IpAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dui_node::Consumer;
use dui_node::service::{Client, Sender, Service};
use http::HeaderMap;
use tonic::Request;

/// The header with [`Service::credentials`].
const CREDENTIALS: &str = "dui-credentials";
/// The header in which older releases name the client whose limits apply.
const CLIENT: &str = "dui-client";

/// The client of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Caller {
    /// The client whose limits apply. `None` if no per-client limits apply.
    pub consumer: Option<Consumer>,
    /// The address of the client. `None` if it is not known.
    pub address: Option<IpAddr>,
}

/// The caller of a service, as a forwarded request names it.
pub(crate) fn client_of(service: &Service) -> Client<'_> {
    (service.client(), service.credentials())
}

/// The service for a request that `sender` has forwarded with these headers.
pub(crate) fn forwarded(service: Service, sender: Sender, headers: &HeaderMap) -> Service {
    // Text that is not base64 must count as unreadable, and not as the absence of a client.
    let sent = headers.get(CREDENTIALS).map(|it| it.as_bytes());
    let sent = sent.map(|it| STANDARD.decode(it).unwrap_or_else(|_| vec![u8::MAX]));
    let service = service.forwarded_by(sender, &sent.unwrap_or_default());
    match client_in(headers) {
        Some(client) => service.for_client(Some(client)),
        None => service,
    }
}

fn client_in(headers: &HeaderMap) -> Option<Consumer> {
    Consumer::from_label(headers.get(CLIENT)?.to_str().ok()?)
}

/// Creates a request to another node on behalf of a client.
pub(crate) fn request_for<T>((consumer, credentials): &Client<'_>, message: T) -> Request<T> {
    let mut request = Request::new(message);
    let headers = [
        (CLIENT, consumer.map(Consumer::to_label)),
        (CREDENTIALS, Some(STANDARD.encode(credentials))),
    ];
    for (name, text) in headers {
        // Only a name that is not ASCII is no valid value. It is also in the credentials.
        if let Some(Ok(value)) = text.map(|text| text.parse()) {
            request.metadata_mut().insert(name, value);
        }
    }
    request
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_older_leader_learns_the_client_of_a_forwarded_request() {
        let host = Consumer::at([0xfd00_u16, 0, 0, 1, 0, 0, 0, 7].into());
        for client in [None, Some(Consumer::Named("ann".into())), Some(host)] {
            let request = request_for(&(client.as_ref(), Vec::new()), ());
            assert_eq!(
                client_in(&request.metadata().clone().into_headers()),
                client
            );
        }
    }
}
