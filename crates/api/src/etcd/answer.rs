//! Answer: the body of a stream of responses from etcd's API.
//!
//! Each message is charged to the node's memory budget until the client has received it. A stream
//! is closed when the server stops, or when the client's token is removed. The client then
//! reconnects, and either reaches another node or gets an error with the reason.

use std::mem;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use axum::body::{Bytes, HttpBody};
use axum::http::HeaderMap;
use dui_etcd::{Problem, overloaded};
use hyper::body::Frame;
use tokio::sync::OwnedSemaphorePermit;
use tonic::Status;
use tonic::body::Body;

use super::call::Protocol;
use crate::access::auth::Principal;
use crate::access::permit::Permit;
use crate::app::{App, StreamSlot};
use crate::exchange::in_flight::InFlight;
use crate::server::connection::{Connection, end_of_client, end_of_server};

/// The body of an answer.
pub(super) struct Answer {
    body: Body,
    protocol: Protocol,
    in_flight: Option<InFlight>,
    /// Checks before each frame of a stream whether the client's token is still valid. The future
    /// in `Length::Stream` also checks the token, but it is polled only when the body waits for a
    /// frame. If the client reads slowly, the body never waits. So this additional check is needed.
    permit: Option<Permit>,
    length: Length,
    _slots: Slots,
}

/// The state of a response body.
enum Length {
    /// So far, every frame of the body was ready immediately.
    Short(Client),
    /// The response is a stream. It is closed when this future resolves.
    Stream(End),
    /// The last frame was sent.
    Over,
}

type End = Pin<Box<dyn Future<Output = Status> + Send>>;

/// The client that gets an answer.
#[derive(Clone)]
pub(super) struct Client {
    pub(super) app: App,
    /// The token or certificate of the client. `None` if the method needs no token.
    pub(super) principal: Option<Principal>,
    pub(super) connection: Option<Connection>,
}

/// Counts a response towards the node's limits until the response is finished.
#[derive(Default)]
pub(super) struct Slots {
    /// Counts the response towards the limit for open streams.
    pub(super) stream: Option<StreamSlot>,
    /// Counts the request towards the limit for open requests to etcd's JSON gateway.
    pub(super) request: Option<OwnedSemaphorePermit>,
}

impl Answer {
    /// Creates the body.
    ///
    /// - `in_flight`: charges the messages to the memory budget. Pass `None` if the client must get
    ///   every message, even when the budget is full.
    pub(super) fn new(
        body: Body,
        protocol: Protocol,
        in_flight: Option<InFlight>,
        client: Client,
        slots: Slots,
    ) -> Self {
        Self {
            body,
            protocol,
            in_flight,
            permit: client.permit(),
            length: Length::Short(client),
            _slots: slots,
        }
    }

    /// Charges the data of a frame to the memory budget until the client has received
    /// the data. If the budget is full, ends the stream instead.
    fn counted(&mut self, frame: Frame<Bytes>) -> Option<Result<Frame<Bytes>, Status>> {
        let Some(in_flight) = &self.in_flight else {
            return Some(Ok(frame));
        };
        match frame.into_data() {
            Ok(message) => match in_flight.message(message) {
                Ok(message) => Some(Ok(Frame::data(message))),
                Err(full) => self.end(&overloaded(full)),
            },
            Err(trailers) => Some(Ok(trailers)),
        }
    }

    /// Ends the stream. For gRPC, returns a last frame that tells the client the reason.
    fn end(&mut self, why: &Status) -> Option<Result<Frame<Bytes>, Status>> {
        self.length = Length::Over;
        if self.protocol == Protocol::Json {
            return None;
        }
        let mut trailers = HeaderMap::new();
        let told = why.add_header(&mut trailers);
        Some(told.map(|()| Frame::trailers(trailers)))
    }
}

impl Client {
    fn permit(&self) -> Option<Permit> {
        let principal = self.principal.clone()?;
        Some(Permit::judged(&self.app, principal))
    }

    /// Resolves when this client's stream must be closed. The handler also uses this
    /// future to cancel a call that waits a long time for its response.
    pub(super) fn end(self) -> End {
        let permit = self.permit();
        let mut connection = self.connection;
        let stage = connection.as_ref().map(|it| it.stage.clone());
        if let Some(stage) = &stage {
            stage.endless();
        }
        let revoked = async move {
            match permit {
                Some(mut permit) => permit.revoked().await,
                None => std::future::pending().await,
            }
        };
        Box::pin(async move {
            tokio::select! {
                () = revoked => Problem::WrongToken.status(),
                () = end_of_server(&mut connection) => Problem::Stopped.status(),
                () = end_of_client(stage) => Status::cancelled("the client has closed its side"),
            }
        })
    }
}

impl HttpBody for Answer {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if matches!(self.length, Length::Over) {
            return Poll::Ready(None);
        }
        if self.permit.as_ref().is_some_and(Permit::is_revoked) {
            return Poll::Ready(self.end(&Problem::WrongToken.status()));
        }
        match Pin::new(&mut self.body).poll_frame(context) {
            Poll::Ready(Some(Ok(frame))) => return Poll::Ready(self.counted(frame)),
            Poll::Ready(end) => return Poll::Ready(end),
            Poll::Pending => {}
        }
        let mut end = match mem::replace(&mut self.length, Length::Over) {
            Length::Short(client) => client.end(),
            Length::Stream(end) => end,
            Length::Over => return Poll::Ready(None),
        };
        let why = end.as_mut().poll(context);
        self.length = Length::Stream(end);
        Poll::Ready(self.end(&ready!(why)))
    }

    fn is_end_stream(&self) -> bool {
        matches!(self.length, Length::Over) || self.body.is_end_stream()
    }
}
