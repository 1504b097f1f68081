//! Impostor: a fake server that answers like a node. All text fields of its responses contain
//! dangerous terminal control characters.
//!
//! Real nodes refuse most of this text, such as a name with an ESC. But commands must not rely on
//! this validation. A hostile program can send such text. It only needs to have the cluster key, or
//! to listen on the port of a node.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use serde_json::{Value, json};

/// This text tries to clear the screen, set a title, begin a new line, and reverse
/// the text after it.
pub(crate) const HOSTILE: &str = "x\x1b[2J\x1b]0;t\x07\r\nFORGED\t\u{9b}3J\u{202e}\u{2066}\u{2028}\
    \u{2029}\u{200b}\u{feff}y";

/// The number of members that the fake server reports. So many members do not fit on the test
/// terminal.
pub(crate) const MEMBERS: usize = 30;

/// Starts the fake server, and returns its address. The server runs until the test ends.
pub(crate) fn impostor() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            std::thread::spawn(move || answer(stream));
        }
    });
    address
}

/// Answers one request. An error is ignored, because the client may already have
/// disconnected.
fn answer(stream: TcpStream) -> Option<()> {
    let mut reader = BufReader::new(&stream);
    let mut request = String::new();
    reader.read_line(&mut request).ok()?;
    let (mut line, mut body_bytes, mut is_chunked) = (String::new(), 0, false);
    while reader.read_line(&mut line).ok()? > 2 {
        let header = line.to_lowercase();
        if let Some(length) = header.strip_prefix("content-length:") {
            body_bytes = length.trim().parse().ok()?;
        }
        is_chunked |= header.starts_with("transfer-encoding: chunked");
        line.clear();
    }
    if is_chunked {
        // These tests use chunked encoding only for empty files. So the body has only the empty
        // final chunk. Skip that chunk.
        while reader.read_line(&mut line).ok()? > 2 {}
    }
    reader.read_exact(&mut vec![0; body_bytes]).ok()?;
    let mut words = request.split(' ');
    let (method, path) = (words.next()?, words.next()?);
    // Only an error ends a live `dui top`.
    static HAS_SHOWN_TOP: AtomicBool = AtomicBool::new(false);
    let ends_top = path == "/v1/top" && HAS_SHOWN_TOP.fetch_not(Relaxed);
    let (status, kind, body) = if path.contains("refused") || ends_top {
        (409, "application/problem+json", problem().to_string())
    } else if path.starts_with("/v1/watch") {
        (200, "text/event-stream", stream_of_events())
    } else {
        (200, "application/json", told(method, path).to_string())
    };
    let length = body.len();
    let head = format!(
        "HTTP/1.1 {status} -\r\ncontent-type: {kind}\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n"
    );
    (&stream).write_all((head + &body).as_bytes()).ok()
}

