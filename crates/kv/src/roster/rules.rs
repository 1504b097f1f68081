//! Rules: how the leader decides on a change of the roster. An edit that comes twice acts once.

use prost::{Message, Oneof};

use super::rotation::Rotation;
use super::rows::{Host, Invitation, Patch, Standing, Token};
use super::state::Roster;

const TOKENS_MAX: usize = 1_000;
const TOKEN_BYTES_MAX: usize = 1 << 20;
/// A week: no clock stays wrong for so long.
const DOUBT_MS: u64 = 7 * 86_400_000;
const INVITATIONS_MAX: usize = 10_000;
/// The year 2200, in which the CA ends too.
const LAST_MS: u64 = 7_258_118_400_000;
const HOSTS_MAX: usize = 20_000;
/// The shortest beginning of an id that stands for it.
const ID_CHARS_MIN: usize = 4;
/// With this many bytes, a name has room for the beginning of an id.
const STEM_BYTES_MAX: usize = 48;

#[derive(Clone, PartialEq, Eq, Oneof)]
pub enum Edit {
    /// Its `created_ms` is 0, and its `expires_ms` counts from now. So only one clock matters.
    #[prost(message, tag = "1")]
    AddToken(Token),
    #[prost(string, tag = "2")]
    RevokeToken(String),
    /// The times are as for a token.
    #[prost(message, tag = "3")]
    Invite(Invitation),
    #[prost(string, tag = "4")]
    RevokeInvitation(String),
    #[prost(message, tag = "5")]
    Visit(Box<Visit>),
    #[prost(message, tag = "6")]
    Expel(Target),
    /// Ends this step of the rotation.
    #[prost(uint64, tag = "7")]
    Advance(u64),
    #[prost(message, tag = "8")]
    Retire(Retired),
    /// Begins a change of the cluster key.
    #[prost(bool, tag = "9")]
    Rotate(bool),
}

/// Workers whose rows end. If one returns, its seal lets it in, unless it is expelled.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Retired {
    #[prost(string, repeated, tag = "1")]
    pub ids: Vec<String>,
}

/// A host asks for its keys. A manager has verified its secret, and its invitation or its seal.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Visit {
    #[prost(string, tag = "1")]
    pub authority: String,
    /// The id and the invitation, and what the host says about itself.
    #[prost(message, required, tag = "2")]
    pub host: Host,
    #[prost(message, optional, tag = "3")]
    pub standing: Option<Standing>,
    /// Whether nobody has chosen the name, so that it yields to that of another host.
    #[prost(bool, tag = "4")]
    pub may_rename: bool,
    /// Whether this manager has just restored the roster from a backup.
    #[prost(bool, tag = "5")]
    pub has_restored: bool,
    /// The id of the workers' invitation that was made with the secrets. A new roster begins with it.
    #[prost(string, optional, tag = "6")]
    pub first_invitation: Option<String>,
    /// The source of the connection, if a sidecar hides the worker. The address in `host` is
    /// then only its word.
    #[prost(string, optional, tag = "7")]
    pub seen_at: Option<String>,
}

/// The host that an operator means.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Target {
    /// A name, or the beginning of the id of a host.
    #[prost(string, tag = "1")]
    pub text: String,
    /// The member that the text names, if any.
    #[prost(string, tag = "2")]
    pub node: String,
}

/// What the leader knows besides the roster.
pub struct World<'a> {
    pub now_ms: u64,
    /// Whether the node with this id is a live member.
    pub is_live: &'a dyn Fn(&str) -> bool,
    /// The nodes that an operator has forgotten. Only [`Roster::namesakes`] matter.
    pub forgotten: &'a [String],
}

/// Why an edit has changed nothing.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Refused {
    /// An error code of the API.
    #[prost(string, tag = "1")]
    pub code: String,
    #[prost(string, tag = "2")]
    pub why: String,
}

impl Refused {
    pub fn new(code: &str, why: impl Into<String>) -> Self {
        let (code, why) = (code.into(), why.into());
        Self { code, why }
    }
}

