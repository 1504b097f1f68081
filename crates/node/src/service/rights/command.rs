//! Command: an operator's commands on any node. A manager judges each one, and carries it out.

use dui_core::{ForgetError, NodeId};
use dui_kv::Level;
use dui_managers::manager::NotDone;
use dui_managers::rpc::Operation;
use prost::Message;

use crate::event_loop::core_handle::HandleError;
use crate::service::access::Service;
use crate::service::decode::malformed;
use crate::service::error::Error;
use crate::service::forward::method::Method;
use crate::service::route::{Call, Effect, Needs, Plan};

#[derive(Clone, Message)]
pub(in crate::service) struct Command {
    #[prost(enumeration = "Kind", tag = "1")]
    kind: i32,
    #[prost(bytes = "vec", tag = "2")]
    member: Vec<u8>,
}

/// Nodes send the numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
enum Kind {
    Promote = 1,
    Demote = 2,
    Move = 3,
    Forget = 4,
    ForgetByForce = 5,
}

/// The fields of [`NotDone`]. The code is empty if the command is done.
#[derive(Clone, Message)]
pub(in crate::service) struct Outcome {
    #[prost(string, tag = "1")]
    code: String,
    #[prost(string, tag = "2")]
    why: String,
}

impl Service {
    /// Like [`Handle::operate`](crate::Handle::operate), if the caller is an administrator. It also
    /// works on a worker of a cluster with the managers' key.
    ///
    /// # Errors
    /// [`NotDone`].
    pub async fn operate(&self, operation: Operation) -> Result<(), NotDone> {
        let (kind, member) = match operation {
            Operation::Promote(id) => (Kind::Promote, id),
            Operation::Demote(id) => (Kind::Demote, id),
            Operation::Move(id) => (Kind::Move, id),
            Operation::Remove(_) => {
                return Err(NotDone::new(
                    "not_done",
                    "only a leaving manager removes itself",
                ));
            }
        };
        match self.command(kind, member).await {
            // A leader of an older release takes the operation from any member.
            Err(Error::Unsupported(_)) => self.node().operate(operation).await,
            outcome => done(outcome),
        }
    }

    /// Has a manager [forget](crate::Handle::forget) a member, if the caller is an administrator.
    ///
    /// # Errors
    /// [`NotDone`].
    pub async fn forget(&self, member: NodeId, force: bool) -> Result<(), NotDone> {
        let kind = if force {
            Kind::ForgetByForce
        } else {
            Kind::Forget
        };
        done(self.command(kind, member).await)
    }

    async fn command(&self, kind: Kind, member: NodeId) -> Result<Outcome, Error> {
        if !self.consistent.has_copy()
            && let Some(why) = self.node().leader().await.map_err(|_| Error::Stopped)?.why
        {
            return Err(Error::NoLeader(why));
        }
        let (kind, member) = (kind.into(), member.to_bytes().into());
        self.call(Command { kind, member }).await
    }
}

fn done(outcome: Result<Outcome, Error>) -> Result<(), NotDone> {
    match outcome {
        Ok(Outcome { code, .. }) if code.is_empty() => Ok(()),
        Ok(Outcome { code, why }) => Err(NotDone { code, why }),
        Err(error) => Err(match (error.denial(), &error) {
            (Some(code), _) => NotDone::new(code, error.to_string()),
            (_, Error::NoLeader(why)) => NotDone::new("no_leader", why),
            (_, Error::Stopped) => NotDone::new("stopped", error.to_string()),
            _ => NotDone::new("no_answer", error.to_string()),
        }),
    }
}

impl Call for Command {
    type Output = Outcome;

    fn plan(&self) -> Plan {
        Plan::new(Method::Command, Needs::Copy, Effect::Writes)
    }

    fn encoded(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    async fn run(self, service: &Service) -> Result<Outcome, Error> {
        let granted = service.permit(&service.copy()?, |it| it.level() == Level::Admin)?;
        let kind = Kind::try_from(self.kind).map_err(|_| malformed())?;
        let id = NodeId::from_slice(&self.member).ok_or_else(malformed)?;
        let node = service.node();
        let name = match kind {
            Kind::Promote => "promote",
            Kind::Demote => "demote",
            Kind::Move => "move",
            Kind::Forget | Kind::ForgetByForce => "forget",
        };
        // The sender can end the call at any time, so the log must not wait for the result.
        service.audit_forwarded(&format!("{name} {id}"), &granted, "allowed");
        let done = match kind {
            Kind::Promote => node.operate(Operation::Promote(id)).await,
            Kind::Demote => node.operate(Operation::Demote(id)).await,
            Kind::Move => node.operate(Operation::Move(id)).await,
            Kind::Forget | Kind::ForgetByForce => {
                let forgotten = node.forget(id, kind == Kind::ForgetByForce).await;
                forgotten.map(drop).map_err(not_forgotten)
            }
        };
        Ok(match done {
            Ok(()) => Outcome::default(),
            Err(NotDone { code, why }) => Outcome { code, why },
        })
    }
}

fn not_forgotten(error: HandleError) -> NotDone {
    let code = match error {
        HandleError::Forget(ForgetError::Unknown) => "unknown_member",
        HandleError::Forget(ForgetError::Alive) => "member_alive",
        HandleError::Forget(ForgetError::Full { .. }) => "forgotten_full",
        HandleError::Forget(ForgetError::Myself) => {
            let why = "the leader cannot forget itself: move the leadership first";
            return NotDone::new("forget_self", why);
        }
        _ => "not_done",
    };
    NotDone::new(code, error.to_string())
}
