//! Service: separates queries from the other requests between nodes.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;

use super::desk::Desk;
use super::wire::Question;
use crate::rpc::{Caller, Service};

/// Passes queries to the programs that answer them, and all other requests to
/// another service.
pub(crate) struct QueryService<S> {
    pub(crate) desk: Arc<Desk>,
    pub(crate) rest: S,
}

impl<S: Service> Service for QueryService<S> {
    fn answer(
        &self,
        from: Caller,
        request: Bytes,
    ) -> Pin<Box<dyn Future<Output = Option<Vec<u8>>> + Send>> {
        match Question::decode(from.id, &request) {
            Some(question) => {
                let desk = self.desk.clone();
                Box::pin(async move { Some(desk.ask(question).await.encode()) })
            }
            None => self.rest.answer(from, request),
        }
    }
}
