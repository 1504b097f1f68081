//! OpenSSL: tests the certificates that people make with `openssl` and `kubeadm`, and the versions
//! of TLS that other programs speak.

use std::io::{BufRead, BufReader};
use std::process::{Command, Output, Stdio};

use tempfile::TempDir;

use crate::cluster::{Cluster, Node, dui, output, stderr, stdout};

const EC: &str = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";

/// A directory in which all commands of a test run.
struct Place(TempDir);

impl Place {
    /// Makes `node.pem` as most guides do: self-signed, and without a subjectAltName.
    fn new() -> Self {
        let place = Self(tempfile::tempdir().unwrap());
        place.openssl(&format!(
            "req -x509 {EC} -subj /CN=localhost -keyout node.key -out node.pem"
        ));
        place
    }

    fn command(&self, mut command: Command, words: &str) -> Command {
        command.args(words.split_whitespace());
        command.current_dir(self.0.path());
        command
    }

    fn openssl(&self, words: &str) {
        let made = output(&mut self.command(Command::new("openssl"), words));
        assert!(made.status.success(), "{words}: {}", stderr(&made));
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.0.path().join(name)).unwrap()
    }

    fn write(&self, name: &str, bytes: impl AsRef<[u8]>) {
        std::fs::write(self.0.path().join(name), bytes).unwrap();
    }

    /// Saves a text as Windows PowerShell does.
    fn write_wide(&self, name: &str, text: &str) {
        let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let bytes: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        self.write(name, bytes);
    }

    fn run(&self, flags: &str) -> Command {
        let flags = format!("--client-port 0 {flags}");
        self.command(Cluster::new("openssl").run(&[]), &flags)
    }

    fn ask(&self, port: &str, words: &str) -> Output {
        let words = format!("{words} --addr https://localhost:{port}");
        output(&mut self.command(dui(), &words))
    }
}

fn port(node: &Node) -> String {
    node.field("client").rsplit_once(':').unwrap().1.into()
}

#[test]
fn a_node_speaks_tls_12_only_if_it_is_told_to() {
    let place = Place::new();
    place.write_wide("dui.toml", "tls-min-version = \"TLS1.2\"\n");
    let files = "--tls-cert node.pem --tls-key node.key";
    for (flags, expected) in [
        ("", false),
        ("--tls-min-version 1.2", true),
        ("--config dui.toml", true),
    ] {
        let ann = Node::start(&mut place.run(&format!("{files} {flags}")));
        let words = format!("s_client -tls1_2 -connect 127.0.0.1:{}", port(&ann));
        let old = output(&mut place.command(Command::new("openssl"), &words));
        assert_eq!(old.status.success(), expected, "{flags}: {}", stderr(&old));
        let ours = place.ask(&port(&ann), "members --ca-file node.pem");
        assert!(ours.status.success(), "{}", stderr(&ours));
    }
    let refused = output(&mut place.run(&format!("{files} --tls-min-version 1.1")));
    assert_eq!(refused.status.code(), Some(2));
    assert!(stderr(&refused).contains("1.2 or 1.3"));
}

#[test]
fn a_command_speaks_tls_12_if_the_server_has_nothing_newer() {
    let place = Place::new();
    let words = "s_server -tls1_2 -www -naccept 1 -accept 127.0.0.1:0 -cert node.pem -key node.key";
    let mut server = place.command(Command::new("openssl"), words);
    let mut server = server.stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(server.stdout.take().unwrap()).lines();
    let port =
        lines.find_map(|line| Some(line.ok()?.strip_prefix("ACCEPT 127.0.0.1:")?.to_owned()));
    let told = stderr(&place.ask(&port.unwrap(), "members --ca-file node.pem"));
    server.kill().unwrap();
    server.wait().unwrap();
    assert!(!told.contains("no TLS connection"), "{told}");
    assert!(
        told.contains("not like a dui node") || told.contains("broke off"),
        "{told}"
    );
}

#[test]
fn certificates_like_those_of_kubeadm_get_their_roles() {
    let place = Place::new();
    // kubeadm writes RSA keys of 2,048 bits as PKCS#1.
    place.openssl("genrsa -traditional -out rsa.key 2048");
    assert!(place.read("rsa.key").contains("BEGIN RSA PRIVATE KEY"));
    place.openssl("req -x509 -key rsa.key -subj /CN=etcd-ca -out ca.pem");
    for (file, name, usage) in [
        (
            "server",
            "ann",
            "serverAuth,clientAuth -addext subjectAltName=DNS:localhost",
        ),
        ("api", "kube-apiserver-etcd-client", "clientAuth"),
        ("system", "system:etcd-client", "clientAuth"),
    ] {
        place.openssl(&format!(
            "req -x509 -key rsa.key -CA ca.pem -CAkey rsa.key -subj /O=system:masters/CN={name} \
             -out {file}.pem -addext basicConstraints=critical,CA:FALSE \
             -addext extendedKeyUsage={usage}"
        ));
    }
    for name in ["ca.pem", "server.pem", "api.pem", "rsa.key"] {
        place.write_wide(name, &place.read(name));
    }
    place.write_wide("tokens", "read:system:etcd-client:cert\n");
    let flags = "--tls-cert server.pem --tls-key rsa.key --client-ca ca.pem --token-file tokens";
    let ann = Node::start(&mut place.run(flags));
    let ask = |file: &str, words: &str| {
        let files = format!("--ca-file ca.pem --client-cert {file}.pem --client-key rsa.key");
        place.ask(&port(&ann), &format!("{words} {files}"))
    };
    assert_eq!(stderr(&ask("system", "members")), "");
    assert!(stdout(&ask("api", "members")).is_empty());
    let is_api = |name: &serde_json::Value| name == "kube-apiserver-etcd-client";
    ann.says("auth_failed", |line| is_api(&line["certificate"]));

    place.write("tokens", "admin:*:cert\nread:system:etcd-client:cert\n");
    ann.says("tokens_read", |line| line["tokens"] == 2);
    crate::cluster::eventually("the new line counts", || {
        ask("api", "put a 1").status.success().then_some(())
    });
    assert!(stderr(&ask("system", "put a 1")).contains("'system:etcd-client' has the role read"));
    ask("api", "forget nobody");
    ann.says("audit", |line| is_api(&line["principal"]));
}