fn told(method: &str, path: &str) -> Value {
    let path = path.split('?').next().unwrap_or_default();
    let parts: Vec<&str> = path.split('/').skip(2).collect();
    match (method, &parts[..]) {
        (_, ["members"]) => json!({"members": vec![member(); MEMBERS]}),
        (_, ["members", _, "why"]) => json!({
            "member": member(), "awareness": 3, "namesakes": [member()],
            "story": [{"at": HOSTILE, "what": HOSTILE, "by": HOSTILE, "detail": HOSTILE}],
        }),
        (_, ["protection"]) => json!({
            "cluster_key": true, "managers_key": true, "tokens": true, "tls": true, "voters": 1,
            "dashboard": HOSTILE,
        }),
        (_, ["tokens" | "invitations" | "hosts" | "rollout", ..] | [.., "expel"]) => access(),
        (_, ["status"]) => status(),
        (_, ["health"]) => json!({"ready": false, "conditions": [{
            "name": HOSTILE, "node": HOSTILE, "severity": "critical", "unready": true,
            "cause": HOSTILE, "remedy": HOSTILE, "for_ms": 1,
        }]}),
        (_, ["cluster"]) => json!({"nodes": [status()], "silent": [silent()]}),
        (_, ["queries", ..]) => json!({
            "answers": [{"id": HOSTILE, "name": HOSTILE, "after_ms": 1.5, "payload": HOSTILE}],
            "silent": [silent()],
        }),
        (_, ["timeline"]) => json!({"events": [{
            "sequence": 1, "at": HOSTILE, "kind": HOSTILE, "id": HOSTILE, "name": HOSTILE,
            "detail": HOSTILE,
        }]}),
        (_, ["top"]) => json!({
            "clients": [{
                "kind": HOSTILE, "name": HOSTILE, "requests": 1, "bytes": 1, "cost_ms": 1,
                "refusals": 1, "watches": 1, "leases": 1,
            }],
            "prefixes": [{"prefix": HOSTILE, "keys": 1, "bytes": 1}], "silent": 1,
        }),
        (_, ["endpoints"]) => {
            json!({"endpoints": [{"id": HOSTILE, "name": HOSTILE, "url": HOSTILE}]})
        }
        (_, ["leader"]) => leader(),
        (_, ["managers"]) => json!({
            "managers": vec![manager(); MEMBERS], "cluster_id": HOSTILE, "changing": true,
        }),
        (_, ["managers", ..]) => manager(),
        (_, ["keys"]) => json!({
            "members": vec![json!({
                "id": HOSTILE, "name": HOSTILE, "state": "alive", "keys": [HOSTILE, HOSTILE],
            }); MEMBERS],
            "keys": vec![json!({
                "key": HOSTILE, "first_on": [HOSTILE], "missing_on": [HOSTILE],
                "may_be_first": false, "may_be_removed": false,
            }); 2],
        }),
        (_, ["rights"]) => json!({
            "name": HOSTILE, "role": HOSTILE, "read": [{"from": HOSTILE, "to": HOSTILE}],
            "write": [{"from": HOSTILE, "to": null, "prefix": HOSTILE}],
        }),
        ("GET", ["services", ..]) => json!({"instances": vec![instance(); MEMBERS], "index": 1}),
        (_, ["services" | "instances", ..]) => instance(),
        (_, ["views"]) => json!({
            "cluster_id": HOSTILE, "views": vec![view(); MEMBERS], "members": [view()["joined"][0]],
        }),
        ("GET", ["events", ..]) => json!({"events": vec![event(); MEMBERS]}),
        (_, ["events", ..]) => event(),
        ("GET", ["shared"]) => json!({"entries": vec![entry(); MEMBERS], "cursor": null}),
        ("GET", ["shared", ..]) => entry(),
        (_, ["shared", ..]) => written(),
        ("GET", ["consistent"]) => json!({
            "entries": vec![agreed(); MEMBERS], "revision": 1, "cursor": null,
        }),
        ("GET", ["consistent", ..]) => agreed(),
        (_, ["consistent", ..]) => json!({"key": HOSTILE, "revision": 1, "previous": agreed()}),
        (_, ["shared:keys" | "consistent:keys"]) => {
            json!({"keys": [HOSTILE], "prefixes": [HOSTILE], "cursor": null})
        }
        (_, ["shared:count"]) => json!({"count": 1}),
        (_, ["consistent:history"]) => {
            let mut version = agreed();
            for field in ["at", "by", "cause", "flags"] {
                version[field] = HOSTILE.into();
            }
            version["held"] = false.into();
            json!({"versions": [version], "revision": 2, "oldest_revision": 2})
        }
        (_, ["consistent:versions"]) => {
            json!({"versions": [agreed()], "more": false, "compacted": true})
        }
        (_, ["consistent:txn"]) => json!({
            "succeeded": false, "revision": 1,
            "results": [{"deleted": 1}, {"entries": [agreed()], "more": true}],
        }),
        (_, ["consistent:compact"]) | ("DELETE", ["leases", _]) => json!({"revision": 1}),
        ("GET", ["leases"]) => json!({"leases": vec![HOSTILE; MEMBERS]}),
        ("GET", ["leases", _]) => json!({
            "id": HOSTILE, "ttl_ms": 9_000, "remaining_ms": 1, "keys": [HOSTILE], "key_count": 1,
        }),
        (_, ["leases", ..]) => json!({"id": HOSTILE, "ttl_ms": 9_000}),
        ("GET", ["locks"]) => json!({"locks": vec![queue(); MEMBERS]}),
        ("GET", ["elections"]) => json!({"elections": vec![queue(); MEMBERS]}),
        (_, ["batch"]) => json!({"results": [{"status": 200, "written": written()}]}),
        (_, ["doctor"]) => json!({
            "healthy": false,
            "findings": [{"code": HOSTILE, "subject": HOSTILE, "detail": HOSTILE, "remedy": HOSTILE}],
            "checks": [{"name": HOSTILE, "subject": HOSTILE, "state": "wrong", "detail": HOSTILE}],
        }),
        (_, ["leave"]) => json!({"state": "left", "acked": 1, "wanted": 1}),
        (_, ["recover" | "restore"]) => json!({
            "shared": "keep", "entries": 1, "id": HOSTILE, "restart": true, "abandoned": true,
            "cluster_id": HOSTILE, "recovered_from": HOSTILE, "revision_before": 1, "revision": 2,
            "records_unknown": 3,
        }),
        // The remaining requests are for `/v1/self` and for `forget`.
        _ => this(),
    }
}

fn member() -> Value {
    json!({
        "id": HOSTILE, "name": HOSTILE, "role": "manager", "address": HOSTILE, "state": "alive",
        "incarnation": 1, "messages": 1, "version": HOSTILE, "tags": {HOSTILE: HOSTILE},
        "rtt_ms": 0.5, "since": HOSTILE,
    })
}

fn status() -> Value {
    json!({
        "id": HOSTILE, "name": HOSTILE, "role": "manager", "address": HOSTILE, "state": "alive",
        "ready": true, "awareness": 3, "build": HOSTILE, "cluster": HOSTILE, "leader": leader(),
        "members": {"alive": 1, "suspect": 1, "failed": 1, "left": 1}, "key": HOSTILE,
        "providers": [{
            "name": HOSTILE, "detail": HOSTILE, "state": "failing", "error": HOSTILE, "found": 1,
            "heard": 1, "last": HOSTILE,
        }],
        "shared": {"entries": 1, "bytes": 1, "bytes_max": 1},
        "disk": {"path": HOSTILE, "free_bytes": null},
    })
}

