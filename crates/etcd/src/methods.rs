//! Methods: the table of all API methods. For each method, the table lists the required
//! access level, the priority and the handler function.

use std::pin::Pin;

use bytes::Bytes;
use dui_node::Priority;
use futures_util::{StreamExt, TryFutureExt};
use tonic::Status;

use crate::codec::{Requests, Responses};
use crate::reply::Reply;
use crate::service::Etcd;
use crate::{
    auth, backup, cluster, election, health, kv, lease, lock, maintenance, once, range_stream,
    snapshot, watch,
};

/// A method of etcd's API.
pub(crate) struct Method {
    /// The path of the method in gRPC.
    pub(crate) path: &'static str,
    /// The path in the JSON gateway, after `/v3/`. Empty if the gateway does not have the method.
    pub(crate) json: &'static str,
    pub(crate) access: Access,
    pub(crate) priority: Priority,
    pub(crate) handler: Handler,
}

/// The access level that a client needs for a method.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Access {
    /// The client needs no role and no token.
    Anyone,
    /// The role `read`. The method changes nothing.
    Read,
    /// The role `write`.
    Write,
    /// The role `admin`.
    Admin,
}

/// How long a call can last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Length {
    /// The call has one request, and ends soon.
    Short,
    /// The call has one request. It can last as long as the client is willing to wait.
    Long,
    /// The call is a stream. It can last for days.
    Stream,
}

/// The function that carries out a method.
pub(crate) enum Handler {
    /// There is one request. The response comes soon.
    Unary(Unary),
    /// There is one request. The response can be delayed for as long as the client is
    /// willing to wait.
    Long(Unary),
    /// The client sends a stream of requests. The node sends one response for each request.
    Each(Stream),
    /// The client sends a stream of requests. The node sends any number of responses.
    Stream(Stream),
}

type Unary = fn(&Etcd, Bytes) -> Answer<'_, Reply>;
type Stream = fn(&Etcd, Requests) -> Answer<'_, Responses>;

/// The result of a handler.
pub(crate) type Answer<'a, T> = Pin<Box<dyn Future<Output = Result<T, Status>> + Send + 'a>>;

macro_rules! handler {
    // The client sends one request, and receives a stream of responses.
    (Responses $handler:path) => {
        Handler::Stream(|etcd, mut requests| {
            Box::pin(async move {
                let request = requests.next().await.transpose()?;
                $handler(etcd, request.unwrap_or_default()).await
            })
        })
    };
    ($kind:ident $handler:path) => {
        Handler::$kind(|etcd, request| Box::pin($handler(etcd, request).ok_into()))
    };
}

macro_rules! methods {
    ($($path:literal, $json:literal, $access:ident, $priority:ident, $kind:ident $handler:path;)*) => {
        &[$(Method {
            path: $path,
            json: $json,
            access: Access::$access,
            priority: Priority::$priority,
            handler: handler!($kind $handler),
        }),*]
    };
}

