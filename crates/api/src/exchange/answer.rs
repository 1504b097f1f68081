//! Answer: writes JSON responses. The memory of a response is freed when the client has read the
//! response.

use axum::body::{Body, Bytes};
use axum::http::HeaderValue;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use dui_client::Code;
use dui_node::Buffer;
use serde::Serialize;

use crate::exchange::refusal::Refusal;

/// Like axum's `Json`, but a large response is stored in a [`Buffer`].
#[derive(Debug)]
pub(crate) struct Json<T>(pub(crate) T);

impl<T: Serialize> IntoResponse for Json<T> {
    fn into_response(self) -> Response {
        let mut buffer = Buffer::default();
        match serde_json::to_writer(&mut buffer, &self.0) {
            Ok(()) => {
                let body = Body::from(Bytes::from_owner(buffer));
                let json = HeaderValue::from_static("application/json");
                ([(CONTENT_TYPE, json)], body).into_response()
            }
            // This arm is never reached, because all of our types can be serialized to JSON.
            Err(error) => Refusal::new(Code::Internal, error.to_string()).into_response(),
        }
    }
}