impl Roster {
    /// The patch that carries out `edit`, or `None` if it is done already.
    pub fn decide(&self, edit: &Edit, world: &World) -> Result<Option<Patch>, Refused> {
        let mut patch = Patch::default();
        match edit {
            Edit::AddToken(token) => self.add_token(token, world.now_ms, &mut patch)?,
            Edit::RevokeToken(name) if self.tokens.contains_key(&**name) => {
                patch.removed_tokens.push(name.clone())
            }
            Edit::RevokeToken(_) => {
                let why = "the cluster has no token with this name: see \"dui token list\". A token of a token file ends when you remove its line";
                return Err(Refused::new("unknown_token", why));
            }
            Edit::Invite(invitation) => self.invite(invitation, world.now_ms, &mut patch)?,
            Edit::RevokeInvitation(id) if self.invitations.contains_key(&**id) => {
                self.revoke_now(id, world.now_ms, &mut patch)
            }
            Edit::RevokeInvitation(_) => {
                let why = "there is no invitation with this id: see \"dui invite list\"";
                return Err(Refused::new("unknown_invitation", why));
            }
            Edit::Visit(visit) if visit.authority == self.authority => {
                self.visit(visit, world, &mut patch)?;
                // A seal, or release 0.4.0, has expelled these without a time.
                for host in self.expelled() {
                    self.revoke_now(&host.invitation, world.now_ms, &mut patch);
                }
            }
            Edit::Visit(visit) => {
                patch.authority = Some(visit.authority.clone());
                patch.rotation = Some(match visit.first_invitation {
                    Some(_) => Rotation::default().begun(),
                    None => Rotation::default(),
                });
                // New secrets follow a theft, and an administrator could get them by an invitation.
                let tokens = self.tokens.values().filter(|_| !self.authority.is_empty());
                let of_admins = tokens.filter(|it| it.line.starts_with("admin:"));
                patch
                    .removed_tokens
                    .extend(of_admins.map(|it| it.name.clone()));
                patch
                    .invitations
                    .extend(visit.first_invitation.clone().map(|id| Invitation {
                        id,
                        created_ms: world.now_ms,
                        expires_ms: LAST_MS,
                        ..Invitation::default()
                    }));
                Self::default().visit(visit, world, &mut patch)?;
            }
            Edit::Expel(target) => {
                let hosts = self.named(target, world)?;
                patch.rotation = self.leap(&hosts, world);
                for host in hosts {
                    if !self.is_expelled(&host.id) {
                        self.revoke_now(&host.invitation, world.now_ms, &mut patch);
                    }
                    self.expel(&host.id, &mut patch);
                }
            }
            Edit::Rotate(_) if self.authority.is_empty() => {
                let why = "this cluster was not made by \"dui init\", so its key is in your files: change it as \"dui keys --help\" says";
                return Err(Refused::new("own_files", why));
            }
            Edit::Rotate(_) => {
                patch.rotation = Some(self.leap(&[], world).unwrap_or(self.rotation).begun())
            }
            Edit::Advance(step)
                if *step == self.rotation.step && self.rotation.steps_left() > 0 =>
            {
                let step = step + 1;
                patch.rotation = Some(Rotation {
                    step,
                    ..self.rotation
                });
            }
            Edit::Advance(_) => {}
            Edit::Retire(Retired { ids }) => {
                let is_absent = |it: &Host| !it.is_manager && !(world.is_live)(&it.node);
                let absent = ids.iter().filter(|id| self.host(id).is_some_and(is_absent));
                patch.removed_hosts.extend(absent.cloned());
            }
        }
        let revision = self.revision + 1;
        Ok((patch != Patch::default()).then_some(Patch { revision, ..patch }))
    }

    /// The hosts whose name a new host would like to have.
    pub fn namesakes<'a>(&'a self, visit: &'a Visit) -> impl Iterator<Item = &'a Host> {
        let all = visit.may_rename.then(|| self.hosts()).into_iter().flatten();
        all.filter(|it| it.name == visit.host.name)
    }

    /// The rows of one host. A worker has several if its directory was wiped, and it has joined again.
    /// If one of those is live, the operator must choose: it may be a new machine at an old address.
    pub fn named(
        &self,
        Target { text, node }: &Target,
        world: &World,
    ) -> Result<Vec<&Host>, Refused> {
        if self.authority.is_empty() {
            let why = "this cluster was not made by \"dui init\", so its keys are in your files: run \"dui forget\", and change the cluster key as \"dui keys --help\" says";
            return Err(Refused::new("own_files", why));
        }
        let all = || self.hosts.values().map(|it| &**it);
        let mut meant: Vec<_> = all()
            .filter(|it| it.name == *text || !node.is_empty() && it.node == *node)
            .collect();
        if meant.is_empty() && text.len() >= ID_CHARS_MIN {
            meant.extend(all().filter(|it| it.id.starts_with(text) || it.node.starts_with(text)));
        }
        let (gone, found): (Vec<_>, Vec<_>) =
            meant.into_iter().partition(|it| self.is_expelled(&it.id));
        let is_down = |it: &Host| !it.is_manager && !(world.is_live)(&it.node);
        match found[..] {
            [] if gone.is_empty() => {
                let why = "no host has this name or id: see \"dui invite hosts\". A member that is not there runs with the key of another host";
                Err(Refused::new("unknown_member", why))
            }
            [] => Ok(gone),
            [_] => Ok(found),
            [first, ..] if found.iter().all(|it| it.ip == first.ip && is_down(it)) => Ok(found),
            _ => {
                let state = |it: &Host| {
                    if (world.is_live)(&it.node) {
                        "alive"
                    } else {
                        "down"
                    }
                };
                let some = found
                    .iter()
                    .take(8)
                    .map(|it| format!("{} at {} ({})", it.id, it.ip, state(it)));
                let some = some.collect::<Vec<_>>().join(", ");
                let why = format!(
                    "{} hosts match: pass the id of one, and see \"dui invite hosts\": {some}",
                    found.len()
                );
                Err(Refused::new("ambiguous_name", why))
            }
        }
    }