#[test]
fn a_node_and_a_command_name_the_wrong_file_and_the_cause() {
    let place = Place::new();
    place.openssl(&format!(
        "req -x509 {EC} -subj /CN=ca -keyout ca.key -out ca.pem"
    ));
    place.write("chain.pem", place.read("ca.pem") + &place.read("node.pem"));
    place.write("empty.key", "");
    place.write("old.pem", VERSION_1);
    place.openssl("pkey -in node.key -aes128 -passout pass:secret -out locked.key");
    place.openssl("x509 -in node.pem -outform DER -out node.der");
    for (certificate, key, told) in [
        (
            "chain.pem",
            "node.key",
            "chain.pem: the key belongs to certificate 2",
        ),
        (
            "old.pem",
            "node.key",
            "old.pem: its first certificate is of X.509 version 1",
        ),
        ("node.der", "node.key", "node.der: it is binary (DER"),
        ("node.pem", "empty.key", "empty.key: it is empty"),
        (
            "node.pem",
            "locked.key",
            "locked.key: its key has a password",
        ),
        ("node.pem", "ca.key", "ca.key: the key does not match"),
    ] {
        let node = output(&mut place.run(&format!("--tls-cert {certificate} --tls-key {key}")));
        let words = format!("members --client-cert {certificate} --client-key {key}");
        for (refused, code) in [(node, 78), (place.ask("1", &words), 2)] {
            assert_eq!(refused.status.code(), Some(code));
            assert!(stderr(&refused).contains(told), "{}", stderr(&refused));
        }
    }
}

/// What `openssl x509 -req` makes without extensions, before OpenSSL 3.2.
const VERSION_1: &str = "\
-----BEGIN CERTIFICATE-----
MIIBGDCBvwIUbNewdA9x767XSXU6e9eosxqJYQIwCgYIKoZIzj0EAwIwDjEMMAoG
A1UEAwwDb2xkMCAXDTI2MTIyOTAyMzgyMloYDzIxMjYxMjA1MDIzODIyWjAOMQww
CgYDVQQDDANvbGQwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAARK4qRGJDDt7+NR
D8JJuMBFb5C2j3C0lRq/EYLCVFrybNQ9YXsTCO2RDeZpuQcJ7vjsePNPPqQFUMbL
tlzwWyABMAoGCCqGSM49BAMCA0gAMEUCIQD+EPHo460V3jk83AWy3ozlaa+0Nyob
iMhpwxU0+NHj5QIgKMZMo0bh5LJkZAzej9cIyEKXVfiRCZ9VptZo30gsy3A=
-----END CERTIFICATE-----
";

#[test]
fn a_certificate_is_refused_once_a_revocation_list_has_it() {
    let place = Place::new();
    place.write("tokens", "read:*:cert");
    place.write("index", "");
    place.write("number", "01");
    place.write("client", "extendedKeyUsage=clientAuth");
    place.write(
        "ca.conf",
        "[ca]\ndefault_ca=a\n[a]\ndatabase=index\ncrlnumber=number\ndefault_md=sha256",
    );
    place.openssl(&format!(
        "req -x509 {EC} -subj /CN=ca -keyout ca.key -out ca.pem"
    ));
    for name in ["good", "lost"] {
        place.openssl(&format!(
            "req {EC} -subj /CN={name} -keyout {name}.key -out csr"
        ));
        place.openssl(&format!(
            "x509 -req -in csr -CA ca.pem -CAkey ca.key -extfile client -out {name}.pem"
        ));
    }
    let ca = "ca -config ca.conf -cert ca.pem -keyfile ca.key";
    place.openssl(&format!("{ca} -gencrl -crldays 1 -out crl"));
    let files = "--tls-cert node.pem --tls-key node.key --client-ca ca.pem --token-file tokens";
    let node = Node::start(&mut place.run(&format!("{files} --client-crl crl")));
    let ask = |name: &str| {
        let words =
            format!("members --ca-file node.pem --client-cert {name}.pem --client-key {name}.key");
        place.ask(&port(&node), &words)
    };
    assert!(ask("lost").status.success());
    place.openssl(&format!("{ca} -revoke lost.pem"));
    place.openssl(&format!("{ca} -gencrl -crldays 1 -out crl.pem"));
    place.openssl("crl -in crl.pem -outform DER -out crl");
    crate::cluster::eventually("the new list counts", || {
        stderr(&ask("lost"))
            .contains("CertificateRevoked")
            .then_some(())
    });
    assert!(ask("good").status.success());
    place.write("crl", place.read("crl.pem").repeat(2));
    let unread = node.says("tls_not_read", |_| true);
    assert!(unread["reason"].as_str().unwrap().contains("two lists"));
}
