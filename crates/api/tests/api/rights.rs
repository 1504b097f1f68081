//! Rights: managers judge what workers forward, and clients reach only their own keys.

use std::time::Duration;

use axum::body::Body;
use axum::http::Request;
use dui_api::{Role, Token, Tokens, health_router};
use dui_client::{
    Client, Code, ConsistentOptions, Error, EventFilter, Operation, QueryOptions, ReadOptions,
    WatchFilter, WriteOptions,
};
use dui_kv::{
    AuthChange, AuthError, Change, Grant, LeaseGrantRequest, Level, Membership, Permission,
    PermissionType, PutRequest, ROOT, RequestId, User,
};
use dui_node::core::Role as Part;
use dui_node::service::{self, Service};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::nodes::{DEADLINE, TestNode, answer, eventually};

const FORBIDDEN: service::Error = service::Error::Denied(AuthError::Forbidden);

/// The tokens `admin`, and `shop` for the prefix `shop/`. Each name is also the secret.
pub(crate) fn tokens() -> Tokens {
    let admin = Token::new(Role::Admin, "admin", "admin").unwrap();
    let shop = Token::new(Role::Write, "shop", "shop").unwrap();
    let shop = shop.with_prefixes(vec!["shop/".into()]).unwrap();
    Tokens::parse(&format!("{admin}\n{shop}")).unwrap()
}

/// A leader and a worker, both without a token file.
pub(crate) async fn pair() -> [TestNode; 2] {
    let leader = TestNode::start("ann", &[]).await;
    let seed = [leader.node.peer_address()];
    let worker = TestNode::start_with("bo", &seed, |it| it.role = Part::Worker).await;
    let service = worker.service();
    eventually("the worker writes", async || {
        service.put("db/password", "x").await.is_ok()
    })
    .await;
    [leader, worker]
}

pub(crate) fn with(node: &TestNode, token: &str) -> Client {
    node.client.clone().with_token(token).unwrap()
}

fn code<T>(result: Result<T, Error>) -> String {
    match result {
        Ok(_) => "done".into(),
        Err(Error::Etcd { why, .. }) => why,
        Err(error) => error.code().unwrap_or("no code").into(),
    }
}

async fn put(client: &Client, key: &str) -> String {
    code(
        client
            .put_consistent(key, b"x".to_vec(), &ConsistentOptions::default())
            .await,
    )
}

async fn refusals(node: &TestNode, reason: &str) -> u64 {
    let request = Request::get("/metrics").header("authorization", "Bearer admin");
    let page = answer(
        health_router(node.app.clone()),
        request.body(Body::empty()).unwrap(),
    );
    let metrics = String::from_utf8(page.await.body).unwrap();
    let name = format!("dui_auth_failures_total{{reason=\"{reason}\"}} ");
    let count = metrics.lines().find_map(|line| line.split_once(&name));
    count.unwrap().1.parse().unwrap()
}

pub(crate) fn grant(prefix: &str) -> Grant {
    let (key, end) = (format!("{prefix}/").into(), format!("{prefix}0").into());
    Grant {
        role: "shop".into(),
        permission: Some(Permission::new(PermissionType::ReadWrite, key, end)),
    }
}

/// Enables users. Returns the token of Cy, who has the prefixes `shop/` and `cart/`.
pub(crate) async fn users(leader: &Service, login_at: &Service) -> String {
    let hash = leader.hash_password("secret".into()).await.unwrap();
    let member = |user: &str, role: &str| Membership {
        user: user.into(),
        role: role.into(),
    };
    for change in [
        AuthChange::AddUser(User::new(ROOT.into(), None)),
        AuthChange::GrantRole(member(ROOT, ROOT)),
        AuthChange::AddUser(User::new("cy".into(), Some(hash))),
        AuthChange::AddRole("shop".into()),
        AuthChange::GrantPermission(grant("shop")),
        AuthChange::GrantPermission(grant("cart")),
        AuthChange::GrantRole(member("cy", "shop")),
        AuthChange::Enable(true),
    ] {
        leader.administer(change).await.unwrap();
    }
    let wrong = login_at.login("cy".into(), "guess".into()).await;
    assert_eq!(wrong, Err(AuthError::WrongPassword.into()));
    login_at
        .login("cy".into(), "secret".into())
        .await
        .unwrap()
        .token
}