    fn add_token(&self, new: &Token, now_ms: u64, patch: &mut Patch) -> Result<(), Refused> {
        let (valid, mut expired): (Vec<_>, Vec<_>) =
            self.tokens.values().partition(|it| it.is_valid(now_ms));
        if let Some(old) = valid.iter().find(|it| it.name == new.name) {
            let why = "a token has this name: choose another, or revoke that token first";
            return (old.line == new.line)
                .then_some(())
                .ok_or(Refused::new("token_exists", why));
        }
        // A token may only seem expired, because this clock is ahead. So it stays while there is room,
        // unless the clock at a much earlier creation was past its end too.
        let creations = self.tokens.values().map(|it| it.created_ms);
        let earlier = creations
            .filter(|it| it.saturating_add(DOUBT_MS) <= now_ms)
            .max();
        let ended = expired.extract_if(.., |it| {
            it.name == new.name || !it.is_valid(earlier.unwrap_or(0))
        });
        patch.removed_tokens.extend(ended.map(|it| it.name.clone()));
        expired.sort_by_key(|it| it.expires_ms);
        let mut count = valid.len() + expired.len();
        let mut bytes: usize = valid.iter().chain(&expired).map(|it| it.line.len()).sum();
        let mut spare = expired.into_iter();
        while count >= TOKENS_MAX || bytes + new.line.len() > TOKEN_BYTES_MAX {
            let first = spare.next().ok_or_else(|| {
                let why = format!(
                    "a cluster has at most {TOKENS_MAX} tokens, of 1 MiB together: revoke some"
                );
                Refused::new("roster_full", why)
            })?;
            (count, bytes) = (count - 1, bytes - first.line.len());
            patch.removed_tokens.push(first.name.clone());
        }
        patch.tokens.push(Token {
            created_ms: now_ms,
            expires_ms: new.expires_ms.map(|life| now_ms.saturating_add(life)),
            ..new.clone()
        });
        Ok(())
    }

    fn invite(&self, new: &Invitation, now_ms: u64, patch: &mut Patch) -> Result<(), Refused> {
        if self.invitations.contains_key(&*new.id) {
            return Ok(());
        }
        let of_managers = || {
            self.token_list()
                .managers
                .iter()
                .flat_map(|it| it.tls_names.iter().chain([&it.ip]))
        };
        if !new.is_manager
            && let Some(name) = of_managers().find(|it| new.tls_names.contains(it))
        {
            let why = format!("{name} is in the certificate of a manager, so no worker gets it");
            return Err(Refused::new("bad_parameter", why));
        }
        // An invitation that has ended stays while there is room, to tell a late host why.
        if self.invitations.len() >= INVITATIONS_MAX {
            let names_manager = |id: &str| {
                self.token_list()
                    .managers
                    .iter()
                    .any(|it| it.invitation == id)
            };
            let ended = self
                .invitations()
                .filter(|it| it.flaw(now_ms).is_some() && !names_manager(&it.id));
            let oldest = ended.min_by_key(|it| it.created_ms).ok_or_else(|| {
                let why = format!(
                    "a cluster has at most {INVITATIONS_MAX} open invitations: revoke some"
                );
                Refused::new("roster_full", why)
            })?;
            patch.removed_invitations.push(oldest.id.clone());
        }
        patch.invitations.push(Invitation {
            created_ms: now_ms,
            expires_ms: now_ms.saturating_add(new.expires_ms),
            ..new.clone()
        });
        Ok(())
    }

