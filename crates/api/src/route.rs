//! Route: carries out one row of the [table of routes](crate::routes).

use std::future::ready;
use std::pin::Pin;

use axum::extract::Request;
use axum::handler::Handler;
use axum::response::{IntoResponse, Response};
use dui_node::Priority;

use crate::access::auth::Role;
use crate::access::permission::check_role;
use crate::access::sender::identity;
use crate::app::App;
use crate::exchange::building::Builders;
use crate::exchange::in_flight::InFlight;
use crate::exchange::refusal::Refusal;

/// The largest body of a route that sets no limit. It is also the largest payload of an event.
const BODY_BYTES_MAX: usize = 8 * 1024;

/// The future that a handler returns.
type Answering = Pin<Box<dyn Future<Output = Response> + Send>>;

/// Extracts the arguments of a handler, and calls it.
type Answer = fn(Request, App) -> Answering;

/// The largest body of a route, in bytes. It can depend on the limits of consistent requests.
type BodyMax = fn(dui_kv::Limits) -> usize;

/// A handler with its role and its limits.
///
/// This type is a handler and not a middleware layer, because with a layer axum would
/// copy the route several times for each request. It is not generic, because the code of this
/// module and of axum would then be compiled once for each of a hundred routes.
#[derive(Clone, Debug)]
pub(crate) struct Route {
    role: Role,
    priority: Priority,
    command: Option<&'static str>,
    body_bytes_max: BodyMax,
    builders: Option<Builders>,
    refuse: fn(Refusal) -> Response,
    handler: Answer,
}

impl Route {
    pub(crate) fn new(role: Role, priority: Priority, handler: Answer) -> Self {
        Self {
            role,
            priority,
            command: None,
            body_bytes_max: |_| BODY_BYTES_MAX,
            builders: Some(Builders::new()),
            refuse: Refusal::into_response,
            handler,
        }
    }

    /// The route is an operator's command, with this name in the audit log.
    pub(crate) fn command(self, name: &'static str) -> Self {
        let command = Some(name);
        Self { command, ..self }
    }

    pub(crate) fn with_body(self, body_bytes_max: BodyMax) -> Self {
        Self {
            body_bytes_max,
            ..self
        }
    }

    /// The handler reads, but needs no [`Builders`]: it reserves the memory by itself before it
    /// builds, or its answer is small and may be refused afterwards.
    pub(crate) fn direct(self) -> Self {
        Self {
            builders: None,
            ..self
        }
    }

    /// Gives refusals another form than ours.
    pub(crate) fn refusing(self, refuse: fn(Refusal) -> Response) -> Self {
        Self { refuse, ..self }
    }
}

impl Handler<(), App> for Route {
    type Future = Answering;

    fn call(self, request: Request, app: App) -> Self::Future {
        let Self {
            handler, refuse, ..
        } = self;
        let command = match check_role(&app, self.role, self.command, &request) {
            Ok(command) => command,
            Err(refusal) => return Box::pin(ready(refuse(refusal))),
        };
        let in_flight = InFlight::of(request.extensions());
        if let Some(in_flight) = &in_flight {
            in_flight.limit_body((self.body_bytes_max)(app.handle().request_limits()));
        }
        let limits = in_flight.as_ref().and_then(InFlight::client);
        let app = app
            .acting_for(identity(request.extensions()), limits)
            .with_priority(self.priority);
        let response = match self.builders.zip(in_flight) {
            Some((builders, in_flight)) if request.method().is_safe() => {
                let handler = move |request| handler(request, app.clone());
                let answer = builders.answer(request.into_parts().0, in_flight, handler);
                Box::pin(async move { answer.await.unwrap_or_else(refuse) })
            }
            _ => handler(request, app),
        };
        let Some(command) = command else {
            return response;
        };
        Box::pin(async move {
            let response = response.await;
            command.answered(&response);
            response
        })
    }
}
