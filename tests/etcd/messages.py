"""Messages: etcd's requests and responses as dictionaries, and their forms in protobuf and in JSON.

A field that a dictionary lacks is not sent. A field that is sent with 0 is the same as none, except in a `oneof`.
"""

import base64
import json

# The fields of each message, numbered from 1. A field is NAME for a number, NAME:TYPE, or - for an unused number.
# The type `!` is bytes, `$` is text, `?` is a boolean, and `*` in front of a type repeats it.
FIELDS = {
    "Header": "cluster_id member_id revision raft_term",
    "Entry": "key:! create_revision mod_revision version value:! lease",
    "Event": "type kv:Entry prev_kv:Entry",
    "Done": "header:Header",
    "Empty": "",
    "Range": "key:! range_end:! limit revision sort_order sort_target serializable:? keys_only:? count_only:? "
             "min_mod_revision max_mod_revision min_create_revision max_create_revision",
    "Ranged": "header:Header kvs:*Entry more:? count",
    "Put": "key:! value:! lease prev_kv:? ignore_value:? ignore_lease:?",
    "Written": "header:Header prev_kv:Entry",
    "Delete": "key:! range_end:! prev_kv:?",
    "Deleted": "header:Header deleted prev_kvs:*Entry",
    "Compare": "result target key:! version create_revision mod_revision value:! lease" + " -" * 55 + " range_end:!",
    "Operation": "request_range:Range request_put:Put request_delete_range:Delete request_txn:Txn",
    "Outcome": "response_range:Ranged response_put:Written response_delete_range:Deleted response_txn:Decided",
    "Txn": "compare:*Compare success:*Operation failure:*Operation",
    "Decided": "header:Header succeeded:? responses:*Outcome",
    "Compact": "revision physical:?",
    "Grant": "TTL ID",
    "Granted": "header:Header ID TTL error:!",
    "Lease": "ID",
    "Life": "ID keys:?",
    "Lived": "header:Header ID TTL grantedTTL keys:*!",
    "Leases": "header:Header leases:*Lease",
    "Lock": "name:! lease",
    "Locked": "header:Header key:!",
    "Unlock": "key:!",
    "Campaign": "name:! lease value:!",
    "Office": "name:! key:! rev lease",
    "Elected": "header:Header leader:Office",
    "Proclaim": "leader:Office value:!",
    "Resign": "leader:Office",
    "Leader": "name:!",
    "Streamed": "range_response:Ranged",
    "Led": "header:Header kv:Entry",
    "Create": "key:! range_end:! start_revision progress_notify:? filters:* prev_kv:? watch_id fragment:?",
    "Cancel": "watch_id",
    "Watch": "create_request:Create cancel_request:Cancel progress_request:Empty",
    "Watched": "header:Header watch_id created:? canceled:? compact_revision cancel_reason:! fragment:? - - - "
               "events:*Event",
    "Enabled": "header:Header enabled:? authRevision",
    "Login": "name:$ password:$",
    "LoggedIn": "header:Header token:$",
    "Options": "no_password:?",
    "NewUser": "name:$ password:$ options:Options",
    "NewPassword": "name:$ password:$ hashedPassword:$",
    "Name": "name:$",
    "Role": "role:$",
    "GrantRole": "user:$ role:$",
    "RevokeRole": "name:$ role:$",
    "Permission": "permType key:! range_end:!",
    "GrantPermission": "name:$ perm:Permission",
    "RevokePermission": "role:$ key:! range_end:!",
    "Users": "header:Header users:*$",
    "Roles": "header:Header roles:*$",
    "Permissions": "header:Header perm:*Permission",
    "Alarm": "action memberID alarm",
    "Move": "targetID",
    "Hashed": "header:Header hash compact_revision",
}
# For each path of the JSON gateway: the method of gRPC, its request and its response.
METHODS = {
    "kv/range": ("/etcdserverpb.KV/Range", "Range", "Ranged"),
    "kv/put": ("/etcdserverpb.KV/Put", "Put", "Written"),
    "kv/deleterange": ("/etcdserverpb.KV/DeleteRange", "Delete", "Deleted"),
    "kv/txn": ("/etcdserverpb.KV/Txn", "Txn", "Decided"),
    "kv/compaction": ("/etcdserverpb.KV/Compact", "Compact", "Done"),
    "lease/grant": ("/etcdserverpb.Lease/LeaseGrant", "Grant", "Granted"),
    "lease/revoke": ("/etcdserverpb.Lease/LeaseRevoke", "Lease", "Done"),
    "lease/keepalive": ("/etcdserverpb.Lease/LeaseKeepAlive", "Lease", "Granted"),
    "lease/timetolive": ("/etcdserverpb.Lease/LeaseTimeToLive", "Life", "Lived"),
    "lease/leases": ("/etcdserverpb.Lease/LeaseLeases", "Empty", "Leases"),
    "lock/lock": ("/v3lockpb.Lock/Lock", "Lock", "Locked"),
    "lock/unlock": ("/v3lockpb.Lock/Unlock", "Unlock", "Done"),
    "election/campaign": ("/v3electionpb.Election/Campaign", "Campaign", "Elected"),
    "election/proclaim": ("/v3electionpb.Election/Proclaim", "Proclaim", "Done"),
    "election/resign": ("/v3electionpb.Election/Resign", "Resign", "Done"),
    "election/leader": ("/v3electionpb.Election/Leader", "Leader", "Led"),
    "watch": ("/etcdserverpb.Watch/Watch", "Watch", "Watched"),
}
AUTH_METHODS = {f"auth/{path}": (f"/etcdserverpb.Auth/{method}", *forms) for path, (method, *forms) in {
    "enable": ("AuthEnable", "Empty", "Done"),
    "disable": ("AuthDisable", "Empty", "Done"),
    "status": ("AuthStatus", "Empty", "Enabled"),
    "authenticate": ("Authenticate", "Login", "LoggedIn"),
    "user/add": ("UserAdd", "NewUser", "Done"),
    "user/get": ("UserGet", "Name", "Roles"),
    "user/list": ("UserList", "Empty", "Users"),
    "user/delete": ("UserDelete", "Name", "Done"),
    "user/changepw": ("UserChangePassword", "NewPassword", "Done"),
    "user/grant": ("UserGrantRole", "GrantRole", "Done"),
    "user/revoke": ("UserRevokeRole", "RevokeRole", "Done"),
    "role/add": ("RoleAdd", "Name", "Done"),
    "role/get": ("RoleGet", "Role", "Permissions"),
    "role/list": ("RoleList", "Empty", "Roles"),
    "role/delete": ("RoleDelete", "Role", "Done"),
    "role/grant": ("RoleGrantPermission", "GrantPermission", "Done"),
    "role/revoke": ("RoleRevokePermission", "RevokePermission", "Done"),
}.items()}
# The answers of these differ between any two stores. Tests ask only who may call them.
MAINTENANCE_METHODS = {
    "maintenance/alarm": ("/etcdserverpb.Maintenance/Alarm", "Alarm", "Done"),
    "maintenance/hash": ("/etcdserverpb.Maintenance/Hash", "Empty", "Hashed"),
    "maintenance/hashkv": ("/etcdserverpb.Maintenance/HashKV", "Empty", "Hashed"),
    "maintenance/transfer-leadership": ("/etcdserverpb.Maintenance/MoveLeader", "Move", "Done"),
}
ALL_METHODS = METHODS | AUTH_METHODS | MAINTENANCE_METHODS
BY_NUMBER = {message: {number: field.partition(":")[::2] for number, field in enumerate(fields.split(), 1)
                       if field != "-"} for message, fields in FIELDS.items()}
