//! Reloading: a server uses what its files say, or reports that it does not.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dui::files::{keys, managers_key};
use dui::{Config, Server};
use dui_client::Client;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DnType, IsCa, Issuer,
    KeyIdMethod, KeyPair, RevokedCertParams, date_time_ymd,
};

use crate::place::{Place, eventually, unused_files};

fn pem(kind: &str, der: &[u8]) -> String {
    format!(
        "-----BEGIN {kind}-----\n{}\n-----END {kind}-----\n",
        STANDARD.encode(der)
    )
}

/// The holder of a certificate. It is an authority if its name ends with `-ca`.
struct Party {
    name: &'static str,
    chain: String,
    key: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Party {
    fn new(name: &'static str, parent: Option<&Self>) -> Self {
        let mut params = CertificateParams::new(["127.0.0.1".into()]).unwrap();
        params.distinguished_name.push(DnType::CommonName, name);
        params.serial_number = Some(Vec::from(name).into());
        if name.ends_with("-ca") {
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        }
        let key = KeyPair::generate().unwrap();
        let signed = match parent {
            Some(parent) => params.signed_by(&key, &parent.issuer),
            None => params.self_signed(&key),
        };
        Self {
            name,
            chain: pem("CERTIFICATE", signed.unwrap().der()) + parent.map_or("", |it| &it.chain),
            key: pem("PRIVATE KEY", key.serialized_der()),
            issuer: Issuer::new(params, key),
        }
    }

    fn revokes(&self, other: &Self) -> String {
        let list = CertificateRevocationListParams {
            this_update: date_time_ymd(2020, 1, 1),
            next_update: date_time_ymd(3000, 1, 1),
            crl_number: 1.into(),
            issuing_distribution_point: None,
            revoked_certs: vec![RevokedCertParams {
                serial_number: Vec::from(other.name).into(),
                revocation_time: date_time_ymd(2020, 1, 1),
                reason_code: None,
                invalidity_date: None,
            }],
            key_identifier_method: KeyIdMethod::Sha256,
        };
        pem("X509 CRL", list.signed_by(&self.issuer).unwrap().der())
    }
}

fn with_tls(place: &Place, node: &Party) -> Config {
    Config::new()
        .isolated()
        .tls_cert(place.write("cert", &node.chain))
        .tls_key(place.write("cert-key", &node.key))
        .token_file(place.write("tokens", "read:*:cert"))
}

#[tokio::test]
async fn a_removed_authority_is_shut_out_although_its_revocation_list_stays() {
    let [node, old, new] = ["node", "old-ca", "new-ca"].map(|name| Party::new(name, None));
    let middle = Party::new("middle-ca", Some(&new));
    let clients = [
        ("ann", &old),
        ("bo", &old),
        ("cy", &middle),
        ("di", &middle),
    ];
    let clients = clients.map(|(name, parent)| Party::new(name, Some(parent)));
    let lists = old.revokes(&clients[1]) + &middle.revokes(&clients[3]);
    let admitted = async |server: &Server| {
        let mut names = Vec::new();
        for it in &clients {
            let client = Client::new(&format!("https://{}", server.client_address())).unwrap();
            let client = client.with_ca(node.chain.as_bytes()).unwrap();
            let client = client.with_certificate(it.chain.as_bytes(), it.key.as_bytes());
            names.extend(client.unwrap().this().await.map(|_| it.name));
        }
        names
    };
    let place = Place::new();
    let config = with_tls(&place, &node)
        .client_ca(place.write("ca", &(old.chain + &new.chain)))
        .client_crl(place.write("crl", &lists));
    let server = Server::start(config.clone()).await.unwrap();
    assert_eq!(admitted(&server).await, ["ann", "cy"]);

    place.write("ca", &new.chain);
    server.reload().await.unwrap();
    assert_eq!(admitted(&server).await, ["cy"]);
    server.shutdown().await.unwrap();
    assert_eq!(
        admitted(&Server::start(config).await.unwrap()).await,
        ["cy"]
    );
}

#[tokio::test]
async fn every_file_that_is_not_in_use_is_a_condition_until_it_is_mended() {
    let place = Place::new();
    keys::generate(Some(&place.path("cluster"))).unwrap();
    managers_key::generate(false, Some(&place.path("managers"))).unwrap();
    let config = with_tls(&place, &Party::new("node", None))
        .key_file(place.path("cluster"))
        .managers_key_file(place.path("managers"))
        .dns_port(0)
        .dns_token_file(place.write("dns", "secret"));
    let server = Server::start(config).await.unwrap();
    server.ready().await.unwrap();
    assert_eq!(unused_files(&server).await, "");

    let names = ["cluster", "managers", "tokens", "cert", "dns"];
    let right = names.map(|name| (name, std::fs::read_to_string(place.path(name)).unwrap()));
    let paths = names.map(|name| place.write(name, "wr:ong").display().to_string());
    let names_all = |text: String| paths.iter().all(|it| text.contains(it));
    eventually("all are named", async || {
        names_all(unused_files(&server).await)
    })
    .await;
    assert!(names_all(server.reload().await.unwrap_err().to_string()));
    assert!(server.health().await.unwrap().ready);

    for (name, text) in right {
        place.write(name, &text);
    }
    eventually("all are in use", async || {
        unused_files(&server).await.is_empty()
    })
    .await;
}

#[tokio::test]
async fn a_token_file_that_is_missing_at_the_start_is_a_condition_at_once() {
    let place = Place::new();
    let config = Config::new().isolated().token_file(place.path("tokens"));
    let server = Server::start(config).await.unwrap();
    assert!(unused_files(&server).await.contains("no token file"));
}