#[tokio::test]
async fn a_worker_without_a_token_gets_the_forwarded_role_for_every_method() {
    let [ann, bo] = pair().await;
    let lease = bo
        .client
        .grant_lease(Duration::from_secs(60))
        .await
        .unwrap()
        .id;
    ann.app.require_tokens(Some(tokens()));
    ann.node.handle().set_forwarded_role(Level::None);
    let (key, name) = (json!({"key": "YQ=="}), json!({"name": "YQ==", "lease": 1}));
    let calls = [
        ("kv/range", key.clone()),
        ("kv/put", key.clone()),
        ("kv/deleterange", key.clone()),
        ("kv/txn", json!({})),
        ("kv/compaction", json!({"revision": 1})),
        ("lease/grant", json!({"TTL": 9})),
        ("lease/revoke", json!({"ID": 1})),
        ("lease/timetolive", json!({"ID": 1})),
        ("lease/leases", json!({})),
        ("lock/lock", name.clone()),
        ("lock/unlock", key),
        ("election/campaign", name),
        ("election/leader", json!({"name": "YQ=="})),
        ("maintenance/alarm", json!({"action": 1, "alarm": 1})),
        ("maintenance/hash", json!({})),
        ("maintenance/hashkv", json!({})),
        ("maintenance/snapshot", json!({})),
        ("maintenance/defragment", json!({})),
        ("maintenance/transfer-leadership", json!({})),
        (
            "auth/user/add",
            json!({"name": "eve", "options": {"no_password": true}}),
        ),
        ("auth/user/list", json!({})),
        ("auth/disable", json!({})),
        ("dui/adopt", json!({})),
    ];
    for (method, request) in &calls {
        let refusal = code(bo.client.gateway::<Value>(method, request).await);
        assert_eq!(refusal, "etcdserver: user name is empty", "{method}");
    }
    let watched = WatchFilter {
        consistent: Some(String::new()),
        ..WatchFilter::default()
    };
    let own = [
        code(bo.client.keep_alive(&lease).await),
        code(bo.client.watch(&watched, None).await),
        code(bo.client.locks().await),
        code(bo.client.backup().await),
        code(bo.client.demote("ann").await),
        code(bo.client.forget("ann", true).await),
    ];
    assert_eq!(own, ["no_token"; 6]);
    assert_eq!(
        refusals(&ann, "no_token").await,
        (calls.len() + own.len()) as u64
    );
    assert_eq!(bo.client.rights().await.unwrap().role, "none");

    assert_eq!(put(&with(&bo, "invented"), "a").await, "wrong_token");
    assert_eq!(put(&with(&bo, "shop"), "a").await, "role_too_low");
    assert_eq!(put(&with(&bo, "shop"), "shop/a").await, "done");
    assert_eq!(code(with(&bo, "shop").backup().await), "role_too_low");
    assert_eq!(code(with(&bo, "admin").backup().await), "done");
    assert_eq!(code(with(&bo, "admin").promote("ann").await), "done");

    ann.node.handle().set_forwarded_role(Level::Read);
    let read = bo
        .client
        .get_consistent("db/password", &ReadOptions::default())
        .await;
    assert_eq!(
        (code(read), put(&bo.client, "a").await),
        ("done".into(), "role_too_low".into())
    );
}

