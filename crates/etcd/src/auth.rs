//! Auth: lets a client log in with a name and a password.
//!
//! The password must be a dui token, and the user name must be the name of that token.
//! After the login, the client sends the token with each request.

use bytes::Bytes;
use prost::Message;
use tonic::Status;

use crate::codec::decode;
use crate::error::Problem;
use crate::proto::etcdserverpb::{AuthStatusResponse, AuthenticateRequest, AuthenticateResponse};
use crate::service::{Etcd, Login};

pub(crate) async fn authenticate(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    let AuthenticateRequest { name, password } = decode(request)?;
    match (etcd.settings().login)(&name, &password, etcd.address()) {
        Login::NotNeeded => return Err(Problem::NoTokens.status()),
        Login::Refused => return Err(Problem::WrongPassword.status()),
        Login::Accepted => {}
    }
    let response = AuthenticateResponse {
        header: Some(etcd.header().await?),
        token: password,
    };
    Ok(response.encode_to_vec().into())
}

pub(crate) async fn status(etcd: &Etcd, _request: Bytes) -> Result<Bytes, Status> {
    let response = AuthStatusResponse {
        header: Some(etcd.header().await?),
        enabled: (etcd.settings().login)("", "", None) != Login::NotNeeded,
    };
    Ok(response.encode_to_vec().into())
}
