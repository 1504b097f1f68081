//! Counted: notes the status code with which a gRPC call ends, for `grpc_server_handled_total`.

use axum::body::Body;
use axum::http::HeaderMap;
use axum::response::Response;
use dui_etcd::{Length, MethodId};
use http_body_util::BodyExt;
use tonic::Code;

use super::call::Call;
use crate::app::App;

/// Counts a call when it is dropped. A call that its client gives up counts as cancelled.
pub(crate) struct Counted {
    app: App,
    method: MethodId,
    is_stream: bool,
    code: Code,
}

impl Counted {
    /// `None` unless `call` is a gRPC call of a known method.
    pub(crate) fn of(app: &App, call: &Call) -> Option<Self> {
        call.method.map(|method| Self {
            app: app.clone(),
            method,
            is_stream: call.length == Length::Stream,
            code: Code::Cancelled,
        })
    }

    /// Counts the call with this response. A stream counts when it ends.
    pub(crate) fn answered(mut self, response: Response) -> Response {
        let refused = code_in(response.headers());
        if refused.is_some() || !self.is_stream {
            self.code = refused.unwrap_or(Code::Ok);
            return response;
        }
        response.map(|body| {
            Body::new(body.map_frame(move |frame| {
                self.see(frame.trailers_ref());
                frame
            }))
        })
    }

    fn see(&mut self, trailers: Option<&HeaderMap>) {
        self.code = trailers.and_then(code_in).unwrap_or(self.code);
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.app.handled().note(self.method, self.code);
    }
}

fn code_in(headers: &HeaderMap) -> Option<Code> {
    let code = headers.get("grpc-status")?;
    Some(Code::from_bytes(code.as_bytes()))
}