BY_NAME = {message: {name: (number, kind) for number, (name, kind) in fields.items()}
           for message, fields in BY_NUMBER.items()}
VARINT, LENGTH = 0, 2


def to_json(request):
    return json.dumps(request, default=lambda octets: base64.b64encode(octets).decode())


def encode(message, fields):
    octets = b""
    for name, given in fields.items():
        number, kind = BY_NAME[message][name]
        for value in given if kind.startswith("*") else [given]:
            if isinstance(value, int):
                octets += varint(number << 3 | VARINT) + varint(value)
            else:
                inner = value.encode() if isinstance(value, str) else value
                if isinstance(inner, dict):
                    inner = encode(kind.lstrip("*"), inner)
                octets += varint(number << 3 | LENGTH) + varint(len(inner)) + inner
    return octets


def decode(message, octets):
    """A field that the message does not have is named by its number."""
    fields, rest = {}, iter(octets)
    while tag := read_varint(rest):
        name, kind = BY_NUMBER[message].get(tag >> 3, (tag >> 3, "!"))
        value = read_varint(rest)
        if tag & 7 == LENGTH:
            value = bytes(next(rest) for _ in range(value))
            if kind.endswith("$"):
                value = value.decode()
            elif not kind.endswith("!"):
                value = decode(kind.lstrip("*"), value)
        if kind.startswith("*"):
            fields.setdefault(name, []).append(value)
        elif value not in (0, b"", ""):
            fields[name] = bool(value) if kind == "?" else value
    return fields


def varint(number):
    number, octets = number % 2**64, bytearray()
    while number > 0x7F:
        octets.append(number & 0x7F | 0x80)
        number >>= 7
    return bytes([*octets, number])


def read_varint(rest):
    """The next number, with its sign. 0 at the end."""
    number = 0
    for place, octet in enumerate(rest):
        number |= (octet & 0x7F) << 7 * place
        if octet < 0x80:
            break
    return number - 2**64 if number >= 2**63 else number