/// All methods. The most frequently used methods come first, because the table is searched
/// linearly.
pub(crate) static METHODS: &[Method] = methods! {
    "/etcdserverpb.KV/Range", "kv/range", Read, Normal, Unary kv::range;
    "/etcdserverpb.KV/Put", "kv/put", Write, Normal, Unary kv::put;
    "/etcdserverpb.KV/Txn", "kv/txn", Write, Normal, Unary kv::txn;
    "/etcdserverpb.KV/DeleteRange", "kv/deleterange", Write, Normal, Unary kv::delete;
    "/etcdserverpb.KV/RangeStream", "", Read, Normal, Responses range_stream::range_stream;
    "/etcdserverpb.KV/Compact", "kv/compaction", Write, Urgent, Long kv::compact;
    "/etcdserverpb.Lease/LeaseKeepAlive", "lease/keepalive", Write, Renewal, Each lease::keep_alive;
    "/etcdserverpb.Lease/LeaseGrant", "lease/grant", Write, Normal, Unary lease::grant;
    "/etcdserverpb.Lease/LeaseRevoke", "lease/revoke", Write, Urgent, Unary lease::revoke;
    "/etcdserverpb.Lease/LeaseTimeToLive", "lease/timetolive", Read, Normal, Unary lease::time_to_live;
    "/etcdserverpb.Lease/LeaseLeases", "lease/leases", Read, Normal, Unary lease::leases;
    "/etcdserverpb.Watch/Watch", "watch", Read, Normal, Stream watch::watch;
    "/v3lockpb.Lock/Lock", "lock/lock", Write, Normal, Long lock::lock;
    "/v3lockpb.Lock/Unlock", "lock/unlock", Write, Urgent, Unary lock::unlock;
    "/v3electionpb.Election/Campaign", "election/campaign", Write, Normal, Long election::campaign;
    "/v3electionpb.Election/Proclaim", "election/proclaim", Write, Normal, Unary election::proclaim;
    "/v3electionpb.Election/Leader", "election/leader", Read, Normal, Unary election::leader;
    "/v3electionpb.Election/Observe", "election/observe", Read, Normal, Responses election::observe;
    "/v3electionpb.Election/Resign", "election/resign", Write, Urgent, Unary election::resign;
    "/etcdserverpb.Cluster/MemberList", "cluster/member/list", Read, Normal, Unary cluster::member_list;
    "/etcdserverpb.Maintenance/Status", "maintenance/status", Read, Normal, Unary maintenance::status;
    "/etcdserverpb.Maintenance/Alarm", "maintenance/alarm", Admin, Urgent, Unary maintenance::alarm;
    "/etcdserverpb.Maintenance/Defragment", "maintenance/defragment", Admin, Normal, Unary maintenance::defragment;
    "/etcdserverpb.Maintenance/Hash", "maintenance/hash", Read, Normal, Long maintenance::hash;
    "/etcdserverpb.Maintenance/HashKV", "maintenance/hashkv", Read, Normal, Long maintenance::hash_kv;
    "/etcdserverpb.Maintenance/Snapshot", "maintenance/snapshot", Admin, Normal, Responses snapshot::snapshot;
    "/etcdserverpb.Maintenance/MoveLeader", "maintenance/transfer-leadership", Admin, Normal, Unary maintenance::move_leader;
    "/etcdserverpb.Auth/Authenticate", "auth/authenticate", Anyone, Normal, Unary auth::authenticate;
    "/etcdserverpb.Auth/AuthStatus", "auth/status", Anyone, Normal, Unary auth::status;
    "/etcdserverpb.Auth/AuthEnable", "auth/enable", Admin, Normal, Unary auth::enable;
    "/etcdserverpb.Auth/AuthDisable", "auth/disable", Admin, Normal, Unary auth::disable;
    "/etcdserverpb.Auth/UserAdd", "auth/user/add", Admin, Urgent, Unary auth::add_user;
    "/etcdserverpb.Auth/UserGet", "auth/user/get", Read, Normal, Unary auth::user;
    "/etcdserverpb.Auth/UserList", "auth/user/list", Admin, Normal, Unary auth::users;
    "/etcdserverpb.Auth/UserDelete", "auth/user/delete", Admin, Urgent, Unary auth::delete_user;
    "/etcdserverpb.Auth/UserChangePassword", "auth/user/changepw", Admin, Urgent, Unary auth::change_password;
    "/etcdserverpb.Auth/UserGrantRole", "auth/user/grant", Admin, Urgent, Unary auth::grant_role;
    "/etcdserverpb.Auth/UserRevokeRole", "auth/user/revoke", Admin, Urgent, Unary auth::revoke_role;
    "/etcdserverpb.Auth/RoleAdd", "auth/role/add", Admin, Urgent, Unary auth::add_role;
    "/etcdserverpb.Auth/RoleGet", "auth/role/get", Read, Normal, Unary auth::role;
    "/etcdserverpb.Auth/RoleList", "auth/role/list", Admin, Normal, Unary auth::roles;
    "/etcdserverpb.Auth/RoleDelete", "auth/role/delete", Admin, Urgent, Unary auth::delete_role;
    "/etcdserverpb.Auth/RoleGrantPermission", "auth/role/grant", Admin, Urgent, Unary auth::grant_permission;
    "/etcdserverpb.Auth/RoleRevokePermission", "auth/role/revoke", Admin, Urgent, Unary auth::revoke_permission;
    "/dui.KV/Once", "", Write, Normal, Unary once::once;
    "/dui.KV/Adopt", "dui/adopt", Admin, Normal, Unary kv::adopt;
    "/dui.Lock/Wait", "", Write, Normal, Long lock::wait;
    "/dui.Lock/Look", "", Read, Normal, Long lock::look;
    "/dui.Lock/List", "", Read, Normal, Long lock::list;
    "/dui.Managers/Backup", "", Admin, Normal, Responses backup::backup;
    "/grpc.health.v1.Health/Check", "", Anyone, Normal, Unary health::check;
    "/grpc.health.v1.Health/Watch", "", Anyone, Normal, Responses health::watch;
};

