//! Certificate: `dui token create --certificate`. The private key never leaves this host.

use std::fs;
use std::path::Path;

use dui::files::access;
use dui_api::trust::new_key;
use dui_client::{Client, NewToken};
use dui_trust::ca;
use dui_trust::certificate::pem;

use crate::failure::Failure;
use crate::text::Text;

pub(super) async fn create(
    client: &Client,
    mut new: NewToken,
    dir: &Path,
) -> Result<Text, Failure> {
    let (protection, place) = (client.protection().await?, dir.display());
    if !protection.tls {
        return Err(Failure::failed(
            "this node has no TLS, so no client can show it a certificate",
        ));
    }
    let key = new_key().map_err(|why| Failure::failed(why.to_string()))?;
    let made = ca::of_token(&new.name, &key).map_err(|why| Failure::failed(why.to_string()))?;
    let certificate = new.certificate.insert(pem("CERTIFICATE", &made)).clone();
    let mut files = vec![
        ("client.pem", certificate),
        ("client.key", pem("PRIVATE KEY", &key)),
    ];
    // Nodes with certificates of their own need the operator's authority instead.
    if !dir.join("ca.pem").try_exists()? {
        files.extend(protection.ca.map(|it| ("ca.pem", it)));
    }
    fs::create_dir_all(dir)
        .map_err(|why| Failure::failed(format!("cannot create {place}: {why}")))?;
    let mut written = Vec::new();
    let making = async {
        for (name, text) in files {
            let made = access::create(&dir.join(name), &text);
            made.map_err(|why| Failure::failed(why.replace("--out", "--certificate")))?;
            written.push(name);
        }
        Ok::<_, Failure>(client.create_token(&new).await?.name)
    };
    let name = making.await.inspect_err(|_| {
        written
            .iter()
            .for_each(|it| _ = fs::remove_file(dir.join(it)))
    })?;
    Ok(Text::line(format!(
        "the token {name} is in {place}: {}",
        written.join(", ")
    )))
}
