//! Call: a request for keys or sessions, and its blocking read.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::response::Response;
use dui_kv::AuthError;
use dui_kv::consul::{Fault, Listing, Outcome, Request, TXN_ANSWER_BYTES_MAX};
use dui_node::service::consul::{ANSWER_BYTES_MAX, Read, Subject};
use dui_node::service::{Error, Items, Service};
use tokio::time::{Instant, sleep};

use super::wire::{Freshness, failed, internal, refused};
use crate::app::App;
use crate::consul::parameters::{Failure, Parameters, decoded};
use crate::exchange::in_flight::InFlight;
use crate::services::reader::{Reader, WAIT_MAX};

/// A larger answer is fetched only when this node has reserved the memory.
const UNCOUNTED_BYTES: u64 = 64 << 10;
/// A larger listing is passed on while it arrives.
const WHOLE_BYTES: usize = 256 << 10;
/// The pause after a watch has failed, and before a node without a leader says so.
const PAUSE: Duration = Duration::from_millis(250);
const ANSWER_TOO_LARGE: &str = "the answer is too large, above 256 MiB: read a longer prefix, or use \"dui export --consistent\"";
const TOO_MANY_QUERIES: &str =
    "too many blocking queries and watches: close some, or raise --request-memory on the managers";
const NO_LEADER: &str = "No cluster leader: this node has lost it, see \"dui status\"";

pub(crate) struct Call {
    pub(super) reader: Reader,
    pub(super) parameters: Parameters,
    pub(super) in_flight: Option<InFlight>,
    path: String,
}

impl FromRequestParts<App> for Call {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Failure> {
        let datacenter = app
            .services()
            .map_or_else(|_| Arc::from("dc1"), |it| it.datacenter());
        let parameters = Parameters::of(parts, &datacenter)?;
        Ok(Self {
            parameters,
            path: decoded(parts.uri.path())?,
            in_flight: InFlight::of(&parts.extensions),
            reader: Reader::from_request_parts(parts, app).await?,
        })
    }
}

impl Call {
    /// The path after its first `parts` parts.
    pub(super) fn rest(&self, parts: usize) -> &str {
        self.path
            .splitn(parts + 2, '/')
            .nth(parts + 1)
            .unwrap_or_default()
    }

    /// These switches are on with any value, as in Consul.
    pub(super) fn has(&self, name: &str) -> bool {
        self.parameters.all(name).next().is_some()
    }

    pub(super) fn number(&self, name: &str) -> Result<Option<u64>, Failure> {
        let parsed = self.parameters.all(name).next().map(str::parse).transpose();
        parsed.map_err(|_| {
            Failure::bad(format!(
                "Invalid {name}: use a number from 0 to {}",
                u64::MAX
            ))
        })
    }

    pub(super) fn service(&self) -> Service {
        self.reader.app.service()
    }

    /// The default mode is as strict as `consistent`.
    fn is_stale(&self) -> Result<bool, Failure> {
        match (self.has("stale"), self.has("consistent")) {
            (true, true) => Err(Failure::bad(
                "Cannot specify ?stale with ?consistent: pass one of them",
            )),
            (is_stale, _) => Ok(is_stale),
        }
    }

    /// A transaction that reads more than it has room for changes nothing, and runs again with more.
    pub(super) async fn run(&self, mut request: Request) -> Result<Outcome, Failure> {
        let (service, mut room) = (self.service(), UNCOUNTED_BYTES);
        let is_stale = !request.writes() && self.is_stale()?;
        loop {
            request.bytes_max = Some(room);
            let outcome = service.consul(request.clone(), is_stale).await;
            let outcome = outcome.map_err(|error| match error {
                Error::Refused(dui_kv::Error::TooLarge) => {
                    too_large(service.limits().request_bytes())
                }
                error => failed(error),
            })?;
            let lacks_room = request.session.is_none()
                && outcome.failed.iter().any(|it| it.fault() == Fault::TooMany);
            if !lacks_room || room >= TXN_ANSWER_BYTES_MAX as u64 {
                return Ok(outcome);
            }
            self.reserve(3 * room).await?;
            room *= 4;
        }
    }

    /// An answer is in memory once as it came, and once as JSON.
    async fn reserve(&self, more: u64) -> Result<(), Failure> {
        match &self.in_flight {
            Some(it) => it
                .answer_more(2 * (more + UNCOUNTED_BYTES) as usize)
                .await
                .map_err(refused),
            None => Ok(()),
        }
    }

    /// Whether the client can read any key of this subject.
    pub(super) async fn finds(&self, subject: Subject) -> Result<bool, Failure> {
        let (subject, separator) = (Some(subject), Some("/".into()));
        let read = Read {
            subject,
            separator,
            is_stale: self.is_stale()?,
            after: 0,
            bytes_max: UNCOUNTED_BYTES,
        };
        let (first, rest) = match self.service().consul_list(read).await {
            Err(Error::Denied(AuthError::Forbidden)) => return Ok(false),
            listed => listed
                .map_err(failed)?
                .begin(WHOLE_BYTES)
                .await
                .map_err(failed)?,
        };
        Ok(!first.pairs.is_empty() || first.withheld_bytes > 0 || rest.is_some())
    }

