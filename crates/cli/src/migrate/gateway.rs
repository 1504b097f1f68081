//! Gateway: sends the requests of a migration to a store. It retries them, and logs in again when
//! a token has expired.

use std::cell::RefCell;
use std::time::Duration;

use dui_client::{Client, Error, Messages};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use zeroize::Zeroizing;

/// The retry delay after a transient error.
pub(super) const PAUSE: Duration = Duration::from_millis(500);
/// The maximum total time for retrying a request. It is long enough for the store to elect a new
/// leader.
const REPEAT_MAX: Duration = Duration::from_secs(10);
/// The gRPC code `UNAUTHENTICATED`.
const EXPIRED: i32 = 16;
/// Etcd refuses a token with this text if users or roles have changed since the login.
const OUTDATED: &str = "etcdserver: revision of auth store is old";
/// Etcd and dui refuse a write with this text if their quota is reached.
const FULL: &str = "etcdserver: mvcc: database space exceeded";

/// A user of etcd.
pub(super) struct Login {
    pub(super) name: String,
    pub(super) password: Zeroizing<String>,
}

/// The JSON gateway of etcd or of a dui cluster.
pub(super) struct Gateway {
    /// The client without a token of `login`. Etcd would refuse a login with an expired token.
    anonymous: Client,
    client: RefCell<Client>,
    login: Option<Login>,
}

#[derive(Deserialize)]
struct LoggedIn {
    token: String,
}

impl Gateway {
    pub(super) fn new(client: Client, login: Option<Login>) -> Self {
        Self {
            client: client.clone().into(),
            anonymous: client,
            login,
        }
    }

    pub(super) fn address(&self) -> &str {
        self.anonymous.address()
    }

    /// Gets a new token, if there is a user.
    pub(super) async fn log_in(&self) -> Result<(), Error> {
        if let Some(Login { name, password }) = &self.login {
            let request = json!({"name": name, "password": **password});
            let LoggedIn { token } = self
                .anonymous
                .gateway("auth/authenticate", &request)
                .await?;
            self.client
                .replace(self.anonymous.clone().with_gateway_token(&token)?);
        }
        Ok(())
    }

    /// Sends a request, and retries it after a transient error, such as a leader change. All
    /// requests of a migration are safe to retry.
    pub(super) async fn ask<T: DeserializeOwned>(
        &self,
        method: &str,
        request: &Value,
    ) -> Result<T, Error> {
        let began = Instant::now();
        loop {
            let client = self.client.borrow().clone();
            match client.gateway(method, request).await {
                // If the store is unreachable, the address is most likely wrong.
                Err(error @ Error::Unreachable { .. }) => return Err(error),
                Err(Error::Etcd { address, code, why }) if why == FULL => {
                    let why = format!(
                        "{why}: raise its quota (--quota-bytes in dui, --quota-backend-bytes in \
                         etcd), and run the command again"
                    );
                    return Err(Error::Etcd { address, code, why });
                }
                answer if began.elapsed() >= REPEAT_MAX => return answer,
                Err(Error::Etcd { code, why, .. })
                    if self.login.is_some() && (code == EXPIRED || why == OUTDATED) =>
                {
                    self.log_in().await?;
                }
                Err(error) if error.may_pass() => sleep(PAUSE).await,
                answer => return answer,
            }
        }
    }

    /// Opens a stream. It gets a new token, because etcd reports an old one only within the stream.
    pub(super) async fn stream(&self, method: &str, request: &Value) -> Result<Messages, Error> {
        self.log_in().await?;
        let client = self.client.borrow().clone();
        client.gateway_stream(method, request).await
    }
}