#[tokio::test]
async fn a_token_with_a_prefix_reaches_nothing_else_even_if_only_its_worker_knows_it() {
    let [_ann, bo] = pair().await;
    bo.app.require_tokens(Some(tokens()));
    let (admin, shop) = (with(&bo, "admin"), with(&bo, "shop"));
    for (name, expected) in [("shop/a", "done"), ("shop", "role_too_low")] {
        let prefix = Some(name.to_owned());
        let [shared, consistent] =
            [(prefix.clone(), None), (None, prefix)].map(|(shared, consistent)| WatchFilter {
                shared,
                consistent,
                ..WatchFilter::default()
            });
        let events = WatchFilter {
            events: EventFilter::Named(name.into()),
            ..WatchFilter::default()
        };
        let codes = [
            put(&shop, name).await,
            code(
                shop.put(name, b"x".to_vec(), &WriteOptions::default())
                    .await,
            ),
            code(shop.entry(name).await),
            code(shop.page(name, None, None).await),
            code(shop.watch(&shared, None).await),
            code(shop.watch(&consistent, None).await),
            code(shop.watch(&events, None).await),
            code(shop.publish(name, Vec::new()).await),
            code(shop.events(Some(name)).await),
            code(shop.query(name, Vec::new(), &QueryOptions::default()).await),
        ];
        assert_eq!(codes, [expected; 10], "{name}");
    }
    let batch = [Operation::get("shop/a"), Operation::get("other")];
    let results = shop
        .batch(batch.into(), &WriteOptions::default())
        .await
        .unwrap();
    assert_eq!(
        results.iter().map(|it| it.status).collect::<Vec<_>>(),
        [200, 403]
    );
    admin.publish("other", Vec::new()).await.unwrap();
    assert_eq!(shop.events(None).await.unwrap().len(), 1);
    let rights = shop.rights().await.unwrap();
    assert_eq!(
        (&*rights.role, rights.write[0].prefix.as_deref()),
        ("write", Some("shop/"))
    );
}

#[tokio::test]
async fn a_user_sees_only_its_own_locks_and_leases_and_ends_no_other() {
    let [ann, bo] = pair().await;
    let (leader, worker) = (ann.service(), bo.service());
    let cy = worker.clone().with_token(&users(&leader, &worker).await);
    assert_eq!(
        worker.get("db/password").await,
        Err(AuthError::NoUser.into())
    );
    assert_eq!(put(&ann.client, "a").await, "no_token");

    let ttl = Duration::from_secs(60);
    let _theirs = leader.lock("db/lock", ttl).await.unwrap();
    let their_lease = leader.leases().await.unwrap().leases[0].id;
    let _own = cy.lock("shop/lock", ttl).await.unwrap();
    assert_eq!(cy.lock("db/lock", ttl).await.err(), Some(FORBIDDEN));
    assert_eq!(cy.elected("db/lock").await.err(), Some(FORBIDDEN));
    assert_eq!(cy.observe("db/lock").await.err(), Some(FORBIDDEN));
    assert_eq!(cy.revoke(their_lease).await, Err(FORBIDDEN));
    assert_eq!(cy.renew(vec![their_lease]).await, Err(FORBIDDEN));
    assert_eq!(cy.time_to_live(their_lease, true).await, Err(FORBIDDEN));
    let queues = cy.queues().await.unwrap().queues;
    assert_eq!(
        queues.iter().map(|it| &it.name[..]).collect::<Vec<_>>(),
        [b"shop/lock"]
    );
    leader.grant(ttl).await.unwrap();
    let leases = cy.leases().await.unwrap().leases;
    assert!(
        leases.len() == 1 && leases[0].id != their_lease,
        "{leases:?}"
    );
}

#[tokio::test]
async fn the_request_id_of_another_client_does_not_yield_its_answer() {
    let [ann, bo] = pair().await;
    let (leader, worker) = (ann.service(), bo.service());
    let cy = worker.clone().with_token(&users(&leader, &worker).await);
    let grant = Change::Grant(LeaseGrantRequest { ttl: 60, id: 0 }).once(RequestId::default());
    let theirs = leader.change(grant.clone()).await.unwrap().body;
    let own = cy.change(grant.clone()).await.unwrap().body;
    assert_ne!(own, theirs);
    assert_eq!(cy.change(grant).await.unwrap().body, own);
}