    /// Waits first, if the client has passed an index.
    pub(super) async fn read(
        &self,
        subject: Subject,
        separator: Option<String>,
    ) -> Result<(Listing, Option<Items<Listing>>), Failure> {
        // A holder that is cut off must have used up its retries before another gets its lock.
        let cut_off = async {
            sleep(PAUSE).await;
            self.service().leader_lost().await;
        };
        tokio::select! {
            biased;
            listing = self.read_when_due(subject, separator) => listing,
            () = cut_off, if !self.has("stale") => Err(internal(NO_LEADER)),
        }
    }

    async fn read_when_due(
        &self,
        subject: Subject,
        separator: Option<String>,
    ) -> Result<(Listing, Option<Items<Listing>>), Failure> {
        let (after, wait) = self.parameters.blocking()?;
        let (service, end) = (self.service(), Instant::now() + wait.min(WAIT_MAX));
        let mut read = Read {
            subject: Some(subject),
            separator,
            is_stale: self.is_stale()?,
            after,
            bytes_max: UNCOUNTED_BYTES,
        };
        loop {
            let listed = service.consul_list(read.clone()).await.map_err(failed)?;
            if listed.length() as u64 > read.bytes_max {
                // A page can end with a value of the largest size.
                let page = WHOLE_BYTES + service.limits().request_bytes();
                self.reserve(listed.length().min(page) as u64).await?;
            }
            let (listing, rest) = listed.begin(WHOLE_BYTES).await.map_err(failed)?;
            if listing.index <= read.after {
                if !Box::pin(self.may_have_changed(&service, &read, listing, end)).await? {
                    read.after = 0;
                }
            } else if listing.withheld_bytes > ANSWER_BYTES_MAX {
                return Err(Failure(
                    StatusCode::PAYLOAD_TOO_LARGE,
                    ANSWER_TOO_LARGE.into(),
                ));
            } else if listing.withheld_bytes > 0 {
                // An older leader builds the whole answer. With room to grow in the meantime.
                let more = listing.withheld_bytes + listing.withheld_bytes / 8 - read.bytes_max;
                (read.bytes_max, read.after) = (read.bytes_max + more, 0);
                self.reserve(more).await?;
            } else {
                return Ok((listing, rest));
            }
        }
    }

    /// `false` if the client must get an answer now.
    async fn may_have_changed(
        &self,
        service: &Service,
        read: &Read,
        seen: Listing,
        end: Instant,
    ) -> Result<bool, Failure> {
        let (wakers, after) = (
            self.reader.app.wakers(),
            i64::try_from(read.after).unwrap_or(i64::MAX),
        );
        // After a restore, an entry can be older than the client's. That revision is compacted.
        let revision = if seen.index < read.after && matches!(read.subject, Some(Subject::Key(_))) {
            seen.revision.min(after)
        } else {
            seen.revision
        };
        let is_for_keys = matches!(read.subject, Some(Subject::Key(_) | Subject::Tree(_)));
        let changed = async {
            let woken = match is_for_keys {
                true if seen.ranges.is_empty() => pending().await,
                true => wakers.changed(service, seen.ranges, revision).await,
                false => wakers.next_session(service, seen.index).await,
            };
            match woken {
                // An index from the future is another cluster's, and must not hide a change.
                Ok(()) => Ok(!is_for_keys || after <= seen.revision),
                Err(Error::Refused(dui_kv::Error::Compacted)) => Ok(false),
                Err(Error::Overloaded) => Err(Failure(
                    StatusCode::TOO_MANY_REQUESTS,
                    TOO_MANY_QUERIES.into(),
                )),
                Err(_) => {
                    sleep(PAUSE).await;
                    Ok(true)
                }
            }
        };
        self.reader
            .wait(changed, end)
            .await
            .map_err(refused)?
            .unwrap_or(Ok(false))
    }

    pub(super) fn freshness(&self, index: u64) -> Freshness {
        let (behind, consistency_level) = match self.has("stale") {
            true => (self.reader.app.handle().consistent().unfollowed(), "stale"),
            false => (Duration::ZERO, "consistent"),
        };
        Freshness {
            index,
            last_contact_ns: i64::try_from(behind.as_nanos()).unwrap_or(i64::MAX),
            known_leader: behind < Duration::from_secs(1),
            consistency_level,
        }
    }

    /// Adds the headers without which Consul's clients refuse the answer to a read.
    pub(super) fn indexed(&self, index: u64, mut response: Response) -> Response {
        let it = self.freshness(index);
        let is_led = if it.known_leader { "true" } else { "false" };
        let headers = [
            ("x-consul-index", index.into()),
            ("x-consul-knownleader", HeaderValue::from_static(is_led)),
            (
                "x-consul-lastcontact",
                (it.last_contact_ns / 1_000_000).into(),
            ),
        ];
        response
            .headers_mut()
            .extend(headers.map(|(name, value)| (HeaderName::from_static(name), value)));
        response
    }

    /// Renders a long answer in another thread.
    pub(super) async fn render<T: Send + 'static>(
        &self,
        bytes: usize,
        render: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        match bytes as u64 > UNCOUNTED_BYTES {
            true => self.reader.app.pass(render).await,
            false => render(),
        }
    }
}

fn too_large(most: usize) -> Failure {
    let text = format!(
        "Request too large: --max-request-bytes allows {most} bytes for its keys and values"
    );
    Failure(StatusCode::PAYLOAD_TOO_LARGE, text)
}
