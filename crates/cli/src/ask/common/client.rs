//! Client: connects a command to its node, and reads the input of the command.

use std::env;
use std::ffi::OsString;
use std::fmt::Display;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use dui::files::access::unreadable;
use dui::files::text_file;
use dui_api::{BadTls, Tls};
use dui_client::{Client, Error, Probe, SelfInfo};
use dui_trust::certificate::{MANAGER_NAME, NODE_NAME};
use dui_trust::secrets::digest;
use tokio::time::timeout;
use zeroize::Zeroizing;

use super::heir;
use super::login::Login;
use crate::args::{Address, Ask};
use crate::context::chosen;
use crate::failure::Failure;
use crate::local;
use crate::token::{self, Secret};

/// How long a command waits for each node when it searches for nodes on this host. Slower nodes are
/// ignored.
const ANSWER_MAX: Duration = Duration::from_secs(1);

/// The addresses that a command uses, with the token and the files for TLS.
pub(crate) struct Target {
    /// The addresses of the nodes. The list is empty if the user has given no address.
    pub(crate) addresses: Vec<String>,
    /// The files for TLS.
    pub(crate) at: Address,
    pub(crate) token: Option<Secret>,
    /// The file that `token` is from. Without a token, an empty file that should have had one.
    pub(crate) token_file: Option<PathBuf>,
    /// The name of the context that the addresses are from.
    pub(crate) context: Option<String>,
    /// Whether a flag or a context has chosen the addresses.
    pub(crate) is_redirected: bool,
    login: Option<Login>,
    /// The name that a certificate must have, and the digest of its authority.
    pub(crate) pin: Option<(&'static str, [u8; 16])>,
}

impl Target {
    /// Decides which nodes a command uses. An address from `--addr` has priority over a context. A
    /// flag for a token or for TLS has priority over the same setting in the context.
    fn of(ask: &Ask) -> Result<Self, Failure> {
        let is_heir = heir::applies_to(ask, &given(&ask.address));
        let ask = &if is_heir {
            ask.clone()
        } else {
            heir::renounced(ask.clone())
        };
        let mut addresses = given(&ask.address);
        let name = ask.context.as_deref().filter(|name| !name.is_empty());

        let chosen = if addresses.is_empty() || name.is_some() && is_variable(&ask.address) {
            chosen(name)?
        } else {
            None
        };
        let is_redirected = chosen.is_some() || !addresses.is_empty() && !is_variable(&ask.address);
        let (name, context) = chosen.unzip();
        let mut token_file = ask.token_file.clone();
        let token = token_file.as_deref().map(token::of_file);
        let mut token = token.transpose()?;
        let mut at = ask.address.clone();
        let has_token_flag = token.is_some();
        let pin = context
            .as_ref()
            .and_then(|it| it.authority)
            .map(|it| (MANAGER_NAME, it));
        if let Some(context) = context {
            addresses = context.addr.iter().map(|it| local::client(it)).collect();
            for (given, kept) in [
                (&mut at.ca_file, context.ca_file),
                (&mut at.client_cert, context.client_cert),
                (&mut at.client_key, context.client_key),
            ] {
                if given.as_ref().is_none_or(|path| path.is_empty()) {
                    *given = kept.map(PathBuf::into_os_string);
                }
            }
            if let (None, Some(path), false) = (&token, context.token_file, is_heir) {
                token = Some(token::of_file(&path)?);
                token_file = Some(path);
            }
        }
        let mut found = match token {
            Some(token) => Some((token, token_file)),
            None => token::of_variables(heir::own)?,
        };
        let login = Login::of(ask, found.is_some()).filter(|_| !has_token_flag);
        if is_heir && found.is_none() && login.is_none() {
            found = token::of_variables(heir::inherited)?;
        }
        let (token, token_file) = found.unzip();
        let token_file = token_file.unwrap_or_else(token::empty_file);
        Ok(Self {
            addresses,
            at,
            token,
            token_file,
            context: name,
            is_redirected,
            login,
            pin,
        })
    }

    fn at(addresses: &[impl AsRef<str>], at: &Address, token: Option<Secret>) -> Self {
        Self {
            addresses: addresses.iter().map(|it| it.as_ref().into()).collect(),
            at: at.clone(),
            token,
            token_file: None,
            context: None,
            is_redirected: true,
            login: None,
            pin: None,
        }
    }

    fn has_secret(&self) -> bool {
        self.token.is_some() || self.login.is_some()
    }

