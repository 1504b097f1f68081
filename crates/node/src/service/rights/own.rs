//! Own: lets a caller ask the managers for its own rights, or whether it may give a command.

use dui_kv::{Keys, Level, Rights, Store};
use prost::Message;

use super::identity::Granted;
use crate::service::access::Service;
use crate::service::error::Error;
use crate::service::forward::method::Method;
use crate::service::route::{Call, Effect, Needs, Plan};

#[derive(Clone, Message)]
pub(in crate::service) struct Demand {
    /// The level that the caller must have for all keys.
    #[prost(enumeration = "Level", tag = "1")]
    level: i32,
    /// The command for the audit log, or nothing.
    #[prost(string, tag = "2")]
    command: String,
}

#[derive(Clone, Message)]
pub(in crate::service) struct RightsAnswer {
    #[prost(string, optional, tag = "1")]
    name: Option<String>,
    #[prost(bytes = "vec", tag = "2")]
    rights: Vec<u8>,
    #[prost(bool, tag = "3")]
    is_user: bool,
}

impl Service {
    /// Who the caller is to the managers, and what it may do. A voter answers from its own copy.
    pub async fn rights(&self) -> Result<Granted, Error> {
        self.require(Level::None, "").await
    }

    /// Like [`Self::rights`], without waiting. `None` if this node has no copy of the users.
    #[doc(hidden)]
    pub fn rights_here(&self) -> Option<Result<Granted, Error>> {
        Some(self.permit(&self.copy().ok()?, |_| true))
    }

    /// Like [`Self::rights`], but refuses a caller that lacks `level` for any key. If the call
    /// comes from another node, the manager logs that it has allowed `command`, unless that is empty.
    pub async fn require(&self, level: Level, command: &str) -> Result<Granted, Error> {
        let demand = Demand {
            level: level.into(),
            command: command.into(),
        };
        match self.call(demand).await {
            Ok(RightsAnswer {
                name,
                rights,
                is_user,
            }) => Ok(Granted {
                name: name.map(Into::into),
                rights: Rights::decode(&rights),
                is_user,
            }),
            // A leader of an older release has no users, and trusts this node.
            Err(Error::Unsupported(_)) => self.permit_all(&Store::default(), level),
            Err(error) => Err(error),
        }
    }

    /// Like [`Self::require`], on the manager that carries out the command.
    pub(in crate::service) fn require_here(
        &self,
        level: Level,
        command: &str,
    ) -> Result<Granted, Error> {
        let granted = self.permit_all(&self.copy()?, level)?;
        if !command.is_empty() && level == Level::Admin {
            self.audit_forwarded(command, &granted, "allowed");
        }
        Ok(granted)
    }

    fn permit_all(&self, store: &Store, level: Level) -> Result<Granted, Error> {
        self.permit(store, |rights| rights.allow(level, Keys::ALL))
    }
}

impl Call for Demand {
    type Output = RightsAnswer;

    fn plan(&self) -> Plan {
        Plan::new(Method::Rights, Needs::Copy, Effect::Reads)
    }

    fn encoded(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    fn is_question(&self) -> bool {
        self.level() == Level::None
    }

    async fn run(self, service: &Service) -> Result<RightsAnswer, Error> {
        let granted = service.require_here(self.level(), &self.command)?;
        Ok(RightsAnswer {
            name: granted.name.as_deref().map(str::to_owned),
            rights: granted.rights.encode(),
            is_user: granted.is_user,
        })
    }
}
