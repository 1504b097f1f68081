//! Connecting: lets only few waits open their connections at a time.
//!
//! Each wait for a lock needs a connection of its own. Thousands of handshakes at once would all time
//! out, and keep the renewals waiting. So a wait has a turn until it has a connection. Its time limit
//! begins with that turn, and only then does it choose its node.

use std::pin::pin;

use hyper::Response;
use hyper::body::Incoming;
use hyper_util::client::legacy::connect::capture_connection;
use tokio::sync::SemaphorePermit;

use crate::client::{Call, Client};
use crate::connect::Payload;
use crate::error::Error;

impl Client {
    /// `None` if the call needs no turn.
    pub(crate) async fn turn_to_connect(&self, call: &Call) -> Option<SemaphorePermit<'_>> {
        match call.waits {
            true => self.keepers.connecting.acquire().await.ok(),
            false => None,
        }
    }

    /// The same as [`Self::send`], but it ends `turn` as soon as the request has a connection.
    pub(crate) async fn send_in(
        &self,
        turn: SemaphorePermit<'_>,
        call: &Call,
        address: &str,
    ) -> Result<Response<Incoming>, Error> {
        let mut request = call.request(Payload::Left(call.body.clone().into()), address)?;
        let mut connection = capture_connection(&mut request);
        let mut sending = pin!(self.transmit(request, call, address));
        let early = tokio::select! {
            response = &mut sending => Some(response),
            _ = connection.wait_for_connection_metadata() => None,
        };
        drop(turn);
        let response = match early {
            Some(response) => response,
            None => sending.await,
        };
        self.success(response?, call, address).await
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::time::Duration;

    use tokio::net::TcpListener;
    use tokio::sync::watch;
    use tokio::task::JoinSet;
    use tokio::time::timeout;

    use super::*;
    use crate::keepers::AT_ONCE;

    const LONG: Duration = Duration::from_secs(60);

    #[tokio::test]
    async fn waits_take_turns_only_until_they_have_a_connection() {
        let node = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let port = node.local_addr().expect("an address").port();
        // No connection gets beyond the lookup of the name until the test allows it.
        let (allow, allowed) = watch::channel(false);
        let (count, mut lookups) = watch::channel(0);
        let client = Client::new(&format!("node.example:{port}")).expect("a client");
        let client = client.with_names(move |_| {
            let mut allowed = allowed.clone();
            count.send_modify(|it| *it += 1);
            async move {
                let _ = allowed.wait_for(|it| *it).await;
                Ok(vec![Ipv4Addr::LOCALHOST.into()])
            }
        });
        let mut waits = JoinSet::new();
        for _ in 0..3 * AT_ONCE {
            let (client, mut call) = (client.clone(), Call::get("/"));
            call.waits = true;
            waits.spawn(async move { client.bytes(call, 2 * LONG).await });
        }
        // This one needs no turn, and begins after all waits.
        waits.spawn(async move { client.bytes(Call::get("/"), 2 * LONG).await });
        let begun = timeout(LONG, lookups.wait_for(|it| *it > AT_ONCE)).await;
        assert_eq!(*begun.expect("in time").expect("a count"), AT_ONCE + 1);

        allow.send_replace(true);
        let mut connections = Vec::new();
        while connections.len() < waits.len() {
            let accepted = timeout(LONG, node.accept()).await;
            connections.push(accepted.expect("all wait at the node"));
        }
    }
}