    /// Whatever the clocks were, no host that the invitation has admitted counts as too late.
    fn revoke_now(&self, id: &str, now_ms: u64, patch: &mut Patch) {
        let has_no_end = |it: &Invitation| !it.is_revoked || it.expires_ms == LAST_MS;
        if self.invitations.get(id).is_some_and(|it| has_no_end(it)) {
            let admitted = self.hosts.values().filter(|it| it.invitation == id);
            let ended_ms = admitted.map(|it| it.joined_ms).fold(now_ms, u64::max);
            self.revoke(id, ended_ms, patch);
        }
    }

    /// With `ended_ms` at the maximum, the time of the revocation is unknown.
    fn revoke(&self, id: &str, ended_ms: u64, patch: &mut Patch) {
        let Some(old) = self.invitation(id, patch) else {
            return;
        };
        let new = Invitation {
            is_revoked: true,
            expires_ms: old.expires_ms.min(ended_ms),
            ..old.clone()
        };
        if new != *old {
            patch.invitations.push(new);
        }
    }

    /// As it is after `patch`.
    fn invitation<'a>(&'a self, id: &str, patch: &'a Patch) -> Option<&'a Invitation> {
        let changed = patch.invitations.iter().rfind(|it| it.id == id);
        changed.or_else(|| self.invitations.get(id).map(|it| &**it))
    }

    /// Whether a host has used its invitation after the end. A cluster that had begun anew has let it in.
    fn is_too_late(&self, host: &Host, patch: &Patch) -> bool {
        let invitation = self.invitation(&host.invitation, patch);
        invitation.is_some_and(|it| it.is_revoked && host.joined_ms > it.expires_ms)
    }

    fn expel(&self, id: &str, patch: &mut Patch) {
        if !self.is_expelled(id) {
            patch.expelled.push(id.into());
            patch.rotation = Some(patch.rotation.unwrap_or(self.rotation).begun());
            let invitation = self.host(id).map_or("", |it| &it.invitation);
            self.revoke(invitation, u64::MAX, patch);
        }
    }

    fn visit(&self, visit: &Visit, world: &World, patch: &mut Patch) -> Result<(), Refused> {
        let said = &visit.host;
        if self.is_expelled(&said.id) {
            let why = "this host was expelled from its cluster: to join again, it needs an empty data directory and a new invitation";
            return Err(Refused::new("expelled", why));
        }
        let known = self.host(&said.id);
        let mut host = match known.or(visit.standing.as_ref().map(|it| &it.host)) {
            Some(host) => host.clone(),
            None => self.admit(visit, world, patch)?,
        };
        if let Some(standing) = &visit.standing {
            self.catch_up(standing, patch);
            if known.is_none() && self.is_too_late(&host, patch) {
                // It gets a row, so that its node is forgotten.
                self.expel(&host.id, patch);
            }
        }
        // The backup cannot know which of them were revoked later.
        if visit.has_restored && host.is_manager && known.is_none() {
            // With these secrets, an empty cluster may have given the backup's key to an expelled host.
            if host.is_prepared() {
                let rotation = patch.rotation.unwrap_or(self.rotation);
                patch.rotation = rotation.beyond(world.now_ms).or(patch.rotation);
            }
            host.invitation.clear();
            // Release 0.4.0 has not noted when it revoked one, but that was before the backup.
            let latest_ms = self.hosts.values().map(|it| it.joined_ms).max();
            for it in self.invitations() {
                let ended_ms = latest_ms.filter(|_| it.is_revoked && it.expires_ms == LAST_MS);
                self.revoke(&it.id, ended_ms.unwrap_or(u64::MAX), patch);
            }
        }
        // Expelling a host forgets its node, so it must not claim that of another.
        if host.node != said.node
            && !said.node.is_empty()
            && self.hosts().all(|it| it.node != said.node)
        {
            host.node.clone_from(&said.node);
        }
        // No worker may talk its way to a certificate for the address of a manager.
        let is_there = |it: &Host| it.ip == said.ip && (world.is_live)(&it.node);
        let is_taken = |_: &&String| self.token_list().managers.iter().any(is_there);
        let seen = visit.seen_at.as_ref().filter(is_taken);
        host.ip.clone_from(seen.unwrap_or(&said.ip));
        (host.client_port, host.peer_port) = (said.client_port, said.peer_port);
        if host.is_manager {
            let invited = self
                .invitations
                .get(&*host.invitation)
                .map_or(&[][..], |it| &it.tls_names);
            host.tls_names = [invited, &said.tls_names].concat();
            host.tls_names.sort();
            host.tls_names.dedup();
        }
        if known.is_none() && self.hosts.len() >= HOSTS_MAX {
            patch.removed_hosts.push(self.spare_row(world)?);
        }
        if known != Some(&host) {
            patch.hosts.push(host);
        }
        Ok(())
    }

