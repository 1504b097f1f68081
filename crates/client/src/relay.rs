//! Relay: passes another program's request on to a node.

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::AUTHORIZATION;
use hyper::{Request, Response, StatusCode};

use crate::client::Client;
use crate::connect::Payload;
use crate::error::{Error, not_understood};
use crate::sending::{no_answer, within};

impl Client {
    /// Sends a request with this client's token in place of its own, if it has one. Returns any
    /// answer. After a failure, the next request goes to another node.
    #[doc(hidden)]
    pub async fn relay(&self, mut request: Request<Bytes>) -> Result<Response<Incoming>, Error> {
        let address = self.address();
        let path = request.uri().path_and_query().map_or("", |it| it.as_str());
        let uri = format!("{address}/{}", path.trim_start_matches('/')).parse();
        *request.uri_mut() = uri.map_err(|why| not_understood(address, why))?;
        let has_token = request.headers_mut().remove(AUTHORIZATION).is_some();
        loop {
            let (mut copy, sent) = (request.clone(), self.token.header());
            copy.headers_mut().extend(
                sent.clone()
                    .filter(|_| has_token)
                    .map(|it| (AUTHORIZATION, it)),
            );
            let sending = async {
                let response = self
                    .http
                    .request(copy.map(|it| Payload::Left(it.into())))
                    .await;
                response.map_err(|error| no_answer(address, &error, !error.is_connect()))
            };
            let response = within(self.timeout, address, sending).await;
            let response = response.inspect_err(|_| self.turn_from(address))?;
            if response.status() != StatusCode::UNAUTHORIZED
                || self.token.reload().await.is_none()
                || self.token.header() == sent
            {
                return Ok(response);
            }
        }
    }
}
