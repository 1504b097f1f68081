//! Login: exchanges the name and the password of a user for a token.

use dui_flow::client_shares::Consumer;
use dui_kv::{AuthChange, AuthError, Level, Store};
use prost::Message;

use super::identity::Knowledge;
use super::passwords::Source;
use crate::service::access::Service;
use crate::service::error::Error;
use crate::service::forward::method::Method;
use crate::service::route::{Call, Effect, Needs, Plan};

#[derive(Clone, Message)]
#[prost(skip_debug)]
pub(in crate::service) struct Login {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    password: String,
}

/// A login's token, and the header for it: etcd's `AuthenticateResponse`.
#[derive(Clone, PartialEq, Eq, Message)]
#[non_exhaustive]
pub struct LoggedIn {
    /// The cluster, the node that has answered, and the revision of its store.
    #[prost(message, optional, tag = "1")]
    pub header: Option<dui_kv::Header>,
    /// The token, for [`Service::with_token`].
    #[prost(string, tag = "2")]
    pub token: String,
}

impl Service {
    /// Logs a user in. The token is valid on all nodes until the user's password changes, the user
    /// is deleted, or users are disabled. The name and the text of a token of the managers' token
    /// file work too.
    pub async fn login(&self, name: String, password: String) -> Result<LoggedIn, Error> {
        let doorkeeper = self.state().rules.doorkeeper();
        let demands_tokens = doorkeeper.is_some_and(|it| it.demands_tokens());
        let logged_in = match self.replica().header() {
            Some(_) => self.call(Login { name, password }).await,
            None if demands_tokens => Err(AuthError::NotEnabled.into()),
            None => Err(Error::unled()),
        };
        match logged_in {
            // After "not enabled", etcd's clients go on without a token, which this node refuses.
            Err(Error::Unsupported(_) | Error::Denied(AuthError::NotEnabled)) if demands_tokens => {
                let error = AuthError::WrongPassword.into();
                self.report((Method::Login, &[]), &error);
                Err(error)
            }
            Err(Error::Unsupported(_)) => Err(AuthError::NotEnabled.into()),
            logged_in => logged_in,
        }
    }

    /// Hashes a password for [`dui_kv::User::new`], if the caller is an administrator.
    pub async fn hash_password(&self, password: String) -> Result<Vec<u8>, Error> {
        self.require(Level::Admin, "").await?;
        self.state().passwords.hash(password).await
    }

    /// A worker could invent addresses, so all its clients count as one source.
    fn source(&self) -> Source {
        let client = self.identity();
        match client.via().filter(|via| !self.node().is_manager(*via)) {
            Some(via) => Source::Node(via.node),
            None => Source::Host(client.address().map(Consumer::at)),
        }
    }

    /// The current store. The first login after users were enabled or restored makes the secret.
    async fn store_for_logins(&self) -> Result<Store, Error> {
        let store = self.consistent.read_here().await?;
        if !store.auth().is_enabled() || !store.auth().lacks_secret() {
            return Ok(store);
        }
        let mut secret = vec![0; 32];
        getrandom::fill(&mut secret).map_err(Error::internal)?;
        let change = AuthChange::Secret(secret).to_change();
        self.replica().write_if(change, |_, _| Ok(())).await?;
        self.copy()
    }
}

impl Call for Login {
    type Output = LoggedIn;

    fn plan(&self) -> Plan {
        Plan::new(Method::Login, Needs::CurrentCopy, Effect::Reads)
    }

    fn encoded(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    async fn run(self, service: &Service) -> Result<LoggedIn, Error> {
        let Self { name, password } = self;
        let (node, store) = (service.node(), service.store_for_logins().await?);
        let (auth, header) = (
            store.auth().clone(),
            Some(service.header(store.revision())?),
        );
        drop(store);
        let line = node.token(&password);
        if line.is_some_and(|line| line.name.as_deref() == Some(&name)) {
            let token = password;
            return Ok(LoggedIn { header, token });
        }
        if !auth.is_enabled() {
            return Err(match service.judge(&auth) {
                Ok(_) => AuthError::NotEnabled.into(),
                Err(_) => AuthError::WrongPassword.into(),
            });
        }
        let user = auth.user(&name).map_err(|_| AuthError::WrongPassword)?;
        if user.has_no_password() {
            return Err(AuthError::NoPassword.into());
        }
        let passwords = &service.state().passwords;
        passwords.check(service.source(), user, password).await?;
        let token = auth.login(&name).ok_or(AuthError::WrongPassword)?;
        Ok(LoggedIn { header, token })
    }
}
