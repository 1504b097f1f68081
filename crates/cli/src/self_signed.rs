//! Self-signed: lets users try out TLS. This module creates a certificate authority, a node
//! certificate and a client certificate.
//!
//! The private key of the authority is not stored. So nobody can use this authority to sign further
//! certificates.

use std::fs::{self, DirBuilder};
use std::net::IpAddr;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use dui::files::access::create;
use dui_api::{Role, Token};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, date_time_ymd,
};
use zeroize::Zeroizing;

use crate::failure::Failure;
use crate::text::Text;

const DAY: Duration = Duration::from_secs(86_400);
const DAYS: u32 = 365;
/// The names and addresses of localhost. Every node certificate includes them.
const HERE: [&str; 3] = ["localhost", "127.0.0.1", "::1"];
/// The name in the client's certificate.
const CLIENT: &str = "client";

/// Creates certificates and keys, and writes them to the directory `out`. Returns example commands
/// that use these files.
///
/// # Errors
/// If a name is not a valid host name or IP address, or if a file already exists or cannot be
/// written. In these cases, no new files are left behind.
pub(crate) fn make(names: &[String], out: &Path) -> Result<Text, Failure> {
    if let Some(name) = names.iter().find(|name| !is_host(name)) {
        let problem = format!("--name '{name}': give a host name or an IP address");
        return Err(Failure::usage(problem));
    }
    let mut hosts = HERE.map(String::from).to_vec();
    let others = names.iter().filter(|name| !HERE.contains(&name.as_str()));
    hosts.extend(others.cloned());
    let files = files(hosts).map_err(|error| {
        let problem = format!("cannot make certificates: {error}");
        Failure::failed(problem)
    })?;
    let made = DirBuilder::new().recursive(true).mode(0o700).create(out);
    made.map_err(|error| Failure::failed(format!("cannot create {}: {error}", out.display())))?;
    for (count, (name, text)) in files.iter().enumerate() {
        if let Err(problem) = create(&out.join(name), text) {
            // An incomplete set of files is useless, so remove the files that were already written.
            for (made, _) in &files[..count] {
                let _ = fs::remove_file(out.join(made));
            }
            return Err(Failure::failed(problem));
        }
    }
    let at = |name: &str| out.join(name).display().to_string();
    let (ca, tokens) = (at("ca.pem"), at("tokens"));
    let node = format!(
        "dui run --tls-cert {} --tls-key {} --client-ca {ca} --token-file {tokens}",
        at("server.pem"),
        at("server.key")
    );
    let client = format!(
        "dui members --addr https://localhost:7777 --ca-file {ca} --client-cert {} --client-key {}",
        at("client.pem"),
        at("client.key")
    );
    let mut text = Text::line(node);
    text.push(Text::line(client));
    Ok(text)
}

/// Whether `name` is a host name or an IP address. `_` is allowed, because Docker creates host
/// names that contain it.
fn is_host(name: &str) -> bool {
    let fits = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    name.parse::<IpAddr>().is_ok() || (!name.is_empty() && name.chars().all(fits))
}

/// The name of a file, and its contents.
type File = (&'static str, Zeroizing<String>);

fn files(hosts: Vec<String>) -> Result<Vec<File>, rcgen::Error> {
    let authority_key = KeyPair::generate()?;
    let mut authority = params("dui tls self-signed", Vec::new())?;
    authority.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    authority.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let ca = authority.self_signed(&authority_key)?;
    let issuer = Issuer::new(authority, authority_key);

    let signed = |name: &str, hosts, usage| {
        let mut params = params(name, hosts)?;
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![usage];
        let key = KeyPair::generate()?;
        let certificate = params.signed_by(&key, &issuer)?;
        let key = pem("PRIVATE KEY", key.serialized_der());
        Ok::<_, rcgen::Error>((pem("CERTIFICATE", certificate.der()), key))
    };
    let server = signed("dui", hosts, ExtendedKeyUsagePurpose::ServerAuth)?;
    let client = signed(CLIENT, Vec::new(), ExtendedKeyUsagePurpose::ClientAuth)?;
    let line = Token::certificate(Role::Admin, CLIENT).expect("the name is valid");
    Ok(vec![
        ("ca.pem", pem("CERTIFICATE", ca.der())),
        ("server.pem", server.0),
        ("server.key", server.1),
        ("client.pem", client.0),
        ("client.key", client.1),
        ("tokens", Zeroizing::new(format!("{line}\n"))),
    ])
}

/// Returns the parameters of a certificate that is valid for a year. The validity begins one day in
/// the past, so that a host accepts the certificate even if its clock is behind.
fn params(name: &str, hosts: Vec<String>) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name.push(DnType::CommonName, name);
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let now = date_time_ymd(1970, 1, 1) + now.unwrap_or_default();
    params.not_before = now - DAY;
    params.not_after = now + DAY * DAYS;
    Ok(params)
}

fn pem(kind: &str, der: &[u8]) -> Zeroizing<String> {
    dui_trust::certificate::pem(kind, der).into()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::os::unix::fs::PermissionsExt;

    use dui_api::{Tls, Tokens};
    use dui_client::Client;

    use super::*;

    #[test]
    fn a_node_and_a_client_can_use_the_files_and_only_their_owner_can() {
        let directory = tempfile::tempdir().unwrap();
        let out = directory.path().join("new/tls");
        let names = ["dui.example".to_owned(), "10.0.0.7".to_owned()];
        let commands = make(&names, &out).unwrap();
        assert!(commands.as_str().contains("--tls-cert"));
        let read = |name: &str| {
            let path = out.join(name);
            let mode = path.metadata().unwrap().permissions().mode();
            assert_eq!(mode & 0o777, 0o600, "{name}");
            std::fs::read(path).unwrap()
        };
        let ca = read("ca.pem");
        Tls::new(&read("server.pem"), &read("server.key"), Some(&ca)).unwrap();
        let client = Client::new("https://localhost:7777").unwrap();
        let client = client.with_ca(&ca).unwrap();
        let identity = client.with_certificate(&read("client.pem"), &read("client.key"));
        identity.unwrap();
        let tokens = String::from_utf8(read("tokens")).unwrap();
        assert_eq!(Tokens::parse(&tokens).unwrap().count(), 1);

        let again = make(&names, &out).unwrap_err();
        assert!(again.text.contains("left as it is"), "{}", again.text);
        assert_eq!(fs::read_dir(&out).unwrap().count(), 6);
    }

    #[test]
    fn if_one_file_cannot_be_written_the_others_are_removed() {
        let directory = tempfile::tempdir().unwrap();
        let out = directory.path();
        fs::write(out.join("client.pem"), "of somebody else").unwrap();
        make(&[], out).unwrap_err();
        assert_eq!(fs::read_dir(out).unwrap().count(), 1);
        fs::remove_file(out.join("client.pem")).unwrap();
        make(&[], out).unwrap();
    }

    #[test]
    fn a_new_certificate_is_valid_for_a_host_whose_clock_is_ten_minutes_behind() {
        let begins = params("dui", Vec::new()).unwrap().not_before;
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        assert!(begins.unix_timestamp() < i64::try_from(now.as_secs()).unwrap() - 600);
    }

    #[test]
    fn a_name_that_is_no_host_is_refused() {
        for name in ["", "two words", "https://dui", "gr\u{fc}n"] {
            assert!(make(&[name.into()], Path::new("/nonexistent")).is_err());
        }
    }
}
