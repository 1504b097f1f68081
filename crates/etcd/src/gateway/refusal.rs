//! Refusal: HTTP error responses, in the same format as in etcd's gateway.

use bytes::Bytes;
use http::StatusCode;
use serde::Serialize;
use tonic::{Code, Status};

#[derive(Serialize)]
struct Refusal<'a> {
    error: &'a str,
    code: i32,
    /// The same string as `error`. Etcd also sends this string in both fields.
    message: &'a str,
}

/// The body of the response to a refused request.
pub(super) fn body(status: &Status) -> Bytes {
    let refusal = Refusal {
        error: status.message(),
        message: status.message(),
        code: status.code().into(),
    };
    serde_json::to_vec(&refusal).unwrap_or_default().into()
}

#[derive(Serialize)]
struct LastLine<'a> {
    error: End<'a>,
}

#[derive(Serialize)]
struct End<'a> {
    grpc_code: i32,
    http_code: u16,
    message: &'a str,
    http_status: &'a str,
    /// The name of `grpc_code` since etcd 3.6.
    code: i32,
}

/// The last line of a stream that ends with an error.
pub(super) fn last_line(status: &Status) -> Bytes {
    let http = http_status(status.code());
    let error = End {
        grpc_code: status.code().into(),
        http_code: http.as_u16(),
        message: status.message(),
        http_status: http.canonical_reason().unwrap_or_default(),
        code: status.code().into(),
    };
    let line = LastLine { error };
    serde_json::to_vec(&line).unwrap_or_default().into()
}

/// Converts a status code of gRPC to a status code of HTTP.
pub(super) fn http_status(code: Code) -> StatusCode {
    match code {
        Code::Ok => StatusCode::OK,
        Code::Cancelled => StatusCode::REQUEST_TIMEOUT,
        Code::InvalidArgument | Code::OutOfRange | Code::FailedPrecondition => {
            StatusCode::BAD_REQUEST
        }
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::AlreadyExists | Code::Aborted => StatusCode::CONFLICT,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::Unknown | Code::Internal | Code::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::{Problem, refused};

    #[test]
    fn an_error_has_the_form_of_etcds_gateway() {
        let status = refused(dui_kv::Error::LeaseNotFound);
        assert_eq!(http_status(status.code()), StatusCode::NOT_FOUND);
        let exists = refused(dui_kv::Error::LeaseExists);
        assert_eq!(http_status(exists.code()), StatusCode::BAD_REQUEST);
        let text = "etcdserver: requested lease not found";
        let refusal = format!(r#"{{"error":"{text}","code":5,"message":"{text}"}}"#);
        assert_eq!(body(&status), refusal);
        let line = r#"{"error":{"grpc_code":14,"http_code":503,"message":"etcdserver: no leader","http_status":"Service Unavailable","code":14}}"#;
        assert_eq!(last_line(&Problem::NoLeader.status()), line);
    }
}
