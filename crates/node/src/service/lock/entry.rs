//! Entry: creates a lease, and gives it a place in a queue in the same round of the log.
//!
//! These are the two records of a grant and of a [wait](super::rounds), so older managers can
//! follow. The place is only an attempt. If it fails, or if the request is a repetition, the caller
//! still gets the lease, and asks for the lock as usual.

use dui_kv::{Body, Change, Header, LeaseGrantRequest, LeaseTtl, Level, RequestId, Response};
use futures_util::future::join;
use prost::Message;

use super::queue::{Place, Turn};
use super::rounds::Wanted;
use crate::service::access::Service;
use crate::service::decode::{self, Shape, malformed};
use crate::service::error::Error;
use crate::service::forward::method::Method;
use crate::service::route::{Call, Effect, Needs, Plan};

#[derive(Clone, Message)]
pub(in crate::service) struct Entering {
    /// Its lease and its wait are ignored.
    #[prost(message, required, tag = "1")]
    wanted: Wanted,
    #[prost(int64, tag = "2")]
    ttl: i64,
    /// A plain grant with this id gets the same lease.
    #[prost(message, optional, tag = "3")]
    id: Option<RequestId>,
}

#[derive(Clone, Message)]
pub struct Entered {
    #[prost(int64, tag = "1")]
    pub lease: i64,
    #[prost(int64, tag = "2")]
    pub ttl: i64,
    /// The fencing token, if the lease has the lock.
    #[prost(int64, optional, tag = "3")]
    pub token: Option<i64>,
}

impl Service {
    /// Creates a lease of `ttl` seconds, which takes the lock if that is free.
    #[doc(hidden)]
    pub async fn enter(
        &self,
        wanted: Wanted,
        ttl: i64,
        id: Option<RequestId>,
    ) -> Result<Entered, Error> {
        let entering = Entering { wanted, ttl, id };
        let plain = entering.grant(0);
        match self.call(entering).await {
            Err(Error::Unsupported(_)) => entered(self.change(plain).await?),
            entered => entered,
        }
    }
}

impl Entering {
    fn grant(&self, id: i64) -> Change {
        let grant = Change::Grant(LeaseGrantRequest { id, ttl: self.ttl });
        self.id.into_iter().fold(grant, Change::once)
    }
}

impl Call for Entering {
    type Output = Entered;

    fn plan(&self) -> Plan {
        let effect = self.id.map_or(Effect::Writes, |_| Effect::Idempotent);
        Plan::new(Method::Enter, Needs::Leader, effect)
    }

    fn subject(&self) -> (Method, &[u8]) {
        (Method::Enter, &self.wanted.name)
    }

    fn encoded(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    async fn run(self, service: &Service) -> Result<Entered, Error> {
        service.permit_queue(&service.copy()?, &self.wanted.name, Level::Write)?;
        let lease = service.new_lease()?;
        let granting = service.write_here(self.grant(lease));
        let Wanted {
            name, value, slots, ..
        } = self.wanted;
        let taking = Place::new(name.clone(), lease).take(service, &value);
        let both = Box::pin(join(granting, taking));
        let (granted, taken) = service.replica().leader.together(both).await?;
        let mut entered = entered(granted?)?;
        if let Ok((place, _)) = taken {
            // This copy has the write, so it is new enough without a confirmed read.
            let order = service.state().orders.share(&name);
            let turn = order.read(service, |order, store| {
                place.turn(order, store, slots.max(1) as usize)
            });
            entered.token = (turn.await == Ok(Turn::First)).then_some(place.revision);
        }
        Ok(entered)
    }
}

fn entered(granted: Response) -> Result<Entered, Error> {
    let body = match granted.body {
        Body::Repeated(_) => {
            decode::response(Shape::Lease, &granted.encode(&Header::default()))?.body
        }
        body => body,
    };
    let Body::Lease(LeaseTtl { id, ttl }) = body else {
        return Err(malformed());
    };
    Ok(Entered {
        lease: id,
        ttl,
        token: None,
    })
}
