//! gRPC: asks a server by the protocol `grpc.health.v1`.

use std::future::pending;

use bytes::Bytes;
use dui_catalog::Status;
use http::{HeaderMap, Request};
use prost::Message;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::options::Outcome;

/// No more of an answer is read, and no more of its headers.
const ANSWER_BYTES_MAX: u32 = 16 << 10;
/// A message follows a flag for compression, and its length.
const HEAD_BYTES: usize = 5;
const SERVING: i32 = 1;

#[derive(Message)]
struct Question {
    #[prost(string, tag = "1")]
    service: String,
}

#[derive(Message)]
struct Answer {
    #[prost(int32, tag = "1")]
    status: i32,
}

/// `origin` is the beginning of a URL, up to its port.
pub(crate) async fn ask(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    origin: &str,
    service: &str,
) -> Outcome {
    let failure = match call(stream, origin, service).await {
        Ok(Ok(SERVING)) => return (Status::Passing, String::new()),
        Ok(Ok(_)) => "it is not serving".into(),
        Ok(Err(why)) => why,
        // Its text can quote the server.
        Err(_) => "the answer is missing, or is not gRPC".into(),
    };
    (Status::Critical, failure)
}

async fn call(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    origin: &str,
    service: &str,
) -> Result<Result<i32, String>, Box<dyn std::error::Error + Send + Sync>> {
    let mut builder = h2::client::Builder::new();
    builder
        .max_header_list_size(ANSWER_BYTES_MAX)
        .enable_push(false);
    let (client, connection) = builder.handshake::<_, Bytes>(stream).await?;
    let asking = async {
        let request = Request::post(format!("{origin}/grpc.health.v1.Health/Check"))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .header("user-agent", "dui-check");
        let (answer, mut sending) = client
            .ready()
            .await?
            .send_request(request.body(())?, false)?;
        let question = Question {
            service: service.into(),
        }
        .encode_to_vec();
        let length = (question.len() as u32).to_be_bytes();
        sending.send_data([&[0][..], &length, &question].concat().into(), true)?;
        let (head, mut body) = answer.await?.into_parts();
        let mut bytes = Vec::new();
        while let Some(part) = body.data().await {
            bytes.extend(part?);
            if bytes.len() > ANSWER_BYTES_MAX as usize {
                return Err("too long".into());
            }
        }
        // An error can come without a body, in the first headers.
        match code(&body.trailers().await?.unwrap_or(head.headers)).ok_or("no status")? {
            0 => Ok(Ok(Answer::decode(
                bytes.get(HEAD_BYTES..).ok_or("no message")?,
            )?
            .status)),
            code => Ok(Err(format!("gRPC status {code}"))),
        }
    };
    tokio::select! {
        answer = asking => answer,
        // What has arrived before the end of the connection can still be read.
        never = async { _ = connection.await; pending().await } => never,
    }
}

fn code(headers: &HeaderMap) -> Option<u32> {
    headers.get("grpc-status")?.to_str().ok()?.parse().ok()
}