#[tokio::test]
async fn a_watch_ends_with_its_right_and_the_others_go_on() {
    let [ann, bo] = pair().await;
    let (leader, worker) = (ann.service(), bo.service());
    let cy = worker.clone().with_token(&users(&leader, &worker).await);
    let (mut shop, mut cart) = (
        cy.watch("shop/").await.unwrap(),
        cy.watch("cart/").await.unwrap(),
    );
    let revoked = leader.administer(AuthChange::RevokePermission(grant("shop")));
    revoked.await.unwrap();
    for key in ["shop/a", "cart/a"] {
        leader.put(key, "x").await.unwrap();
    }
    assert_eq!(shop.next().await, Err(FORBIDDEN));
    assert_eq!(cart.next().await.unwrap().change.key(), b"cart/a");

    leader
        .administer(AuthChange::DeleteUser("cy".into()))
        .await
        .unwrap();
    let ended = timeout(DEADLINE, cart.next()).await.unwrap();
    assert_eq!(ended, Err(AuthError::WrongToken.into()));
}

#[tokio::test]
async fn a_forwarded_watch_ends_when_the_managers_drop_its_token() {
    let [ann, bo] = pair().await;
    ann.app.require_tokens(Some(tokens()));
    let shop = bo.service().with_token("shop");
    let mut watch = shop.watch("shop/").await.unwrap();
    ann.app
        .require_tokens(Some(crate::tokens::tokens(&[Role::Admin])));
    let ended = timeout(DEADLINE, watch.next()).await.unwrap();
    assert_eq!(ended, Err(AuthError::WrongToken.into()));
}

#[tokio::test]
async fn no_write_lands_after_the_revocation_of_its_right_is_done() {
    let [ann, bo] = pair().await;
    let (leader, worker) = (ann.service(), bo.service());
    let cy = leader.clone().with_token(&users(&leader, &worker).await);
    let write = async || while cy.put("shop/a", vec![0; 1 << 20]).await.is_ok() {};
    let revoke = async {
        eventually("a write", async || {
            leader.get("shop/a").await.unwrap().is_some()
        })
        .await;
        let revoked = leader.administer(AuthChange::RevokePermission(grant("shop")));
        revoked.await.unwrap().header.unwrap().revision
    };
    // More is written at once than the leader admits to its log, so some writes wait there.
    let writers = futures_util::future::join_all((0..40).map(|_| write()));
    let (_, revision) = tokio::join!(writers, revoke);
    assert_eq!(leader.list("none").await.unwrap().1, revision);
}

#[tokio::test]
async fn a_node_with_a_token_file_serves_a_user_until_the_managers_drop_it() {
    let [ann, bo] = pair().await;
    let (leader, worker) = (ann.service(), bo.service());
    let token = users(&leader, &worker).await;
    bo.app.require_tokens(Some(tokens()));
    let cy = with(&bo, &token);
    let share = async |key| code(cy.put(key, b"x".to_vec(), &WriteOptions::default()).await);
    assert_eq!(
        [share("shop/a").await, share("other").await],
        ["done", "role_too_low"]
    );
    assert_eq!(
        [put(&cy, "shop/a").await, put(&cy, "other").await],
        ["done", "role_too_low"]
    );
    assert_eq!(code(cy.leave().await), "role_too_low");
    assert_eq!(cy.rights().await.unwrap().name.as_deref(), Some("cy"));
    assert_eq!(
        code(with(&bo, &token.replace("6379", "726f6f74")).this().await),
        "wrong_token"
    );

    let shared = WatchFilter {
        shared: Some("shop/".into()),
        ..WatchFilter::default()
    };
    let mut watch = cy.watch(&shared, None).await.unwrap();
    leader
        .administer(AuthChange::DeleteUser("cy".into()))
        .await
        .unwrap();
    assert_eq!(put(&cy, "shop/a").await, "wrong_token");
    let ended = async { while let Some(Ok(_)) = watch.next().await {} };
    timeout(DEADLINE, ended).await.unwrap();
    let is_out = async || cy.this().await.is_err_and(|it| it.is(Code::WrongToken));
    eventually("the door closes", is_out).await;
}