    /// Completes the target with the node of this host and with a login, and makes its client.
    fn client(&mut self) -> Result<Client, Failure> {
        let is_unset = |path: &Option<OsString>| path.as_ref().is_none_or(|it| it.is_empty());
        if let [address] = &self.addresses[..]
            && self.pin.is_none()
            && let Some(home) = local::home(address)
        {
            if !self.has_secret() && is_unset(&self.at.client_cert) {
                // A failed `dui token create >FILE` must not give a job the rights of the host.
                self.token_file.as_deref().map(token::of_file).transpose()?;
                self.token = Some(home.token().map_err(Failure::failed)?);
                self.token_file = home.own_token_file();
            }
            if is_unset(&self.at.ca_file) || self.at.ca_file == Some(home.ca_file().into()) {
                (self.addresses, self.pin) = (
                    vec![format!("https://{}", home.address)],
                    Some((NODE_NAME, home.pin)),
                );
            }
        }
        if let Some(login) = &self.login {
            self.token = Some(login.token(self.anonymous()?)?);
            self.token_file = None;
        }
        let Some(token) = &self.token else {
            return self.anonymous();
        };
        let (client, file) = (
            self.anonymous()?.with_token(token)?,
            self.token_file.clone(),
        );
        Ok(client.with_token_source(move || {
            let file = file.as_deref().filter(|it| token::is_lasting(it))?;
            Some(token::read(file).ok()??.as_str().into())
        }))
    }

    fn client_or_local(&mut self) -> Result<Client, Failure> {
        if self.addresses.is_empty() {
            // With a secret, use only the default port. Other ports may belong to other programs,
            // which must not get it.
            self.addresses.push(if self.has_secret() {
                local::usual()
            } else {
                local::any()
            });
        }
        self.client()
    }

    /// Whether the nodes show a certificate of the cluster's authority only to those who ask for the
    /// pinned name. So does a node with `--tls-cert`.
    pub(crate) async fn needs_name(&self, ca_file: &Path) -> bool {
        let mut unpinned = Self::at(&self.addresses, &self.at, None);
        unpinned.at.ca_file = Some(ca_file.into());
        // Without the pin, a stolen worker could answer. So it must get no token.
        let Ok(client) = unpinned.anonymous() else {
            return false;
        };
        // The name works in any case, so it is also the choice without an answer.
        !matches!(
            timeout(ANSWER_MAX, client.probe(Probe::Ready)).await,
            Ok(Ok(()) | Err(Error::Problem(_) | Error::NotUnderstood { .. }))
        )
    }