    fn admit(&self, visit: &Visit, world: &World, patch: &mut Patch) -> Result<Host, Refused> {
        let (said, now_ms) = (&visit.host, world.now_ms);
        let refused = |flaw| {
            let why =
                format!("the invitation {flaw}: run \"dui invite\" on a manager for a new line");
            Refused::new("bad_invitation", why)
        };
        let invitation = self.invitations.get(&*said.invitation);
        let invitation = invitation.ok_or_else(|| refused("is no longer known"))?;
        if let Some(flaw) = invitation.flaw(now_ms) {
            return Err(refused(flaw));
        }
        // A manager with prepared secrets returns to the first key whenever it loses its disk. So no
        // host that can be expelled may ever have that key.
        if self.rotation.is_first()
            && (invitation.expires_ms == LAST_MS || self.hosts().any(Host::is_prepared))
        {
            let why = "the new cluster is changing its first key: try again";
            return Err(Refused::new("not_done", why));
        }
        patch.invitations.push(Invitation {
            uses: invitation.uses.saturating_add(1),
            ..Invitation::clone(invitation)
        });
        let mut name = said.name.clone();
        // A host that has lost its disk keeps its name.
        let is_replaced = |it: &Host| {
            it.ip == said.ip
                && it.is_manager == invitation.is_manager
                && !it.node.is_empty()
                && !(world.is_live)(&it.node)
        };
        let keeps_name = |it: &Host| !is_replaced(it) && !world.forgotten.contains(&it.node);
        if self.namesakes(visit).any(keeps_name) {
            name.truncate(name.floor_char_boundary(STEM_BYTES_MAX));
            name = format!("{name}-{:.6}", said.id);
        }
        Ok(Host {
            id: said.id.clone(),
            name,
            is_manager: invitation.is_manager,
            invitation: invitation.id.clone(),
            joined_ms: now_ms,
            tls_names: invitation.tls_names.clone(),
            ..Host::default()
        })
    }

    /// Takes over what a host has seen and this roster has not, because it is from a backup.
    fn catch_up(&self, standing: &Standing, patch: &mut Patch) {
        // In this roster's own past, nobody got the key of the goal without all expulsions.
        let is_of_lost_cluster = standing.step.saturating_add(2) >= self.rotation.goal
            && self
                .last_expelled(super::state::RECALLED_MAX)
                .iter()
                .any(|id| !standing.expelled.contains(id));
        if standing.step > self.rotation.step || is_of_lost_cluster {
            // A host that was expelled since the restore may have the keys of that step too.
            let step = standing.step.max(self.rotation.step);
            patch.rotation = Some(Rotation { step, goal: step }.begun());
        }
        for id in &standing.expelled {
            self.expel(id, patch);
        }
        for it in &standing.revoked {
            self.revoke(&it.id, it.ended_ms, patch);
        }
        if !patch.invitations.is_empty() {
            let late = Vec::from_iter(self.hosts().filter(|it| self.is_too_late(it, patch)));
            late.into_iter().for_each(|it| self.expel(&it.id, patch));
        }
    }

    /// Only the seals of earlier hosts tell a restored roster which keys the lost cluster has used.
    /// If none of them is live, the expulsion of one, or a rotation on demand, begins at a step
    /// that no cluster can have reached.
    fn leap(&self, going: &[&Host], world: &World) -> Option<Rotation> {
        let all = self.hosts.values();
        let founders =
            all.filter(|it| it.is_manager && it.invitation.is_empty() || it.is_prepared());
        let restorers = founders.clone().filter(|it| !it.is_prepared());
        let restored_ms = restorers.map(|it| it.joined_ms).max()?;
        let (gone, staying): (Vec<_>, Vec<_>) = (self.hosts())
            .filter(|it| it.joined_ms < restored_ms)
            .partition(|it| going.contains(it));
        let is_blind = founders.clone().any(|it| it.joined_ms < restored_ms)
            && !staying.iter().any(|it| (world.is_live)(&it.node));
        let leapt = self.rotation.beyond(restored_ms);
        leapt.filter(|_| is_blind && (going.is_empty() || !gone.is_empty()))
    }

    /// The row that a full roster gives up. If its host returns, the seal lets it in.
    fn spare_row(&self, world: &World) -> Result<String, Refused> {
        let gone = self
            .hosts
            .values()
            .filter(|it| !it.is_manager && !(world.is_live)(&it.node));
        let why = format!("a cluster has at most {HOSTS_MAX} live hosts");
        let oldest = gone.min_by_key(|it| it.joined_ms).map(|it| it.id.clone());
        oldest.ok_or(Refused::new("roster_full", why))
    }
}