#[tokio::test]
async fn a_backup_has_the_users_but_cannot_make_their_tokens() {
    let [ann, bo] = pair().await;
    let token = users(&ann.service(), &bo.service()).await;
    let backup = ann.node.handle().backup().await.unwrap();
    let auth = backup.state.kv().auth();
    assert!(auth.is_enabled() && auth.user("cy").is_ok());
    assert!(auth.login("cy").is_none() && auth.logged_in(&token).is_none());
}

#[tokio::test]
async fn a_token_with_the_name_of_a_user_is_not_that_user() {
    let [ann, _] = pair().await;
    let leader = ann.service();
    let login = users(&leader, &leader).await;
    let namesake = Token::new(Role::Write, "cy", "namesake").unwrap();
    let namesake = namesake.with_prefixes(vec!["own/".into()]).unwrap();
    ann.app
        .require_tokens(Tokens::parse(&namesake.to_string()).ok());
    let once = || {
        let grant = Change::Grant(LeaseGrantRequest { id: 0, ttl: 60 });
        grant.once(RequestId {
            series: 7,
            number: 1,
        })
    };
    let mut leases = Vec::new();
    for (token, outcome) in [
        (&*login, "done"),
        ("namesake", "etcdserver: permission denied"),
    ] {
        let roles = with(&ann, token)
            .gateway::<Value>("auth/user/get", &json!({"name": "cy"}))
            .await;
        assert_eq!(code(roles), outcome);
        let service = leader.clone().with_token(token);
        service.change(once()).await.unwrap();
        leases.push(leader.leases().await.unwrap().leases.len());
    }
    assert_eq!(
        leases,
        [1, 2],
        "neither gets the stored answer of the other"
    );
}

#[tokio::test]
async fn a_user_who_reads_all_keys_cannot_take_a_lease_without_keys() {
    let [ann, bo] = pair().await;
    let leader = ann.service();
    let cy = bo.service().with_token(&users(&leader, &leader).await);
    let all = Permission::new(PermissionType::Read, vec![0], vec![0]);
    let reads_all = Grant {
        permission: Some(all),
        ..grant("")
    };
    leader
        .administer(AuthChange::GrantPermission(reads_all))
        .await
        .unwrap();
    let minute = Duration::from_secs(60);
    let (foreign, own) = (
        leader.grant(minute).await.unwrap().id,
        cy.grant(minute).await.unwrap().id,
    );
    let put_on = |lease| {
        let key = b"shop/a".into();
        cy.change(Change::Put(PutRequest {
            key,
            lease,
            ..PutRequest::default()
        }))
    };
    assert_eq!(cy.revoke(foreign).await, Err(FORBIDDEN));
    assert_eq!(put_on(foreign).await.map(drop), Err(FORBIDDEN));
    cy.revoke(own).await.unwrap();
    put_on(cy.grant(minute).await.unwrap().id).await.unwrap();
}

#[tokio::test]
async fn a_voter_refuses_a_deleted_user_at_once() {
    let [ann, _] = pair().await;
    let leader = ann.service();
    let cy = with(&ann, &users(&leader, &leader).await);
    ann.app.require_tokens(Some(tokens()));
    let filter = WatchFilter {
        events: EventFilter::Named("shop/news".into()),
        ..WatchFilter::default()
    };
    let mut watch = cy.watch(&filter, None).await.unwrap();
    let options = WriteOptions::default();
    cy.put("shop/a", "1", &options).await.unwrap();
    leader
        .administer(AuthChange::DeleteUser("cy".into()))
        .await
        .unwrap();
    assert_eq!(code(cy.put("shop/a", "2", &options).await), "wrong_token");
    with(&ann, "admin")
        .publish("shop/news", Vec::new())
        .await
        .unwrap();
    let next = timeout(DEADLINE, watch.next()).await.unwrap();
    assert!(!matches!(next, Some(Ok(_))), "{next:?}");
}
