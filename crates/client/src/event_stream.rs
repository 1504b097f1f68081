//! Event stream: the messages in a response that stays open.
//!
//! Every 15 s, the node sends a keep-alive (a server-sent events comment). If three keep-alives in
//! a row are missing, the stream returns an error, so the caller does not wait forever.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use hyper::Response;
use hyper::body::{Body, Incoming};
use hyper::header::HeaderName;
use tokio::time::{Instant, Sleep};

use crate::error::Error;
use crate::sse::{Message, Parser};

const SILENCE_MAX: Duration = Duration::from_secs(50);
/// Asks for a keep-alive every 2 s. A node that agrees sends it back.
pub(crate) const PULSE: HeaderName = HeaderName::from_static("dui-pulse");
const PULSE_SILENCE_MAX: Duration = Duration::from_secs(6);

/// It must not be read after an error. Its end is an error too.
#[derive(Debug)]
pub(crate) struct EventStream {
    body: Incoming,
    parser: Parser,
    silence: Pin<Box<Sleep>>,
    silence_max: Duration,
    address: String,
}

impl EventStream {
    pub(crate) fn new(response: Response<Incoming>, address: String) -> Self {
        let silence_max = match response.headers().contains_key(PULSE) {
            true => PULSE_SILENCE_MAX,
            false => SILENCE_MAX,
        };
        Self {
            body: response.into_body(),
            parser: Parser::default(),
            silence: Box::pin(tokio::time::sleep(silence_max)),
            silence_max,
            address,
        }
    }

    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    pub(crate) async fn next(&mut self) -> Result<Message, Error> {
        std::future::poll_fn(|cx| self.poll(cx)).await
    }

    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Result<Message, Error>> {
        loop {
            if let Some(message) = self.parser.pop() {
                return Poll::Ready(Ok(message));
            }
            let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(cx) else {
                ready!(self.silence.as_mut().poll(cx));
                let (address, after) = (self.address.clone(), self.silence_max);
                return Poll::Ready(Err(Error::Timeout { address, after }));
            };
            let deadline = Instant::now() + self.silence_max;
            self.silence.as_mut().reset(deadline);
            let broken = match frame {
                None => Some("the stream ended without a goodbye".to_owned()),
                Some(Err(why)) => Some(why.to_string()),
                Some(Ok(frame)) => {
                    let data = frame.into_data().unwrap_or_default();
                    self.parser.push(&data).err().map(|why| why.to_string())
                }
            };
            if let Some(why) = broken {
                let address = self.address.clone();
                return Poll::Ready(Err(Error::Broken { address, why }));
            }
        }
    }
}
