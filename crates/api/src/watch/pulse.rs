//! Pulse: the comments that show a client that its stream is alive.

use std::convert::Infallible;
use std::time::Duration;

use axum::http::HeaderMap;
use axum::response::IntoResponse;
use axum::response::sse::{Event as Message, KeepAlive, Sse};
use futures_util::Stream;

/// The longest time that a stream stays silent. After this time, the node sends an SSE comment.
/// This traffic lets both sides detect a broken connection, and stops proxies from closing the
/// connection as idle.
const KEEP_ALIVE: Duration = Duration::from_secs(15);
/// With this header, a client asks for a shorter time, so that it can soon leave a silent node.
const PULSE: &str = "dui-pulse";
const PULSE_EVERY: Duration = Duration::from_secs(2);

/// A response with these messages, and with comments at the interval that the request asks for.
pub(crate) fn pulsing<S>(headers: &HeaderMap, messages: S) -> impl IntoResponse + use<S>
where
    S: Stream<Item = Result<Message, Infallible>> + Send + 'static,
{
    let pulse = headers.contains_key(PULSE).then_some([(PULSE, "true")]);
    let keep_alive = KeepAlive::new().interval(pulse.map_or(KEEP_ALIVE, |_| PULSE_EVERY));
    (pulse, Sse::new(messages).keep_alive(keep_alive))
}