/// Methods of etcd that dui lacks, because a `dui` command does their job. Each entry has a path
/// prefix in gRPC, a path prefix in the JSON gateway, and a hint about what to do instead.
static COMMANDS: &[(&str, &str, &str)] = &[
    (
        "/etcdserverpb.Cluster/MemberAdd",
        "cluster/member/add",
        "a node joins when it starts: run \"dui run --join ADDRESS\" on its host",
    ),
    (
        "/etcdserverpb.Cluster/MemberRemove",
        "cluster/member/remove",
        "run \"dui forget MEMBER\"",
    ),
    (
        "/etcdserverpb.Cluster/MemberUpdate",
        "cluster/member/update",
        "a node tells its own address: start it with \"dui run --advertise ADDRESS\"",
    ),
    (
        "/etcdserverpb.Cluster/MemberPromote",
        "cluster/member/promote",
        "managers get their votes by themselves: \"dui managers\" shows them",
    ),
    (
        "/etcdserverpb.Maintenance/Downgrade",
        "maintenance/downgrade",
        "start the other version of \"dui run\" on one host after the other",
    ),
];

/// The result of a search for a path.
#[derive(Clone, Copy)]
pub(crate) enum Found {
    Method(&'static Method),
    /// A method of etcd that dui does not have. The string tells the user what to do instead.
    Command(&'static str),
    Nothing,
}

/// Finds a method by its path in gRPC, such as `/etcdserverpb.KV/Put`.
pub(crate) fn by_path(path: &str) -> Found {
    let found = METHODS.iter().find(|method| method.path == path);
    found.map_or_else(|| command(|(rpc, ..)| path.starts_with(rpc)), Found::Method)
}

/// Finds a method by its path in the JSON gateway, such as `/v3/kv/put`.
pub(crate) fn by_json(path: &str) -> Found {
    let versions = ["/v3/", "/v3beta/", "/v3alpha/"];
    let rest = versions
        .iter()
        .find_map(|version| path.strip_prefix(version));
    let Some(rest) = rest.filter(|rest| !rest.is_empty()) else {
        return Found::Nothing;
    };
    // The gateway accepts two paths for each lease method: `lease/…` and `kv/lease/…`.
    let lease = rest.strip_prefix("kv/");
    let rest = lease
        .filter(|path| path.starts_with("lease/"))
        .unwrap_or(rest);
    let found = METHODS.iter().find(|method| method.json == rest);
    found.map_or_else(
        || command(|(_, json, _)| rest.starts_with(json)),
        Found::Method,
    )
}

fn command(is_it: impl Fn(&(&str, &str, &str)) -> bool) -> Found {
    let found = COMMANDS.iter().find(|command| is_it(command));
    found.map_or(Found::Nothing, |(.., command)| Found::Command(command))
}

impl Found {
    /// The access level that a client needs for the method. `None` if the path does not exist.
    pub(crate) fn access(self) -> Option<Access> {
        match self {
            Self::Method(method) => Some(method.access),
            Self::Command(_) => Some(Access::Anyone),
            Self::Nothing => None,
        }
    }

    /// `None` if dui does not have the method.
    pub(crate) fn priority(self) -> Option<Priority> {
        match self {
            Self::Method(method) => Some(method.priority),
            _ => None,
        }
    }

    /// How long a call can last. `None` if dui does not have the method.
    pub(crate) fn length(self) -> Option<Length> {
        let Self::Method(method) = self else {
            return None;
        };
        Some(match method.handler {
            Handler::Unary(_) => Length::Short,
            Handler::Long(_) => Length::Long,
            Handler::Each(_) | Handler::Stream(_) => Length::Stream,
        })
    }

    /// Returns the method that was found.
    ///
    /// # Errors
    /// An error for the client if dui does not have the method. If a dui command replaces
    /// the method, the error message says what to do instead.
    pub(crate) fn method(self) -> Result<&'static Method, Status> {
        match self {
            Self::Method(method) => Ok(method),
            Self::Command(command) => Err(Status::unimplemented(format!("dui: {command}"))),
            Self::Nothing => Err(Status::unimplemented("dui: unknown method")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path(found: Found) -> Option<&'static str> {
        found.method().ok().map(|method| method.path)
    }

    #[test]
    fn a_method_is_found_by_all_of_its_paths() {
        let put = Some("/etcdserverpb.KV/Put");
        assert_eq!(path(by_path("/etcdserverpb.KV/Put")), put);
        for version in ["v3", "v3beta", "v3alpha"] {
            assert_eq!(path(by_json(&format!("/{version}/kv/put"))), put);
        }
        let revoke = Some("/etcdserverpb.Lease/LeaseRevoke");
        assert_eq!(path(by_json("/v3/lease/revoke")), revoke);
        assert_eq!(path(by_json("/v3/kv/lease/revoke")), revoke);
        assert_eq!(by_json("/v3/kv/put").access(), Some(Access::Write));
    }

    #[test]
    fn a_method_of_etcd_alone_names_the_command_of_dui() {
        let why = |found: Found| {
            found
                .method()
                .err()
                .map(|status| status.message().to_owned())
        };
        let remove = why(by_path("/etcdserverpb.Cluster/MemberRemove"));
        assert!(remove.is_some_and(|why| why.contains("dui forget")));
        let add = why(by_json("/v3/cluster/member/add"));
        assert!(add.is_some_and(|why| why.contains("dui run --join")));
        for unknown in ["", "/", "/v3/", "/v3/kv", "/v4/kv/put", "/v3/kv/kv/put"] {
            assert_eq!(by_json(unknown).access(), None, "{unknown}");
            assert_eq!(by_path(unknown).access(), None, "{unknown}");
        }
    }

    #[test]
    fn every_method_that_needs_no_token_ends_soon_except_the_watch_of_health() {
        let open = METHODS.iter().filter(|it| it.access == Access::Anyone);
        let long = open.filter(|it| Found::Method(it).length() != Some(Length::Short));
        assert_eq!(
            Vec::from_iter(long.map(|it| it.path)),
            ["/grpc.health.v1.Health/Watch"]
        );
    }

    #[test]
    fn no_two_methods_have_one_path() {
        let mut paths: Vec<_> = METHODS.iter().map(|method| method.path).collect();
        let json = METHODS.iter().map(|method| method.json);
        paths.extend(json.filter(|path| !path.is_empty()));
        let all = paths.len();
        paths.sort_unstable();
        paths.dedup();
        assert_eq!(paths.len(), all);
    }
}