    fn anonymous(&self) -> Result<Client, Failure> {
        let client = Client::of(&self.addresses)?.in_order();
        // In a static binary, the C library cannot resolve host names. So use our own resolver.
        let client = client.with_names(|name| async move {
            let found = dui_node::addresses_of(&name).await;
            found.map_err(io::Error::other)
        });
        let client = with_tls(client, &self.at)?;
        Ok(match self.pin {
            Some((name, pin)) => client.pinned(name, move |ca| digest(ca) == pin),
            None => client,
        })
    }
}

/// Whether the addresses come from the variable `DUI_ADDR`. The caller needs this information
/// because `--context` overrides the variable, but does not override `--addr`.
fn is_variable(at: &Address) -> bool {
    let variable = env::var("DUI_ADDR");
    variable.is_ok_and(|text| text.split(',').eq(at.addr.iter().map(String::as_str)))
}

/// Creates a client for the node addresses that the user has specified. The client uses the first
/// node that answers.
pub(crate) fn client(ask: &Ask) -> Result<Client, Failure> {
    Target::of(ask)?.client_or_local()
}

/// Creates a client that can switch to another node of the same cluster. The client uses the nodes
/// that the user has given. If the user has given no address, the client uses the nodes on this
/// host.
pub(crate) async fn client_of_any(ask: &Ask) -> Result<Client, Failure> {
    Ok(reach(ask, true).await?.0)
}

/// The same, if the client `may_switch`. Also returns how the client reaches the cluster.
pub(crate) async fn reach(ask: &Ask, may_switch: bool) -> Result<(Client, Target), Failure> {
    let mut target = Target::of(ask)?;
    let is_given = !target.addresses.is_empty() || target.has_secret();
    let first = target.client_or_local()?;
    if is_given || !may_switch || local::home(first.address()).is_some() {
        return Ok((first, target));
    }
    // A command that this one starts makes the same search.
    target.addresses.clear();
    Ok((with_neighbours(first, &target.at).await?, target))
}

/// Adds the other nodes of this host that have the same cluster.
async fn with_neighbours(first: Client, at: &Address) -> Result<Client, Failure> {
    // Ignore the error. If the node does not answer, the caller's next request fails too, and the
    // caller reports that failure.
    let Ok(this) = first.this().await else {
        return Ok(first);
    };
    let mut addresses = vec![first.address().to_owned()];
    for address in local::all() {
        if local::home(&address).is_some() {
            continue;
        }
        let other = client_at(&[&address], at, None)?.with_timeout(ANSWER_MAX);
        let other = other.this().await;
        let is_other = |other: SelfInfo| other.run != this.run && other.cluster == this.cluster;
        if other.is_ok_and(is_other) {
            addresses.push(address);
        }
    }
    client_at(&addresses, at, None)
}

/// Creates a client for exactly one node. It is for commands that change that particular node, such
/// as `dui leave`.
pub(crate) fn client_of_one(ask: &Ask) -> Result<Client, Failure> {
    let mut target = Target::of(ask)?;
    if target.addresses.len() > 1 {
        return Err(Failure::usage(format!(
            "this command is for one node, and {} addresses are set: pass --addr with the one that \
             you mean",
            target.addresses.len()
        )));
    }
    if target.addresses.is_empty() {
        target.addresses.push(local::usual());
    }
    target.client()
}

/// The same for the node that owns an instance. The list of an outer command does not name it.
pub(crate) fn client_of_owner(ask: &Ask) -> Result<Client, Failure> {
    let mut ask = ask.clone();
    if ask.address.addr.len() > 1
        && is_variable(&ask.address)
        && heir::applies_to(&ask, &given(&ask.address))
    {
        ask.address.addr.clear();
    }
    client_of_one(&ask)
}

/// Creates a client for the nodes at these addresses, with this token and these
/// files for TLS.
pub(crate) fn client_at(
    addresses: &[impl AsRef<str>],
    at: &Address,
    token: Option<Secret>,
) -> Result<Client, Failure> {
    Target::at(addresses, at, token).client()
}

/// Returns the addresses that the user has given. An empty `DUI_ADDR` counts as not set.
pub(crate) fn given(at: &Address) -> Vec<String> {
    let given = at.addr.iter().map(|address| address.trim());
    let given = given.filter(|address| !address.is_empty());
    given.map(local::client).collect()
}

/// Configures `client` with the TLS files in `at`. An empty path counts as not set, because it can
/// come from an empty environment variable.
fn with_tls(mut client: Client, at: &Address) -> Result<Client, Failure> {
    fn path(given: &Option<OsString>) -> Option<&Path> {
        let given = given.as_deref().filter(|path| !path.is_empty());
        given.map(Path::new)
    }
    if let Some(ca) = path(&at.ca_file) {
        let believing = client.with_ca(&pem(ca)?);
        client = believing.map_err(|error| bad_file(ca, error))?;
    }
    match (path(&at.client_cert), path(&at.client_key)) {
        (None, None) => Ok(client),
        (Some(certificate), Some(key)) => {
            let (chain, secret) = (pem(certificate)?, pem(key)?);
            let known = client.with_certificate(&chain, &secret);
            // The client's error does not say which of the two files is wrong.
            known.map_err(|error| match Tls::check_pair(&chain, &secret) {
                Err(BadTls::Key(why)) => bad_file(key, why),
                Err(why) => bad_file(certificate, why),
                Ok(()) if matches!(error, Error::BadAddress { .. }) => error.into(),
                Ok(()) => bad_file(certificate, error),
            })
        }
        _ => Err(Failure::usage(
            "--client-cert and --client-key belong together: pass both or neither",
        )),
    }
}

fn pem(path: &Path) -> Result<Zeroizing<Vec<u8>>, Failure> {
    let read = File::open(path).and_then(text_file::read_pem);
    read.map_err(|error| {
        let why = unreadable(path, &error);
        Failure::usage(format!("cannot read {}: {why}", path.display()))
    })
}

fn bad_file(path: &Path, error: impl Display) -> Failure {
    Failure::usage(format!("{}: {error}", path.display()))
}

/// Opens a file, or stdin if the path is "-".
pub(crate) fn open_input(path: &Path) -> Result<Box<dyn Read + Send>, Failure> {
    if path.as_os_str() == "-" {
        return Ok(Box::new(io::stdin()));
    }
    let failed = |what: &str, error: io::Error| {
        Failure::failed(format!("cannot {what} {}: {error}", path.display()))
    };
    let file = File::open(path).map_err(|error| failed("open", error))?;
    let mut file = BufReader::new(file);
    // Opening a directory succeeds, but reading it fails. Read now, to report such a path early.
    file.fill_buf().map_err(|error| failed("read", error))?;
    Ok(Box::new(file))
}

/// Reads at most `bytes_max` bytes. `what` describes the input in error messages.
pub(crate) fn read(from: impl Read, bytes_max: u64, what: &str) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    from.take(bytes_max)
        .read_to_end(&mut bytes)
        .map_err(|error| Failure::failed(format!("cannot read {what}: {error}")))?;
    Ok(bytes)
}
