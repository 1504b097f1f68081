//! Shapes: which JSON name and type each field number has in the calls of the gateway.
//!
//! Clients of etcd depend on the numbers, names and types of the fields. The names of the shapes
//! never reach a client, so calls with the same fields share one shape.

use Type::{Bool, Bytes, Either, I64, List, Names, Object, Text, U32, U64};

/// The number in Protobuf, the name in JSON, and the type.
pub(super) type Field = (i32, &'static str, Type);

#[derive(Clone, Copy)]
pub(super) enum Type {
    Bool,
    Bytes,
    Text,
    I64,
    U32,
    U64,
    /// An enumeration. The first name stands for 0.
    Names(&'static [&'static str]),
    /// Another shape.
    Object(&'static str),
    List(&'static Type),
    /// At most one such field of a shape is set. It is encoded even if it is 0.
    Either(&'static Type),
}

/// The shapes of the request and the response. `method` is the last part of the gRPC path.
pub(super) fn of(method: &str) -> Option<(&'static str, &'static str)> {
    Some(match method {
        "Adopt" => ("adoption", "outcomes"),
        "Alarm" => ("alarm_action", "alarms"),
        "AuthDisable" | "AuthEnable" => ("nothing", "done"),
        "AuthStatus" => ("nothing", "auth_status"),
        "Authenticate" => ("login", "token"),
        "Campaign" => ("campaign", "elected"),
        "Compact" => ("compact", "done"),
        "Defragment" => ("nothing", "done"),
        "DeleteRange" => ("delete", "deleted"),
        "Hash" => ("nothing", "hash"),
        "HashKV" => ("revision", "hash"),
        "Leader" | "Observe" => ("name", "leader"),
        "LeaseGrant" => ("grant", "lease"),
        "LeaseKeepAlive" => ("lease_id", "lease"),
        "LeaseLeases" => ("nothing", "leases"),
        "LeaseRevoke" => ("lease_id", "done"),
        "LeaseTimeToLive" => ("lease_query", "lease_details"),
        "Lock" => ("lock", "locked"),
        "MemberList" => ("member_query", "members"),
        "MoveLeader" => ("successor", "done"),
        "Proclaim" => ("proclaim", "done"),
        "Put" => ("put", "written"),
        "Range" => ("range", "found"),
        "Resign" => ("resign", "done"),
        "RoleAdd" => ("named", "done"),
        "RoleDelete" => ("role", "done"),
        "RoleGet" => ("role", "permissions"),
        "RoleGrantPermission" => ("role_permission", "done"),
        "RoleList" => ("nothing", "roles"),
        "RoleRevokePermission" => ("role_range", "done"),
        "Snapshot" => ("nothing", "snapshot_part"),
        "Status" => ("nothing", "status"),
        "Txn" => ("txn", "outcomes"),
        "Unlock" => ("key", "done"),
        "UserAdd" => ("new_user", "done"),
        "UserChangePassword" => ("new_password", "done"),
        "UserDelete" => ("named", "done"),
        "UserGet" => ("named", "roles"),
        "UserGrantRole" => ("user_role", "done"),
        "UserList" => ("nothing", "users"),
        "UserRevokeRole" => ("named_role", "done"),
        "Watch" => ("watch_command", "watched"),
        _ => return None,
    })
}

const HEADER: Field = (1, "header", Object("header"));
const KEY: Field = (1, "key", Bytes);
const NAME: Field = (1, "name", Bytes);
const RANGE_END: Field = (2, "range_end", Bytes);

const ALARM: Type = Names(&["NONE", "NOSPACE", "CORRUPT"]);
const CLAIM: Type = Object("claim");
const ENTRY: Type = Object("entry");
const OPERATIONS: Type = List(&Object("operation"));

/// A response lists only the fields that dui sets.
#[rustfmt::skip]
pub(super) const SHAPES: &[(&str, &[Field])] = &[
    ("nothing", &[]),
    ("done", &[HEADER]),
    ("header", &[
        (1, "cluster_id", U64), (2, "member_id", U64), (3, "revision", I64), (4, "raft_term", U64),
    ]),

    // --- entries ---
    ("entry", &[
        KEY, (2, "create_revision", I64), (3, "mod_revision", I64), (4, "version", I64),
        (5, "value", Bytes), (6, "lease", I64),
    ]),
    ("put", &[
        KEY, (2, "value", Bytes), (3, "lease", I64),
        (4, "prev_kv", Bool), (5, "ignore_value", Bool), (6, "ignore_lease", Bool),
    ]),
    ("written", &[HEADER, (2, "prev_kv", ENTRY)]),
    ("delete", &[KEY, RANGE_END, (3, "prev_kv", Bool)]),
    ("deleted", &[HEADER, (2, "deleted", I64), (3, "prev_kvs", List(&ENTRY))]),
    ("range", &[
        KEY, RANGE_END, (3, "limit", I64), (4, "revision", I64),
        (5, "sort_order", Names(&["NONE", "ASCEND", "DESCEND"])),
        (6, "sort_target", Names(&["KEY", "VERSION", "CREATE", "MOD", "VALUE"])),
        (7, "serializable", Bool), (8, "keys_only", Bool), (9, "count_only", Bool),
        (10, "min_mod_revision", I64), (11, "max_mod_revision", I64),
        (12, "min_create_revision", I64), (13, "max_create_revision", I64),
    ]),
    ("found", &[HEADER, (2, "kvs", List(&ENTRY)), (3, "more", Bool), (4, "count", I64)]),
    ("compact", &[(1, "revision", I64), (2, "physical", Bool)]),

    // --- transactions ---
    ("txn", &[
        (1, "compare", List(&Object("condition"))),
        (2, "success", OPERATIONS), (3, "failure", OPERATIONS),
    ]),
    ("condition", &[
        (1, "result", Names(&["EQUAL", "GREATER", "LESS", "NOT_EQUAL"])),
        (2, "target", Names(&["VERSION", "CREATE", "MOD", "VALUE", "LEASE"])),
        (3, "key", Bytes), (64, "range_end", Bytes),
        (4, "version", Either(&I64)), (5, "create_revision", Either(&I64)),
        (6, "mod_revision", Either(&I64)), (7, "value", Either(&Bytes)), (8, "lease", Either(&I64)),
    ]),
    ("operation", &[
        (1, "request_range", Either(&Object("range"))),
        (2, "request_put", Either(&Object("put"))),
        (3, "request_delete_range", Either(&Object("delete"))),
        (4, "request_txn", Either(&Object("txn"))),
    ]),
    ("outcomes", &[HEADER, (2, "succeeded", Bool), (3, "responses", List(&Object("outcome")))]),
    ("outcome", &[
        (1, "response_range", Either(&Object("found"))),
        (2, "response_put", Either(&Object("written"))),
        (3, "response_delete_range", Either(&Object("deleted"))),
        (4, "response_txn", Either(&Object("outcomes"))),
    ]),

    // --- watches ---
    ("watch_command", &[
        (1, "create_request", Either(&Object("watch"))),
        (2, "cancel_request", Either(&Object("watch_id"))),
        (3, "progress_request", Either(&Object("nothing"))),
    ]),
    ("watch", &[
        KEY, RANGE_END, (3, "start_revision", I64), (4, "progress_notify", Bool),
        (5, "filters", List(&Names(&["NOPUT", "NODELETE"]))),
        (6, "prev_kv", Bool), (7, "watch_id", I64), (8, "fragment", Bool),
    ]),
    ("watch_id", &[(1, "watch_id", I64)]),
    ("watched", &[
        HEADER, (2, "watch_id", I64), (3, "created", Bool),
        (4, "canceled", Bool), (5, "compact_revision", I64), (6, "cancel_reason", Text),
        (7, "fragment", Bool), (11, "events", List(&Object("event"))),
    ]),
    ("event", &[(1, "type", Names(&["PUT", "DELETE"])), (2, "kv", ENTRY), (3, "prev_kv", ENTRY)]),

    // --- leases ---
    ("adoption", &[
        (1, "above", I64), (2, "entries", List(&ENTRY)),
        (3, "leases", List(&Object("adopted_lease"))), (4, "txn", Object("txn")),
    ]),
    ("adopted_lease", &[(1, "ID", I64), (2, "TTL", I64), (3, "left", I64)]),
    ("grant", &[(1, "TTL", I64), (2, "ID", I64)]),
    ("lease", &[HEADER, (2, "ID", I64), (3, "TTL", I64)]),
    ("lease_id", &[(1, "ID", I64)]),
    ("leases", &[HEADER, (2, "leases", List(&Object("lease_id")))]),
    ("lease_query", &[(1, "ID", I64), (2, "keys", Bool)]),
    ("lease_details", &[
        HEADER, (2, "ID", I64), (3, "TTL", I64), (4, "grantedTTL", I64), (5, "keys", List(&Bytes)),
    ]),

    // --- locks and elections ---
    ("lock", &[NAME, (2, "lease", I64)]),
    ("locked", &[HEADER, (2, "key", Bytes)]),
    ("key", &[KEY]),
    ("campaign", &[NAME, (2, "lease", I64), (3, "value", Bytes)]),
    ("elected", &[HEADER, (2, "leader", CLAIM)]),
    ("claim", &[NAME, (2, "key", Bytes), (3, "rev", I64), (4, "lease", I64)]),
    ("proclaim", &[(1, "leader", CLAIM), (2, "value", Bytes)]),
    ("resign", &[(1, "leader", CLAIM)]),
    ("name", &[NAME]),
    ("leader", &[HEADER, (2, "kv", ENTRY)]),

    // --- operation of the cluster ---
    ("member_query", &[(1, "linearizable", Bool)]),
    ("members", &[HEADER, (2, "members", List(&Object("member")))]),
    ("member", &[
        (1, "ID", U64), (2, "name", Text),
        (3, "peerURLs", List(&Text)), (4, "clientURLs", List(&Text)),
    ]),
    ("successor", &[(1, "targetID", U64)]),
    ("status", &[
        HEADER, (2, "version", Text), (3, "dbSize", I64), (4, "leader", U64),
        (5, "raftIndex", U64), (6, "raftTerm", U64), (7, "raftAppliedIndex", U64),
        (8, "errors", List(&Text)), (9, "dbSizeInUse", I64), (11, "storageVersion", Text),
        (12, "dbSizeQuota", I64), (13, "downgradeInfo", Object("nothing")),
    ]),
    ("alarm_action", &[
        (1, "action", Names(&["GET", "ACTIVATE", "DEACTIVATE"])),
        (2, "memberID", U64), (3, "alarm", ALARM),
    ]),
    ("alarms", &[HEADER, (2, "alarms", List(&Object("alarm")))]),
    ("alarm", &[(1, "memberID", U64), (2, "alarm", ALARM)]),
    ("revision", &[(1, "revision", I64)]),
    ("hash", &[HEADER, (2, "hash", U32), (3, "compact_revision", I64), (4, "hash_revision", I64)]),
    ("snapshot_part", &[HEADER, (2, "remaining_bytes", U64), (3, "blob", Bytes), (4, "version", Text)]),

    // --- logins ---
    ("login", &[(1, "name", Text), (2, "password", Text)]),
    ("token", &[HEADER, (2, "token", Text)]),
    ("auth_status", &[HEADER, (2, "enabled", Bool), (3, "authRevision", U64)]),

    // --- users and roles ---
    ("named", &[(1, "name", Text)]),
    ("new_user", &[
        (1, "name", Text), (2, "password", Text),
        (3, "options", Object("user_options")), (4, "hashedPassword", Text),
    ]),
    ("user_options", &[(1, "no_password", Bool)]),
    ("new_password", &[(1, "name", Text), (2, "password", Text), (3, "hashedPassword", Text)]),
    ("user_role", &[(1, "user", Text), (2, "role", Text)]),
    ("named_role", &[(1, "name", Text), (2, "role", Text)]),
    ("users", &[HEADER, (2, "users", List(&Text))]),
    ("role", &[(1, "role", Text)]),
    ("roles", &[HEADER, (2, "roles", List(&Text))]),
    ("role_permission", &[(1, "name", Text), (2, "perm", Object("permission"))]),
    ("role_range", &[(1, "role", Text), (2, "key", Bytes), (3, "range_end", Bytes)]),
    ("permission", &[
        (1, "permType", Names(&["READ", "WRITE", "READWRITE"])),
        (2, "key", Bytes), (3, "range_end", Bytes),
    ]),
    ("permissions", &[HEADER, (2, "perm", List(&Object("permission")))]),
];