fn instance() -> Value {
    json!({
        "name": HOSTILE, "id": HOSTILE, "node": HOSTILE, "node_id": HOSTILE, "address": HOSTILE,
        "port": 1, "tags": [HOSTILE], "meta": {HOSTILE: HOSTILE}, "weight": 1, "status": HOSTILE,
        "why": HOSTILE, "maintenance": HOSTILE, "checks": [],
    })
}

fn silent() -> Value {
    json!({"id": HOSTILE, "name": HOSTILE, "why": HOSTILE})
}

fn this() -> Value {
    let mut this = member();
    let more = json!({
        "cluster": HOSTILE, "run": HOSTILE, "message_counter": 1, "revision": 1, "key": HOSTILE,
        "awareness": 0, "view": HOSTILE, "leaving": false, "client_address": HOSTILE,
        "health_address": HOSTILE, "reason": "operator",
    });
    let more = more.as_object().unwrap().clone();
    this.as_object_mut().unwrap().extend(more);
    this
}

fn leader() -> Value {
    json!({
        "id": HOSTILE, "name": HOSTILE, "address": HOSTILE, "term": 1, "cluster_id": HOSTILE,
        "revision": 1, "state": "electing", "why": HOSTILE,
    })
}

fn manager() -> Value {
    json!({
        "id": HOSTILE, "name": HOSTILE, "address": HOSTILE, "state": "alive", "part": "standby",
        "durable": true, "matched": 1,
    })
}

fn view() -> Value {
    let seen = json!({"id": HOSTILE, "name": HOSTILE, "address": HOSTILE, "role": "worker"});
    json!({
        "cluster_id": HOSTILE, "number": 1, "revision": 1, "joined": [seen], "left": [HOSTILE],
        "failed": ["y\x1b[2J"],
    })
}

fn event() -> Value {
    json!({
        "timestamp": 1, "at": HOSTILE, "origin": HOSTILE, "name": HOSTILE, "replayed": true,
        "payload": HOSTILE,
    })
}

fn entry() -> Value {
    json!({
        "key": HOSTILE, "value": HOSTILE, "content_type": HOSTILE, "version": HOSTILE,
        "timestamp": 1, "at": HOSTILE, "updated_by": HOSTILE, "ttl_ms": 9_000,
    })
}

/// A consistent entry.
fn agreed() -> Value {
    json!({
        "key": HOSTILE, "value": HOSTILE, "revision": 1, "create_revision": 1, "version": 1,
        "lease": HOSTILE,
    })
}

/// The clients that have a lock or wait for it.
fn queue() -> Value {
    let place = json!({
        "key": HOSTILE, "token": 1, "revision": 1, "lease": HOSTILE, "value": HOSTILE,
        "since": HOSTILE,
    });
    json!({"name": HOSTILE, "holders": [place], "waiting": [place], "waiting_count": 500})
}

fn written() -> Value {
    json!({
        "key": HOSTILE, "version": HOSTILE, "timestamp": 1, "at": HOSTILE, "updated_by": HOSTILE,
        "acked": 3,
    })
}

fn problem() -> Value {
    json!({
        "type": HOSTILE, "title": HOSTILE, "status": 409, "detail": HOSTILE, "code": HOSTILE,
    })
}

/// A stream with one event of each kind.
fn stream_of_events() -> String {
    let change = json!({"change": "put", "entry": entry()});
    let mut forgotten = member();
    forgotten["reason"] = "operator".into();
    let events = [
        ("reset", json!({"members": [member()]})),
        ("member_failed", member()),
        ("member_forgotten", forgotten),
        ("leader_changed", leader()),
        ("view_changed", view()),
        ("user_event", event()),
        ("shared_changed", change),
        (
            "consistent_changed",
            json!({"change": "put", "entry": agreed()}),
        ),
        ("compacted", json!({"revision": 1})),
        ("leaving", json!({})),
    ];
    let told = events.map(|(name, data)| format!("event: {name}\nid: 1\ndata: {data}\n\n"));
    told.concat()
}

/// It has the fields of all answers about tokens, invitations and hosts.
fn access() -> Value {
    let row = json!({
        "id": HOSTILE, "name": HOSTILE, "role": HOSTILE, "prefixes": [HOSTILE], "services": [HOSTILE],
        "created_at": HOSTILE, "expires_at": HOSTILE, "joined_at": HOSTILE, "token": HOSTILE,
        "context": HOSTILE, "used": 1, "tls_names": [], "ip": HOSTILE, "invitation": HOSTILE,
        "steps_left": 0, "waiting": [], "absent": [HOSTILE], "ended": 0,
    });
    let mut all = row.clone();
    for list in [
        "tokens",
        "invitations",
        "hosts",
        "expelled",
        "same_invitation",
    ] {
        all[list] = json!([row]);
    }
    all
}
