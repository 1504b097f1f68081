//! Paging: the lists that are whole by default also come in pages.

use std::time::Duration;

use axum::body::Body;
use axum::http::Request;
use dui_client::Registration;
use dui_services::{Options, Services};
use serde_json::Value;

use crate::nodes::{TestNode, answer, eventually};

async fn get(node: &TestNode, path: &str) -> Value {
    let request = Request::get(path).header("host", "localhost");
    let answer = answer(node.router(), request.body(Body::empty()).unwrap()).await;
    serde_json::from_slice(&answer.body).unwrap()
}

#[tokio::test]
async fn the_pages_of_a_list_have_each_item_once() {
    let nodes = TestNode::start_all(["ann", "bo", "cy"]).await;
    let (ann, minute) = (&nodes[0], Duration::from_secs(60));
    let services = Services::start(ann.node.handle(), Options::default())
        .await
        .unwrap();
    services.ready().await.unwrap();
    ann.app.use_services(services);
    let (service, mut held) = (ann.service(), Vec::new());
    eventually("there is a leader", async || service.has_leader().await).await;
    for name in ["b", "a", "c"] {
        ann.client
            .register(&Registration::new(name, 80))
            .await
            .unwrap();
        held.push(service.lock(name, minute).await.unwrap());
        held.push(
            service
                .elect(format!("of-{name}"), "me", minute)
                .await
                .unwrap(),
        );
    }
    for (path, list, id) in [
        ("members", "members", "/id"),
        ("services", "instances", "/id"),
        ("locks", "locks", "/name"),
        ("elections", "elections", "/name"),
        ("leases", "leases", ""),
    ] {
        let ids = |page: &Value| -> Vec<String> {
            let items = page[list].as_array().unwrap().iter();
            items
                .map(|it| it.pointer(id).unwrap().to_string())
                .collect()
        };
        let whole = get(ann, &format!("/v1/{path}")).await;
        let (mut all, mut paged, mut query) = (ids(&whole), Vec::new(), Some(String::new()));
        while let Some(cursor) = query {
            let page = get(ann, &format!("/v1/{path}?limit=2{cursor}")).await;
            assert!((1..=2).contains(&ids(&page).len()), "{page}");
            paged.extend(ids(&page));
            query = page["cursor"].as_str().map(|it| format!("&cursor={it}"));
        }
        all.sort();
        paged.sort();
        assert!(all.len() >= 3 && whole.get("cursor").is_none(), "{whole}");
        assert_eq!(paged, all, "{path}");
        let wrong = get(ann, &format!("/v1/{path}?cursor=x")).await;
        assert_eq!(wrong["code"], "bad_cursor", "{path}");
    }
}
